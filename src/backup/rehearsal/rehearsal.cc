#include "backup/rehearsal/rehearsal.h"

#include <sys/resource.h>

#include <algorithm>
#include <memory>

#include "auth/store.h"
#include "backup/rehearsal/copied_wal.h"
#include "backup/rehearsal/staged_member.h"
#include "backup/restore/log_suppressor.h"
#include "backup/restore/replay_member.h"
#include "base/bytes.h"
#include "cluster/v2_store.h"
#include "cluster/v2_store_json.h"
#include "datadir/snapshot_file.h"
#include "datadir/store_head.h"
#include "datadir/takeover/old_tools.h"
#include "datadir/takeover/peer_releases.h"
#include "discovery/bootstrap.h"
#include "io/tree.h"
#include "member/applier.h"
#include "member/entry_check.h"
#include "offline/stopped_member.h"
#include "raft.pb.h"
#include "rpc.pb.h"
#include "storage/backend.h"
#include "storage/bolt/database_engine.h"
#include "storage/bolt/reader.h"
#include "storage/keyspace.h"
#include "storage/memory_engine.h"
#include "storage/snap/snap.h"

namespace backup {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;

// An engine that cannot write ends the process, so the space is checked first.
constexpr uint64_t kScratchReserveBytes = 128u << 20;

struct CopiedSnapshot {
  std::unique_ptr<storage::bolt::DatabaseEngine> database;
  datadir::StoreHead head;
};

Result<CopiedSnapshot> read_snapshot(io::Disk& disk, const std::string& path, const datadir::Progress& progress) {
  const Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
  const Result<uint64_t> size = file.ok() ? (*file)->size() : file.status();
  if (!size.ok()) return size.status();
  // The database of a stopped member has no digest.
  if (Status intact = datadir::check_digest(**file, *size, !datadir::has_digest(*size), progress); !intact.ok()) {
    return intact.code() == Code::kDataLoss ? Status(Code::kDataLoss, "its SHA-256 digest does not match") : intact;
  }
  Result<std::unique_ptr<storage::bolt::DatabaseEngine>> database = storage::bolt::DatabaseEngine::open(disk, path);
  const Result<datadir::StoreHead> head = database.ok() ? datadir::read_store_head(**database) : database.status();
  if (!head.ok()) return head.status();
  return CopiedSnapshot{std::move(*database), *head};
}

// The request of an entry; kNone for a membership change, an empty entry or a v2 request.
wire::Op op_of(const storage::WalEntry& entry) {
  wire::InternalRequest request;
  const bool is_request = entry.type == storage::kEntryNormal && entry.data != nullptr && wire::parse(*entry.data, request);
  return is_request && request.has_header ? request.op : wire::Op::kNone;
}

bool is_legacy_request(const storage::WalEntry& entry) {
  return entry.type == storage::kEntryNormal && entry.data != nullptr && op_of(entry) == wire::Op::kNone;
}

raft::ConfChangeType conf_change_type(const storage::WalEntry& entry) {
  raftpb::ConfChange change;
  if (entry.data != nullptr) (void)change.ParseFromString(*entry.data);  // The replay reports a malformed one.
  return static_cast<raft::ConfChangeType>(change.type());
}

bool is_v2_write(const storage::WalEntry& entry) {
  if (!is_legacy_request(entry)) return false;
  const std::optional<member::LegacyRequest> request = member::parse_legacy_request(*entry.data);
  return request && !request->is_metadata() && (request->method == "PUT" || request->method == "POST");
}

// Whether the entry is of a kind that writes the row, and names it.
bool may_cause(const storage::WalEntry& entry, const RowDifference& difference) {
  const wire::Op op = op_of(entry);
  if (op == wire::Op::kNone || entry.data->find(difference.subject) == std::string::npos) return false;
  switch (difference.bucket) {
    case storage::Bucket::kKey:
      return !difference.subject.empty() && (op == wire::Op::kPut || op == wire::Op::kDeleteRange || op == wire::Op::kTxn);
    case storage::Bucket::kLease:
      return op == wire::Op::kLeaseGrant || op == wire::Op::kLeaseRevoke;
    case storage::Bucket::kAlarm:
      return op == wire::Op::kAlarm;
    default:
      return auth::Store::owns(op) && op != wire::Op::kAuthenticate;
  }
}

// Whether the entry is a transaction with a range, not nested, at a revision outside [oldest, newest].
bool reads_outside(const storage::WalEntry& entry, int64_t oldest, int64_t newest) {
  wire::InternalRequest request;
  etcdserverpb::TxnRequest txn;
  if (op_of(entry) != wire::Op::kTxn || !wire::parse(*entry.data, request) ||
      !txn.ParseFromArray(request.body.data(), static_cast<int>(request.body.size()))) {
    return false;
  }
  const auto is_outside = [&](const etcdserverpb::RequestOp& op) {
    const int64_t revision = op.request_range().revision();
    return revision != 0 && (revision < oldest || revision > newest);
  };
  return std::ranges::any_of(txn.success(), is_outside) || std::ranges::any_of(txn.failure(), is_outside);
}

std::string hash_difference(const mvcc::KeyHash& replayed, const mvcc::KeyHash& go) {
  if (replayed.hash != go.hash) return "the hashes of the keys differ";
  const auto text = [](const mvcc::KeyHash& one) {
    return "revision " + std::to_string(one.revision) + ", compacted at " + std::to_string(one.compact_revision);
  };
  return "Go etcd is at " + text(go) + ", and the replay at " + text(replayed);
}

uint64_t peak_memory_bytes() {
  rusage usage{};
  (void)::getrusage(RUSAGE_SELF, &usage);
  return static_cast<uint64_t>(usage.ru_maxrss) * 1024;
}

class Rehearser {
 public:
  Rehearser(io::Disk& disk, const base::Clock& clock, const RehearsalInputs& inputs, const RehearsalProgress& progress)
      : disk_(disk), clock_(clock), inputs_(inputs), progress_(progress) {}

