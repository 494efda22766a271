// Finds damaged long values, and writes them again from member/snap/db. The store's own checksum tells whether a value is the
// right one, so the rest of that file may be old or damaged. Blocking.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "cluster/config.h"
#include "io/disk.h"
#include "storage/leveldb/leveldb_engine.h"

namespace datadir {

// Reads every row with its value.
base::Status check_all_rows(const storage::Engine& store);

struct RewrittenValues {
  size_t damaged = 0, written = 0;
};
// Looks at the revisions from `first_row` on, for about `bytes_max` of values. From the thread that writes to the store.
RewrittenValues rewrite_values(storage::LevelDbEngine& store, io::Disk& disk, const cluster::Config& config,
                               std::string_view first_row, uint64_t bytes_max);

// Whether that would cure every damaged value of a stopped member. Changes nothing.
bool can_rewrite_values(io::Disk& disk, const cluster::Config& config);

}  // namespace datadir
