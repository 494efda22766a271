// Data directories as etcd 3.4 leaves them: no configuration and no term in the database, no members in the log's snapshot
// records, and a list of members that is ahead of the keys.
#include "datadir/takeover/legacy_store.h"

#include <doctest/doctest.h>

#include "base/log.h"
#include "cluster/conf_state_json.h"
#include "cluster/v2_store.h"
#include "cluster/v2_store_json.h"
#include "etcdserver.pb.h"
#include "membership.pb.h"
#include "offline/stopped_member.h"
#include "storage/memory_engine.h"
#include "storage/snap/snap.h"
#include "unit/quiet_log.h"
#include "unit/start.h"
#include "unit/stopped_data.h"
#include "wire/codec.h"

namespace {

using base::Code;
using base::Index;
using base::NodeId;
using base::Result;
using base::Status;
using base::Term;
using datadir::DataDir;
using raft::ConfChangeType;
using namespace datadir::stopped_data;

constexpr uint64_t kSnapshot = 5, kApplied = 6;

cluster::Member member(uint64_t id) {
  cluster::Member out;
  out.id = NodeId(id);
  out.name = "m" + std::to_string(id);
  out.peer_urls = {"http://127.0.0.1:" + std::to_string(id)};
  return out;
}

storage::WalEntry change_entry(uint64_t index, ConfChangeType type, uint64_t id) {
  const std::string context = type == ConfChangeType::kRemoveNode ? "" : cluster::member_json(member(id));
  return {Term(2), Index(index), storage::kEntryConfChange,
          std::make_shared<const std::string>(raft::encode({0, type, NodeId(id), context}))};
}

std::string snapshot_json(bool has_keys) {
  storage::MemoryEngine engine;
  storage::Backend rows(engine);
  cluster::Membership membership(rows, NodeId(1), 7, 1);
  for (const uint64_t id : {1, 2, 3}) {
    membership.apply({0, ConfChangeType::kAddNode, NodeId(id), cluster::member_json(member(id))});
  }
  membership.apply({0, ConfChangeType::kRemoveNode, NodeId(3), ""});
  std::string json = cluster::v2_store_json(membership);
  constexpr std::string_view kNoKeys =
      R"("Path":"/1","CreatedIndex":1,"ModifiedIndex":1,"ExpireTime":"0001-01-01T00:00:00Z","Value":"","Children":{)";
  const size_t at = json.find(kNoKeys);
  REQUIRE(at != std::string::npos);
  if (has_keys) json.insert(at + kNoKeys.size(), R"("foo":{"Path":"/1/foo","Value":"bar","Children":null})");
  return json;
}

// Members 1 and 2; 3 was removed before the snapshot, 4 came right after it, 2 was removed after the last key was written.
void make_old(io::Disk& disk, bool has_keys = false) {
  Content rows = content();
  rows.erase({"meta", "term"});
  rows.erase({"meta", "storageVersion"});
  rows[{"meta", "consistent_index"}] = number(kApplied);
  for (const uint64_t id : {1, 4}) rows[{"members", base::hex(id)}] = cluster::member_json(member(id));
  for (const uint64_t id : {2, 3}) rows[{"members_removed", base::hex(id)}] = "removed";
  make_database(disk, rows);
  etcdserverpb::Metadata metadata;
  metadata.set_nodeid(1);
  metadata.set_clusterid(7);
  Result<std::unique_ptr<storage::Wal>> log = storage::Wal::create(disk, kLogDir, metadata.SerializeAsString());
  REQUIRE(log.ok());
  storage::WalBatch batch;
  const storage::WalSnapshot snapshot{Index(kSnapshot), Term(2), {}};
  (*log)->encode(std::vector{change_entry(kApplied, ConfChangeType::kAddNode, 4),
                             change_entry(kApplied + 1, ConfChangeType::kRemoveNode, 2)},
                 {Term(2), NodeId(1), Index(kApplied + 1)}, &batch, &snapshot);
  REQUIRE((*log)->write(batch).ok());
  const storage::SnapFile file{Index(kSnapshot), Term(2), {}, snapshot_json(has_keys)};
  REQUIRE(storage::SnapDir(disk, "/data/member/snap").save(file).ok());
}

Result<DataDir> start_old(io::Disk& disk, const std::string& neighbours_version = "3.7.1", bool enable_v2 = false) {
  cluster::Config config = cluster::Config::defaults();
  config.enable_v2 = enable_v2;
  config.data_dir = kDataDir;
  return start_on(config, disk, [&](const net::Url&, const std::string& path, base::Duration) {
    CHECK(path == "/version");
    peer::Answer answer;
    answer.body = "{\"etcdserver\":\"" + neighbours_version + "\",\"etcdcluster\":\"3.4.0\"}";
    return Result<peer::Answer>(answer);
  });
}

std::vector<uint64_t> id_values(const std::vector<NodeId>& from) {
  std::vector<uint64_t> out;
  for (const NodeId id : from) out.push_back(id.value());
  return out;
}

storage::WalEntry v2_entry(uint64_t index, const char* method, const char* path, const char* value = "",
                           uint64_t prev_index = 0) {
  etcdserverpb::Request request;
  request.set_method(method);
  request.set_path(path);
  request.set_val(value);
  request.set_previndex(prev_index);
  return {Term(2), Index(index), storage::kEntryNormal, std::make_shared<const std::string>(request.SerializeAsString())};
}

// A directory of 3.5 or later. Raft knows members 1 and 2 at the snapshot; the database has applied `applied` and lists
// `member_rows`.
void make_newer(io::Disk& disk, const std::string& storage_version, const std::vector<uint64_t>& member_rows,
                const std::string& snap_json, const std::vector<storage::WalEntry>& entries = {}, uint64_t applied = kSnapshot,
                const Content& other_rows = {}, raft::ConfState voters = {}) {
  if (voters.voters.empty()) voters.voters = {NodeId(1), NodeId(2)};
  Content rows = content();
  rows[{"meta", "storageVersion"}] = storage_version;
  if (storage_version.empty()) rows.erase({"meta", "storageVersion"});
  rows[{"meta", "consistent_index"}] = number(applied);
  rows[{"meta", "confState"}] = cluster::conf_state_json(voters);
  for (const uint64_t id : member_rows) rows[{"members", base::hex(id)}] = cluster::member_json(member(id));
  for (const auto& [key, value] : other_rows) rows[key] = value;
  make_database(disk, rows);
  etcdserverpb::Metadata metadata;
  metadata.set_nodeid(1);
  Result<std::unique_ptr<storage::Wal>> log = storage::Wal::create(disk, kLogDir, metadata.SerializeAsString());
  REQUIRE(log.ok());
  storage::WalBatch batch;
  const storage::WalSnapshot snapshot{Index(kSnapshot), Term(2), voters};
  (*log)->encode(entries, {Term(2), NodeId(1), Index(kSnapshot + entries.size())}, &batch, &snapshot);
  REQUIRE((*log)->write(batch).ok());
  REQUIRE(storage::SnapDir(disk, "/data/member/snap").save({Index(kSnapshot), Term(2), voters, snap_json}).ok());
}

std::vector<uint64_t> stored_members(const DataDir& data) {
  const std::set<NodeId> ids = datadir::read_store_head(*data.engine)->members;
  return id_values({ids.begin(), ids.end()});
}

}  // namespace

