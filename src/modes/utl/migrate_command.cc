#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/os/owner.h"
#include "cli/flag_set.h"
#include "cli/progress_line.h"
#include "cluster/config.h"
#include "datadir/bootstrap.h"
#include "datadir/stopped_member.h"
#include "datadir/store_head.h"
#include "datadir/takeover/downgrade_guard.h"
#include "io/overlay_disk.h"
#include "io/real_disk.h"
#include "modes/utl/commands.h"
#include "modes/utl/lock_wait.h"
#include "raft_internal.pb.h"
#include "storage/wal/wal.h"

namespace cli::utl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using datadir::MinorVersion;

constexpr MinorVersion kOldest{3, 5};
constexpr MinorVersion kVersionRowSince{3, 6};

struct MigrateFlags {
  std::string data_dir, wal_dir, target_version;
  bool force = false;

  std::string effective_wal_dir() const { return wal_dir.empty() ? data_dir + "/member/wal" : wal_dir; }
};

std::string text_of(MinorVersion version) { return std::to_string(version.major) + "." + std::to_string(version.minor); }

Result<MinorVersion> parse_target(const std::string& text) {
  if (std::count(text.begin(), text.end(), '.') != 1) {
    return Status(Code::kInvalidArgument, "wrong target version format, expected \"X.Y\", got \"" + text + "\"");
  }
  const size_t dot = text.find('.');
  MinorVersion version;
  for (const auto& [part, into] :
       {std::pair(text.substr(0, dot), &version.major), std::pair(text.substr(dot + 1), &version.minor)}) {
    Result<int64_t> number = parse_int(part, 10);
    if (!number.ok()) {
      return Status(Code::kInvalidArgument, "failed to parse target version: " + std::string(number.status().text()));
    }
    *into = static_cast<int>(*number);
  }
  if (version < kOldest) {
    return Status(Code::kInvalidArgument, "target version \"" + text_of(version) + "\" not supported. Minimal \"3.5\"");
  }
  return version;
}

// The storage version that a store says, or the one that its rows tell.
Result<MinorVersion> detect(const datadir::StoppedMember& member) {
  Result<std::optional<std::string>> row = member.meta("storageVersion");
  if (!row.ok()) return row.status();
  if (row->has_value()) {
    if (std::optional<MinorVersion> version = datadir::parse_minor_version(**row)) return *version;
    return Status(Code::kDataLoss, "the storage version \"" + **row + "\" is not a version");
  }
  Result<std::optional<std::string>> term = member.meta("term");
  if (!term.ok()) return term.status();
  if (!term->has_value() || **term == std::string(8, '\0')) return Status(Code::kNotFound, "missing term information");
  return kOldest;
}

// The oldest etcd that understands what is in the log behind its newest snapshot. Of what etcd 3.5 does not know, the log can
// only hold a test entry, which names a version.
Result<MinorVersion> needed_by_log(io::Disk& disk, const std::string& wal_dir) {
  Result<std::vector<storage::WalSnapshot>> snapshots = storage::Wal::valid_snapshots(disk, wal_dir);
  if (!snapshots.ok()) {
    return Status(snapshots.status().code(), "failed to get the lastest snapshot: " + std::string(snapshots.status().text()));
  }
  const storage::WalSnapshot newest = snapshots->empty() ? storage::WalSnapshot() : snapshots->back();
  io::OverlayDisk unchanged(disk);
  auto log = storage::Wal::open(unchanged, wal_dir, newest.index, newest.term);
  if (!log.ok()) return Status(log.status().code(), "failed to open wal: " + std::string(log.status().text()));
  MinorVersion needed = kOldest;
  for (const storage::WalEntry& entry : log->second.entries) {
    if (entry.type != storage::kEntryNormal || entry.data == nullptr) continue;
    etcdserverpb::InternalRaftRequest request;
    if (!request.ParseFromString(*entry.data) || !request.has_downgrade_version_test()) continue;
    const auto named = datadir::parse_minor_version(request.downgrade_version_test().ver());
    needed = std::max({needed, kVersionRowSince, named.value_or(kOldest)});
  }
  return needed;
}

Status check_plan(MinorVersion current, MinorVersion target, MinorVersion needed) {
  const std::optional<MinorVersion> ours = datadir::parse_minor_version(cluster::kVersion);
  if (current.major != target.major) {
    base::log::error("Changing major storage version is not supported",
                     {{"storage-version", text_of(current) + ".0"}, {"target-storage-version", text_of(target) + ".0"}});
    return Status(Code::kInvalidArgument, "cannot create migration plan: changing major storage version is not supported");
  }
  if (ours.has_value() && *ours < std::max(current, target)) {
    // The first step that nobody knows: up from what is known, or down from what is not.
    const MinorVersion unknown = *ours < current ? current : MinorVersion{ours->major, ours->minor + 1};
    return Status(Code::kInvalidArgument,
                  "cannot create migration plan: version \"" + text_of(unknown) + ".0\" is not supported");
  }
  if (target < current && target < needed) {
    return Status(Code::kFailedPrecondition, "cannot downgrade storage, WAL contains newer entries, as the target version (" +
                                                 text_of(target) + ".0) is lower than the version (" + text_of(needed) +
                                                 ".0) detected from WAL logs");
  }
  return {};
}

