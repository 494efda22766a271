// Reads the saved key index, which a start loads instead of scanning all rows. It is a chain of files in the member directory.
// Each file holds the key versions of one run of rows (mvcc/index/index_image.h); the rows after the last file come from the
// store.
//
//   index-00000007   revisions 1 .. 900,000    index-00000012   .. 965,536    index-00000013   .. 1,031,072    then: rows
//
// The saved index is a cache. A chain, or a prefix of it, is used only if all of the following hold, which makes the result
// equal to a scan of the rows. Any other case costs that scan and nothing else.
// 1. The store's seal (storage/leveldb/seal.h) lists the files with their checksums. Any write that does not renew the seal
//    erases it, so a snapshot install, a restore or another program leaves no chain.
// 2. Every file, from the first one on, is present and passes its checksums.
// 3. The store has reached the state that the last file was read from. A seal can become durable before that state does.
// 4. No compaction can have erased a row after the last file. Such a row may be the only record that a key was deleted.
// Blocking; any thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "io/disk.h"
#include "mvcc/index/index_image.h"
#include "mvcc/index/store_image.h"

namespace datadir {

inline constexpr std::string_view kIndexFilePrefix = "index-";

// One file of the chain, as the seal describes it.
struct IndexFile {
  uint32_t number = 0;
  mvcc::IndexDigest digest;
  uint64_t versions = 0;
  mvcc::Revision last;  // of the last row that the chain covers up to this file
  // The chain up to this file lacks the versions that a compaction at `compact_min` erases (rule 3). It has every row that a
  // compaction at or below `compact_max` can still erase (rule 4).
  int64_t compact_min = -1;
  int64_t compact_max = -1;

  bool survives_compaction(int64_t revision) const { return revision <= compact_max; }
};

// Empty if there are no files.
std::string encode_index_seal(const std::vector<IndexFile>& files);
// Oldest first. A seal of an unknown format has no files.
std::vector<IndexFile> parse_index_seal(std::string_view seal);

std::string index_file_path(const std::string& dir, uint32_t number);
// Checks the block headers against the seal. `disk` outlives the result.
base::Result<mvcc::IndexReader> open_index_file(io::Disk& disk, const std::string& dir, const IndexFile& file);
// Reads the whole file and verifies its checksums. An error names the path.
base::Status check_index_file(io::Disk& disk, const std::string& dir, const IndexFile& file);
// `error`, with the file's path in front.
base::Status with_index_file_path(const std::string& dir, const IndexFile& file, const base::Status& error);

struct IndexLoadOptions {
  size_t block_bytes = mvcc::kIndexBlockBytes;
  size_t parallel_blocks_min = 4;  // a file with this many blocks is read by two threads
};

struct SavedIndex {
  std::unique_ptr<mvcc::StoreImage> image;  // null: the caller must scan the rows
  std::vector<IndexFile> files;             // the prefix of the chain that `image` was built from
  size_t rows_behind = 0;                   // rows read from the store after the last file
  std::vector<base::Status> damage;         // files that are missing or corrupt; each status names its path
  bool is_outdated = false;                 // rule 4 excluded the intact files
};

// Loads the longest usable prefix of `files`, plus the rows of `view` after it. Changes nothing on disk.
SavedIndex load_saved_index(const storage::View& view, io::Disk& disk, const std::string& dir, std::vector<IndexFile> files,
                            const IndexLoadOptions& options = {});

}  // namespace datadir
