#include "recovery/volume.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/log.h"
#include "datadir/data_dir.h"
#include "datadir/member_log.h"
#include "datadir/repair/set_aside.h"
#include "recovery/staged_restore.h"
#include "storage/recovery_advice.h"

namespace recovery {
namespace {

using base::Code;
using base::Result;
using base::Status;
using Names = std::vector<std::string>;

Result<Names> list_if_present(io::Disk& disk, const std::string& dir) {
  Result<Names> names = disk.list(dir);
  if (names.status().code() == Code::kNotFound) return Names();
  return names;
}

// ".set-aside-N" of "name.set-aside-N"; empty for other names.
std::string set_aside_suffix(std::string_view name) {
  const size_t at = name.rfind(datadir::kSetAsideInfix);
  return at == std::string_view::npos ? std::string() : std::string(name.substr(at));
}

void mark_damaged(LocalState* local, std::string_view problem) {
  local->volume = VolumeState::kDamaged;
  local->damage = std::string(storage::without_recovery_advice(problem)) + "; " + std::string(storage::kRecoveryAdvice);
}

// A separate --wal-dir may be a mount point, so its files are renamed instead. The oldest goes first: what an interruption
// leaves is never a log that lacks its end.
Status rename_log_files(io::Disk& disk, const std::string& dir, const std::string& suffix) {
  const Result<Names> names = list_if_present(disk, dir);
  if (!names.ok()) return names.status();
  for (const std::string& name : *names) {
    if (!name.ends_with(".wal") || name == kLogBarrierName) continue;
    Status done = disk.rename(io::join(dir, name), io::join(dir, name + suffix));
    if (done.ok()) done = disk.sync_dir(dir);
    if (!done.ok()) return done;
  }
  return {};
}

// The suffix of the newest copy, if the log's files can continue it: its member directory was renamed, and then a failure or a
// crash kept the log from following. Otherwise empty.
std::string unfinished_suffix(const cluster::Config& config, io::Disk& disk) {
  std::string suffix = set_aside_suffix(datadir::newest_set_aside(disk, config.member_dir()));
  const Result<Names> names = config.wal_dir.empty() ? Names() : list_if_present(disk, config.wal_dir);
  if (!names.ok() || names->empty() || suffix.empty()) return {};
  const auto would_be_overwritten = [&](const std::string& name) {
    const Result<io::FileInfo> target = disk.stat(io::join(config.wal_dir, name + suffix));
    return name.ends_with(".wal") && (target.ok() ? !target->is_dir : target.status().code() != Code::kNotFound);
  };
  return std::ranges::any_of(*names, would_be_overwritten) ? std::string() : suffix;
}

}  // namespace

Status set_member_aside(const cluster::Config& config, io::Disk& disk) {
  if (datadir::is_restore_placeholder(disk, config.member_dir())) {
    if (Status removed = disk.unlink(config.member_dir()); !removed.ok()) return removed;
  }
  const Result<bool> has_files = datadir::has_member_files(config, disk), has_wal = datadir::has_log(config, disk);
  if (!has_files.ok()) return has_files.status();
  if (!has_wal.ok()) return has_wal.status();
  if (!*has_files && !*has_wal) return {};
  if (const std::string suffix = *has_files ? "" : unfinished_suffix(config, disk); !suffix.empty()) {
    return rename_log_files(disk, config.wal_dir, suffix);
  }
  if (Status created = io::make_dirs(disk, config.member_dir()); !created.ok()) return created;
  const Result<std::string> aside = datadir::set_aside(disk, config.member_dir());
  if (!aside.ok()) return aside.status();
  base::log::warn("set the old data aside", {{"path", *aside}});
  if (config.wal_dir.empty()) return {};
  return set_log_aside(disk, config.wal_dir, *aside);
}

Status set_log_aside(io::Disk& disk, const std::string& wal_dir, const std::string& member_copy) {
  const std::string suffix = set_aside_suffix(member_copy);
  if (suffix.empty()) return Status(Code::kNotFound, "the member directory of the log in " + wal_dir + " is gone");
  return rename_log_files(disk, wal_dir, suffix);
}

void describe_volume(const cluster::Config& config, const datadir::Survey& found, LocalState* local) {
  using LogState = datadir::Survey::Log::State;
  const datadir::Survey::Log& log = found.log;
  local->is_forced = config.force_new_cluster && (log.state == LogState::kSound || log.state == LogState::kDamaged);
  local->log_is_empty = log.is_empty;
  local->own.lineage = found.lineage;
  if (log.state == LogState::kNone) {
    local->volume = VolumeState::kEmpty;
  } else if (log.state != LogState::kSound) {
    mark_damaged(local, log.error.text());
    // An unfinished restore names its own remedy.
    if (log.error.code() == Code::kFailedPrecondition) local->damage = log.error.text();
  } else if (log.is_empty && !found.marks.first_start) {
    mark_damaged(local, "the log in " + config.effective_wal_dir() + " is empty");
  } else {
    local->volume = VolumeState::kLog;
    const datadir::StoreHead& head = found.store.head;
    Report& own = local->own;
    own.id = log.self;
    own.cluster_id = log.cluster_id;
    own.term = log.term;
    own.last_index = log.last_index;
    own.last_term = log.last_term;
    own.last_write = log.last_write;
    own.revision = head.revision;
    own.members = log.peers;
    std::erase_if(own.members, [](const cluster::Member& peer) { return peer.id == base::kNoNode || peer.peer_urls.empty(); });
    local->known_as = log.known_as;
    if (found.marks.first_start) own.lineage.is_pending = false;
    if (own.lineage.is_pending) local->restored_voters = log.restored_voters;
    const bool is_removed = head.removed.contains(own.id) && !head.members.contains(own.id);
    if (!local->is_forced) local->exclusion = is_removed ? removal_of(own.id) : found.marks.exclusion;
    local->replaced_clusters = found.marks.replaced_clusters;
  }
}

Status prepare_first_start(const cluster::Config& config, io::Disk& disk, const discovery::Bootstrap& bootstrap) {
  Status done = set_member_aside(config, disk);
  if (done.ok()) done = datadir::Markers(disk, config.member_dir()).set_first_start(bootstrap);
  if (done.ok()) done = datadir::create_empty_log(config, disk, bootstrap.self, bootstrap.cluster_id);
  return done;
}

}  // namespace recovery
