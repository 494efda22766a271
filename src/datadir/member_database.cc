#include "datadir/member_database.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/log.h"
#include "datadir/received_database.h"
#include "datadir/verdict.h"
#include "storage/bolt/database_engine.h"
#include "storage/bolt/format.h"
#include "storage/bolt/reader.h"
#include "storage/wal/wal.h"

namespace datadir {
namespace {

using base::Result;
using base::Status;

Result<StoreHead> head_of_database(io::Disk& disk, const std::string& path) {
  const auto engine = storage::bolt::DatabaseEngine::open_unchecked(disk, path);
  return engine.ok() ? read_store_head(**engine) : engine.status().with_context("cannot take over " + path);
}

uint64_t meta_offset(size_t page) { return page * storage::bolt::kWritePageBytes + storage::bolt::kPageHeaderBytes; }

// "INDEX-HASH". The hash covers bbolt's two metas, which count the commits, but no keys: a copy with a damaged key must not
// pass for the work of Go etcd and be imported.
Result<std::string> database_identity(io::Disk& disk, const std::string& path) {
  namespace bolt = storage::bolt;
  const Result<StoreHead> head = head_of_database(disk, path);
  if (!head.ok()) return head.status();
  const Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
  if (!file.ok()) return file.status();
  std::string facts(2 * bolt::kMetaBytes, '\0');
  for (const size_t page : {0u, 1u}) {
    const Result<size_t> read = (*file)->read_at(meta_offset(page), &facts[page * bolt::kMetaBytes], bolt::kMetaBytes);
    if (!read.ok()) return read.status();
  }
  base::append_be64(facts, head->term.value());
  for (const base::NodeId id : head->members) base::append_be64(facts, id.value());
  return base::hex(head->index.value()) + "-" + base::hex(bolt::fnv1a(facts));
}

// 0 if the file is missing or unreadable.
uint64_t txid_of_database(io::Disk& disk, const std::string& path) {
  const auto reader = storage::bolt::Reader::open(disk, path);
  return reader.ok() ? (*reader)->txid() : 0;
}

// Durably raises the transaction ids of a file from our writer above `txid`.
Status raise_txids_above(io::Disk& disk, const std::string& path, uint64_t txid) {
  namespace bolt = storage::bolt;
  const Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kReadWrite);
  if (!file.ok()) return file.status();
  for (const size_t page : {0u, 1u}) {
    std::string meta(bolt::kMetaSummedBytes - sizeof txid, '\0');
    const Result<size_t> read = (*file)->read_at(meta_offset(page), meta.data(), meta.size());
    if (!read.ok()) return read.status();
    base::append_le64(meta, (txid | 1) + 1 + page);  // bbolt keeps even ids in page 0
    base::append_le64(meta, bolt::fnv1a(meta));
    if (Status written = (*file)->write_at(meta_offset(page), meta); !written.ok()) return written;
  }
  return (*file)->sync();
}

// A line of DB-COPY; empty for a file that is not listed.
std::string origin_line(const std::string& identity, MemberDatabase::Origin origin) {
  if (origin == MemberDatabase::Origin::kCopy) return "copy " + identity + "\n";
  return origin == MemberDatabase::Origin::kKept ? "kept " + identity + "\n" : "";
}

}  // namespace

Result<StoreHead> MemberDatabase::head() const { return head_of_database(disk_, path_); }

MemberDatabase::Origin MemberDatabase::origin() const {
  const Result<std::string> identity = database_identity(disk_, path_);
  if (!identity.ok()) return Origin::kNone;
  const std::string list = read_verdict(disk_, list_path()).value_or("");
  for (const Origin origin : {Origin::kCopy, Origin::kKept}) {
    if (list.find(origin_line(*identity, origin)) != std::string::npos) return origin;
  }
  // Release 5 listed only indexes, the latest first.
  return identity->starts_with(list.substr(0, list.find_first_of(" \n")) + "-") ? Origin::kCopy : Origin::kOutside;
}

// The file that is in place keeps its line, because the rename may never happen.
Status MemberDatabase::record(const std::string& file, Origin new_origin) const {
  const Result<std::string> identity = database_identity(disk_, file), current = database_identity(disk_, path_);
  if (!identity.ok()) return identity.status();
  std::string list = origin_line(*identity, new_origin);
  if (current.ok() && *current != *identity) list += origin_line(*current, origin());
  return list.empty() ? remove_verdict(disk_, list_path()) : io::write_file_durably(disk_, list_path(), list);
}

DatabaseFile MemberDatabase::replacement(Origin origin) const {
  const std::string unfinished = io::join(io::parent(path_), kUnfinishedDatabase);
  const auto before_rename = [*this, unfinished, origin] {
    // Our writer makes the same bytes from the same rows, and a start ignores any file that is identical to a listed copy. So
    // a copy counts as a commit, which distinguishes it from the files before it and from all that etcdutl writes.
    if (origin == Origin::kCopy) {
      uint64_t txid = 0;
      for (const std::string& file : {unfinished, path_, outdated_path()}) txid = std::max(txid, txid_of_database(disk_, file));
      if (Status raised = raise_txids_above(disk_, unfinished, txid); !raised.ok()) return raised;
    }
    return record(unfinished, origin);
  };
  return {.path = path_, .unfinished = unfinished, .has_digest = false, .before_rename = before_rename};
}

void MemberDatabase::keep() const {
  if (const Status listed = record(path_, Origin::kKept); !listed.ok()) {
    base::log::warn("cannot record that the database file is this member's", {{"path", path_}, {"error", listed}});
  }
}

void MemberDatabase::keep_if_own(base::NodeId self, base::Index applied) const {
  if (origin() != Origin::kOutside) return;
  const Result<StoreHead> found = head();
  if (!found.ok() || found->index != applied || !found->members.contains(self)) {
    set_aside();
  } else {
    keep();
  }
}

bool MemberDatabase::set_aside() const {
  if (disk_.stat(path_).status().code() == base::Code::kNotFound) return false;
  const Result<StoreHead> found = head();
  const bool is_empty = found.ok() && !found->holds_data();
  Status moved = is_empty ? disk_.unlink(path_) : disk_.rename(path_, outdated_path());
  if (moved.ok()) moved = disk_.sync_dir(io::parent(path_));
  if (!moved.ok()) {
    base::log::warn("failed to rename the database of Go etcd, which is outdated from now on",
                    {{"path", path_}, {"error", moved}});
  } else if (!is_empty) {
    base::log::info("renamed the database of Go etcd, which is outdated from now on", {{"path", outdated_path()}});
  }
  return moved.ok();
}

bool MemberDatabase::log_reaches_outdated(const std::string& wal_dir) const {
  const Result<StoreHead> outdated = head_of_database(disk_, outdated_path());
  if (!outdated.ok()) return false;
  const Result<storage::WalSnapshot> snapshot = storage::Wal::newest_snapshot(disk_, wal_dir);
  return snapshot.ok() && snapshot->index <= outdated->index;
}

}  // namespace datadir
