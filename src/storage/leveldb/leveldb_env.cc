#include "storage/leveldb/leveldb_env.h"

#include <algorithm>
#include <cerrno>
#include <cstdarg>
#include <cstdio>
#include <cstring>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>

#include "base/failpoint/failpoint.h"
#include "base/log.h"
#include "base/no_wait.h"
#include "base/text/errno_text.h"
#include "storage/leveldb/leveldb_block.h"
#include "storage/leveldb/leveldb_records.h"

namespace storage {

using base::Code;
using base::Result;

namespace {

constexpr size_t kBufferBytes = 64 << 10;
constexpr size_t kAheadBytes = 64 << 10;
constexpr uint64_t kSliceSyncBytes = 1u << 20;
constexpr size_t kLogLineBytes = 512;
constexpr auto kMergeRetryPause = std::chrono::milliseconds(50);

leveldb::Status to_leveldb(const base::Status& status) {
  if (status.ok()) return leveldb::Status::OK();
  const std::string text(status.text());
  if (status.code() == Code::kDataLoss) return leveldb::Status::Corruption(text);
  return status.code() == Code::kNotFound ? leveldb::Status::NotFound(text) : leveldb::Status::IOError(text);
}

bool is_manifest(const std::string& path) { return io::base_name(path).starts_with("MANIFEST-"); }

// The file that LevelDB means by `path`.
std::string path_on_disk(io::Disk& disk, const std::string& path) {
  if (!path.ends_with(kOldLogSuffix) || disk.stat(path).ok()) return path;
  return path.substr(0, path.size() - kOldLogSuffix.size()).append(kLogSuffix);
}

struct LastRead {
  std::string path;
  uint64_t offset = 0;
  std::vector<std::string> others;  // files read before it, the last one last
  uint64_t reads = 0;

  void set(const std::string& now, uint64_t at) {
    offset = at;
    ++reads;
    if (path == now) return;
    std::erase(others, now);
    if (others.size() == LevelDbEnv::kRecentFiles) others.erase(others.begin());
    if (!path.empty()) others.push_back(std::move(path));
    path = now;
  }
};
thread_local LastRead t_last_read;

}  // namespace

class LevelDbEnv::BackgroundReads {
 public:
  void begin() {
    const std::lock_guard lock(mutex_);
    paths_.clear();
    failure_ = {};
    failing_since_.reset();
  }
  void add(const std::string& path) {
    const std::lock_guard lock(mutex_);
    if (std::find(paths_.rbegin(), paths_.rend(), path) == paths_.rend()) paths_.push_back(path);
  }
  std::vector<std::string> get() const {
    const std::lock_guard lock(mutex_);
    return paths_;
  }

  // For LevelDB's thread. After a failure LevelDB reads on, so all reads that fail in a row share one patience.
  Result<size_t> read_patiently(const io::File& file, uint64_t offset, char* into, size_t n) {
    for (;; std::this_thread::sleep_for(kMergeRetryPause)) {
      Result<size_t> got = file.read_at(offset, into, n);
      if (got.status().cause() != base::Cause::kIoError) {
        if (failure().ok()) failing_since_.reset();
        return got;
      }
      const base::Instant now = base::RealClock().now();
      const bool is_first = !failing_since_;
      if (is_first) failing_since_ = now;
      // A file system that has shut down fails every call, and does not come back.
      if (now - *failing_since_ >= patience.load() || !file.size().ok()) return note(std::move(got));
      if (is_first) base::log::warn("a merge of the store cannot read a table; trying again", {{"error", got.status()}});
    }
  }
  Result<size_t> note(Result<size_t> got) {
    const std::lock_guard lock(mutex_);
    if (failure_.ok() && got.status().cause() == base::Cause::kIoError) failure_ = got.status();
    return got;
  }
  base::Status failure() const {
    const std::lock_guard lock(mutex_);
    return failure_;
  }

