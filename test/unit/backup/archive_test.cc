// Names, what follows what, and what may be removed.
#include "backup/archive.h"

#include <doctest/doctest.h>

#include "backup/check.h"
#include "backup/records.h"
#include "backup/restore/replay.h"
#include "test_backup.h"

using base::Code;
using base::Index;
using base::Term;

namespace backup {
namespace {

using Backup = TestBackup;

}  // namespace

TEST_CASE("archive: a sound backup has no problems, and strangers' files do not count") {
  Backup backup({1, 4}, 5);
  backup.store->files["notes.txt"] = "x";
  backup.store->files[backup.name(Kind::kChunk, 1) + ".1.part"] = "x";
  const Report report = backup.verify();
  CHECK(report.problems.empty());
  CHECK(report.files == 7);
}

TEST_CASE("archive: a missing, an exchanged, a renamed and a foreign piece are named") {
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

TEST_CASE("archive: what is removed is needed for no moment that is kept") {
  struct Row {
    int64_t since_ms;
    uint64_t removed;
    uint64_t first_copy;
  };
  // Bases at 1, 5 and 8; pieces 1-2, 3-4, 5-6, 7-8, 9-10.
  for (const Row& row : {Row{500, 0, 1}, Row{1000, 0, 1}, Row{4999, 0, 1}, Row{5000, 3, 5}, Row{1'000'000, 6, 8}}) {
    CAPTURE(row.since_ms);
    Backup backup({1, 5, 8}, 5);
    const base::Result<uint64_t> removed = backup.archive.prune(*backup.archive.cluster("5"), row.since_ms);
    REQUIRE(removed.ok());
    CHECK(*removed == row.removed);
    const Cluster left = *backup.archive.cluster("");
    CHECK(left.timelines[0].copies.front().first == Index(row.first_copy));
    CHECK(backup.verify().problems.empty());
  }
}

TEST_CASE("archive: a base that cannot be read keeps nothing else from being removed") {
  Backup backup({1, 5, 8}, 5);
  backup.store->files[backup.name(Kind::kCopy, 5)] = "damage";
  const base::Result<uint64_t> removed = backup.archive.prune(*backup.archive.cluster(""), 1'000'000);
  REQUIRE(removed.ok());
  CHECK(*removed == 6);
  backup.store->files[backup.name(Kind::kCopy, 8)] = "damage";
  CHECK(backup.archive.prune(*backup.archive.cluster(""), 1'000'000).status().code() == Code::kDataLoss);
}

// Two clusters with the same id, or one before and after a restore: each line has its own end.
TEST_CASE("archive: a line goes as a whole only when it had ended, too") {
  struct Row {
    int64_t since_ms;
    size_t timelines, files;
  };
  // The first line ends at 10 s; the second has a base at 3 s and ends at 8 s.
  for (const Row& row : {Row{2000, 2, 10}, Row{3000, 2, 10}, Row{9999, 2, 10}, Row{10'000, 1, 4}}) {
    CAPTURE(row.since_ms);
    Backup backup({1}, 5);
    backup.timeline = {Term(2), Index(0)};
    backup.written = 2;
    backup.digest.assign(kDigestBytes, '\0');
    REQUIRE((*backup.archive.create(backup.header(Kind::kCopy, 3, 3), true))->finish().ok());
    for (int i = 0; i < 3; ++i) backup.add_chunk();
    REQUIRE(backup.archive.prune(*backup.archive.cluster(""), row.since_ms).ok());
    CHECK(backup.archive.cluster("")->timelines.size() == row.timelines);
    CHECK(backup.store->files.size() == row.files);
  }
}

// The same two lines, and the last piece of the first, which says that it goes on until 10 s, cannot be read for now.
TEST_CASE("archive: nothing goes while nobody can tell when a line ended") {
  Backup backup({1}, 5);
  const std::string last = backup.store->files.rbegin()->first;
  backup.timeline = {Term(2), Index(0)};
  backup.written = 2;
  backup.digest.assign(kDigestBytes, '\0');
  REQUIRE((*backup.archive.create(backup.header(Kind::kCopy, 3, 3), true))->finish().ok());
  const size_t files = backup.store->files.size();
  backup.store->busy = last;
  CHECK(backup.archive.prune(*backup.archive.cluster(""), 9999).status().code() == Code::kUnavailable);
  CHECK(backup.store->files.size() == files);
}

TEST_CASE("archive: of two who write a piece one is told that it is there") {
  Backup backup({1}, 1);
  CHECK((*backup.archive.create(backup.header(Kind::kChunk, 1, 9), false))->finish().status().code() == Code::kAlreadyExists);
}

TEST_CASE("backup times are read as people and programs write them") {
  CHECK(time_text(1'766'026'800'250) == "2025-12-18T03:00:00.250Z");
  for (const char* same : {"2025-12-18T03:00:00.250Z", "2025-12-18T04:00:00.25+01:00", "2025-12-17T23:30:00.2509-03:30"}) {
    CHECK(parse_time(same) == 1'766'026'800'250);
  }
  for (const char* wrong : {"", "yesterday", "2025-12-18", "2025-12-18T03:00:00", "2025-13-18T03:00:00Z",
                            "2025-12-18T03:00:00.Z", "2025-12-18T03:00:00Zx", "2025-12-18T03:00:00+1"}) {
    CHECK_FALSE(parse_time(wrong).has_value());
  }
}

}  // namespace backup
