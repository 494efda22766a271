#include "rpc/http_exchange.h"

#include <absl/strings/numbers.h>

#include <algorithm>

#include "rpc/connection.h"

namespace rpc {

bool may_have_body(int status) { return status >= 200 && status != 204 && status != 304; }

void hand_over(NetLoop& loop, std::shared_ptr<ServerCore> core, const std::shared_ptr<HttpExchange>& exchange, bool is_gone) {
  std::shared_ptr<HttpCall> call(exchange.get(), [exchange](HttpCall*) { exchange->handler_gone(); });
  loop.on_home([core = std::move(core), call = std::move(call), gone = is_gone ? exchange : nullptr]() mutable {
    core->http_handler(std::move(call));
    if (gone) gone->peer_gone();
  });
}

void HttpExchange::begin(int status, Metadata headers) {
  if (stage_ != Stage::kNothing) return;
  stage_ = Stage::kBegun;
  std::optional<size_t> length;
  Metadata others;  // The carrier writes the length itself.
  for (const auto& [name, value] : headers.fields()) {
    if (name == "Content-Length") {
      VERIFY(absl::SimpleAtoi(value, &length.emplace()));
    } else {
      others.append(name, value);
    }
  }
  send_head(status, others, length);
}

bool HttpExchange::must_share(const HttpResponse& response) const {
  return SharedResponse::is_needed(request_.connection.get(), response.body.size()) && !is_over_ && !response.closes &&
         response.trailers.fields().empty() && may_have_body(response.status);
}

void HttpExchange::finish_shared(const HttpResponse& response) {
  send_head(response.status, response.headers, response.chunked ? std::nullopt : std::optional(response.body.size()));
  add_waiting(response.body, /*needs_size=*/true);
}

void HttpExchange::add_chunk(std::string chunk, bool at_once) {
  const bool is_joined = joined_bytes_left_ > 0;
  joined_bytes_left_ -= std::min<uint64_t>(joined_bytes_left_, chunk.size());
  const bool is_long = chunk.size() > kStreamWholeBytesMax;
  if (!waiting_.empty() || (is_long && SharedResponse::is_needed(request_.connection.get(), chunk.size()))) {
    return add_waiting(chunk, !is_joined);
  }
  set_queued(queued_ + chunk.size());
  send_chunk(std::move(chunk), at_once);
}

void HttpExchange::add_waiting(std::string_view bytes, bool needs_size) {
  if (is_over_) return;
  waiting_.push_back({std::make_unique<SharedResponse>(*request_.connection, bytes), needs_size});
  waiting_bytes_ += bytes.size();
  send_waiting();
}

// One piece at a time. sent() asks for the next.
void HttpExchange::send_waiting() {
  if (waiting_.empty() || queued_ > 0) return;
  WaitingChunk& first = waiting_.front();
  if (std::exchange(first.needs_size, false)) send_chunk_size(first.bytes->size());
  const size_t piece_bytes_max = request_.connection->has_response_room() ? kChunkBytesMax : kChunkBytesMin;
  base::Result<std::string> piece = first.bytes->take(piece_bytes_max);
  if (!piece.ok()) return abort_response();
  if (first.bytes->left() == 0) waiting_.pop_front();
  waiting_bytes_ -= piece->size();
  set_queued(piece->size());
  send_chunk(std::move(*piece), /*at_once=*/false);
  if (waiting_.empty() && stage_ == Stage::kDone) send_end();
}

// The handler then sees its client go.
void HttpExchange::abort_response() {
  stage_ = Stage::kDone;
  waiting_.clear();
  loop_->on_owner([self = shared_from_this()] { self->carrier_->answer_broken(self.get()); });
}

void HttpExchange::send_head(int status, const Metadata& headers, std::optional<size_t> length) {
  loop_->on_owner([self = shared_from_this(), status, fields = headers.copy(), length]() mutable {
    self->carrier_->answer_head(self.get(), status, std::move(fields), length);
  });
}

void HttpExchange::send_chunk_size(uint64_t bytes) {
  loop_->on_owner([self = shared_from_this(), bytes] { self->carrier_->answer_joined_chunks(self.get(), bytes); });
}

void HttpExchange::send_end() {
  loop_->on_owner([self = shared_from_this()] { self->carrier_->answer_end(self.get()); });
}

}  // namespace rpc