  std::atomic<base::Duration> patience{base::Duration(0)};

 private:
  mutable std::mutex mutex_;        // guards the next two
  std::vector<std::string> paths_;  // a compaction reads a few dozen
  base::Status failure_;
  std::optional<base::Instant> failing_since_;
};

namespace {

// What this thread's reads are noted in; null on all threads but LevelDB's, and there between two pieces of work.
thread_local LevelDbEnv::BackgroundReads* t_background = nullptr;

// What a thread read of a table beyond what it was asked for: a walk asks for block after block. Tables never change.
class Ahead {
 public:
  // False: it is not there.
  bool copy(uint64_t file, uint64_t offset, size_t bytes, char* to) const {
    if (file != file_ || offset < offset_ || offset + bytes > offset_ + bytes_.size()) return false;
    std::memcpy(to, bytes_.data() + (offset - offset_), bytes);
    return true;
  }
  base::Status read(uint64_t number, const io::File& file, uint64_t offset) {
    file_ = 0;
    bytes_.resize(kAheadBytes);
    const Result<size_t> got = file.read_at(offset, bytes_.data(), bytes_.size());
    if (!got.ok()) return got.status();
    bytes_.resize(*got);
    file_ = number;
    offset_ = offset;
    return {};
  }

 private:
  uint64_t file_ = 0;  // number of the file as it was opened; 0: none
  uint64_t offset_ = 0;
  std::string bytes_;
};
thread_local Ahead t_ahead;
std::atomic<uint64_t> g_files_opened{0};

class SequentialFile final : public leveldb::SequentialFile {
 public:
  SequentialFile(std::unique_ptr<io::File> file, std::string path, LevelDbEnv::BackgroundReads& reads)
      : file_(std::move(file)), path_(std::move(path)), reads_(reads) {}

  leveldb::Status Read(size_t n, leveldb::Slice* result, char* scratch) override {
    t_last_read.set(path_, offset_);
    const Result<size_t> got = reads_.note(file_->read_at(offset_, scratch, n));
    if (!got.ok()) return to_leveldb(got.status());
    *result = leveldb::Slice(scratch, *got);
    offset_ += *got;
    return leveldb::Status::OK();
  }
  leveldb::Status Skip(uint64_t n) override {
    offset_ += n;
    return leveldb::Status::OK();
  }

 private:
  const std::unique_ptr<io::File> file_;
  const std::string path_;
  LevelDbEnv::BackgroundReads& reads_;
  uint64_t offset_ = 0;
};

class RandomAccessFile final : public leveldb::RandomAccessFile {
 public:
  RandomAccessFile(std::unique_ptr<io::File> file, std::string path) : file_(std::move(file)), path_(std::move(path)) {}

  // LevelDB reads either the footer or one whole block.
  leveldb::Status Read(uint64_t offset, size_t n, leveldb::Slice* result, char* scratch) const override {
    if (leveldb::Status done = read_unchecked(offset, n, result, scratch); !done.ok()) return done;
    const std::string_view bytes(result->data(), result->size());
    if (bytes.size() != n) return leveldb::Status::Corruption("truncated block read");
    if (!is_table_footer(bytes) && !has_valid_block_checksum(bytes)) {
      return leveldb::Status::Corruption("block checksum mismatch");
    }
    return leveldb::Status::OK();
  }

