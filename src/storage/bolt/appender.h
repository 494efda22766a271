// One transaction that changes a bbolt database by appending: the leaves that change, the branches above them and a root. It
// syncs those, and then writes one meta page. So it costs what has changed, and because no other page is ever overwritten,
// a copy that reads the file from its beginning is a consistent database. Blocking; one thread at a time.
//
//   metas | ... old leaf ... old branch ... old root | new leaves, branches, root | zeros
//
// The old tree of a bucket is read along the paths to the changed keys, and what lies between them is taken over as whole
// subtrees (tree.h). Memory: one such path for each bucket that changes. Source: bbolt; wire-and-disk 7.10.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"
#include "io/disk.h"
#include "storage/bolt/page.h"
#include "storage/bolt/tree.h"

namespace storage::bolt {

// `tar` takes the size of a file before it reads the meta pages, so the file is at least this much longer than its pages, and
// at most 14 MB. The margin is a hole, which takes no disk space.
inline constexpr uint64_t kMarginBytes = 8u << 20;

class Appender {
 public:
  // For an empty file, which gets these buckets and a seal.
  static std::unique_ptr<Appender> create(std::unique_ptr<io::File> file, const std::vector<std::string>& buckets);
  // Continues the database that `meta` describes. Its checksum is carried on if it has one. kDataLoss: the root is damaged.
  static base::Result<std::unique_ptr<Appender>> open(std::unique_ptr<io::File> file, const Meta& meta);
  ~Appender();

  // The last key of a bucket and its value, before this transaction; empty if there is none.
  std::pair<std::string, std::string> last_row(std::string_view bucket);
  // Puts the row, or erases it if there is no value. A missing bucket is created. Errors are kept for status() and commit().
  // REQUIRES: the keys of one bucket ascend. The buckets may alternate.
  void set(std::string_view bucket, std::string_view key, std::optional<std::string_view> value);
  const base::Status& status() const { return status_; }
  // Of all pages so far, also the unused ones.
  uint64_t size_bytes() const { return pages_.next * pages_.page_bytes; }
  // Makes the changes visible and durable, and returns the new meta. After an error the file has the old state or the new one.
  // Call it once.
  base::Result<Meta> commit();

 private:
  struct Node;
  class Merge;
  struct Bucket {
    std::string value;             // in the root's leaf; empty: the bucket is new
    std::unique_ptr<Merge> merge;  // null: it has not changed
  };

  Appender(std::unique_ptr<io::File> file, const Meta& meta);
  void read_buckets(uint64_t id, size_t depth);
  std::unique_ptr<Node> read_root(std::string_view bucket);
  std::unique_ptr<Node> read_node(uint64_t id);
  std::unique_ptr<Node> parse_node(uint64_t id, std::string bytes);
  void drop(const Node& node);
  void fail(base::Status error);
  void write_pages();

  const std::unique_ptr<io::File> file_;
  const Meta meta_;  // txid 0: the file is new
  Pages pages_;
  std::map<std::string, Bucket, std::less<>> buckets_;
  uint64_t file_bytes_ = 0;  // 0: not known yet
  uint64_t unsynced_bytes_ = 0;
  base::Status status_;
};

}  // namespace storage::bolt
