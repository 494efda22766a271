#include "storage/bolt/writer.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/bytes.h"
#include "base/verify.h"
#include "storage/bolt/buckets.h"
#include "storage/bolt/format.h"
#include "storage/keyspace.h"

namespace storage::bolt {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr size_t kInlineBytesMax = kWritePageBytes / 4;  // of the leaf page of a bucket that goes into the root's leaf
constexpr size_t kLeafRowsMin = 2;                       // as bbolt: two rows of 5 KB take three pages, not two of two
constexpr size_t kPageChildrenMin = 2;                   // bbolt cannot rebalance a branch of one child
constexpr size_t kLastLeafBytes = 32u << 10;            // by which a piece of the file usually exceeds its size at most
constexpr uint64_t kTxid = 2;                            // even: the newer meta is page 0
// A leaf may leave this many bytes of its pages unused, or this fraction of them if that is more.
constexpr size_t kLeafSlackBytes = 512, kLeafSlackDivisor = 16;

// A tree in reserved pages spends at most this fraction of its rows' bytes on headers, branches and unused ends of pages.
constexpr uint64_t kOverheadDivisor = 20;
constexpr uint64_t kRevisionBytesMax = 18;  // of a key in bucket `key`
// What a leaf adds to the branches of all levels. A branch page holds 120 revisions, which makes 4096 / 119 bytes.
constexpr uint64_t kBranchBytesPerLeaf = 35;
// Pages outside that account: rounding, the end of the last leaf, and the last two branches on each of five levels.
constexpr uint64_t kLastPagesMax = 12;
// For rows that the totals miss: old etcd releases wrote some tombstones twice, and the key index has only the first.
constexpr uint64_t kMarginDivisor = 256;
// A smaller bucket is measured, which takes no time and leaves no unused pages.
constexpr uint64_t kReservedBytesMin = 256u << 10;

uint64_t pages_to_reserve(const KeyTotals& totals) {
  const uint64_t bytes = totals.value_bytes + totals.rows * (kElementBytes + kRevisionBytesMax);
  if (bytes < kReservedBytesMin) return 0;
  return (bytes + bytes / kOverheadDivisor + bytes / kMarginDivisor) / kWritePageBytes + kLastPagesMax;
}

void append_le16(std::string& out, uint16_t v) { out.append(reinterpret_cast<const char*>(&v), sizeof v); }
void append_le32(std::string& out, uint32_t v) { out.append(reinterpret_cast<const char*>(&v), sizeof v); }

void append_page_header(std::string& out, uint64_t id, uint16_t flags, size_t count, uint64_t overflow) {
  VERIFY(count < UINT16_MAX && overflow <= UINT32_MAX);
  base::append_le64(out, id);
  append_le16(out, flags);
  append_le16(out, static_cast<uint16_t>(count));
  append_le32(out, static_cast<uint32_t>(overflow));
}

void append_meta(std::string& out, uint64_t id, uint64_t root, uint64_t end, uint64_t txid) {
  const size_t page = out.size();
  append_page_header(out, id, kMetaPage, 0, 0);
  const size_t begin = out.size();
  append_le32(out, kMagic);
  append_le32(out, kFormatVersion);
  append_le32(out, kWritePageBytes);
  append_le32(out, 0);
  base::append_le64(out, root);
  base::append_le64(out, 0);
  base::append_le64(out, kNoFreelist);
  base::append_le64(out, end);
  base::append_le64(out, txid);
  base::append_le64(out, fnv1a(std::string_view(out).substr(begin)));
  out.resize(page + kWritePageBytes, '\0');
}

// Hands out page ids; keeps the pages' bytes, or only counts.
struct Pages {
  uint64_t next = kFirstPage;
  bool keep = false;
  std::string bytes;

  // `fill` appends what stands behind the header.
  template <class Fill>
  uint64_t add(uint16_t flags, size_t count, size_t page_bytes, const Fill& fill) {
    const uint64_t id = next;
    const uint64_t pages = (page_bytes + kWritePageBytes - 1) / kWritePageBytes;
    next += pages;
    if (!keep) return id;
    const size_t begin = bytes.size();
    append_page_header(bytes, id, flags, count, pages - 1);
    fill(bytes);
    VERIFY(bytes.size() - begin == page_bytes);
    bytes.resize(begin + pages * kWritePageBytes, '\0');
    return id;
  }

