#include "datadir/read_errors.h"

#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "cluster/paths.h"

namespace datadir {
namespace {

base::Status read_to_the_end(io::Disk& disk, const std::string& path) {
  constexpr size_t kPieceBytes = 1u << 20;
  const base::Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
  if (!file.ok()) return file.status();
  std::string piece(kPieceBytes, '\0');
  for (uint64_t at = 0;; at += kPieceBytes) {
    const base::Result<size_t> got = (*file)->read_at(at, piece.data(), kPieceBytes);
    if (!got.ok() || *got < kPieceBytes) return got.status();
  }
}

}  // namespace

struct ReadErrorDisk::Errors {
  explicit Errors(bool lasted) : have_lasted(lasted) {}
  const bool have_lasted;
  std::mutex mutex;  // guards `first`
  base::Status first;
};

class ReadErrorDisk::File final : public io::ForwardingFile {
 public:
  File(std::unique_ptr<io::File> file, std::shared_ptr<Errors> errors)
      : ForwardingFile(std::move(file)), errors_(std::move(errors)) {}

  base::Result<size_t> read_at(uint64_t offset, char* into, size_t n) const override {
    base::Result<size_t> got = ForwardingFile::read_at(offset, into, n);
    if (got.status().cause() != base::Cause::kIoError) return got;
    const std::lock_guard hold(errors_->mutex);
    if (errors_->first.ok()) errors_->first = got.status();
    if (!errors_->have_lasted) return got;
    return base::Status(base::Code::kDataLoss, std::string(got.status().text()), base::Cause::kIoError);
  }

 private:
  const std::shared_ptr<Errors> errors_;
};

ReadErrorDisk::ReadErrorDisk(io::Disk& inner, bool have_lasted)
    : ForwardingDisk(inner), errors_(std::make_shared<Errors>(have_lasted)) {}

base::Status ReadErrorDisk::first_error() const {
  const std::lock_guard hold(errors_->mutex);
  return errors_->first;
}

std::unique_ptr<io::File> ReadErrorDisk::wrap(std::unique_ptr<io::File> file) {
  return std::make_unique<File>(std::move(file), errors_);
}

base::Status find_unreadable_block(io::Disk& disk, const cluster::Config& config) {
  for (const auto& [dir, infix] : {std::pair(config.paths().store(), ""), std::pair(config.snap_dir(), ".snap.db")}) {
    const base::Result<std::vector<std::string>> names = disk.list(dir);
    for (const std::string& name : names.ok() ? *names : std::vector<std::string>()) {
      if (name.find(infix) == std::string::npos) continue;
      base::Status read = read_to_the_end(disk, io::join(dir, name));
      if (read.cause() == base::Cause::kIoError) return read;
    }
  }
  return {};
}

}  // namespace datadir