  Result<Rehearsal> run() {
    for (const auto step : {&Rehearser::open_snapshots, &Rehearser::check_wal, &Rehearser::read_cluster,
                            &Rehearser::count_v2_keys, &Rehearser::take_over, &Rehearser::replay, &Rehearser::compare,
                            &Rehearser::find_differing_entry, &Rehearser::find_ambiguous_entry, &Rehearser::stage}) {
      const Status done = (this->*step)();
      if (done.ok()) continue;
      if (member_ != nullptr) member_->close();
      return done;
    }
    return std::move(result_);
  }

 private:
  Status open_snapshots() {
    for (const auto& [path, snapshot] :
         {std::pair(inputs_.first_snapshot, &first_), std::pair(inputs_.later_snapshot, &later_)}) {
      Result<CopiedSnapshot> read =
          read_snapshot(disk_, path, [this](uint64_t done, uint64_t total) { progress_("checking a snapshot", done, total); });
      if (!read.ok()) {
        return Status(read.status().code(), "cannot read the snapshot " + path + " (" + std::string(read.status().text()) +
                                                "); copy it again, or save a new one with `etcdctl snapshot save`");
      }
      // A database that 3.4 has restored or served may have the term of a later release.
      const bool is_3_4 = datadir::is_before_version(read->head, 5) && !datadir::is_before_version(read->head, 1);
      if (read->head.term == base::Term(0) || is_3_4) {
        return Status(Code::kFailedPrecondition, path +
                                                     " was not written by etcd 3.5 or later; older releases cannot share a " +
                                                     "cluster with this program, so upgrade them or switch with a full stop");
      }
      *snapshot = std::move(*read);
    }
    result_.first_index = first_.head.index;
    result_.later_index = later_.head.index;
    if (result_.first_index < result_.later_index) return datadir::check_versions(later_.head);
    return Status(Code::kInvalidArgument, result_.first_index == result_.later_index
                                              ? "nothing was written between the two snapshots; save the second one later"
                                              : "the first snapshot is newer than the second; give the older one first");
  }

  Result<base::NodeId> read_wal(std::string_view activity, Index after, Index last, const VisitEntry& visit) {
    return read_copied_wal(disk_, wal_dir_, after, last, [&](const storage::WalEntry& entry) {
      visit(entry);
      progress_(activity, entry.index - after, last - after);
    });
  }

