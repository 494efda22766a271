// Reads many stored key-value pairs from a view by revision. In ascending order, each block of the engine is read
// once. Any thread, one at a time.
#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "base/status.h"
#include "mvcc/index/key_record.h"

namespace storage {
class EngineIterator;
class View;
}  // namespace storage

namespace mvcc {

class PairReader {
 public:
  static constexpr int64_t kSameTableRevisions = 64;  // rows this close are likely to be in one table of the engine

  // `view` must outlive the reader.
  explicit PairReader(const storage::View& view);
  ~PairReader();
  PairReader(const PairReader&) = delete;
  PairReader& operator=(const PairReader&) = delete;

  // Appends the pair to `out`; false if there is no such row. All methods return kDataLoss from the engine.
  base::Result<bool> read(Revision revision, std::string* out);
  // Null if the row is missing or has another size. `is_outline`: a value that the engine keeps apart is left out.
  base::Result<std::shared_ptr<const std::string>> read(const Version& version, bool is_outline);
  // Copies pairs, which must ascend, to their slots in `to`, which are sized according to their versions. Stops early at a
  // pair that is missing or has a different size. Returns the number of pairs copied.
  struct Slot {
    const KeyRecord* record;  // for the caller's use
    Version version;
    size_t at;
  };
  base::Result<size_t> copy(std::span<const Slot> pairs, char* to);
  // The same, with a separate destination for each pair.
  struct Target {
    Revision revision;
    size_t bytes;
    char* to;
  };
  base::Result<size_t> copy(std::span<const Target> pairs);

  // The number of pairs so far that were far from the previous one, each of which cost a block read of its own.
  size_t scattered_pairs() const { return scattered_pairs_; }

 private:
  base::Result<bool> find(Revision revision);
  base::Status append_found(std::string* out) const;
  template <class TargetOf>
  base::Result<size_t> copy_all(size_t count, const TargetOf& target_of);

  const storage::View& view_;
  std::unique_ptr<storage::EngineIterator> rows_;
  Revision last_;
  size_t scattered_pairs_ = 0;
};

}  // namespace mvcc
