// A folder with changes that are not written yet, so that an operation can compute all its files before it writes any. Reads
// see the staged files. After the first error the calls return empty values, and commit() returns that error. Paths are
// relative to the folder. Blocking.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "io/disk.h"

namespace cli::utl {

class StagedFolder {
 public:
  StagedFolder(io::Disk& disk, std::string root) : disk_(disk), root_(std::move(root)) {}

  std::string full(const std::string& path) const { return io::join(root_, path); }
  bool ok() const { return status_.ok(); }
  void fail(base::Code code, std::string text);
  // The value; or an empty one, after recording the error as one of `path`.
  template <class T>
  T take(base::Result<T> result, const std::string& path) {
    if (result.ok()) return std::move(*result);
    fail_at(path, result.status());
    return T();
  }
  void fail_at(const std::string& path, const base::Status& error);

  bool exists(const std::string& path);
  std::string read(const std::string& path);
  // The names of the folders in `parent` on the disk.
  std::vector<std::string> folders_in(const std::string& parent);

  // Returns whether that changes the file.
  bool write(const std::string& path, std::string bytes);
  // Of a file, or of a folder if it is empty by then. It need not exist.
  void remove(const std::string& path) { removed_.push_back(path); }

  // Writes the files of new folders, then the others in the order of their first write(), and then removes. If a write fails,
  // the new folders are removed again. Certificates and revocation lists are public, and all else is private.
  base::Status commit();

 private:
  using File = std::pair<std::string, std::string>;  // path and bytes
  File* find_staged(const std::string& path);
  base::Status remove_now(const std::string& path);

  io::Disk& disk_;
  const std::string root_;
  base::Status status_;
  std::vector<File> files_;
  std::vector<std::string> removed_;
};

}  // namespace cli::utl
