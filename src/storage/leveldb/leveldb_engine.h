// The Engine on LevelDB, over our Disk. It adds what LevelDB does not promise:
// - After a power cut it opens to an exact prefix of the writes. LevelDB alone would either skip a corrupt log record and keep
//   later ones, or refuse a torn tail. So its log and manifest are checked first (leveldb_log.h): a torn last record is
//   truncated and logged, and anything else is kDataLoss. Then LevelDB opens with paranoid checks.
// - A new file's name is durable when its bytes are.
// - Reads use pread and a bounded cache, so memory stays flat. Every block's checksum is verified, and kDataLoss names the file
//   and offset.
// - Deleted rows stay deleted, and the manifest stays small (leveldb_handle.h).
// - Long values are written once, to value files (value_files.h), and their rows refer to them.
// Threads: as Engine says, plus LevelDB's compaction thread.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "io/disk.h"
#include "storage/damage.h"
#include "storage/engine.h"

namespace leveldb {
class Status;
class WriteBatch;
}  // namespace leveldb

namespace storage {

struct LevelDbOptions {
  size_t write_buffer_bytes = 4u << 20;
  size_t block_cache_bytes = 8u << 20;
  int open_files_max = 500;
  bool snappy = false;             // doubles the CPU cost of reads; tables shrink to 0.6
  size_t long_value_bytes = 1024;  // values of this size or more go to value files
  // A value file is full at this size. The garbage that is tolerated and the bytes of one GC step are fractions of it.
  uint64_t value_file_bytes = 64u << 20;
  size_t value_buffer_bytes = 1u << 20;              // appended records are written when this much is buffered
  size_t value_direct_write_bytes = 256u << 10;      // longer values bypass that buffer
  uint64_t value_sync_bytes = 1u << 20;              // a value file is synced at least this often
  size_t value_window_bytes = 256u << 10;            // GC reads this far ahead
  size_t value_gc_step_records = 4000;               // records or rows that one GC step looks at
  size_t rollback_batch_bytes = 1u << 20;            // of one write that erases rows left by write_ahead()
  uint64_t manifest_growth_bytes = 1u << 20;         // a manifest is replaced once it has doubled and grown by this much
  base::Duration merge_patience = kIoErrorPatience;  // with a read that gives an I/O error
};

// `adjust` is applied to the options of every engine that is opened from now on; null turns it off.
void set_leveldb_options_for_test(std::function<void(LevelDbOptions&)> adjust);

class LevelDbEngine final : public Engine {
 public:
  // Opens or creates the database in `dir`. `disk` outlives the engine. kDataLoss names the file and says what to do.
  // kFailedPrecondition: another process has it open.
  static base::Result<std::unique_ptr<LevelDbEngine>> open(io::Disk& disk, const std::string& dir,
                                                           const LevelDbOptions& options = {});
  ~LevelDbEngine() override;

  base::Result<bool> get(std::string_view key, std::string* value, const EngineSnapshot* snapshot = nullptr) const override;
  base::Result<bool> find(std::string_view key, std::string* value, const EngineSnapshot* snapshot) const override;
  std::unique_ptr<EngineIterator> iterate(const EngineSnapshot* snapshot = nullptr) const override;
  std::unique_ptr<EngineIterator> iterate_outlines(const EngineSnapshot* snapshot = nullptr) const override;
  std::shared_ptr<const EngineSnapshot> snapshot() const override;
  base::Status write(const Changes& changes, bool sync) override;
  base::Status write_ahead(const Changes& changes) override;
  base::Status begin_bulk() override;
  base::Status end_bulk() override;
  uint64_t size_bytes() const override;
  uint64_t range_bytes(std::string_view begin, std::string_view limit) const override;
  base::Status compact(std::string_view begin, std::string_view limit) override;
  bool has_replaced_revisions() const override;
  uint64_t apart_bytes() const override;
  base::Result<bool> collect_value_garbage(GcLevel level) override;
  bool lacks_room_for_values() const override;
  void mark_value_garbage() override;
  bool has_old_readers() const override;
  base::Status remove_old_files() override;
  void report_damage(const base::Status& damage) const override;

  // Reads every record of every value file, live or dead, and describes the first damage in each file. collect_value_garbage()
  // then collects these files first. From the thread that writes.
  std::vector<std::string> check_value_files();
  // Reads go through open descriptors, so they do not notice a deleted file. Any thread.
  base::Status check_value_files_exist() const;

  // Writes the long part of that row's value to its place again, or to another file if that place gives an I/O error.
  // kNotFound unless `part` has its size and checksum. From the thread that writes.
  base::Status rewrite_long_part(std::string_view key, std::string_view part);

  // `handler` sees each error that means damage (storage/damage.h), in the thread that met it and before the caller does.
  // It also sees those given to report_damage().
  // REQUIRES: no other thread uses the engine yet.
  using DamageHandler = std::function<void(const base::Status&, Evidence)>;
  void set_damage_handler(DamageHandler handler);

 private:
  struct Impl;
  base::Result<std::string> unused_key(std::string key) const;
  base::Status begin_log(bool is_unlogged);
  base::Status check_background_error();
  base::Status rewrite_split_keys(const std::vector<std::string>& keys);
  base::Status load_ledger(const std::string& left_over_suffix);
  base::Status erase_unfinished(const std::string& first);
  base::Status write_changes(const Changes& changes);
  base::Status move_long_part(std::string_view key, std::string_view row, std::string_view part);
  base::Status write_error(const leveldb::Status& status) const;
  base::Status maintain();
  base::Status compact_tables(std::string_view begin, std::string_view limit);
  base::Status clear_rewritten_mark();
  base::Status synced_write(leveldb::WriteBatch& batch);
  void merge_newest_revisions();
  base::Status end_write_ahead();
  base::Status commit(leveldb::WriteBatch& batch);
  base::Result<bool> run_gc_step();
  base::Result<bool> copy_step(leveldb::WriteBatch& batch);
  explicit LevelDbEngine(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace storage
