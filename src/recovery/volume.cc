#include "recovery/volume.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/log.h"
#include "datadir/data_dir.h"
#include "datadir/directory_state.h"
#include "datadir/member_log.h"
#include "datadir/repair/log_repair.h"
#include "datadir/repair/set_aside.h"
#include "recovery/staged_restore.h"
#include "storage/recovery_advice.h"

namespace recovery {
namespace {

using base::Code;
using base::Result;
using base::Status;
using Names = std::vector<std::string>;

constexpr size_t kFingerprintBytes = 4096;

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

Status inspect_volume(const cluster::Config& config, io::Disk& disk, const base::Clock& clock, const datadir::WaitForLock& wait,
                      LocalState* local) {
  const datadir::Markers markers(disk, config.member_dir());
  if (Status readable = markers.check_readable(); !readable.ok()) return readable;
  Result<datadir::DirectoryState> state = datadir::classify_directory(config, disk, wait);
  if (datadir::repair_log_if_damaged(config, disk, clock, wait, state)) state = datadir::classify_directory(config, disk, wait);
  if (!state.ok()) return state.status();
  using Log = datadir::DirectoryState::Log;
  local->is_forced = config.force_new_cluster && (state->log == Log::kSound || state->log == Log::kDamaged);
  local->log_is_empty = state->log_is_empty;
  local->own.lineage = state->lineage;
  if (state->log == Log::kNone) {
    local->volume = VolumeState::kEmpty;
  } else if (state->log != Log::kSound) {
    mark_damaged(local, state->log_damage);
    if (state->has_unfinished_restore) local->damage = state->log_damage;  // It names its own remedy.
  } else if (state->log_is_empty && !markers.first_start().ok()) {
    mark_damaged(local, "the log in " + config.effective_wal_dir() + " is empty");
  } else {
    local->volume = VolumeState::kLog;
    Report& own = local->own;
    own.id = state->self;
    own.cluster_id = state->cluster_id;
    own.term = state->term;
    own.last_index = state->last_index;
    own.last_term = state->last_term;
    own.last_write = state->last_write;
    own.revision = state->revision;
    own.members = state->peers;
    std::erase_if(own.members, [](const cluster::Member& peer) { return peer.id == base::kNoNode || peer.peer_urls.empty(); });
    local->known_as = state->known_as;
    if (markers.first_start().ok()) own.lineage.is_pending = false;
    if (own.lineage.is_pending) local->restored_voters = state->restored_voters;
    if (!local->is_forced) local->exclusion = markers.exclusion();
    if (!local->is_forced && state->is_removed) local->exclusion = removal_of(own.id);
    local->replaced_clusters = markers.replaced_clusters(config.backup_url);
  }
  return markers.check_readable();
}

Status prepare_first_start(const cluster::Config& config, io::Disk& disk, const datadir::Bootstrap& bootstrap) {
  Status done = set_member_aside(config, disk);
  if (done.ok()) done = datadir::Markers(disk, config.member_dir()).set_first_start(bootstrap);
  if (done.ok()) done = datadir::create_empty_log(config, disk, bootstrap.self, bootstrap.cluster_id);
  return done;
}

// The first records of a log name its member and its cluster, and a restored one is renamed when it is inspected.
std::string log_fingerprint(const cluster::Config& config, io::Disk& disk) {
  const Result<Names> names = list_if_present(disk, config.effective_wal_dir());
  std::string fingerprint;
  for (const std::string& name : names.ok() ? *names : Names()) {
    if (!name.ends_with(".wal")) continue;
    fingerprint += name;
    const auto file = disk.open(io::join(config.effective_wal_dir(), name), io::OpenMode::kRead);
    std::string head(kFingerprintBytes, '\0');
    if (file.ok() && (*file)->read_at(0, head.data(), head.size()).ok()) fingerprint += head;
  }
  return fingerprint;
}

}  // namespace recovery
