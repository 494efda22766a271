// Reads LevelDB's manifest and logs before LevelDB does, and settles what a power cut left. LevelDB (1.23) alone gives no exact
// prefix: with paranoid checks it refuses a torn tail, without them it skips any damaged record and keeps the later ones.
//
// Our writes are synced one by one, so only the very last record may be torn: it is cut off and logged. Everything else must be
// whole, and is checked as one chain: CURRENT names the manifest; the manifest's live tables exist with their sizes; the log it
// names exists; the logs' write batches carry sequence numbers without a gap, from at most the manifest's last one on and at
// least up to it. A broken chain is kDataLoss. Formats: leveldb_records.h. On a disk that is nearly full, tables that nobody
// needs are removed.
#pragma once

#include <string>
#include <vector>

#include "io/disk.h"

namespace storage {

// A store records its format in the name of its comparator, whose order is always bytewise. LevelDB refuses an unknown name and
// prints it. Format 1 keeps all values in the rows, format 3 has other names for the logs (leveldb_records.h), and format 4
// has the bucket `stamps`.
inline constexpr const char* kStoreFormat1 = "leveldb.BytewiseComparator";
inline constexpr const char* kStoreFormat2 =
    "[the store has format 2: it needs the version of etcd that wrote it, or a later one]";
inline constexpr const char* kStoreFormat3 =
    "[the store has format 3: it needs the version of etcd that wrote it, or a later one]";
inline constexpr const char* kStoreFormat4 =
    "[the store has format 4: it needs the version of etcd that wrote it, or a later one]";

// kFailedPrecondition if the store has a later format. A missing or damaged store passes. Only reads.
base::Status check_store_format(io::Disk& disk, const std::string& dir);

struct LevelDbFiles {
  uint64_t bytes = 0;  // in all of them
  std::string order;   // the name of the comparator that the manifest was written with; empty: a new database
  // Keys with versions in two tables of one level. Only earlier releases wrote such tables; see leveldb_handle.h.
  std::vector<std::string> split_keys;
  std::vector<std::string> tables;     // the paths of the live ones
  std::vector<std::string> left_over;  // names that are no part of the chain, and that LevelDB must not see (left_over.h)
};

// The folder exists and nobody has the database open. The format is checked first, as above.
base::Result<LevelDbFiles> check_leveldb(io::Disk& disk, const std::string& dir);

// With less free space a disk counts as nearly full: one compaction can need half of this.
inline constexpr uint64_t kCrowdedDiskBytes = 256u << 20;
// False if the disk cannot be measured.
bool is_disk_crowded(io::Disk& disk, const std::string& dir);

}  // namespace storage
