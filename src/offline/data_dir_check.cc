#include "offline/data_dir_check.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <memory>
#include <optional>

#include "base/bytes.h"
#include "cluster/conf_state_json.h"
#include "cluster/membership.h"
#include "cluster/paths.h"
#include "datadir/found_store.h"
#include "datadir/index/saved_index.h"
#include "datadir/locked_file.h"
#include "datadir/proof/log_match.h"
#include "datadir/received_database.h"
#include "datadir/repair/reached_index.h"
#include "datadir/repair/store_finding.h"
#include "datadir/upgrade.h"
#include "etcdserver.pb.h"
#include "io/overlay_disk.h"
#include "mvcc/index/index_compare.h"
#include "mvcc/revision.h"
#include "storage/backend.h"
#include "storage/bolt/database_engine.h"
#include "storage/damage.h"
#include "storage/keyspace.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/leveldb/leveldb_log.h"
#include "storage/leveldb/leveldb_table.h"
#include "storage/leveldb/seal.h"
#include "storage/snap/snap.h"
#include "storage/wal/wal.h"
#include "wire/codec.h"

namespace offline {
namespace {

using base::Code;
using base::Index;
using base::NodeId;
using base::Result;
using base::Status;
using storage::Bucket;

std::string number(uint64_t value) { return std::to_string(value); }

std::string hex_text(std::string_view bytes) { return base::hex_bytes(bytes.substr(0, 64)); }

class Check {
 public:
  Check(io::Disk& disk, std::string data_dir, std::string wal_dir, const datadir::Progress& progress)
      : disk_(disk),
        overlay_(disk),
        progress_(progress),
        member_dir_(cluster::Paths::in(data_dir).member),
        wal_dir_(std::move(wal_dir)) {
    if (wal_dir_.empty()) wal_dir_ = cluster::Paths{member_dir_}.default_wal();
  }

  Result<DataDirReport> run(const std::function<bool()>& wait) {
    if (Status known = storage::check_store_format(disk_, store_dir()); !known.ok()) return known;
    if (Status locked = lock_directory(wait); !locked.ok()) return locked;
    check_log();
    check_tables();
    check_store();
    check_snapshot_files();
    return std::move(report_);
  }

 private:
  void fact(std::string text) { report_.facts.push_back(std::move(text)); }
  // The store is read twice: its tables, then its rows.
  void report_progress(uint64_t bytes_read) const {
    if (progress_) progress_(std::min(bytes_read, 2 * store_bytes_), 2 * store_bytes_);
  }
  void problem(std::string text) {
    if (report_.problems.size() < kProblemsMax) report_.problems.push_back(std::move(text));
  }
  std::string store_dir() const { return cluster::Paths{member_dir_}.store(); }
  std::string snap_dir() const { return cluster::Paths{member_dir_}.snap(); }
  std::string store_path() const { return ours_ ? store_dir() : cluster::Paths{member_dir_}.database(); }

  // Chooses the store as a start does, and keeps servers out: by our store's LOCK file, or Go etcd's database and newest WAL
  // segment. The locks are shared, so that they work on a read-only file system.
  Status lock_directory(const std::function<bool()>& wait) {
    Result<std::unique_ptr<io::File>> lock = datadir::lock_store_for_reading(disk_, store_dir(), wait);
    if (!lock.ok()) return lock.status();
    lock_ = std::move(*lock);
    io::OverlayDisk unchanged(disk_);
    const cluster::Config config = datadir::config_of_directory(io::parent(member_dir_), wal_dir_);
    const Status upgraded = datadir::upgrade_directory(unchanged, config, wait);
    Result<datadir::FoundStore> found = upgraded.ok() ? datadir::find_store(unchanged, config, wait) : upgraded;
    if (!found.ok() && !storage::is_unreadable(found.status())) return found.status();
    // A damaged store of ours is the one to check.
    const bool is_database = found.ok() && found->kind == datadir::FoundStore::Kind::kDatabase && !found->is_store_damaged;
    ours_ = !is_database && disk_.stat(store_dir()).ok();
    if (ours_) return {};
    if (Status present = disk_.stat(store_path()).status(); !present.ok()) return present;
    if (found.ok()) database_lock_ = std::move(found->lock);
    Result<std::vector<std::string>> names = disk_.list(wal_dir_);
    if (!names.ok()) return names.status();
    std::erase_if(*names, [](const std::string& name) { return !name.ends_with(".wal"); });
    if (names->empty()) return {};
    lock = datadir::open_locked(disk_, io::join(wal_dir_, names->back()), io::OpenMode::kRead, wait);
    if (!lock.ok()) return lock.status().code() == Code::kNotFound ? Status() : lock.status();
    lock_ = std::move(*lock);
    return {};
  }

