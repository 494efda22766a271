// Reads everything of a stored pair except its value. The engine keeps long values apart from their rows
// (Engine::iterate_outlines), so the cost does not grow with the value. Owner: core loop.
#pragma once

#include <cstddef>
#include <memory>

#include "base/ids.h"
#include "base/status.h"
#include "mvcc/index/key_record.h"
#include "wire/codec.h"

namespace storage {
class EngineIterator;
class View;
}  // namespace storage

namespace mvcc {

class Store;

class OutlineReader {
 public:
  // A shorter pair is read whole, which is as fast.
  static constexpr size_t kPairBytesMin = 2048;

  // Reads from `view`, or from the store as it is at each call if that is null.
  explicit OutlineReader(const Store& store, std::shared_ptr<const storage::View> view = nullptr);
  ~OutlineReader();
  OutlineReader(const OutlineReader&) = delete;
  OutlineReader& operator=(const OutlineReader&) = delete;

  // The pair with an empty value. Its key is valid until the next call. `record` may be null. kDataLoss from the engine.
  base::Result<wire::KeyValue> read(const KeyRecord* record, const Version& version);
  // Reads nothing if the version has no lease. An engine error is fatal, because applying an entry must not fail. A fiber
  // pauses instead of waiting for the disk, as in Store::load_or_pause().
  base::LeaseId lease(const KeyRecord& record, const Version& version);
  // The cost of the engine reads since the last call (read_cost.h).
  size_t take_units();
  // Releases the engine's files and memory until the next read.
  void release();

 private:
  base::Result<wire::KeyValue> read_or_pause(const KeyRecord& record, const Version& version);
  base::Result<std::string_view> find(const KeyRecord* record, const Version& version);

  const Store& store_;
  const std::shared_ptr<const storage::View> view_;
  std::unique_ptr<storage::EngineIterator> rows_;
  std::shared_ptr<const std::string> full_pair_;  // the last pair, if it was read whole
  size_t full_read_bytes_ = 0;                    // of long pairs that were read whole since release()
  size_t units_ = 0;
};

}  // namespace mvcc
