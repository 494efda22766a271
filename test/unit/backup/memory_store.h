// An object store in memory, whose files the tests may damage.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "backup/object_store.h"

namespace backup {

class MemoryStore final : public ObjectStore {
 public:
  std::map<std::string, std::string> files;

  base::Result<std::vector<StoredFile>> list() override {
    std::vector<StoredFile> out;
    for (const auto& [name, bytes] : files) out.push_back({name, bytes.size()});
    return out;
  }
  std::string busy;  // a file that is temporarily unavailable
  size_t opened = 0;
  base::Result<std::unique_ptr<Source>> open(const std::string& name) override {
    ++opened;
    if (name == busy) return base::Status(base::Code::kUnavailable, "slow down");
    const auto file = files.find(name);
    if (file == files.end()) return base::Status(base::Code::kNotFound, "open " + name + ": no such file or directory");
    return std::unique_ptr<Source>(std::make_unique<Bytes>(file->second));
  }
  base::Result<std::unique_ptr<Sink>> create(const std::string& name, bool) override {
    return std::unique_ptr<Sink>(std::make_unique<File>(*this, name));
  }
  base::Status replace(const std::string& name, std::string_view bytes) override {
    files[name] = bytes;
    return {};
  }
  bool append_only = false;
  base::Status remove(const std::string& name) override {
    if (append_only) return base::Status(base::Code::kPermissionDenied, "removal is not allowed");
    files.erase(name);
    return {};
  }
  base::Status remove_unfinished() override { return {}; }

 private:
  class Bytes final : public Source {
   public:
    explicit Bytes(std::string bytes) : bytes_(std::move(bytes)) {}
    base::Result<std::string> read(size_t n) override {
      std::string out = bytes_.substr(at_, n);
      at_ += out.size();
      return out;
    }

   private:
    const std::string bytes_;
    size_t at_ = 0;
  };
  class File final : public Sink {
   public:
    File(MemoryStore& store, std::string name) : store_(store), name_(std::move(name)) {}
    base::Status append(std::string_view bytes) override {
      bytes_ += bytes;
      return {};
    }
    base::Status finish() override {
      const bool is_new = store_.files.try_emplace(name_, bytes_).second;
      return is_new ? base::Status() : base::Status(base::Code::kAlreadyExists, "file exists");
    }

   private:
    MemoryStore& store_;
    const std::string name_;
    std::string bytes_;
  };
};

}  // namespace backup
