#include "backup/object_store.h"

#include <sys/stat.h>

#include <algorithm>
#include <atomic>

#include "backup/s3/s3_store.h"
#include "base/log.h"
#include "io/real_disk.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr std::string_view kFileScheme = "file://", kBucketScheme = "s3://";
constexpr std::string_view kUnfinishedSuffix = ".part";
constexpr int kFolderDepthMax = 3;

std::string modification_time(const std::string& path) {
  struct stat info = {};
  if (::stat(path.c_str(), &info) != 0) return {};
  return std::to_string(int64_t{info.st_mtim.tv_sec} * 1'000'000'000 + info.st_mtim.tv_nsec);
}

// For file systems that cannot refuse an existing name, such as many FUSE and SMB mounts. The check is not atomic.
Status check_and_rename(io::Disk& disk, const std::string& from, const std::string& to) {
  static std::atomic<bool> is_logged = false;
  if (!is_logged.exchange(true)) {
    base::log::warn(
        "the backup's file system has neither hard links nor an exclusive rename; two members that write at once can overwrite "
        "each other's file, so run `etcdutl backup verify` regularly");
  }
  const Result<bool> taken = io::exists(disk, to);
  if (!taken.ok()) return taken.status();
  return *taken ? Status(Code::kAlreadyExists, "create " + to + ": file exists") : disk.rename(from, to);
}

class FileSource final : public Source {
 public:
  FileSource(std::unique_ptr<io::File> file, std::shared_ptr<const std::atomic<bool>> aborted)
      : file_(std::move(file)), aborted_(std::move(aborted)) {}
  Result<std::string> read(size_t n) override {
    if (*aborted_) return Status(Code::kCancelled, "interrupted");
    std::string bytes(n, '\0');
    const Result<size_t> read = file_->read_at(offset_, bytes.data(), n);
    if (!read.ok()) return read.status();
    bytes.resize(*read);
    offset_ += *read;
    return bytes;
  }

 private:
  const std::unique_ptr<io::File> file_;
  const std::shared_ptr<const std::atomic<bool>> aborted_;
  uint64_t offset_ = 0;
};

class FileSink final : public Sink {
 public:
  FileSink(std::unique_ptr<io::File> file, std::string unfinished, std::string path)
      : file_(std::move(file)), unfinished_(std::move(unfinished)), path_(std::move(path)) {}
  ~FileSink() override {
    if (finished_) return;
    const Status removed = io::RealDisk().unlink(unfinished_);
    if (!removed.ok()) base::log::warn("cannot remove an unfinished backup file", {{"error", removed}});
  }
  FileSink(const FileSink&) = delete;
  FileSink& operator=(const FileSink&) = delete;

  Status append(std::string_view bytes) override {
    Status written = file_->write_at(size_, bytes);
    size_ += bytes.size();
    return written;
  }
  Status finish() override {
    io::RealDisk disk;
    Status done = file_->sync();
    if (done.ok()) done = disk.rename_new(unfinished_, path_);
    if (done.code() == Code::kUnimplemented) done = check_and_rename(disk, unfinished_, path_);
    if (!done.ok()) return done;
    finished_ = true;
    return disk.sync_dir(io::parent(path_));
  }

 private:
  const std::unique_ptr<io::File> file_;
  const std::string unfinished_, path_;
  uint64_t size_ = 0;
  bool finished_ = false;
};

class DirectoryStore final : public ObjectStore {
 public:
  DirectoryStore(std::string root, const std::string& writer)
      : root_(std::move(root)), suffix_("." + writer + std::string(kUnfinishedSuffix)) {}

  Result<std::vector<StoredFile>> list() override {
    std::vector<StoredFile> files;
    Status listed = add_files("", 0, &files);
    if (!listed.ok()) return listed;
    std::erase_if(files, [](const StoredFile& file) { return file.name.ends_with(kUnfinishedSuffix); });
    return files;
  }

  Result<std::unique_ptr<Source>> open(const std::string& name) override {
    Result<std::unique_ptr<io::File>> file = disk_.open(io::join(root_, name), io::OpenMode::kRead);
    if (!file.ok()) return file.status();
    return std::unique_ptr<Source>(std::make_unique<FileSource>(std::move(*file), aborted_));
  }

  Result<std::unique_ptr<Sink>> create(const std::string& name, bool new_folder) override {
    const std::string path = io::join(root_, name);
    if (new_folder) {
      if (Status created = io::make_dirs(disk_, io::parent(path)); !created.ok()) return created;
    }
    // Fail early if the name exists. The rename in finish() makes the final, atomic check.
    const Result<bool> taken = io::exists(disk_, path);
    if (!taken.ok()) return taken.status();
    if (*taken) return Status(Code::kAlreadyExists, "create " + path + ": file exists");
    Result<std::unique_ptr<io::File>> file = disk_.open(path + suffix_, io::OpenMode::kTruncate);
    if (!file.ok()) return file.status();
    return std::unique_ptr<Sink>(std::make_unique<FileSink>(std::move(*file), path + suffix_, path));
  }

  Status replace(const std::string& name, std::string_view bytes) override {
    const std::string path = io::join(root_, name);
    if (Status created = io::make_dirs(disk_, io::parent(path)); !created.ok()) return created;
    Result<std::unique_ptr<io::File>> file = disk_.open(path + suffix_, io::OpenMode::kTruncate);
    if (!file.ok()) return file.status();
    Status done = (*file)->write_at(0, bytes);
    if (done.ok()) done = (*file)->sync();
    if (done.ok()) done = disk_.rename(path + suffix_, path);
    if (done.ok()) return disk_.sync_dir(io::parent(path));
    (void)disk_.unlink(path + suffix_);
    return done;
  }

  Status remove(const std::string& name) override {
    const std::string path = io::join(root_, name);
    Status removed = disk_.unlink(path);
    // Remove the directory with its last file. This fails harmlessly while it is not empty.
    if (removed.ok() && io::parent(path) != root_) (void)disk_.remove_dir(io::parent(path));
    return removed;
  }

  Status remove_unfinished() override {
    if (removed_unfinished_) return {};  // after the first pass, each sink removes its own leftovers
    std::vector<StoredFile> files;
    Status done = add_files("", 0, &files);
    for (const StoredFile& file : files) {
      if (!done.ok()) break;
      if (file.name.ends_with(suffix_)) done = disk_.unlink(io::join(root_, file.name));
    }
    removed_unfinished_ = done.ok();
    return done;
  }

  void abort() override { *aborted_ = true; }

 private:
  Status add_files(const std::string& subfolder, int depth, std::vector<StoredFile>* files) {
    const std::string folder = subfolder.empty() ? root_ : io::join(root_, subfolder);
    Result<std::vector<std::string>> names = disk_.list(folder);
    if (!names.ok()) return names.status().code() == Code::kNotFound ? Status() : names.status();
    for (const std::string& entry : *names) {
      const std::string name = subfolder.empty() ? entry : io::join(subfolder, entry);
      if (name == "lost+found") continue;  // at the top of a mounted volume; only root may open it
      const Result<io::FileInfo> info = disk_.stat(io::join(root_, name));
      if (info.status().code() == Code::kNotFound) continue;  // removed meanwhile
      if (!info.ok()) return info.status();
      if (!info->is_dir) {
        files->push_back({name, info->size_bytes, modification_time(io::join(root_, name))});
      } else if (depth + 1 < kFolderDepthMax) {
        if (Status added = add_files(name, depth + 1, files); !added.ok()) return added;
      }
    }
    return {};
  }

  const std::string root_, suffix_;
  io::RealDisk disk_;
  const std::shared_ptr<std::atomic<bool>> aborted_ = std::make_shared<std::atomic<bool>>(false);
  bool removed_unfinished_ = false;
};

}  // namespace

