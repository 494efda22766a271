#include "backup/player.h"

#include <asio.hpp>
#include <limits>

#include "base/verify.h"
#include "datadir/data_dir.h"
#include "io/disk_above.h"
#include "io/real_disk.h"
#include "member/applier.h"
#include "member/metrics.h"
#include "member/node.h"
#include "member/replication/raft_driver.h"
#include "mvcc/range_reader.h"
#include "net/asio_loop.h"
#include "raft/group.h"
#include "storage/bolt/buckets.h"
#include "storage/leveldb/leveldb_engine.h"

namespace backup {
namespace {

using base::NodeId;
using base::Result;
using base::Status;

constexpr NodeId kNobody{1};  // of no member: it takes part in nothing
constexpr int kEntriesBetweenTurns = 256;
constexpr size_t kPairsBatchBytes = 1u << 20;

cluster::Config config_of(const std::string& folder) {
  cluster::Config config = cluster::Config::defaults();
  config.data_dir = folder;
  config.quota_backend_bytes = -1;
  config.snapshot_count = std::numeric_limits<uint64_t>::max();
  config.warning_apply_duration = std::chrono::hours(1);
  return config;
}

}  // namespace

struct Player::World {
  explicit World(const std::string& folder) : config(config_of(folder)), metrics(config) {}

  const cluster::Config config;
  asio::io_context home{1};
  asio::executor_work_guard<asio::io_context::executor_type> guard = asio::make_work_guard(home);
  base::RealClock clock;
  net::AsioLoop loop{home, clock};
  io::RealDisk real_disk;
  io::UnsyncedDisk disk{real_disk};
  member::Metrics metrics;
  std::unique_ptr<member::Node> node;
  raft::ConfState conf_state;
  int applied = 0;  // since the loop had its last turn
  net::WorkerThread disk_worker{home, "replay-disk"}, helper_worker{home, "replay-helper"};
};

Player::Player(std::unique_ptr<World> world) : world_(std::move(world)) {}
Player::~Player() = default;

Result<std::unique_ptr<Player>> Player::open(const std::string& folder, storage::bolt::Rows& rows, const Header& base) {
  auto world = std::make_unique<World>(folder);
  if (Status made = io::make_dirs(world->disk, folder + "/member/store"); !made.ok()) return made;
  Result<std::unique_ptr<storage::LevelDbEngine>> engine = storage::LevelDbEngine::open(world->disk, folder + "/member/store");
  if (!engine.ok()) return engine.status();
  const Result<storage::bolt::Imported> imported = storage::bolt::import_rows(rows, **engine);
  if (!imported.ok()) return imported.status();
  return open(std::move(world), std::move(*engine), base);
}

Result<std::unique_ptr<Player>> Player::open(const std::string& folder, std::unique_ptr<storage::Engine> engine,
                                             const Header& base) {
  return open(std::make_unique<World>(folder), std::move(engine), base);
}

Result<std::unique_ptr<Player>> Player::open(std::unique_ptr<World> world, std::unique_ptr<storage::Engine> engine,
                                             const Header& base) {
  const std::string& folder = world->config.data_dir;
  io::Disk& disk = world->disk;
  if (Status made = io::make_dirs(disk, folder + "/member/snap"); !made.ok()) return made;
  datadir::DataDir data;
  data.self = kNobody;
  data.cluster_id = base.cluster_id;
  data.engine = std::move(engine);
  Result<std::unique_ptr<storage::Wal>> wal = storage::Wal::create(disk, folder + "/member/wal", "");
  if (!wal.ok()) return wal.status();
  data.wal = std::move(*wal);
  data.snapshot.index = base.last;
  data.snapshot.term = data.log.state.term = base.last_term;
  data.log.state.commit = base.last;
  const member::Environment environment{world->loop, world->disk_worker, world->helper_worker, disk, 1, world->metrics};
  Result<std::unique_ptr<member::Node>> node = member::Node::open(world->config, environment, std::move(data));
  if (!node.ok()) return node.status();
  world->node = std::move(*node);
  world->node->commits().wait_for_no_log();
  world->conf_state = world->node->driver().conf_state();
  return std::unique_ptr<Player>(new Player(std::move(world)));
}

void Player::apply(const raft::Entry& entry) {
  World& world = *world_;
  member::Node& node = *world.node;
  if (entry.type == raft::EntryType::kConfChange) {
    const raft::ConfChange change = node.applier().apply_conf_change(entry.index, entry.term, entry.data);
    Result<raft::ConfState> changed = raft::changed(world.conf_state, raft::as_v2(change));
    if (!changed.ok()) base::fatal("cannot apply a change of the members: " + changed.status().to_string());
    world.conf_state = std::move(*changed);
    node.applier().save_conf_state(world.conf_state);
  } else {
    node.applier().apply(entry.index, entry.term, entry.data);
  }
  if (++world.applied < kEntriesBetweenTurns) return;
  world.applied = 0;
  node.commits().schedule();
  world.home.poll();
  while (node.backend().must_wait()) world.home.run_one();
}

base::Status Player::read(const std::string& key, const std::string& range_end, const SeePair& see) const {
  const mvcc::Store& store = world_->node->store();
  wire::RangeRequest request;
  request.key = key;
  request.range_end = range_end;
  mvcc::RangeReader reader(store, request, store.current_revision(), mvcc::RangeReader::Count::kPairs);
  if (Status measured = reader.measure_all(); !measured.ok()) return measured;
  for (;;) {
    std::vector<mvcc::PairBytes> pairs;
    const Result<bool> more = reader.read_pairs(&pairs, kPairsBatchBytes);
    if (!more.ok()) return more.status();
    for (const mvcc::PairBytes& pair : pairs) {
      if (Status seen = see(*pair); !seen.ok()) return seen;
    }
    if (!*more) return {};
  }
}

int64_t Player::revision() const { return world_->node->store().current_revision(); }

void Player::close() {
  bool stopped = false;
  world_->node->stop([&stopped] { stopped = true; });
  while (!stopped) world_->home.run_one();
  world_.reset();
}

}  // namespace backup