Status set_version(datadir::StoppedMember& member, MinorVersion version, const datadir::Progress& progress) {
  return member.set_storage_version(version < kVersionRowSince ? "" : text_of(version) + ".0", progress);
}

Status migrate(datadir::StoppedMember& member, io::Disk& disk, const MigrateFlags& flags, MinorVersion target,
               const datadir::Progress& progress) {
  Result<MinorVersion> current = detect(member);
  if (current.status().code() == Code::kNotFound && !member.is_database()) {
    if (const auto unapplied = member.entries_not_applied(flags.wal_dir); unapplied.ok() && !unapplied->empty()) {
      return Status(Code::kFailedPrecondition, "the data is only in the WAL: start the member again and stop it cleanly");
    }
  }
  if (!current.ok()) {
    base::log::error("failed to detect storage version. Please make sure you are using data dir from etcd v3.5 and older");
    return current.status();
  }
  if (*current == target) {
    base::log::info("storage version up-to-date", {{"storage-version", text_of(target)}});
    return {};
  }
  Result<MinorVersion> needed = needed_by_log(disk, flags.effective_wal_dir());
  if (!needed.ok()) {
    base::log::error("Failed to finalize config", {{"error", needed.status()}});
    return needed.status();
  }
  if (Status possible = check_plan(*current, target, *needed); !possible.ok()) {
    if (!flags.force) return possible;
    base::log::info("normal migrate failed, trying with force", {{"error", possible}});
    Status done = set_version(member, target, progress);
    if (!done.ok()) return done;
    if (target < kVersionRowSince) {
      base::log::warn("forcefully cleared storage version");
    } else {
      base::log::warn("forcefully set storage version", {{"storage-version", text_of(target)}});
    }
    return {};
  }
  Status done = set_version(member, target, progress);
  const int step = *current < target ? 1 : -1;
  for (MinorVersion at = *current; done.ok() && at != target;) {
    at.minor += step;
    base::log::info("updated storage version", {{"new-storage-version", text_of(at) + ".0"}});
  }
  return done;
}

// An etcd that is older than the store's cluster version does not start. With the guard, a downgrade was enabled but the member
// stopped before its store had the lower version. Otherwise the storage version is changed all the same, as Go's etcdutl does.
Status check_cluster_version(datadir::StoppedMember& member, io::Disk& disk, const MigrateFlags& flags, MinorVersion target) {
  if (flags.force || member.is_database()) return {};
  const Result<datadir::StoreHead> head = datadir::read_store_head(member.engine());
  if (!head.ok()) return head.status();
  if (datadir::parse_minor_version(head->cluster_version) <= target) return {};
  if (!datadir::has_downgrade_guard(disk, flags.data_dir + "/member/snap")) {
    base::log::warn("the cluster version is above the target version, so that version of etcd will refuse to start",
                    {{"cluster-version", head->cluster_version}, {"target-version", text_of(target)}});
    return {};
  }
  return Status(Code::kFailedPrecondition, "the cluster version in this data directory is still " + head->cluster_version +
                                               ": start the member again and stop it once the cluster version is " +
                                               text_of(target));
}

Exit run_migrate(const Invocation& invocation, const MigrateFlags& flags) {
  Result<MinorVersion> target = parse_target(flags.target_version);
  if (!target.ok()) return fail(kExitBadArguments, std::string(target.status().text()));
  base::adopt_owner_of(flags.data_dir + "/member");
  io::RealDisk disk;
  auto member =
      datadir::StoppedMember::open(disk, flags.data_dir, wait_for_lock(global_flags(invocation.command).lock_timeout));
  ProgressLine line(invocation.terminal.err, "migrating");
  Status done = member.ok() ? check_cluster_version(**member, disk, flags, *target) : member.status();
  if (done.ok()) done = migrate(**member, disk, flags, *target, line.progress());
  if (done.ok()) done = (*member)->leave_database(line.progress(), flags.effective_wal_dir());
  return done.ok() ? Exit() : fail(kExitError, std::string(done.text()));
}

}  // namespace

std::unique_ptr<Command> make_migrate_command() {
  auto command = std::make_unique<Command>("migrate", "Prepares a data directory for another version of etcd");
  MigrateFlags& values = command->run_with(run_migrate);
  FlagSet& flags = command->flags();
  flags.add("data-dir", &values.data_dir, "data directory of a stopped member").required = true;
  flags.add("wal-dir", &values.wal_dir, "WAL directory, if the member has a separate one");
  flags.add("target-version", &values.target_version, "target version as X.Y, at least 3.5").required = true;
  flags.add("force", &values.force, "set the version even if the checks fail (not recommended)");
  return command;
}

}  // namespace cli::utl
