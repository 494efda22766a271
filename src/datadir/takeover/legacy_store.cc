#include "datadir/takeover/legacy_store.h"

#include <algorithm>
#include <limits>
#include <optional>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/conf_state_json.h"
#include "cluster/membership.h"
#include "cluster/v2_store.h"
#include "cluster/v2_store_json.h"
#include "datadir/data_dir.h"
#include "datadir/force_new_cluster.h"
#include "datadir/takeover/member_rows.h"
#include "datadir/takeover/old_tools.h"
#include "datadir/takeover/stale_members.h"
#include "etcdserver.pb.h"
#include "membership.pb.h"
#include "raft.pb.h"
#include "storage/bolt/database_engine.h"
#include "storage/keyspace.h"
#include "storage/recovery_advice.h"
#include "storage/snap/snap.h"
#include "wire/codec.h"

namespace datadir {
namespace {

using base::Code;
using base::Index;
using base::NodeId;
using base::Result;
using base::Status;
using storage::Bucket;

constexpr discovery::MinorVersion kFirstLogCompatible{3, 5};  // older members stop at the entries that we write
constexpr discovery::MinorVersion kFirstWithoutV2{3, 6};      // older members serve v2 keys and ignore our changes to them

// The state machine of an old member's v2 store. Rows stay pending until they are committed to `engine`.
struct Replay {
  explicit Replay(storage::Engine& engine)
      : rows(engine), membership(rows, base::kNoNode, 0, std::numeric_limits<int32_t>::max()), keys(rows) {}

  Status load(cluster::V2Snapshot snapshot) {
    if (Status written = replace_member_rows(rows, snapshot.members, snapshot.removed); !written.ok()) return written;
    membership.set_cluster_version(snapshot.cluster_version);
    keys.load_legacy(std::move(snapshot.nodes), snapshot.index, snapshot.had_writes);
    return membership.recover();
  }

  // Applies the entries with an index in (after, last].
  Status apply(const storage::WalContents& log, Index after, Index last, const StoreHead& head) {
    for (const storage::WalEntry& entry : log.entries) {
      if (entry.index <= after || entry.index > last) continue;
      if (entry.type == storage::kEntryNormal && entry.data != nullptr) apply_normal(*entry.data);
      if (entry.type != storage::kEntryConfChange) continue;
      raftpb::ConfChange message;
      if (entry.data == nullptr || !message.ParseFromString(*entry.data)) {
        return Status(Code::kDataLoss,
                      "the conf change entry " + std::to_string(entry.index.value()) + " of the log does not parse");
      }
      const raft::ConfChange change{message.id(), static_cast<raft::ConfChangeType>(message.type()), NodeId(message.node_id()),
                                    message.context()};
      // The limit on learners may have changed since, so the database shows whether one was accepted. It may lack
      // rows, but no limit refuses the first.
      const bool has_learner = membership.voter_count() < membership.members().size();
      const bool is_refused_learner = change.type == raft::ConfChangeType::kAddLearnerNode && has_learner &&
                                      entry.index <= head.index && !head.members.contains(change.node_id) &&
                                      !head.removed.contains(change.node_id);
      if (is_refused_learner || !membership.validate(change).ok()) continue;
      membership.apply(change);
      keys.count_conf_change(change.type);
    }
    return {};
  }

  void apply_normal(const std::string& data) {
    // Parsing a v3 request as a v2 one would make protobuf print errors about its strings.
    if (wire::InternalRequest v3; wire::parse(data, v3) && v3.has_header) {
      membershippb::ClusterMemberAttrSetRequest set;
      if (v3.op != wire::Op::kClusterMemberAttrSet || !set.ParseFromString(std::string(v3.body))) return;
      const auto& urls = set.member_attributes().client_urls();
      membership.set_attributes(NodeId(set.member_id()), set.member_attributes().name(), {urls.begin(), urls.end()});
      return;
    }
    if (keys.apply_legacy(data, membership)) return;
    etcdserverpb::Request request;
    if (!request.ParseFromString(data) || request.method() != "PUT") return;
    if (request.path() == "/0/version") return membership.set_cluster_version(request.val());
    for (const auto& [id, member] : membership.members()) {
      if (request.path() != "/0/members/" + base::hex(id.value()) + "/attributes") continue;
      const Result<cluster::Member> published = cluster::parse_attributes(request.val());
      if (published.ok()) membership.set_attributes(id, published->name, published->client_urls);
    }
  }

