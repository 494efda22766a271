// A writable engine over a read-only one; changes stay in memory. An engine's internal rows (keys that begin with 0xff) are not
// carried over. Any thread reads; one writes.
#pragma once

#include <memory>

#include "storage/engine.h"
#include "storage/memory_engine.h"

namespace storage {

class OverlayEngine final : public Engine {
 public:
  // `below` outlives this object. `changes` is empty, or comes from another overlay of the same engine.
  OverlayEngine(const Engine& below, std::shared_ptr<MemoryEngine> changes) : below_(below), changes_(std::move(changes)) {}

  base::Result<bool> get(std::string_view key, std::string* value, const EngineSnapshot* snapshot = nullptr) const override;
  std::unique_ptr<EngineIterator> iterate(const EngineSnapshot* snapshot = nullptr) const override;
  std::unique_ptr<EngineIterator> iterate_outlines(const EngineSnapshot* snapshot = nullptr) const override;
  std::shared_ptr<const EngineSnapshot> snapshot() const override { return changes_->snapshot(); }
  base::Status write(const Changes& changes, bool sync) override;
  uint64_t size_bytes() const override { return below_.size_bytes() + changes_->size_bytes(); }
  uint64_t range_bytes(std::string_view begin, std::string_view limit) const override;
  base::Status compact(std::string_view, std::string_view) override { return {}; }

 private:
  const Engine& below_;
  const std::shared_ptr<MemoryEngine> changes_;  // each value is prefixed with kPut or kErased
};

}  // namespace storage
