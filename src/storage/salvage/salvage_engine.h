// What can still be read of a store (leveldb_engine.h) whose files are damaged, as an Engine that is only read. Nothing on the
// disk is changed, and LevelDB has no part in it.
// - Each table is read by itself: a damaged block costs its own rows. If one byte of it was changed, the checksum tells which.
//   Without its index a table is read from block to block, as their checksums say where they end.
// - Where several tables have a row, its sequence tells which copy is the newest. So the manifest is of use, but not needed.
// - Logs count up to the first damage: then this is the store of an earlier moment, from which the Raft log goes on.
// Long values that cannot be read are empty in iterate() and get(); who asks an outline for its value is told.
// Any thread. Memory: the blocks being read, and what the logs hold.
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
  std::string what;  // "damaged block"

  // "damaged block: /data/member/store/000005.ldb at offset 4096".
  std::string text() const { return what + ": " + path + " at offset " + std::to_string(offset); }
};

// Rows that nobody can read: their keys were in [from, to].
struct LostRows {
  Damage damage;
  std::string from, to;
  bool hides_older = false;  // among them may be newer copies, or erasures, of rows that other tables still have
};

class SalvageEngine final : public Engine {
 public:
  // `dir` holds a store that nobody has open; `disk` outlives this. Errors: those of listing and reading at all.
  static base::Result<std::unique_ptr<SalvageEngine>> open(io::Disk& disk, const std::string& dir);
  ~SalvageEngine() override;

  // Over outlines (Engine::iterate_outlines).
  class Walk : public EngineIterator {
   public:
    // What the last copy_value() that failed met.
    virtual const Damage& damage() const = 0;
    // Where it looked for the long part of the value.
    virtual const ValuePlace& place() const = 0;
  };
  std::unique_ptr<Walk> walk() const;
  // What belongs there was found elsewhere. Before others use this.
  void add_part(const ValuePlace& place, std::string part);
  // A row as it is known from elsewhere; nullopt: it was erased. Likewise.
  void add_row(std::string_view key, std::optional<std::string> value);

  // What walks have met so far.
  std::vector<LostRows> lost() const;
  // Damage that has cost nothing.
  std::vector<Damage> mended() const;
  // Where the logs end too early.
  const std::optional<Damage>& ends_early() const { return ends_early_; }

  base::Result<bool> get(std::string_view key, std::string* value, const EngineSnapshot* snapshot = nullptr) const override;
  std::unique_ptr<EngineIterator> iterate(const EngineSnapshot* snapshot = nullptr) const override;
  std::unique_ptr<EngineIterator> iterate_outlines(const EngineSnapshot* snapshot = nullptr) const override;
  std::shared_ptr<const EngineSnapshot> snapshot() const override;
  // kFailedPrecondition, always.
  base::Status write(const Changes& changes, bool sync) override;
  uint64_t size_bytes() const override { return size_bytes_; }
  uint64_t range_bytes(std::string_view, std::string_view) const override { return 0; }
  base::Status compact(std::string_view begin, std::string_view limit) override;

 private:
  class Rows;       // in the order of their keys, each with all its copies
  class LogRows;    // of the logs
  class TableRows;  // of tables whose keys do not overlap
  class Iterator;
  struct Table {
    std::string path;
    uint64_t number = 0, level = 0;
    std::string first, last;  // keys
    bool is_foreign = false;  // the file has the content of another one
  };
  struct LogRow {
    uint64_t sequence = 0;
    std::optional<std::string> value;  // nullopt: erased
  };
  struct Names;

  SalvageEngine(io::Disk& disk, std::string dir) : disk_(disk), dir_(std::move(dir)) {}
  base::Status list();
  bool read_manifest(const Names& names);
  void read_logs(const Names& names);
  bool read_log(uint64_t number, std::optional<uint64_t>& next_sequence);
  void sort_tables();
  std::string path(const std::string& name) const { return io::join(dir_, name); }
  void note_lost(const Table& table, uint64_t offset, std::string what, std::string from, std::string to) const;
  void note_mended(const std::string& path, uint64_t offset, std::string what) const;

  io::Disk& disk_;
  const std::string dir_;
  uint64_t size_bytes_ = 0;
  bool knows_levels_ = false;  // there is a sound manifest
  uint64_t log_number_ = 0, last_sequence_ = 0, previous_log_number_ = 0;
  std::vector<std::vector<Table>> runs_;  // of tables whose keys do not overlap, in order
  std::map<std::string, LogRow, std::less<>> log_rows_;
  std::string unfinished_;  // rows from this one on, of its first byte, went ahead of a write that did not come
  std::optional<Damage> ends_early_;
  std::map<std::pair<uint32_t, uint32_t>, std::string> parts_;  // of values, found elsewhere; by file and offset

  using Place = std::pair<std::string, uint64_t>;
  mutable std::mutex mutex_;  // guards what follows
  mutable std::map<Place, LostRows> lost_;
  mutable std::map<Place, std::string> mended_;
};

}  // namespace storage