  void add_unused(uint64_t pages) {
    next += pages;
    if (keep) bytes.append(pages * kWritePageBytes, '\0');
  }
};

// One B+ tree from its rows in order. A leaf takes further pages until little of its last one is unused, which is so at
// 64 KB at the latest. Leaves of two rows would make the file twice as large as its rows of 2 KB.
// In reserved pages a leaf ends only where the overhead of all leaves so far stays within its share, at 84 KB at the latest.
class Tree {
 public:
  explicit Tree(Pages& pages, bool is_reserved = false) : pages_(pages), is_reserved_(is_reserved) {}

  // While only counting, `value` is ignored.
  void add(uint32_t flags, std::string_view key, std::string_view value, size_t value_bytes) {
    const size_t bytes = kElementBytes + key.size() + value_bytes;
    if (is_leaf_full(bytes)) close_leaf();
    if (elements_.empty()) first_key_.assign(key);
    elements_.push_back({flags, static_cast<uint32_t>(key.size()), static_cast<uint32_t>(value_bytes)});
    leaf_bytes_ += bytes;
    row_bytes_ += bytes;
    if (!pages_.keep) return;
    data_.append(key);
    data_.append(value);
  }

  // The bucket's value in the root's leaf; the tree is done with. While only counting, its bytes are right in number only.
  std::string finish_bucket() {
    std::string value;
    if (is_reserved_ || !levels_.empty() || leaf_bytes_ > kInlineBytesMax) {
      base::append_le64(value, finish());
      base::append_le64(value, 0);
      return value;
    }
    value.assign(kBucketHeaderBytes, '\0');
    append_page_header(value, 0, kLeafPage, elements_.size(), 0);
    if (pages_.keep) append_leaf(value);
    value.resize(kBucketHeaderBytes + leaf_bytes_, '\0');
    return value;
  }

  // The root's page.
  uint64_t finish() {
    if (!elements_.empty() || levels_.empty()) close_leaf();
    for (size_t level = 0;; ++level) {
      const Level& open = levels_[level];
      if (level + 1 == levels_.size() && open.children.size() == 1) return open.children.front().id;
      // One more than a page holds: the last branch would have a single child.
      if (open.children.size() > open.fit && open.fit > kPageChildrenMin) {
        close_branch(level, open.children.size() - kPageChildrenMin);
      }
      close_branch(level, levels_[level].children.size());
    }
  }

 private:
  struct Element {
    uint32_t flags, key_bytes, value_bytes;
  };
  struct Child {
    std::string first_key;
    uint64_t id;
  };
  struct Level {
    std::vector<Child> children;  // of branches not closed yet
    size_t bytes = kPageHeaderBytes;
    size_t fit = 0;  // so many of the first fit one page; kPageChildrenMin at least, whatever their size
  };

  size_t leaf_room() const { return (kWritePageBytes - leaf_bytes_ % kWritePageBytes) % kWritePageBytes; }
  uint64_t leaf_overhead() const { return kPageHeaderBytes + leaf_room() + kBranchBytesPerLeaf; }

  bool is_leaf_full(size_t next_row_bytes) const {
    const size_t room = leaf_room();
    if (elements_.size() < kLeafRowsMin || next_row_bytes <= room) return false;
    if (is_reserved_) return overhead_bytes_ + leaf_overhead() <= row_bytes_ / kOverheadDivisor;
    return room <= std::max(kLeafSlackBytes, (leaf_bytes_ + room) / kLeafSlackDivisor);
  }

  void append_leaf(std::string& out) const {
    size_t position = elements_.size() * kElementBytes;
    for (size_t i = 0; i < elements_.size(); ++i) {
      const Element& element = elements_[i];
      append_le32(out, element.flags);
      append_le32(out, static_cast<uint32_t>(position - i * kElementBytes));
      append_le32(out, element.key_bytes);
      append_le32(out, element.value_bytes);
      position += element.key_bytes + element.value_bytes;
    }
    out.append(data_);
  }

