// Disk wrappers for commands: one that can be cancelled, and one that skips syncs. All other calls go to the wrapped disk,
// which outlives the wrapper; the wrapper outlives its files. Thread-safe.
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <utility>

#include "io/disk.h"

namespace io {

class ForwardingFile : public File {
 public:
  explicit ForwardingFile(std::unique_ptr<File> inner) : inner_(std::move(inner)) {}
  base::Result<size_t> read_at(uint64_t offset, char* into, size_t n) const override {
    return inner_->read_at(offset, into, n);
  }
  base::Status write_at(uint64_t offset, std::string_view bytes) override { return inner_->write_at(offset, bytes); }
  base::Status sync() override { return inner_->sync(); }
  base::Result<uint64_t> size() const override { return inner_->size(); }
  base::Status truncate(uint64_t size_bytes) override { return inner_->truncate(size_bytes); }
  base::Status allocate(uint64_t size_bytes) override { return inner_->allocate(size_bytes); }
  base::Status lock() override { return inner_->lock(); }

 private:
  const std::unique_ptr<File> inner_;
};

class ForwardingDisk : public Disk {
 public:
  explicit ForwardingDisk(Disk& inner) : inner_(inner) {}
  base::Result<std::unique_ptr<File>> open(const std::string& path, OpenMode how, uint32_t mode = kPrivateFileMode) override {
    base::Result<std::unique_ptr<File>> file = inner_.open(path, how, mode);
    return file.ok() ? wrap(std::move(*file)) : std::move(file);
  }
  base::Result<FileInfo> stat(const std::string& path) override { return inner_.stat(path); }
  base::Result<std::vector<std::string>> list(const std::string& dir) override { return inner_.list(dir); }
  base::Status make_dir(const std::string& dir, uint32_t mode = kPrivateDirMode) override { return inner_.make_dir(dir, mode); }
  base::Status remove_dir(const std::string& dir) override { return inner_.remove_dir(dir); }
  base::Status rename(const std::string& from, const std::string& to) override { return inner_.rename(from, to); }
  base::Status unlink(const std::string& path) override { return inner_.unlink(path); }
  base::Status sync_dir(const std::string& dir) override { return inner_.sync_dir(dir); }
  base::Result<uint64_t> free_bytes(const std::string& path) override { return inner_.free_bytes(path); }
  std::optional<uint64_t> free_inodes(const std::string& path) override { return inner_.free_inodes(path); }

 protected:
  virtual std::unique_ptr<File> wrap(std::unique_ptr<File> file) = 0;

 private:
  Disk& inner_;
};

// After stop(), reads and writes fail with kCancelled. The running operation then ends as on a disk error and cleans up.
class StoppableDisk final : public ForwardingDisk {
 public:
  using ForwardingDisk::ForwardingDisk;
  // Any thread. Cannot be undone.
  void stop() { stopped_ = true; }

 private:
  class StoppableFile final : public ForwardingFile {
   public:
    StoppableFile(std::unique_ptr<File> file, const std::atomic<bool>& stopped)
        : ForwardingFile(std::move(file)), stopped_(stopped) {}
    base::Result<size_t> read_at(uint64_t offset, char* into, size_t n) const override {
      return stopped_ ? interrupted() : ForwardingFile::read_at(offset, into, n);
    }
    base::Status write_at(uint64_t offset, std::string_view bytes) override {
      return stopped_ ? interrupted() : ForwardingFile::write_at(offset, bytes);
    }
    base::Status sync() override { return stopped_ ? interrupted() : ForwardingFile::sync(); }

   private:
    static base::Status interrupted() { return base::Status(base::Code::kCancelled, "interrupted"); }
    const std::atomic<bool>& stopped_;
  };
  std::unique_ptr<File> wrap(std::unique_ptr<File> file) override {
    return std::make_unique<StoppableFile>(std::move(file), stopped_);
  }

  std::atomic<bool> stopped_{false};
};

// For output that is discarded if the process dies. Call io::sync_tree() at the end to make it durable.
class UnsyncedDisk final : public ForwardingDisk {
 public:
  using ForwardingDisk::ForwardingDisk;
  base::Status sync_dir(const std::string&) override { return {}; }

 private:
  class UnsyncedFile final : public ForwardingFile {
   public:
    using ForwardingFile::ForwardingFile;
    base::Status sync() override { return {}; }
  };
  std::unique_ptr<File> wrap(std::unique_ptr<File> file) override { return std::make_unique<UnsyncedFile>(std::move(file)); }
};

}  // namespace io
