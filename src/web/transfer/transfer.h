// What the console's imports and downloads share. Owner: core loop.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <string>
#include <utility>

#include "base/status.h"
#include "member/components.h"
#include "rpc/local_call.h"
#include "web/http_access.h"
#include "web/rest/rest.h"

namespace web {

struct TransferParts {
  asio::io_context& home;
  rpc::LocalCalls& services;
  const member::Components& components;
  size_t body_bytes_max;  // of an HTTP request
};

// The bound on a response for several keys. One key may be larger.
inline constexpr size_t kTransferReadBytesMax = 1 << 20;
inline size_t transfer_read_bytes_max(int64_t keys) { return keys > 1 ? kTransferReadBytesMax : SIZE_MAX; }

inline rpc::HttpResponse transfer_answer(std::string json) {
  rpc::HttpResponse response = with_body("application/json", std::move(json));
  response.headers.add("Cache-Control", "no-store");
  return response;
}

inline rpc::HttpResponse transfer_refusal(const base::Status& status) {
  return plain_error(rest_status(status), std::string(status.text()));
}

}  // namespace web