  void check_log() {
    Result<std::vector<storage::WalSnapshot>> snapshots = storage::Wal::valid_snapshots(disk_, wal_dir_);
    if (!snapshots.ok()) return problem(std::string(snapshots.status().text()));
    if (!snapshots->empty()) snapshot_ = snapshots->back();
    auto opened = storage::Wal::open(overlay_, wal_dir_, snapshot_.index, snapshot_.term);
    if (!opened.ok()) return problem(std::string(opened.status().text()));
    log_ = std::move(opened->second);
    if (ours_ && log_->is_shortened) {
      problem("the last file of the log in " + wal_dir_ + " ends in the middle of a record: it was cut short");
    }
    last_index_ = log_->entries.empty() ? snapshot_.index : log_->entries.back().index;
    const Index reached = ours_ ? datadir::index_behind_damage(disk_, store_dir()) : Index(0);
    if (const Status whole = datadir::check_log_reaches(reached, last_index_, wal_dir_); !whole.ok()) {
      problem(datadir::cause_of(whole));
    }
    etcdserverpb::Metadata metadata;
    if (!metadata.ParseFromString(log_->metadata) || metadata.nodeid() == 0) {
      problem("the metadata record in " + wal_dir_ + " does not name a member");
    }
    self_ = NodeId(metadata.nodeid());
    cluster_id_ = metadata.clusterid();
    fact("log " + wal_dir_ + ": snapshot " + number(snapshot_.index.value()) + ", last entry " + number(last_index_.value()) +
         ", commit " + number(log_->state.commit.value()) +
         (log_->cut_bytes > 0 ? ", " + number(log_->cut_bytes) + " bytes of a torn record at the end" : ""));
  }

  void check_tables() {
    if (!ours_) return;
    Result<std::vector<std::string>> names = disk_.list(store_dir());
    if (!names.ok()) return problem(std::string(names.status().text()));
    std::erase_if(*names, [](const std::string& name) { return !name.ends_with(".ldb") && !name.ends_with(".sst"); });
    const auto size_of = [&](const std::string& name) {
      const Result<io::FileInfo> info = disk_.stat(io::join(store_dir(), name));
      return info.ok() ? info->size_bytes : 0;
    };
    for (const std::string& name : *names) store_bytes_ += size_of(name);
    uint64_t rows = 0, files = 0, bytes = 0;
    for (const std::string& name : *names) {
      report_progress(bytes += size_of(name));
      Result<uint64_t> checked = storage::check_table(disk_, io::join(store_dir(), name));
      if (!checked.ok()) problem(std::string(checked.status().text()));
      if (checked.ok()) rows += *checked;
      ++files;
    }
    fact("tables in " + store_dir() + ": " + number(files) + " with " + number(rows) + " rows");
  }

  Status open_engine() {
    if (!ours_) {
      Result<std::unique_ptr<storage::bolt::DatabaseEngine>> database =
          storage::bolt::DatabaseEngine::open(disk_, store_path());
      if (!database.ok()) {
        return database.status().with_context(store_path());
      }
      engine_ = std::move(*database);
      store_bytes_ = engine_->size_bytes();
      return {};
    }
    Result<std::unique_ptr<storage::LevelDbEngine>> engine = storage::LevelDbEngine::open(overlay_, store_dir());
    if (!engine.ok()) return engine.status();
    for (const std::string& damage : (*engine)->check_value_files()) problem(damage);
    engine_ = std::move(*engine);
    return {};
  }

