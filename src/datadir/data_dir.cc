#include "datadir/data_dir.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/descriptors.h"
#include "cluster/memory_plan.h"
#include "datadir/directory_state.h"
#include "datadir/force_new_cluster.h"
#include "datadir/found_store.h"
#include "datadir/markers.h"
#include "datadir/member_log.h"
#include "datadir/received_database.h"
#include "datadir/repair/log_replay.h"
#include "datadir/repair/repair_history.h"
#include "datadir/repair/set_aside.h"
#include "datadir/small_files.h"
#include "datadir/snapshot_installer.h"
#include "datadir/takeover/legacy_store.h"
#include "datadir/takeover/peer_releases.h"
#include "datadir/takeover/stale_members.h"
#include "datadir/unfinished_restore.h"
#include "datadir/verdict.h"
#include "etcdserver.pb.h"
#include "io/tree.h"
#include "net/sys.h"
#include "storage/bolt/buckets.h"
#include "storage/bolt/reader.h"
#include "storage/recovery_advice.h"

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
  status = probe_exists.ok() ? io::write_file_durably(disk, config.paths().probe(), "") : probe_exists.status();
  if (status.ok() && !*probe_exists) status = disk.unlink(config.paths().probe());
  if (!status.ok()) return status.with_context("cannot write to member directory");
  return {};
}

