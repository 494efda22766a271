// Knows which block of which LevelDB table may hold a revision, so that reading its row costs one block. It follows the
// manifest as LevelDB writes it, and reads a table's index once, at its first use. Any thread.
//
// Memory: 16 bytes for each block of 4 KB, which is less than the key index takes for the rows of that block.
#pragma once

#include <atomic>
#include <compare>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "io/disk.h"
#include "storage/leveldb/leveldb_records.h"

namespace storage {

// Orders any key as the rows of revisions are ordered. Keys of other buckets come before or after all of them.
struct RowPosition {
  uint64_t main = 0;
  uint32_t sub = 0;

  static RowPosition of(std::string_view key);
  friend auto operator<=>(const RowPosition&, const RowPosition&) = default;
};

class TableDirectory {
 public:
  // A block begins where the one before it ends.
  struct Block {
    uint64_t last_main;
    uint32_t last_sub, end;
    RowPosition last() const { return {last_main, last_sub}; }  // an upper bound of its revisions
  };

  class Table {
   public:
    Table(TableDirectory& directory, std::string path) : directory_(directory), path_(std::move(path)) {}
    ~Table() { directory_.files_left_ += static_cast<int>(kept_file_ != nullptr); }
    Table(const Table&) = delete;
    Table& operator=(const Table&) = delete;

    // The blocks up to its last revision. Empty if it has none or cannot be read now.
    std::span<const Block> blocks();
    // Null if it cannot be opened, as after a compaction has deleted it.
    std::shared_ptr<const io::File> file();

   private:
    TableDirectory& directory_;
    const std::string path_;
    std::mutex mutex_;  // never held during a file operation
    std::shared_ptr<const io::File> kept_file_;
    std::atomic<bool> has_blocks_ = false;  // from then on, they do not change
    std::vector<Block> blocks_;
  };

  struct Entry {
    RowPosition first, last;
    std::shared_ptr<Table> table;
  };
  // Runs of ascending tables, the oldest run first: that is where a row is which was written once and is still needed.
  using Runs = std::vector<std::vector<Entry>>;

  // Tables beyond `open_files_max` are opened for each use.
  TableDirectory(io::Disk& disk, std::string dir, int open_files_max)
      : disk_(disk), dir_(std::move(dir)), files_left_(open_files_max) {}

  // LevelDB has synced these bytes of a manifest, which end with a whole record. One thread at a time.
  void follow_manifest(uint64_t offset, std::string_view bytes);
  // Must not outlive the directory.
  std::shared_ptr<const Runs> runs() const;
  // Whether two tables may hold the same row of a revision up to `main`.
  bool overlap_up_to(uint64_t main) const;

 private:
  void publish();

  io::Disk& disk_;
  const std::string dir_;
  std::atomic<int> files_left_;
  Manifest manifest_;
  std::map<uint64_t, std::shared_ptr<Table>> tables_;  // by number
  mutable std::mutex mutex_;                           // guards runs_
  std::shared_ptr<const Runs> runs_ = std::make_shared<Runs>();
};

}  // namespace storage