  void check_store() {
    if (Status opened = open_engine(); !opened.ok()) return problem(std::string(opened.text()));
    storage::Backend backend(*engine_);
    if (Status rows = check_rows(backend); !rows.ok()) return problem(std::string(rows.text()));
    const std::shared_ptr<const storage::View> view = backend.view();
    if (const Result<std::unique_ptr<mvcc::StoreImage>> read = mvcc::StoreImage::read(*view); !read.ok()) {
      problem(store_path() + ": " + std::string(read.status().text()));
    } else {
      const mvcc::StoreImage& image = **read;
      fact("keys: " + number(rows_) + " rows, revision " + std::to_string(std::max(image.newest, image.compact_revision())) +
           ", compacted " + std::to_string(image.compact_revision()));
      if (ours_) check_saved_index(*view, image);
    }
    check_position(backend);
    check_members(backend);
  }

  // Loads the saved index as a start would and compares it with the index built from the rows.
  void check_saved_index(const storage::View& view, const mvcc::StoreImage& from_rows) {
    std::string row;
    const Result<bool> sealed = engine_->get(storage::kSealKey, &row);
    if (!sealed.ok()) return problem(std::string(sealed.status().text()));
    const std::vector<datadir::IndexFile> files = datadir::parse_index_seal(*sealed ? row : std::string());
    const std::string name = "saved index in " + member_dir_;
    if (files.empty()) return fact(name + ": none");
    const datadir::SavedIndex saved = datadir::load_saved_index(view, disk_, member_dir_, files);
    for (const Status& damage : saved.damage) {
      problem(std::string(damage.text()) + "; no data is lost, the next start reads these keys from the store");
    }
    if (saved.image == nullptr) return fact(name + ": not usable; the next start reads all keys");
    const Status same = mvcc::compare_images(*saved.image, from_rows);
    if (same.ok()) return fact(name + ": " + number(saved.files.size()) + " files, equal to the rows");
    problem(name + " differs from the rows: " + std::string(same.text()) + "; remove " + member_dir_ + "/" +
            std::string(datadir::kIndexFilePrefix) + "* and compare this member with the others (etcdctl endpoint hashkv)");
  }

  // The last seen state of a key. Two 64-bit hashes stand in for the key, to save memory.
  struct Generation {
    int64_t create_revision = 0, version = 0;
    bool live = false;
  };
  using KeyName = std::pair<uint64_t, uint64_t>;

  Status check_rows(storage::Backend& backend) {
    int64_t compacted = 0;
    for (const char* mark : {"scheduledCompactRev", "finishedCompactRev"}) {
      Result<std::optional<std::string>> row = storage::read_row(backend, Bucket::kMeta, mark);
      if (!row.ok()) return row.status();
      if (row->has_value() && (*row)->size() >= 8) {
        compacted = std::max(compacted, static_cast<int64_t>(base::load_be64((*row)->data())));
      }
    }
    const std::shared_ptr<const storage::View> view = backend.view();
    const std::unique_ptr<storage::EngineIterator> row = view->iterate();
    absl::flat_hash_map<KeyName, Generation> keys;
    uint64_t bytes = store_bytes_;
    for (row->seek(std::string(1, '\0')); row->valid(); row->next()) {
      report_progress(bytes += row->key().size() + row->value().size());
      const bool known = std::any_of(std::begin(storage::kBuckets), std::end(storage::kBuckets),
                                     [&](Bucket bucket) { return row->key()[0] == static_cast<char>(bucket); });
      if (!known) problem(store_path() + ": a row of no bucket: " + hex_text(row->key()));
      if (row->key()[0] == static_cast<char>(Bucket::kKey)) check_version(row->key(), row->value(), compacted, keys);
    }
    return row->status();
  }

