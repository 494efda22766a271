#include "modes/ctl/transfer/snapshot_pairs.h"

#include <absl/container/flat_hash_map.h>
#include <absl/hash/hash.h>

#include <array>
#include <filesystem>
#include <utility>

#include "base/bytes.h"
#include "datadir/snapshot_file.h"
#include "io/real_disk.h"
#include "mvcc/revision.h"
#include "storage/bolt/format.h"
#include "storage/bolt/magic.h"
#include "storage/bolt/reader.h"
#include "storage/keyspace.h"

namespace ctl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using storage::Bucket;
using storage::bolt::Reader;

// Two hashes of a key, which together make a collision negligible.
using KeyHash = std::pair<uint64_t, uint64_t>;
KeyHash hash_of(std::string_view key) { return {absl::HashOf(1, key), absl::HashOf(2, key)}; }

Status damaged(const std::string& what) { return Status(Code::kDataLoss, "the snapshot is damaged: " + what); }

Status check_file(io::Disk& disk, const std::string& path) {
  Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
  if (!file.ok()) return file.status();
  const Result<uint64_t> size = (*file)->size();
  if (!size.ok()) return size.status();
  return datadir::check_digest(**file, *size, !datadir::has_digest(*size), nullptr);
}

// Visits every revision row, oldest first. For a tombstone, `pair` has only the key.
Status for_each_revision_row(Reader& rows, const std::function<Status(mvcc::ParsedRowKey, mvccpb::KeyValue)>& visit) {
  const std::string_view bucket = storage::bucket_name(Bucket::kKey);
  rows.skip_to(bucket);
  while (rows.next() && rows.bucket() == bucket) {
    const auto revision = mvcc::parse_row_key(storage::row_key(Bucket::kKey, rows.key()));
    if (!revision) return damaged("a revision of " + std::to_string(rows.key().size()) + " bytes");
    mvccpb::KeyValue pair;
    if (!pair.ParseFromArray(rows.value().data(), static_cast<int>(rows.value().size()))) {
      return damaged("no pair at revision " + std::to_string(revision->revision.main));
    }
    if (pair.key().empty()) continue;  // The row with which a restore raised the revision.
    if (Status status = visit(*revision, std::move(pair)); !status.ok()) return status;
  }
  return rows.status();
}

}  // namespace

bool is_snapshot(const std::string& path) {
  std::error_code error;
  if (!std::filesystem::is_regular_file(path, error)) return false;  // a pipe would be opened twice
  io::RealDisk disk;
  const Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
  std::array<char, storage::bolt::kMagicEndBytes> begin{};
  if (!file.ok()) return false;
  const Result<size_t> read = (*file)->read_at(0, begin.data(), begin.size());
  return read.ok() && storage::bolt::has_magic(std::string_view(begin.data(), *read));
}

Status read_snapshot(const std::string& path, std::string_view prefix, const std::function<Status(mvccpb::KeyValue)>& visit) {
  io::RealDisk disk;
  if (Status checked = check_file(disk, path); !checked.ok()) return checked;
  absl::flat_hash_map<KeyHash, mvcc::Revision> newest;
  Result<std::unique_ptr<Reader>> rows = Reader::open(disk, path);
  if (!rows.ok()) return rows.status();
  Status status = for_each_revision_row(**rows, [&](const mvcc::ParsedRowKey& row, const mvccpb::KeyValue& pair) {
    if (!pair.key().starts_with(prefix)) return Status();
    if (row.tombstone)
      newest.erase(hash_of(pair.key()));
    else
      newest[hash_of(pair.key())] = row.revision;
    return Status();
  });
  if (!status.ok()) return status;
  rows = Reader::open(disk, path);
  if (!rows.ok()) return rows.status();
  return for_each_revision_row(**rows, [&](const mvcc::ParsedRowKey& row, mvccpb::KeyValue pair) {
    if (row.tombstone || !pair.key().starts_with(prefix)) return Status();
    const auto found = newest.find(hash_of(pair.key()));
    return found == newest.end() || found->second != row.revision ? Status() : visit(std::move(pair));
  });
}

}  // namespace ctl
