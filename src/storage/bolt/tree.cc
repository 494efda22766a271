#include "storage/bolt/tree.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/verify.h"
#include "storage/bolt/page.h"

namespace storage::bolt {
namespace {

constexpr size_t kInlineDivisor = 4;  // a bucket whose leaf takes at most this fraction of a page goes into the root's leaf
constexpr size_t kLeafRowsMin = 2;    // as bbolt: two rows of 5 KB take three pages, not two of two
constexpr size_t kPageChildrenMin = 2;
// A leaf may leave this many bytes of its pages unused, or this fraction of them if that is more.
constexpr size_t kLeafSlackBytes = 512, kLeafSlackDivisor = 16;
// What a leaf adds to the branches of all levels. A branch page holds 120 revisions, which makes 4096 / 119 bytes.
constexpr uint64_t kBranchBytesPerLeaf = 35;

}  // namespace

uint64_t Pages::add(uint16_t flags, size_t count, size_t used_bytes, const std::function<void(std::string&)>& fill) {
  const uint64_t id = next;
  const uint64_t pages = (used_bytes + page_bytes - 1) / page_bytes;
  next += pages;
  if (!keep) return id;
  const size_t begin = bytes.size();
  append_page_header(bytes, id, flags, count, pages - 1);
  fill(bytes);
  VERIFY(bytes.size() - begin == used_bytes);
  bytes.resize(begin + pages * page_bytes, '\0');
  if (checksum) *checksum += base::crc32c(std::string_view(bytes).substr(begin));
  return id;
}

void Pages::add_unused(uint64_t pages) {
  next += pages;
  if (keep) bytes.append(pages * page_bytes, '\0');
}

// --- leaves ---

void Tree::add(uint32_t flags, std::string_view key, std::string_view value, size_t value_bytes) {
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

// A page size is a power of two.
size_t Tree::leaf_room() const { return -leaf_bytes_ & (pages_.page_bytes - 1); }

uint64_t Tree::leaf_overhead() const { return kPageHeaderBytes + leaf_room() + kBranchBytesPerLeaf; }

bool Tree::is_leaf_full(size_t next_row_bytes) const {
  const size_t room = leaf_room();
  if (elements_.size() < kLeafRowsMin || next_row_bytes <= room) return false;
  if (is_reserved_) return overhead_bytes_ + leaf_overhead() <= row_bytes_ / kOverheadDivisor;
  return room <= std::max(kLeafSlackBytes, (leaf_bytes_ + room) / kLeafSlackDivisor);
}

void Tree::append_leaf(std::string& out) const {
  size_t position = elements_.size() * kElementBytes;
  char* at = &*out.insert(out.end(), position, '\0');
  for (const Element& element : elements_) {
    base::store_le32(at, element.flags);
    base::store_le32(at + 4, static_cast<uint32_t>(position));
    base::store_le32(at + 8, element.key_bytes);
    base::store_le32(at + 12, element.value_bytes);
    at += kElementBytes;
    position += element.key_bytes + element.value_bytes - kElementBytes;
  }
  out.append(data_);
}

void Tree::close_leaf() {
  const uint64_t id = pages_.add(kLeafPage, elements_.size(), leaf_bytes_, [this](std::string& out) { append_leaf(out); });
  overhead_bytes_ += leaf_overhead();
  elements_.clear();
  data_.clear();
  leaf_bytes_ = kPageHeaderBytes;
  add_child(0, Child{std::exchange(first_key_, {}), id});
}

// --- branches ---

bool Tree::add_subtree(size_t height, Child subtree) {
  if (levels_.size() < height) levels_.resize(height);
  bool has_closed_child = !elements_.empty();
  for (size_t at = 0; at < height; ++at) {
    const size_t children = levels_[at].children.size() + (has_closed_child ? 1 : 0);
    if (children == 1) return false;
    has_closed_child = children > 0;
  }
  if (!elements_.empty()) close_leaf();
  for (size_t at = 0; at < height; ++at) close_level(at);
  add_child(height, std::move(subtree));
  return true;
}

void Tree::add_child(size_t at, Child child) {
  if (at == levels_.size()) levels_.emplace_back();
  Level& level = levels_[at];
  append_child(level, std::move(child));
  // A branch is closed only when two more children are there, so that the next one has enough of them.
  if (level.children.size() >= level.fit + kPageChildrenMin) close_branch(at, level.fit);
}

void Tree::append_child(Level& level, Child child) const {
  level.bytes += kElementBytes + child.first_key.size();
  level.children.push_back(std::move(child));
  if (level.bytes <= pages_.page_bytes || level.children.size() <= kPageChildrenMin) level.fit = level.children.size();
}

// Makes a branch of the first `count` children of the level and hands it to the level above.
void Tree::close_branch(size_t at, size_t count) {
  std::vector<Child> all = std::exchange(levels_[at], {}).children;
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
  for (size_t i = count; i < all.size(); ++i) append_child(levels_[at], std::move(all[i]));
  add_child(at + 1, std::move(parent));
}

// More children than a page holds are split evenly, so that further insertions at this place do not split again.
void Tree::close_level(size_t at) {
  const size_t count = levels_[at].children.size();
  if (count > levels_[at].fit && count >= 2 * kPageChildrenMin) close_branch(at, count / 2);
  if (count > 0) close_branch(at, levels_[at].children.size());
}

uint64_t Tree::finish(const OpenBranch& open_branch) {
  const auto has_children = [](const Level& level) { return !level.children.empty(); };
  if (!elements_.empty() || std::ranges::none_of(levels_, has_children)) close_leaf();
  for (size_t at = 0;; ++at) {
    // An only child is the root, or joins the children of its left neighbour.
    while (levels_[at].children.size() == 1) {
      const auto above = std::find_if(levels_.begin() + static_cast<ptrdiff_t>(at) + 1, levels_.end(), has_children);
      if (above == levels_.end()) return levels_[at].children.front().id;
      std::vector<Child> left = std::exchange(*above, {}).children, joined = open_branch(left.back().id);
      left.pop_back();
      for (Child& child : left) append_child(*above, std::move(child));
      Level& below = *(above - 1);
      joined.append_range(std::exchange(below, {}).children);
      for (Child& child : joined) append_child(below, std::move(child));
    }
    close_level(at);
  }
}

std::string Tree::finish_bucket(const OpenBranch& open_branch) {
  std::string value;
  if (is_reserved_ || !levels_.empty() || leaf_bytes_ > pages_.page_bytes / kInlineDivisor) {
    base::append_le64(value, finish(open_branch));
    base::append_le64(value, 0);
    return value;
  }
  value.assign(kBucketHeaderBytes, '\0');
  append_page_header(value, 0, kLeafPage, elements_.size(), 0);
  if (pages_.keep) append_leaf(value);
  value.resize(kBucketHeaderBytes + leaf_bytes_, '\0');
  return value;
}

}  // namespace storage::bolt