// Some copy tools skip empty directories, and a missing snap directory has a meaning: see set_purged_store_aside().
Status keep_snap_dir_nonempty(const cluster::Config& config, io::Disk& disk) {
  const Result<bool> filled = io::exists(disk, config.paths().probe());
  if (!filled.ok()) return filled.status();
  return *filled ? Status() : io::write_file_durably(disk, config.paths().probe(), "");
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

Result<DataDir> create(const cluster::Config& config, io::Disk& disk, Bootstrap identity) {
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

bool repair_needs_replay(const cluster::Config& config, io::Disk& disk) {
  const RepairHistory history = load_repair_history(disk, config.member_dir());
  return !history.recent.empty() && history.recent.back().replays_log;
}

Result<DataDir> reopen(const cluster::Config& config, io::Disk& disk, const PeerGetter& ask, const FoundStore& store,
                       LegacyStore* legacy) {
  DataDir out;
  const auto validate = [&](const storage::WalContents& log) {
    Status checked = check_log_of_store(disk, config, store, log.start, log);
    if (checked.ok()) checked = legacy->inspect(disk, config, ask, store, log);
    return checked.ok() ? check_releases_for_takeover(disk, config, ask, store, log) : checked;
  };
  auto opened = storage::Wal::open_newest(disk, config.effective_wal_dir(), wal_options(config), validate);
  if (!opened.ok() && repair_needs_replay(config, disk)) {
    auto older = open_log_for_replay(config, disk, store.head.index, validate);
    if (older.ok()) opened = std::move(older);
  }
  if (!opened.ok()) return opened.status();
  out.snapshot = opened->second.start;
  out.wal = std::move(opened->first);
  out.log = std::move(opened->second);
  etcdserverpb::Metadata metadata;
  if (!metadata.ParseFromString(out.log.metadata) || metadata.nodeid() == 0) {
    return Status(Code::kDataLoss, "wal: the metadata record in " + config.effective_wal_dir() + " does not name a member; " +
                                       std::string(storage::kRecoveryAdvice));
  }
  out.self = NodeId(metadata.nodeid());
  out.cluster_id = metadata.clusterid();
  if (out.log.entries.empty() && out.log.state.empty() && out.snapshot.index == base::Index(0)) {
    // The first start ended before any entry was durable. Nothing was acknowledged, so the bootstrap can be repeated.
    Result<Bootstrap> identity =
        config.is_auto() ? Markers(disk, config.member_dir()).first_start() : bootstrap(config, ask, nullptr, LogState::kEmpty);
    if (!identity.ok()) return identity.status();
    if (identity->self != out.self || identity->cluster_id != out.cluster_id) {
      return Status(Code::kInvalidArgument,
                    "the empty log in " + config.effective_wal_dir() + " belongs to member " + base::hex(out.self.value()) +
                        " of cluster " + base::hex(out.cluster_id) +
                        ", but the flags name another; use an empty data directory or the original flags");
    }
    if (Status safe = check_releases_for_join(config, ask, *identity); !safe.ok()) return safe;
    out.bootstrap_members = std::move(identity->founders);
    out.existing_members = std::move(identity->existing);
  }
  return out;
}

Result<uint64_t> import_database(storage::bolt::Rows& rows, io::Disk& disk, const std::string& store, LegacyStore* legacy) {
  Result<std::unique_ptr<storage::LevelDbEngine>> engine = storage::LevelDbEngine::open(disk, store);
  if (!engine.ok()) return engine.status();
  const Result<storage::bolt::Imported> imported = storage::bolt::import_rows(rows, **engine);
  if (!imported.ok()) return imported.status();
  if (Status completed = legacy->complete(**engine); !completed.ok()) return completed;
  return imported->rows;
}

constexpr const char* kDisplacedSuffix = ".displaced";

// Imports the database of a Go etcd into a new store. The store is renamed into place only when it is complete, and an older
// store is set aside then. The database is not changed: Go etcd can resume from it as long as the log reaches back to it.
Status take_over(const FoundStore& database, io::Disk& disk, const std::string& store, LegacyStore* legacy) {
  base::log::info("taking over the database of a Go etcd", {{"path", database.path}, base::log::shown()});
  Result<std::unique_ptr<io::File>> file = disk.open(database.path, io::OpenMode::kRead);
  if (!file.ok()) return file.status();
  Result<std::unique_ptr<storage::bolt::Reader>> rows = storage::bolt::Reader::open(std::move(*file));
  if (!rows.ok()) return rows.status().with_context("cannot take over " + database.path);
  const std::string unfinished = store + kImportingSuffix;
  Status done = io::remove_tree(disk, unfinished);
  if (!done.ok()) return done;
  const Result<uint64_t> count = import_database(**rows, disk, unfinished, legacy);
  if (!count.ok()) {
    (void)io::remove_tree(disk, unfinished);  // the disk may be full
    return count.status().with_context("cannot take over " + database.path);
  }
  Result<bool> has_outdated = io::exists(disk, store);
  if (!has_outdated.ok()) return has_outdated.status();
  if (*has_outdated) {
    // Not under the name of the stores that repairs leave, of which only the newest stay.
    const Result<std::string> aside = set_aside(disk, store, store + kDisplacedSuffix);
    if (!aside.ok()) return aside.status();
    base::log::warn("the database replaces the store, which was set aside", {{"database", database.path}, {"path", *aside}});
  }
  done = disk.rename(unfinished, store);
  if (done.ok()) done = disk.sync_dir(io::parent(store));
  if (done.ok()) base::log::info("took over the database", {{"path", database.path}, {"rows", *count}, base::log::shown()});
  return done;
}

// A new member has neither a log nor a store. We create the log first, so a store without one has lost it: it was deleted, its
// disk is not mounted, or --wal-dir changed. Bootstrapping on top of that store would serve data that no quorum agreed on. Go
// etcd creates its database first, so an empty database may be left from a failed start.
Status refuse_store_without_log(const cluster::Config& config, io::Disk& disk, const FoundStore& store) {
  if (const auto names = disk.list(config.member_dir()); names.ok() && !names->empty()) {
    if (Status placed = refuse_half_placed_restore(config, disk); !placed.ok()) return placed;
  }
  if (store.kind == FoundStore::Kind::kNone) return refuse_unfinished_restore(config, disk);
  if (store.kind == FoundStore::Kind::kDatabase && !store.head.holds_data()) return {};
  std::string text = "no log in " + config.effective_wal_dir() + " though " + store.path + " holds a member's data: ";
  const std::string default_wal_dir = config.paths().default_wal();
  const Result<bool> has_default_log = storage::Wal::exists(disk, default_wal_dir);
  if (!config.wal_dir.empty() && has_default_log.ok() && *has_default_log) {
    text += "the log is in " + default_wal_dir + "; start without --wal-dir, or move it";
  } else {
    text += "set --wal-dir if the log is in a separate directory, mount its disk, or restore it; keep " + store.path +
            " in any case, it may be the only copy";
    if (store.kind == FoundStore::Kind::kDatabase) {
      text += "; if the log is lost, use 'etcdutl snapshot restore --skip-hash-check " + store.path + "' with a new --data-dir";
    }
  }
  return Status(Code::kDataLoss, std::move(text));
}

// etcd's manual rebuilds a member's data by moving member/snap, and the database in it, away: the next start replays the log.
// Our store is outside that directory, so it is moved aside here. That is refused if the log does not start at the first entry,
// or ends before the store does.
Status set_purged_store_aside(const cluster::Config& config, io::Disk& disk, FoundStore* store) {
  if (store->kind != FoundStore::Kind::kOurs || config.force_new_cluster) return {};
  const Result<bool> has_folder = io::exists(disk, config.snap_dir());
  if (!has_folder.ok()) return has_folder.status();
  if (*has_folder) return {};
  base::Index begin;
  Status checked;
  const auto inspect = [&](const storage::WalContents& log) {
    begin = log.start.index;
    checked = check_log_of_store(disk, config, *store, log.start, log);
    return Status();
  };
  if (Status inspected = visit_log(config, disk, inspect); !inspected.ok()) return inspected;
  if (begin > base::Index(0)) {
    return Status(Code::kDataLoss,
                  config.snap_dir() + " is gone, which requests a rebuild from the log, but the log starts only after entry " +
                      std::to_string(begin.value()) +
                      ": if the data are damaged, remove this member from the cluster and add it again with a new data "
                      "directory; if it was lost in a copy, create it again, empty, to continue with " +
                      store->path + " as it is");
  }
  if (!checked.ok()) return checked;
  const std::string aside = store->path + ".purged";
  base::log::warn("the snap directory is missing; rebuilding the store from the log",
                  {{"folder", config.snap_dir()}, {"data-of-before", aside}});
  Status moved = disk.stat(aside).ok() ? set_aside(disk, aside).status() : Status();
  if (moved.ok()) moved = disk.rename(store->path, aside);
  if (moved.ok()) moved = disk.sync_dir(config.member_dir());
  if (moved.ok()) *store = FoundStore{.path = store->path};
  return moved;
}

// Runbooks reset a member by deleting or emptying member/wal and member/snap, which hold all the data of Go etcd. `rm snap/*`
// leaves our hidden file, like a young member whose log is lost, so that counts only for a member that is to join.
Status set_abandoned_store_aside(const cluster::Config& config, io::Disk& disk, FoundStore* store) {
  const Result<std::vector<std::string>> names = disk.list(config.snap_dir());
  const bool has_only_probe = names.ok() && names->size() == 1 && disk.stat(config.paths().probe()).ok();
  const bool is_reset =
      names.ok() ? names->empty() || (has_only_probe && config.existing_cluster) : names.status().code() == Code::kNotFound;
  const Result<bool> has_default_log = storage::Wal::exists(disk, config.paths().default_wal());
  if (store->kind != FoundStore::Kind::kOurs || !is_reset || config.force_new_cluster ||
      (has_default_log.ok() && *has_default_log) || !refuse_half_placed_restore(config, disk).ok()) {
    return {};
  }
  if (Status cleared = Markers(disk, config.member_dir()).set_exclusion(std::nullopt); !cleared.ok()) return cleared;
  const Result<std::string> aside = set_aside(disk, store->path, store->path + kDisplacedSuffix);
  if (!aside.ok()) return aside.status();
  base::log::warn("the log and the snap directory were deleted; starting without the store, which was set aside",
                  {{"path", *aside}});
  *store = FoundStore{.path = store->path};
  return {};
}

// Refuses a directory on which the member must not start.
Status check_directory(const cluster::Config& config, io::Disk& disk, const FoundStore& store, bool had_log) {
  Status checked = had_log ? Status() : refuse_store_without_log(config, disk, store);
  if (checked.ok()) checked = check_versions(store.head);
  return checked.ok() && !config.force_new_cluster ? Markers(disk, config.member_dir()).check_not_excluded() : checked;
}

Result<DataDir> create_first_log(const cluster::Config& config, io::Disk& disk, const PeerGetter& ask) {
  Result<Bootstrap> identity = bootstrap(config, ask);
  if (!identity.ok()) return identity.status();
  if (Status safe = check_releases_for_join(config, ask, *identity); !safe.ok()) return safe;
  return create(config, disk, std::move(*identity));
}

// Opens the store for the log in `out`, and finishes what an earlier process has left undone.
Status open_store_for_log(const cluster::Config& config, io::Disk& disk, const FoundStore& store, bool had_log,
                          LegacyStore* legacy, DataDir* out) {
  const std::string store_dir = config.paths().store();
  if (had_log && store.kind == FoundStore::Kind::kDatabase) {
    if (Status taken = take_over(store, disk, store_dir, legacy); !taken.ok()) return taken;
    if (config.db_file_interval.count() <= 0) {
      base::log::warn(
          "does any script, init container or backup look at member/snap/db? Then set --db-file-interval, or the "
          "file is absent from now on");
    }
  }
  Result<std::unique_ptr<storage::LevelDbEngine>> engine = storage::LevelDbEngine::open(disk, store_dir, store_options(config));
  if (!engine.ok()) return engine.status();
  out->store = engine->get();
  out->engine = std::move(*engine);
  // Leftovers of an interrupted takeover or repair.
  (void)io::remove_tree(disk, io::join(config.member_dir(), kFetchedDatabaseName));
  (void)io::remove_tree(disk, config.paths().next_store());
  const bool lacks_snapshot = store.head.is_installing || store.head.index < out->snapshot.index;
  if (Status marked = lacks_snapshot ? mark_store_as_copy(disk, store_dir) : Status(); !marked.ok()) return marked;
  const InstallOptions install{.write_bytes = cluster::plan_memory(config).install_batch};
  Status installed = finish_installation(*out->engine, disk, config.snap_dir(), out->snapshot.index, install);
  if (!installed.ok()) return installed;
  Status completed = legacy->complete(*out->engine);  // earlier releases did this after the import, and may have been killed
  if (completed.ok()) completed = fill_snapshot_members(out);
  // --force-new-cluster removes stale members through the log.
  if (completed.ok() && !config.force_new_cluster) completed = drop_stale_members(*out);
  if (!completed.ok()) return completed;
  remove_received_databases(disk, config.snap_dir());
  remove_received_databases(disk, config.member_dir());  // of a repair
  return keep_snap_dir_nonempty(config, disk);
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

Result<DataDir> open_data_dir(const cluster::Config& config, io::Disk& disk, const PeerGetter& ask, const WaitForLock& wait) {
  Result<bool> initialized = has_log(config, disk);
  if (!initialized.ok()) return initialized.status();
  if (Status readable = Markers(disk, config.member_dir()).check_readable(); !readable.ok()) return readable;
  Result<FoundStore> store = find_store(disk, config, wait);
  if (!store.ok()) return store.status();
  Status status = *initialized ? Status() : set_abandoned_store_aside(config, disk, &*store);
  if (status.ok()) status = check_directory(config, disk, *store, *initialized);
  if (status.ok() && *initialized) status = set_purged_store_aside(config, disk, &*store);
  if (status.ok()) status = make_member_dirs(config, disk);
  if (!status.ok()) return status;
  warn_of_unknown_files(config, disk);
  LegacyStore legacy;
  Result<DataDir> out = *initialized ? reopen(config, disk, ask, *store, &legacy) : create_first_log(config, disk, ask);
  status = out.ok() ? open_store_for_log(config, disk, *store, *initialized, &legacy, &*out) : out.status();
  if (!status.ok()) return status;
  const bool is_first_start = !out->bootstrap_members.empty() || !out->existing_members.empty() || !*initialized;
  if (is_first_start) {
    base::log::info("starting local member",
                    {{"local-member-id", base::hex(out->self.value())}, {"cluster-id", base::hex(out->cluster_id)}});
  } else if (config.force_new_cluster) {
    Status forced = force_new_cluster(&*out);
    if (forced.ok()) forced = Markers(disk, config.member_dir()).set_exclusion(std::nullopt);
    if (!forced.ok()) return forced;
  } else {
    base::log::info("restarting local member", {{"cluster-id", base::hex(out->cluster_id)},
                                                {"local-member-id", base::hex(out->self.value())},
                                                {"commit-index", out->log.state.commit.value()}});
  }
  return out;
}

}  // namespace datadir
