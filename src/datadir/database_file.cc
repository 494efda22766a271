#include "datadir/database_file.h"

#include <algorithm>
#include <memory>

#include "base/log.h"
#include "datadir/sha256.h"

namespace datadir {

using base::Result;
using base::Status;

constexpr size_t kChunkBytes = 256u << 10;  // size of one write; it stays in the CPU's cache until then

Status put_in_place(io::Disk& disk, const DatabaseFile& file) {
  const Status done = disk.rename(file.unfinished, file.path);
  return done.ok() ? disk.sync_dir(io::parent(file.path)) : done;
}

Status write_database(io::Disk& disk, storage::bolt::Writer& writer, const DatabaseFile& file, uint64_t bytes,
                      const Progress& progress) {
  for (;;) {
    Result<bool> measured = writer.measure(kChunkBytes);
    if (!measured.ok()) return measured.status();
    if (*measured) break;
    if (progress) progress(std::min(writer.size(), bytes), 2 * bytes);
  }
  Result<std::unique_ptr<io::File>> out = disk.open(file.unfinished, io::OpenMode::kTruncate);
  if (!out.ok()) return out.status();
  using Checksum = DatabaseFile::Checksum;
  Sha256 digest;
  Status status;
  std::string chunk;
  uint64_t offset = 0;
  for (bool more = true; more && status.ok(); offset += chunk.size(), chunk.clear()) {
    if (progress) progress(writer.size() + offset, 2 * writer.size());
    Result<bool> read = writer.read(&chunk, kChunkBytes);
    status = read.status();
    more = read.ok() && *read;
    if (file.checksum == Checksum::kDigest) digest.add(chunk);
    if (status.ok()) status = (*out)->write_at(offset, chunk);
  }
  if (status.ok() && file.checksum == Checksum::kDigest) status = (*out)->write_at(offset, digest.finish());
  if (status.ok()) status = (*out)->sync();
  if (status.ok()) status = put_in_place(disk, file);
  if (status.ok()) return status;
  if (const Status removed = disk.unlink(file.unfinished); !removed.ok()) {
    base::log::warn("cannot remove", {{"error", removed}});
  }
  return status;
}

}  // namespace datadir
