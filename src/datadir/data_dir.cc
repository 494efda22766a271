#include "datadir/data_dir.h"

#include <algorithm>
#include <span>

#include "base/bytes.h"
#include "base/log.h"
#include "base/verify.h"
#include "cluster/descriptors.h"
#include "cluster/memory_plan.h"
#include "datadir/force_new_cluster.h"
#include "datadir/found_store.h"
#include "datadir/markers.h"
#include "datadir/member_database.h"
#include "datadir/member_log.h"
#include "datadir/received_database.h"
#include "datadir/small_files.h"
#include "datadir/snapshot_installer.h"
#include "datadir/store_replacement.h"
#include "datadir/takeover/legacy_store.h"
#include "datadir/takeover/peer_releases.h"
#include "datadir/takeover/stale_members.h"
#include "datadir/unfinished_restore.h"
#include "datadir/verdict.h"
#include "etcdserver.pb.h"
#include "io/tree.h"
#include "net/sys.h"

namespace datadir {
namespace {

using base::Code;
using base::NodeId;
using base::Result;
using base::Status;

Status make_member_dirs(const cluster::Config& config, io::Disk& disk) {
  Status status = io::make_dirs(disk, config.data_dir);
  if (!status.ok()) return status.with_context("cannot access data directory");
  Result<io::FileInfo> info = disk.stat(config.data_dir);
  if (info.ok() && (info->mode & 077) != 0) {
    base::log::warn("check file permission",
                    {{"error", "directory \"" + config.data_dir +
                                   "\" exists, but the permission is wider than \"-rwx------\": others may read it"}});
  }
  for (const std::string& dir : {config.member_dir(), config.snap_dir()}) {
    status = io::make_dirs(disk, dir);
    if (!status.ok()) return status.with_context("cannot access member directory");
  }
  const Result<bool> probe_exists = io::exists(disk, config.paths().probe());
  // Until the store is in place, the next survey needs the probe as it is.
  status =
      probe_exists.ok() && !*probe_exists ? io::write_file_durably(disk, config.paths().probe(), "") : probe_exists.status();
  if (status.ok() && !*probe_exists) status = disk.unlink(config.paths().probe());
  if (!status.ok()) return status.with_context("cannot write to member directory");
  return {};
}

void warn_of_unknown_files(const cluster::Config& config, io::Disk& disk) {
  Result<std::vector<std::string>> names = disk.list(config.data_dir);
  if (!names.ok()) return;
  for (const std::string& name : *names) {
    if (name != "member" && name != "fixtures" && name != "lost+found" && !Markers::is_own_file(name))
      base::log::warn("found invalid file under data directory", {{"filename", name}, {"data-dir", config.data_dir}});
  }
}

std::string metadata_of(NodeId self, uint64_t cluster) {
  etcdserverpb::Metadata metadata;
  metadata.set_nodeid(self.value());
  metadata.set_clusterid(cluster);
  return metadata.SerializeAsString();
}

uint64_t g_wal_segment_bytes = storage::kWalSegmentBytes;
storage::LevelDbOptions g_store_options;

Result<DataDir> create(const cluster::Config& config, io::Disk& disk, discovery::Bootstrap identity) {
  DataDir out;
  out.self = identity.self;
  out.cluster_id = identity.cluster_id;
  out.bootstrap_members = std::move(identity.founders);
  out.existing_members = std::move(identity.existing);
  Result<std::unique_ptr<storage::Wal>> wal =
      storage::Wal::create(disk, config.effective_wal_dir(), metadata_of(out.self, out.cluster_id), wal_options(config));
  if (!wal.ok()) return wal.status().with_context("cannot write to WAL directory");
  out.wal = std::move(*wal);
  return out;
}

// Writes the entries that the survey has added to the log of a backup. They must be durable before the store that names them.
Status write_padding(const DataDir& data) {
  const base::Index last = data.snapshot.index + data.log.entries.size();
  if (last <= data.wal->last_index()) return {};
  storage::WalBatch batch;
  data.wal->encode(std::span(data.log.entries).last(last - data.wal->last_index()), data.log.state, &batch);
  return data.wal->write(batch);
}

Result<DataDir> reopen(const cluster::Config& config, io::Disk& disk, const discovery::PeerGetter& ask, SurveyedFiles& files) {
  storage::Wal::Read& log = files.log.value();
  etcdserverpb::Metadata metadata;
  VERIFY(metadata.ParseFromString(log.contents.metadata));
  Status checked = files.legacy.check_peers(ask, NodeId(metadata.nodeid()));
  if (checked.ok()) checked = check_releases_for_takeover(disk, config, ask, files.store, files.legacy.members(), log.contents);
  if (!checked.ok()) return checked;
  Result<storage::Wal::Opened> opened =
      storage::Wal::open(disk, config.effective_wal_dir(), std::move(log), wal_options(config));
  if (!opened.ok()) return opened.status();
  DataDir out;
  out.snapshot = opened->second.start;
  out.wal = std::move(opened->first);
  out.log = std::move(opened->second);
  if (Status padded = write_padding(out); !padded.ok()) return padded;
  out.self = NodeId(metadata.nodeid());
  out.cluster_id = metadata.clusterid();
  return out;
}

// The first start ended before any entry was durable. Nothing was acknowledged, so the bootstrap can be repeated.
Status repeat_bootstrap(const cluster::Config& config, const discovery::PeerGetter& ask, DataDir* out) {
  Result<discovery::Bootstrap> identity = Status(Code::kDataLoss, "cannot read " + config.paths().first_start());
  if (!config.is_auto()) {
    identity = discovery::bootstrap(config, ask, nullptr, discovery::LogState::kEmpty);
  } else if (out->marks.first_start) {
    identity = *out->marks.first_start;
  }
  if (!identity.ok()) return identity.status();
  if (identity->self != out->self || identity->cluster_id != out->cluster_id) {
    return Status(Code::kInvalidArgument,
                  "the empty log in " + config.effective_wal_dir() + " belongs to member " + base::hex(out->self.value()) +
                      " of cluster " + base::hex(out->cluster_id) +
                      ", but the flags name another; use an empty data directory or the original flags");
  }
  if (Status safe = check_releases_for_join(config, ask, *identity); !safe.ok()) return safe;
  out->bootstrap_members = std::move(identity->founders);
  out->existing_members = std::move(identity->existing);
  return {};
}

// The database is not changed: Go etcd can resume from it as long as the log reaches back to it.
Status take_over(const cluster::Config& config, io::Disk& disk, const std::string& database, LegacyStore* legacy) {
  base::log::info("taking over the database of a Go etcd", {{"path", database}, base::log::shown()});
  const Result<uint64_t> count = import_next_store(config, disk, database, std::bind_front(&LegacyStore::complete, legacy));
  if (!count.ok()) return count.status().with_context("cannot take over " + database);
  const Result<std::string> aside = replace_store(config, disk, OldStore::kDisplaced, NewStore::kImported);
  if (!aside.ok()) return aside.status();
  if (!aside->empty()) {
    base::log::warn("the database replaces the store, which was set aside", {{"database", database}, {"path", *aside}});
  }
  base::log::info("took over the database", {{"path", database}, {"rows", *count}, base::log::shown()});
  return {};
}

Result<DataDir> create_first_log(const cluster::Config& config, io::Disk& disk, const discovery::PeerGetter& ask) {
  Result<discovery::Bootstrap> identity = discovery::bootstrap(config, ask);
  if (!identity.ok()) return identity.status();
  if (Status safe = check_releases_for_join(config, ask, *identity); !safe.ok()) return safe;
  return create(config, disk, std::move(*identity));
}

Status reconcile_members(const cluster::Config& config, io::Disk& disk, const DataDir& data) {
  const Result<StoreHead> head = read_store_head(*data.engine);
  if (!head.ok()) return head.status();
  storage::Backend rows(*data.engine);
  const auto dropped = drop_stale_members(rows, *head, disk, config, data.log);
  if (!dropped.ok() || dropped->empty()) return dropped.status();
  for (const auto& [id, row] : *dropped) log_stale_member(id, row);
  return rows.commit_now();
}

// Opens the store for the log in `out`, and finishes what an earlier process has left undone.
Status open_store_for_log(const cluster::Config& config, io::Disk& disk, const FoundStore& store, bool imports_database,
                          LegacyStore* legacy, DataDir* out) {
  const std::string store_dir = config.paths().store();
  if (imports_database) {
    if (Status taken = take_over(config, disk, store.path, legacy); !taken.ok()) return taken;
    out->marks.store = {};
    out->is_imported = true;
  }
  Result<std::unique_ptr<storage::LevelDbEngine>> engine = storage::LevelDbEngine::open(disk, store_dir, store_options(config));
  if (!engine.ok()) return engine.status();
  out->store = engine->get();
  out->engine = std::move(*engine);
  // Leftovers of an interrupted takeover or repair.
  (void)io::remove_tree(disk, config.paths().fetched_database());
  (void)io::remove_tree(disk, config.paths().next_store());
  const bool lacks_snapshot = store.head.is_installing || store.head.index < out->snapshot.index;
  if (Status marked = lacks_snapshot ? mark_store_as_copy(disk, store_dir) : Status(); !marked.ok()) return marked;
  if (lacks_snapshot) out->marks.store.is_copy = true;
  const MemberDatabase database(disk, config.member_dir());
  const auto keeps = [&database, mode = export_mode(config)](uint64_t bytes) {
    return mode != ExportMode::kOff && database.check_room(mode, bytes).ok();
  };
  const InstallOptions install{
      .write_bytes = cluster::plan_memory(config).install_batch, .keeps = keeps, .kept_path = database.path()};
  Status installed = finish_installation(*out->engine, disk, config.snap_dir(), out->snapshot.index, install);
  if (!installed.ok()) return installed;
  Status completed = legacy->complete(*out->engine);  // earlier releases did this after the import, and may have been killed
  if (completed.ok()) completed = fill_snapshot_members(disk, config, out);
  if (completed.ok()) completed = reconcile_members(config, disk, *out);
  if (!completed.ok()) return completed;
  remove_received_databases(disk, config.snap_dir());
  remove_received_databases(disk, config.member_dir());  // of a repair
  // The export is no longer final. Also, some copy tools skip empty directories, and a missing snap directory has a meaning:
  // see set_purged_store_aside().
  const Status probed = io::write_file_durably(disk, config.paths().probe(), "");
  return probed.ok() ? probed : probed.with_context("cannot write to member directory");
}

// There is no majority to differ from if the operator has chosen this store, or there is no other.
Status withdraw_verdicts_if_alone(const cluster::Config& config, io::Disk& disk, DataDir* data) {
  Marks::OfStore& marks = data->marks.store;
  if (!marks.divergence && !marks.dispute) return {};
  const Result<StoreHead> head = read_store_head(*data->engine);
  if (!head.ok() || (head->members.size() > 1 && !config.force_new_cluster)) return head.status();
  if (marks.divergence) base::log::warn("starting with a store that was marked as diverged", {{"cause", *marks.divergence}});
  marks = {.is_copy = marks.is_copy};
  const Status removed = remove_verdict(disk, config.paths().differs());
  return removed.ok() ? remove_verdict(disk, config.paths().diverged()) : removed;
}

}  // namespace

storage::WalOptions wal_options(const cluster::Config& config) {
  storage::WalOptions options;
  options.segment_bytes = g_wal_segment_bytes;
  options.no_sync = config.unsafe_no_fsync;
  return options;
}

storage::LevelDbOptions store_options(const cluster::Config& config) {
  const cluster::MemoryPlan memory = cluster::plan_memory(config);
  storage::LevelDbOptions options = g_store_options;
  options.write_buffer_bytes = memory.write_buffer;
  options.block_cache_bytes = memory.block_cache;
  options.open_files_max =
      cluster::share_descriptors(std::max(net::descriptor_limit(), cluster::kDescriptorsReserved + 1)).store_files;
  return options;
}

void set_wal_segment_bytes_for_test(uint64_t bytes) { g_wal_segment_bytes = bytes; }
void set_long_values_for_test(size_t long_value_bytes, uint64_t value_file_bytes) {
  g_store_options.long_value_bytes = long_value_bytes;
  g_store_options.value_file_bytes = value_file_bytes;
}

Status create_empty_log(const cluster::Config& config, io::Disk& disk, NodeId self, uint64_t cluster_id) {
  return create(config, disk, {self, cluster_id, {}, {}}).status();
}

Result<bool> has_log(const cluster::Config& config, io::Disk& disk) {
  Result<bool> dir_exists = io::exists(disk, config.effective_wal_dir());
  if (!dir_exists.ok() || !*dir_exists) return dir_exists;
  return storage::Wal::exists(disk, config.effective_wal_dir());
}

Status visit_log(const cluster::Config& config, io::Disk& disk, const storage::Wal::Judge& visit) {
  storage::WalOptions options = wal_options(config);
  options.is_read_only = true;
  const Result<storage::Wal::Read> read = storage::Wal::read_newest(disk, config.effective_wal_dir(), options);
  return read.ok() ? visit(read->contents) : read.status();
}

Status set_purged_store_aside(const cluster::Config& config, io::Disk& disk) {
  base::log::warn("the snap directory is missing; rebuilding the store from the log",
                  {{"folder", config.snap_dir()}, {"data-of-before", config.paths().purged_store()}});
  return replace_store(config, disk, OldStore::kPurged, NewStore::kNone).status();
}

Status set_abandoned_store_aside(const cluster::Config& config, io::Disk& disk) {
  if (Status cleared = Markers(disk, config.member_dir()).set_exclusion(std::nullopt); !cleared.ok()) return cleared;
  const Result<std::string> aside = replace_store(config, disk, OldStore::kDisplaced, NewStore::kNone);
  if (!aside.ok()) return aside.status();
  base::log::warn("the log and the snap directory were deleted; starting without the store, which was set aside",
                  {{"path", *aside}});
  return {};
}

Result<DataDir> open_data_dir(const cluster::Config& config, io::Disk& disk, const discovery::PeerGetter& ask, Opening opening,
                              SurveyedFiles files) {
  Status status = make_member_dirs(config, disk);
  if (!status.ok()) return status;
  warn_of_unknown_files(config, disk);
  const bool had_log = files.log.has_value();
  if (had_log && files.store.kind == FoundStore::Kind::kOurs) make_room_for_start(config, disk);
  Result<DataDir> out = had_log ? reopen(config, disk, ask, files) : create_first_log(config, disk, ask);
  if (!out.ok()) return out;
  out->marks = std::move(files.marks);
  if (had_log && opening.is_first_start()) status = repeat_bootstrap(config, ask, &*out);
  if (!status.ok()) return status;
  if (!files.store.follows_go()) files.store.lock.reset();  // The engine takes it.
  status = open_store_for_log(config, disk, files.store, opening.imports_database, &files.legacy, &*out);
  if (!status.ok()) return status;
  if (opening.is_first_start()) {
    base::log::info("starting local member",
                    {{"local-member-id", base::hex(out->self.value())}, {"cluster-id", base::hex(out->cluster_id)}});
  } else if (opening.kind == Opening::Kind::kForce) {
    Status forced = force_new_cluster(&*out);
    if (forced.ok()) forced = Markers(disk, config.member_dir()).set_exclusion(std::nullopt);
    if (!forced.ok()) return forced;
  } else {
    base::log::info("restarting local member", {{"cluster-id", base::hex(out->cluster_id)},
                                                {"local-member-id", base::hex(out->self.value())},
                                                {"commit-index", out->log.state.commit.value()}});
  }
  if (Status withdrawn = withdraw_verdicts_if_alone(config, disk, &*out); !withdrawn.ok()) return withdrawn;
  return out;
}

}  // namespace datadir