TEST_CASE("legacy store: the members are those at the consistent index") {
  const SilentLog silent;
  io::MemDisk disk;
  make_old(disk);
  for (int time = 0; time < 2; ++time) {
    const Result<DataDir> data = start_old(disk);
    REQUIRE_MESSAGE(data.ok(), data.status().to_string());
    CHECK(id_values(data->snapshot.conf_state.voters) == std::vector<uint64_t>{1, 2, 4});
    std::string value;
    REQUIRE(*data->engine->get(storage::row_key(Bucket::kMeta, "term"), &value));
    CHECK(value == number(2));
    REQUIRE(*data->engine->get(storage::row_key(Bucket::kMeta, "confState"), &value));
    CHECK(id_values(cluster::parse_conf_state(value)->voters) == std::vector<uint64_t>{1, 2, 4});
    storage::Backend rows(*data->engine);
    cluster::Membership membership(rows, NodeId(1), 7, 1);
    REQUIRE(membership.recover().ok());
    CHECK(membership.members().size() == 3);
    CHECK(membership.members().at(NodeId(2)).name == "m2");
    CHECK(membership.removed().size() == 1);
  }
}

TEST_CASE("legacy store: with consistent index 0, the members come from the log") {
  const SilentLog silent;
  io::MemDisk disk;
  Content rows;
  rows[{"members", "1"}] = cluster::member_json(member(1));
  make_database(disk, rows);
  etcdserverpb::Metadata metadata;
  metadata.set_nodeid(1);
  Result<std::unique_ptr<storage::Wal>> log = storage::Wal::create(disk, kLogDir, metadata.SerializeAsString());
  REQUIRE(log.ok());
  storage::WalBatch batch;
  (*log)->encode(std::vector{change_entry(1, ConfChangeType::kAddNode, 1)}, {Term(2), NodeId(1), Index(1)}, &batch);
  REQUIRE((*log)->write(batch).ok());
  log->reset();
  const Result<DataDir> data = start_old(disk);
  REQUIRE_MESSAGE(data.ok(), data.status().to_string());
  std::string value;
  CHECK_FALSE(*data->engine->get(storage::row_key(Bucket::kMembers, "1"), &value));  // or adding it would be refused
  CHECK_FALSE(*data->engine->get(storage::row_key(Bucket::kMeta, "confState"), &value));
}

