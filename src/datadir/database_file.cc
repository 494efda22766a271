#include "datadir/database_file.h"

#include <algorithm>
#include <memory>

#include "base/log.h"
#include "datadir/sha256.h"
#include "storage/bolt/seal.h"

namespace datadir {

using base::Result;
using base::Status;

constexpr size_t kChunkBytes = 256u << 10;  // size of one write; it stays in the CPU's cache until then
constexpr uint64_t kCheckedSyncBytes = 8u << 20;

Status put_in_place(io::Disk& disk, const DatabaseFile& file) {
  const Status done = disk.rename(file.unfinished, file.path);
  return done.ok() ? disk.sync_dir(io::parent(file.path)) : done;
}

Status write_database(io::Disk& disk, storage::bolt::Writer& writer, const DatabaseFile& file, uint64_t bytes,
                      const Progress& progress) {
  const auto report = [&](uint64_t done, uint64_t total) {
    if (progress) progress(done, total);
    return file.check ? file.check(done, total) : Status();
  };
  for (;;) {
    Result<bool> measured = writer.measure(kChunkBytes);
    if (!measured.ok()) return measured.status();
    if (*measured) break;
    if (Status checked = report(std::min(writer.size(), bytes), 2 * bytes); !checked.ok()) return checked;
  }
  Result<std::unique_ptr<io::File>> out = disk.open(file.unfinished, io::OpenMode::kTruncate);
  if (!out.ok()) return out.status();
  using Checksum = DatabaseFile::Checksum;
  Sha256 digest;
  storage::bolt::Seal seal;
  Status status;
  std::string chunk;
  uint64_t offset = 0, synced = 0;
  for (bool more = true; more && status.ok(); offset += chunk.size(), chunk.clear()) {
    if (file.check && offset - synced >= kCheckedSyncBytes) {
      status = (*out)->sync();
      synced = offset;
    }
    if (status.ok()) status = report(writer.size() + offset, 2 * writer.size());
    if (!status.ok()) break;
    Result<bool> read = writer.read(&chunk, kChunkBytes);
    status = read.status();
    more = read.ok() && *read;
    if (file.checksum == Checksum::kDigest) digest.add(chunk);
    if (file.checksum == Checksum::kSeal) seal.add(chunk);
    if (status.ok()) status = (*out)->write_at(offset, chunk);
  }
  if (status.ok() && file.checksum == Checksum::kDigest) status = (*out)->write_at(offset, digest.finish());
  if (status.ok() && file.checksum == Checksum::kSeal) status = seal.write(**out);
  if (status.ok()) status = (*out)->sync();
  if (status.ok()) status = put_in_place(disk, file);
  if (status.ok()) return status;
  if (const Status removed = disk.unlink(file.unfinished); !removed.ok()) {
    base::log::warn("cannot remove", {{"error", removed}});
  }
  return status;
}

}  // namespace datadir
