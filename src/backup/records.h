// The contents of a log chunk: committed entries, and marks that record when the member had applied them and which revision its
// store had then. Not thread-safe.
//
//   entry: type 1 (0 normal, 1 conf change) | term 8 | size 4 | data        indexes are consecutive
//   mark:  'm' | unix time in ms 8 | revision 8                             applies to the entries before it
//
// A late mark is written twice in a row.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "backup/sealed_file.h"
#include "base/ids.h"
#include "base/status.h"
#include "raft/types.h"

namespace backup {

// Members accept no longer entry, so a larger size means corruption.
inline constexpr size_t kEntryBytesMax = 512u << 20;

struct Mark {
  base::Index index;
  int64_t unix_ms = 0;
  int64_t revision = 0;
  base::Term term = {};  // of the entry; not stored in chunks. 0: unknown
  bool is_late = false;  // the member was catching up: the cluster may have committed these entries much earlier
};

// The entry of a login has the secret part of a token, which no restore needs. Any other entry is returned as it is.
raft::Entry without_token(raft::Entry entry);
void append_entry(std::string& out, const raft::Entry& entry);
void append_mark(std::string& out, const Mark& mark);

// Incremental parser of records.
class Records {
 public:
  enum class Kind { kNone, kEntry, kMark };

  explicit Records(base::Index first) : next_(first) {}
  void add(std::string_view bytes);
  // The next record; kNone if the bytes added so far hold no further complete record. Errors: kDataLoss.
  base::Result<Kind> next();
  const raft::Entry& entry() const { return entry_; }
  // A late mark is returned twice, the second time with is_late.
  const Mark& mark() const { return mark_; }
  // True if no partial record remains.
  bool at_end() const { return at_ == bytes_.size(); }

 private:
  std::string bytes_;
  size_t at_ = 0;
  base::Index next_;
  raft::Entry entry_;
  Mark mark_;
};

// Reads a file to its end, which verifies its digest, and checks that a chunk holds the entries that its header names. `visit`
// is called for each record of a chunk; an error from it ends the read.
using VisitRecord = std::function<base::Status(Records::Kind, const Records&)>;
base::Status read_to_end(Reader& file, const VisitRecord& visit = nullptr);

}  // namespace backup
