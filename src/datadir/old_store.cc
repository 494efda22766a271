#include "datadir/old_store.h"

#include <algorithm>
#include <optional>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/conf_state_json.h"
#include "cluster/membership.h"
#include "cluster/v2_store_json.h"
#include "etcdserver.pb.h"
#include "raft.pb.h"
#include "storage/backend.h"
#include "storage/keyspace.h"
#include "storage/recovery_advice.h"
#include "storage/snap/snap.h"

namespace datadir {
namespace {

using base::Code;
using base::Index;
using base::NodeId;
using base::Result;
using base::Status;
using storage::Bucket;

constexpr size_t kLearnersMax = 1;       // of those versions
constexpr MinorVersion kFirstNew{3, 5};  // that reads what we write to the log

Status check_neighbours(const AskPeer& ask, const cluster::Membership& membership, NodeId self) {
  for (const auto& [id, member] : membership.members()) {
    if (id == self) continue;
    const Result<PeerVersions> told = ask_versions(ask, member, kBootstrapAskTimeout);
    const std::optional<MinorVersion> version = told.ok() ? parse_minor_version(told->server) : std::nullopt;
    if (!version || *version >= kFirstNew) continue;
    return Status(Code::kFailedPrecondition,
                  "member " + base::hex(id.value()) + " runs etcd " + told->server +
                      ", which stops at what this version writes to the log: stop all members of the cluster before the first "
                      "one starts with this version, or bring all of them to 3.5 before");
  }
  return {};
}

Status replace_rows(storage::Backend& store, const storage::Backend& by, Bucket bucket) {
  std::vector<std::string> old;
  Status done = storage::for_each_row(store, bucket, [&](std::string_view key, std::string_view) { old.emplace_back(key); });
  for (const std::string& key : old) storage::erase_row(store, bucket, key);
  if (!done.ok()) return done;
  return storage::for_each_row(
      by, bucket, [&](std::string_view key, std::string_view value) { storage::put_row(store, bucket, key, value); });
}

// Names and client URLs were published through the log, too; the store has the newest.
Status keep_attributes(const storage::Backend& store, cluster::Membership& into) {
  return storage::for_each_row(store, Bucket::kMembers, [&](std::string_view key, std::string_view value) {
    const std::optional<uint64_t> id = base::parse_hex(key);
    Result<cluster::Member> row = cluster::parse_attributes(value);
    if (id && row.ok() && !row->name.empty()) {
      into.set_attributes(NodeId(*id), std::move(row->name), std::move(row->client_urls));
    }
  });
}

}  // namespace

Status OldStore::judge(io::Disk& disk, const cluster::Config& config, const AskPeer& ask, const StoreHead& head,
                       const storage::WalSnapshot& snapshot, const storage::WalContents& log) {
  const bool is_new = head.index == Index(0) && head.members.empty();
  const bool log_names_nobody = snapshot.index == Index(0) || snapshot.conf_state.voters.empty();
  if (head.has_conf_state || is_new || !log_names_nobody) return {};
  if (head.index < snapshot.index) {
    return Status(Code::kFailedPrecondition,
                  "an etcd up to 3.4 was stopped while it received a snapshot: start it once more, then this version");
  }
  members_ = std::make_unique<storage::MemoryEngine>();
  term_ = head.index == snapshot.index ? snapshot.term : log.entries[head.index - snapshot.index - 1].term;
  if (snapshot.index > Index(0)) {
    if (Status read = read_snapshot_file(disk, config.snap_dir(), snapshot); !read.ok()) return read;
  }
  return replay(log, head.index, ask);
}

Status OldStore::read_snapshot_file(io::Disk& disk, const std::string& snap_dir, const storage::WalSnapshot& snapshot) {
  const std::string path = io::join(snap_dir, storage::snap_file_name(snapshot.term, snapshot.index));
  const auto trouble = [&](const Status& status) {
    return Status(status.code(), "the members of this store of an etcd up to 3.4 are told in " + path + ": " +
                                     std::string(status.text()) + "; " + std::string(storage::kWayOut));
  };
  const Result<std::string> bytes = io::read_file(disk, path, storage::kSnapFileBytesMax);
  if (!bytes.ok()) return trouble(bytes.status());
  const Result<storage::SnapFile> file = storage::decode_snap(*bytes);
  if (!file.ok()) return trouble(file.status());
  const Result<cluster::V2Store> v2 = cluster::parse_v2_store_json(file->data);
  if (!v2.ok()) return trouble(v2.status());
  if (v2->has_keys) {
    return Status(
        Code::kFailedPrecondition,
        "this member holds keys of version 2 of the API, which no version from 3.6 on serves: copy them with the etcd "
        "of before (ETCDCTL_API=2); its other keys come here with its 'etcdctl snapshot save' and 'etcdutl snapshot "
        "restore'");
  }
  storage::Backend rows(*members_);
  for (const cluster::Member& member : v2->members) {
    storage::put_row(rows, Bucket::kMembers, base::hex(member.id.value()), cluster::member_json(member));
  }
  for (const NodeId id : v2->removed) storage::put_row(rows, Bucket::kMembersRemoved, base::hex(id.value()), "removed");
  return rows.commit_now();
}

// Keeps the members as of entry `last`, and asks those that the log ends with.
Status OldStore::replay(const storage::WalContents& log, Index last, const AskPeer& ask) {
  storage::Backend rows(*members_);
  cluster::Membership membership(rows, base::kNoNode, 0, kLearnersMax);
  Status done = membership.recover();
  const auto behind =
      std::find_if(log.entries.begin(), log.entries.end(), [&](const auto& entry) { return entry.index > last; });
  for (auto entry = log.entries.begin(); done.ok(); ++entry) {
    if (entry == behind) done = rows.commit_now();
    if (entry == log.entries.end()) break;
    if (entry->type != storage::kEntryConfChange) continue;
    raftpb::ConfChange message;
    if (entry->data == nullptr || !message.ParseFromString(*entry->data)) {
      return Status(Code::kDataLoss,
                    "the conf change entry " + std::to_string(entry->index.value()) + " of the log does not parse");
    }
    const raft::ConfChange change{message.id(), static_cast<raft::ConfChangeType>(message.type()), NodeId(message.node_id()),
                                  message.context()};
    if (membership.validate(change).ok()) membership.apply(change);
  }
  etcdserverpb::Metadata metadata;
  if (done.ok() && metadata.ParseFromString(log.metadata)) done = check_neighbours(ask, membership, NodeId(metadata.nodeid()));
  return done;
}

Status OldStore::complete(DataDir* data) {
  storage::Backend store(*data->engine);
  if (members_ != nullptr) {
    if (Status written = write(store); !written.ok()) return written;
  }
  // The log may begin with a snapshot of such a version long after its member has had a newer one.
  storage::ConfState& first = data->snapshot.conf_state;
  if (data->snapshot.index == Index(0) || !first.voters.empty()) return {};
  const Result<std::optional<std::string>> row = storage::read_row(store, Bucket::kMeta, "confState");
  if (!row.ok() || !row->has_value()) return row.status();
  Result<raft::ConfState> state = cluster::parse_conf_state(**row);
  if (!state.ok()) return state.status();
  first.voters = std::move(state->voters);
  first.learners = std::move(state->learners);
  return {};
}

Status OldStore::write(storage::Backend& store) {
  storage::Backend rows(*members_);
  cluster::Membership membership(rows, base::kNoNode, 0, kLearnersMax);
  Status done = membership.recover();
  if (done.ok()) done = keep_attributes(store, membership);
  if (done.ok()) done = replace_rows(store, rows, Bucket::kMembers);
  if (done.ok()) done = replace_rows(store, rows, Bucket::kMembersRemoved);
  if (!done.ok()) return done;
  raft::ConfState state;
  for (const auto& [id, member] : membership.members()) (member.is_learner ? state.learners : state.voters).push_back(id);
  base::log::info("completed the store of an etcd up to 3.4", {{"term", term_.value()}, {"voters", state.voters.size()}});
  if (term_ > base::Term(0)) {
    std::string number;
    base::append_be64(number, term_.value());
    storage::put_row(store, Bucket::kMeta, "term", number);
    storage::put_row(store, Bucket::kMeta, "confState", cluster::conf_state_json(state));
  }
  return store.commit_now();
}

}  // namespace datadir