Result<std::unique_ptr<ObjectStore>> open_object_store(const std::string& url, const std::string& writer,
                                                       const BucketBuffers& buffers) {
  if (url.starts_with(kBucketScheme)) {
    const Result<S3Settings> settings = read_s3_settings(url, variable_of_process);
    return settings.ok() ? open_bucket(*settings, variable_of_process, buffers) : settings.status();
  }
  if (!url.starts_with(kFileScheme)) {
    const std::string quoted_url = url.find('@') == std::string::npos ? ", not \"" + url + "\"" : "";
    return Status(Code::kInvalidArgument, "the backup URL must be file:///path or s3://bucket/prefix" + quoted_url);
  }
  std::string path = url.substr(kFileScheme.size());
  while (path.size() > 1 && path.back() == '/') path.pop_back();
  if (!path.starts_with('/') || path == "/") {
    return Status(Code::kInvalidArgument, "\"" + url + "\" does not name a directory: file:///path has three slashes");
  }
  return std::unique_ptr<ObjectStore>(std::make_unique<DirectoryStore>(std::move(path), writer));
}

Status check_store_url(const std::string& url) {
  if (!url.starts_with(kBucketScheme)) return open_object_store(url, "", {}).status();
  return read_s3_settings(url, [](const auto&) { return std::string(); }).status();
}

}  // namespace backup
