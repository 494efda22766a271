// Lets a coroutine read a message that arrives in chunks (rpc::Source), for an HTTP client whose account each chunk
// is reserved in. Owner: core loop.
#pragma once

#include <algorithm>
#include <asio.hpp>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/status.h"
#include "net/timer_wait.h"
#include "rpc/memory_budget.h"
#include "rpc/server.h"

namespace web {

class SourceReader {
 public:
  SourceReader(const asio::any_io_executor& executor, std::unique_ptr<rpc::Source> source, const rpc::HttpRequest& http)
      : timer_(executor, asio::steady_timer::time_point::max()),
        account_(http.connection),
        source_(std::move(source)),
        left_(source_->size()) {}
  uint64_t left() const { return left_; }
  // The next bytes, at least one. REQUIRES: left() > 0; `self` is this object, kept alive for a late callback.
  // `has_slot`: the caller has reserved memory in another way.
  static asio::awaitable<base::Result<std::string>> read(std::shared_ptr<SourceReader> self, bool has_slot = false) {
    self->chunk_.reset();
    // The text that is made of a chunk is longer than the chunk.
    const size_t bytes_max = (has_slot || self->account_->has_response_room() ? rpc::kChunkBytesMax : rpc::kChunkBytesMin) / 2;
    const size_t bytes = std::min<uint64_t>(bytes_max, self->left_);
    self->memory_.resize(bytes);
    self->source_->next(bytes, [self](const base::Result<rpc::Chunk>& chunk) {
      self->chunk_ = chunk.ok() ? base::Result<std::string>(**chunk) : chunk.status();
      self->timer_.cancel();
    });
    while (!self->chunk_) {
      co_await net::await_expiry(self->timer_);
    }
    self->memory_.resize(0);
    if (self->chunk_->ok()) self->left_ -= (**self->chunk_).size();
    co_return std::move(*self->chunk_);
  }

 private:
  asio::steady_timer timer_;
  const std::shared_ptr<const rpc::MemoryAccount> account_;
  rpc::Reservation memory_{account_, rpc::Use::kUnsent};  // of the chunk that is being made
  std::unique_ptr<rpc::Source> source_;
  uint64_t left_;
  std::optional<base::Result<std::string>> chunk_;
};

}  // namespace web
