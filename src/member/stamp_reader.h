// Reads stamps from a view: those of given revisions, and the revisions around a time. Blocking; any thread, one at a time.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/status.h"
#include "mvcc/index/key_index.h"
#include "mvcc/stamps/stamp_rows.h"
#include "stamp.pb.h"
#include "storage/backend.h"

namespace member {

// For each key of the request, the revision of its last version up to the given one; 0: there is none. Core loop.
// REQUIRES: as many keys as revisions.
std::vector<int64_t> revisions_of(const mvcc::KeyIndex& index, const stamppb::StampsRequest& request);

class StampReader {
 public:
  explicit StampReader(std::shared_ptr<const storage::View> view) : view_(std::move(view)) {}

  // Empty if the revision has none. The author is valid until the next call. Neighbouring revisions share one read.
  base::Result<wire::Stamp> get(int64_t revision);
  base::Result<stamppb::StampsResponse> get_all(std::span<const int64_t> revisions);

  struct Search {
    int64_t unix_ms = 0;
    int64_t now_ms = 0;               // by the caller's clock; a later stamp is a conflict
    int64_t oldest = 1, current = 1;  // the revisions to search
  };
  // A binary search. It steps over revisions without a time.
  base::Result<stamppb::FindTimeResponse> find(const Search& search);

 private:
  struct Timed {
    int64_t revision = 0, unix_ms = 0;
  };
  base::Status read_tail();
  // Loads the first row from `number` on. False: there is none.
  base::Result<bool> load_from(int64_t number);
  // The first revision in [first, last] that has a time; revision 0: none.
  base::Result<Timed> first_timed(int64_t first, int64_t last);

  const std::shared_ptr<const storage::View> view_;
  std::unique_ptr<storage::EngineIterator> rows_;
  std::optional<mvcc::StampTail> tail_;
  int64_t asked_ = -1, number_ = -1;  // no row is in [asked_, number_)
  std::string row_;
  std::vector<mvcc::PlacedStamp> stamps_;  // of row_
};

}  // namespace member
