// Turns the responses of the gateway into JSON, a long one chunk by chunk as its client reads. Owner: core loop.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <functional>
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
  bool is_websocket = false;        // one text frame
};

// A response of a streaming method is sent as {"result":RESPONSE}. Outside a WebSocket, a newline follows.
JsonFormat stream_result_format(const wire::JsonType* type, bool is_websocket);
// The whole document for a message that is in memory.
base::Result<std::string> format_json(std::string_view message, const JsonFormat& format);

// Sends the document as one HTTP chunk or WebSocket frame, because some clients parse each of those alone. Its length is
// measured on the source's preview first. After an error the client may have an incomplete document, so the caller must break
// off the connection. `on_measured`, if any, runs before the first write.
asio::awaitable<base::Status> send_json(std::shared_ptr<rpc::HttpCall> call, std::unique_ptr<rpc::Source> source,
                                        JsonFormat format, std::function<void()> on_measured = nullptr);
// The same in HTTP chunks of any size, which reads the source only once.
asio::awaitable<base::Status> send_json_in_chunks(std::shared_ptr<rpc::HttpCall> call, std::unique_ptr<rpc::Source> source,
                                                  JsonFormat format);

}  // namespace web