  storage::Backend rows;
  cluster::Membership membership;
  cluster::V2Store keys;
};

Result<cluster::V2Snapshot> read_v2_snapshot(io::Disk& disk, const std::string& snap_dir, const storage::WalSnapshot& at) {
  const std::string path = io::join(snap_dir, storage::snap_file_name(at.term, at.index));
  const auto unreadable = [&](const Status& status) {
    return Status(status.code(),
                  "cannot read " + path + ", which holds the members and v2 keys of the old etcd: " +
                      std::string(status.text()) + "; " + std::string(storage::kRecoveryAdvice),
                  status.cause());
  };
  const Result<storage::SnapFile> file = read_snap_file(disk, snap_dir, at);
  if (!file.ok()) return unreadable(file.status());
  Result<cluster::V2Snapshot> snapshot = cluster::parse_v2_store_json(file->data);
  if (!snapshot.ok()) return unreadable(snapshot.status());
  mark_learners(file->conf_state, &snapshot->members);
  return snapshot;
}

Status check_v2_keys(const cluster::Config& config, const cluster::V2Store& keys) {
  if (keys.has_legacy_auth() && (keys.has_keys() || config.enable_v2)) {
    return Status(Code::kFailedPrecondition,
                  "v2 authentication is enabled in this data directory, and this version would serve the v2 keys without it: "
                  "start the old etcd, run 'ETCDCTL_API=2 etcdctl auth disable', and start this version again");
  }
  if (keys.has_keys() && !config.enable_v2) {
    return Status(Code::kFailedPrecondition,
                  "this member holds keys of version 2 of the API, which are served only with --enable-v2: start with "
                  "--enable-v2 to take them over, or delete them with the old etcd (ETCDCTL_API=2 etcdctl rm)");
  }
  return {};
}

// --hold-cluster-version promises that the old etcd starts again with all its data.
Status check_way_back(const cluster::Config& config, std::optional<discovery::MinorVersion> version,
                      const cluster::V2Store* keys) {
  std::string obstacle;
  if (keys != nullptr && keys->has_keys()) obstacle = "this member holds keys of the v2 API, which Go etcd would not get back";
  if (keys != nullptr && keys->has_legacy_auth()) obstacle = "v2 authentication is enabled, which Go etcd would not get back";
  if (version && *version < kFirstLogCompatible) {
    obstacle = "the cluster version is " + version->text() + ", and only etcd 3.5 or later can read what this version writes";
  }
  if (obstacle.empty() || !config.hold_cluster_version) return {};
  return Status(Code::kFailedPrecondition,
                "--hold-cluster-version cannot keep the way back: " + obstacle +
                    ". Nothing was changed. Resolve that with Go etcd first, or copy the data directory as your way back and "
                    "start without the flag");
}

std::vector<cluster::Member> list_of(const cluster::Membership& membership) {
  std::vector<cluster::Member> members;
  for (const auto& [id, member] : membership.members()) members.push_back(member);
  return members;
}

// Replaces the rows of `bucket` whose keys start with `prefix` by those of `source`.
Status replace_rows(storage::Backend& store, const storage::Backend& source, Bucket bucket, std::string_view prefix = "") {
  std::vector<std::string> old;
  const Status listed = storage::for_each_row(store, bucket, [&](std::string_view key, std::string_view) {
    if (key.starts_with(prefix)) old.emplace_back(key);
  });
  if (!listed.ok()) return listed;
  for (const std::string& key : old) storage::erase_row(store, bucket, key);
  return storage::for_each_row(source, bucket, [&](std::string_view key, std::string_view value) {
    if (key.starts_with(prefix)) storage::put_row(store, bucket, key, value);
  });
}

Status write_members(storage::Backend& store, storage::Engine& rebuilt) {
  Replay from(rebuilt);
  if (Status read = from.membership.recover(); !read.ok()) return read;
  const cluster::Membership& members = from.membership;
  Status done = replace_member_rows(store, list_of(members), {members.removed().begin(), members.removed().end()});
  if (members.members().empty()) {
    storage::erase_row(store, Bucket::kMeta, "confState");
  } else {
    storage::put_row(store, Bucket::kMeta, "confState", cluster::conf_state_json(members.conf_state()));
  }
  // A backup keeps the cluster version only in the v2 store.
  const Result<std::optional<std::string>> version = storage::read_row(store, Bucket::kCluster, "clusterVersion");
  if (version.ok() && !version->has_value() && !members.cluster_version().empty()) {
    storage::put_row(store, Bucket::kCluster, "clusterVersion", members.cluster_version());
  }
  return done.ok() ? version.status() : done;
}

// Logs how the rebuilt members differ from the rows. Those of etcd 3.4 may be ahead, which is no fault.
void log_corrections(const StoreHead& head, const cluster::Membership& rebuilt, const std::vector<cluster::Member>& at_end) {
  for (const NodeId id : head.members) {
    if (rebuilt.find(id) == nullptr && std::ranges::count(at_end, id, &cluster::Member::id) == 0) log_stale_member(id, "");
  }
  for (const auto& [id, member] : rebuilt.members()) {
    if (head.members.contains(id) || head.removed.contains(id)) continue;
    base::log::warn("restored a member that was missing in the database",
                    {{"member-id", base::hex(id.value())}, {"peer-urls", member.peer_urls}, base::log::shown()});
  }
}

Status write_v2_rows(storage::Backend& store, const storage::Backend& rebuilt, bool has_v2_data) {
  // A database that we left for etcd 3.5 still holds our rows. They stay unless that etcd wrote v2 data of its own.
  cluster::V2Store stored(store);
  if (Status read = stored.recover(); !read.ok()) return read;
  if (!has_v2_data && stored.index() > 0) return {};
  if (has_v2_data) base::log::info("taking over the v2 keys");
  return replace_rows(store, rebuilt, Bucket::kMeta, cluster::V2Store::kRowPrefix);
}

}  // namespace

Status LegacyStore::inspect(io::Disk& disk, const cluster::Config& config, const FoundStore& store,
                            const storage::WalContents& log) {
  const StoreHead& head = store.head;
  const storage::WalSnapshot& start = log.start;
  const bool is_database = store.kind == FoundStore::Kind::kDatabase;
  const bool is_empty = head.index == Index(0) && head.members.empty();
  const bool is_3_4 = !head.has_conf_state && !is_empty && (start.index == Index(0) || lacks_members(start));
  if (!is_3_4 && !store.follows_go()) {
    // A restored store has the version of its snapshot. 3.0 is that of a new cluster of ours.
    const std::optional<discovery::MinorVersion> version = discovery::parse_minor_version(head.cluster_version);
    return version > discovery::MinorVersion{3, 0} ? check_way_back(config, version, nullptr) : Status();
  }
  if (is_database && !config.force_new_cluster && is_unstarted_backup(disk, config.snap_dir(), head, log)) {
    return Status(Code::kFailedPrecondition,
                  config.data_dir + " was made by `etcdutl backup` or `etcdctl backup`, and belongs to no cluster: start it " +
                      "once with --force-new-cluster");
  }
  if (Status rebuilt = rebuild(disk, config, store, log, is_3_4); !rebuilt.ok()) return rebuilt;
  if (head.index < start.index) return {};
  // Our own store has the rebuilt rows already, and gets the rest by applying the log.
  if (!is_3_4 && !is_database) rebuilt_.reset();
  if (is_3_4 || is_database) term_ = head.index == start.index ? start.term : log.entries[head.index - start.index - 1].term;
  return is_database ? try_members(disk, config, store, log) : Status();
}

Status LegacyStore::rebuild(io::Disk& disk, const cluster::Config& config, const FoundStore& store,
                            const storage::WalContents& log, bool is_3_4) {
  const StoreHead& head = store.head;
  const storage::WalSnapshot& start = log.start;
  // 1. The .snap file. Since 3.6 it holds no keys that are still served, so only unapplied entries are looked at. The versions
  // in a restored database are those of its snapshot.
  auto engine = std::make_unique<storage::MemoryEngine>();
  Replay replay(*engine);
  const bool is_old_restore = lacks_members(start) && head.index == start.index;
  const bool needs_file = is_3_4 || is_old_restore || (lacks_members(start) && is_before_version(head, 7));
  bool rebuilds = is_3_4 || is_old_restore || head.storage_version.empty() || is_before_version(head, 6);
  if ((rebuilds || needs_file) && start.index > Index(0)) {
    Result<cluster::V2Snapshot> snapshot = read_v2_snapshot(disk, config.snap_dir(), start);
    if (head.index < start.index && (is_3_4 || (snapshot.ok() && snapshot->had_writes))) {
      return Status(Code::kFailedPrecondition,
                    "the old etcd was stopped while it received a snapshot: start it once more, then this version");
    }
    if (!snapshot.ok() && (needs_file || config.enable_v2)) return snapshot.status();
    if (!snapshot.ok()) base::log::warn("cannot check for v2 keys; none are taken over", {{"error", snapshot.status()}});
    rebuilds = rebuilds && snapshot.ok() && head.index >= start.index;
    if (Status loaded = rebuilds ? replay.load(std::move(*snapshot)) : Status(); !loaded.ok()) return loaded;
  }

  // 2. The entries that the database has applied. This is the state to write.
  if (rebuilds) {
    Status done = replay.apply(log, start.index, head.index, head);
    if (done.ok()) done = replay.rows.commit_now();
    if (!done.ok()) return done;
    has_v2_data_ = replay.keys.is_inherited();
  }

  // 3. The rest of the log, only for the checks. These changes are never committed.
  Status done = replay.apply(log, head.index, log.entries.empty() ? start.index : log.entries.back().index, head);
  if (done.ok() && store.follows_go()) {
    const std::optional<discovery::MinorVersion> logged = discovery::parse_minor_version(replay.membership.cluster_version());
    done = check_way_back(config, std::max(discovery::parse_minor_version(head.cluster_version), logged), &replay.keys);
  }
  if (done.ok()) done = check_v2_keys(config, replay.keys);
  if (!done.ok()) return done;
  final_members_ = list_of(replay.membership);
  if (is_3_4) oldest_peer_ = kFirstLogCompatible;
  if (replay.keys.has_keys()) oldest_peer_ = kFirstWithoutV2;
  if (rebuilds) rebuilt_ = std::move(engine);
  return {};
}

// Takes the steps of the start on rows that are never committed, so that a refusal comes before the import.
Status LegacyStore::try_members(io::Disk& disk, const cluster::Config& config, const FoundStore& store,
                                const storage::WalContents& log) {
  const auto database = storage::bolt::DatabaseEngine::open_unchecked(disk, store.path);
  if (!database.ok()) return database.status();
  storage::Backend rows(**database);
  cluster::Membership membership(rows, base::kNoNode, 0, 0);
  Status done = rebuilt_ != nullptr ? write_members(rows, *rebuilt_) : Status();
  if (done.ok()) done = drop_stale_members(rows, store.head, disk, config, log).status();
  if (done.ok()) done = membership.recover();
  if (!done.ok()) return done.with_context("cannot take over " + store.path);
  members_ = list_of(membership);
  etcdserverpb::Metadata metadata;
  if (!config.force_new_cluster || !metadata.ParseFromString(log.metadata)) return {};
  return check_not_removed(membership, NodeId(metadata.nodeid()), store.head.index, log);
}

Status LegacyStore::check_peers(const discovery::PeerGetter& ask, NodeId self) const {
  if (!oldest_peer_) return {};
  for (const cluster::Member& member : final_members_) {
    if (member.id == self) continue;
    const Result<discovery::PeerVersions> answer = discovery::fetch_versions(ask, member, discovery::kBootstrapPeerTimeout);
    const std::optional<discovery::MinorVersion> version =
        answer.ok() ? discovery::parse_minor_version(answer->server) : std::nullopt;
    if (!version || *version >= *oldest_peer_) continue;
    const char* problem = *version < kFirstLogCompatible ? "cannot read what this version writes to the log"
                                                         : "would not see this version's changes to the v2 keys";
    return Status(Code::kFailedPrecondition,
                  "member " + base::hex(member.id.value()) + " runs etcd " + answer->server + ", which " + problem +
                      ": stop all members of the cluster before you start the first one with this version");
  }
  return {};
}

Status LegacyStore::complete(storage::Engine& engine) {
  const std::unique_ptr<storage::MemoryEngine> rows = std::move(rebuilt_);
  const base::Term term = std::exchange(term_, base::Term(0));
  if (rows == nullptr && term == base::Term(0)) return {};
  storage::Backend store(engine);
  if (term > base::Term(0)) {
    std::string number;
    base::append_be64(number, term.value());
    storage::put_row(store, Bucket::kMeta, "term", number);
  }
  if (rows == nullptr) return store.commit_now();
  Replay rebuilt(*rows);
  const Result<StoreHead> head = read_store_head(engine);
  Status done = head.ok() ? rebuilt.membership.recover() : head.status();
  if (done.ok()) log_corrections(*head, rebuilt.membership, final_members_);
  if (done.ok()) done = write_members(store, *rows);
  if (done.ok()) done = write_v2_rows(store, rebuilt.rows, has_v2_data_);
  return done.ok() ? store.commit_now() : done;
}

Status fill_snapshot_members(io::Disk& disk, const cluster::Config& config, DataDir* data) {
  storage::ConfState& first = data->snapshot.conf_state;
  first = members_at(disk, config.snap_dir(), data->snapshot);
  if (!lacks_members(data->snapshot)) return {};
  std::string row;
  const Result<bool> found = data->engine->get(storage::row_key(Bucket::kMeta, "confState"), &row);
  if (!found.ok() || !*found) return found.status();
  Result<raft::ConfState> state = cluster::parse_conf_state(row);
  if (!state.ok()) return state.status();
  first.voters = std::move(state->voters);
  first.learners = std::move(state->learners);
  return {};
}

}  // namespace datadir
