// Reads stored pairs by their revisions from a view, many one after the other: rows near to each other cost a step instead of a
// search, the least in ascending order. Any thread, one at a time.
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
  // `view` outlives this.
  explicit PairReader(const storage::View& view);
  ~PairReader();
  PairReader(const PairReader&) = delete;
  PairReader& operator=(const PairReader&) = delete;

  // Goes to a pair. False: no such row. kDataLoss from the engine, here and below.
  base::Result<bool> find(Revision revision);
  // Of the pair found last.
  size_t size() const;
  // Until the next find(). A long value is not read for it: then it is shorter than size().
  std::string_view outline() const;
  // REQUIRES: room for size() bytes.
  base::Status copy(char* to) const;

  // Finds the pair and appends it to `out`.
  base::Result<bool> read(Revision revision, std::string* out);
  // Copies pairs to their places in `to`, which are as large as their versions say, in this order. Less than all of them: the
  // next one is not there, or has another size.
  struct Wanted {
    const KeyRecord* record;  // the caller's
    Version version;
    size_t at;
  };
  base::Result<size_t> copy(std::span<const Wanted> pairs, char* to);
  // The same, where each has a place of its own.
  struct Place {
    Revision revision;
    size_t bytes;
    char* to;
  };
  base::Result<size_t> copy(std::span<const Place> pairs);

 private:
  template <class PlaceOf>
  base::Result<size_t> copy_all(size_t count, const PlaceOf& place_of);
  template <class PlaceOf>
  size_t copy_run(size_t from, size_t count, const PlaceOf& place_of);

  const storage::View& view_;
  std::unique_ptr<storage::EngineIterator> rows_;
  Revision last_;
  bool is_alone_ = false;  // what was found is in alone_
  std::string alone_;
};

}  // namespace mvcc
