// LevelDB's view of the machine, on our Disk. Beside passing calls on it does these things:
// - It verifies the checksum of each block of a table. LevelDB, as Debian builds it, does that without the CPU's instructions.
// - A file's name is made durable with its first sync, a log's name when it is made, a rename at once: LevelDB relies on the
//   manifest, which may only name what is there.
// - Flush keeps bytes in a buffer until a sync, a close or a full buffer, since every write of ours is synced anyway.
// - A walk over a table reads 64 KB at a time, into a buffer of its thread.
// - It can leave the logs out, see Engine::begin_bulk.
// - Work in the background, and the removal of old files, waits until something is written (let_go).
// - It remembers, per thread, where the last read was, and what work in the background read: LevelDB's reports of damage name
//   no file.
// - Work in the background waits for a read that gives an I/O error to succeed: once that work has failed, LevelDB refuses
//   all writes until it is reopened.
// Threads: LevelDB calls from any; compaction runs on the one background thread of LevelDB's own environment.
#pragma once

#include <leveldb/env.h>

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "io/disk.h"

namespace storage {

class LevelDbEnv final : public leveldb::Env {
 public:
  // Sees the bytes that each sync has added to a manifest.
  using ManifestObserver = std::function<void(uint64_t offset, std::string_view bytes)>;
  explicit LevelDbEnv(io::Disk& disk, ManifestObserver on_manifest = nullptr);

  // Bytes in the files written or found so far, less those removed.
  uint64_t size_bytes() const { return size_bytes_.load(std::memory_order_relaxed); }
  void add_size(int64_t bytes) { size_bytes_.fetch_add(static_cast<uint64_t>(bytes), std::memory_order_relaxed); }
  // Whether a manifest was begun: LevelDB does so each time it opens.
  bool has_manifest() const { return has_manifest_.load(std::memory_order_relaxed); }
  // The synced size of the current manifest, now and right after LevelDB opened.
  struct ManifestSize {
    uint64_t initial, now;
  };
  ManifestSize manifest_size() const { return {manifest_initial_bytes_, manifest_bytes_}; }
  void note_manifest_synced(uint64_t bytes, std::string_view added);
  // The next UnlockFile keeps the lock, and the LockFile after it takes that lock over.
  void keep_lock() { keeps_lock_ = true; }
  // Logs made from now on stay empty, whatever is written to them.
  void leave_logs_out(bool yes) { logs_left_out_.store(yes, std::memory_order_relaxed); }
  // Whether the log made last is such a one: LevelDB keeps it where it cannot make another, and tells nobody.
  bool lacks_log() const { return lacks_log_.load(std::memory_order_relaxed); }
  // Why it could not, if that was so. For the thread that writes.
  const base::Status& log_error() const { return log_error_; }
  // How often this thread has read from a table.
  static uint64_t reads();
  // "/data/db/000005.ldb at offset 4096": the last read of this thread; empty when there was none.
  static std::string last_read();
  // The files that this thread read last, newest first: an iterator reads on before it tells of damage.
  static std::vector<std::string> recent_files();
  static constexpr size_t kRecentFiles = 8;
  // Until let_go(), work in the background waits, and files that nobody needs stay: who opens a store has clients that wait for
  // other things. REQUIRES: let_go() before LevelDB is asked for anything but reads, and before it ends.
  void hold_back();
  void let_go();
  bool holds_back() const { return holds_back_.load(std::memory_order_relaxed); }
  // Removes one of the files that stayed; false: there is none. For the thread that writes.
  bool remove_left_over();
  // The tables that LevelDB's last piece of work in the background read: what it finds damaged the next write reports, which is
  // done by another thread. Any thread.
  std::vector<std::string> background_reads() const;
  // How long that work repeats a read that gives an I/O error. Zero, as at first, also ends a wait that has begun. Any thread.
  void set_read_patience(base::Duration patience);
  // The I/O error of a read by that work or by an opening. LevelDB reports it like one of a write. Any thread.
  base::Status failed_read() const;

  leveldb::Status NewSequentialFile(const std::string& path, leveldb::SequentialFile** result) override;
  leveldb::Status NewRandomAccessFile(const std::string& path, leveldb::RandomAccessFile** result) override;
  leveldb::Status NewWritableFile(const std::string& path, leveldb::WritableFile** result) override;
  leveldb::Status NewAppendableFile(const std::string& path, leveldb::WritableFile** result) override;
  bool FileExists(const std::string& path) override;
  leveldb::Status GetChildren(const std::string& dir, std::vector<std::string>* result) override;
  leveldb::Status RemoveFile(const std::string& path) override;
  leveldb::Status CreateDir(const std::string& dir) override;
  leveldb::Status RemoveDir(const std::string& dir) override;
  leveldb::Status GetFileSize(const std::string& path, uint64_t* size) override;
  leveldb::Status RenameFile(const std::string& from, const std::string& to) override;
  leveldb::Status LockFile(const std::string& path, leveldb::FileLock** lock) override;
  leveldb::Status UnlockFile(leveldb::FileLock* lock) override;
  void Schedule(void (*work)(void*), void* arg) override;
  void StartThread(void (*work)(void*), void* arg) override;
  leveldb::Status GetTestDirectory(std::string* path) override;
  leveldb::Status NewLogger(const std::string& path, leveldb::Logger** result) override;
  uint64_t NowMicros() override;
  void SleepForMicroseconds(int micros) override;

  class BackgroundReads;

 private:
  leveldb::Status unlink(const std::string& path);
  leveldb::Status new_writable(const std::string& path, io::OpenMode how, leveldb::WritableFile** result);

  io::Disk& disk_;
  const ManifestObserver on_manifest_;
  bool keeps_lock_ = false;
  std::unique_ptr<leveldb::FileLock> kept_lock_;
  std::atomic<uint64_t> manifest_initial_bytes_{0}, manifest_bytes_{0};
  std::mutex mutex_;  // guards the next three
  std::atomic<bool> holds_back_{false};
  std::vector<std::pair<void (*)(void*), void*>> held_;
  // LevelDB gives the numbers of a merge that was interrupted to new tables: who makes one takes its name out of here.
  std::vector<std::string> left_over_;
  std::atomic<uint64_t> size_bytes_{0};
  std::atomic<bool> has_manifest_{false};
  // The rename to CURRENT was not synced: LevelDB takes back the manifest that it names now, or writes it anew, though that may
  // be in force. So no manifest is touched any more.
  std::atomic<bool> is_current_unsure_{false};
  std::atomic<bool> logs_left_out_{false};
  std::atomic<bool> lacks_log_{false};
  base::Status log_error_;
  const std::shared_ptr<BackgroundReads> background_reads_;
};

// A disk error that has passed through LevelDB, as kInternal. LevelDB keeps only the text, so the cause is read from that.
base::Status disk_error(const leveldb::Status& status);

}  // namespace storage
