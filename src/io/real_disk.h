// The machine's disk. Thread-safe.
#pragma once

#include "io/disk.h"

namespace io {

class HeldDirectories;

class RealDisk final : public Disk {
 public:
  RealDisk() = default;
  // Reaches the paths in `held` through their descriptors. Null: there are none.
  explicit RealDisk(std::shared_ptr<HeldDirectories> held) : held_(std::move(held)) {}

  base::Result<std::unique_ptr<File>> open(const std::string& path, OpenMode how, uint32_t mode = kPrivateFileMode) override;
  base::Result<FileInfo> stat(const std::string& path) override;
  base::Result<std::vector<std::string>> list(const std::string& dir) override;
  base::Status make_dir(const std::string& dir, uint32_t mode = kPrivateDirMode) override;
  base::Status remove_dir(const std::string& dir) override;
  base::Status rename(const std::string& from, const std::string& to) override;
  base::Status unlink(const std::string& path) override;
  base::Status sync_dir(const std::string& dir) override;
  base::Result<uint64_t> free_bytes(const std::string& path) override;
  std::optional<uint64_t> free_inodes(const std::string& path) override;
  // As rename, but never in the place of another: kAlreadyExists when there is anything of the name `to`.
  // kUnimplemented if the file system has neither such a rename nor hard links. REQUIRES: no held directories.
  base::Status rename_new(const std::string& from, const std::string& to);
  // Swaps two names in one step. kUnimplemented if the file system cannot. REQUIRES: no held directories.
  base::Status exchange(const std::string& a, const std::string& b);

 private:
  std::shared_ptr<HeldDirectories> held_;
};

// How many names a file that a RealDisk opened has by now, perhaps others than then. 1 for files of other disks.
size_t count_names(const File& file);
// Makes `n` bytes at `offset` read as zeros without writing them or giving their space back. kUnimplemented where the file
// system cannot. Files of other disks get the zeros written.
base::Status make_zeros(File& file, uint64_t offset, uint64_t n);
// The same, but gives their space back.
base::Status punch_hole(File& file, uint64_t offset, uint64_t n);

}  // namespace io
