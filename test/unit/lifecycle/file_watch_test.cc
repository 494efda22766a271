#include "lifecycle/service/file_watch.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>

#include "unit/backup/temporary_folder.h"
#include "unit/member/replication_world.h"

namespace file_watch_test {
namespace {

namespace fs = std::filesystem;
using lifecycle::FileWatch;

void make_store(const fs::path& member) {
  fs::create_directories(member / "store");
  for (const char* name : {"store/LOCK", "store/CURRENT"}) std::ofstream(member / name).flush();
}

void make_log(const fs::path& member) {
  fs::create_directories(member / "wal");
  std::ofstream(member / "wal/0000000000000000-0000000000000000.wal").flush();
}

// A member's files on the real disk, because the watch compares inodes.
struct WatchedFiles {
  WatchedFiles() {
    config.data_dir = folder.path;
    make_store(member);
    make_log(member);
    const auto held = std::make_shared<io::HeldDirectories>(std::vector<std::string>{member, member / "store", member / "wal"});
    (void)held->locate(member / "wal");
    watch.emplace(config, time.loop, worker, held);
  }

  const backup::TemporaryFolder folder;
  const fs::path member = folder.path + "/member";
  cluster::Config config;
  replication_test::Time time;
  sim::SimWorker worker{time.loop, time.rng, std::chrono::milliseconds(1)};
  std::optional<FileWatch> watch;
};

TEST_CASE("file watch: which changes lose data") {
  struct Row {
    const char* rule;
    void (*change)(const fs::path& member);
    const char* error;  // a part of it; null: nothing is lost
  };
  const auto replace_store = [](const fs::path& member) {
    fs::rename(member / "store", member / "old");
    make_store(member);
  };
  const auto replace_log = [](const fs::path& member) {
    fs::rename(member / "wal", member / "old");
    make_log(member);
  };
  const auto leave_empty_directory = [](const fs::path& member) {
    fs::rename(member / "wal", member / "old");
    fs::create_directory(member / "wal");
  };
  const auto make_unreadable = [](const fs::path& member) {
    fs::rename(member / "store", member / "old");
    fs::create_symlink("store", member / "store");  // ELOOP, which root gets too
  };
  for (const Row& row :
       {Row{"no change", [](const fs::path&) {}, nullptr},
        Row{"only the lock file is removed", [](const fs::path& member) { fs::remove(member / "store/LOCK"); }, nullptr},
        Row{"the store cannot be examined", make_unreadable, nullptr},
        Row{"the log is moved", [](const fs::path& member) { fs::rename(member / "wal", member / "old"); }, nullptr},
        Row{"an empty directory takes its place", leave_empty_directory, nullptr},
        Row{"the log is deleted", [](const fs::path& member) { fs::remove_all(member / "wal"); }, "/wal disappeared"},
        Row{"the log is replaced", replace_log, "/wal was replaced"},
        Row{"the store is deleted", [](const fs::path& member) { fs::remove_all(member / "store"); }, "/CURRENT disappeared"},
        Row{"the store is replaced", replace_store, "/store was replaced"}}) {
    CAPTURE(row.rule);
    const WatchedFiles files;
    row.change(files.member);
    const base::Status loss = files.watch->check();
    REQUIRE(loss.ok() == (row.error == nullptr));
    if (loss.ok()) continue;
    CHECK(loss.code() == base::Code::kDataLoss);
    CHECK(loss.text().find(row.error) != std::string_view::npos);
  }
}

TEST_CASE("file watch: a loss is reported at the next check, and only once") {
  WatchedFiles files;
  int losses = 0;
  files.watch->start([&losses](const base::Status&) { ++losses; });
  files.time.run_for(5 * lifecycle::kFileCheckInterval);
  CHECK(losses == 0);
  fs::remove_all(files.member);
  files.time.run_for(lifecycle::kFileCheckInterval + std::chrono::milliseconds(1));
  CHECK(losses == 1);
  files.time.run_for(5 * lifecycle::kFileCheckInterval);
  CHECK(losses == 1);
}

}  // namespace
}  // namespace file_watch_test
