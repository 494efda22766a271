#include "datadir/takeover/legacy_store.h"

#include <algorithm>
#include <optional>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/conf_state_json.h"
#include "cluster/membership.h"
#include "cluster/v2_store.h"
#include "cluster/v2_store_json.h"
#include "etcdserver.pb.h"
#include "membership.pb.h"
#include "raft.pb.h"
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
  Replay(storage::Engine& engine, size_t learners_max)
      : rows(engine), membership(rows, base::kNoNode, 0, learners_max), keys(rows) {}

  Status load(cluster::V2Snapshot snapshot) {
    for (const cluster::Member& member : snapshot.members) {
      storage::put_row(rows, Bucket::kMembers, base::hex(member.id.value()), cluster::member_json(member));
    }
    for (const NodeId id : snapshot.removed) storage::put_row(rows, Bucket::kMembersRemoved, base::hex(id.value()), "removed");
    membership.set_cluster_version(snapshot.cluster_version);
    keys.load_legacy(std::move(snapshot.nodes), snapshot.index, snapshot.had_writes);
    return membership.recover();
  }

  // Applies the entries with an index in (after, last].
  Status apply(const storage::WalContents& log, Index after, Index last) {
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
      if (!membership.validate(change).ok()) continue;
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
  const Result<std::string> bytes = io::read_file(disk, path, storage::kSnapFileBytesMax);
  if (!bytes.ok()) return unreadable(bytes.status());
  const Result<storage::SnapFile> file = storage::decode_snap(*bytes);
  if (!file.ok()) return unreadable(file.status());
  Result<cluster::V2Snapshot> snapshot = cluster::parse_v2_store_json(file->data);
  if (!snapshot.ok()) return unreadable(snapshot.status());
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

// Refuses if another member answers with a version below `oldest`.
Status check_peer_versions(const discovery::PeerGetter& ask, const cluster::Membership& membership,
                           const storage::WalContents& log, discovery::MinorVersion oldest) {
  etcdserverpb::Metadata metadata;
  if (!metadata.ParseFromString(log.metadata)) return {};  // reported when the log is opened
  for (const auto& [id, member] : membership.members()) {
    if (id == NodeId(metadata.nodeid())) continue;
    const Result<discovery::PeerVersions> answer = discovery::fetch_versions(ask, member, discovery::kBootstrapPeerTimeout);
    const std::optional<discovery::MinorVersion> version =
        answer.ok() ? discovery::parse_minor_version(answer->server) : std::nullopt;
    if (!version || *version >= oldest) continue;
    const char* problem = *version < kFirstLogCompatible ? "cannot read what this version writes to the log"
                                                         : "would not see this version's changes to the v2 keys";
    return Status(Code::kFailedPrecondition,
                  "member " + base::hex(id.value()) + " runs etcd " + answer->server + ", which " + problem +
                      ": stop all members of the cluster before you start the first one with this version");
  }
  return {};
}

// complete_3_4() replaces all member rows. This logs the dropped members that the rest of the log does not add either.
void log_stale_members(const StoreHead& head, const cluster::Membership& at_end_of_log) {
  for (const NodeId id : head.members) {
    if (at_end_of_log.find(id) != nullptr || at_end_of_log.is_removed(id)) continue;
    base::log::warn("dropped a stale member that is not in Raft's configuration",
                    {{"member-id", base::hex(id.value())}, base::log::shown()});
  }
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

// The store has the newest names and client URLs.
Status keep_attributes(const storage::Backend& store, cluster::Membership& into) {
  return storage::for_each_row(store, Bucket::kMembers, [&](std::string_view key, std::string_view value) {
    const std::optional<uint64_t> id = base::parse_hex(key);
    Result<cluster::Member> row = cluster::parse_attributes(value);
    if (id && row.ok() && !row->name.empty()) {
      into.set_attributes(NodeId(*id), std::move(row->name), std::move(row->client_urls));
    }
  });
}

Status complete_3_4(storage::Backend& store, Replay& rebuilt, base::Term term) {
  Status done = keep_attributes(store, rebuilt.membership);
  if (done.ok()) done = replace_rows(store, rebuilt.rows, Bucket::kMembers);
  if (done.ok()) done = replace_rows(store, rebuilt.rows, Bucket::kMembersRemoved);
  if (!done.ok()) return done;
  const raft::ConfState state = rebuilt.membership.conf_state();
  base::log::info("completed the store of etcd 3.4 or older", {{"term", term.value()}, {"voters", state.voters.size()}});
  if (term == base::Term(0)) return {};
  std::string number;
  base::append_be64(number, term.value());
  storage::put_row(store, Bucket::kMeta, "term", number);
  storage::put_row(store, Bucket::kMeta, "confState", cluster::conf_state_json(state));
  return {};
}

// etcd 3.5 reads the members from its v2 store, so it runs well with a database that lacks some of them. Up to 3.5.19 it
// never updates a member's row either, which then has no client URLs and may have old peer URLs.
Status complete_members(storage::Backend& store, const cluster::Membership& rebuilt) {
  cluster::Membership stored(store, base::kNoNode, 0, 0);
  if (Status read = stored.recover(); !read.ok()) return read;
  for (const auto& [id, member] : rebuilt.members()) {
    if (stored.is_removed(id)) continue;
    if (const cluster::Member* row = stored.find(id)) {
      if (!member.client_urls.empty() && *row != member) {
        storage::put_row(store, Bucket::kMembers, base::hex(id.value()), cluster::member_json(member));
      }
      continue;
    }
    storage::put_row(store, Bucket::kMembers, base::hex(id.value()), cluster::member_json(member));
    base::log::warn("restored a member that was missing in the database",
                    {{"member-id", base::hex(id.value())}, {"peer-urls", member.peer_urls}, base::log::shown()});
  }
  return {};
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

Status LegacyStore::inspect(io::Disk& disk, const cluster::Config& config, const discovery::PeerGetter& ask,
                            const FoundStore& store, const storage::WalContents& log) {
  const StoreHead& head = store.head;
  const storage::WalSnapshot& start = log.start;
  const bool is_empty = head.index == Index(0) && head.members.empty();
  is_3_4_ = !head.has_conf_state && !is_empty && (start.index == Index(0) || start.conf_state.voters.empty());
  if (!is_3_4_ && !store.follows_go()) {
    // A restored store has the version of its snapshot. 3.0 is that of a new cluster of ours.
    const std::optional<discovery::MinorVersion> version = discovery::parse_minor_version(head.cluster_version);
    return version > discovery::MinorVersion{3, 0} ? check_way_back(config, version, nullptr) : Status();
  }

  // 1. The .snap file. Since 3.6 it holds no keys that are still served, so only unapplied entries are looked at.
  auto engine = std::make_unique<storage::MemoryEngine>();
  Replay replay(*engine, static_cast<size_t>(std::max<int64_t>(config.max_learners, 1)));
  bool rebuilds = is_3_4_ || head.storage_version.empty();
  if (rebuilds && start.index > Index(0)) {
    Result<cluster::V2Snapshot> snapshot = read_v2_snapshot(disk, config.snap_dir(), start);
    if (head.index < start.index && (is_3_4_ || (snapshot.ok() && snapshot->had_writes))) {
      return Status(Code::kFailedPrecondition,
                    "the old etcd was stopped while it received a snapshot: start it once more, then this version");
    }
    if (!snapshot.ok() && (is_3_4_ || config.enable_v2)) return snapshot.status();
    if (!snapshot.ok()) base::log::warn("cannot check for v2 keys; none are taken over", {{"error", snapshot.status()}});
    rebuilds = snapshot.ok() && head.index >= start.index;
    if (Status loaded = rebuilds ? replay.load(std::move(*snapshot)) : Status(); !loaded.ok()) return loaded;
  }

  // 2. The entries that the database has applied. This is the state to write.
  if (rebuilds) {
    Status done = replay.apply(log, start.index, head.index);
    if (done.ok()) done = replay.rows.commit_now();
    if (!done.ok()) return done;
    has_v2_data_ = replay.keys.is_inherited();
    term_ = head.index == start.index ? start.term : log.entries[head.index - start.index - 1].term;
  }

  // 3. The rest of the log, only for the checks. These changes are never committed.
  Status done = replay.apply(log, head.index, log.entries.empty() ? start.index : log.entries.back().index);
  if (done.ok() && store.follows_go()) {
    const std::optional<discovery::MinorVersion> logged = discovery::parse_minor_version(replay.membership.cluster_version());
    done = check_way_back(config, std::max(discovery::parse_minor_version(head.cluster_version), logged), &replay.keys);
  }
  if (done.ok()) done = check_v2_keys(config, replay.keys);
  if (done.ok() && (is_3_4_ || replay.keys.has_keys())) {
    done = check_peer_versions(ask, replay.membership, log, replay.keys.has_keys() ? kFirstWithoutV2 : kFirstLogCompatible);
  }
  if (done.ok() && is_3_4_) log_stale_members(head, replay.membership);
  // Our own store has these rows already, and gets the rest by applying the log.
  if (done.ok() && rebuilds && (is_3_4_ || store.kind == FoundStore::Kind::kDatabase)) rebuilt_ = std::move(engine);
  return done;
}

Status LegacyStore::complete(storage::Engine& engine) {
  const std::unique_ptr<storage::MemoryEngine> rows = std::move(rebuilt_);
  if (rows == nullptr) return {};
  Replay rebuilt(*rows, 0);
  storage::Backend store(engine);
  Status done = rebuilt.membership.recover();
  if (done.ok()) done = is_3_4_ ? complete_3_4(store, rebuilt, term_) : complete_members(store, rebuilt.membership);
  if (done.ok()) done = write_v2_rows(store, rebuilt.rows, has_v2_data_);
  return done.ok() ? store.commit_now() : done;
}

Status fill_snapshot_members(DataDir* data) {
  storage::ConfState& first = data->snapshot.conf_state;
  if (data->snapshot.index == Index(0) || !first.voters.empty()) return {};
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
