#include "datadir/snapshot_file.h"

#include <absl/container/flat_hash_set.h>

#include <algorithm>

#include "base/bytes.h"
#include "datadir/sha256.h"
#include "storage/bolt/buckets.h"
#include "storage/bolt/reader.h"
#include "storage/bolt/seal.h"
#include "storage/keyspace.h"
#include "wire/codec.h"

namespace datadir {
namespace {

using base::Code;
using base::Result;
using base::Status;
using storage::Bucket;
using storage::bucket_name;

constexpr size_t kReadBytes = 1u << 20;

// Go's %v of a []byte.
std::string byte_list(std::string_view bytes) {
  std::string out = "[";
  for (const char c : bytes) out += (out.size() > 1 ? " " : "") + std::to_string(static_cast<unsigned char>(c));
  return out + "]";
}

// The keys that exist after a sequence of revisions.
class LiveKeySet {
 public:
  void apply(std::string_view revision_key, std::string_view key) {
    const std::pair<uint64_t, uint64_t> name(absl::HashOf(1, key), absl::HashOf(2, key));
    if (revision_key.size() == kRevisionKeyBytes) {
      names_.insert(name);
    } else {
      names_.erase(name);
    }
  }
  size_t size() const { return names_.size(); }

 private:
  absl::flat_hash_set<std::pair<uint64_t, uint64_t>> names_;  // two hashes of each key: two keys never share both
};

}  // namespace

Status check_digest(io::File& file, uint64_t size, bool skip, const Progress& progress) {
  const bool has = has_digest(size);
  if (!has && !skip) return Status(Code::kInvalidArgument, "snapshot missing hash but --skip-hash-check=false");
  if (skip) return {};
  Sha256 digest;
  std::string buffer(kReadBytes, '\0');
  const uint64_t end = size - kSnapshotDigestBytes;
  for (uint64_t at = 0; at < end;) {
    Result<size_t> n = file.read_at(at, buffer.data(), static_cast<size_t>(std::min<uint64_t>(kReadBytes, end - at)));
    if (!n.ok()) return n.status();
    if (*n == 0) return Status(Code::kInvalidArgument, "unexpected EOF");
    digest.add(std::string_view(buffer).substr(0, *n));
    at += *n;
    if (progress) progress(at, 2 * size);
  }
  std::string expected(kSnapshotDigestBytes, '\0');
  Result<size_t> n = file.read_at(end, expected.data(), expected.size());
  if (!n.ok()) return n.status();
  const std::string got = digest.finish();
  if (expected == got) return {};
  return Status(Code::kDataLoss, "expected sha256 " + byte_list(expected) + ", got " + byte_list(got));
}

Result<SnapshotFileStatus> snapshot_file_status(io::Disk& disk, const std::string& path, const WaitForLock& wait) {
  if (Result<io::FileInfo> info = disk.stat(path); !info.ok()) return info.status();
  Result<std::unique_ptr<io::File>> file = open_locked(disk, path, io::OpenMode::kRead, wait);
  if (!file.ok()) return file.status();
  const auto damaged = [](const Status& status) {
    return Status(Code::kDataLoss, "snapshot file integrity check failed. 1 errors found.\n" + std::string(status.text()));
  };
  Result<std::unique_ptr<storage::bolt::Reader>> reader = storage::bolt::open_verifying(std::move(*file), path);
  if (!reader.ok()) return damaged(reader.status());
  storage::bolt::Reader& rows = **reader;
  SnapshotFileStatus out;
  out.size_bytes = rows.size_bytes();
  storage::bolt::DatabaseHash hash(rows.buckets());
  LiveKeySet live;
  while (rows.next()) {
    hash.add(rows.bucket(), rows.key(), rows.value());
    if (rows.bucket() == bucket_name(Bucket::kMeta) && rows.key() == "storageVersion") out.version = rows.value();
    if (rows.bucket() != bucket_name(Bucket::kKey)) continue;
    if (rows.key().size() < kRevisionKeyBytes) {
      return Status(Code::kDataLoss, "cannot parse revision key of " + std::to_string(rows.key().size()) + " bytes");
    }
    out.revision = static_cast<int64_t>(base::load_be64(rows.key().data()));
    wire::KeyValue pair;
    if (!wire::parse(rows.value(), pair)) {
      return Status(Code::kDataLoss, "cannot unmarshal value at revision " + std::to_string(out.revision));
    }
    live.apply(rows.key(), pair.key);
  }
  if (!rows.status().ok()) return damaged(rows.status());
  out.keys = live.size();
  out.hash = hash.finish();
  return out;
}

Result<StoreSummary> summarize_store(const storage::Engine& engine) {
  StoreSummary out;
  const auto raise_revision = [&out](std::string_view revision_key) {
    if (revision_key.size() < kRevisionKeyBytes) return;
    out.revision = std::max(out.revision, static_cast<int64_t>(base::load_be64(revision_key.data())));
  };
  LiveKeySet live;
  const std::string prefix = storage::row_key(Bucket::kKey, "");
  const std::unique_ptr<storage::EngineIterator> row = engine.iterate_outlines();
  for (row->seek(prefix); row->valid() && row->key().starts_with(prefix); row->next()) {
    const std::string_view revision_key = row->key().substr(prefix.size());
    raise_revision(revision_key);
    wire::KeyValue pair;
    // The row of a raised revision has no key.
    if (wire::parse(row->value(), pair) && !pair.key.empty()) live.apply(revision_key, pair.key);
  }
  if (!row->status().ok()) return row->status();
  // A compaction may have removed the newest revision, if that was a deletion.
  std::string compacted;
  const Result<bool> found = engine.get(storage::row_key(Bucket::kMeta, "scheduledCompactRev"), &compacted);
  if (!found.ok()) return found.status();
  raise_revision(compacted);
  out.keys = live.size();
  return out;
}

}  // namespace datadir