  Status check_wal() {
    Result<std::string> dir = find_wal_dir(disk_, inputs_.wal);
    if (!dir.ok()) return dir.status();
    wal_dir_ = std::move(*dir);
    base::Term last_term;
    const Result<base::NodeId> writer =
        read_wal("checking the WAL", result_.first_index, result_.later_index, [&](const storage::WalEntry& entry) {
          last_term = entry.term;
          entry_bytes_ += entry.data != nullptr ? entry.data->size() : 0;
          result_.v2_writes += is_v2_write(entry) ? 1 : 0;
        });
    if (!writer.ok()) return writer.status();
    self_ = *writer;
    // etcd 3.5 runs without member rows after a backup by etcdctl 3.4.
    const bool has_rows = !first_.head.members.empty();
    const auto knows = [](const datadir::StoreHead& head, base::NodeId id) {
      return head.members.contains(id) || head.removed.contains(id);
    };
    if (has_rows && std::ranges::none_of(first_.head.members, [&](base::NodeId id) { return knows(later_.head, id); })) {
      return Status(Code::kInvalidArgument, "the two snapshots have no member in common; save both from one cluster");
    }
    if ((!has_rows || knows(later_.head, *writer)) && last_term == later_.head.term) return {};
    return Status(Code::kInvalidArgument, "the WAL files in " + wal_dir_ + ", of member " + base::hex(writer->value()) +
                                              ", do not lead to the later snapshot; copy those of a member of the same " +
                                              "cluster, after saving that snapshot");
  }

  Status read_cluster() {
    for (const CopiedSnapshot* snapshot : {&first_, &later_}) {
      const Result<cluster::ClusterUse> use = datadir::read_cluster_use(storage::Backend(*snapshot->database));
      if (!use.ok()) return use.status();
      result_.use.auth |= use->auth;
      result_.use.alarm = use->alarm;
    }
    storage::Backend rows(*later_.database);
    const auto on_alarm = [this](std::string_view row, std::string_view) {
      etcdserverpb::AlarmMember alarm;
      result_.corrupt_alarm |= alarm.ParseFromString(std::string(row)) && alarm.alarm() == etcdserverpb::CORRUPT;
    };
    if (Status read = storage::for_each_row(rows, storage::Bucket::kAlarm, on_alarm); !read.ok()) return read;
    cluster::Membership membership(rows, base::kNoNode, 0, 0);
    if (Status recovered = membership.recover(); !recovered.ok()) return recovered;
    for (const auto& [id, member] : membership.members()) result_.members.push_back(member);
    result_.cluster_version = membership.cluster_version();
    return {};
  }

  // Snapshots do not hold the v2 keys. They follow from the newest .snap file, if any, and the entries after it. If the WAL
  // does not reach back that far, their number stays unknown unless the file has some.
  Status count_v2_keys() {
    storage::MemoryEngine engine;
    storage::Backend rows(engine);
    cluster::Membership membership(rows, base::kNoNode, 0, 0);
    membership.set_cluster_version(result_.cluster_version);
    cluster::V2Store keys(rows);
    const Result<Index> loaded = load_v2_keys(keys);
    if (!loaded.ok()) return loaded.status();
    const auto apply = [&](const storage::WalEntry& entry) {
      if (entry.type == storage::kEntryConfChange) keys.count_conf_change(conf_change_type(entry));
      if (is_legacy_request(entry)) (void)keys.apply_legacy(*entry.data, membership);
    };
    const bool is_current = *loaded >= result_.later_index || read_wal("counting", *loaded, result_.later_index, apply).ok();
    if (!is_current && !keys.has_keys()) return {};
    const std::string prefix = std::string(cluster::V2Store::kRowPrefix) + "node/";
    result_.v2_keys = 0;
    return storage::for_each_row(rows, storage::Bucket::kMeta, [&](std::string_view key, std::string_view) {
      *result_.v2_keys += key.starts_with(prefix) ? 1 : 0;
    });
  }

