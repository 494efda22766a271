#include "web/json_sender.h"

#include <string>
#include <utility>

#include "http1/websocket.h"
#include "web/source_reader.h"

namespace web {
namespace {

// The text of a message, a piece at a time.
class JsonPieces {
 public:
  JsonPieces(std::shared_ptr<SourceReader> source, const JsonFormat& format)
      : source_(std::move(source)), format_(format), writer_(*format.type, format.style) {}
  bool has_more() const { return !has_begun_ || source_->left() > 0; }

  asio::awaitable<base::Result<std::string>> next() {
    std::string json(std::exchange(has_begun_, true) ? std::string_view() : format_.prefix);
    if (source_->left() > 0) {
      const base::Result<std::string> chunk = co_await SourceReader::read(source_);
      if (!chunk.ok()) co_return chunk.status();
      if (base::Status printed = writer_.write(*chunk, &json); !printed.ok()) co_return printed;
    }
    if (source_->left() > 0) co_return json;
    if (base::Status printed = writer_.finish(&json); !printed.ok()) co_return printed;
    json += format_.suffix;
    co_return json;
  }

 private:
  const std::shared_ptr<SourceReader> source_;
  const JsonFormat format_;
  wire::JsonStreamer writer_;
  bool has_begun_ = false;
};

asio::awaitable<base::Result<uint64_t>> measure_json(std::shared_ptr<rpc::HttpCall> call, std::unique_ptr<rpc::Source> source,
                                                     JsonFormat format) {
  const asio::any_io_executor executor = co_await asio::this_coro::executor;
  JsonPieces pieces(std::make_shared<SourceReader>(executor, std::move(source), call->request()), format);
  uint64_t bytes = 0;
  while (pieces.has_more()) {
    co_await asio::post(executor, asio::use_awaitable);  // A message that is in memory would not yield by itself.
    if (call->closed()) co_return base::Status(base::Code::kCancelled, "context canceled");
    const base::Result<std::string> piece = co_await pieces.next();
    if (!piece.ok()) co_return piece.status();
    bytes += piece->size();
  }
  co_return bytes;
}

}  // namespace

asio::awaitable<base::Status> send_json(std::shared_ptr<rpc::HttpCall> call, std::unique_ptr<rpc::Source> source,
                                        JsonFormat format, std::function<void()> on_measured) {
  std::unique_ptr<rpc::Source> preview = source->preview();
  if (preview == nullptr) co_return base::Status(base::Code::kInternal, "the length of the response is unknown");
  const base::Result<uint64_t> bytes = co_await measure_json(call, std::move(preview), format);
  if (!bytes.ok()) co_return bytes.status();
  if (on_measured) on_measured();
  if (format.is_websocket) {
    std::string head;
    http1::append_websocket_frame_head(http1::WebSocketOpcode::kText, *bytes, &head);
    base::Status written = co_await call->write(std::move(head));
    if (!written.ok()) co_return written;
  } else {
    call->join_chunks(*bytes);
  }
  co_return co_await send_json_in_chunks(call, std::move(source), format);
}

asio::awaitable<base::Status> send_json_in_chunks(std::shared_ptr<rpc::HttpCall> call, std::unique_ptr<rpc::Source> source,
                                                  JsonFormat format) {
  const asio::any_io_executor executor = co_await asio::this_coro::executor;
  JsonPieces pieces(std::make_shared<SourceReader>(executor, std::move(source), call->request()), format);
  while (pieces.has_more()) {
    base::Result<std::string> piece = co_await pieces.next();
    if (!piece.ok()) co_return piece.status();
    base::Status written = co_await call->write(std::move(*piece));
    if (!written.ok()) co_return written;
  }
  co_return base::Status();
}

JsonFormat stream_result_format(const wire::JsonType* type, bool is_websocket) {
  return {type, {.escape_html = true}, R"({"result":)", is_websocket ? "}" : "}\n", is_websocket};
}

base::Result<std::string> format_json(std::string_view message, const JsonFormat& format) {
  std::string json(format.prefix);
  if (base::Status printed = wire::message_to_json(message, *format.type, format.style, &json); !printed.ok()) return printed;
  json += format.suffix;
  return json;
}

}  // namespace web
