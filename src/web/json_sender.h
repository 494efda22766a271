// Turns the responses of the gateway into JSON, a long one chunk by chunk as its client reads. Owner: core loop.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <memory>
#include <string_view>

#include "base/status.h"
#include "rpc/server.h"
#include "wire/json.h"

namespace web {

struct JsonFormat {
  const wire::JsonType* type = nullptr;
  wire::JsonStyle style;
  std::string_view prefix, suffix;  // literals that surround the message
  bool is_websocket = false;        // one text message in fragments
};

// A response of a streaming method is sent as {"result":RESPONSE}. Outside a WebSocket, a newline follows.
JsonFormat stream_result_format(const wire::JsonType* type, bool is_websocket);
// The whole document for a message that is in memory.
base::Result<std::string> format_json(std::string_view message, const JsonFormat& format);

// After an error the client has an incomplete document, so the caller must break off the connection.
asio::awaitable<base::Status> send_json(std::shared_ptr<rpc::HttpCall> call, std::unique_ptr<rpc::ChunkSource> source,
                                        JsonFormat format);
// The bytes that send_json() would write without WebSocket frames.
asio::awaitable<base::Result<uint64_t>> measure_json(std::shared_ptr<rpc::HttpCall> call,
                                                     std::unique_ptr<rpc::ChunkSource> source, JsonFormat format);

}  // namespace web
