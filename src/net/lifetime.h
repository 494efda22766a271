// Keeps an Asio handler from running after its object has been destroyed. Cancelling or destroying a timer or a descriptor is
// not enough: if the wait has just completed, its handler is queued already and is called without an error.
// Owner: the loop's thread.
#pragma once

#include <memory>
#include <utility>

namespace net {

class Lifetime {
 public:
  Lifetime() = default;
  Lifetime(const Lifetime&) = delete;
  Lifetime& operator=(const Lifetime&) = delete;

  // Returns a handler that calls `handler` only while this object exists.
  template <class Handler>
  auto guard(Handler handler) const {
    return [token = std::weak_ptr(token_), handler = std::move(handler)](const auto&... arguments) {
      if (!token.expired()) handler(arguments...);
    };
  }

 private:
  const std::shared_ptr<const bool> token_ = std::make_shared<const bool>();
};

}  // namespace net
