// What the tests of member/replication share: an environment in virtual time on a memory disk, and entries.
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "cluster/config.h"
#include "io/mem_disk.h"
#include "member/environment.h"
#include "member/metrics.h"
#include "raft/types.h"
#include "sim/harness/sim_loop.h"
#include "storage/wal/wal.h"

namespace replication_test {

inline constexpr uint64_t kSegmentBytes = 16 << 10;

struct Time {
  // False if `condition` does not become true within `limit`.
  bool run_until(const std::function<bool()>& condition, base::Duration limit = std::chrono::seconds(20)) {
    const base::Instant end = clock.now() + limit;
    while (!condition()) {
      if (clock.now() > end || !loop.step()) return false;
    }
    return true;
  }
  void run_for(base::Duration time) { loop.run_for(time); }

  sim::SimClock clock;
  sim::SimLoop loop{clock};
  base::Rng rng{1};
};

struct Machine {
  explicit Machine(Time& time, uint64_t seed = 1, peer::Transport* peers = nullptr)
      : disk_worker(time.loop, time.rng, std::chrono::milliseconds(1)),
        helper(time.loop, time.rng, std::chrono::milliseconds(1)),
        environment{time.loop, disk_worker, helper, disk, seed, metrics, nullptr, peers, {}, {}, nullptr} {
    config.data_dir = "/data";
    REQUIRE(io::make_dirs(disk, config.snap_dir()).ok());
  }
  std::unique_ptr<storage::Wal> create_wal(uint64_t segment_bytes = kSegmentBytes) {
    auto wal = storage::Wal::create(disk, config.effective_wal_dir(), "metadata", {segment_bytes, false});
    REQUIRE(wal.ok());
    return std::move(*wal);
  }
  size_t wal_segments() {
    const std::vector<std::string> names = disk.list(config.effective_wal_dir()).value();
    return static_cast<size_t>(std::ranges::count_if(names, [](const std::string& name) { return name.ends_with(".wal"); }));
  }

  cluster::Config config;
  io::MemDisk disk;
  member::Metrics metrics{config};
  sim::SimWorker disk_worker, helper;
  member::Environment environment;
};

inline raft::Entry entry_at(uint64_t term, uint64_t index, size_t bytes = 1) {
  return {raft::EntryType::kNormal, base::Term(term), base::Index(index), std::make_shared<const std::string>(bytes, 'x')};
}

}  // namespace replication_test
