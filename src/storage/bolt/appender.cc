#include "storage/bolt/appender.h"

#include <utility>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "storage/bolt/reader.h"

namespace storage::bolt {
namespace {

constexpr size_t kAppendBytes = 256u << 10;      // of one write; it stays in the CPU's cache until then
constexpr uint64_t kAppendSyncBytes = 2u << 20;  // a sync of the Raft log may have to wait for this much
constexpr uint64_t kGrowthBytes = 6u << 20;

}  // namespace

// A leaf or branch of the old tree. After an error it is an empty leaf.
struct Appender::Node {
  struct Element {
    std::string_view key, value;
    uint32_t flags = 0;
    uint64_t child = 0;
  };
  std::string bytes;
  bool is_leaf = true;
  std::vector<Element> elements;
};

// Copies the old tree of one bucket into a new one, from left to right and up to each changed key.
class Appender::Merge {
 public:
  Merge(Appender& owner, std::string_view bucket) : owner_(owner), tree_(owner.pages_) {
    if (bucket.empty()) return;
    const uint64_t root = base::load_le64(bucket.data());
    // A root with a page is entered like any child.
    path_.push_back({root == 0 ? owner_.read_root(bucket)
                               : std::make_unique<Node>("", false, std::vector<Node::Element>{{.child = root}})});
  }

  void set(std::string_view key, std::optional<std::string_view> value) {
    copy_before(key);
    if (value) tree_.add(0, key, *value, value->size());
  }

  std::string finish() {
    copy_before(std::nullopt);
    return tree_.finish_bucket([this](uint64_t id) {
      owner_.write_pages();  // This transaction may have made the branch.
      const std::unique_ptr<Node> branch = owner_.read_node(id);
      owner_.drop(*branch);
      std::vector<Tree::Child> children;
      for (const Node::Element& element : branch->elements) children.push_back({std::string(element.key), element.child});
      return children;
    });
  }

 private:
  struct Step {
    std::unique_ptr<Node> node;
    size_t at = 0;                            // the next element
    std::optional<std::string_view> limit{};  // all its keys are below; nullopt: it is at the right edge
  };

  // Leaves out the row of `key` itself. nullopt: copies all that is left.
  void copy_before(std::optional<std::string_view> key) {
    while (!path_.empty() && owner_.status_.ok()) {
      Step& step = path_.back();
      const std::vector<Node::Element>& elements = step.node->elements;
      if (step.at == elements.size()) {
        // The key belongs into this leaf. Its right neighbours stay unread.
        if (key && step.limit > key) return;
        path_.pop_back();
      } else if (const Node::Element& element = elements[step.at]; step.node->is_leaf) {
        if (key && element.key > *key) return;
        if (element.key != key) tree_.add(element.flags, element.key, element.value, element.value.size());
        ++step.at;
      } else {
        ++step.at;
        const std::optional<std::string_view> limit = step.at < elements.size() ? elements[step.at].key : step.limit;
        const bool is_before_key = !key || (limit && *limit <= *key);
        if (!is_before_key || !keep(element)) descend(element, limit, key);
      }
    }
  }

  bool keep(const Node::Element& child) {
    return tree_.add_subtree(height(child.child), {std::string(child.key), child.child});
  }

  void descend(const Node::Element& child, std::optional<std::string_view> limit, std::optional<std::string_view> key) {
    if (path_.size() == kDepthMax)
      return owner_.fail(damaged_page(child.child, owner_.pages_.page_bytes, "the tree is too deep"));
    std::unique_ptr<Node> node = owner_.read_node(child.child);
    if (node->is_leaf) depth_ = path_.size() + 1;
    // A leaf with a long value is not written again for each row that follows it.
    const bool is_long = node->is_leaf && node->bytes.size() > owner_.pages_.page_bytes && !node->elements.empty();
    if (is_long && key && node->elements.back().key < *key && keep({.key = node->elements.front().key, .child = child.child}))
      return;
    owner_.drop(*node);
    path_.push_back({.node = std::move(node), .limit = limit});
  }

  // Of a child of the last node in the path. Only a leaf shows how deep the tree is.
  size_t height(uint64_t id) {
    for (size_t depth = path_.size() + 1; depth_ == 0; ++depth) {
      const std::unique_ptr<Node> node = owner_.read_node(id);
      if (node->is_leaf || depth == kDepthMax) {
        depth_ = depth;
      } else {
        id = node->elements.front().child;
      }
    }
    if (depth_ > path_.size()) return depth_ - path_.size() - 1;
    owner_.fail(damaged_page(id, owner_.pages_.page_bytes, "leaves are at different depths"));
    return 0;
  }

