// Data directories as etcd 3.4 leaves them: no configuration and no term in the database, no members in the log's snapshot
// records, and a list of members that is ahead of the keys.
#include "datadir/old_store.h"

#include <doctest/doctest.h>

#include "base/log.h"
#include "cluster/conf_state_json.h"
#include "cluster/v2_store_json.h"
#include "etcdserver.pb.h"
#include "stopped_data.h"
#include "storage/memory_engine.h"
#include "storage/snap/snap.h"
#include "unit/quiet_log.h"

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

// Members 1 and 2; 3 was removed before the snapshot, 4 came right behind it, 2 went after the last key was written.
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

Result<DataDir> start_old(io::Disk& disk, const std::string& neighbours_version = "3.7.1") {
  cluster::Config config = cluster::Config::defaults();
  config.data_dir = kDataDir;
  return datadir::open_data_dir(config, disk, [&](const net::Url&, const std::string& path, base::Duration) {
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

}  // namespace

TEST_CASE("old store: the members are those of the entry that the keys stand at") {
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

TEST_CASE("old store: without a key ever written, the log tells all") {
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

TEST_CASE("old store: what cannot be taken over is refused, and left as it was") {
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
    const auto before = files_of(disk, kDataDir);
    const Status started = start_old(disk, row.neighbours_version).status();
    CAPTURE(started.to_string());
    CHECK(started.text().find(row.text) != std::string_view::npos);
    CHECK(files_of(disk, kDataDir) == before);
  }
}
