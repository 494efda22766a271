// Which state belongs to a time, also where clocks were set.
#include "backup/restore/replay.h"

#include <doctest/doctest.h>
#include <stdlib.h>

#include <filesystem>

#include "auth.pb.h"
#include "io/real_disk.h"
#include "test_backup.h"
#include "unit/datadir/stopped_data.h"

using base::Index;

namespace backup {
namespace {

constexpr uint64_t kCopyAt = 100;  // as the database says

struct Folder {
  std::string path = std::filesystem::temp_directory_path().string() + "/backup-test-XXXXXX";
  Folder() { REQUIRE(::mkdtemp(path.data()) != nullptr); }
  ~Folder() { std::filesystem::remove_all(path); }
  Folder(const Folder&) = delete;
  Folder& operator=(const Folder&) = delete;
};

// A base at second 100, and a piece of two entries, which change nothing, for each of `seconds`.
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
    if (backup.clock_epoch > 0 && second < last) ++backup.clock_epoch;
    backup.add_chunk(1000 * second, revision);
    last = second;
  }
}

}  // namespace

TEST_CASE("replay: the state of a time is the last one that was there by then") {
  struct Row {
    const char* what;
    std::vector<int64_t> seconds;
    int64_t at;
    uint64_t entries;
  };
  for (const Row& row : {
           Row{"in order", {101, 102, 103, 104}, 102, 4},
           Row{"before the first piece", {101, 102}, 100, 0},
           Row{"the clock ran ahead for a while", {101, 3600, 102, 103, 104}, 103, 8},
           Row{"the clock was set back", {3600, 3601, 101, 102, 103}, 102, 8},
       }) {
    for (const uint64_t clock_epoch : {0, 1}) {  // as older versions wrote, and as it is now
      CAPTURE(row.what);
      CAPTURE(clock_epoch);
      TestBackup backup({}, 0);
      backup.clock_epoch = clock_epoch;
      fill(backup, row.seconds);
      const Folder folder;
      io::RealDisk disk;
      const base::Result<Replayed> replayed = replay(backup.archive, *backup.archive.cluster(""), {{}, 1000 * row.at},
                                                     folder.path + "/scratch", disk, folder.path + "/out.db");
      REQUIRE_MESSAGE(replayed.ok(), replayed.status().to_string());
      CHECK(replayed->entries == row.entries);
      CHECK(std::filesystem::exists(folder.path + "/out.db"));
      CHECK_FALSE(std::filesystem::exists(folder.path + "/scratch"));
    }
  }
}

TEST_CASE("replay: a time is found among thousands of pieces without opening each") {
  TestBackup backup({}, 0);
  backup.clock_epoch = 1;
  std::vector<int64_t> seconds;
  for (int64_t i = 0; i < 3000; ++i) seconds.push_back(101 + (i < 2000 ? i : i - 500));  // set back once, by 500 s
  fill(backup, seconds);
  const Folder folder;
  for (const auto& [at, entries] : {std::pair(110, 20), std::pair(1700, 2 * 2100), std::pair(2200, 2 * 2600)}) {
    backup.store->opened = 0;
    const base::Result<std::unique_ptr<RestoredStore>> restored =
        RestoredStore::open(backup.archive, *backup.archive.cluster(""), {{}, 1000 * at}, folder.path + "/scratch");
    REQUIRE_MESSAGE(restored.ok(), restored.status().to_string());
    CHECK((*restored)->reached().entries == entries);
    CHECK(backup.store->opened < 40 + entries / 2);
  }
}

TEST_CASE("replay: a base whose rows cannot be told apart as it comes by is read from a file") {
  datadir::stopped_data::Content rows = datadir::stopped_data::content();
  for (uint64_t i = 0; i < 100; ++i) {
    authpb::User user;
    user.set_name(datadir::stopped_data::revision_key(i));
    rows[{"authUsers", user.name()}] = user.SerializeAsString();
  }
  TestBackup backup({}, 0);
  fill(backup, {101}, rows);
  const Folder folder;
  const base::Result<std::unique_ptr<RestoredStore>> restored =
      RestoredStore::open(backup.archive, *backup.archive.cluster(""), {}, folder.path + "/scratch");
  REQUIRE_MESSAGE(restored.ok(), restored.status().to_string());
  CHECK((*restored)->reached().entries == 2);
  CHECK_FALSE(std::filesystem::exists(folder.path + "/scratch/base.db"));
}

TEST_CASE("replay: a gap is named by both of its ends") {
  TestBackup backup({}, 0);
  fill(backup, {101});
  const auto first = static_cast<int64_t>(datadir::stopped_data::kKeys + 1);
  backup.timeline = {base::Term(2), Index(500)};
  REQUIRE((*backup.archive.create(backup.header(Kind::kCopy, 500, 500), true))->finish().ok());
  const Folder folder;
  for (const Moment& moment : {Moment{first + 100, {}}, Moment{{}, 200'000}}) {
    const base::Status status =
        RestoredStore::open(backup.archive, *backup.archive.cluster(""), moment, folder.path + "/scratch").status();
    CHECK(status.code() == base::Code::kOutOfRange);
    CHECK(status.text().find("a gap between revision " + std::to_string(first) + " (") != std::string::npos);
    CHECK(status.text().find("and revision 500 (") != std::string::npos);
  }
}

TEST_CASE("replay: the keys of a moment, to be read") {
  TestBackup backup({}, 0);
  fill(backup, {101});
  const Folder folder;
  const base::Result<std::unique_ptr<RestoredStore>> restored =
      RestoredStore::open(backup.archive, *backup.archive.cluster(""), {}, folder.path + "/scratch");
  REQUIRE_MESSAGE(restored.ok(), restored.status().to_string());
  std::vector<std::string> keys;
  REQUIRE((*restored)
              ->store()
              .read("key1", "key2",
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

}  // namespace backup
