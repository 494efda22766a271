#include "datadir/verdict.h"

#include <doctest/doctest.h>

#include "io/mem_disk.h"
#include "sim/harness/sim_loop.h"

namespace datadir {
namespace {

struct VerdictDisk {
  // What a start after a power cut finds.
  std::optional<std::string> durable() const {
    const std::unique_ptr<io::MemDisk> copy = disk.clone();
    copy->power_cut([] { return false; });
    return *read_verdict(*copy, "/verdict");
  }
  io::MemDisk disk;
  sim::SimClock clock;
  sim::SimLoop loop{clock};
};

TEST_CASE("verdict: it is durable when set() and withdraw() return") {
  VerdictDisk world;
  Verdict(world.disk, world.loop, "/verdict").set("guilty");
  CHECK(world.durable() == "guilty");
  Verdict verdict(world.disk, world.loop, "/verdict", "guilty");
  verdict.withdraw();
  CHECK_FALSE(world.durable().has_value());
}

TEST_CASE("verdict: on a full disk it holds, and is written once there is room") {
  VerdictDisk world;
  Verdict verdict(world.disk, world.loop, "/verdict");
  world.disk.set_capacity(0);
  verdict.set("guilty");
  world.loop.run_for(kVerdictRetryInterval);
  CHECK(verdict.holds());
  CHECK(verdict.saved().code() == base::Code::kResourceExhausted);
  world.disk.set_capacity(io::MemDisk::kDefaultCapacityBytes);
  world.loop.run_for(kVerdictRetryInterval);
  CHECK(verdict.saved().ok());
  CHECK(world.durable() == "guilty");
}

TEST_CASE("verdict: a retry reports its success") {
  VerdictDisk world;
  Verdict verdict(world.disk, world.loop, "/verdict");
  int saves = 0;
  verdict.set_on_saved([&saves] { ++saves; });
  world.disk.fail_change_after(0);
  verdict.set("guilty");
  CHECK(saves == 0);
  world.loop.run_for(kVerdictRetryInterval);
  CHECK(saves == 1);
  CHECK(world.durable() == "guilty");
}

TEST_CASE("verdict: no retry outlives the object") {
  VerdictDisk world;
  world.disk.fail_change_after(0);
  Verdict(world.disk, world.loop, "/verdict").set("guilty");
  world.loop.run_for(kVerdictRetryInterval);
  CHECK_FALSE(world.durable().has_value());
}

TEST_CASE("verdict: one that cannot be read still counts") {
  VerdictDisk world;
  REQUIRE(io::write_file_durably(world.disk, "/verdict", std::string(kVerdictBytesMax + 1, 'x')).ok());
  CHECK(world.durable() == "");
}

}  // namespace
}  // namespace datadir
