// The owner of member/snap/db, the file in which Go etcd keeps its data. It is our export of the store, unless Go etcd has
// continued it: found_store.h decides that. Tools for Go etcd take a directory without it for empty. Blocking.
//
// Invariants:
// - The export is never ahead of the store. Go etcd applies the log to it, or refuses if the log no longer reaches back to it.
// - Only an earlier state of the store, or a damaged export, is overwritten or deleted. Any other file is set aside.
#pragma once

#include <cstdint>
#include <string>

#include "cluster/config.h"
#include "cluster/paths.h"
#include "datadir/store_head.h"
#include "io/disk.h"
#include "storage/engine.h"

namespace datadir {

// What --db-file-interval says. Only an automatic export gives way on a short disk.
enum class ExportMode { kOff, kAutomatic, kAtInterval };
ExportMode export_mode(const cluster::Config& config);

// Whether the database at `path` is of the same cluster as `store`, not ahead of it, and has its revisions. Of an export
// it reads a few megabytes at most.
base::Result<bool> is_earlier_state(io::Disk& disk, const std::string& path, const storage::Engine& store);

// Whether the store, as far as it can be read, shows that the sound export beside it is of another history. Either may be
// ahead.
bool is_foreign_export(io::Disk& disk, const cluster::Config& config);

// Whether an export of `bytes` is deleted when the member needs its room.
bool gives_way(ExportMode mode, uint64_t bytes);
// A running member does that while clients may write less than this, and has a new one only if they may write more.
inline constexpr uint64_t kExportMarginBytes = 32u << 20;
base::Status no_room_for_export();
// Deletes such an export. Returns whether it has.
bool release_export(const cluster::Config& config, io::Disk& disk);
// Does so for a start on member/store, if it would fail otherwise.
void make_room_for_start(const cluster::Config& config, io::Disk& disk);

class MemberDatabase {
 public:
  MemberDatabase(io::Disk& disk, const std::string& member_dir)
      : disk_(disk), path_(cluster::Paths{member_dir}.database()), probe_(cluster::Paths{member_dir}.probe()) {}

  const std::string& path() const { return path_; }
  // These take no lock.
  base::Result<StoreHead> head() const;
  bool is_snapshot_file() const;

  // Where to write a new file. The old one stays until the new one is complete.
  std::string unfinished_path() const;
  // kResourceExhausted if a new file of `bytes` would take room that the member needs.
  base::Status check_room(ExportMode mode, uint64_t bytes) const;

  // For a member that starts on `store`: afterwards the file, if any, is an export that may be continued or replaced. Failures
  // are logged. `is_imported`: the store has just been made of the file. Returns the damage of an export that must be renewed.
  base::Status settle(const storage::Engine& store, ExportMode mode, bool is_imported = false) const;
  // Records in the probe, which the next start empties, that the member has stopped with a complete export. An archive of the
  // log and the snap directory differs from a log that has lost its end only in that. A failure is logged.
  void mark_as_final() const;
  base::Result<bool> is_final() const;
  // For a store that has diverged: Go etcd does not know that mark, and would serve the export. A failure is logged.
  void withdraw() const;
  // Both are durable, and succeed if there is no file.
  base::Status set_aside() const;
  base::Status remove() const;

 private:
  io::Disk& disk_;
  std::string path_, probe_;
};

}  // namespace datadir
