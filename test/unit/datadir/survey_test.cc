// What survey() says about each kind of data directory.
#include "datadir/survey.h"

#include <doctest/doctest.h>

#include "datadir/repair/store_finding.h"
#include "io/tree.h"
#include "unit/stopped_data.h"

namespace {

namespace stopped = datadir::stopped_data;

datadir::Survey surveyed(io::Disk& disk) {
  cluster::Config config = cluster::Config::defaults();
  config.data_dir = stopped::kDataDir;
  const auto files = stopped::blocks_of(disk, stopped::kLogDir);
  datadir::Survey found = datadir::survey(config, disk, base::RealClock(), nullptr);
  CHECK((stopped::blocks_of(disk, stopped::kLogDir) == files));
  return found;
}

}  // namespace

TEST_CASE("survey: a sound directory has its peers, and no fault") {
  io::MemDisk disk;
  stopped::make_ours(disk, stopped::content(), "default=http://localhost:2380,b=http://localhost:2381");
  const datadir::Survey sound = surveyed(disk);
  CHECK(sound.log.state == datadir::Survey::Log::State::kSound);
  CHECK(sound.log.peers.size() == 1);
  CHECK((sound.log.misfit.ok() && sound.store.error.ok() && !sound.marks.store.divergence));
}

TEST_CASE("survey: only a directory that never held a member has no log") {
  using Log = datadir::Survey::Log::State;
  const cluster::Config config = [] {
    cluster::Config defaults = cluster::Config::defaults();
    defaults.data_dir = stopped::kDataDir;
    return defaults;
  }();
  io::MemDisk disk;
  const auto log = [&] { return datadir::survey(config, disk, base::RealClock(), nullptr).log.state; };
  CHECK(log() == Log::kNone);
  stopped::make_ours(disk);
  CHECK(surveyed(disk).log.peers.empty());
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