TEST_CASE("legacy store: the way back to 3.4 is not promised") {
  const SilentLog silent;
  io::MemDisk disk;
  make_old(disk);
  Content rows = content();
  rows.erase({"meta", "term"});
  rows.erase({"meta", "storageVersion"});
  rows[{"meta", "consistent_index"}] = number(kApplied);
  rows[{"cluster", "clusterVersion"}] = "3.4.0";
  make_database(disk, rows);
  const auto before = files_of(disk, kDataDir);
  cluster::Config config = cluster::Config::defaults();
  config.data_dir = kDataDir;
  config.hold_cluster_version = true;
  const Status refused = start_on(config, disk, nullptr).status();
  CHECK(refused.text().find("cannot keep the way back: the cluster version is 3.4.0") != std::string::npos);
  CHECK((files_of(disk, kDataDir) == before));
}

TEST_CASE("legacy store: what cannot be taken over is refused, and left as it was") {
  const SilentLog silent;
  struct Row {
    const char* what;
    std::function<void(io::Disk&)> make;
    const char *neighbours_version, *text;
  };
  const std::string file = "/data/member/snap/" + storage::snap_file_name(Term(2), Index(kSnapshot));
  for (const Row& row : {
           Row{"keys of version 2", [](io::Disk& disk) { make_old(disk, true); }, "3.7.1",
               "holds keys of version 2 of the API"},
           Row{"another member of such a version", [](io::Disk& disk) { make_old(disk); }, "3.4.23", "runs etcd 3.4.23"},
           Row{"no snapshot file",
               [&](io::Disk& disk) {
                 make_old(disk);
                 REQUIRE(disk.unlink(file).ok());
               },
               "3.7.1", "no such file"},
           Row{"a damaged one",
               [&](io::Disk& disk) {
                 make_old(disk);
                 REQUIRE(io::write_file_durably(disk, file, "damaged").ok());
               },
               "3.7.1", "snap: "},
       }) {
    CAPTURE(row.what);
    io::MemDisk disk;
    row.make(disk);
    const auto before = blocks_of(disk, kDataDir);
    const Status started = start_old(disk, row.neighbours_version).status();
    CAPTURE(started.to_string());
    CHECK(started.text().find(row.text) != std::string_view::npos);
    CHECK(blocks_of(disk, kDataDir) == before);
  }
}

