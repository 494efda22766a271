// Holds a response that had to be built whole, such as a list of leases, while its client reads it in chunks. The bytes are
// kept in blocks that all responses of a MemoryBudget share by content, so any number of clients that wait for the same
// response hold one copy. Blocks are cut from the end, because equal responses often differ in their headers:
//
//   [header 1 ..][ block ][ block ][ block ]
//     [header 2 ]    "        "        "
//
// Invariant: the blocks take at most MemoryBudget::shared_bytes_max() and one response. A new response aborts the least
// recently read ones to keep that true, so a handler that can wait should do so first (response_queue.h). Owner: the home loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "rpc/memory_budget.h"
#include "rpc/server.h"

namespace rpc {

// A stream has backpressure, so it may queue a message up to this size as it is, even without room.
inline constexpr size_t kStreamWholeBytesMax = 40 << 10;

class SharedResponse final : public Source {
 public:
  static constexpr size_t kBlockBytes = 16 << 10;
  static constexpr size_t kUnsharedBytesMax = 4 << 10;

  // Whether a response of this size may not be handed to the connection in one piece. `account` may be null.
  static bool is_needed(const MemoryAccount* account, size_t bytes) {
    return bytes > kUnsharedBytesMax && account != nullptr && !account->has_response_room();
  }
  // Whether other responses hold all of these bytes but the first few blocks.
  static bool is_kept(const MemoryBudget& budget, std::string_view bytes);

  // The blocks that no other response has count as the backlog of `account`. REQUIRES: a std::shared_ptr owns `account`.
  SharedResponse(const MemoryAccount& account, std::string_view bytes);
  ~SharedResponse() override;
  SharedResponse(const SharedResponse&) = delete;
  SharedResponse& operator=(const SharedResponse&) = delete;

  uint64_t size() const override { return size_; }
  uint64_t left() const { return left_; }
  // The next `max` bytes, or all that are left. kUnavailable after abort().
  base::Result<std::string> take(size_t max);
  // Releases the blocks.
  void abort();
  bool is_aborted() const { return blocks_.empty() && left_ > 0; }
  // When this response began, or its client was last seen to read.
  base::Instant active_at() const;

  void next(size_t max, Done done) override;
  // A copy is in no connection's backlog. REQUIRES: nothing has been taken.
  std::unique_ptr<SharedResponse> copy_for(const MemoryAccount& account) const;
  std::unique_ptr<Source> preview() override { return copy_for(*account_); }

 private:
  using Blocks = std::vector<std::shared_ptr<const ResponseBlock>>;
  SharedResponse(const MemoryAccount& account, Blocks blocks, uint64_t bytes);
  WholeResponses& whole() const { return account_->budget().whole(); }
  base::Instant now() const;
  void enlist();
  void delist();
  void set_unread(size_t bytes);
  void enforce_limit();

  const std::shared_ptr<const MemoryAccount> account_;
  const base::Instant began_at_ = now();
  size_t backlog_bytes_ = 0, unread_bytes_ = 0;  // its parts of the account's
  Blocks blocks_;                                // the next to be read is at the back
  size_t offset_ = 0;                            // in that block
  const uint64_t size_;
  uint64_t left_;
  std::optional<std::list<SharedResponse*>::iterator> place_;  // in WholeResponses::responses
};

}  // namespace rpc
