// Lets a coroutine read a message that arrives in chunks (rpc::ChunkSource). Owner: core loop.
#pragma once

#include <algorithm>
#include <asio.hpp>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/status.h"
#include "rpc/server.h"

namespace web {

inline constexpr size_t kSourceChunkBytes = 64 * 1024;

class SourceReader {
 public:
  SourceReader(const asio::any_io_executor& executor, std::unique_ptr<rpc::ChunkSource> source)
      : timer_(executor, asio::steady_timer::time_point::max()), source_(std::move(source)), left_(source_->size()) {}
  uint64_t left() const { return left_; }
  // The next 1..kSourceChunkBytes bytes. REQUIRES: left() > 0; `self` is this object, kept alive for a late callback.
  static asio::awaitable<base::Result<std::string>> read(std::shared_ptr<SourceReader> self) {
    self->chunk_.reset();
    self->source_->next(std::min<uint64_t>(kSourceChunkBytes, self->left_), [self](base::Result<std::string> chunk) {
      self->chunk_ = std::move(chunk);
      self->timer_.cancel();
    });
    while (!self->chunk_) {
      asio::error_code ignored;
      co_await self->timer_.async_wait(asio::redirect_error(asio::use_awaitable, ignored));
    }
    if (self->chunk_->ok()) self->left_ -= (**self->chunk_).size();
    co_return std::move(*self->chunk_);
  }

 private:
  asio::steady_timer timer_;
  std::unique_ptr<rpc::ChunkSource> source_;
  uint64_t left_;
  std::optional<base::Result<std::string>> chunk_;
};

}  // namespace web
