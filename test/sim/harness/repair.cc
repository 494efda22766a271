#include "sim/harness/repair.h"

#include <algorithm>
#include <map>

#include "datadir/data_dir.h"
#include "datadir/markers.h"
#include "datadir/member_database.h"
#include "datadir/repair/past_repairs.h"
#include "datadir/repair/store_finding.h"
#include "io/tree.h"
#include "member/maintenance/database_export.h"
#include "recovery/store_repair.h"
#include "sim/harness/files.h"
#include "sim/harness/probe.h"
#include "unit/start.h"

namespace sim {
namespace {

base::Result<base::Term> fetch_database(Cluster& cluster, Machine& to, const recovery::SnapshotRequest& request) {
  Machine* donor = request.peer.peer_urls.empty() ? nullptr : cluster.by_url(request.peer.peer_urls.front());
  if (donor == nullptr || !donor->up() || donor->paused() || donor->damaged() || donor->fault_planned()) {
    return base::Status(base::Code::kUnavailable, "connection refused");
  }
  return copy_database(donor->node(), to.disk(), request);
}

// Names and sizes, without the files that a repair adds.
std::map<std::string, uint64_t> store_files(io::Disk& disk, const std::string& dir) {
  std::map<std::string, uint64_t> files;
  for (const std::string& path : list_files(disk, dir)) {
    const std::string name = io::base_name(path);
    if (name != "LOCK" && !name.starts_with("DIVERGED")) files[name] = disk.stat(path)->size_bytes;
  }
  return files;
}

bool has_copy(io::Disk& disk, const std::string& member_dir, const std::map<std::string, uint64_t>& files) {
  const base::Result<std::vector<std::string>> names = disk.list(member_dir);
  return files.empty() || std::ranges::any_of(*names, [&](const std::string& name) {
           return name.starts_with("store.set-aside-") && store_files(disk, io::join(member_dir, name)) == files;
         });
}

base::Status repair_once(Cluster& cluster, Machine& machine, const recovery::RepairPlan& plan) {
  const cluster::Config& config = machine.config();
  io::MemDisk& disk = machine.disk();
  const std::map<std::string, uint64_t> before = store_files(disk, config.member_dir() + "/store");
  const auto fetch = [&](const recovery::SnapshotRequest& request) { return fetch_database(cluster, machine, request); };
  // A later attempt than the first, which also accepts the database of a peer that lags.
  const recovery::RepairResult repaired =
      recovery::repair_store(config, disk, machine.loop().clock(), plan, fetch, /*attempt=*/1);
  if (!repaired.ok()) return repaired.error;
  if (disk.lost_power()) return {base::Code::kUnavailable, "the power has failed"};
  const bool is_in_place = plan.source == recovery::RepairSource::kRecentWrites;
  if (plan.source == recovery::RepairSource::kPeers) probe("a store was repaired from a peer");
  if (plan.source == recovery::RepairSource::kDatabaseFile) probe("a store was repaired from its database file");
  if (!is_in_place && !has_copy(disk, config.member_dir(), before)) {
    cluster.fail("member " + std::to_string(machine.number()) + " deleted its damaged store instead of setting it aside");
  }
  return {};
}

}  // namespace

base::Result<base::Term> copy_database(member::Node& donor, io::Disk& to, const recovery::SnapshotRequest& request) {
  if (base::Status verdict = donor.components().divergence.check_verdict(); !verdict.ok()) return verdict;
  if (!donor.components().health.failure().ok() || donor.requests().installing() ||
      donor.requests().applied_index() < request.applied_min) {
    return base::Status(base::Code::kUnavailable, "it has no usable store");
  }
  const base::Result<std::shared_ptr<member::DatabaseExport>> opened = donor.components().maintainer.open_export();
  if (!opened.ok()) return opened.status();
  member::DatabaseExport& database = **opened;
  while (database.more() && database.status().ok()) database.step();
  if (!database.status().ok()) return database.status();
  const base::Status written = io::write_file_durably(to, request.path, database.buffer());
  return written.ok() ? base::Result<base::Term>(donor.requests().term()) : written;
}

void lose_current_file(io::Disk& disk, const std::string& member_dir) {
  const std::string store = member_dir + "/store";
  (void)disk.unlink(store + "/CURRENT");
  VERIFY(disk.sync_dir(store).ok());
}

void lose_database_file(io::Disk& disk, const std::string& member_dir) {
  (void)datadir::MemberDatabase(disk, member_dir).remove();
}

std::string damage_store(io::MemDisk& disk, const std::string& member_dir, base::Rng& rng) {
  if (rng.one_in(2)) lose_database_file(disk, member_dir);
  const std::string store = member_dir + "/store";
  std::vector<std::string> files = list_files(disk, store);
  std::erase_if(files, [](const std::string& path) {
    return !path.ends_with("/CURRENT") && !io::base_name(path).starts_with("MANIFEST-");
  });
  if (files.empty() || rng.one_in(5)) {
    VERIFY(io::remove_tree(disk, store).ok() && disk.sync_dir(member_dir).ok());
    return store + " is deleted";
  }
  const std::string& path = files[rng.below(files.size())];
  if (rng.one_in(3) || disk.stat(path)->size_bytes == 0) {
    VERIFY(disk.unlink(path).ok() && disk.sync_dir(store).ok());
    return path + " is deleted";
  }
  const base::Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kReadWrite);
  const bool truncates = rng.one_in(2);
  if (truncates) VERIFY((*file)->truncate(0).ok());
  VERIFY((*file)->sync().ok());
  if (!truncates) disk.damage_for_test(path, 0, static_cast<uint8_t>(1u << rng.below(8)));
  return path + (truncates ? " is truncated" : " has a flipped bit");
}

