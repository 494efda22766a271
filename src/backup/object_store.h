// Where backups are kept: files that are written once, under names with slashes. A name is there when its file is whole, and
// nobody can take a name twice. Blocking; one thread at a time, but for abort(). Errors: io/disk.h's codes.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace backup {

struct StoredFile {
  std::string name;
  uint64_t size_bytes = 0;
};

class Source {
 public:
  virtual ~Source() = default;
  // The next bytes, at most `n`; fewer only at the end.
  virtual base::Result<std::string> read(size_t n) = 0;
};

// A file that is being written; destroyed before finish() has returned ok, it leaves nothing behind.
class Sink {
 public:
  virtual ~Sink() = default;
  virtual base::Status append(std::string_view bytes) = 0;
  // Durable, and under its name, when this returns ok. kAlreadyExists: somebody else has that name.
  virtual base::Status finish() = 0;
};

class ObjectStore {
 public:
  virtual ~ObjectStore() = default;
  // All files, in the order of their names; none when the place does not exist.
  virtual base::Result<std::vector<StoredFile>> list() = 0;
  virtual base::Result<std::unique_ptr<Source>> open(const std::string& name) = 0;
  // `new_folder`: the first of its folder; for others kNotFound when that is gone.
  virtual base::Result<std::unique_ptr<Sink>> create(const std::string& name, bool new_folder) = 0;
  virtual base::Status remove(const std::string& name) = 0;
  // Removes what this writer left unfinished when it was killed. REQUIRES: it writes nothing now.
  virtual base::Status remove_unfinished() = 0;
  // Any thread: ends what is under way, where that is possible, and all that comes. For good.
  virtual void abort() {}
};

// `url`: file:///path or s3://bucket/prefix (s3_settings.h). `writer` tells those who write there at the same time apart;
// empty: who only reads. kInvalidArgument names what is wrong with the URL.
base::Result<std::unique_ptr<ObjectStore>> open_place(const std::string& url, const std::string& writer = "");

}  // namespace backup