  Appender& owner_;
  Tree tree_;
  std::vector<Step> path_;
  size_t depth_ = 0;  // of the old leaves, as a length of the path; 0: not known yet
};

Appender::Appender(std::unique_ptr<io::File> file, const Meta& meta)
    : file_(std::move(file)),
      meta_(meta),
      pages_{.page_bytes = meta.page_bytes, .next = meta.end, .keep = true, .checksum = meta.checksum} {}

Appender::~Appender() = default;

std::unique_ptr<Appender> Appender::create(std::unique_ptr<io::File> file, const std::vector<std::string>& buckets) {
  const Meta none{.page = 1, .page_bytes = kWritePageBytes, .end = kFirstPage, .checksum = 0};
  std::unique_ptr<Appender> appender(new Appender(std::move(file), none));
  for (const std::string& name : buckets) appender->buckets_[name].merge = std::make_unique<Merge>(*appender, "");
  return appender;
}

base::Result<std::unique_ptr<Appender>> Appender::open(std::unique_ptr<io::File> file, const Meta& meta) {
  std::unique_ptr<Appender> appender(new Appender(std::move(file), meta));
  appender->read_buckets(meta.root, 1);
  if (!appender->status_.ok()) return appender->status_;
  return appender;
}

void Appender::fail(base::Status error) {
  if (status_.ok()) status_ = std::move(error);
}

// --- reading the old pages ---

void Appender::read_buckets(uint64_t id, size_t depth) {
  if (depth > kDepthMax) return fail(damaged_page(id, pages_.page_bytes, "the tree is too deep"));
  const std::unique_ptr<Node> node = read_node(id);
  drop(*node);
  for (const Node::Element& element : node->elements) {
    if (!status_.ok()) return;
    if (!node->is_leaf) {
      read_buckets(element.child, depth + 1);
    } else if (element.flags != kBucketElement || element.value.size() < kBucketHeaderBytes ||
               !buckets_.try_emplace(std::string(element.key), std::string(element.value)).second) {
      fail(damaged_page(id, pages_.page_bytes, "a row that is no bucket"));
    }
  }
}

std::pair<std::string, std::string> Appender::last_row(std::string_view bucket) {
  const auto found = buckets_.find(bucket);
  if (found == buckets_.end() || found->second.value.empty()) return {};
  std::unique_ptr<Node> node = read_root(found->second.value);
  for (size_t depth = 1; !node->is_leaf && depth < kDepthMax; ++depth) node = read_node(node->elements.back().child);
  if (node->elements.empty()) return {};
  return {std::string(node->elements.back().key), std::string(node->elements.back().value)};
}

// `bucket`: its value in the root's leaf.
std::unique_ptr<Appender::Node> Appender::read_root(std::string_view bucket) {
  const uint64_t root = base::load_le64(bucket.data());
  return root == 0 ? parse_node(0, std::string(bucket.substr(kBucketHeaderBytes))) : read_node(root);
}

std::unique_ptr<Appender::Node> Appender::read_node(uint64_t id) {
  std::string bytes;
  const auto read = [&](uint64_t pages) {
    if (id < kFirstPage || id >= pages_.next || pages > pages_.next - id || pages * pages_.page_bytes > kPageRunBytesMax) {
      fail(damaged_page(id, pages_.page_bytes, "it reaches beyond the pages in use"));
    }
    if (!status_.ok()) return false;
    const size_t have = bytes.size();
    bytes.resize(pages * pages_.page_bytes);
    if (have < bytes.size()) fail(file_->read_at(id * pages_.page_bytes + have, &bytes[have], bytes.size() - have).status());
    return status_.ok();
  };
  const bool is_read = read(1) && read(uint64_t{parse_header(bytes).overflow} + 1);
  return is_read ? parse_node(id, std::move(bytes)) : std::make_unique<Node>();
}

std::unique_ptr<Appender::Node> Appender::parse_node(uint64_t id, std::string bytes) {
  auto node = std::make_unique<Node>(std::move(bytes));
  const std::string_view page = node->bytes;
  const PageHeader header = page.size() < kPageHeaderBytes ? PageHeader() : parse_header(page);
  node->is_leaf = header.flags == kLeafPage;
  bool is_sound = (id == 0 || header.id == id) && (node->is_leaf || (header.flags == kBranchPage && header.count > 0)) &&
                  kPageHeaderBytes + header.count * kElementBytes <= page.size();
  for (size_t i = 0; is_sound && i < header.count; ++i) {
    const size_t at = kPageHeaderBytes + i * kElementBytes;
    const char* const place = page.data() + at + (node->is_leaf ? 4 : 0);
    const uint64_t begin = at + base::load_le32(place), key_bytes = base::load_le32(place + 4);
    const uint64_t value_bytes = node->is_leaf ? base::load_le32(place + 8) : 0;
    is_sound = begin + key_bytes + value_bytes <= page.size();
    if (!is_sound) break;
    node->elements.push_back({.key = page.substr(begin, key_bytes),
                              .value = page.substr(begin + key_bytes, value_bytes),
                              .flags = node->is_leaf ? base::load_le32(page.data() + at) : 0,
                              .child = node->is_leaf ? 0 : base::load_le64(place + 8)});
  }
  if (is_sound) return node;
  fail(damaged_page(id, pages_.page_bytes, "it is neither a leaf nor a branch"));
  return std::make_unique<Node>();
}

// A page that has rotted takes another number out of the sum than it had put in, so copying its rows hides no damage.
void Appender::drop(const Node& node) {
  if (pages_.checksum) *pages_.checksum -= base::crc32c(node.bytes);
}

// --- writing ---

void Appender::set(std::string_view bucket, std::string_view key, std::optional<std::string_view> value) {
  if (key.empty() || key.size() > kKeyBytesMax || value.value_or("").size() > kValueBytesMax) {
    fail({base::Code::kInternal, "bolt: cannot write a row of bucket " + std::string(bucket) + " with a key of " +
                                     std::to_string(key.size()) + " bytes"});
  }
  if (!status_.ok()) return;
  auto found = buckets_.find(bucket);
  if (found == buckets_.end()) found = buckets_.try_emplace(std::string(bucket)).first;
  Bucket& changed = found->second;
  if (changed.merge == nullptr) changed.merge = std::make_unique<Merge>(*this, changed.value);
  changed.merge->set(key, value);
  if (pages_.bytes.size() >= kAppendBytes) write_pages();
}

void Appender::write_pages() {
  if (status_.ok() && size_bytes() + kMarginBytes > file_bytes_) {
    const base::Result<uint64_t> size = file_->size();
    file_bytes_ = size.ok() ? *size : 0;
    // Tools take a file that ends inside a page for a snapshot with a digest.
    if (size_bytes() + kMarginBytes > file_bytes_ || file_bytes_ % pages_.page_bytes != 0) {
      file_bytes_ = (size_bytes() + kMarginBytes + kGrowthBytes) / pages_.page_bytes * pages_.page_bytes;
      fail(file_->truncate(file_bytes_));
    }
  }
  if (status_.ok()) fail(file_->write_at(size_bytes() - pages_.bytes.size(), pages_.bytes));
  unsynced_bytes_ += pages_.bytes.size();
  pages_.bytes.clear();
  if (!status_.ok() || unsynced_bytes_ < kAppendSyncBytes) return;
  unsynced_bytes_ = 0;
  fail(file_->sync());
}

base::Result<Meta> Appender::commit() {
  Tree root(pages_);
  for (auto& [name, bucket] : buckets_) {
    if (bucket.merge != nullptr) bucket.value = std::exchange(bucket.merge, nullptr)->finish();
    root.add(kBucketElement, name, bucket.value, bucket.value.size());
  }
  Meta meta{.page = 1 - meta_.page, .page_bytes = meta_.page_bytes, .root = root.finish(), .txid = meta_.txid + 1};
  meta.end = pages_.next;
  meta.checksum = pages_.checksum;
  // bbolt chooses the page by the parity of the txid, and must not overwrite the newest meta. Its snapshots break that rule.
  if (meta.txid % 2 != meta.page) ++meta.txid;
  write_pages();
  std::string metas;
  append_meta(metas, meta);
  if (meta_.txid == 0) {
    // A new file has no readers and no state to lose yet.
    Meta older = meta;
    older.page = 1;
    older.txid = meta.txid - 1;
    append_meta(metas, older);
  } else if (status_.ok()) {
    fail(file_->sync());
  }
  if (status_.ok()) fail(file_->write_at(meta.page * meta.page_bytes, metas));
  if (status_.ok()) fail(file_->sync());
  if (!status_.ok()) return status_;
  return meta;
}

}  // namespace storage::bolt
