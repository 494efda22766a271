#include "backup/restore/copy_rows.h"

#include <algorithm>

#include "base/bytes.h"
#include "storage/bolt/format.h"
#include "storage/bolt/reader.h"
#include "storage/bolt/writer.h"
#include "storage/keyspace.h"

namespace backup {
namespace {

using base::Code;
using base::Result;
using base::Status;
using storage::bolt::kElementBytes;
using storage::bolt::kPageHeaderBytes;
using storage::bolt::kWritePageBytes;

constexpr size_t kRevisionBytes = 17;  // main 8, '_', sub 8; one more for a deletion

struct PageHead {
  uint64_t id = 0;
  uint32_t flags = 0, count = 0, overflow = 0;
};

PageHead read_head(std::string_view page) {
  const uint32_t flags_and_count = base::load_le32(page.data() + 8);
  return {base::load_le64(page.data()), flags_and_count & 0xffff, flags_and_count >> 16, base::load_le32(page.data() + 12)};
}

struct Element {
  uint32_t flags = 0;
  std::string_view key, value;
};

// Returns false if the element lies outside of the page.
bool read_element(std::string_view page, size_t at, Element* out) {
  const size_t begin = kPageHeaderBytes + at * kElementBytes;
  if (begin + kElementBytes > page.size()) return false;
  const uint64_t data = begin + base::load_le32(page.data() + begin + 4), key_bytes = base::load_le32(page.data() + begin + 8),
                 value_bytes = base::load_le32(page.data() + begin + 12);
  if (data > page.size() || key_bytes + value_bytes > page.size() - data) return false;
  out->flags = base::load_le32(page.data() + begin);
  out->key = page.substr(data, key_bytes);
  out->value = page.substr(data + key_bytes, value_bytes);
  return true;
}

// Keys of other buckets normally do not match: user and role names do not start with a zero byte.
bool is_revision(std::string_view key) {
  return (key.size() == kRevisionBytes || key.size() == kRevisionBytes + 1) && key[0] == '\0' && key[8] == '_';
}

}  // namespace

bool CopyRows::fail(Code code, const std::string& detail) {
  status_ = Status(code, "the database in the full copy " + detail + ", at page " + std::to_string(next_page_id_));
  return false;
}

bool CopyRows::next() {
  while (status_.ok()) {
    if (next_row_ < row_count_) return take_row();
    if (!next_page()) return false;
  }
  return false;
}

bool CopyRows::take_row() {
  Element element;
  if (!read_element(page_, next_row_++, &element) || element.flags != 0)
    return fail(Code::kDataLoss, "has a row outside of its page");
  key_ = element.key;
  value_ = element.value;
  return true;
}

bool CopyRows::next_page() {
  if (!all_read_ && read_page()) return true;
  if (!all_read_ || next_buffered_ == buffered_pages_.size()) return false;
  const Page& page = buffered_pages_[next_buffered_++];
  page_ = page.bytes;
  bucket_ = page.bucket;
  row_count_ = read_head(page_).count;
  next_row_ = 0;
  return true;
}

// Buffers at least `bytes`. Returns false at the end of the file or after an error.
bool CopyRows::fill(size_t bytes) {
  while (buffer_.size() - buffer_at_ < bytes) {
    buffer_.erase(0, std::exchange(buffer_at_, 0));
    Result<std::string> more = copy_.next();
    if (!more.ok()) status_ = more.status();
    if (!more.ok() || more->empty()) return false;
    buffer_ += *more;
    if (progress_ && page_count_ > 0)
      progress_(std::min(next_page_id_, page_count_) * kWritePageBytes, page_count_ * kWritePageBytes);
  }
  return true;
}

// Reads up to the next page with revisions. Returns false at the end of the file or after an error.
bool CopyRows::read_page() {
  for (;;) {
    if (!fill(kWritePageBytes)) {
      if (!status_.ok()) return false;
      if (page_count_ == 0 || next_page_id_ != page_count_ || buffer_at_ != buffer_.size())
        return fail(Code::kDataLoss, "is truncated");
      all_read_ = true;
      return assign_buckets() && false;
    }
    const PageHead head = read_head(std::string_view(buffer_).substr(buffer_at_));
    const size_t bytes = (size_t{head.overflow} + 1) * kWritePageBytes;
    if (head.id != next_page_id_ || bytes > storage::bolt::kPageRunBytesMax)
      return fail(Code::kUnimplemented, "has an unexpected page");
    if (!fill(bytes)) return status_.ok() && fail(Code::kDataLoss, "is truncated");
    const std::string_view page = std::string_view(buffer_).substr(buffer_at_, bytes);
    buffer_at_ += bytes;
    const uint64_t id = std::exchange(next_page_id_, next_page_id_ + head.overflow + 1);
    if (id == 0) {  // the meta page
      if (base::load_le32(page.data() + kPageHeaderBytes + 8) != kWritePageBytes) {
        return fail(Code::kUnimplemented, "has pages of another size");
      }
      page_count_ = base::load_le64(page.data() + kPageHeaderBytes + 40);
    }
    Element first;
    if (head.flags != storage::bolt::kLeafPage || head.count == 0) continue;
    if (!read_element(page, 0, &first)) return fail(Code::kDataLoss, "has a row outside of its page");
    if (first.flags == 0 && is_revision(first.key)) {
      if (first_streamed_page_ == 0) first_streamed_page_ = id;
      last_streamed_page_ = id;
      page_ = page;
      bucket_ = storage::bucket_name(storage::Bucket::kKey);
      row_count_ = head.count;
      next_row_ = 0;
      return true;
    }
    buffered_bytes_ += bytes;
    if (buffered_bytes_ > kBufferedBytesMax) return fail(Code::kUnimplemented, "has too many rows besides keys");
    buffered_pages_.push_back({id, std::string(page)});
  }
}

// Finds the root bucket among the buffered pages: its elements are buckets.
bool CopyRows::read_buckets() {
  std::vector<Page> rows;
  for (Page& page : buffered_pages_) {
    const size_t count = read_head(page.bytes).count;
    Element element;
    bool is_root = false;
    for (size_t i = 0; i < count; ++i) {
      if (!read_element(page.bytes, i, &element)) return fail(Code::kDataLoss, "has a row outside of its page");
      if (element.flags != storage::bolt::kBucketElement) break;
      is_root = true;
      if (element.value.size() < storage::bolt::kBucketHeaderBytes) return fail(Code::kDataLoss, "has a bucket without a root");
      const uint64_t root = base::load_le64(element.value.data());
      if (root != 0) {
        trees_.push_back({std::string(element.key), root});
        continue;
      }
      const std::string_view inline_page = element.value.substr(storage::bolt::kBucketHeaderBytes);
      if (inline_page.size() < kPageHeaderBytes) return fail(Code::kDataLoss, "has a bucket without a page");
      rows.push_back({0, std::string(inline_page), std::string(element.key)});
    }
    if (!is_root) rows.push_back(std::move(page));
  }
  buffered_pages_ = std::move(rows);
  return true;
}

// A page belongs to the tree with the next root.
bool CopyRows::assign_buckets() {
  if (!read_buckets()) return false;
  std::ranges::sort(trees_, {}, &Tree::root);
  const auto bucket_of = [this](uint64_t page) {
    const auto tree = std::ranges::lower_bound(trees_, page, {}, &Tree::root);
    return tree != trees_.end() ? tree->bucket : "";
  };
  for (Page& page : buffered_pages_) {
    if (page.id != 0) page.bucket = bucket_of(page.id);
    if (page.bucket.empty()) return fail(Code::kDataLoss, "has rows in no bucket");
  }
  const std::string_view keys = storage::bucket_name(storage::Bucket::kKey);
  if (first_streamed_page_ != 0 && (bucket_of(first_streamed_page_) != keys || bucket_of(last_streamed_page_) != keys)) {
    return fail(Code::kUnimplemented, "has other rows with the keys of revisions");
  }
  return true;
}

}  // namespace backup
