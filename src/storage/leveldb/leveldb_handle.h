// The open LevelDB database, and frozen views of it. Only LevelDB's public API is used.
//
// Invariant: no LevelDB snapshot is ever taken. LevelDB 1.23 can lose a deletion (github.com/google/leveldb/issues/887) when
// two tables of one level hold versions of the same key:
//
//   level 2   [a .. k deleted] [k = v .. z]     a compaction that takes only the first table drops the deletion: k is back
//
// Below level 0, only a compaction can split a key over two tables: a flushed or moved table goes to a level only where it
// overlaps nothing. A compaction keeps two versions of a key only for a snapshot. Without snapshots it writes each key once, so
// no split arises. A view is an iterator instead, which pins the tables and memtables that it reads and does not affect
// compactions. Keys that earlier releases split are repaired when the store opens (LevelDbFiles::split_keys).
//
// LevelDB starts a new manifest only when it opens, and a start reads all of it: 6 s and 800 MB of memory per TB written.
// reopen_if_idle() bounds that.
// Threads: any thread reads; one thread at a time does everything else.
#pragma once

#include <leveldb/db.h>

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "storage/leveldb/leveldb_env.h"

namespace storage {

inline leveldb::Slice to_slice(std::string_view bytes) { return {bytes.data(), bytes.size()}; }
inline std::string_view to_view(const leveldb::Slice& bytes) { return {bytes.data(), bytes.size()}; }

// Corruption becomes kDataLoss and names the block that this thread read last; other errors become kInternal.
base::Status from_leveldb(const leveldb::Status& status);
// kDataLoss with recovery advice.
base::Status leveldb_data_loss(const std::string& what);

class LevelDbHandle {
 public:
  // `env` outlives this object.
  LevelDbHandle(LevelDbEnv& env, std::string dir) : env_(env), dir_(std::move(dir)) {}

  // The objects that `options` points to stay alive until close().
  leveldb::Status open(const leveldb::Options& options);
  // REQUIRES: no iterator or view exists.
  void close() { db_.reset(); }
  // Closes and opens the database unless it is being read. Readers wait meanwhile. After an error, every call fails.
  // REQUIRES: all writes so far are in a synced log or in tables.
  leveldb::Status reopen_if_idle();

  // --- reading; checksums are verified ---
  leveldb::Status get(std::string_view key, std::string* value) const;
  // Sees the state of this moment. It bypasses the block cache, so that a scan does not evict the blocks of point reads.
  std::unique_ptr<leveldb::Iterator> iterate() const;
  uint64_t range_bytes(std::string_view begin, std::string_view limit) const;
  // Identifies the current contents; nullopt while a write is in progress.
  std::optional<uint64_t> version() const;

  // --- writing ---
  leveldb::Status write(leveldb::WriteBatch& batch, bool sync);
  // Flushes the memtable and compacts [begin, end] down to the deepest level that it overlaps. The next write reports errors.
  void compact_range(std::string_view begin, std::string_view end);
  // The iterators that exist now count as old from here on. Each keeps the tables of its moment on disk.
  void retire_readers();
  bool has_old_readers() const;

 private:
  // Null after a failed reopen. While the pointer is held, the database stays open.
  std::shared_ptr<leveldb::DB> acquire() const;
  leveldb::Status open_locked();

  LevelDbEnv& env_;
  const std::string dir_;
  leveldb::Options options_;
  mutable std::mutex mutex_;  // guards the next two
  std::shared_ptr<leveldb::DB> db_;
  std::shared_ptr<const int> readers_ = std::make_shared<const int>();  // each iterator holds the one of its moment
  std::vector<std::weak_ptr<const int>> old_readers_;
  std::atomic<uint64_t> write_edges_{0};  // counts the starts and ends of writes, so it is odd during one
};

// The contents of the database at one moment. Any thread, many at once. Until the next write, reads go straight to the
// database. After it, they take turns on the one pinned iterator.
class LevelDbView {
 public:
  // `db` outlives this object and its iterators.
  explicit LevelDbView(const LevelDbHandle& db);

  leveldb::Status get(std::string_view key, std::string* value) const;
  // The iterator may outlive the view.
  std::unique_ptr<leveldb::Iterator> iterate() const;

 private:
  struct Pinned;
  class Cursor;
  bool is_current() const { return version_.has_value() && db_.version() == version_; }

  const LevelDbHandle& db_;
  const std::optional<uint64_t> version_;  // read before the iterator is pinned
  const std::shared_ptr<Pinned> pinned_;
};

}  // namespace storage
