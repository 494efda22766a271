// File names, the order of files, restorable ranges, and pruning.
#include "backup/archive.h"

#include <doctest/doctest.h>

#include "backup/check.h"
#include "backup/coverage.h"
#include "backup/prune.h"
#include "backup/records.h"
#include "temporary_folder.h"
#include "test_backup.h"

using base::Code;
using base::Index;
using base::Term;

namespace backup {
namespace {

using Backup = TestBackup;

}  // namespace

TEST_CASE("archive: an intact backup has no problems, and unrelated files are ignored") {
  Backup backup({1, 4}, 5);
  backup.store->files["notes.txt"] = "x";
  backup.store->files[backup.name(Kind::kChunk, 1) + ".1.part"] = "x";
  const Report report = backup.verify();
  CHECK(report.problems.empty());
  CHECK(report.files == 7);
}

TEST_CASE("archive: a missing, a replaced, a renamed and a foreign chunk are reported") {
  struct Row {
    const char* what;
    std::function<void(Backup&)> damage;
    const char* text;
  };
  const std::vector<Row> rows{
      {"missing", [](Backup& b) { b.store->files.erase(b.name(Kind::kChunk, 5)); }, "entries 5 to 6"},
      {"renamed", [](Backup& b) { b.store->files[b.name(Kind::kChunk, 5)] = b.store->files[b.name(Kind::kChunk, 3)]; },
       "renamed"},
      {"exchanged",
       [](Backup& b) {
         Header other = b.header(Kind::kChunk, 5, 6);
         b.store->files.erase(b.name(Kind::kChunk, 5));
         std::string records;
         for (int n = 0; n < 2; ++n) append_entry(records, raft::make_entry("other"));
         std::unique_ptr<Writer> writer = *b.archive.create(other, false);
         REQUIRE(writer->append(records).ok());
         REQUIRE(writer->finish().ok());
       },
       "does not follow"},
      {"foreign",
       [](Backup& b) {
         Header other = b.header(Kind::kChunk, 5, 6);
         other.cluster_id = 6;
         REQUIRE((*b.archive.create(other, false))->finish().ok());
         b.store->files[b.name(Kind::kChunk, 5)] = b.store->files[file_name(other)];
         b.store->files.erase(file_name(other));
       },
       "another cluster"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    Backup backup({1}, 5);
    row.damage(backup);
    const Report report = backup.verify();
    REQUIRE_FALSE(report.problems.empty());
    CHECK(report.problems[0].find(row.text) != std::string::npos);
  }
}

TEST_CASE("archive: pruning keeps the files of every retained moment") {
  struct Row {
    int64_t since_ms;
    uint64_t removed;
    uint64_t first_copy;
  };
  // Full copies at 1, 5 and 8; chunks 1-2, 3-4, 5-6, 7-8, 9-10.
  for (const Row& row : {Row{500, 0, 1}, Row{1000, 0, 1}, Row{4999, 0, 1}, Row{5000, 3, 5}, Row{1'000'000, 6, 8}}) {
    CAPTURE(row.since_ms);
    Backup backup({1, 5, 8}, 5);
    const base::Result<uint64_t> removed = prune(backup.archive, *backup.archive.cluster("5"), row.since_ms);
    REQUIRE(removed.ok());
    CHECK(*removed == row.removed);
    const Cluster left = *backup.archive.cluster("");
    CHECK(left.timelines[0].copies.front().first == Index(row.first_copy));
    CHECK(backup.verify().problems.empty());
  }
}

TEST_CASE("archive: an unreadable full copy does not block pruning") {
  Backup backup({1, 5, 8}, 5);
  backup.store->files[backup.name(Kind::kCopy, 5)] = "damage";
  const base::Result<uint64_t> removed = prune(backup.archive, *backup.archive.cluster(""), 1'000'000);
  REQUIRE(removed.ok());
  CHECK(*removed == 6);
  backup.store->files[backup.name(Kind::kCopy, 8)] = "damage";
  CHECK(prune(backup.archive, *backup.archive.cluster(""), 1'000'000).status().code() == Code::kDataLoss);
}

TEST_CASE("archive: retention counts only time that is known to have passed") {
  constexpr int64_t kHourMs = 3'600'000, kDay = 24, kYear = 365 * kDay, kStart = 56 * kYear;
  struct Row {
    const char* rule;
    std::vector<int64_t> copy_hours;  // since kStart; the last one is now
    int64_t observed_hours;
    uint64_t first_kept;  // counted from 1
  };
  for (const Row& row : {
           Row{"daily copies", {0, 24, 48, 72, 96}, 0, 2},
           Row{"a boot with the clock a year ahead", {0, 24, 48, kYear}, 0, 1},
           Row{"the days after that boot", {0, 24, kYear, 48, 72, 96, 120}, 0, 4},
           Row{"the clock stays ahead", {0, 24, kYear, kYear + 24, kYear + 48, kYear + 72, kYear + 96}, 96, 4},
           Row{"a copy by a clock in 1970", {0, 24, -kStart, 48}, 1000, 1},
           Row{"rare copies, while the member has watched its clock", {0, 200, 400}, 400, 2},
           Row{"rare copies, after a restart", {0, 200, 400}, 1, 1},
       }) {
    CAPTURE(row.rule);
    Backup backup({}, 0);
    uint64_t index = 0;
    for (const int64_t hour : row.copy_hours) {
      ++index;
      Header copy = backup.header(Kind::kCopy, index, index);
      copy.unix_ms = (kStart + hour) * kHourMs;
      REQUIRE((*backup.archive.create(copy, true))->finish().ok());
    }
    const Cluster cluster = *backup.archive.cluster("");
    const Retention retention{(kStart + row.copy_hours.back()) * kHourMs, 3 * kDay * kHourMs, row.observed_hours * kHourMs};
    REQUIRE(prune(backup.archive, cluster, retention_start(backup.archive, cluster, retention), retention.now_ms).ok());
    CHECK(backup.archive.cluster("")->timelines[0].copies.front().first == Index(row.first_kept));
  }
}

// Two clusters with the same id, or one before and after a restore: each timeline has its own end.
TEST_CASE("archive: a whole timeline is pruned only if it has ended") {
  struct Row {
    int64_t since_ms;
    size_t timelines, files;
  };
  // The first timeline ends at 10 s; the second has a full copy at 3 s and ends at 8 s.
  for (const Row& row : {Row{2000, 2, 10}, Row{3000, 2, 10}, Row{9999, 2, 10}, Row{10'000, 1, 4}}) {
    CAPTURE(row.since_ms);
    Backup backup({1}, 5);
    backup.timeline = {Term(2), Index(0)};
    backup.written = 2;
    backup.digest.assign(kDigestBytes, '\0');
    REQUIRE((*backup.archive.create(backup.header(Kind::kCopy, 3, 3), true))->finish().ok());
    for (int i = 0; i < 3; ++i) backup.add_chunk();
    REQUIRE(prune(backup.archive, *backup.archive.cluster(""), row.since_ms).ok());
    CHECK(backup.archive.cluster("")->timelines.size() == row.timelines);
    CHECK(backup.store->files.size() == row.files);
  }
}

// The same two timelines. The last chunk of the first, which shows that it ends at 10 s, is temporarily unavailable.
TEST_CASE("archive: nothing is pruned while a timeline's end is unknown") {
  Backup backup({1}, 5);
  const std::string last = backup.store->files.rbegin()->first;
  backup.timeline = {Term(2), Index(0)};
  backup.written = 2;
  backup.digest.assign(kDigestBytes, '\0');
  REQUIRE((*backup.archive.create(backup.header(Kind::kCopy, 3, 3), true))->finish().ok());
  const size_t files = backup.store->files.size();
  backup.store->busy = last;
  CHECK(prune(backup.archive, *backup.archive.cluster(""), 9999).status().code() == Code::kUnavailable);
  CHECK(backup.store->files.size() == files);
}

TEST_CASE("archive: the lost+found of a mounted volume is not opened") {
  const TemporaryFolder folder;
  const std::unique_ptr<ObjectStore> store = *open_object_store("file://" + folder.path, "test");
  for (const char* name : {"lost+found/12", "cluster/file"}) REQUIRE(store->replace(name, "bytes").ok());
  const std::vector<StoredFile> files = *store->list();
  REQUIRE(files.size() == 1);
  CHECK(files[0].name == "cluster/file");
}

TEST_CASE("archive: the second writer of a chunk gets kAlreadyExists") {
  Backup backup({1}, 1);
  CHECK((*backup.archive.create(backup.header(Kind::kChunk, 1, 9), false))->finish().status().code() == Code::kAlreadyExists);
}

TEST_CASE("archive: pruning keeps the older full copy if the newer one is damaged behind its header") {
  Backup backup({1, 8}, 5);
  backup.store->files[backup.name(Kind::kCopy, 8)].back() ^= 1;
  CHECK(*prune(backup.archive, *backup.archive.cluster(""), 1'000'000) == 0);
  CHECK(backup.verify().restores_newest);
}

TEST_CASE("archive: only ranges that can be restored are reported") {
  using Ranges = std::vector<std::pair<int64_t, int64_t>>;
  struct Row {
    std::vector<std::pair<Kind, uint64_t>> deleted;
    Ranges ranges;
    bool restores_newest, has_problems;
  };
  // Full copies at 2 and 7; chunks 1-2, 3-4, 5-6, 7-8, 9-10.
  const std::vector<Row> rows{
      {{}, {{2, 10}}, true, false},
      {{{Kind::kCopy, 2}}, {{7, 10}}, true, false},
      {{{Kind::kCopy, 2}, {Kind::kCopy, 7}}, {}, false, true},
      {{{Kind::kChunk, 5}}, {{2, 4}, {7, 10}}, true, true},
      {{{Kind::kChunk, 1}, {Kind::kChunk, 3}}, {{2, 2}, {7, 10}}, true, true},
      {{{Kind::kChunk, 7}}, {{2, 6}, {7, 7}}, false, true},
      {{{Kind::kChunk, 9}}, {{2, 8}}, false, true},  // only the heartbeat shows this
  };
  for (size_t i = 0; i < rows.size(); ++i) {
    CAPTURE(i);
    Backup backup({2, 7}, 5);
    REQUIRE(write_heartbeat(backup.archive, {5, backup.timeline, Index(10), 10, 20'000, false, 0}).ok());
    for (const auto& [kind, first] : rows[i].deleted) backup.store->files.erase(backup.name(kind, first));
    const Report report = backup.verify();
    Ranges ranges;
    for (const Range& range : report.ranges) ranges.emplace_back(range.copies.front().revision, range.to.revision);
    CHECK(ranges == rows[i].ranges);
    CHECK(report.restores_newest == rows[i].restores_newest);
    CHECK(report.problems.empty() != rows[i].has_problems);
  }
}

}  // namespace backup