 private:
  leveldb::Status read_unchecked(uint64_t offset, size_t n, leveldb::Slice* result, char* scratch) const {
    t_last_read.set(path_, offset);
    if (t_background != nullptr) t_background->add(path_);
    const bool goes_on = next_.exchange(offset + n, std::memory_order_relaxed) == offset;
    if (t_ahead.copy(number_, offset, n, scratch)) {
      *result = leveldb::Slice(scratch, n);
      return leveldb::Status::OK();
    }
    // LevelDB's own thread merges several tables at once: what it read ahead of one would push out that of another.
    if (goes_on && t_background == nullptr && n < kAheadBytes) {
      // An error may be that of a later block, which nobody has asked for.
      if (t_ahead.read(number_, *file_, offset).ok() && t_ahead.copy(number_, offset, n, scratch)) {
        *result = leveldb::Slice(scratch, n);
        return leveldb::Status::OK();
      }
    }
    const Result<size_t> got =
        t_background != nullptr ? t_background->read_patiently(*file_, offset, scratch, n) : file_->read_at(offset, scratch, n);
    if (!got.ok()) return to_leveldb(got.status());
    *result = leveldb::Slice(scratch, *got);
    return leveldb::Status::OK();
  }

  const std::unique_ptr<io::File> file_;
  const std::string path_;
  const uint64_t number_ = ++g_files_opened;
  mutable std::atomic<uint64_t> next_{0};  // behind the last read
};

class WritableFile final : public leveldb::WritableFile {
 public:
  WritableFile(LevelDbEnv& env, io::Disk& disk, std::unique_ptr<io::File> file, std::string path, uint64_t offset,
               bool name_is_durable)
      : env_(env),
        disk_(disk),
        file_(std::move(file)),
        path_(std::move(path)),
        offset_(offset),
        name_is_durable_(name_is_durable) {}

  leveldb::Status Append(const leveldb::Slice& data) override {
    buffer_.append(data.data(), data.size());
    if (is_manifest_) unsynced_edits_.append(data.data(), data.size());
    return buffer_.size() < kBufferBytes ? leveldb::Status::OK() : write_buffer();
  }
  leveldb::Status Flush() override { return leveldb::Status::OK(); }
  leveldb::Status Sync() override {
    if (leveldb::Status done = write_buffer(); !done.ok()) return done;
    // bbolt's names. What its meta page is, the MANIFEST is here.
    if (is_manifest_) {
      FAILPOINT(beforeSyncMetaPage);
    } else {
      FAILPOINT(beforeSyncDataPages);
    }
    if (base::Status done = file_->sync(); !done.ok()) return to_leveldb(done);
    if (!name_is_durable_) {
      if (base::Status done = disk_.sync_dir(io::parent(path_)); !done.ok()) return to_leveldb(done);
      name_is_durable_ = true;
    }
    if (is_manifest_) env_.note_manifest_synced(offset_, std::exchange(unsynced_edits_, {}));
    return leveldb::Status::OK();
  }
  leveldb::Status Close() override { return write_buffer(); }
  ~WritableFile() override { (void)write_buffer(); }  // What was promised has been synced before.

 private:
  leveldb::Status write_buffer() {
    if (buffer_.empty()) return leveldb::Status::OK();
    const base::Status done = file_->write_at(offset_, buffer_);
    if (!done.ok()) return to_leveldb(done);
    offset_ += buffer_.size();
    env_.add_size(static_cast<int64_t>(buffer_.size()));
    unsynced_bytes_ += buffer_.size();
    if (buffer_.capacity() > 4 * kBufferBytes) std::string().swap(buffer_);
    buffer_.clear();
    // The Raft log shares the disk: who waits for its sync waits for a slice of a table or of a big write, not for all of it.
    if (unsynced_bytes_ < kSliceSyncBytes || env_.holds_back()) return leveldb::Status::OK();
    unsynced_bytes_ = 0;
    return to_leveldb(file_->sync());
  }

  LevelDbEnv& env_;
  io::Disk& disk_;
  const std::unique_ptr<io::File> file_;
  const std::string path_;
  const bool is_manifest_ = is_manifest(path_);
  std::string unsynced_edits_;
  uint64_t offset_;
  bool name_is_durable_;
  uint64_t unsynced_bytes_ = 0;
  std::string buffer_;
};

class EmptyLog final : public leveldb::WritableFile {
 public:
  leveldb::Status Append(const leveldb::Slice& /*data*/) override { return leveldb::Status::OK(); }
  leveldb::Status Flush() override { return leveldb::Status::OK(); }
  leveldb::Status Sync() override { return leveldb::Status::OK(); }
  leveldb::Status Close() override { return leveldb::Status::OK(); }
};

class Lock final : public leveldb::FileLock {
 public:
  explicit Lock(std::unique_ptr<io::File> file) : file_(std::move(file)) {}

