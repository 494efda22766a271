#include "datadir/auto_start/volume.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/log.h"
#include "datadir/data_dir.h"
#include "datadir/directory_state.h"
#include "datadir/member_log.h"
#include "datadir/repair/set_aside.h"
#include "datadir/staged_restore.h"
#include "storage/recovery_advice.h"

namespace datadir::auto_start {
namespace {

using base::Code;
using base::NodeId;
using base::Result;
using base::Status;
using Names = std::vector<std::string>;

constexpr std::string_view kIdFile = "next-member-id";
constexpr size_t kIdFileBytesMax = 64, kFirstStartBytesMax = 1 << 20, kFingerprintBytes = 4096;

Result<Names> list_if_present(io::Disk& disk, const std::string& dir) {
  Result<Names> names = disk.list(dir);
  if (names.status().code() == Code::kNotFound) return Names();
  return names;
}

// ".set-aside-N" of "name.set-aside-N"; empty for other names.
std::string set_aside_suffix(std::string_view name) {
  const size_t at = name.rfind(kSetAsideInfix);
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
  std::string suffix = set_aside_suffix(newest_set_aside(disk, config.member_dir()));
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
  if (is_restore_placeholder(disk, config.member_dir())) {
    if (Status removed = disk.unlink(config.member_dir()); !removed.ok()) return removed;
  }
  const Result<bool> has_files = has_member_files(config, disk), has_wal = has_log(config, disk);
  if (!has_files.ok()) return has_files.status();
  if (!has_wal.ok()) return has_wal.status();
  if (!*has_files && !*has_wal) return {};
  if (const std::string suffix = *has_files ? "" : unfinished_suffix(config, disk); !suffix.empty()) {
    return rename_log_files(disk, config.wal_dir, suffix);
  }
  if (Status created = io::make_dirs(disk, config.member_dir()); !created.ok()) return created;
  const Result<std::string> aside = set_aside(disk, config.member_dir());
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

Status inspect_volume(const cluster::Config& config, io::Disk& disk, const WaitForLock& wait, LocalState* local) {
  const Result<DirectoryState> state = classify_directory(config, disk, wait);
  if (!state.ok()) return state.status();
  using Log = DirectoryState::Log;
  local->is_forced = config.force_new_cluster && (state->log == Log::kSound || state->log == Log::kDamaged);
  local->log_is_empty = state->log_is_empty;
  local->restored_voters.clear();
  local->lineage = state->lineage;
  if (state->log == Log::kNone) {
    local->volume = VolumeState::kEmpty;
  } else if (state->log != Log::kSound) {
    mark_damaged(local, state->log_damage);
    if (state->has_unfinished_restore) local->damage = state->log_damage;  // It names its own remedy.
  } else if (state->log_is_empty && !read_first_start(config, disk).ok()) {
    mark_damaged(local, "the log in " + config.effective_wal_dir() + " is empty");
  } else {
    local->volume = VolumeState::kLog;
    local->id = state->self;
    local->cluster_id = state->cluster_id;
    local->term = state->term;
    local->last_index = state->last_index;
    local->last_term = state->last_term;
    local->peers = state->peers;
    local->known_peer_urls = state->own_peer_urls;
    if (!read_first_start(config, disk).ok()) local->restored_voters = state->restored_voters;
    std::erase_if(local->peers, [](const cluster::Member& peer) { return peer.id == base::kNoNode || peer.peer_urls.empty(); });
  }
  return {};
}

Result<NodeId> next_member_id(const cluster::Config& config, io::Disk& disk, base::Rng& rng) {
  const std::string path = io::join(config.data_dir, kIdFile);
  // Replacing an unreadable id is safe: it has never been used.
  const Result<std::string> saved = io::read_file(disk, path, kIdFileBytesMax);
  if (const uint64_t id = saved.ok() ? base::parse_hex(*saved).value_or(0) : 0; id != 0) return NodeId(id);
  // Raft reserves the highest ids and 0.
  const NodeId id(1 + rng.below(INT64_MAX));
  Status done = io::make_dirs(disk, config.data_dir);
  if (done.ok()) done = io::write_file_durably(disk, path, base::hex(id.value()));
  if (!done.ok()) return done;
  return id;
}

Status discard_next_member_id(const cluster::Config& config, io::Disk& disk) {
  const Status removed = disk.unlink(io::join(config.data_dir, kIdFile));
  if (!removed.ok() && removed.code() != Code::kNotFound) return removed;
  // Also if the file is gone: an earlier process may have been killed before this sync.
  const Status synced = disk.sync_dir(config.data_dir);
  return synced.code() == Code::kNotFound ? Status() : synced;
}

Status prepare_first_start(const cluster::Config& config, io::Disk& disk, const Bootstrap& bootstrap) {
  Status done = set_member_aside(config, disk);
  if (done.ok()) done = io::make_dirs(disk, config.member_dir());
  if (done.ok()) done = io::write_file_durably(disk, io::join(config.member_dir(), kFirstStartFile), to_json(bootstrap));
  if (done.ok()) done = create_empty_log(config, disk, bootstrap.self, bootstrap.cluster_id);
  return done;
}

Result<Bootstrap> read_first_start(const cluster::Config& config, io::Disk& disk) {
  const Result<std::string> text = io::read_file(disk, io::join(config.member_dir(), kFirstStartFile), kFirstStartBytesMax);
  if (!text.ok()) return text.status();
  return parse_bootstrap(*text);
}

// The first records of a log name its member and its cluster, and a restore gives it a new term.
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

bool is_own_file(std::string_view name) {
  return name.starts_with(kIdFile) || name.starts_with(kSeenClusterFile) || !set_aside_suffix(name).empty();
}

}  // namespace datadir::auto_start
