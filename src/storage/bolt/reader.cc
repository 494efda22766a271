#include "storage/bolt/reader.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/verify.h"
#include "storage/bolt/format.h"

namespace storage::bolt {

using base::Result;
using base::Status;

std::optional<uint64_t> database_bytes(std::string_view head) {
  const std::optional<Meta> meta = parse_meta(head);
  if (!meta || meta->end > INT64_MAX / meta->page_bytes) return std::nullopt;
  return meta->end * meta->page_bytes;
}

// A leaf or branch with all that belongs to it. The elements' places are checked when they are asked for.
struct Reader::Page {
  uint64_t id = 0;
  bool is_leaf = false;
  size_t count = 0;
  std::string bytes;
};

// Depth first through one tree. Each key must be above the one before and inside the bounds that the branches above give.
class Reader::Walk {
 public:
  explicit Walk(Reader& reader, std::string first_key = {}) : reader_(reader), first_key_(std::move(first_key)) {}

  Status begin(const Bucket& bucket) {
    if (bucket.root != 0) return push(bucket.root, {}, false);
    if (bucket.inline_page.size() < kPageHeaderBytes) return reader_.damaged(reader_.root_, "an inline bucket without a page");
    const PageHeader header = parse_header(bucket.inline_page);
    if (header.flags != kLeafPage) return reader_.damaged(reader_.root_, "an inline bucket that is not a leaf");
    path_.push_back({{reader_.root_, true, header.count, bucket.inline_page}, 0, {}, false});
    return enter(true);
  }

  // False: the end, or *status is set.
  bool next(Status* status) {
    while (!path_.empty()) {
      Step& step = path_.back();
      if (step.at == step.page.count) {
        path_.pop_back();
        continue;
      }
      Status moved = step.page.is_leaf ? take_row(step) : descend(step);
      if (!moved.ok()) {
        *status = std::move(moved);
        path_.clear();
        return false;
      }
      if (path_.back().page.is_leaf && taken_ && key_ >= first_key_) return true;
    }
    return false;
  }

  bool is_bucket() const { return is_bucket_; }
  std::string_view key() const { return key_; }
  std::string_view value() const { return value_; }
  uint64_t page() const { return path_.empty() ? 0 : path_.back().page.id; }

 private:
  struct Step {
    Page page;
    size_t at;          // next element
    std::string below;  // all keys are below it, if bounded
    bool bounded;
    size_t used = kPageHeaderBytes;  // bytes of the page that rows took so far
  };

  Status check_elements(const Page& page) const {
    if (kPageHeaderBytes + page.count * kElementBytes > page.bytes.size()) {
      return reader_.damaged(page.id, std::to_string(page.count) + " elements do not fit the page");
    }
    return {};
  }

  Status enter(bool is_inline) const {
    const Page& page = path_.back().page;
    if (Status fit = check_elements(page); !fit.ok() || !reader_.visit_page_) return fit;
    PageUse use{page.is_leaf, is_inline, path_.size(), page.count, 0, kPageHeaderBytes, page.id};
    if (!is_inline) use.overflow_pages = page.bytes.size() / reader_.page_bytes_ - 1;
    if (page.count > 0) {  // Data stand in the order of their elements.
      const size_t last = kPageHeaderBytes + (page.count - 1) * kElementBytes;
      const char* element = page.bytes.data() + last;
      use.used_bytes = page.is_leaf
                           ? last + base::load_le32(element + 4) + base::load_le32(element + 8) + base::load_le32(element + 12)
                           : last + base::load_le32(element) + base::load_le32(element + 4);
    }
    reader_.visit_page_(reader_.names_[reader_.at_], use);
    return {};
  }

  // `size` bytes of the data that an element points to.
  static bool find_data(const Page& page, size_t at, uint64_t pos, uint64_t size, std::string_view* data) {
    const uint64_t begin = kPageHeaderBytes + at * kElementBytes + pos;
    if (begin < kPageHeaderBytes + page.count * kElementBytes || begin > page.bytes.size()) return false;
    if (size > page.bytes.size() - begin) return false;
    *data = std::string_view(page.bytes).substr(begin, size);
    return true;
  }

  Status push(uint64_t id, std::string below, bool bounded) {
    if (path_.size() == kDepthMax) return reader_.damaged(id, "the tree is deeper than " + std::to_string(kDepthMax));
    Result<Page> page = reader_.read_page(id);
    if (!page.ok()) return page.status();
    if (page->count == 0 && !(path_.empty() && page->is_leaf)) return reader_.damaged(id, "an empty page inside a tree");
    path_.push_back({std::move(*page), 0, std::move(below), bounded});
    return enter(false);
  }

