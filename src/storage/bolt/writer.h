// Writes a bbolt database in one forward pass: etcd's tools read it, and etcd itself goes on writing in it. For
// Maintenance.Snapshot, which streams it to a client while the socket drains.
//
// The file begins with the metas, which name the root and the size, and the first message of a snapshot tells its size: both
// are known only when every row was placed. So the rows are walked twice over one pinned view: measure() places them without
// writing, then read() places them again and gives the bytes. The first pass needs only sizes, so a store's long values are
// read once. There is no temporary file, because the disk may be full just when a backup is wanted. Memory is flat: a leaf, a
// branch for each level, and the bytes not fetched yet.
//
// A running member knows the totals of bucket `key`, which is nearly all of a store. Then the first pass skips that bucket and
// reserves pages for it, about 5% more than its rows take, and the second pass packs its leaves tightly enough to fit. The
// pages that are left over are zeros, which bbolt takes for free pages:
//
//   metas | buckets before `key` | `key` | buckets after it | unused | root
//
// A branch page comes right behind the pages it points to, the root last. No freelist is stored, as etcd stores none.
// No clock, no thread; may move between threads. Source: bbolt; wire-and-disk 7.8.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "storage/bolt/rows.h"
#include "storage/bolt/tree.h"

namespace storage {
class View;
}

namespace storage::bolt {

// Upper bounds for bucket `key`. What they exceed the truth by becomes unused pages.
struct KeyTotals {
  uint64_t rows = 0;
  uint64_t value_bytes = 0;
};

class Writer {
 public:
  // Begins a walk. Each of the two gives the same rows.
  using OpenRows = std::function<std::unique_ptr<Rows>()>;

  // `buckets`: all there are, ascending; the file has each of them, with rows or without.
  Writer(std::vector<std::string> buckets, OpenRows open);
  // The database of a store. `view` outlives this.
  explicit Writer(const View& view, std::optional<KeyTotals> totals = std::nullopt);
  ~Writer();
  Writer(const Writer&) = delete;
  Writer& operator=(const Writer&) = delete;

  // The first pass, in steps: looks at rows until about `bytes_max` bytes of them were read. True: size() is known.
  // Errors: the rows' own; kInternal: rows out of order, of an unknown bucket, or of sizes that bbolt cannot hold.
  base::Result<bool> measure(size_t bytes_max);
  // Bytes of the file; during the first pass, of the part that is measured.
  uint64_t size() const { return size_; }

  // The second pass: appends the file's next bytes to *out, whole pages, `bytes_max` of them or up to two rows more. False:
  // that was the last of it, size() bytes in all. Errors as above; kInternal if the rows were not the same again;
  // kOutOfRange if they exceed their totals and do not fit.
  // REQUIRES: measured, and true so far.
  base::Result<bool> read(std::string* out, size_t bytes_max);

 private:
  class Layout;
  base::Status add_row();
  base::Status mismatch() const;

  const std::vector<std::string> buckets_;
  const uint64_t reserved_pages_ = 0;  // for bucket `key`; 0: it is measured
  const OpenRows open_;
  const OpenRows open_for_sizes_;
  std::unique_ptr<Rows> rows_;  // null after the last row
  std::unique_ptr<Layout> layout_;
  bool measured_ = false;
  uint64_t size_ = 0;
  uint64_t root_ = 0;
  uint64_t buckets_end_ = 0;  // the page after those of the buckets, unused ones included
};

}  // namespace storage::bolt