  void check_version(std::string_view row_key, std::string_view value, int64_t compacted,
                     absl::flat_hash_map<KeyName, Generation>& keys) {
    ++rows_;
    const std::optional<mvcc::ParsedRowKey> parsed = mvcc::parse_row_key(row_key);
    wire::KeyValue pair;
    const std::string where =
        store_path() + ": the row of revision " +
        (parsed ? std::to_string(parsed->revision.main) + "/" + std::to_string(parsed->revision.sub) : hex_text(row_key));
    if (!parsed) return problem(where + " has no revision for a key");
    if (!wire::parse(value, pair)) return problem(where + " is not a KeyValue");
    if (value.empty()) return;  // placeholder written by a restore that bumped the revision
    const KeyName name(absl::HashOf(1, pair.key), absl::HashOf(2, pair.key));
    Generation& before = keys[name];
    if (parsed->tombstone) {
      before.live = false;
      before.version = 0;
      return;
    }
    if (pair.mod_revision != parsed->revision.main) problem(where + " says revision " + std::to_string(pair.mod_revision));
    if (pair.version < 1 || pair.create_revision > pair.mod_revision ||
        (pair.version == 1) != (pair.create_revision == pair.mod_revision)) {
      problem(where + " has create revision " + std::to_string(pair.create_revision) + " and version " +
              std::to_string(pair.version));
    } else if (before.live) {
      if (pair.version != before.version + 1 || pair.create_revision != before.create_revision) {
        problem(where + " does not follow the one before it: version " + std::to_string(pair.version) + " after " +
                std::to_string(before.version));
      }
    } else if (pair.version != 1 && parsed->revision.main > compacted) {
      problem(where + " has version " + std::to_string(pair.version) + ", and those before it are missing");
    }
    before = {pair.create_revision, pair.version, true};
  }

  static Result<uint64_t> meta_number(storage::Backend& backend, const char* name) {
    Result<std::optional<std::string>> row = storage::read_row(backend, Bucket::kMeta, name);
    if (!row.ok()) return row.status();
    if (!row->has_value()) return uint64_t{0};
    if ((*row)->size() != 8) return Status(Code::kDataLoss, std::string("row ") + name + " of bucket meta is damaged");
    return base::load_be64((*row)->data());
  }

  // Checks the store's applied index and term against the log.
  void check_position(storage::Backend& backend) {
    Result<uint64_t> index = meta_number(backend, "consistent_index");
    Result<uint64_t> term = meta_number(backend, "term");
    for (const Result<uint64_t>* row : {&index, &term}) {
      if (!row->ok()) problem(store_path() + ": " + std::string(row->status().text()));
    }
    if (!index.ok() || !term.ok() || !log_.has_value()) return;
    fact("store " + store_path() + ": consistent index " + number(*index) + ", term " + number(*term));
    const Result<uint64_t> installing = meta_number(backend, std::string(datadir::kInstallingRow).c_str());
    const std::string received = datadir::received_database_path(snap_dir(), Index(installing.ok() ? *installing : 0));
    Result<bool> there = io::exists(disk_, received);
    if (there.ok() && !*there) there = io::exists(disk_, received + std::string(datadir::kConsumedSuffix));
    if (installing.ok() && *installing > 0 && there.ok() && !*there) {
      problem(store_path() + ": a snapshot installation is unfinished and " + received + " is missing");
    }
    if (*index < snapshot_.index.value()) {
      problem("the store of " + member_dir_ + " ends at entry " + number(*index) + ", before the snapshot of the log at " +
              number(snapshot_.index.value()));
    } else if (*index > last_index_.value()) {
      problem("the store of " + member_dir_ + " holds entry " + number(*index) + " but the log ends at " +
              number(last_index_.value()));
    } else if (*term > 0 && *index > 0 && ours_) {  // The plan of the start judges Go etcd's term and members.
      const bool in_log = *index > snapshot_.index.value();
      const base::Term logged = in_log ? log_->entries[*index - snapshot_.index.value() - 1].term : snapshot_.term;
      if (logged.value() != *term) {
        problem("the store of " + member_dir_ + " names term " + number(*term) + " for entry " + number(*index) +
                ", the log term " + number(logged.value()));
      } else if (const Result<datadir::StoreHead> head = datadir::read_store_head(*engine_); head.ok() && head->last_request) {
        const Result<datadir::RequestInLog> request =
            datadir::find_request(disk_, wal_dir_, *log_, *head->last_request, head->index);
        if (!request.ok()) {
          problem(std::string(request.status().text()));
        } else if (*request == datadir::RequestInLog::kOther) {
          problem("the store of " + member_dir_ + " has applied other requests than the log has up to entry " + number(*index));
        }
      }
    }
  }