  static bool branch_key(const Page& page, size_t at, std::string_view* key) {
    const char* element = page.bytes.data() + kPageHeaderBytes + at * kElementBytes;
    return find_data(page, at, base::load_le32(element), base::load_le32(element + 4), key);
  }

  Status descend(Step& step) {
    taken_ = false;
    const Page& page = step.page;
    std::string_view first, next;
    while (!first_key_.empty() && step.at + 1 < page.count && branch_key(page, step.at + 1, &next) && next <= first_key_) {
      ++step.at;
    }
    if (!branch_key(page, step.at, &first)) return reader_.damaged(page.id, "a branch key outside the page");
    if ((any_ && first <= key_) || first < lowest_) return reader_.damaged(page.id, "branch keys out of order");
    std::string below = step.below;
    bool bounded = step.bounded;
    if (step.at + 1 < page.count) {
      if (!branch_key(page, step.at + 1, &next)) return reader_.damaged(page.id, "a branch key outside the page");
      below = next;
      bounded = true;
    }
    if (bounded && first >= below) return reader_.damaged(page.id, "branch keys out of order");
    lowest_ = first;
    const uint64_t child = base::load_le64(page.bytes.data() + kPageHeaderBytes + step.at * kElementBytes + 8);
    ++step.at;
    return push(child, std::move(below), bounded);
  }

  Status take_row(Step& step) {
    const Page& page = step.page;
    const char* element = page.bytes.data() + kPageHeaderBytes + step.at * kElementBytes;
    const uint32_t flags = base::load_le32(element), pos = base::load_le32(element + 4);
    const uint64_t key_bytes = base::load_le32(element + 8), value_bytes = base::load_le32(element + 12);
    std::string_view data;
    if (!find_data(page, step.at, pos, key_bytes + value_bytes, &data)) {
      return reader_.damaged(page.id, "a row outside the page");
    }
    step.used += kElementBytes + data.size();
    if (step.used > page.bytes.size()) return reader_.damaged(page.id, "rows overlap");
    if (flags > kBucketElement) return reader_.damaged(page.id, "a row with unknown flags");
    const std::string_view key = data.substr(0, key_bytes);
    if (key.empty() || key.size() > kKeyBytesMax)
      return reader_.damaged(page.id, "a key of " + std::to_string(key_bytes) + " bytes");
    if ((any_ && key <= key_) || key < lowest_ || (step.bounded && key >= step.below)) {
      return reader_.damaged(page.id, "keys out of order");
    }
    is_bucket_ = flags == kBucketElement;
    key_ = key;
    value_ = data.substr(key_bytes);
    any_ = taken_ = true;
    ++step.at;
    return {};
  }

  Reader& reader_;
  const std::string first_key_;  // rows below it are skipped
  std::vector<Step> path_;
  std::string key_;         // of the last row
  std::string lowest_;      // the branch's key for the leaf that is read
  std::string_view value_;  // in the page on top of the path
  bool is_bucket_ = false;
  bool any_ = false;    // key_ is one
  bool taken_ = false;  // the last step gave a row
};

Status seal_mismatch(const std::string& path) {
  return {base::Code::kDataLoss, path + " does not match its checksum: it was damaged after a member had written it"};
}

Reader::Reader(std::unique_ptr<io::File> file, const Meta& meta) : file_(std::move(file)), meta_(meta) {}
Reader::~Reader() = default;

Result<std::unique_ptr<Reader>> Reader::open(io::Disk& disk, const std::string& path) {
  Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kRead);
  if (!file.ok()) return file.status();
  return open(std::move(*file));
}

Result<std::unique_ptr<Reader>> Reader::open(std::unique_ptr<io::File> file, Checksum checksum, std::string path) {
  const Result<Meta> meta = read_meta(*file);
  if (!meta.ok()) return meta.status();
  std::unique_ptr<Reader> reader(new Reader(std::move(file), *meta));
  if (checksum == Checksum::kSum) reader->checksum_ = 0;
  reader->path_ = std::move(path);
  if (Status listed = reader->list_buckets(); !listed.ok()) return listed;
  return reader;
}

Status Reader::damaged(uint64_t page, const std::string& what) const { return damaged_page(page, page_bytes_, what); }

