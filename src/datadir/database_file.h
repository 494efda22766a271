// Writes a bbolt database atomically: `path` has either its old or its new content.
#pragma once

#include <cstdint>
#include <string>

#include "datadir/progress.h"
#include "io/disk.h"
#include "storage/bolt/writer.h"

namespace datadir {

struct DatabaseFile {
  enum class Checksum {
    kDigest,  // SHA-256 behind the file, as in snapshot files
    kNone,
  };
  std::string path;
  std::string unfinished;  // the temporary name, in the same directory
  Checksum checksum = Checksum::kDigest;
};

// Durably gives the complete, synced file its name.
base::Status put_in_place(io::Disk& disk, const DatabaseFile& file);

// `bytes`: the approximate size of all rows, for `progress`. Returns the errors of the writer and the disk.
base::Status write_database(io::Disk& disk, storage::bolt::Writer& writer, const DatabaseFile& file, uint64_t bytes,
                            const Progress& progress);

}  // namespace datadir
