#include "rpc/shared_response.h"

#include <algorithm>
#include <utility>

#include "base/verify.h"
#include "rpc/response_queue.h"

namespace rpc {

// Listed in its budget for as long as it exists.
class ResponseBlock {
 public:
  ResponseBlock(std::shared_ptr<MemoryBudget> budget, std::string_view content)
      : bytes_(content.begin(), content.end()), budget_(std::move(budget)), memory_(budget_, Use::kShared) {
    memory_.resize(bytes_.size());
  }
  ~ResponseBlock() { budget_->whole().blocks.erase(bytes()); }
  ResponseBlock(const ResponseBlock&) = delete;
  ResponseBlock& operator=(const ResponseBlock&) = delete;

  static std::shared_ptr<const ResponseBlock> of(const std::shared_ptr<MemoryBudget>& budget, std::string_view content) {
    auto& blocks = budget->whole().blocks;
    if (const auto known = blocks.find(content); known != blocks.end()) return known->second.lock();
    auto block = std::make_shared<const ResponseBlock>(budget, content);
    blocks.emplace(block->bytes(), block);
    return block;
  }
  std::string_view bytes() const { return {bytes_.data(), bytes_.size()}; }

 private:
  // The terminator of a string would put a full block into the allocator's next size class, which is a quarter larger.
  const std::vector<char> bytes_;
  const std::shared_ptr<MemoryBudget> budget_;
  Reservation memory_;
};

bool SharedResponse::is_kept(const MemoryBudget& budget, std::string_view bytes) {
  for (; bytes.size() > kStreamWholeBytesMax; bytes.remove_suffix(kBlockBytes)) {
    if (!budget.whole().blocks.contains(bytes.substr(bytes.size() - kBlockBytes))) return false;
  }
  return true;
}

SharedResponse::SharedResponse(const MemoryAccount& account, std::string_view bytes)
    : account_(account.shared_from_this()), size_(bytes.size()), left_(bytes.size()) {
  while (!bytes.empty()) {
    const size_t block_bytes = std::min(bytes.size(), kBlockBytes);
    blocks_.push_back(ResponseBlock::of(account.budget_, bytes.substr(bytes.size() - block_bytes)));
    if (blocks_.back().use_count() == 1) backlog_bytes_ += block_bytes;
    bytes.remove_suffix(block_bytes);
  }
  account.backlog_bytes_.fetch_add(backlog_bytes_, std::memory_order_relaxed);
  enlist();
  enforce_limit();
}

SharedResponse::SharedResponse(const MemoryAccount& account, Blocks blocks, uint64_t bytes)
    : account_(account.shared_from_this()), blocks_(std::move(blocks)), size_(bytes), left_(bytes) {
  enlist();
}

SharedResponse::~SharedResponse() { delist(); }

base::Instant SharedResponse::now() const { return whole().queue != nullptr ? whole().queue->now() : base::Instant{}; }

base::Instant SharedResponse::active_at() const { return std::max(began_at_, account_->read_at()); }

void SharedResponse::enlist() {
  if (!blocks_.empty()) place_ = whole().responses.insert(whole().responses.end(), this);
  set_unread(left_);
}

void SharedResponse::set_unread(size_t bytes) {
  account_->unread_bytes_.fetch_add(bytes - std::exchange(unread_bytes_, bytes), std::memory_order_relaxed);  // modulo 2^64
}

void SharedResponse::delist() {
  if (place_) whole().responses.erase(*place_);
  place_.reset();
  set_unread(0);
  account_->backlog_bytes_.fetch_sub(std::exchange(backlog_bytes_, 0), std::memory_order_relaxed);
}

void SharedResponse::abort() {
  blocks_.clear();
  delist();
}

// The largest response does not count, so that it may have any size.
void SharedResponse::enforce_limit() {
  const std::list<SharedResponse*>& responses = whole().responses;
  const MemoryBudget& budget = account_->budget();
  const size_t bytes_max = budget.shared_bytes_max();
  while (budget.bytes(Use::kShared) > bytes_max && responses.front() != this) {
    const uint64_t largest = (*std::ranges::max_element(responses, {}, &SharedResponse::left))->left();
    if (budget.bytes(Use::kShared) <= bytes_max + largest) break;
    responses.front()->abort();
  }
}

base::Result<std::string> SharedResponse::take(size_t max) {
  if (is_aborted()) {
    return base::Status(base::Code::kUnavailable, "the response was aborted, because it was not read and memory is short");
  }
  const size_t blocks_before = blocks_.size();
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
  set_unread(left_);
  account_->note_read(now());
  if (blocks_.size() < blocks_before) {
    if (blocks_.empty()) account_->read_time_ = now() - began_at_;
    blocks_.empty() ? delist() : whole().responses.splice(whole().responses.end(), whole().responses, *place_);
  }
  return chunk;
}

void SharedResponse::next(size_t max, Done done) {
  base::Result<std::string> chunk = take(max);
  if (!chunk.ok()) return done(chunk.status());
  done(make_chunk(std::move(*chunk)));
}

std::unique_ptr<SharedResponse> SharedResponse::copy_for(const MemoryAccount& account) const {
  VERIFY(left_ == size_);
  return std::unique_ptr<SharedResponse>(new SharedResponse(account, blocks_, size_));
}

}  // namespace rpc
