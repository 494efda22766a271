// Writes and merges the files of the saved key index. datadir/index/saved_index.h describes the chain of files and when it may
// be used. Each commit renews the store's seal, which lists the files.
//
// Invariant: a compaction erases rows only while survives_compaction() is true for its revision. If a caller breaks this, the
// chain is discarded instead of extended or loaded.
// Blocking. Owner: the helper thread, in steps of a few milliseconds. Other threads may call it while no step runs.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "datadir/index/saved_index.h"
#include "io/disk.h"
#include "storage/backend.h"

namespace member {

// Every size threshold of the saved index. All must be at least 1.
struct IndexOptions {
  size_t run_rows = 65'536;          // rows per new file, and so roughly the most that a start reads from the store
  size_t rows_min = 10'000;          // fewer rows are scanned as fast as a file is read
  size_t files_max = 8;              // more files than this are merged
  size_t run_key_bytes = 32u << 20;  // a file also ends at this many key bytes, which are all in memory at once
  size_t step_rows = 4'000;          // rows read in one step
  size_t step_records = 16'000;      // keys written in one step
  uint64_t stop_rows_max = 500'000;  // a stopping member saves at most this many rows, which takes about a second
  datadir::IndexLoadOptions load;
};

class IndexFiles {
 public:
  // `dir` holds the files. `backend` and `disk` outlive this object.
  IndexFiles(storage::Backend& backend, io::Disk& disk, std::string dir, const IndexOptions& options);
  ~IndexFiles();

  // For salvage: the files that a seal lists, and the last row that they cover.
  struct Sealed {
    std::vector<mvcc::IndexReader> readers;
    mvcc::Revision last;
  };
  // nullopt if the seal lists no files or one of them is damaged. `disk` outlives the result.
  static std::optional<Sealed> open_sealed(io::Disk& disk, const std::string& dir, std::string_view seal);

  // Loads the index of a store that is being opened and deletes unusable files. Null: the caller must scan the rows.
  std::unique_ptr<mvcc::StoreImage> load();
  // Writes a new chain for all rows of `view` at once, in the memory of one file. An error is logged and leaves no chain.
  void rewrite(const std::shared_ptr<const storage::View>& view);
  // Loads the chain that rewrite() wrote of the store as it is now. Null: the caller must scan the rows.
  std::unique_ptr<mvcc::StoreImage> load_rewritten();
  // Discards the chain, for example because a snapshot replaced the store. remove_unused() deletes its files.
  void discard();
  // The same if the chain includes the file `number`, which is damaged.
  void discard_damaged(uint32_t number, const base::Status& damage);
  // Why damaged files were dropped from the chain since the last call; ok if none were.
  base::Status take_damage() { return std::exchange(damage_, {}); }
  bool empty() const { return files_.empty(); }
  // The number of rows that load() read after the last file.
  size_t rows_behind() const { return rows_behind_; }
  // False: the newest rows must be saved before a compaction at `revision` erases anything.
  bool survives_compaction(int64_t revision) const { return files_.empty() || files_.back().survives_compaction(revision); }

  // Starts saving the rows of `view` that no file covers, however few. Afterwards the chain survives every compaction that is
  // scheduled in `view`. `is_mid_transaction`: the view may have only a part of its newest revision.
  void begin_rows(std::shared_ptr<const storage::View> view, bool is_mid_transaction = false);
  // Starts merging files if there are too many; false if there are not.
  bool begin_merge();
  // Each clean stop adds a file. With this many, a merge should not wait for the next regular write.
  bool needs_urgent_merge() const { return files_.size() > 2 * options_.files_max; }
  // Does one step; false when finished. An error is logged and discards the chain.
  bool step();
  // Deletes the files that the seal no longer lists, once a commit has written that seal.
  void remove_unused();
  bool has_unused() const { return !unused_.empty(); }
  // Writes the seal. REQUIRES: on the commit thread, and no commit follows.
  void finish();

 private:
  class Output;
  struct Rows;   // state of begin_rows()
  struct Merge;  // state of begin_merge()

  std::string path_of(uint32_t number) const { return datadir::index_file_path(dir_, number); }
  void remove_unlisted_files();
  base::Result<bool> step_rows();
  base::Result<bool> read_rows();
  base::Result<bool> step_merge();
  void renew_seal();
  void discard_after_error(const base::Status& error);

  storage::Backend& backend_;
  io::Disk& disk_;
  const std::string dir_;
  const IndexOptions options_;
  std::vector<datadir::IndexFile> files_;  // oldest first
  std::vector<uint32_t> unused_;
  uint32_t next_number_ = 1;
  size_t rows_behind_ = 0;
  uint64_t rewritten_versions_ = 0;  // all that rewrite() found
  base::Status damage_;
  std::unique_ptr<Rows> rows_;
  std::unique_ptr<Merge> merge_;
};

}  // namespace member
