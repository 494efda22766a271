#include <algorithm>
#include <utility>

#include "base/brief_log.h"
#include "base/log.h"
#include "base/os/owner.h"
#include "base/text/quote.h"
#include "cli/flag_set.h"
#include "cli/progress_line.h"
#include "cluster/config.h"
#include "cluster/paths.h"
#include "datadir/store_head.h"
#include "discovery/bootstrap.h"
#include "io/real_disk.h"
#include "modes/utl/commands.h"
#include "modes/utl/lock_wait.h"
#include "offline/downgrade_snapshot.h"
#include "offline/stopped_member.h"
#include "raft_internal.pb.h"
#include "storage/wal/wal.h"

namespace cli::utl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using discovery::MinorVersion;

constexpr MinorVersion kOldest{3, 5};
constexpr MinorVersion kVersionRowSince{3, 6};

struct MigrateFlags {
  std::string data_dir, wal_dir, target_version;
  bool force = false;

  std::string effective_wal_dir() const { return cluster::Paths::in(data_dir).wal(wal_dir); }
};

std::string text_of(MinorVersion version) { return std::to_string(version.major) + "." + std::to_string(version.minor); }

Status cannot_migrate(const std::string& why) { return Status(Code::kFailedPrecondition, why); }

Result<MinorVersion> parse_target(std::string_view text) {
  if (std::ranges::count(text, '.') != 1) {
    return cannot_migrate("wrong target version format, expected \"X.Y\", got " + base::flags::quote(text));
  }
  MinorVersion target;
  const size_t dot = text.find('.');
  for (const auto& [part, into] : {std::pair(text.substr(0, dot), &target.major), {text.substr(dot + 1), &target.minor}}) {
    const Result<int64_t> number = parse_int(part, 10);
    if (!number.ok()) return cannot_migrate("failed to parse target version: " + std::string(number.status().text()));
    *into = static_cast<int>(*number);
  }
  if (target >= kOldest) return target;
  return cannot_migrate("target version \"" + text_of(target) + "\" not supported. Minimal \"" + text_of(kOldest) + "\"");
}

Result<MinorVersion> version_of_store(const offline::StoppedMember& member) {
  const auto undetected = [](const std::string& why) {
    base::log::error("failed to detect storage version. Please make sure you are using data dir from etcd v3.5 and older");
    return cannot_migrate(why);
  };
  const auto row = member.meta("storageVersion");
  if (!row.ok()) return row.status();
  if (*row) {
    if (const auto version = discovery::parse_minor_version(**row)) return *version;
    return undetected("invalid storage version " + base::flags::quote(**row));
  }
  const auto term = member.meta("term");
  if (!term.ok()) return term.status();
  if (*term && **term != std::string(sizeof(uint64_t), '\0')) return kOldest;
  if (!member.is_database()) {
    if (const auto pending = member.entries_not_applied(); pending.ok() && !pending->empty()) {
      return cannot_migrate("the data is only in the WAL: start the member again and stop it cleanly");
    }
  }
  return undetected("missing term information");
}

// The oldest version that understands all entries after the last snapshot.
Result<MinorVersion> oldest_wal_reader(io::Disk& disk, const std::string& dir) {
  const auto wal = storage::Wal::read_newest(disk, dir, {.is_read_only = true});
  if (!wal.ok()) return wal.status();
  constexpr MinorVersion kVersionTestSince{3, 6};
  MinorVersion oldest = kOldest;
  etcdserverpb::InternalRaftRequest request;
  for (const storage::WalEntry& entry : wal->contents.entries) {
    if (entry.type != storage::kEntryNormal || entry.data == nullptr) continue;
    if (!request.ParseFromString(*entry.data) || !request.has_downgrade_version_test()) continue;
    const auto named = discovery::parse_minor_version(request.downgrade_version_test().ver());
    oldest = std::max({oldest, kVersionTestSince, named.value_or(kOldest)});
  }
  return oldest;
}

// Why the change needs --force; empty if it does not.
std::string migration_obstacle(MinorVersion from, MinorVersion to, MinorVersion wal_reader) {
  if (from.major != to.major) return "cannot create migration plan: changing major storage version is not supported";
  const MinorVersion own = *discovery::parse_minor_version(cluster::kVersion);
  if (std::max(from, to) > own) {
    const MinorVersion unknown = std::max(from, MinorVersion{own.major, own.minor + 1});
    return "cannot create migration plan: version \"" + unknown.text() + "\" is not supported";
  }
  if (to >= std::min(from, wal_reader)) return {};
  return "cannot downgrade storage, WAL contains newer entries, as the target version (" + to.text() +
         ") is lower than the version (" + wal_reader.text() + ") detected from WAL logs";
}

// The versions differ only in the version row, so one write covers any distance.
Status migrate(offline::StoppedMember& member, io::Disk& disk, const MigrateFlags& flags, MinorVersion target) {
  const Result<MinorVersion> stored = version_of_store(member);
  if (!stored.ok()) return stored.status();
  if (*stored == target) {
    base::log::info("storage version up-to-date", {{"storage-version", text_of(target)}});
    return {};
  }
  const Result<MinorVersion> wal_reader = oldest_wal_reader(disk, flags.effective_wal_dir());
  if (!wal_reader.ok()) return cannot_migrate("cannot read the WAL: " + std::string(wal_reader.status().text()));
  const std::string obstacle = migration_obstacle(*stored, target, *wal_reader);
  if (!obstacle.empty()) {
    if (!flags.force) return cannot_migrate(obstacle);
    base::log::info("--force overrides a failed check", {{"error", obstacle}});
    base::log::notice("--force overrides a failed check: " + obstacle);
  }

  const std::string row = target < kVersionRowSince ? "" : target.text();
  if (Status status = member.set_storage_version(row); !status.ok()) return status;
  if (obstacle.empty()) {
    for (MinorVersion passed = *stored; passed != target;) {
      passed.minor += passed < target ? 1 : -1;
      base::log::info("updated storage version", {{"new-storage-version", passed.text()}});
    }
  } else if (row.empty()) {
    base::log::warn("forcefully cleared storage version");
  } else {
    base::log::warn("forcefully set storage version", {{"storage-version", text_of(target)}});
  }
  return {};
}

// An etcd that is older than the store's cluster version does not start. During a downgrade, the member has stopped before its
// store had the lower version. Otherwise the storage version is changed all the same, as Go's etcdutl does.
Status check_cluster_version(offline::StoppedMember& member, const MigrateFlags& flags, MinorVersion target) {
  if (flags.force || member.is_database()) return {};
  const Result<datadir::StoreHead> head = datadir::read_store_head(member.engine());
  if (!head.ok()) return head.status();
  if (discovery::parse_minor_version(head->cluster_version) <= target) return {};
  if (!offline::is_downgrading(member.engine(), member.entries_not_applied())) {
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
  base::adopt_owner_of(cluster::Paths::in(flags.data_dir).member);
  io::RealDisk disk;
  auto member = offline::StoppedMember::open(disk, flags.data_dir, wait_for_lock(global_flags(invocation.command).lock_timeout),
                                             flags.wal_dir);
  ProgressLine line(invocation.terminal.err, "migrating");
  Status done = member.ok() ? check_cluster_version(**member, flags, *target) : member.status();
  if (done.ok()) done = migrate(**member, disk, flags, *target);
  if (done.ok()) done = (*member)->leave_database(line.progress());
  if (done.ok()) base::log::notice(flags.data_dir + " has storage version " + text_of(*target) + " and a database for Go etcd");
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
