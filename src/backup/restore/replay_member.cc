#include "backup/restore/replay_member.h"

#include <asio.hpp>
#include <optional>

#include "backup/restore/log_suppressor.h"
#include "base/verify.h"
#include "cluster/paths.h"
#include "datadir/data_dir.h"
#include "datadir/store_head.h"
#include "io/disk_wrappers.h"
#include "io/mem_disk.h"
#include "io/real_disk.h"
#include "member/metrics.h"
#include "member/node.h"
#include "member/replication/raft_driver.h"
#include "member/stamp_reader.h"
#include "mvcc/range_reader.h"
#include "mvcc/request.h"
#include "net/asio_loop.h"
#include "net/run_until.h"
#include "recovery/detached_node.h"
#include "storage/bolt/buckets.h"
#include "storage/keyspace.h"
#include "storage/leveldb/leveldb_engine.h"

namespace backup {
namespace {

using base::Result;
using base::Status;

constexpr int kEntriesBetweenTurns = 256;
constexpr size_t kPairsBatchBytes = 1u << 20;
// A restore reads each value once, and would fill the cache of a member's size for nothing.
constexpr size_t kReplayValueCacheBytes = 16u << 20;

}  // namespace

struct ReplayMember::Runtime {
  Runtime(const std::string& folder, std::unique_ptr<io::Disk> files)
      : config(recovery::DetachedNode::config_for(cluster::Config::defaults(), folder)),
        inner_disk(std::move(files)),
        metrics(config) {}