std::string damage_block(io::MemDisk& disk, const std::string& member_dir, base::Rng& rng) {
  constexpr size_t kReadBytesMax = 1u << 20;
  std::vector<std::string> files = list_files(disk, member_dir);
  std::erase_if(files, [](const std::string& path) {
    return path.find(".set-aside-") != std::string::npos || !(path.ends_with(".wal") || path.ends_with(".recent"));
  });
  if (files.empty()) return {};
  const std::string& path = files[files.size() - 1 - rng.below(std::min<size_t>(files.size(), 3))];
  std::string bytes(kReadBytesMax, '\0');
  bytes.resize((*disk.open(path, io::OpenMode::kRead))->read_at(0, bytes.data(), bytes.size()).value());
  bytes.resize(bytes.find_last_not_of('\0') + 1);
  if (bytes.empty()) return {};
  const size_t at = rng.below(bytes.size()), sector = at / io::kSectorBytes * io::kSectorBytes;
  const bool flips = rng.one_in(2);
  if (flips) disk.damage_for_test(path, at, static_cast<uint8_t>(1u << rng.below(8)));
  for (size_t i = sector; !flips && i < std::min<size_t>(sector + io::kSectorBytes, bytes.size()); ++i) {
    disk.damage_for_test(path, i, static_cast<uint8_t>(bytes[i]));
  }
  return path + (flips ? " has a flipped bit at " : " has a zeroed sector at ") + std::to_string(at);
}

base::Status repair_if_damaged(Cluster& cluster, Machine& machine) {
  const discovery::PeerGetter silent = [](const net::Url&, const std::string&, base::Duration) {
    return base::Status(base::Code::kUnavailable, "connection refused");
  };
  const auto open = [&](const cluster::Config& config, datadir::Opening opening, datadir::SurveyedFiles files) {
    return datadir::open_data_dir(config, machine.disk(), silent, opening, std::move(files)).status();
  };
  const auto repair = [&](const recovery::RepairPlan& plan) { return repair_once(cluster, machine, plan); };
  return StartShell::start(machine.config(), machine.disk(), {open, repair});
}

base::Status start_with_repairs(Cluster& cluster, Machine& machine, std::string damage) {
  const auto open = [&](const cluster::Config& config, datadir::Opening opening, datadir::SurveyedFiles files) {
    if (!damage.empty()) return base::Status(base::Code::kDataLoss, std::exchange(damage, {}));
    return machine.start([&](const discovery::PeerGetter& ask) {
      return datadir::open_data_dir(config, machine.disk(), ask, opening, std::move(files));
    });
  };
  const auto repair = [&](const recovery::RepairPlan& plan) { return repair_once(cluster, machine, plan); };
  return StartShell::start(machine.config(), machine.disk(), {open, repair});
}

}  // namespace sim