  // Loads the newest .snap file that was copied with the WAL. Returns its index, or 0 if there is none.
  Result<Index> load_v2_keys(cluster::V2Store& keys) {
    for (const std::string& dir : {wal_dir_ + "/../snap", wal_dir_}) {
      Result<std::vector<std::string>> names = disk_.list(dir);
      if (!names.ok()) continue;
      std::erase_if(*names, [](const std::string& name) { return !name.ends_with(".snap"); });
      if (names->empty()) continue;
      const std::string path = io::join(dir, names->back());
      const Result<std::string> bytes = io::read_file(disk_, path, storage::kSnapFileBytesMax);
      const Result<storage::SnapFile> file = bytes.ok() ? storage::decode_snap(*bytes) : bytes.status();
      if (file.ok() && file->data.empty()) continue;
      Result<cluster::V2Snapshot> v2 = file.ok() ? cluster::parse_v2_store_json(file->data) : file.status();
      if (!v2.ok()) {
        return Status(v2.status().code(), "cannot read " + path + " (" + std::string(v2.status().text()) + "); copy it again");
      }
      keys.load_legacy(std::move(v2->nodes), v2->index, v2->had_writes);
      return file->index;
    }
    return Index(0);
  }

  Status take_over() {
    const uint64_t needed = first_.database->size_bytes() + entry_bytes_ + kScratchReserveBytes;
    if (const Result<uint64_t> free = disk_.free_bytes(inputs_.scratch); free.ok() && *free < needed) {
      return Status(Code::kResourceExhausted, "the rehearsal needs " + std::to_string(needed / 1'000'000) + " MB of space in " +
                                                  io::parent(inputs_.scratch) + "; set TMPDIR to a folder that has it");
    }
    progress_("importing", 0, 0);
    const base::Instant began = clock_.now();
    Result<std::unique_ptr<io::File>> file = disk_.open(inputs_.first_snapshot, io::OpenMode::kRead);
    if (!file.ok()) return file.status();
    const Result<std::unique_ptr<storage::bolt::Reader>> rows = storage::bolt::Reader::open(std::move(*file));
    if (!rows.ok()) return rows.status();
    uint64_t bytes_read = 0;
    (*rows)->visit_pages([&](std::string_view, const storage::bolt::Reader::PageUse& use) {
      bytes_read += (1 + use.overflow_pages) * (*rows)->page_bytes();
      progress_("importing", std::min(bytes_read, (*rows)->size_bytes()), (*rows)->size_bytes());
    });
    Header copy;
    copy.last = first_.head.index;
    copy.last_term = first_.head.term;
    Result<std::unique_ptr<ReplayMember>> opened = ReplayMember::open(inputs_.scratch, **rows, copy);
    if (!opened.ok()) return opened.status();
    member_ = std::move(*opened);
    // A real takeover syncs too. Only the time matters here, and the engine may remove a file meanwhile.
    (void)io::sync_tree(disk_, inputs_.scratch);
    result_.takeover_time = clock_.now() - began;
    result_.store_bytes = member_->store_bytes();
    result_.peak_memory_bytes = peak_memory_bytes();
    result_.first_revision = member_->revision();
    return {};
  }

  Status replay() {
    const Result<base::NodeId> read =
        read_wal("replaying", result_.first_index, result_.later_index, [this](const storage::WalEntry& entry) {
          member_->apply({static_cast<raft::EntryType>(entry.type), entry.term, entry.index, entry.data});
          entry_of_revision_.resize(static_cast<size_t>(member_->revision() - result_.first_revision), entry.index);
        });
    if (!read.ok()) return read.status();
    Status compacted = member_->finish_compactions();
    std::exchange(member_, nullptr)->close();
    return compacted;
  }

  Status compare() {
    const auto no_wait = [] { return false; };
    progress_("comparing", 0, 3);
    const Result<std::unique_ptr<offline::StoppedMember>> store = offline::StoppedMember::open(disk_, inputs_.scratch, no_wait);
    const Result<mvcc::KeyHash> replayed = store.ok() ? (*store)->hash(0) : store.status();
    if (!replayed.ok()) return replayed.status();
    progress_("comparing", 1, 3);
    const Result<mvcc::KeyHash> go = offline::hash_of_file(disk_, inputs_.later_snapshot, 0, no_wait);
    if (!go.ok()) return go.status();
    progress_("comparing", 2, 3);
    Result<StoreComparison> comparison = compare_stores((*store)->engine(), *later_.database);
    if (!comparison.ok()) return comparison.status();
    result_.replayed_hash = *replayed;
    result_.go_hash = *go;
    result_.comparison = std::move(*comparison);
    if (*replayed != *go) result_.difference = hash_difference(*replayed, *go);
    if (result_.comparison.difference) result_.difference = result_.comparison.difference->text;
    return {};
  }