 private:
  const std::unique_ptr<io::File> file_;
};

// LevelDB's own notes, at level debug.
class Logger final : public leveldb::Logger {
 public:
  void Logv(const char* format, std::va_list arguments) override {
    if (!base::log::enabled(base::log::Level::kDebug)) return;
    char line[kLogLineBytes];
    std::vsnprintf(line, sizeof line, format, arguments);
    std::string_view text = line;
    while (!text.empty() && text.back() == '\n') text.remove_suffix(1);
    base::log::debug("leveldb", {{"note", text}});
  }
};

}  // namespace

uint64_t LevelDbEnv::reads() { return t_last_read.reads; }

std::string LevelDbEnv::last_read() {
  if (t_last_read.path.empty()) return {};
  return t_last_read.path + " at offset " + std::to_string(t_last_read.offset);
}

std::vector<std::string> LevelDbEnv::recent_files() {
  std::vector<std::string> paths = {t_last_read.path};
  paths.insert(paths.end(), t_last_read.others.rbegin(), t_last_read.others.rend());
  return paths;
}

leveldb::Status LevelDbEnv::NewSequentialFile(const std::string& asked, leveldb::SequentialFile** result) {
  const std::string path = path_on_disk(disk_, asked);
  Result<std::unique_ptr<io::File>> file = disk_.open(path, io::OpenMode::kRead);
  if (!file.ok()) return to_leveldb(file.status());
  *result = new SequentialFile(std::move(*file), path, *background_reads_);
  return leveldb::Status::OK();
}

leveldb::Status LevelDbEnv::NewRandomAccessFile(const std::string& path, leveldb::RandomAccessFile** result) {
  // LevelDB would cache a table without its Bloom filter if only the read of the filter were refused.
  if (base::NoWait::active()) return to_leveldb(base::NoWait::refuse());
  Result<std::unique_ptr<io::File>> file = disk_.open(path, io::OpenMode::kRead);
  // LevelDB would pass NotFound on to a reader, who would take it for an absent key.
  if (file.status().code() == Code::kNotFound) return leveldb::Status::Corruption(std::string(file.status().text()));
  if (!file.ok()) return to_leveldb(file.status());
  *result = new RandomAccessFile(std::move(*file), path);
  return leveldb::Status::OK();
}

leveldb::Status LevelDbEnv::new_writable(const std::string& path, io::OpenMode how, leveldb::WritableFile** result) {
  const bool is_log = is_log_name(path);
  const auto failed = [&](const base::Status& why) {
    if (is_log) log_error_ = why;
    return to_leveldb(why);
  };
  Result<std::unique_ptr<io::File>> file = disk_.open(path, how);
  if (!file.ok()) return failed(file.status());
  const Result<uint64_t> size = (*file)->size();
  if (!size.ok()) return failed(size.status());
  // The manifest refers to a log from the moment on at which it is made, before anything is written to it.
  if (is_log) {
    if (base::Status done = disk_.sync_dir(io::parent(path)); !done.ok()) return failed(done);
    const bool left_out = logs_left_out_.load(std::memory_order_relaxed);
    lacks_log_.store(left_out, std::memory_order_relaxed);
    if (left_out) {
      *result = new EmptyLog;
      return leveldb::Status::OK();
    }
  }
  *result = new WritableFile(*this, disk_, std::move(*file), path, *size, is_log);
  return leveldb::Status::OK();
}

leveldb::Status LevelDbEnv::NewWritableFile(const std::string& asked, leveldb::WritableFile** result) {
  const std::string path = path_on_disk(disk_, asked);
  if (is_current_unsure_ && is_manifest(path)) return leveldb::Status::IOError(path, "may be CURRENT");
  {
    const std::lock_guard lock(mutex_);
    std::erase(left_over_, path);
  }
  if (const Result<io::FileInfo> old = disk_.stat(path); old.ok()) add_size(-static_cast<int64_t>(old->size_bytes));
  if (is_manifest(path)) {
    has_manifest_.store(true, std::memory_order_relaxed);
    manifest_initial_bytes_ = 0;
  }
  return new_writable(path, io::OpenMode::kTruncate, result);
}

leveldb::Status LevelDbEnv::NewAppendableFile(const std::string& asked, leveldb::WritableFile** result) {
  const std::string path = path_on_disk(disk_, asked);
  return new_writable(path, io::OpenMode::kCreate, result);
}

// True in doubt: LevelDB replaces a database that has no CURRENT file by an empty one.
bool LevelDbEnv::FileExists(const std::string& path) {
  return disk_.stat(path_on_disk(disk_, path)).status().code() != Code::kNotFound;
}

leveldb::Status LevelDbEnv::GetChildren(const std::string& dir, std::vector<std::string>* result) {
  Result<std::vector<std::string>> names = disk_.list(dir);
  if (!names.ok()) return to_leveldb(names.status());
  for (std::string& name : *names) {
    if (name.ends_with(kLogSuffix)) name.replace(name.size() - kLogSuffix.size(), kLogSuffix.size(), kOldLogSuffix);
  }
  std::ranges::sort(*names);
  names->erase(std::unique(names->begin(), names->end()), names->end());
  *result = std::move(*names);
  return leveldb::Status::OK();
}

leveldb::Status LevelDbEnv::RemoveFile(const std::string& asked) {
  const std::string path = path_on_disk(disk_, asked);
  if (is_current_unsure_ && is_manifest(path)) return leveldb::Status::OK();
  if (path.ends_with(".ldb")) {  // the others are small
    const std::lock_guard lock(mutex_);
    if (holds_back_) {
      left_over_.push_back(path);
      return leveldb::Status::OK();
    }
  }
  return unlink(path);
}

leveldb::Status LevelDbEnv::unlink(const std::string& path) {
  const Result<io::FileInfo> old = disk_.stat(path);
  const base::Status done = disk_.unlink(path);
  if (done.ok() && old.ok()) add_size(-static_cast<int64_t>(old->size_bytes));
  return to_leveldb(done);
}

leveldb::Status LevelDbEnv::CreateDir(const std::string& dir) { return to_leveldb(disk_.make_dir(dir)); }
leveldb::Status LevelDbEnv::RemoveDir(const std::string& dir) { return to_leveldb(disk_.remove_dir(dir)); }

leveldb::Status LevelDbEnv::GetFileSize(const std::string& asked, uint64_t* size) {
  const std::string path = path_on_disk(disk_, asked);
  const Result<io::FileInfo> info = disk_.stat(path);
  if (!info.ok()) return to_leveldb(info.status());
  *size = info->size_bytes;
  return leveldb::Status::OK();
}

leveldb::Status LevelDbEnv::RenameFile(const std::string& from, const std::string& to) {
  const Result<io::FileInfo> replaced = disk_.stat(to);
  if (base::Status done = disk_.rename(from, to); !done.ok()) return to_leveldb(done);
  if (replaced.ok()) add_size(-static_cast<int64_t>(replaced->size_bytes));
  const base::Status synced = disk_.sync_dir(io::parent(to));
  if (!synced.ok() && io::base_name(to) == "CURRENT") is_current_unsure_ = true;
  return to_leveldb(synced);
}

leveldb::Status LevelDbEnv::LockFile(const std::string& path, leveldb::FileLock** lock) {
  if (kept_lock_ != nullptr) {
    *lock = kept_lock_.release();
    return leveldb::Status::OK();
  }
  Result<std::unique_ptr<io::File>> file = disk_.open(path, io::OpenMode::kCreate);
  if (!file.ok()) return to_leveldb(file.status());
  if (base::Status done = (*file)->lock(); !done.ok()) return to_leveldb(done);
  *lock = new Lock(std::move(*file));
  return leveldb::Status::OK();
}

leveldb::Status LevelDbEnv::UnlockFile(leveldb::FileLock* lock) {
  kept_lock_.reset(lock);
  if (!std::exchange(keeps_lock_, false)) kept_lock_.reset();
  return leveldb::Status::OK();
}

LevelDbEnv::LevelDbEnv(io::Disk& disk, ManifestObserver on_manifest)
    : disk_(disk), on_manifest_(std::move(on_manifest)), background_reads_(std::make_shared<BackgroundReads>()) {}

std::vector<std::string> LevelDbEnv::background_reads() const { return background_reads_->get(); }

void LevelDbEnv::set_read_patience(base::Duration patience) { background_reads_->patience = patience; }

base::Status LevelDbEnv::failed_read() const { return background_reads_->failure(); }

void LevelDbEnv::note_manifest_synced(uint64_t bytes, std::string_view added) {
  if (on_manifest_) on_manifest_(bytes - added.size(), added);
  if (manifest_initial_bytes_ == 0) manifest_initial_bytes_ = bytes;
  manifest_bytes_ = bytes;
}

void LevelDbEnv::hold_back() {
  const std::lock_guard lock(mutex_);
  holds_back_ = true;
}

void LevelDbEnv::let_go() {
  std::vector<std::pair<void (*)(void*), void*>> held;
  {
    const std::lock_guard lock(mutex_);
    if (!holds_back_.exchange(false)) return;
    held.swap(held_);
  }
  for (const auto& [work, arg] : held) Schedule(work, arg);
}

bool LevelDbEnv::remove_left_over() {
  const std::lock_guard lock(mutex_);  // until it is gone: a new table may get its name
  if (left_over_.empty()) return false;
  (void)unlink(left_over_.back());  // LevelDB tries again when it looks for such files
  left_over_.pop_back();
  return true;
}

void LevelDbEnv::Schedule(void (*work)(void*), void* arg) {
  {
    const std::lock_guard lock(mutex_);
    if (holds_back_) return held_.emplace_back(work, arg), void();
  }
  struct Job {
    std::shared_ptr<BackgroundReads> reads;  // the environment may be gone when the work ends
    void (*work)(void*);
    void* arg;
    static void run(void* self) {
      const std::unique_ptr<Job> job(static_cast<Job*>(self));
      job->reads->begin();
      t_background = job->reads.get();
      job->work(job->arg);
      t_background = nullptr;
    }
  };
  leveldb::Env::Default()->Schedule(&Job::run, new Job{background_reads_, work, arg});
}
void LevelDbEnv::StartThread(void (*work)(void*), void* arg) { leveldb::Env::Default()->StartThread(work, arg); }

leveldb::Status LevelDbEnv::GetTestDirectory(std::string* /*path*/) {
  return leveldb::Status::NotSupported("no test directory here");
}

leveldb::Status LevelDbEnv::NewLogger(const std::string& /*path*/, leveldb::Logger** result) {
  *result = new Logger;
  return leveldb::Status::OK();
}

uint64_t LevelDbEnv::NowMicros() { return leveldb::Env::Default()->NowMicros(); }
void LevelDbEnv::SleepForMicroseconds(int micros) { leveldb::Env::Default()->SleepForMicroseconds(micros); }

base::Status disk_error(const leveldb::Status& status) {
  const std::string text = status.ToString();
  for (const int error : {ENOENT, EIO}) {
    if (text.find(base::errno_text(error)) != std::string::npos) return {Code::kInternal, text, base::cause_of_errno(error)};
  }
  return {Code::kInternal, text};
}

}  // namespace storage
