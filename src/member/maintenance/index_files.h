// The key index on disk, beside the store: what a start reads instead of all rows. Each file has what a run of rows made of it
// (mvcc/index/index_image.h), later ones go on from earlier ones, and the rows behind the last are read from the store.
//
//   index-00000007   revisions 1 .. 900,000    index-00000012   .. 965,536    index-00000013   .. 1,031,072    then: rows
//
// Which files belong to the store stands in its seal (storage/leveldb/seal.h), which each commit renews, so that a store that
// somebody else has written to has none. What is missing, damaged or outdated costs the time of reading the rows, nothing else.
// Blocking. Owner: the thread that commits, in steps of some milliseconds; load() and forget() while it has nothing to do.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "io/disk.h"
#include "mvcc/index/index_image.h"
#include "mvcc/index/store_image.h"
#include "storage/backend.h"

namespace member {

struct IndexOptions {
  size_t run_rows = 65'536;  // that a start reads at most, about
  size_t rows_min = 10'000;  // fewer are read as fast from the store
  size_t files_max = 8;      // with more, some are made one
};

class IndexFiles {
 public:
  // `dir`: where the files are. What is given outlives this.
  IndexFiles(storage::Backend& backend, io::Disk& disk, std::string dir, const IndexOptions& options);
  ~IndexFiles();

  // For tools: the files that a store's seal names, and the last row that they have.
  struct Sealed {
    std::vector<mvcc::IndexPieces> pieces;
    mvcc::Revision last;
  };
  // nullopt: there are none, or one is damaged. `disk` outlives them.
  static std::optional<Sealed> open_sealed(io::Disk& disk, const std::string& dir, std::string_view seal);

  // The index of a store that is about to be opened; null: there is none that fits.
  std::unique_ptr<mvcc::StoreImage> load();
  // Another database took the place of the store, or its rows are about to be erased. Removes the files.
  void forget();
  bool empty() const { return files_.empty(); }
  // That load() found behind the last file.
  size_t rows_behind() const { return rows_behind_; }

  // Begins to write what `view` has of rows that are in no file, however few there are. Rows may not be erased before
  // it is done, unless the files have them already.
  void begin_rows(std::shared_ptr<const storage::View> view);
  // Begins to make some files one, if there are too many. False: there are not.
  bool begin_merge();
  // Each stop of a member leaves one; so many do not wait for the next that is due.
  bool has_far_too_many() const { return files_.size() > 2 * options_.files_max; }
  // Goes on. False: done. What cannot be written is told to the log and forgotten.
  bool step();
  // Removes the files that the seal names no more, once a commit has put it.
  void remove_unused();
  bool has_unused() const { return !unused_.empty(); }
  // Seals the store. REQUIRES: no commit follows.
  void finish();

 private:
  struct File {
    uint32_t number = 0;
    mvcc::IndexDigest digest;
    uint64_t versions = 0;
    mvcc::Revision last;  // of its rows
  };
  class Output;
  struct Rows;   // being read and written
  struct Merge;  // of files

  static std::string path_in(const std::string& dir, uint32_t number);
  std::string path_of(uint32_t number) const { return path_in(dir_, number); }
  std::string seal() const;
  static std::optional<std::vector<File>> parse_seal(std::string_view seal);
  static base::Result<mvcc::IndexPieces> open(io::Disk& disk, const std::string& path, const File& file);
  base::Result<mvcc::IndexPieces> open(const File& file) const { return open(disk_, path_of(file.number), file); }
  base::Result<mvcc::IndexPieces> read_rows_behind(const storage::View& view, mvcc::StoreImage* image);
  std::unique_ptr<mvcc::StoreImage> read(const storage::View& view, size_t* sound);
  base::Result<bool> step_rows();
  base::Result<bool> step_merge();
  void give_up(const base::Status& why);

  storage::Backend& backend_;
  io::Disk& disk_;
  const std::string dir_;
  const IndexOptions options_;
  std::vector<File> files_;  // from old to new
  std::vector<uint32_t> unused_;
  uint32_t next_number_ = 1;
  size_t rows_behind_ = 0;
  std::unique_ptr<Rows> rows_;
  std::unique_ptr<Merge> merge_;
};

}  // namespace member