  const cluster::Config config;
  asio::io_context io_context{1};
  asio::executor_work_guard<asio::io_context::executor_type> guard = asio::make_work_guard(io_context);
  base::RealClock clock;
  net::AsioLoop loop{io_context, clock};
  const std::unique_ptr<io::Disk> inner_disk;
  io::UnsyncedDisk disk{*inner_disk};
  member::Metrics metrics;
  std::unique_ptr<recovery::DetachedNode> detached;
  member::Node* node = nullptr;  // of `detached`
  std::optional<mvcc::Store::Hold> kept_history;
  int entries_since_poll = 0;
  net::WorkerThread disk_worker{io_context, "replay-disk"}, helper_worker{io_context, "replay-helper"};
};

ReplayMember::ReplayMember(std::unique_ptr<Runtime> runtime) : runtime_(std::move(runtime)) {}
ReplayMember::~ReplayMember() = default;

Result<std::unique_ptr<ReplayMember>> ReplayMember::open(const std::string& folder, storage::bolt::Rows& rows,
                                                         const Header& copy) {
  auto runtime = std::make_unique<Runtime>(folder, std::make_unique<io::RealDisk>());
  if (Status created = io::make_dirs(runtime->disk, cluster::Paths::in(folder).store()); !created.ok()) return created;
  Result<std::unique_ptr<storage::LevelDbEngine>> engine =
      storage::LevelDbEngine::open(runtime->disk, cluster::Paths::in(folder).store());
  if (!engine.ok()) return engine.status();
  const Result<storage::bolt::Imported> imported = storage::bolt::import_rows(rows, **engine);
  if (!imported.ok()) return imported.status();
  return open(std::move(runtime), std::move(*engine), copy);
}

Status ReplayMember::apply_to(std::unique_ptr<storage::Engine> engine, std::span<const storage::WalEntry> entries) {
  const Result<datadir::StoreHead> head = datadir::read_store_head(*engine);
  if (!head.ok()) return head.status();
  Header copy;
  copy.last = head->index;
  copy.last_term = head->term;
  const LogSuppressor suppressor;
  const auto replay = open(std::make_unique<Runtime>("/replay", std::make_unique<io::MemDisk>()), std::move(engine), copy);
  if (!replay.ok()) return replay.status();
  for (const storage::WalEntry& entry : entries) {
    (*replay)->apply({static_cast<raft::EntryType>(entry.type), entry.term, entry.index, entry.data});
  }
  (*replay)->close();
  return {};
}

Result<std::unique_ptr<ReplayMember>> ReplayMember::open(std::unique_ptr<Runtime> runtime,
                                                         std::unique_ptr<storage::Engine> engine, const Header& copy) {
  member::Environment environment{runtime->loop,   runtime->disk_worker, runtime->helper_worker, runtime->disk, 1,
                                  runtime->metrics};
  environment.value_cache_bytes = kReplayValueCacheBytes;
  Result<std::unique_ptr<recovery::DetachedNode>> detached = recovery::DetachedNode::open(
      runtime->config, environment, std::move(engine), copy.cluster_id, {copy.last_term, copy.last});
  if (!detached.ok()) return detached.status();
  runtime->detached = std::move(*detached);
  runtime->node = &runtime->detached->node();
  return std::unique_ptr<ReplayMember>(new ReplayMember(std::move(runtime)));
}

void ReplayMember::apply(const raft::Entry& entry) {
  Runtime& runtime = *runtime_;
  member::Node& node = *runtime.node;
  runtime.detached->apply(entry);
  if (++runtime.entries_since_poll < kEntriesBetweenTurns && !node.components().backend.must_wait()) return;
  runtime.entries_since_poll = 0;
  node.components().commits.schedule();
  runtime.io_context.poll();
  net::run_until(runtime.io_context, [&node] { return !node.components().backend.must_wait(); });
}

void ReplayMember::keep_history_from(int64_t revision) {
  runtime_->kept_history.emplace(runtime_->node->components().store, revision);
}

base::Status ReplayMember::read(const wire::RangeRequest& request, const VisitPair& visit) const {
  const mvcc::Store& store = runtime_->node->components().store;
  const int64_t at = request.revision > 0 ? request.revision : store.current_revision();
  mvcc::RangeReader reader(store, request, at, mvcc::RangeReader::Count::kPairs);
  if (Status measured = reader.measure_all(); !measured.ok()) return measured;
  for (;;) {
    std::vector<mvcc::PairBytes> pairs;
    const Result<bool> more = reader.read_pairs(&pairs, kPairsBatchBytes);
    if (!more.ok()) return more.status();
    for (const mvcc::PairBytes& pair : pairs) {
      if (Status visited = visit(*pair); !visited.ok()) return visited;
    }
    if (!*more) return {};
  }
}

Result<std::string> ReplayMember::answer_range(std::string_view request) const {
  Result<mvcc::Reply> reply = mvcc::execute_read(runtime_->node->components().store, wire::Op::kRange, request);
  return reply.ok() ? Result<std::string>(std::move(reply->fields)) : reply.status();
}

Result<stamppb::StampsResponse> ReplayMember::stamps(const stamppb::StampsRequest& request) const {
  mvcc::Store& store = runtime_->node->components().store;
  return member::StampReader(store.stamps().view()).get_all(member::revisions_of(store.index(), request));
}

Status ReplayMember::read_events(int64_t first, int64_t last, const VisitEvent& visit) const {
  member::StampReader stamps(runtime_->node->components().store.stamps().view());
  const std::unique_ptr<storage::EngineIterator> rows = runtime_->node->components().backend.view()->iterate_outlines();
  for (rows->seek(mvcc::RowKey({first, 0}, false).view()); rows->valid(); rows->next()) {
    const std::optional<mvcc::ParsedRowKey> row = mvcc::parse_row_key(rows->key());
    if (!row || row->revision.main > last) break;
    wire::KeyValue pair;
    if (!wire::parse(rows->value(), pair)) return Status(base::Code::kDataLoss, "a pair is damaged");
    const Result<wire::Stamp> stamp = stamps.get(row->revision.main);
    if (!stamp.ok()) return stamp.status();
    if (Status visited = visit(row->revision.main, row->tombstone, pair, *stamp); !visited.ok()) return visited;
  }
  return rows->status();
}

int64_t ReplayMember::revision() const { return runtime_->node->components().store.current_revision(); }

uint64_t ReplayMember::store_bytes() const { return runtime_->node->components().backend.engine().size_bytes(); }

Status ReplayMember::finish_compactions() {
  std::optional<Status> compacted;
  runtime_->node->components().commits.schedule();
  runtime_->node->components().maintainer.when_compacted([&compacted](const Status& status) { compacted = status; });
  net::run_until(runtime_->io_context, [&compacted] { return compacted.has_value(); });
  return *compacted;
}

Result<std::string> ReplayMember::digest_unversioned_rows() const {
  using storage::Bucket;
  datadir::Sha256 digest;
  for (const Bucket bucket :
       {Bucket::kAlarm, Bucket::kAuth, Bucket::kAuthRoles, Bucket::kAuthUsers, Bucket::kLease, Bucket::kMeta}) {
    const auto add = [&digest, bucket](std::string_view key, std::string_view value) {
      if (bucket == Bucket::kMeta && key != "scheduledCompactRev") return;
      digest.add(std::to_string(key.size()) + " " + std::to_string(value.size()) + static_cast<char>(bucket));
      digest.add(key);
      digest.add(value);
    };
    if (Status read = storage::for_each_row(runtime_->node->components().backend, bucket, add); !read.ok()) return read;
  }
  return digest.finish();
}

void ReplayMember::close() {
  bool stopped = false;
  runtime_->node->stop([&stopped] { stopped = true; });
  net::run_until(runtime_->io_context, [&stopped] { return stopped; });
  runtime_.reset();
}

}  // namespace backup
