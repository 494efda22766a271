#include "datadir/directory_state.h"

#include <algorithm>
#include <array>
#include <map>

#include "cluster/v2_store_json.h"
#include "datadir/data_dir.h"
#include "datadir/force_new_cluster.h"
#include "datadir/found_store.h"
#include "datadir/markers.h"
#include "datadir/repair/divergence_mark.h"
#include "datadir/repair/set_aside.h"
#include "datadir/unfinished_restore.h"
#include "etcdserver.pb.h"
#include "storage/damage.h"
#include "storage/snap/snap.h"
#include "wire/codec.h"

namespace datadir {
namespace {

using base::Code;
using base::NodeId;
using base::Result;
using base::Status;

// The members of the newest readable .snap file, updated by the log's conf changes.
std::map<NodeId, cluster::Member> members_outside_store(const cluster::Config& config, io::Disk& disk,
                                                        const storage::WalContents& log) {
  std::map<NodeId, cluster::Member> members;
  const Result<std::optional<storage::SnapFile>> snap = storage::SnapDir(disk, config.snap_dir()).load_newest();
  if (snap.ok() && snap->has_value()) {
    if (const Result<cluster::V2Snapshot> v2 = cluster::parse_v2_store_json((*snap)->data); v2.ok()) {
      for (const cluster::Member& member : v2->members) members[member.id] = member;
    }
  }
  for (const storage::WalEntry& entry : log.entries) {
    if (entry.type != storage::kEntryConfChange || entry.data == nullptr) continue;
    const Result<raft::ConfChange> change = raft::decode_conf_change(*entry.data);
    if (!change.ok() || change->type == raft::ConfChangeType::kRemoveNode) continue;
    const Result<cluster::ConfChangeContext> context = cluster::parse_conf_change_context(change->context);
    if (!context.ok()) continue;
    cluster::Member& member = members[change->node_id];
    member.id = change->node_id;
    if (!context->member.name.empty()) member.name = context->member.name;
    // The change may have been rejected when it was applied, so earlier URLs stay candidates.
    for (const std::string& url : context->member.peer_urls) {
      if (std::ranges::count(member.peer_urls, url) == 0) member.peer_urls.insert(member.peer_urls.begin(), url);
    }
  }
  return members;
}

// Empty if the log names no other member.
std::vector<cluster::Member> find_peers(const cluster::Config& config, std::map<NodeId, cluster::Member> members,
                                        const storage::WalContents& log, NodeId self) {
  Result<raft::ConfState> state = conf_state_after(log.start.conf_state, log.start.index, log.entries);
  if (!state.ok()) return {};
  std::vector<NodeId>& ids = state->voters;
  ids.insert(ids.end(), state->learners.begin(), state->learners.end());
  std::erase(ids, self);
  if (ids.empty()) return {};

  std::vector<cluster::Member> peers;
  for (auto& [id, member] : members) {
    if (std::ranges::count(ids, id) > 0) peers.push_back(std::move(member));
  }
  const Result<net::UrlsMap> configured = net::parse_urls_map(config.initial_cluster);
  if (!configured.ok()) return peers;
  for (const auto& [name, urls] : *configured) {
    cluster::Member member;
    member.name = name;
    for (const net::Url& url : urls) {
      const auto has_url = [&url](const cluster::Member& peer) { return std::ranges::count(peer.peer_urls, url.text) > 0; };
      if (std::ranges::none_of(peers, has_url)) member.peer_urls.push_back(url.text);
    }
    if (name != config.name && !member.peer_urls.empty()) peers.push_back(std::move(member));
  }
  return peers;
}

// kDataLoss if the log has lost entries: it is cut short, or a readable store is ahead of it or contradicts it. A member with
// such a log must not vote again. A store that is unreadable, or behind the log's snapshot, says nothing about the log.
Status check_log_is_whole(const cluster::Config& config, io::Disk& disk, const Result<FoundStore>& store,
                          const storage::WalContents& log) {
  const bool is_go_directory = store.ok() && store->follows_go();
  if (log.is_shortened && !is_go_directory && !config.unsafe_no_fsync) {
    return Status(Code::kDataLoss, "the last file of the log in " + config.effective_wal_dir() + " ends inside a record");
  }
  if (!store.ok() || store->head.index < log.start.index || store->head.is_installing) return {};
  return check_log_of_store(disk, config, *store, log.start, log);
}

// REQUIRES: the log is whole.
std::optional<StoreFinding> find_store_damage(const cluster::Config& config, io::Disk& disk, const Result<FoundStore>& store,
                                              const storage::WalContents& log, const Status& open_error) {
  if (!is_store_suspect(config, disk, open_error)) return std::nullopt;
  const std::optional<std::string> mark = read_divergence_mark(disk, config.member_dir());
  if (!store.ok()) {
    if (!disk.stat(config.paths().store()).ok() || !storage::is_unreadable(store.status())) return std::nullopt;
  } else if (!mark && open_error.code() != Code::kDataLoss) {
    return std::nullopt;
  } else if (store->kind == FoundStore::Kind::kDatabase) {
    // The errors of a takeover are for the operator.
    const bool is_behind = store->head.is_installing || store->head.index < log.start.index;
    if (!is_behind || (log.is_shortened && !config.unsafe_no_fsync)) return std::nullopt;
  }
  return StoreFinding{mark.value_or(cause_of(open_error)), mark.has_value()};
}

// Members also append entries of their own, as at each start and election.
bool is_client_write(const storage::WalEntry& entry) {
  using wire::Op;
  constexpr std::array kOwnOps = {Op::kNone,       Op::kCompaction,        Op::kLeaseRevoke,
                                  Op::kAlarm,      Op::kLeaseCheckpoint,   Op::kAuthenticate,
                                  Op::kAuthStatus, Op::kClusterVersionSet, Op::kClusterMemberAttrSet};
  wire::InternalRequest request;
  return entry.type == storage::kEntryNormal && entry.data != nullptr && wire::parse(*entry.data, request) &&
         std::ranges::count(kOwnOps, request.op) == 0;
}

Result<DirectoryState> classify_with_log(const cluster::Config& config, io::Disk& disk, const Result<FoundStore>& store,
                                         const Status& open_error) {
  DirectoryState state;
  const Status read = visit_log(config, disk, [&](const storage::WalContents& log) {
    etcdserverpb::Metadata metadata;
    if (!metadata.ParseFromString(log.metadata) || metadata.nodeid() == 0) {
      return Status(Code::kDataLoss, "the log in " + config.effective_wal_dir() + " does not name a member");
    }
    if (Status whole = check_log_is_whole(config, disk, store, log); !whole.ok()) return whole;
    state.log = DirectoryState::Log::kSound;
    state.self = NodeId(metadata.nodeid());
    state.cluster_id = metadata.clusterid();
    state.last_term = log.entries.empty() ? log.start.term : log.entries.back().term;
    state.term = std::max(log.state.term, state.last_term);
    state.log_start = log.start.index;
    state.last_index = log.entries.empty() ? log.start.index : log.entries.back().index;
    const auto last_write = std::find_if(log.entries.rbegin(), log.entries.rend(), is_client_write);
    state.last_write = last_write == log.entries.rend() ? log.start.index : last_write->index;
    state.revision = store.ok() ? store->head.revision : 0;
    state.is_removed = store.ok() && store->head.removed.contains(state.self) && !store->head.members.contains(state.self);
    state.log_is_empty = log.entries.empty() && log.state.empty() && log.start.index == base::Index(0);
    if (log.entries.empty() && log.start.term == base::Term(1)) state.restored_voters = log.start.conf_state.voters;
    state.lineage = Markers(disk, config.member_dir()).lineage(state.self);
    if (!state.restored_voters.empty()) {
      const uint64_t source = state.lineage.is_pending ? state.lineage.source : 0;
      state.lineage = {.is_pending = true, .source = source};
    } else if (state.log_is_empty || state.lineage.is_pending) {
      state.lineage = {};
    }
    std::map<NodeId, cluster::Member> members = members_outside_store(config, disk, log);
    state.known_as = members[state.self];
    state.peers = find_peers(config, std::move(members), log, state.self);
    state.store_damage = find_store_damage(config, disk, store, log, open_error);
    return Status();
  });
  if (read.ok()) return state;
  if (read.code() != Code::kDataLoss && read.code() != Code::kNotFound) return read;
  state.log = DirectoryState::Log::kDamaged;
  state.log_damage = read.text();
  state.lineage = Markers(disk, config.member_dir()).lineage(base::kNoNode);
  return state;
}

Result<DirectoryState> classify_without_log(const cluster::Config& config, io::Disk& disk) {
  const std::string default_wal_dir = config.paths().default_wal();
  if (const Result<bool> has_default_log = storage::Wal::exists(disk, default_wal_dir);
      has_default_log.ok() && *has_default_log) {
    return Status(Code::kInvalidArgument, "the log is in " + default_wal_dir + "; start without --wal-dir, or move it");
  }
  const Result<bool> has_files = has_member_files(config, disk);
  if (!has_files.ok()) return has_files.status();
  const Result<std::vector<std::string>> names = disk.list(config.data_dir);
  if (!names.ok() && names.status().code() != Code::kNotFound) return names.status();
  const auto is_copy = [](const std::string& name) { return name.find(kSetAsideInfix) != std::string::npos; };
  const bool has_copies = names.ok() && std::ranges::any_of(*names, is_copy);
  DirectoryState state;
  const Status unfinished = *has_files ? refuse_half_placed_restore(config, disk) : refuse_unfinished_restore(config, disk);
  if (*has_files || has_copies || !unfinished.ok()) {
    state.log = DirectoryState::Log::kLost;
    state.log_damage = "no log in " + config.effective_wal_dir() + " though " + config.data_dir + " holds a member's data";
    if (!unfinished.ok()) state.log_damage = unfinished.text();
    state.has_unfinished_restore = !unfinished.ok();
    state.lineage = Markers(disk, config.member_dir()).lineage(base::kNoNode);
  }
  return state;
}

}  // namespace

Result<DirectoryState> classify_directory(const cluster::Config& config, io::Disk& disk, const WaitForLock& wait,
                                          const Status& open_error) {
  // This also waits for another process that uses the directory.
  const Result<FoundStore> store = find_store(disk, config, wait);
  const Code code = store.status().code();
  if (code == Code::kFailedPrecondition || code == Code::kDeadlineExceeded || code == Code::kPermissionDenied) {
    return store.status();
  }
  const Result<bool> has_wal = has_log(config, disk);
  if (!has_wal.ok()) return has_wal.status();
  return *has_wal ? classify_with_log(config, disk, store, open_error) : classify_without_log(config, disk);
}

bool is_store_suspect(const cluster::Config& config, io::Disk& disk, const Status& open_error) {
  return open_error.ok() ? read_divergence_mark(disk, config.member_dir()).has_value() : storage::is_unreadable(open_error);
}

Result<bool> has_member_files(const cluster::Config& config, io::Disk& disk) {
  const Result<std::vector<std::string>> names = disk.list(config.member_dir());
  if (!names.ok()) return names.status().code() == Code::kNotFound ? Result<bool>(false) : names.status();
  const Result<bool> has_default_log = storage::Wal::exists(disk, config.paths().default_wal());
  if (!has_default_log.ok() || *has_default_log) return has_default_log;
  const std::string wal_name = io::base_name(config.effective_wal_dir());
  return std::ranges::any_of(*names,
                             [&](const std::string& name) { return name != wal_name && !name.starts_with(kFirstStartFile); });
}

Status visit_log(const cluster::Config& config, io::Disk& disk,
                 const std::function<Status(const storage::WalContents&)>& visit) {
  std::optional<Status> visited;
  // Any error from the judge ends the opening before it changes a file.
  const auto judge = [&](const storage::WalContents& log) {
    visited = visit(log);
    return Status(Code::kCancelled, "the log was only read");
  };
  const Status opened = storage::Wal::open_newest(disk, config.effective_wal_dir(), wal_options(config), judge).status();
  return visited.value_or(opened);
}

}  // namespace datadir
