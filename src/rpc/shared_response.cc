#include "rpc/shared_response.h"

#include <algorithm>
#include <utility>

#include "base/verify.h"

namespace rpc {

// Listed in its budget for as long as it exists.
class ResponseBlock {
 public:
  ResponseBlock(std::shared_ptr<MemoryBudget> budget, std::string_view content)
      : bytes_(content), budget_(std::move(budget)), held_(budget_) {
    held_.resize(bytes_.size());
  }
  ~ResponseBlock() { budget_->blocks_.erase(bytes_); }
  ResponseBlock(const ResponseBlock&) = delete;
  ResponseBlock& operator=(const ResponseBlock&) = delete;

  static std::shared_ptr<const ResponseBlock> of(const std::shared_ptr<MemoryBudget>& budget, std::string_view content) {
    if (const auto known = budget->blocks_.find(content); known != budget->blocks_.end()) return known->second.lock();
    auto block = std::make_shared<const ResponseBlock>(budget, content);
    budget->blocks_.emplace(block->bytes(), block);
    return block;
  }
  std::string_view bytes() const { return bytes_; }

 private:
  const std::string bytes_;
  const std::shared_ptr<MemoryBudget> budget_;
  HeldBytes held_;
};

SharedResponse::SharedResponse(const MemoryAccount& account, std::string_view bytes)
    : account_(account.shared_from_this()), size_(bytes.size()), left_(bytes.size()) {
  while (!bytes.empty()) {
    const size_t block_bytes = std::min(bytes.size(), kBlockBytes);
    blocks_.push_back(ResponseBlock::of(account.budget_, bytes.substr(bytes.size() - block_bytes)));
    if (blocks_.back().use_count() == 1) backlog_bytes_ += block_bytes;
    bytes.remove_suffix(block_bytes);
  }
  account.backlog_bytes_.fetch_add(backlog_bytes_, std::memory_order_relaxed);
}

SharedResponse::~SharedResponse() {
  if (account_ != nullptr) account_->backlog_bytes_.fetch_sub(backlog_bytes_, std::memory_order_relaxed);
}

std::string SharedResponse::take(size_t max) {
  std::string chunk;
  chunk.reserve(std::min<uint64_t>(max, left_));
  while (chunk.size() < max && !blocks_.empty()) {
    const std::string_view piece = blocks_.back()->bytes().substr(offset_, max - chunk.size());
    chunk += piece;
    offset_ += piece.size();
    if (offset_ < blocks_.back()->bytes().size()) break;
    blocks_.pop_back();
    offset_ = 0;
  }
  left_ -= chunk.size();
  return chunk;
}

std::unique_ptr<PartSource> SharedResponse::copy() const {
  VERIFY(left_ == size_);
  return std::unique_ptr<PartSource>(new SharedResponse(blocks_, size_));
}

}  // namespace rpc