Result<Reader::Page> Reader::read_page(uint64_t id) {
  if (id < kFirstPage || id >= end_) return damaged(id, "there are pages 2 to " + std::to_string(end_) + " only");
  Page page;
  page.id = id;
  const auto read = [&](uint64_t bytes) -> Status {
    const size_t have = page.bytes.size();
    page.bytes.resize(bytes);
    if (bytes == have) return {};
    const Result<size_t> got = window_.read_at(*file_, id * page_bytes_ + have, page.bytes.data() + have, bytes - have);
    if (!got.ok()) return got.status();
    if (*got != bytes - have) return damaged(id, "the file ends inside the page");
    return {};
  };
  if (Status done = read(page_bytes_); !done.ok()) return done;
  const PageHeader header = parse_header(page.bytes);
  if (header.id != id) return damaged(id, "its header has the page id " + std::to_string(header.id));
  if (header.flags != kLeafPage && header.flags != kBranchPage) {
    return damaged(id, "flags " + std::to_string(header.flags) + " indicate neither a leaf nor a branch");
  }
  if (header.overflow >= end_ - id) return damaged(id, "it reaches beyond the pages in use");
  const uint64_t run = uint64_t{header.overflow} + 1;
  if (run * page_bytes_ > kPageRunBytesMax)
    return damaged(id, "it is larger than " + std::to_string(kPageRunBytesMax) + " bytes");
  // No page belongs to two: so a walk is over after as many pages as there are.
  pages_read_ += run;
  if (pages_read_ > end_) return damaged(id, "pages are used twice");
  if (Status done = read(run * page_bytes_); !done.ok()) return done;
  if (checksum_) *checksum_ += base::crc32c(page.bytes);
  page.is_leaf = header.flags == kLeafPage;
  page.count = header.count;
  return page;
}

Status Reader::list_buckets() {
  Walk walk(*this);
  Bucket root;
  root.root = root_;
  if (root_ == 0) return damaged(0, "the root is a meta page");
  Status status = walk.begin(root);
  while (status.ok() && walk.next(&status)) {
    const std::string_view value = walk.value();
    if (!walk.is_bucket()) return damaged(walk.page(), "a row outside all buckets");
    if (value.size() < kBucketHeaderBytes) return damaged(walk.page(), "a bucket without its header");
    if (names_.size() == kBucketsMax) return damaged(walk.page(), "more than " + std::to_string(kBucketsMax) + " buckets");
    Bucket bucket;
    bucket.root = base::load_le64(value.data());
    if (bucket.root == 0) bucket.inline_page = value.substr(kBucketHeaderBytes);
    names_.emplace_back(walk.key());
    buckets_.push_back(std::move(bucket));
  }
  return status;
}

bool Reader::next() {
  while (status_.ok() && at_ < buckets_.size()) {
    if (walk_ == nullptr) {
      walk_ = std::make_unique<Walk>(*this, std::exchange(first_key_, {}));
      status_ = walk_->begin(buckets_[at_]);
      if (!status_.ok()) return false;
    }
    if (walk_->next(&status_)) {
      if (!walk_->is_bucket()) return true;
      status_ = damaged(walk_->page(), "a bucket inside bucket " + names_[at_] + ", which etcd never creates");
      return false;
    }
    if (!status_.ok()) return false;
    walk_.reset();
    ++at_;
  }
  if (status_.ok() && checksum_ && meta_.checksum && checksum_ != meta_.checksum) status_ = seal_mismatch(path_);
  return false;
}

void Reader::skip_to(std::string_view bucket, std::string_view key) {
  checksum_.reset();
  for (; at_ < names_.size() && names_[at_] < bucket; ++at_) walk_.reset();
  if (at_ < names_.size() && names_[at_] == bucket && walk_ == nullptr) first_key_ = key;
}

Status Reader::copy_to(io::File& copy) const {
  constexpr uint64_t kCopyBytes = 256u << 10;
  std::string bytes;
  Meta meta = meta_;
  meta.checksum = checksum_;
  for (meta.page = meta.txid = 0; meta.page < kFirstPage; meta.txid = ++meta.page) append_meta(bytes, meta);
  Status done = copy.write_at(0, bytes);
  for (uint64_t at = bytes.size(); done.ok() && at < size_bytes(); at += bytes.size()) {
    bytes.resize(std::min(kCopyBytes, size_bytes() - at));
    done = file_->read_at(at, bytes.data(), bytes.size()).status();
    if (done.ok()) done = copy.write_at(at, bytes);
  }
  return done;
}

std::string_view Reader::key() const { return walk_->key(); }
std::string_view Reader::value() const { return walk_->value(); }

}  // namespace storage::bolt