  // The entry that made the replay reach this revision, or the nearest end of the replay.
  Index entry_of(int64_t revision) const {
    if (revision <= result_.first_revision) return result_.first_index;
    const auto position = static_cast<size_t>(revision - result_.first_revision - 1);
    return position < entry_of_revision_.size() ? entry_of_revision_[position] : result_.later_index;
  }

  // Go etcd may have written a revision for an entry that had no effect in the replay:
  //
  //   entry      7       8       9
  //   Go etcd    put a   put b   put c      revision 5 is b, of entry 8
  //   replay     put a   -       put c      revision 5 is c, of entry 9
  //
  // So the search begins after the entry of the last equal revision, and ends with the entry of the differing one.
  Status find_differing_entry() {
    if (!result_.comparison.difference) return {};
    const RowDifference& difference = *result_.comparison.difference;
    const bool is_key = difference.bucket == storage::Bucket::kKey;
    const Index after = is_key ? entry_of(difference.revision - 1) : result_.first_index;
    const Index last = is_key ? entry_of(difference.revision) : result_.later_index;
    if (after == last) return {};
    const auto visit = [&](const storage::WalEntry& entry) {
      if (result_.differing_entry > Index(0) || !(may_cause(entry, difference) || (is_key && entry.index == last))) return;
      result_.differing_entry = entry.index;
      result_.differing_request = member::op_name(op_of(entry));
    };
    return read_wal("searching", after, last, visit).status();
  }

  // Such a transaction shifts all later revisions, so it explains any difference in the keys from its own revision on.
  Status find_ambiguous_entry() {
    const std::optional<RowDifference>& row = result_.comparison.difference;
    const std::optional<discovery::MinorVersion> version = discovery::parse_minor_version(result_.cluster_version);
    if (!result_.difference || (row && row->bucket != storage::Bucket::kKey)) return {};
    if (!version || *version >= discovery::MinorVersion{3, 7}) return {};
    const Index last = row ? entry_of(row->revision) : result_.later_index;
    if (last == result_.first_index) return {};
    const auto visit = [&](const storage::WalEntry& entry) {
      const auto made = std::ranges::lower_bound(entry_of_revision_, entry.index);
      if (result_.ambiguous_entry > Index(0) || made == entry_of_revision_.end() || *made != entry.index) return;
      const int64_t before = result_.first_revision + (made - entry_of_revision_.begin());
      if (reads_outside(entry, result_.comparison.compact_revision, before)) result_.ambiguous_entry = entry.index;
    };
    return read_wal("searching", result_.first_index, last, visit).status();
  }

  Status stage() {
    progress_("staging", 0, 0);
    const std::string dir = io::join(inputs_.scratch, "staged");
    const Status staged = stage_member(disk_, wal_dir_, inputs_.later_snapshot, later_.head, self_, dir);
    if (staged.ok()) result_.staged_dir = dir;
    if (staged.code() != Code::kNotFound) return staged;
    result_.not_staged = staged.text();
    return {};
  }

  io::Disk& disk_;
  const base::Clock& clock_;
  const RehearsalInputs& inputs_;
  const RehearsalProgress& progress_;
  CopiedSnapshot first_, later_;
  std::string wal_dir_;
  base::NodeId self_;  // whose log that is
  uint64_t entry_bytes_ = 0;
  std::unique_ptr<ReplayMember> member_;
  std::vector<Index> entry_of_revision_;  // from first_revision + 1 on
  Rehearsal result_;
};

}  // namespace

Result<Rehearsal> rehearse(io::Disk& disk, const base::Clock& clock, const RehearsalInputs& inputs,
                           const RehearsalProgress& progress) {
  const LogSuppressor suppressor;
  return Rehearser(disk, clock, inputs, progress).run();
}

}  // namespace backup