  void close_leaf() {
    const uint64_t id = pages_.add(kLeafPage, elements_.size(), leaf_bytes_, [this](std::string& out) { append_leaf(out); });
    overhead_bytes_ += leaf_overhead();
    elements_.clear();
    data_.clear();
    leaf_bytes_ = kPageHeaderBytes;
    add_child(0, Child{std::move(first_key_), id});
    first_key_.clear();
  }

  void add_child(size_t at, Child child) {
    if (at == levels_.size()) levels_.emplace_back();
    Level& level = levels_[at];
    append_child(level, std::move(child));
    // A branch is closed only when two more children are there, so that the next one has enough of them.
    if (level.children.size() >= level.fit + kPageChildrenMin) close_branch(at, level.fit);
  }

  static void append_child(Level& level, Child child) {
    level.bytes += kElementBytes + child.first_key.size();
    level.children.push_back(std::move(child));
    if (level.bytes <= kWritePageBytes || level.children.size() <= kPageChildrenMin) level.fit = level.children.size();
  }

  // Makes a branch of the first `count` children of the level and hands it to the level above.
  void close_branch(size_t at, size_t count) {
    std::vector<Child> all = std::move(levels_[at].children);
    size_t bytes = kPageHeaderBytes;
    for (size_t i = 0; i < count; ++i) bytes += kElementBytes + all[i].first_key.size();
    const uint64_t id = pages_.add(kBranchPage, count, bytes, [&all, count](std::string& out) {
      size_t position = count * kElementBytes;
      for (size_t i = 0; i < count; ++i) {
        append_le32(out, static_cast<uint32_t>(position - i * kElementBytes));
        append_le32(out, static_cast<uint32_t>(all[i].first_key.size()));
        base::append_le64(out, all[i].id);
        position += all[i].first_key.size();
      }
      for (size_t i = 0; i < count; ++i) out.append(all[i].first_key);
    });
    Child parent{all.front().first_key, id};
    levels_[at] = Level();
    for (size_t i = count; i < all.size(); ++i) append_child(levels_[at], std::move(all[i]));
    add_child(at + 1, std::move(parent));
  }

  Pages& pages_;
  const bool is_reserved_;
  uint64_t row_bytes_ = 0;         // of all rows
  uint64_t overhead_bytes_ = 0;    // of all closed leaves
  std::vector<Element> elements_;  // of the open leaf
  std::string data_;               // its keys and values
  std::string first_key_;
  size_t leaf_bytes_ = kPageHeaderBytes;
  std::vector<Level> levels_;
};

Status impossible(const std::string& what) { return Status(Code::kInternal, "bolt: cannot write " + what); }

}  // namespace

// One pass: the trees of the buckets one after the other, and that of the root.
class Writer::Layout {
 public:
  Layout(const std::vector<std::string>& buckets, bool keep, bool reserves_keys)
      : buckets_(buckets), reserves_keys_(reserves_keys), root_(pages_) {
    pages_.keep = keep;
  }

  Status add(std::string_view bucket, std::string_view key, std::string_view value, size_t value_bytes) {
    while (at_ < buckets_.size() && buckets_[at_] < bucket) close_bucket();
    if (at_ == buckets_.size() || buckets_[at_] != bucket) {
      return impossible("a row of bucket " + std::string(bucket) + ": the bucket is unknown or already written");
    }
    if (key.empty() || key.size() > kKeyBytesMax || value_bytes > kValueBytesMax) {
      return impossible("a row of bucket " + std::string(bucket) + " with a key of " + std::to_string(key.size()) +
                        " bytes and a value of " + std::to_string(value_bytes));
    }
    if (tree_ && key <= last_key_) return impossible("rows out of order: key " + base::hex_bytes(key));
    if (!tree_) open_bucket();
    last_key_.assign(key);
    tree_->add(0, key, value, value_bytes);
    return {};
  }

  // All rows were added.
  void close_buckets() {
    while (at_ < buckets_.size()) close_bucket();
  }
  void add_unused(uint64_t pages) { pages_.add_unused(pages); }
  // The root's page. REQUIRES: close_buckets().
  uint64_t finish() { return root_.finish(); }
  uint64_t end() const { return pages_.next; }
  std::string& bytes() { return pages_.bytes; }

