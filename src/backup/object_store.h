// Backup storage: write-once files whose names may contain slashes. A file appears only when it is complete, and an existing
// name cannot be written again. Blocking; one thread at a time, except for abort(). Errors use the codes of io/disk.h.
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
  std::string version = {};  // changes when the file is rewritten (ETag, modification time); empty if unknown
};

class Source {
 public:
  virtual ~Source() = default;
  // The next bytes, at most `n`; fewer only at the end.
  virtual base::Result<std::string> read(size_t n) = 0;
};

// A file that is being written. If it is destroyed before finish() has succeeded, it leaves nothing behind.
class Sink {
 public:
  virtual ~Sink() = default;
  // Announces a large file, which then has at most `bytes`. REQUIRES: nothing was appended.
  virtual void expect(uint64_t /*bytes*/) {}
  virtual base::Status append(std::string_view bytes) = 0;
  // On success the file is durable and visible. kAlreadyExists: another writer has created this name. kAborted: the service
  // discarded the upload, and the file must be written again.
  virtual base::Status finish() = 0;
};

class ObjectStore {
 public:
  virtual ~ObjectStore() = default;
  // All files, sorted by name; none if the directory or prefix does not exist.
  virtual base::Result<std::vector<StoredFile>> list() = 0;
  virtual base::Result<std::unique_ptr<Source>> open(const std::string& name) = 0;
  // `new_folder` creates the parent directory. Without it, a missing directory gives kNotFound.
  virtual base::Result<std::unique_ptr<Sink>> create(const std::string& name, bool new_folder) = 0;
  // The exception to write-once: atomically creates or overwrites a small file, and its directory. One request on S3.
  virtual base::Status replace(const std::string& name, std::string_view bytes) = 0;
  virtual base::Status remove(const std::string& name) = 0;
  // Removes what this writer left unfinished when it was killed. REQUIRES: it has no open Sink.
  virtual base::Status remove_unfinished() = 0;
  // Any thread. Fails the current operation, where possible, and all later ones.
  virtual void abort() {}
};

// The memory of one transfer to or from a bucket.
struct BucketBuffers {
  size_t part_bytes = 8u << 20;  // S3 wants at least 5 MiB
  size_t read_bytes = 4u << 20;
};

// `url`: file:///path or s3://bucket/prefix (s3_settings.h). `writer` distinguishes concurrent writers and is empty for a
// reader. kInvalidArgument says what is wrong with the URL.
base::Result<std::unique_ptr<ObjectStore>> open_object_store(const std::string& url, const std::string& writer = "",
                                                             const BucketBuffers& buffers = {});
// Checks only the form of the URL, which may be meant for another machine.
base::Status check_store_url(const std::string& url);

}  // namespace backup
