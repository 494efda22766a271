#include "recovery/restore.h"

#include <algorithm>

#include "base/brief_log.h"
#include "base/bytes.h"
#include "base/log.h"
#include "cluster/conf_state_json.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "cluster/paths.h"
#include "cluster/v2_store_json.h"
#include "datadir/data_dir.h"
#include "datadir/database_follower.h"
#include "datadir/lineage.h"
#include "datadir/member_database.h"
#include "datadir/repair/set_aside.h"
#include "datadir/snapshot_file.h"
#include "datadir/unfinished_restore.h"
#include "etcdserver.pb.h"
#include "io/tree.h"
#include "raft/types.h"
#include "recovery/staged_restore.h"
#include "storage/bolt/buckets.h"
#include "storage/bolt/reader.h"
#include "storage/bolt/seal.h"
#include "storage/keyspace.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/snap/snap.h"
#include "storage/wal/wal.h"

namespace recovery {
namespace {

using base::Code;
using base::Index;
using base::NodeId;
using base::Result;
using base::Status;
using base::Term;
using storage::Bucket;
using storage::bucket_name;

constexpr int64_t kBumpedRevisionMax = INT64_MAX / 2;  // leaves as many revisions for later writes

Status invalid_restore(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

// Directories that are renamed into place on success and removed otherwise. A target that exists may be a mount point, which a
// rename cannot replace: its contents are built in a subdirectory and moved up.
class Unfinished {
 public:
  Unfinished(io::Disk& disk, datadir::Exchange exchange) : disk_(disk), exchange_(std::move(exchange)) {}
  ~Unfinished() {
    if (finished_) return;
    for (auto it = made_.rbegin(); it != made_.rend(); ++it) {
      const Status removed = io::remove_tree(disk_, *it);
      if (!removed.ok()) base::log::warn("cannot remove the files of an unfinished restore", {{"error", removed}});
    }
  }
  Unfinished(const Unfinished&) = delete;
  Unfinished& operator=(const Unfinished&) = delete;

  // Creates `dir` and its missing parents. On failure the topmost one that was created is removed.
  Status make_parents(const std::string& dir) {
    std::string missing;
    for (std::string at = dir; !at.empty() && at != "/" && at != "."; at = io::parent(at)) {
      Result<bool> there = io::exists(disk_, at);
      if (!there.ok()) return there.status();
      if (*there) break;
      missing = at;
    }
    if (!missing.empty()) made_.push_back(missing);
    return io::make_dirs(disk_, dir);
  }
  // Creates `path`, after removing what an interrupted restore left there.
  Result<std::string> make_in_place(const std::string& path) {
    Status status = io::remove_tree(disk_, path);
    if (status.ok()) status = make_parents(path);
    if (!status.ok()) return status;
    return path;
  }
  // Creates a directory that will be renamed to `final_name`.
  Result<std::string> make(const std::string& final_name) {
    const Result<bool> exists = io::exists(disk_, final_name);
    if (!exists.ok()) return exists.status();
    const bool is_directory = *exists && !datadir::is_restore_placeholder(disk_, final_name);
    Result<std::string> path = make_in_place(datadir::unfinished_path(final_name, is_directory));
    if (path.ok()) renames_.emplace_back(*path, final_name);
    return path;
  }
  Status finish() {
    for (const auto& [from, to] : renames_) {
      if (Status moved = io::parent(from) == to ? move_up(from) : move(from, to); !moved.ok()) return moved;
    }
    finished_ = true;
    return {};
  }

 private:
  Status move(const std::string& from, const std::string& to) {
    const bool is_held = datadir::is_restore_placeholder(disk_, to);
    Status renamed = is_held ? datadir::replace_placeholder(disk_, from, to, exchange_) : disk_.rename(from, to);
    if (!renamed.ok()) return renamed;
    made_.push_back(to);
    return disk_.sync_dir(io::parent(to));
  }
  Status move_up(const std::string& dir) {
    const Result<std::vector<std::string>> names = disk_.list(dir);
    if (!names.ok()) return names.status();
    for (const std::string& name : *names) {
      if (Status moved = move(io::join(dir, name), io::join(io::parent(dir), name)); !moved.ok()) return moved;
    }
    return disk_.remove_dir(dir);
  }

  io::Disk& disk_;
  const datadir::Exchange exchange_;
  std::vector<std::string> made_;  // outermost first
  std::vector<std::pair<std::string, std::string>> renames_;
  bool finished_ = false;
};

// The rows of a snapshot without its membership rows.
class RestoredRows final : public storage::bolt::Rows {
 public:
  RestoredRows(storage::bolt::Reader& rows, uint64_t file_bytes, const datadir::Progress& progress)
      : rows_(rows), file_bytes_(file_bytes), progress_(progress) {}
  bool next() override {
    while (rows_.next()) {
      bytes_ += rows_.key().size() + rows_.value().size();
      if (progress_) progress_(file_bytes_ + std::min(bytes_, file_bytes_), 2 * file_bytes_);
      if (rows_.bucket() == bucket_name(Bucket::kMembers) || rows_.bucket() == bucket_name(Bucket::kMembersRemoved)) continue;
      if (rows_.bucket() == bucket_name(Bucket::kKey)) {
        if (rows_.key().size() < datadir::kRevisionKeyBytes) {
          status_ = Status(Code::kDataLoss, "cannot parse revision key of " + std::to_string(rows_.key().size()) + " bytes");
          return false;
        }
        latest_revision_ = static_cast<int64_t>(base::load_be64(rows_.key().data()));
      }
      if (rows_.bucket() == bucket_name(Bucket::kMeta) && rows_.key() == "term" && rows_.value().size() == sizeof(uint64_t)) {
        term_ = Term(base::load_be64(rows_.value().data()));
      }
      return true;
    }
    status_ = rows_.status();
    // Pages are larger than their rows, so the count ends below the file size.
    if (progress_ && status_.ok()) progress_(2 * file_bytes_, 2 * file_bytes_);
    return false;
  }
  std::string_view bucket() const override { return rows_.bucket(); }
  std::string_view key() const override { return rows_.key(); }
  std::string_view value() const override { return rows_.value(); }
  const Status& status() const override { return status_; }
  int64_t latest_revision() const { return latest_revision_; }
  Term term() const { return term_; }  // the cluster's, when the snapshot was taken; known when all rows are read

 private:
  storage::bolt::Reader& rows_;
  const uint64_t file_bytes_;
  const datadir::Progress& progress_;
  uint64_t bytes_ = 0;
  int64_t latest_revision_ = 0;
  Term term_;
  Status status_;
};

std::string revision_key(int64_t main) {
  std::string key;
  base::append_be64(key, static_cast<uint64_t>(main));
  key += '_';
  base::append_be64(key, 0);
  return key;
}

std::string be64(uint64_t number) {
  std::string out;
  base::append_be64(out, number);
  return out;
}

// The members of the new cluster, ascending by id, and the one that this directory is for.
struct NewCluster {
  std::vector<cluster::Member> members;
  NodeId self;
  uint64_t id = 0;
  storage::ConfState conf_state;
};

Result<NewCluster> plan_cluster(const RestoreOptions& options) {
  cluster::Config config = cluster::Config::defaults();
  config.name = options.name;
  config.initial_cluster = options.initial_cluster;
  config.initial_cluster_token = options.initial_cluster_token;
  Result<net::Urls> urls = net::parse_urls(options.peer_urls);
  if (!urls.ok()) return urls.status();
  config.advertise_peer_urls = std::move(*urls);
  Result<net::UrlsMap> parsed = net::parse_urls_map(options.initial_cluster);
  if (!parsed.ok()) return parsed.status();
  Result<net::UrlsMap> by_name = cluster::initial_members(config);
  if (!by_name.ok()) return by_name.status();
  Result<std::vector<cluster::Member>> members = cluster::founding_members(*by_name, options.initial_cluster_token);
  if (!members.ok()) return members.status();
  NewCluster cluster;
  std::vector<NodeId> usual_ids;
  for (const cluster::Member& member : *members) usual_ids.push_back(member.id);
  cluster.id = cluster::cluster_id(usual_ids);
  if (!options.state_id.empty() && members->size() > 1) {
    members = cluster::founding_members(*by_name, options.initial_cluster_token + options.state_id);
    if (!members.ok()) return members.status();
  }
  cluster.members = std::move(*members);
  for (const cluster::Member& member : cluster.members) {
    cluster.conf_state.voters.push_back(member.id);
    if (member.name == options.name) cluster.self = member.id;
  }
  return cluster;
}

// Facts about the cluster that the snapshot came from.
struct OldCluster {
  int64_t latest_revision = 0;
  Term term;
  std::shared_ptr<const storage::bolt::Reader> database{};  // that was imported; null: a store was moved into place
};

// All rows of a snapshot file but those of its members, into an empty store.
Result<OldCluster> import_snapshot(const RestoreOptions& options, io::Disk& disk, storage::Engine& engine,
                                   const datadir::Progress& progress) {
  Result<std::unique_ptr<io::File>> file = datadir::open_locked(disk, options.snapshot_path, io::OpenMode::kRead, options.wait);
  if (!file.ok()) return file.status();
  Result<uint64_t> size = (*file)->size();
  if (!size.ok()) return size.status();
  auto reader = storage::bolt::open_verifying(std::move(*file), options.snapshot_path);
  if (!reader.ok()) return reader.status();
  RestoredRows rows(**reader, *size, progress);
  Result<storage::bolt::Imported> imported = storage::bolt::import_rows(rows, engine);
  if (!imported.ok()) return imported.status();
  if (imported->skipped > 0) {
    base::log::warn("skipped the rows of unknown buckets", {{"rows", imported->skipped}});
  }
  return OldCluster{rows.latest_revision(), rows.term(), std::move(*reader)};
}

// For a store that was moved into place: erases its membership rows.
Result<OldCluster> adopt_store(const RestoreOptions& options, storage::Backend& backend) {
  for (const Bucket bucket : {Bucket::kMembers, Bucket::kMembersRemoved}) {
    std::vector<std::string> keys;
    const auto see = [&keys](std::string_view key, std::string_view) { keys.emplace_back(key); };
    if (Status read = storage::for_each_row(backend, bucket, see); !read.ok()) return read;
    for (const std::string& key : keys) storage::erase_row(backend, bucket, key);
  }
  const Result<std::optional<std::string>> term = storage::read_row(backend, Bucket::kMeta, "term");
  if (!term.ok()) return term.status();
  const bool known = term->has_value() && (*term)->size() == sizeof(uint64_t);
  return OldCluster{options.store_revision, known ? Term(base::load_be64((*term)->data())) : Term()};
}

// The store differs from the snapshot in a few rows, which are appended to a copy.
Status continue_copy(io::Disk& disk, const storage::bolt::Reader& snapshot, const datadir::MemberDatabase& database,
                     const storage::Engine& store, const datadir::Progress& progress) {
  const std::string path = database.unfinished_path();
  const Result<std::unique_ptr<io::File>> copy = disk.open(path, io::OpenMode::kTruncate);
  Status done = copy.ok() ? snapshot.copy_to(**copy) : copy.status();
  if (progress) progress(1, 2);  // The sync takes about as long.
  const auto file = done.ok() ? datadir::DatabaseFollower::open(disk, path, store) : done;
  done = file.ok() ? (*file)->catch_up() : file.status();
  if (done.ok()) done = (*file)->rename(database.path());
  if (!done.ok()) (void)disk.unlink(path);
  return done;
}

// Only Go etcd needs the database, so it must not take the room that the restore or the first start needs.
Status write_database_if_room(io::Disk& disk, const std::string& member_dir, const OldCluster& old,
                              const datadir::Progress& progress) {
  const Result<std::unique_ptr<storage::LevelDbEngine>> opened =
      storage::LevelDbEngine::open(disk, cluster::Paths{member_dir}.store());
  if (!opened.ok()) return opened.status();
  const datadir::MemberDatabase file(disk, member_dir);
  const Status written = old.database != nullptr ? continue_copy(disk, *old.database, file, **opened, progress)
                                                 : datadir::write_database_of(disk, file, **opened, progress);
  if (!written.ok() && written.code() != Code::kResourceExhausted) return written;
  if (written.ok()) {
    const Result<uint64_t> free_bytes = disk.free_bytes(member_dir);
    if (!free_bytes.ok() || *free_bytes >= storage::kWalSegmentBytes) return {};
    if (Status removed = disk.unlink(file.path()); !removed.ok()) return removed;
  }
  base::log::warn("the disk has no room for member/snap/db, so Go etcd cannot start on the restored data");
  return {};
}

// Members that were restored from the same state recognize each other by this.
Status write_source(io::Disk& disk, const std::string& member_dir, NodeId self, const storage::Engine& engine,
                    int64_t revision) {
  const Result<uint64_t> digest = datadir::state_digest(engine, revision);
  if (!digest.ok()) return digest.status();
  return datadir::Markers(disk, member_dir).set_lineage(self, {.is_pending = true, .source = *digest | 1});
}

// Writes the store: all rows except the old membership, the new membership, and the applied index.
Status write_store(io::Disk& disk, const std::string& dir, const RestoreOptions& options, const datadir::Progress& progress,
                   const NewCluster& cluster, OldCluster* old, std::string* v2_json) {
  // No Raft log waits for this disk, so values need not be synced in slices.
  Result<std::unique_ptr<storage::LevelDbEngine>> engine =
      storage::LevelDbEngine::open(disk, dir, {.value_sync_bytes = UINT64_MAX});
  if (!engine.ok()) return engine.status();
  if (options.store_dir.empty()) {
    const Result<OldCluster> imported = import_snapshot(options, disk, **engine, progress);
    if (!imported.ok()) return imported.status();
    *old = *imported;
  }
  storage::Backend backend(**engine);
  if (!options.store_dir.empty()) {
    const Result<OldCluster> adopted = adopt_store(options, backend);
    if (!adopted.ok()) return adopted.status();
    *old = *adopted;
  }
  const int64_t latest = old->latest_revision;
  if (Status noted = write_source(disk, io::parent(dir), cluster.self, **engine, latest); !noted.ok()) return noted;
  const uint64_t bump = options.choose_bump ? options.choose_bump(latest) : options.mark_compacted ? options.bump_revision : 0;
  if (bump > 0) {
    if (bump > static_cast<uint64_t>(kBumpedRevisionMax - std::min(latest, kBumpedRevisionMax))) {
      return invalid_restore("--bump-revision " + std::to_string(bump) + " leaves no revisions to write to");
    }
    const int64_t bumped = latest + static_cast<int64_t>(bump);
    base::log::info("bumping latest revision",
                    {{"latest-revision", latest}, {"bump-amount", bump}, {"new-latest-revision", bumped}});
    base::log::notice("raising the revision from " + std::to_string(latest) + " to " + std::to_string(bumped));
    storage::put_row(backend, Bucket::kKey, revision_key(bumped), "");
    base::log::info("marking revision compacted", {{"revision", bumped}});
    storage::put_row(backend, Bucket::kMeta, "scheduledCompactRev", revision_key(bumped));
  }
  if (options.disables_auth) storage::put_row(backend, Bucket::kAuth, "authEnabled", std::string(1, '\0'));
  cluster::Membership membership(backend, cluster.self, cluster.id, 0);
  for (const cluster::Member& member : cluster.members) {
    membership.apply({0, raft::ConfChangeType::kAddNode, member.id, cluster::member_json(member)});
  }
  storage::put_row(backend, Bucket::kMeta, "consistent_index", be64(cluster.members.size()));
  storage::put_row(backend, Bucket::kMeta, "term", be64(1));
  raft::ConfState conf_state;
  conf_state.voters = cluster.conf_state.voters;
  storage::put_row(backend, Bucket::kMeta, "confState", cluster::conf_state_json(conf_state));
  // Before the cluster version is read: Go's etcdutl leaves it out too, and etcd 3.5 would refuse a later one.
  *v2_json = cluster::v2_store_json(membership);
  Status status = membership.recover();
  if (status.ok()) status = backend.commit_now(cluster.members.size());
  if (!status.ok() || options.summary == nullptr) return status;
  const Result<datadir::StoreSummary> summary = datadir::summarize_store(**engine);
  if (summary.ok()) *options.summary = *summary;
  return summary.status();
}

// Writes a log whose first entries add the founders, all committed and followed by a snapshot. The entries equal those of Go's
// etcdutl, so members restored by either tool agree.
Status write_log(io::Disk& disk, const std::string& wal_dir, const std::string& snap_dir, const NewCluster& cluster, Term term,
                 std::string v2_json) {
  etcdserverpb::Metadata metadata;
  metadata.set_nodeid(cluster.self.value());
  metadata.set_clusterid(cluster.id);
  Result<std::unique_ptr<storage::Wal>> wal = storage::Wal::create(disk, wal_dir, metadata.SerializeAsString());
  if (!wal.ok()) return wal.status();
  std::vector<storage::WalEntry> entries;
  for (const cluster::Member& member : cluster.members) {
    raft::ConfChange change{0, raft::ConfChangeType::kAddNode, member.id, cluster::member_json(member)};
    entries.push_back({Term(1), Index(entries.size() + 1), storage::kEntryConfChange,
                       std::make_shared<const std::string>(raft::encode(change))});
  }
  const Index last(entries.size());
  storage::WalBatch batch;
  (*wal)->encode(entries, {term, base::kNoNode, last}, &batch);
  Status status = (*wal)->write(batch);
  storage::SnapFile snap{last, Term(1), cluster.conf_state, std::move(v2_json)};
  if (status.ok()) status = storage::SnapDir(disk, snap_dir).save(snap);
  if (!status.ok()) return status;
  const storage::WalSnapshot record{last, Term(1), cluster.conf_state};
  (*wal)->encode({}, {}, &batch, &record);
  return (*wal)->write(batch);
}

// Leftovers of an interrupted restore, lost+found, the files of a member that waits to start, and empty directories on the way
// to `wal_dir` are ignored. False also if it cannot be read.
bool is_empty_or_missing(io::Disk& disk, const std::string& dir, const std::string& wal_dir) {
  const Result<bool> there = io::exists(disk, dir);
  if (!there.ok() || !*there) return there.ok();
  const Result<std::vector<std::string>> names = disk.list(dir);
  return names.ok() && std::all_of(names->begin(), names->end(), [&](const std::string& name) {
           const std::string path = io::join(dir, name);
           if (name == "member" && datadir::is_restore_placeholder(disk, path)) return true;
           if ((datadir::whole_path(wal_dir) + "/").starts_with(datadir::whole_path(path) + "/"))
             return is_empty_or_missing(disk, path, wal_dir);
           return name == "member" + std::string(datadir::kUnfinishedSuffix) || name == "lost+found" ||
                  name == kReplayedFolder || datadir::Markers::is_own_file(name);
         });
}

// The WAL's path relative to `member`, usually "wal". Empty: it is elsewhere, or its directory exists and stays.
std::string place_of_log(io::Disk& disk, const RestoreOptions& options) {
  return options.is_staged || !disk.stat(options.wal_dir).ok() ? datadir::place_in_member(options.data_dir, options.wal_dir)
                                                               : "";
}

Status check_target(io::Disk& disk, const RestoreOptions& options) {
  if (!is_empty_or_missing(disk, options.data_dir, options.wal_dir))
    return invalid_restore("data-dir \"" + options.data_dir + "\" not empty or could not be read");
  const bool is_data_dir = datadir::whole_path(options.wal_dir) == datadir::whole_path(options.data_dir);
  if (!is_empty_or_missing(disk, options.wal_dir, options.wal_dir) || (is_data_dir && disk.stat(options.wal_dir).ok()))
    return invalid_restore("wal-dir \"" + options.wal_dir + "\" exists");
  return {};
}

// Reports a phase as the percentages from `first` to `last` of the whole.
datadir::Progress phase_of(const datadir::Progress& whole, uint64_t first, uint64_t last) {
  if (!whole) return nullptr;
  return [&whole, first, last](uint64_t done, uint64_t total) {
    whole(total == 0 ? first : first + (last - first) * done / total, 100);
  };
}

// Checks the digest and the file format before any data is written.
Status check_file(io::Disk& disk, const RestoreOptions& options, const datadir::Progress& progress) {
  Result<std::unique_ptr<io::File>> file = datadir::open_locked(disk, options.snapshot_path, io::OpenMode::kRead, options.wait);
  if (!file.ok()) return file.status();
  const Result<uint64_t> size = (*file)->size();
  if (!size.ok()) return size.status();
  if (Status digest = datadir::check_digest(**file, *size, options.skip_hash_check, progress); !digest.ok()) return digest;
  return storage::bolt::Reader::open(std::move(*file)).status();
}

}  // namespace

Status restore_snapshot(io::Disk& disk, const RestoreOptions& options, const datadir::Progress& progress) {
  Result<NewCluster> cluster = plan_cluster(options);
  if (!cluster.ok()) return cluster.status();
  if (Status target = options.is_staged ? Status() : check_target(disk, options); !target.ok()) return target;
  const auto tell = [&](const char* what) {
    base::log::info(what, {{"path", options.snapshot_path},
                           {"wal-dir", options.wal_dir},
                           {"data-dir", options.data_dir},
                           {"snap-dir", cluster::Paths::in(options.data_dir).snap()},
                           {"initial-memory-map-size", options.initial_memory_map_bytes}});
  };
  tell("restoring snapshot");
  const uint64_t import_percent = !options.store_dir.empty() ? 0 : options.leaves_database ? 80 : 100;
  const datadir::Progress importing = phase_of(progress, 0, import_percent),
                          exporting = phase_of(progress, import_percent, 100);
  Unfinished unfinished(disk, options.exchange);
  std::optional<datadir::RestorePlaceholder> placeholder;
  if (options.exchange && !options.is_staged && unfinished.make_parents(options.data_dir).ok()) {
    placeholder.emplace(disk, options.data_dir);
  }
  if (options.store_dir.empty()) {
    if (Status checked = check_file(disk, options, importing); !checked.ok()) return checked;
  }

  const std::string member = io::join(options.data_dir, "member");
  Result<std::string> member_dir =
      options.is_staged ? unfinished.make_in_place(member + std::string(datadir::kUnfinishedSuffix)) : unfinished.make(member);
  if (!member_dir.ok()) return member_dir.status();
  const std::string place = place_of_log(disk, options);
  Result<std::string> wal_dir = *member_dir + "/" + place;
  if (place.empty()) {
    wal_dir = options.is_staged ? unfinished.make_in_place(io::join(options.wal_dir, kStagedLogName))
                                : unfinished.make(options.wal_dir);
  }
  if (!wal_dir.ok()) return wal_dir.status();
  std::string v2_json;
  const std::string store = cluster::Paths{*member_dir}.store();
  Status status = options.store_dir.empty() ? io::make_dirs(disk, store) : disk.rename(options.store_dir, store);
  if (status.ok())
    status = io::make_dirs(disk, cluster::Paths{*member_dir}.snap());  // makes the name of the store durable, too
  if (status.ok() && options.replaced) status = datadir::Markers(disk, *member_dir).set_replaced_clusters(*options.replaced);
  OldCluster old;
  if (status.ok()) status = write_store(disk, store, options, importing, *cluster, &old, &v2_json);
  // Above the snapshot's term, so that a member of Go etcd that has kept its old data is less likely to win an election.
  if (status.ok())
    status = write_log(disk, *wal_dir, cluster::Paths{*member_dir}.snap(), *cluster, old.term + 1, std::move(v2_json));
  if (status.ok() && options.leaves_database) status = write_database_if_room(disk, *member_dir, old, exporting);
  if (status.ok()) status = unfinished.finish();
  if (status.ok() && progress) progress(100, 100);
  if (status.ok()) tell("restored snapshot");
  return status;
}

bool has_several_members(const RestoreOptions& options) {
  const Result<net::UrlsMap> members = net::parse_urls_map(options.initial_cluster);
  return members.ok() && members->size() > 1;
}

}  // namespace recovery
