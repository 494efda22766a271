// What classify_directory() says about each kind of data directory.
#include "datadir/directory_state.h"

#include <doctest/doctest.h>

#include "datadir/repair/divergence_mark.h"
#include "io/tree.h"
#include "unit/stopped_data.h"

namespace {

namespace stopped = datadir::stopped_data;

datadir::DirectoryState classified(io::Disk& disk, const base::Status& open_error = {}) {
  cluster::Config config = cluster::Config::defaults();
  config.data_dir = stopped::kDataDir;
  const auto files = stopped::blocks_of(disk, stopped::kLogDir);
  base::Result<datadir::DirectoryState> state = datadir::classify_directory(config, disk, nullptr, open_error);
  REQUIRE(state.ok());
  CHECK((stopped::blocks_of(disk, stopped::kLogDir) == files));
  return std::move(*state);
}

}  // namespace

TEST_CASE("directory state: a store counts as damaged only with a mark of divergence or an error that a new copy would cure") {
  io::MemDisk disk;
  stopped::make_ours(disk, stopped::content(), "default=http://localhost:2380,b=http://localhost:2381");
  const datadir::DirectoryState sound = classified(disk);
  CHECK(sound.log == datadir::DirectoryState::Log::kSound);
  CHECK(sound.peers.size() == 1);
  CHECK_FALSE(sound.store_damage.has_value());
  CHECK_FALSE(classified(disk, {base::Code::kResourceExhausted, "no space left on device"}).store_damage.has_value());
  CHECK(classified(disk, {base::Code::kDataLoss, "a bad checksum"}).store_damage.value().cause == "a bad checksum");
  REQUIRE(datadir::write_divergence_mark(disk, "/data/member", datadir::divergence_cause(base::Index(3))).ok());
  CHECK(classified(disk).store_damage.value().is_divergence);
}

TEST_CASE("directory state: only a directory that never held a member has no log") {
  using Log = datadir::DirectoryState::Log;
  const cluster::Config config = [] {
    cluster::Config defaults = cluster::Config::defaults();
    defaults.data_dir = stopped::kDataDir;
    return defaults;
  }();
  io::MemDisk disk;
  const auto log = [&] { return datadir::classify_directory(config, disk, nullptr).value().log; };
  CHECK(log() == Log::kNone);
  stopped::make_ours(disk);
  CHECK(classified(disk).peers.empty());
  const std::vector<std::string> names = disk.list(stopped::kLogDir).value();
  for (const std::string& name : names) {
    if (name.ends_with(".wal")) disk.damage_for_test(io::join(stopped::kLogDir, name), 28, 0xff);
  }
  CHECK(log() == Log::kDamaged);
  REQUIRE(io::remove_tree(disk, stopped::kLogDir).ok());
  CHECK(log() == Log::kLost);
  REQUIRE(disk.rename("/data/member", "/data/member.set-aside-1").ok());
  CHECK(log() == Log::kLost);
}
