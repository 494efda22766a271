#include "datadir/database_file.h"

#include <algorithm>
#include <memory>

#include "base/log.h"
#include "datadir/sha256.h"

namespace datadir {

using base::Result;
using base::Status;

constexpr size_t kPieceBytes = 1u << 20;  // size of one write

Status write_database(io::Disk& disk, storage::bolt::Writer& writer, const DatabaseFile& file, uint64_t bytes,
                      const Progress& progress) {
  for (uint64_t seen = 0;; seen += kPieceBytes) {
    Result<bool> known = writer.measure(kPieceBytes);
    if (!known.ok()) return known.status();
    if (*known) break;
    if (progress) progress(std::min(seen, bytes), 2 * bytes);
  }
  Result<std::unique_ptr<io::File>> out = disk.open(file.unfinished, io::OpenMode::kTruncate);
  if (!out.ok()) return out.status();
  Sha256 digest;
  Status done;
  std::string piece;
  uint64_t at = 0;
  for (bool more = true; more && done.ok(); at += piece.size(), piece.clear()) {
    if (progress) progress(writer.size() + at, 2 * writer.size());
    Result<bool> read = writer.read(&piece, kPieceBytes);
    done = read.status();
    more = read.ok() && *read;
    if (file.has_digest) digest.add(piece);
    if (done.ok()) done = (*out)->write_at(at, piece);
  }
  if (done.ok() && file.has_digest) done = (*out)->write_at(at, digest.finish());
  if (done.ok()) done = (*out)->sync();
  if (done.ok()) done = disk.rename(file.unfinished, file.path);
  if (done.ok()) return disk.sync_dir(io::parent(file.path));
  if (const Status removed = disk.unlink(file.unfinished); !removed.ok()) {
    base::log::warn("cannot remove", {{"error", removed}});
  }
  return done;
}

}  // namespace datadir
