// A read-only Engine over the readable parts of a damaged store (leveldb_engine.h). It changes nothing and does not use
// LevelDB.
// - Each table is read separately, so a corrupt block loses only its own rows. A single changed byte is corrected from the
//   checksum. A table without an index is read block by block, using the checksums to find the block ends.
// - If several tables have a row, the sequence number identifies the newest copy. So the manifest helps but is not required.
// - Logs are read up to the first damage. The result is an earlier state of the store, from which the Raft log continues.
// Unreadable long values are empty in iterate() and get(); copy_value() on an outline returns the error.
// Any thread. Memory: the blocks being read, and the contents of the logs.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "io/disk.h"
#include "storage/engine.h"
#include "storage/leveldb/long_value.h"

namespace storage {

struct Damage {
  std::string path;
  uint64_t offset = 0;
  std::string what;  // such as "damaged block"

  // "damaged block: /data/member/store/000005.ldb at offset 4096".
  std::string text() const { return what + ": " + path + " at offset " + std::to_string(offset); }
};

// Unreadable rows, whose keys were in [from, to].
struct LostRows {
  Damage damage;
  std::string from, to;
  bool hides_older = false;  // they may include newer copies or deletions of rows that other tables still have
};

class SalvageEngine final : public Engine {
 public:
  // `dir` holds a closed store. `disk` outlives the engine. Fails only if listing or reading is impossible.
  static base::Result<std::unique_ptr<SalvageEngine>> open(io::Disk& disk, const std::string& dir);
  ~SalvageEngine() override;

  // Iterates over outlines (Engine::iterate_outlines).
  class OutlineIterator : public EngineIterator {
   public:
    // The damage that the last failed copy_value() found.
    virtual const Damage& damage() const = 0;
    // Where the long part of that value should be.
    virtual const ValueLocation& location() const = 0;
  };
  std::unique_ptr<OutlineIterator> walk() const;
  // Supplies a lost long part from another source. Call it before the engine is shared.
  void add_part(const ValueLocation& location, std::string part);
  // Supplies a row from another source, likewise; nullopt means erased.
  void add_row(std::string_view key, std::optional<std::string> value);

  // The losses that iterators have found so far.
  std::vector<LostRows> lost() const;
  // Damage that lost no data.
  std::vector<Damage> repaired() const;
  // The highest consistent_index that is still legible in the corrupt blocks found so far, or 0. No checksum confirms it, so
  // use it only to warn of a loss.
  uint64_t unverified_index() const;
  // Set if the logs end too early.
  const std::optional<Damage>& ends_early() const { return ends_early_; }

  base::Result<bool> get(std::string_view key, std::string* value, const EngineSnapshot* snapshot = nullptr) const override;
  std::unique_ptr<EngineIterator> iterate(const EngineSnapshot* snapshot = nullptr) const override;
  std::unique_ptr<EngineIterator> iterate_outlines(const EngineSnapshot* snapshot = nullptr) const override;
  std::shared_ptr<const EngineSnapshot> snapshot() const override;
  // Always fails with kFailedPrecondition.
  base::Status write(const Changes& changes, bool sync) override;
  uint64_t size_bytes() const override { return size_bytes_; }
  uint64_t range_bytes(std::string_view, std::string_view) const override { return 0; }
  base::Status compact(std::string_view begin, std::string_view limit) override;

 private:
  class Rows;       // rows in key order, with all their copies
  class LogRows;    // rows from the logs
  class TableRows;  // rows from non-overlapping tables
  class Iterator;
  struct Table {
    std::string path;
    uint64_t number = 0, level = 0;
    std::string first, last;  // keys
    bool is_foreign = false;  // the file has another table's content
  };
  struct LogRow {
    uint64_t sequence = 0;
    std::optional<std::string> value;  // nullopt: erased
  };
  struct FileListing;

  SalvageEngine(io::Disk& disk, std::string dir) : disk_(disk), dir_(std::move(dir)) {}
  base::Status list();
  bool read_manifest(const FileListing& listing);
  void read_logs(const FileListing& listing);
  bool read_log(uint64_t number, std::optional<uint64_t>& next_sequence);
  void sort_tables();
  std::string path(const std::string& name) const { return io::join(dir_, name); }
  void note_lost(const Table& table, uint64_t offset, std::string what, std::string from, std::string to) const;
  void note_corrupt_block(std::string_view block) const;
  void note_repaired(const std::string& path, uint64_t offset, std::string what) const;

  io::Disk& disk_;
  const std::string dir_;
  uint64_t size_bytes_ = 0;
  bool has_manifest_ = false;  // a valid manifest was read
  uint64_t log_number_ = 0, last_sequence_ = 0, previous_log_number_ = 0;
  std::vector<std::vector<Table>> runs_;  // each a sorted run of non-overlapping tables
  std::map<std::string, LogRow, std::less<>> log_rows_;
  std::string unfinished_;  // the first key of a write_ahead() that was never committed
  std::optional<Damage> ends_early_;
  std::map<std::pair<uint32_t, uint32_t>, std::string> parts_;  // supplied long parts, by file and offset

  using FileOffset = std::pair<std::string, uint64_t>;
  mutable std::mutex mutex_;  // guards the fields below
  mutable std::map<FileOffset, LostRows> lost_;
  mutable std::map<FileOffset, std::string> repaired_;
  mutable uint64_t unverified_index_ = 0;
};

}  // namespace storage
