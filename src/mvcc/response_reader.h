// A response that is read from the store in pieces: its exact size first, then its bytes. It reads one revision whatever is
// written or compacted meanwhile. Everything large that it holds is a cache, so a client that does not read needs almost no
// memory. Owner: core loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "base/status.h"

namespace mvcc {

struct ColdRows;

// The memory that sorting a range may need.
enum class SortSize : uint8_t {
  kSmall,        // no sort, or one that a single step completes
  kLargeInput,   // much while it is measured
  kLargeOutput,  // much for as long as the order is kept
};

class ResponseReader {
 public:
  // What trim() releases. Each level includes the ones before it.
  enum class Trim : uint8_t {
    kBuffers,  // a pair that was read in part, and the engine's iterators, which keep obsolete files
    kView,     // the view of the store, unless a compaction has made it the only source of the rows
    kOrder,    // the result of a sort; measure_all() restores it
  };

  virtual ~ResponseReader() = default;
  // What the next measure_all() needs.
  virtual SortSize sort_size() const = 0;
  virtual bool measured() const = 0;
  // On a fiber this pauses, and ends with kCancelled when the fiber is cancelled.
  virtual base::Status measure_all() = 0;
  // Of all that read() appends. REQUIRES: measured, as for read().
  virtual uint64_t size() const = 0;
  // One bounded step, which may append nothing. It exceeds `bytes_max` by at most one short pair, or by one key of a keys_only
  // response. False: that was all. If it needs the disk, a fiber pauses. Any other caller gets base::NoWait::error(), keeps
  // what was appended, has cold_rows() fetched and calls again.
  virtual base::Result<bool> read(std::string* out, size_t bytes_max) = 0;
  // The rows that the next step waits for; null: none.
  virtual std::shared_ptr<ColdRows> cold_rows() = 0;

  // Lets rewind() begin the reading again, once, after read() has returned false. False: this reader cannot.
  // REQUIRES: before read().
  virtual bool prepare_rewind() { return false; }
  virtual void rewind() {}

  // Whether the store no longer has its revision, so that it keeps rows and files which nothing else needs.
  virtual bool is_compacted() const = 0;
  // An estimate of the memory that it holds between two steps.
  virtual size_t held_bytes() const = 0;
  // REQUIRES: not while measure_all() is paused.
  virtual void trim(Trim level) = 0;
};

}  // namespace mvcc
