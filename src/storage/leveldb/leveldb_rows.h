// Reads the rows of revisions directly from LevelDB's tables. Use it only for immutable rows that are known to exist: a row is
// found here even if a newer table deletes it. One thread at a time.
#pragma once

#include <cstdint>
#include <cstdlib>
#include <memory>
#include <string_view>

#include "storage/leveldb/leveldb_block.h"
#include "storage/leveldb/table_directory.h"

namespace storage {

class LevelDbRows {
 public:
  // `directory` outlives this object.
  explicit LevelDbRows(const TableDirectory& directory) : directory_(directory) {}

  // Moves to the row of `key`. False: it is in no table or is unreadable, so ask LevelDB. For keys that ascend, each block is
  // read once.
  bool find(std::string_view key);
  // Valid until the next find().
  std::string_view value() const { return rows_.value(); }

 private:
  bool find_in(TableDirectory::Table& table, std::string_view key, RowPosition position);
  bool step_to(std::string_view key);
  std::string_view read(BlockLocation block);

  const TableDirectory& directory_;
  std::shared_ptr<const TableDirectory::Runs> runs_;
  TableDirectory::Table* table_ = nullptr;  // of runs_
  std::shared_ptr<const io::File> file_;    // of table_
  RowPosition block_last_;
  BlockCursor rows_;
  bool is_at_row_ = false;

  struct Free {
    void operator()(char* memory) const { std::free(memory); }
  };
  std::unique_ptr<char, Free> buffer_;
  size_t buffer_bytes_ = 0;
  std::string_view window_;  // bytes of file_, in buffer_
  uint64_t window_at_ = 0;
  uint64_t run_from_ = 0, run_to_ = 0;  // the nearly adjacent blocks that were read last
  uint64_t run_rows_ = 0;               // that were asked for since run_from_
};

}  // namespace storage