TEST_CASE("legacy store: the v2 state does not depend on the entry at which a member is taken over") {
  const SilentLog silent;
  std::string json = snapshot_json(false);
  const std::string keys_root =
      R"("Path":"/1","CreatedIndex":1,"ModifiedIndex":1,"ExpireTime":"0001-01-01T00:00:00Z","Value":"","Children":{)";
  json.insert(json.find(keys_root) + keys_root.size(),
              R"("d":{"CreatedIndex":1,"ModifiedIndex":1,"ExpireTime":"2100-01-01T01:00:00.5+01:00","Children":{)"
              R"("k":{"CreatedIndex":1,"ModifiedIndex":1,"Value":"old","Children":null}}})");
  // The snapshot ends at v2 index 1.
  const std::vector entries{v2_entry(6, "PUT", "/0/members/2/attributes", "{}"),  // index 2
                            v2_entry(7, "PUT", "/1/d/k", "new", 1),               // 3
                            v2_entry(8, "QGET", "/1/d"),
                            v2_entry(9, "PUT", "/1/d/k", "lost", 1),                // the comparison fails
                            v2_entry(10, "PUT", "/2/users/u", "{}"),                // 4
                            v2_entry(11, "PUT", "/0/members/99/attributes", "{}"),  // no such member
                            v2_entry(12, "POST", "/1/d", "queued"),                 // 5
                            v2_entry(13, "PUT", "/0/version", "3.5.0")};            // 6
  for (uint64_t applied = kSnapshot; applied <= 13; ++applied) {
    CAPTURE(applied);
    io::MemDisk disk;
    make_newer(disk, "", {1, 2}, json, entries, applied);
    CHECK(start_old(disk).status().text().find("--enable-v2") != std::string_view::npos);
    CHECK(start_old(disk, "3.5.21", true).status().text().find("stop all members") != std::string_view::npos);
    const Result<DataDir> data = start_old(disk, "3.7.1", true);
    REQUIRE_MESSAGE(data.ok(), data.status().to_string());
    storage::Backend rows(*data->engine);
    cluster::Membership membership(rows, NodeId(1), 7, 1);
    cluster::V2Store keys(rows);
    REQUIRE((membership.recover().ok() && keys.recover().ok()));
    for (const storage::WalEntry& entry : entries) {
      if (entry.index > Index(applied)) keys.apply_legacy(*entry.data, membership);
    }
    CHECK(keys.get("/", true, int64_t{4102444800} * 1'000'000'000).body ==
          R"({"action":"get","node":{"dir":true,"nodes":[{"key":"/d","dir":true,"expiration":"2100-01-01T00:00:00.5Z","ttl":1,)"
          R"("nodes":[{"key":"/d/00000000000000000005","value":"queued","modifiedIndex":5,"createdIndex":5},)"
          R"({"key":"/d/k","value":"new","modifiedIndex":3,"createdIndex":1}],"modifiedIndex":1,"createdIndex":1}]}})"
          "\n");
    keys.count_conf_change(ConfChangeType::kRemoveNode);
    cluster::V2Store reloaded(rows);
    REQUIRE(reloaded.recover().ok());
    CHECK(reloaded.index() == 8);
  }
}

TEST_CASE("legacy store: the member rows are made to match Raft's configuration") {
  const SilentLog silent;
  struct Row {
    const char *what, *storage_version;
    std::vector<uint64_t> member_rows;
  };
  for (const Row& row : {Row{"a stale row of 3.5", "", {1, 2, 9}}, Row{"a stale row carried into 3.7", "3.7.0", {1, 2, 9}},
                         Row{"a missing row of 3.5", "", {1}}}) {
    CAPTURE(row.what);
    io::MemDisk disk;
    make_newer(disk, row.storage_version, row.member_rows, snapshot_json(false));
    for (int start = 0; start < 2; ++start) {
      const Result<DataDir> data = start_old(disk);
      REQUIRE_MESSAGE(data.ok(), data.status().to_string());
      CHECK(stored_members(*data) == std::vector<uint64_t>{1, 2});
    }
  }
  io::MemDisk disk;
  make_newer(disk, "3.7.0", {1}, "");
  const auto before = blocks_of(disk, kDataDir);
  CHECK(start_old(disk).status().text().find("member 2 is in Raft's configuration but missing") != std::string_view::npos);
  CHECK(blocks_of(disk, kDataDir) == before);
}

TEST_CASE("legacy store: the rows that an old restore has kept count only where they do in Go etcd") {
  const SilentLog silent;
  struct Row {
    const char *rule, *version;
    Content kept;
    std::vector<uint64_t> members;
  };
  const Content::value_type old_cluster{{"meta", "confState"}, R"({"voters":[9]})"},
      removal{{"members_removed", "2"}, "removed"};
  for (const Row& row : {Row{"3.5 reads the v2 store", "3.5.0", {old_cluster}, {1, 2}},
                         Row{"a founder that the old cluster had removed", "3.5.0", {old_cluster, removal}, {1, 2}},
                         Row{"3.6 takes its voters from the log", "3.6.0", {old_cluster}, {1, 2}},
                         Row{"3.7 takes them from the rows", "3.7.0", {old_cluster}, {1, 2, 9}}}) {
    CAPTURE(row.rule);
    Content rows = row.kept;
    rows[{"cluster", "clusterVersion"}] = row.version;
    io::MemDisk disk;
    make_newer(disk, "3.7.0", {1, 2, 9}, snapshot_json(false), {}, kSnapshot, rows);
    const Result<DataDir> data = start_old(disk);
    REQUIRE_MESSAGE(data.ok(), data.status().to_string());
    CHECK(stored_members(*data) == row.members);
    CHECK_FALSE(datadir::read_store_head(*data->engine)->removed.contains(NodeId(2)));
  }
}

TEST_CASE("legacy store: the database shows which learners were accepted, whatever the limit is now") {
  const SilentLog silent;
  std::vector<storage::WalEntry> entries;
  for (const uint64_t id : {6, 7, 8}) {
    cluster::Member learner = member(id);
    learner.is_learner = true;
    const std::string change = raft::encode({0, ConfChangeType::kAddLearnerNode, learner.id, cluster::member_json(learner)});
    entries.push_back({Term(2), Index(id), storage::kEntryConfChange, std::make_shared<const std::string>(change)});
  }
  io::MemDisk disk;
  make_newer(disk, "", {1, 2, 6, 7}, snapshot_json(false), entries, 8);
  const Result<DataDir> data = start_old(disk);
  REQUIRE_MESSAGE(data.ok(), data.status().to_string());
  CHECK(stored_members(*data) == std::vector<uint64_t>{1, 2, 6, 7});
}

TEST_CASE("legacy store: the first learner was accepted, also if the database lacks its row") {
  const SilentLog silent;
  cluster::Member learner = member(6);
  learner.is_learner = true;
  const std::string change = raft::encode({0, ConfChangeType::kAddLearnerNode, learner.id, cluster::member_json(learner)});
  io::MemDisk disk;
  make_newer(disk, "", {1, 2}, snapshot_json(false),
             {{Term(2), Index(6), storage::kEntryConfChange, std::make_shared<const std::string>(change)}}, 6);
  const Result<DataDir> data = start_old(disk);
  REQUIRE_MESSAGE(data.ok(), data.status().to_string());
  CHECK(stored_members(*data) == std::vector<uint64_t>{1, 2, 6});
}

TEST_CASE("legacy store: a learner that the v2 store takes for a voter stays a learner") {
  const SilentLog silent;
  raft::ConfState state;
  state.voters = {NodeId(1)};
  state.learners = {NodeId(2)};
  io::MemDisk disk;
  make_newer(disk, "", {1, 2}, snapshot_json(false), {}, kSnapshot, {}, state);
  const Result<DataDir> data = start_old(disk);
  REQUIRE_MESSAGE(data.ok(), data.status().to_string());
  storage::Backend rows(*data->engine);
  cluster::Membership stored(rows, NodeId(1), 7, 1);
  REQUIRE(stored.recover().ok());
  CHECK(stored.conf_state() == state);
}

TEST_CASE("legacy store: a forced start also removes a voter without a row, so that the next start needs no force") {
  const SilentLog silent;
  io::MemDisk disk;
  make_newer(disk, "3.7.0", {1}, "");
  cluster::Config config = datadir::config_of_directory(kDataDir, "");
  config.force_new_cluster = true;
  {
    const Result<DataDir> data = start_on(config, disk);
    REQUIRE_MESSAGE(data.ok(), data.status().to_string());
    storage::Backend rows(*data->engine);
    storage::put_row(rows, storage::Bucket::kMeta, "consistent_index", number(data->log.state.commit.value()));
    REQUIRE(rows.commit_now().ok());
  }
  const Result<DataDir> data = start_old(disk);
  CHECK_MESSAGE(data.ok(), data.status().to_string());
}

TEST_CASE("legacy store: a log may end before the database only where Go etcd has forced a backup") {
  const SilentLog silent;
  struct Row {
    const char *rule, *name, *url, *version;
    uint64_t other_row;
    bool starts;
  };
  for (const Row& row : {Row{"forced", "", "http://localhost:2380", "3.4.0", 0, true},
                         Row{"a founder", "default", "http://localhost:2380", "3.4.0", 0, false},
                         Row{"it has joined", "", "http://10.0.0.1:2380", "3.4.0", 0, false},
                         Row{"it has gained a member", "", "http://localhost:2380", "3.4.0", 2, false},
                         Row{"3.5 has applied entries since", "", "http://localhost:2380", "3.5.0", 0, false}}) {
    CAPTURE(row.rule);
    Content rows{{{"meta", "consistent_index"}, number(4)}, {{"cluster", "clusterVersion"}, row.version}};
    if (row.other_row != 0) rows[{"members", base::hex(row.other_row)}] = cluster::member_json(member(row.other_row));
    io::MemDisk disk;
    make_database(disk, rows);
    etcdserverpb::Metadata metadata;
    metadata.set_nodeid(1);
    {
      const auto log = storage::Wal::create(disk, kLogDir, metadata.SerializeAsString());
      const std::string added = cluster::member_json({NodeId(1), row.name, {row.url}, {}});
      const auto change = std::make_shared<const std::string>(raft::encode({0, ConfChangeType::kAddNode, NodeId(1), added}));
      const storage::WalEntry entry{Term(2), Index(1), storage::kEntryConfChange, change};
      storage::WalBatch batch;
      (*log)->encode({&entry, 1}, {Term(2), NodeId(1), Index(1)}, &batch);
      REQUIRE((*log)->write(batch).ok());
    }
    const Result<DataDir> data = start_old(disk);
    REQUIRE_MESSAGE(data.ok() == row.starts, data.status().to_string());
    if (row.starts) CHECK(stored_members(*data) == std::vector<uint64_t>{1});
  }
}

TEST_CASE("legacy store: a forced start of a removed member is refused before the import") {
  const SilentLog silent;
  io::MemDisk disk;
  make_newer(disk, "", {1, 2}, snapshot_json(false), {change_entry(6, ConfChangeType::kRemoveNode, 1)});
  const auto before = blocks_of(disk, kDataDir);
  cluster::Config config = datadir::config_of_directory(kDataDir, "");
  config.force_new_cluster = true;
  CHECK(start_on(config, disk).status().text().find("permanently removed") != std::string_view::npos);
  CHECK(blocks_of(disk, kDataDir) == before);
}

TEST_CASE("legacy store: a forced backup is added at a peer URL that its old members do not have") {
  const SilentLog silent;
  storage::MemoryEngine engine;
  storage::Backend rows(engine);
  cluster::Membership old(rows, NodeId(2), 7, 1);
  old.apply({0, ConfChangeType::kAddNode, NodeId(2), cluster::member_json({NodeId(2), "m2", {"http://localhost:2380"}, {}})});
  io::MemDisk disk;
  make_database(disk, {{{"meta", "consistent_index"}, number(kSnapshot + 2)}});
  etcdserverpb::Metadata metadata;
  metadata.set_nodeid(1);
  {
    const auto log = storage::Wal::create(disk, kLogDir, metadata.SerializeAsString());
    storage::WalBatch batch;
    const storage::WalSnapshot record{Index(kSnapshot), Term(2), {}};
    (*log)->encode({}, {Term(2), NodeId(2), Index(kSnapshot)}, &batch, &record);
    REQUIRE((*log)->write(batch).ok());
  }
  const storage::SnapFile file{Index(kSnapshot), Term(2), old.conf_state(), cluster::v2_store_json(old)};
  REQUIRE(storage::SnapDir(disk, "/data/member/snap").save(file).ok());
  cluster::Config config = datadir::config_of_directory(kDataDir, "");
  config.force_new_cluster = true;
  const auto nobody = [](const auto&...) { return Result<peer::Answer>(Status(Code::kUnavailable, "no answer")); };
  for (int start = 0; start < 2; ++start) {
    const Result<DataDir> data = start_on(config, disk, nobody);
    REQUIRE_MESSAGE(data.ok(), data.status().to_string());
    REQUIRE(data->log.entries.size() == 4);  // two for the cut ones, an addition and a removal
    CHECK(old.validate(*raft::decode_conf_change(*data->log.entries[2].data)).ok());
  }
}

TEST_CASE("downgrade: the database for an older etcd comes with a snapshot after the newer cluster version") {
  const SilentLog silent;
  const auto version_entry = [](uint64_t index, const char* version) {
    membershippb::ClusterVersionSetRequest request;
    request.set_ver(version);
    const std::string data = wire::encode_internal_request({}, wire::Op::kClusterVersionSet, request.SerializeAsString());
    return storage::WalEntry{Term(2), Index(index), storage::kEntryNormal, std::make_shared<const std::string>(data)};
  };
  io::MemDisk disk;
  make_newer(disk, "3.7.0", {1, 2}, "", {version_entry(6, "3.7.0"), version_entry(7, "3.6.0"), v2_entry(8, "QGET", "")}, 7);
  {
    const Result<DataDir> data = start_old(disk);
    REQUIRE(data.ok());
    storage::WriteBatch batch;
    batch.put(storage::row_key(Bucket::kCluster, "clusterVersion"), "3.6.0");
    REQUIRE(data->engine->write(batch, /*sync=*/true).ok());
  }
  REQUIRE((*offline::StoppedMember::open(disk, kDataDir, [] { return false; }))->leave_database().ok());
  const auto file = storage::SnapDir(disk, "/data/member/snap").load_newest();
  CHECK(cluster::parse_v2_store_json((*file)->data)->cluster_version == "3.6.0");
  const Result<DataDir> data = start_old(disk);
  REQUIRE_MESSAGE(data.ok(), data.status().to_string());
  CHECK(data->snapshot.index == Index(7));
  CHECK(id_values(data->snapshot.conf_state.voters) == std::vector<uint64_t>{1, 2});
  CHECK(data->log.entries.size() == 1);
}
