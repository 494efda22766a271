#include "storage/bolt/writer.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/bytes.h"
#include "base/verify.h"
#include "storage/bolt/buckets.h"
#include "storage/bolt/format.h"
#include "storage/bolt/page.h"
#include "storage/keyspace.h"

namespace storage::bolt {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr size_t kLastLeafBytes = 32u << 10;            // by which a piece of the file usually exceeds its size at most
constexpr uint64_t kTxid = 2;                            // even: the newer meta is page 0
constexpr uint64_t kRevisionBytesMax = 18;  // of a key in bucket `key`
// Pages beyond kOverheadDivisor: rounding, the end of the last leaf, and the last two branches on each of five levels.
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
    append_meta(layout_->bytes(), {0, kWritePageBytes, root_, end, kTxid});
    append_meta(layout_->bytes(), {1, kWritePageBytes, root_, end, kTxid - 1});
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
