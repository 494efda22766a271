// Starting on existing directories: whether log and store match, what --force-new-cluster keeps, and stores written by older
// versions. A rejected directory is left unchanged.
#include "datadir/data_dir.h"

#include <doctest/doctest.h>

#include "base/log.h"
#include "cluster/conf_state_json.h"
#include "cluster/membership.h"
#include "io/tree.h"
#include "raft.pb.h"
#include "unit/quiet_log.h"
#include "unit/start.h"
#include "unit/stopped_data.h"

namespace {

using base::Code;
using base::Index;
using base::NodeId;
using base::Result;
using base::Status;
using base::Term;
using datadir::DataDir;
using namespace datadir::stopped_data;

constexpr const char* kThree = "default=http://localhost:2380,b=http://localhost:2381,c=http://localhost:2382";
constexpr uint64_t kRestored = 3;  // entries of a restored log of three

Result<DataDir> start(io::Disk& disk, bool force_new_cluster = false) {
  cluster::Config config = cluster::Config::defaults();
  config.data_dir = kDataDir;
  config.force_new_cluster = force_new_cluster;
  return start_on(config, disk);
}

void change_store(io::Disk& disk, const std::function<void(storage::WriteBatch&)>& change) {
  Result<std::unique_ptr<storage::LevelDbEngine>> engine = storage::LevelDbEngine::open(disk, kStoreDir);
  REQUIRE(engine.ok());
  storage::WriteBatch batch;
  change(batch);
  REQUIRE((*engine)->write(batch, true).ok());
}

void put_meta(io::Disk& disk, const char* key, const std::string& value) {
  change_store(disk, [&](storage::WriteBatch& batch) { batch.put(storage::row_key(Bucket::kMeta, key), value); });
}

storage::WalEntry put_entry(uint64_t index, const std::string& text) {
  return {Term(1), Index(index), storage::kEntryNormal, std::make_shared<const std::string>(text)};
}

storage::WalEntry removal(uint64_t index, NodeId id) {
  return {Term(1), Index(index), storage::kEntryConfChange,
          std::make_shared<const std::string>(raft::encode({0, raft::ConfChangeType::kRemoveNode, id, ""}))};
}

// After the restored log, with its commit index unchanged.
void append(io::Disk& disk, const std::vector<storage::WalEntry>& entries) {
  auto log = storage::Wal::open(disk, kLogDir, Index(kRestored), Term(1));
  REQUIRE(log.ok());
  storage::WalBatch batch;
  log->first->encode(entries, log->second.state, &batch);
  REQUIRE(log->first->write(batch).ok());
}

void cut_last_record(io::Disk& disk) {
  const std::string segment = io::join(kLogDir, disk.list(kLogDir)->back());
  const Result<std::string> bytes = io::read_file(disk, segment, size_t{1} << 30);
  REQUIRE(bytes.ok());
  REQUIRE((*disk.open(segment, io::OpenMode::kReadWrite))->truncate(bytes->find_last_not_of('\0')).ok());
}

std::string payload(const storage::WalEntry& entry) { return entry.data == nullptr ? "" : *entry.data; }

}  // namespace

TEST_CASE("data dir: a log that does not match the store is rejected before any byte is changed") {
  const SilentLog silent;
  struct Row {
    const char* what;
    std::function<void(io::Disk&)> damage;
    const char *text, *forced_text;
  };
  const Row rows[] = {
      {"the store is ahead", [](io::Disk& disk) { put_meta(disk, "consistent_index", number(20)); },
       "holds entry 20 but the log ends at 3", "adjusted commit index 20 exceeds the last WAL entry index 3"},
      {"the store is behind", [](io::Disk& disk) { put_meta(disk, "consistent_index", number(2)); },
       "ends at entry 2, before the snapshot of the log at 3", nullptr},
      {"another term", [](io::Disk& disk) { put_meta(disk, "term", number(7)); }, "has entry 3 of term 7", nullptr},
      {"another cluster",
       [](io::Disk& disk) {
         const auto founders = cluster::founding_members(net::parse_urls_map(kThree).value(), "token");
         REQUIRE(founders.ok());
         change_store(disk, [&](storage::WriteBatch& batch) {
           for (const cluster::Member& member : *founders) {
             batch.erase(storage::row_key(Bucket::kMembers, base::hex(member.id.value())));
           }
           batch.put(storage::row_key(Bucket::kMembers, "abc"), "{\"id\":2748}");
         });
       },
       "is of another cluster", nullptr},
      {"no store", [](io::Disk& disk) { REQUIRE(io::remove_tree(disk, kStoreDir).ok()); }, "there is no store in /data/member",
       nullptr},
  };
  for (const Row& row : rows) {
    for (const bool forced : {false, true}) {
      CAPTURE(row.what);
      CAPTURE(forced);
      io::MemDisk disk;
      make_ours(disk, content(), kThree);
      row.damage(disk);
      const auto before = blocks_of(disk, kDataDir);
      const Status started = start(disk, forced).status();
      CHECK(started.code() == Code::kDataLoss);
      CAPTURE(started.to_string());
      CHECK(started.text().find(forced && row.forced_text != nullptr ? row.forced_text : row.text) != std::string_view::npos);
      CHECK(blocks_of(disk, kDataDir) == before);
    }
  }
}

