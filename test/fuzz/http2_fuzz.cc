// Any bytes into a server session: no crash, bounded output and bounded streams. No stream that the output calls unprocessed
// has begun. First byte: how the input is cut. A PING makes the server end the connection in one of its ways.
#include <cstdint>
#include <cstdlib>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>

#include "base/bytes.h"
#include "http2/session.h"

namespace {

using http2::ErrorCode;
using http2::Header;
using http2::StreamId;

class Answer final : public http2::Body {
 public:
  Ready ready() override {
    Ready r;
    r.bytes = left_;
    r.end = true;
    return r;
  }
  void take(size_t size, std::string& out) override {
    if (size > left_) std::abort();
    out.append(size, 'a');
    left_ -= size;
  }
  std::span<const Header> trailers() override { return fields_; }

 private:
  size_t left_ = 50000;
  Header fields_[1] = {{"grpc-status", "0", true}};
};

struct Stream {
  StreamId id;
  Answer answer;
};

class Echo final : public http2::Events {
 public:
  Echo() : session(http2::Role::kServer, *this, http2::SessionOptions()) {}
  void* on_stream_begin(StreamId id) override {
    auto [at, added] = streams.emplace(id, Stream{id, Answer()});
    if (!added || id > goaway_id || refused.contains(id)) std::abort();
    begun.insert(id);
    return &at->second;
  }
  void on_header(void* s, std::string_view name, std::string_view value) override {
    check(s);
    for (char c : name) {
      if (c >= 'A' && c <= 'Z') std::abort();
    }
    if (value.find_first_of(std::string_view("\r\n\0", 3)) != std::string_view::npos) std::abort();
  }
  void on_headers_end(void* s, http2::HeadersKind kind, bool) override {
    const Header fields[] = {{":status", "200", true}};
    auto* stream = check(s);
    if (kind == http2::HeadersKind::kRequest) (void)session.submit_response(stream->id, fields, &stream->answer);
  }
  void on_data(void* s, std::string_view data) override { session.consumed(check(s)->id, data.size()); }
  void on_end_stream(void* s) override { check(s); }
  void on_stream_close(void* s, ErrorCode) override {
    if (streams.erase(check(s)->id) != 1) std::abort();
  }
  void on_ping(std::string_view eight_bytes, bool) override {
    if (eight_bytes[0] % 4 == 1) session.goaway_notice(eight_bytes);
    if (eight_bytes[0] % 4 == 2) session.goaway(ErrorCode::kNoError, "graceful_stop");
    if (eight_bytes[0] % 4 == 3) session.terminate(ErrorCode::kEnhanceYourCalm, "too_many_pings");
  }
  // `frames` are whole.
  void check_unprocessed(std::string_view frames) {
    constexpr char kReset = 3, kGoaway = 7;
    while (!frames.empty()) {
      const char type = frames[3];
      const auto id = static_cast<StreamId>(base::load_be32(frames.data() + 5));
      const std::string_view payload = frames.substr(http2::kFrameHeaderBytes, base::load_be32(frames.data()) >> 8);
      if (type == kGoaway) goaway_id = std::min(goaway_id, static_cast<StreamId>(base::load_be32(payload.data())));
      if (type == kReset && ErrorCode{base::load_be32(payload.data())} == ErrorCode::kRefusedStream) {
        if (begun.contains(id)) std::abort();
        refused.insert(id);
      }
      frames.remove_prefix(http2::kFrameHeaderBytes + payload.size());
    }
    if (!begun.empty() && *begun.rbegin() > goaway_id) std::abort();
  }
  Stream* check(void* s) {
    auto* stream = static_cast<Stream*>(s);
    if (streams.count(stream->id) == 0) std::abort();
    return stream;
  }

  std::unordered_map<StreamId, Stream> streams;
  std::set<StreamId> begun, refused;
  StreamId goaway_id = INT32_MAX;
  http2::Session session;
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  const size_t step = data[0] == 0 ? size : data[0];
  std::string bytes(http2::kClientPreface);
  bytes.append("\0\0\0\4\0\0\0\0\0", 9);
  bytes.append(reinterpret_cast<const char*>(data + 1), size - 1);
  Echo server;
  base::Instant now{};
  for (size_t at = 0; at < bytes.size(); at += step) {
    now += std::chrono::milliseconds(1);
    const base::Status fed = server.session.feed(std::string_view(bytes).substr(at, step), now);
    std::string out;
    server.session.drain(out, 100000);
    if (out.size() > 100000 + 2 * http2::kFrameBytesMax) std::abort();
    server.check_unprocessed(out);
    if (!fed.ok() || server.session.finished()) break;
    if (server.session.open_streams() != server.streams.size()) std::abort();
  }
  return 0;
}
