// A swap that loses power at any step leaves the old member, the restored one, or a barrier that the next start removes.
#include "recovery/staged_restore.h"

#include <doctest/doctest.h>

#include <set>

#include "offline/stopped_member.h"
#include "unit/quiet_log.h"
#include "unit/stopped_data.h"

namespace datadir {
namespace {

class SwapTrial {
 public:
  SwapTrial(const std::string& wal_dir, bool can_exchange) : can_exchange_(can_exchange) {
    config_.data_dir = stopped_data::kDataDir;
    config_.wal_dir = wal_dir;
    stopped_data::write_file(staged_, "/saved.db", stopped_data::database_of(stopped_data::content()));
    build(false);
    build(true);
    staged_.power_cut([] { return false; });
    old_ = member_files(staged_);
    const auto disk = staged_.clone();
    REQUIRE(run_swap(*disk).ok());
    steps_ = disk->changes();
    disk->power_cut([] { return false; });
    CHECK_FALSE(has_barrier(*disk));
    restored_ = member_files(*disk);
    const auto member = offline::StoppedMember::open(*disk, config_.data_dir, [] { return false; });
    REQUIRE(member.ok());
    CHECK(*(*member)->revision() == static_cast<int64_t>(1 + stopped_data::kKeys + kBump));
  }

  // With `only_fails`, the step fails instead, so that the next start finds changes that are not durable yet.
  void check_each_step(bool only_fails) const {
    std::set<bool> outcomes;
    for (uint64_t run = 0; run < kRunsPerStep * steps_; ++run) {
      CAPTURE(run);
      base::Rng rng(run);
      const auto disk = staged_.clone();
      only_fails ? disk->fail_change_after(run / kRunsPerStep) : disk->lose_power_after(run / kRunsPerStep);
      (void)run_swap(*disk);
      if (!only_fails) {
        cut_power(*disk, rng);
        disk->lose_power_after(rng.below(steps_ / 2));
        (void)recovery::settle_interrupted_restore(config_, *disk);
        cut_power(*disk, rng);
      }
      REQUIRE(recovery::settle_interrupted_restore(config_, *disk).ok());
      REQUIRE_FALSE(has_barrier(*disk));
      const bool serves_restore = is_restored(*disk);
      cut_power(*disk, rng);
      REQUIRE(recovery::settle_interrupted_restore(config_, *disk).ok());
      CHECK(is_restored(*disk) == serves_restore);
      outcomes.insert(serves_restore);
    }
    CHECK(outcomes.size() == 2);
  }

 private:
  using Files = std::map<std::string, std::string>;
  static constexpr uint64_t kBump = 100, kRunsPerStep = 4;
  static constexpr size_t kHeadBytes = 8192;  // only zeros follow in a segment

  void build(bool is_staged) {
    recovery::RestoreOptions restore;
    restore.snapshot_path = "/saved.db";
    restore.skip_hash_check = true;
    restore.data_dir = config_.data_dir;
    restore.wal_dir = config_.effective_wal_dir();
    restore.peer_urls = {"http://localhost:2380"};
    restore.initial_cluster = stopped_data::kAlone;
    restore.initial_cluster_token = is_staged ? "restored" : "old";
    restore.bump_revision = is_staged ? kBump : 0;
    restore.is_staged = restore.mark_compacted = is_staged;
    REQUIRE(recovery::restore_snapshot(staged_, restore).ok());
  }

  base::Status run_swap(io::MemDisk& disk) const {
    return recovery::swap_in_staged_restore(config_, disk, [&](const std::string& a, const std::string& b) {
      return can_exchange_ ? disk.exchange(a, b) : base::Status(base::Code::kUnimplemented, "invalid argument");
    });
  }

  static void add_files(io::Disk& disk, const std::string& path, const std::string& label, Files& files) {
    if (const auto names = disk.list(path); names.ok()) {
      for (const std::string& name : *names) add_files(disk, io::join(path, name), io::join(label, name), files);
    } else if (const auto file = disk.open(path, io::OpenMode::kRead); file.ok()) {
      std::string& head = files[label] = std::string(kHeadBytes, '\0');
      head.resize(*(*file)->read_at(0, head.data(), head.size()));
    }
  }

  // Of the member and its log, or of the copy with that suffix.
  Files member_files(io::Disk& disk, const std::string& suffix = "") const {
    Files files;
    add_files(disk, config_.member_dir() + suffix, "member", files);
    if (config_.wal_dir.empty()) return files;
    add_files(disk, config_.wal_dir + "/0000000000000000-0000000000000000.wal" + suffix, "log", files);
    return files;
  }

  bool has_barrier(io::Disk& disk) const {
    return disk.stat(io::join(config_.effective_wal_dir(), recovery::kLogBarrierName)).ok();
  }

  // Also checks that the member is whole, and that the old one is kept.
  bool is_restored(io::Disk& disk) const {
    const Files files = member_files(disk);
    if (files == old_) return false;
    CHECK((files == restored_));
    CHECK((member_files(disk, ".set-aside-1") == old_));
    return true;
  }

  // Without the barrier, Go etcd would start on what is there.
  void cut_power(io::MemDisk& disk, base::Rng& rng) const {
    disk.power_cut([&rng] { return rng.one_in(2); });
    if (!has_barrier(disk)) (void)is_restored(disk);
  }

  const bool can_exchange_;
  cluster::Config config_ = cluster::Config::defaults();
  io::MemDisk staged_;
  Files old_, restored_;
  uint64_t steps_ = 0;
};

}  // namespace

TEST_CASE("staged restore: a power cut at any step leaves the old member or the restored one") {
  const SilentLog quiet;
  for (const std::string wal_dir : {"", "/log"}) {
    for (const bool can_exchange : {true, false}) {
      const SwapTrial trial(wal_dir, can_exchange);
      for (const bool only_fails : {false, true}) {
        INFO("wal_dir=", wal_dir, " can_exchange=", can_exchange, " only_fails=", only_fails);
        trial.check_each_step(only_fails);
      }
    }
  }
}

}  // namespace datadir