TEST_CASE("data dir: an interrupted takeover leaves nothing behind") {
  const SilentLog silent;
  io::MemDisk disk;
  make_ours(disk);
  write_file(disk, "/data/member/store.importing/000005.ldb", "rows");
  REQUIRE(start(disk).ok());
  CHECK(*disk.list("/data/member") == std::vector<std::string>{"LINEAGE", "snap", "store", "wal"});
}

TEST_CASE("data dir: an unfinished copy of the log is refused unless a flag accepts data loss") {
  const SilentLog silent;
  io::MemDisk disk;
  make_ours(disk, content(), kThree);
  append(disk, {put_entry(4, "acknowledged")});
  cut_last_record(disk);
  const auto before = blocks_of(disk, kDataDir);
  const Status refused = start(disk).status();
  CHECK(refused.text().find("the log in /data/member/wal ends in the middle of a record") != std::string_view::npos);
  CHECK(blocks_of(disk, kDataDir) == before);
  CHECK(start(disk, true).ok());
}

// The procedure from etcd's manual for rebuilding a member's data.
TEST_CASE("data dir: without the snap directory the store is rebuilt from a complete log") {
  const SilentLog silent;
  const std::string folder = std::string(kDataDir) + "/member/snap", before = std::string(kStoreDir) + ".purged/CURRENT";
  io::MemDisk disk;
  {
    const Result<DataDir> founded = start(disk);
    REQUIRE(founded.ok());
    storage::WalBatch batch;
    founded->wal->encode(std::vector{put_entry(1, "first")}, {Term(1), founded->self, Index(1)}, &batch);
    REQUIRE(founded->wal->write(batch).ok());
  }
  REQUIRE(start(disk).ok());
  CHECK_FALSE(*io::exists(disk, before));
  REQUIRE(io::remove_tree(disk, folder).ok());
  REQUIRE(start(disk).ok());
  CHECK(*io::exists(disk, before));

  put_meta(disk, "consistent_index", number(20));  // the end of the log is lost
  REQUIRE(io::remove_tree(disk, folder).ok());
  CHECK(start(disk).status().text().find("holds entry 20 but the log ends at 1") != std::string_view::npos);
  REQUIRE(io::remove_tree(disk, kStoreDir).ok());
  CHECK(start(disk).ok());

  io::MemDisk restored;  // its log starts after a snapshot
  make_ours(restored, content(), kThree);
  REQUIRE(io::remove_tree(restored, folder).ok());
  const auto files = blocks_of(restored, kDataDir);
  const Status refused = start(restored).status();
  CHECK(refused.text().find("starts only after entry 3") != std::string_view::npos);
  CHECK(blocks_of(restored, kDataDir) == files);
  REQUIRE(restored.make_dir(folder).ok());
  CHECK(start(restored).ok());
  CHECK_FALSE(restored.list(folder)->empty());  // else a copy may lack it
}

TEST_CASE("data dir: a forced new cluster keeps all of the log, and lists one member") {
  const SilentLog silent;
  io::MemDisk disk;
  make_ours(disk, content(), kThree);
  const NodeId self = start(disk)->self;
  append(disk, {put_entry(4, "acknowledged"), removal(5, self), put_entry(6, "and this")});
  change_store(disk, [](storage::WriteBatch& batch) {  // of a member unknown to raft
    batch.put(storage::row_key(Bucket::kMembers, "abc"), "{\"id\":2748,\"peerURLs\":[\"http://stray:2380\"]}");
  });
  REQUIRE(start(disk, true).ok());
  // As the next start finds it.
  const Result<DataDir> data = start(disk);
  REQUIRE(data.ok());
  const std::vector<storage::WalEntry>& log = data->log.entries;
  REQUIRE(log.size() == 3 + 2);
  CHECK(payload(log[0]) == "acknowledged");
  CHECK(payload(log[1]).empty());  // it would have stopped this member
  CHECK(log[1].type == storage::kEntryNormal);
  CHECK(payload(log[2]) == "and this");
  CHECK(data->log.state.commit == log.back().index);
  for (size_t i = 3; i < log.size(); ++i) {
    raftpb::ConfChange change;
    REQUIRE(change.ParseFromString(payload(log[i])));
    CHECK(change.type() == raftpb::ConfChangeRemoveNode);
    CHECK(change.node_id() != self.value());
  }
  CHECK_FALSE(datadir::read_store_head(*data->engine)->members.contains(NodeId(2748)));
}

TEST_CASE("data dir: a committed removal of the member itself cannot be undone by force") {
  const SilentLog silent;
  io::MemDisk disk;
  make_ours(disk, content(), kThree);
  const NodeId self = start(disk)->self;
  {
    auto log = storage::Wal::open(disk, kLogDir, Index(kRestored), Term(1));
    REQUIRE(log.ok());
    storage::WalBatch batch;
    storage::HardState state = log->second.state;
    state.commit = Index(4);
    log->first->encode(std::vector{removal(4, self)}, state, &batch);
    REQUIRE(log->first->write(batch).ok());
  }
  CHECK(start(disk, true).status().text().find("permanently removed") != std::string_view::npos);
}
