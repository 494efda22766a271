// Directories that a RealDisk reaches through descriptors instead of their paths. Thread-safe; blocking.
//
// Invariant: a directory is held from its first use until that disk renames or removes it. Meanwhile no call reaches another
// directory that has taken its path, and none creates it again. If it is moved, the calls follow it. If it is deleted, it stays
// empty, and creating a file in it fails.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "base/status.h"

namespace io {

class HeldDirectories {
 public:
  class Descriptor;
  // The arguments of openat() and its relatives.
  struct Place {
    int fd() const;
    const char* name() const { return path.c_str(); }

    std::shared_ptr<const Descriptor> directory;  // null: the working directory
    std::string path;                             // relative to it
  };

  // They need not exist yet. Paths are compared as text, apart from repeated slashes and ".".
  explicit HeldDirectories(const std::vector<std::string>& dirs);

  // Relative to the innermost held directory that is `path` or contains it.
  Place locate(const std::string& path);
  // The same for a call that changes the name itself, so a held directory is located in its parent.
  Place locate_name(const std::string& path);
  bool holds(const std::string& dir) const;
  // The next use holds whatever is at that path then.
  void release(const std::string& dir);
  // Calls `change`, which renames or removes `path` and returns 0 or an errno value. On success, the directories at and below
  // `path` are no longer held. ENOENT without a call if that name belongs to another directory than the held one.
  int change_name(const std::string& path, const std::function<int(const Place&)>& change);

  // Whether the path of a held directory leads to another one.
  bool is_replaced(const std::string& dir) const;
  // kNotFound if the path of a held directory no longer leads to it. A path that cannot be examined passes.
  base::Status check_in_place() const;

 private:
  Place locate_locked(const std::string& path, bool is_name);

  mutable std::mutex mutex_;  // guards the values of the map
  // A directory sorts before those inside it. Null: not held.
  std::map<std::string, std::shared_ptr<const Descriptor>> dirs_;
};

}  // namespace io