  void check_members(storage::Backend& backend) {
    cluster::Membership membership(backend, self_, cluster_id_, 0);
    if (Status read = membership.recover(); !read.ok()) return problem(store_path() + ": " + std::string(read.text()));
    fact("members: " + number(membership.members().size()) + ", removed " + number(membership.removed().size()));
    if (membership.members().empty()) return;  // the bootstrap entries may not be applied yet
    if (ours_ && log_.has_value() && membership.find(self_) == nullptr && !membership.is_removed(self_)) {
      problem(store_path() + ": member " + base::hex(self_.value()) + ", whose log this is, is not in the store");
    }
    Result<std::optional<std::string>> row = storage::read_row(backend, Bucket::kMeta, "confState");
    if (!row.ok()) return problem(std::string(row.status().text()));
    if (!row->has_value() || !ours_) return;  // Go etcd's confState may lag
    Result<raft::ConfState> state = cluster::parse_conf_state(**row);
    if (!state.ok()) return problem(store_path() + ": " + std::string(state.status().text()));
    bool matches_members = state->voters.size() + state->learners.size() == membership.members().size();
    for (const auto* ids : {&state->voters, &state->learners}) {
      for (const NodeId id : *ids) {
        const cluster::Member* member = membership.find(id);
        matches_members = matches_members && member != nullptr;
        if (member == nullptr || member->is_learner == (ids == &state->learners)) continue;
        problem(store_path() + ": confState and members disagree whether " + base::hex(id.value()) + " is a learner");
      }
    }
    // Go's etcdutl leaves this state behind when it restores a snapshot.
    if (!matches_members) fact("confState belongs to another cluster; the member list is used instead");
  }

  void check_snapshot_files() {
    Result<std::vector<std::string>> names = disk_.list(snap_dir());
    if (!names.ok()) {
      if (names.status().code() != Code::kNotFound) problem(std::string(names.status().text()));
      return;
    }
    size_t files = 0, databases = 0;
    for (const std::string& name : *names) {
      const std::string path = io::join(snap_dir(), name);
      if (name.ends_with(".snap")) {
        ++files;
        Result<std::string> bytes = io::read_file(disk_, path, storage::kSnapFileBytesMax);
        const Status read = bytes.ok() ? storage::decode_snap(*bytes).status() : bytes.status();
        if (!read.ok()) problem(path + " at offset 0: " + std::string(read.text()));
      } else if (name.ends_with(".snap.db")) {
        ++databases;
        const Status read = storage::bolt::DatabaseEngine::open(disk_, path).status();
        if (!read.ok()) problem(path + ": " + std::string(read.text()));
      }
    }
    fact("snapshot files in " + snap_dir() + ": " + number(files) + ", received databases: " + number(databases));
  }

  io::Disk& disk_;
  io::OverlayDisk overlay_;
  const datadir::Progress& progress_;
  uint64_t store_bytes_ = 0;
  const std::string member_dir_;
  std::string wal_dir_;
  bool ours_ = true;
  std::unique_ptr<io::File> lock_, database_lock_;
  storage::WalSnapshot snapshot_;
  std::optional<storage::WalContents> log_;
  Index last_index_;
  NodeId self_;
  uint64_t cluster_id_ = 0;
  std::unique_ptr<storage::Engine> engine_;
  uint64_t rows_ = 0;
  DataDirReport report_;
};

}  // namespace

Result<DataDirReport> check_data_dir(io::Disk& disk, const std::string& data_dir, const std::string& wal_dir,
                                     const std::function<bool()>& wait, const datadir::Progress& progress) {
  return Check(disk, data_dir, wal_dir, progress).run(wait);
}

}  // namespace offline