 private:
  void open_bucket() { tree_.emplace(pages_, reserves_keys_ && buckets_[at_] == bucket_name(Bucket::kKey)); }

  void close_bucket() {
    if (!tree_) open_bucket();
    const std::string bucket = tree_->finish_bucket();
    root_.add(kBucketElement, buckets_[at_], bucket, bucket.size());
    tree_.reset();
    ++at_;
  }

  const std::vector<std::string>& buckets_;
  const bool reserves_keys_;
  size_t at_ = 0;  // the bucket whose rows come now
  Pages pages_;
  Tree root_;
  std::optional<Tree> tree_;  // of the bucket at_; nullopt: no row yet
  std::string last_key_;
};

Writer::Writer(std::vector<std::string> buckets, OpenRows open)
    : buckets_(std::move(buckets)), open_(std::move(open)), open_for_sizes_(open_) {}

Writer::Writer(const View& view, std::optional<KeyTotals> totals)
    : buckets_(bucket_names()),
      reserved_pages_(totals ? pages_to_reserve(*totals) : 0),
      open_([&view] { return rows_of(view); }),
      open_for_sizes_([this, &view] { return reserved_pages_ > 0 ? outlines_without_keys_of(view) : outlines_of(view); }) {}

Writer::~Writer() = default;

Status Writer::add_row() { return layout_->add(rows_->bucket(), rows_->key(), rows_->value(), rows_->value_bytes()); }

Status Writer::mismatch() const {
  if (reserved_pages_ > 0) return Status(Code::kOutOfRange, "bolt: the store has more rows than its key index counts");
  return impossible("the database: its rows were not the same in the second pass");
}

Result<bool> Writer::measure(size_t bytes_max) {
  VERIFY(!measured_);
  if (layout_ == nullptr) {
    layout_ = std::make_unique<Layout>(buckets_, false, reserved_pages_ > 0);
    rows_ = open_for_sizes_();
  }
  for (size_t seen = 0; seen < bytes_max;) {
    if (!rows_->next()) {
      if (!rows_->status().ok()) return rows_->status();
      layout_->close_buckets();
      layout_->add_unused(reserved_pages_);
      buckets_end_ = layout_->end();
      root_ = layout_->finish();
      size_ = layout_->end() * kWritePageBytes;
      measured_ = true;
      layout_.reset();
      rows_.reset();
      return true;
    }
    if (Status added = add_row(); !added.ok()) return added;
    seen += kElementBytes + rows_->key().size() + rows_->value().size();
  }
  size_ = layout_->end() * kWritePageBytes;
  return false;
}

Result<bool> Writer::read(std::string* out, size_t bytes_max) {
  VERIFY(measured_);
  if (layout_ == nullptr) {
    layout_ = std::make_unique<Layout>(buckets_, true, reserved_pages_ > 0);
    rows_ = open_();
    const uint64_t end = size_ / kWritePageBytes;
    append_meta(layout_->bytes(), 0, root_, end, kTxid);
    append_meta(layout_->bytes(), 1, root_, end, kTxid - 1);
  }
  layout_->bytes().reserve(std::min<uint64_t>(bytes_max, size_) + kLastLeafBytes);
  bool more = true;
  while (more && layout_->bytes().size() < bytes_max) {
    if (rows_ != nullptr && rows_->next()) {
      if (Status added = add_row(); !added.ok()) return added;
    } else if (rows_ != nullptr) {
      if (!rows_->status().ok()) return rows_->status();
      layout_->close_buckets();
      rows_.reset();
    } else if (reserved_pages_ > 0 && layout_->end() < buckets_end_) {
      layout_->add_unused(1);
    } else {
      if (layout_->finish() != root_ || layout_->end() * kWritePageBytes != size_) return mismatch();
      more = false;
    }
    if (more && layout_->end() > buckets_end_) return mismatch();
  }
  if (out->empty()) {
    out->swap(layout_->bytes());
  } else {
    out->append(layout_->bytes());
  }
  layout_->bytes().clear();
  return more;
}

}  // namespace storage::bolt
