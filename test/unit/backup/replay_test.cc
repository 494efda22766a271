// Which state belongs to a moment, also after clock steps and damage, and which moments are refused.
#include "backup/restore/replay.h"

#include <doctest/doctest.h>

#include <filesystem>

#include "auth.pb.h"
#include "backup/coverage.h"
#include "backup/live/merger.h"
#include "backup/time_text.h"
#include "io/real_disk.h"
#include "temporary_folder.h"
#include "test_backup.h"
#include "unit/stopped_data.h"

using base::Index;

namespace backup {
namespace {

constexpr uint64_t kCopyAt = 100;  // as the database says
constexpr int64_t kYear = 365L * 24 * 3600;

// A full copy at second 100, and a chunk of two entries, which change nothing, for each of `seconds`.
void fill(TestBackup& backup, const std::vector<int64_t>& seconds,
          const datadir::stopped_data::Content& rows = datadir::stopped_data::content()) {
  const auto revision = static_cast<int64_t>(datadir::stopped_data::kKeys + 1);
  Header copy = backup.header(Kind::kCopy, kCopyAt, kCopyAt);
  copy.revision = revision;
  std::unique_ptr<Writer> writer = *backup.archive.create(copy, true);
  REQUIRE(writer->append(datadir::stopped_data::database_of(rows)).ok());
  REQUIRE(writer->finish().ok());
  backup.written = kCopyAt;
  int64_t last = 0;
  for (const int64_t second : seconds) {
    if (second < last) ++backup.clock_epoch;
    backup.add_chunk(1000 * second, revision);
    last = second;
  }
}

base::Result<ReplayResult> replay_to(TestBackup& backup, const Moment& moment) {
  const TemporaryFolder folder;
  const auto restored = RestoredStore::open(backup.archive, *backup.archive.cluster(""), moment, folder.path + "/scratch");
  if (!restored.ok()) return restored.status();
  return (*restored)->reached();
}

void check_refused(TestBackup& backup, const Moment& moment, const std::string& text) {
  const std::string error(replay_to(backup, moment).status().text());
  CHECK_MESSAGE(error.find(text) != std::string::npos, error);
}

void add_heartbeat(TestBackup& backup, uint64_t index, int64_t second, int64_t previous_end_second = 0) {
  REQUIRE(
      write_heartbeat(backup.archive, {5, backup.timeline, Index(index), 41, 1000 * second, false, 1000 * previous_end_second})
          .ok());
}

void add_copy(TestBackup& backup, uint64_t index, int64_t second) {
  Header copy = backup.header(Kind::kCopy, index, index);
  copy.revision = static_cast<int64_t>(datadir::stopped_data::kKeys + 1);
  copy.unix_ms = 1000 * second;
  const std::unique_ptr<Writer> writer = *backup.archive.create(copy, true);
  datadir::stopped_data::Content rows = datadir::stopped_data::content();
  rows[{"meta", "consistent_index"}] = datadir::stopped_data::number(index);
  REQUIRE(writer->append(datadir::stopped_data::database_of(rows)).ok());
  REQUIRE(writer->finish().ok());
}

}  // namespace

TEST_CASE("replay: the state of a time is the last one that existed by then") {
  struct Row {
    const char* what;
    std::vector<int64_t> seconds;
    int64_t at;
    uint64_t entries;
  };
  for (const Row& row : {
           Row{"in order", {101, 102, 103, 104}, 102, 4},
           Row{"before the first chunk", {101, 102}, 100, 0},
           Row{"the clock was a year ahead for a while", {101, kYear, 102, 103, 104}, 103, 8},
           Row{"the clock was set back by a year", {kYear, kYear + 1, 101, 102, 103}, 102, 8},
           Row{"a later boot was a year behind", {101, 102, 103, -kYear, 110}, 102, 4},
           Row{"the last boot was a year behind", {101, 102, 103, -kYear}, 102, 4},
           Row{"before the times in doubt", {101, 110, 120, 140, 130, 150}, 101, 2},
           Row{"after the times in doubt", {101, 140, 130, 150, 160}, 150, 8},
           Row{"the members' clocks differ a little", {101, 103, 102, 104}, 102, 2},
       }) {
    CAPTURE(row.what);
    TestBackup backup({}, 0);
    fill(backup, row.seconds);
    const TemporaryFolder folder;
    io::RealDisk disk;
    const base::Result<ReplayResult> replayed = replay(backup.archive, *backup.archive.cluster(""), {{}, 1000 * row.at},
                                                       folder.path + "/scratch", disk, folder.path + "/out.db");
    REQUIRE_MESSAGE(replayed.ok(), replayed.status().to_string());
    CHECK(replayed->entries == row.entries);
    CHECK(std::filesystem::exists(folder.path + "/out.db"));
    CHECK_FALSE(std::filesystem::exists(folder.path + "/scratch"));
  }
}

TEST_CASE("replay: a time that a step of the clock leaves in doubt is refused") {
  struct Row {
    const char* what;
    std::vector<int64_t> seconds;
    int64_t at, from, to;  // the last two: the step that the error names
  };
  for (const Row& row : {
           Row{"a later boot was an hour behind", {5000, 5010, 1420, 5030}, 5005, 5010, 1420},
           Row{"the cluster was idle before that boot", {5000, 1420, 5030}, 5005, 5000, 1420},
           Row{"that boot was the last", {5000, 5010, 1420}, 5005, 5010, 1420},
           Row{"the clock was an hour ahead", {101, 3700, 110, 120}, 115, 3700, 110},
           Row{"the time may be during a boot in the past", {101, -kYear, 120}, 110, 101, -kYear},
           Row{"the time may be during a boot in the future", {101, kYear, 120}, 110, kYear, 120},
       }) {
    CAPTURE(row.what);
    TestBackup backup({}, 0);
    fill(backup, row.seconds);
    check_refused(
        backup, {{}, 1000 * row.at},
        "the clock went back between " + revision_text(41, 1000 * row.from) + " and " + revision_text(41, 1000 * row.to));
  }
}

TEST_CASE("replay: a full copy with too early a time is not taken for an earlier state") {
  TestBackup backup({}, 0);
  fill(backup, {110, 120, 130, 140});
  add_copy(backup, kCopyAt + 6, 105);
  CHECK(replay_to(backup, {{}, 115'000})->index == Index(kCopyAt + 2));
}

TEST_CASE("replay: a timeline that began with its clock behind does not pass for the previous one") {
  TestBackup backup({}, 0);
  fill(backup, {5000, 5010});
  const TimelineId first = backup.timeline;
  backup.timeline = {base::Term(2), Index(200)};
  add_copy(backup, 200, 1420);
  add_heartbeat(backup, 200, 5030, 5010);
  check_refused(backup, {{}, 5'005'000}, "that time is ambiguous");
  CHECK(replay_to(backup, {{}, 5'005'000, {}, first})->index == Index(kCopyAt + 2));
}

TEST_CASE("replay: a time is found among thousands of chunks without opening each") {
  TestBackup backup({}, 0);
  std::vector<int64_t> seconds;
  for (int64_t i = 0; i < 3000; ++i) seconds.push_back(101 + (i < 2000 ? i : i - 500));  // set back once, by 500 s
  fill(backup, seconds);
  const TemporaryFolder folder;
  for (const auto& [at, entries] : {std::pair(110, 20), std::pair(1500, 2 * 1400), std::pair(2200, 2 * 2600)}) {
    backup.store->opened = 0;
    const base::Result<std::unique_ptr<RestoredStore>> restored =
        RestoredStore::open(backup.archive, *backup.archive.cluster(""), {{}, 1000 * at}, folder.path + "/scratch");
    REQUIRE_MESSAGE(restored.ok(), restored.status().to_string());
    CHECK((*restored)->reached().entries == entries);
    CHECK(backup.store->opened < 40 + entries / 2);
  }
}

TEST_CASE("replay: a full copy whose rows cannot be streamed is read from a file") {
  datadir::stopped_data::Content rows = datadir::stopped_data::content();
  for (uint64_t i = 0; i < 100; ++i) {
    authpb::User user;
    user.set_name(datadir::stopped_data::revision_key(i));
    rows[{"authUsers", user.name()}] = user.SerializeAsString();
  }
  TestBackup backup({}, 0);
  fill(backup, {101}, rows);
  const TemporaryFolder folder;
  const base::Result<std::unique_ptr<RestoredStore>> restored =
      RestoredStore::open(backup.archive, *backup.archive.cluster(""), {}, folder.path + "/scratch");
  REQUIRE_MESSAGE(restored.ok(), restored.status().to_string());
  CHECK((*restored)->reached().entries == 2);
  CHECK_FALSE(std::filesystem::exists(folder.path + "/scratch/base.db"));
}

TEST_CASE("replay: the error for a gap names both of its ends") {
  TestBackup backup({}, 0);
  fill(backup, {101});
  const auto first = static_cast<int64_t>(datadir::stopped_data::kKeys + 1);
  backup.timeline = {base::Term(2), Index(500)};
  REQUIRE((*backup.archive.create(backup.header(Kind::kCopy, 500, 500), true))->finish().ok());
  const TemporaryFolder folder;
  for (const Moment& moment : {Moment{first + 100, {}}, Moment{{}, 200'000}}) {
    const base::Status status =
        RestoredStore::open(backup.archive, *backup.archive.cluster(""), moment, folder.path + "/scratch").status();
    CHECK(status.code() == base::Code::kOutOfRange);
    CHECK(status.text().find("a gap between revision " + std::to_string(first) + " (") != std::string::npos);
    CHECK(status.text().find("and revision 500 (") != std::string::npos);
  }
}

TEST_CASE("replay: the keys of a moment can be read") {
  TestBackup backup({}, 0);
  fill(backup, {101});
  const TemporaryFolder folder;
  const base::Result<std::unique_ptr<RestoredStore>> restored =
      RestoredStore::open(backup.archive, *backup.archive.cluster(""), {}, folder.path + "/scratch");
  REQUIRE_MESSAGE(restored.ok(), restored.status().to_string());
  std::vector<std::string> keys;
  REQUIRE((*restored)
              ->store()
              .read({.key = "key1", .range_end = "key2"},
                    [&keys](std::string_view bytes) {
                      mvccpb::KeyValue pair;
                      REQUIRE(pair.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())));
                      keys.push_back(pair.key() + "=" + pair.value());
                      return base::Status();
                    })
              .ok());
  CHECK(keys.size() == 11);
  CHECK(keys.front() == "key1=value1");
  CHECK(keys.back() == "key19=value19");
}

TEST_CASE("replay: a time after the end needs a heartbeat that covers it") {
  TestBackup backup({}, 0);
  fill(backup, {101});
  CHECK(replay_to(backup, {{}, 101'000}).ok());
  check_refused(backup, {{}, 101'001}, "the last covered moment is 1970-01-01T00:01:41.000Z");
  add_heartbeat(backup, 102, 200);
  CHECK(replay_to(backup, {{}, 200'000})->entries == 2);
  check_refused(backup, {{}, 200'001}, "the last covered moment is 1970-01-01T00:03:20.000Z");
  add_heartbeat(backup, 104, 200);
  for (const Moment& moment : {Moment(), Moment{{}, 150'000}})
    check_refused(backup, moment, "the end of the backup is missing");
}

TEST_CASE("replay: an older full copy replaces a damaged one") {
  for (const size_t offset : {size_t{0}, size_t{300}}) {
    CAPTURE(offset);
    TestBackup backup({}, 0);
    fill(backup, {101, 102, 103});
    add_copy(backup, 104, 102);
    CHECK(replay_to(backup, {})->entries == 2);
    backup.store->files[backup.name(Kind::kCopy, 104)][offset] ^= 1;
    const base::Result<ReplayResult> replayed = replay_to(backup, {});
    REQUIRE_MESSAGE(replayed.ok(), replayed.status().to_string());
    CHECK(replayed->entries == 6);
    REQUIRE(replayed->skipped.size() == 1);
    CHECK(replayed->skipped[0].find(backup.name(Kind::kCopy, 104)) != std::string::npos);
    backup.store->files.erase(backup.name(Kind::kChunk, 101));
    check_refused(backup, {}, "is missing");
  }
}

TEST_CASE("replay: the inputs of a merged chunk replace it if it is damaged") {
  TestBackup backup({}, 0);
  fill(backup, std::vector<int64_t>(kMergedFiles + 1, 101));
  const std::atomic<bool> keep_running{true};
  REQUIRE(Merger().run(backup.archive, *backup.archive.cluster(""), backup.timeline, keep_running)->merged == kMergedFiles);
  backup.store->files[backup.archive.cluster("")->timelines[0].chunks[0].name].back() ^= 1;
  const base::Result<ReplayResult> replayed = replay_to(backup, {});
  REQUIRE_MESSAGE(replayed.ok(), replayed.status().to_string());
  CHECK(replayed->entries == 2 * (kMergedFiles + 1));
  CHECK(replayed->skipped.size() == 1);
}

TEST_CASE("replay: damage after the moment does not matter, and damage before it names what can be restored") {
  TestBackup backup({}, 0);
  fill(backup, {101, 103, 105});
  backup.store->files[backup.name(Kind::kChunk, 105)] = "damage";
  CHECK(replay_to(backup, {{}, 102'000})->entries == 2);
  check_refused(backup, {}, "try --revision 41");
}

TEST_CASE("replay: an older timeline is not taken for the newest state") {
  TestBackup backup({}, 0);
  fill(backup, {101});
  backup.timeline = {base::Term(2), Index(500)};
  backup.written = 500;
  backup.add_chunk();
  check_refused(backup, {}, "has no full copy: nothing can be restored from it; try --revision 41");
}

TEST_CASE("replay: an older timeline is not taken for the newest state if only the heartbeat of a newer one is left") {
  TestBackup backup({}, 0);
  fill(backup, {101});
  const TimelineId older = backup.timeline, newer{base::Term(2), Index(500)};
  REQUIRE(write_heartbeat(backup.archive, {5, newer, Index(600), 90, 200'000, false, 101'000}).ok());
  check_refused(backup, {}, "has no full copy and no log; for the end of the previous one, try --revision 41");
  CHECK_FALSE(backup.verify().restores_newest);
  CHECK(highest_span(backup.archive)->last_revision == 90);
  CHECK(replay_to(backup, {41})->timeline == older);
  // The older timeline is the cluster's again once it has grown past the newer one.
  backup.add_chunk(300'000, 41);
  CHECK(replay_to(backup, {})->index == Index(kCopyAt + 4));
  CHECK(backup.verify().restores_newest);
}

TEST_CASE("replay: timelines that were written at the same time must be chosen between") {
  TestBackup backup({}, 0);
  fill(backup, {101, 130});
  const TimelineId production = backup.timeline;
  backup.timeline = {base::Term(2), Index(kCopyAt)};
  add_copy(backup, kCopyAt, 110);
  for (const Moment& moment : {Moment(), Moment{{}, 110'000}}) check_refused(backup, moment, "choose one with --timeline");
  CHECK_FALSE(backup.verify().restores_newest);
  CHECK(replay_to(backup, {{}, 105'000})->timeline == production);
  CHECK(replay_to(backup, {{}, {}, {}, production})->entries == 4);
  CHECK(replay_to(backup, {{}, {}, {}, backup.timeline})->index == Index(kCopyAt));
  // A restored cluster whose clock is behind had seen the end of the older timeline when it started.
  add_heartbeat(backup, kCopyAt, 111, 130);
  CHECK(replay_to(backup, {})->timeline == backup.timeline);
}

}  // namespace backup
