#include "datadir/snapshot_file.h"

#include <absl/container/flat_hash_set.h>

#include <algorithm>

#include "base/bytes.h"
#include "datadir/sha256.h"
#include "storage/bolt/buckets.h"
#include "storage/bolt/reader.h"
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
  Result<std::unique_ptr<storage::bolt::Reader>> reader = storage::bolt::Reader::open(std::move(*file));
  if (!reader.ok()) return damaged(reader.status());
  storage::bolt::Reader& rows = **reader;
  SnapshotFileStatus out;
  out.size_bytes = rows.size_bytes();
  storage::bolt::DatabaseHash hash(rows.buckets());
  absl::flat_hash_set<std::pair<uint64_t, uint64_t>> live;  // two hashes of each key: two keys never share both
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
    const std::pair<uint64_t, uint64_t> name(absl::HashOf(1, pair.key), absl::HashOf(2, pair.key));
    if (rows.key().size() == kRevisionKeyBytes)
      live.insert(name);
    else
      live.erase(name);
  }
  if (!rows.status().ok()) return damaged(rows.status());
  out.keys = live.size();
  out.hash = hash.finish();
  return out;
}

}  // namespace datadir
