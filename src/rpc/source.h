// A response message that is produced in chunks while its client reads, whether it answers a unary call or belongs to a stream.
// Owner: the home loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/status.h"

namespace rpc {

// Not empty. Many streams may share it, and it is sent from where it is.
using Chunk = std::shared_ptr<const std::string>;

inline Chunk make_chunk(std::string bytes) { return std::make_shared<const std::string>(std::move(bytes)); }

class Source {
 public:
  using Done = std::function<void(base::Result<Chunk>)>;
  virtual ~Source() = default;
  // Of all chunks. The message's length prefix comes from it, so it must be exact.
  virtual uint64_t size() const = 0;
  // Hands over the next chunk, at once or later, and touches nothing of its own afterwards. Never called while one is under
  // way, nor after size() bytes. An error ends the call; see is_safe_to_retry(). `max` bytes are reserved for the chunk; only a
  // stream's may be longer, if it has a reservation of its own.
  virtual void next(size_t max, Done done) = 0;
  // Another source of the same bytes, or null if there can be none. It must be read to its end before this one is read.
  // REQUIRES: before next(), and only once.
  virtual std::unique_ptr<Source> preview() { return nullptr; }
  // The number of keys that the response reports, for the request log and the fair queue.
  virtual int64_t count() const { return 0; }
  // The message without its key-value pairs, for the audit log; may be empty.
  virtual std::string_view outline() const { return {}; }

  // Whether a unary call has changed nothing, so that its client may repeat it if next() fails. Otherwise the client gets
  // kDataLoss for any such error, because clients and proxies repeat calls that end with most other codes.
  bool is_safe_to_retry() const { return is_safe_to_retry_; }
  void set_safe_to_retry(bool is_safe) { is_safe_to_retry_ = is_safe; }

 private:
  bool is_safe_to_retry_ = false;
};

}  // namespace rpc
