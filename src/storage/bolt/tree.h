// Builds the pages of one B+ tree from left to right: from rows, and from subtrees that the file has already. A page comes
// behind the pages that it points to, so nothing is written twice. Pure. Memory: a leaf, and a branch for each level.
//
// Invariant: all leaves are equally deep, and each branch has at least two children, or bbolt panics when it rebalances.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "storage/bolt/format.h"

namespace storage::bolt {

inline constexpr size_t kWritePageBytes = 4096;
// A tree in reserved pages spends at most this fraction of its rows' bytes on headers, branches and unused ends of pages.
inline constexpr uint64_t kOverheadDivisor = 20;

// Hands out page ids, and keeps the pages' bytes unless it only counts.
struct Pages {
  size_t page_bytes = kWritePageBytes;
  uint64_t next = kFirstPage;
  bool keep = false;
  std::optional<uint64_t> checksum{};  // if set, each page is added to it (page.h)
  std::string bytes{};

  // `fill` appends what stands behind the header, `used_bytes` with it.
  uint64_t add(uint16_t flags, size_t count, size_t used_bytes, const std::function<void(std::string&)>& fill);
  void add_unused(uint64_t pages);
};

// A leaf takes further pages until little of its last one is unused, which is so at 64 KB at the latest. Leaves of two rows
// would make the file twice as large as its rows of 2 KB.
// In reserved pages a leaf ends only where the overhead of all leaves so far stays within its share, at 84 KB at the latest.
class Tree {
 public:
  struct Child {
    std::string first_key;
    uint64_t id;
  };
  // Returns the children of a branch, whose page is then no longer part of the tree.
  using OpenBranch = std::function<std::vector<Child>(uint64_t id)>;

  explicit Tree(Pages& pages, bool is_reserved = false) : pages_(pages), is_reserved_(is_reserved) {}

  // While only counting, `value` is ignored.
  void add(uint32_t flags, std::string_view key, std::string_view value, size_t value_bytes);
  // A leaf has height 0. False: a branch below that height would be left with one child, so add the subtree's children instead.
  bool add_subtree(size_t height, Child subtree);

  // Each of these ends the tree. REQUIRES after add_subtree(): `open_branch`.
  // The root's page.
  uint64_t finish(const OpenBranch& open_branch = nullptr);
  // The bucket's value in the root's leaf. While only counting, only its size is right.
  std::string finish_bucket(const OpenBranch& open_branch = nullptr);

 private:
  struct Element {
    uint32_t flags, key_bytes, value_bytes;
  };
  struct Level {
    std::vector<Child> children;  // of branches that are not closed yet
    size_t bytes = kPageHeaderBytes;
    size_t fit = 0;  // so many of the first fit one page; at least two, whatever their size
  };

  size_t leaf_room() const;
  uint64_t leaf_overhead() const;
  bool is_leaf_full(size_t next_row_bytes) const;
  void append_leaf(std::string& out) const;
  void close_leaf();
  void add_child(size_t at, Child child);
  void append_child(Level& level, Child child) const;
  void close_branch(size_t at, size_t count);
  void close_level(size_t at);

  Pages& pages_;
  const bool is_reserved_;
  uint64_t row_bytes_ = 0;         // of all rows
  uint64_t overhead_bytes_ = 0;    // of all closed leaves
  std::vector<Element> elements_;  // of the open leaf
  std::string data_;               // its keys and values
  std::string first_key_;
  size_t leaf_bytes_ = kPageHeaderBytes;
  std::vector<Level> levels_;  // by the height of their children
};

}  // namespace storage::bolt
