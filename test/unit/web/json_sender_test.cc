#include "web/json_sender.h"

#include <doctest/doctest.h>

#include <numeric>

#include "rpc.pb.h"
#include "unit/rpc/awaited.h"
#include "unit/web/fake_http_call.h"

namespace json_sender_test {
namespace {

using base::Code;

// An AuthUserListResponse with the users "a<b" and "c", and its JSON in a stream.
constexpr std::string_view kUsers =
    "\x12\x03"
    "a<b\x12\x01"
    "c";
constexpr std::string_view kUsersResult = R"({"result":{"users":["a\u003cb","c"]}})";

// Gives `message` in chunks of `step` bytes, and fails if `size` promises more.
struct SteppedSource final : rpc::Source {
  SteppedSource(std::string_view message, size_t step, size_t size) : rest(message), step_bytes(step), size_bytes(size) {}
  uint64_t size() const override { return size_bytes; }
  std::unique_ptr<rpc::Source> preview() override { return std::make_unique<SteppedSource>(*this); }
  void next(size_t max, Done done) override {
    if (rest.empty()) return done(base::Status(Code::kUnavailable, "aborted"));
    const std::string chunk(rest.substr(0, std::min(max, step_bytes)));
    rest.remove_prefix(chunk.size());
    done(rpc::make_chunk(chunk));
  }

  std::string_view rest;
  const size_t step_bytes, size_bytes;
};

struct JsonClient {
  explicit JsonClient(bool is_websocket = false)
      : format(web::stream_result_format(&types.get(*etcdserverpb::AuthUserListResponse::descriptor()), is_websocket)) {}

  base::Status send(std::string_view message, size_t step, size_t missing_bytes = 0) {
    auto source = std::make_unique<SteppedSource>(message, step, message.size() + missing_bytes);
    return rpc_test::wait_for(loop, web::send_json(call, std::move(source), format));
  }
  std::string received() const { return std::accumulate(call->written.begin(), call->written.end(), std::string()); }

  asio::io_context loop;
  wire::JsonTypes types;
  const web::JsonFormat format;
  const std::shared_ptr<web::FakeHttpCall> call = std::make_shared<web::FakeHttpCall>();
};

TEST_CASE("JSON sender: the document and its size do not depend on the chunks") {
  using Row = std::pair<std::string_view, std::string>;
  for (const Row& row : {Row{kUsers, std::string(kUsersResult) + "\n"}, Row{"", "{\"result\":{}}\n"}}) {
    for (size_t step = 1; step <= kUsers.size(); ++step) {
      CAPTURE(step);
      JsonClient client;
      CHECK(web::format_json(row.first, client.format).value() == row.second);
      REQUIRE(client.send(row.first, step).ok());
      CHECK(client.received() == row.second);
      CHECK(client.call->joined_bytes == row.second.size());
    }
  }
}

TEST_CASE("JSON sender: a WebSocket gets one text frame, without a newline") {
  for (size_t step = 1; step <= kUsers.size(); ++step) {
    CAPTURE(step);
    JsonClient client(/*is_websocket=*/true);
    REQUIRE(client.send(kUsers, step).ok());
    // The FIN bit and the opcode, then the length (RFC 6455 5.2).
    CHECK(client.received() == "\x81" + std::string(1, static_cast<char>(kUsersResult.size())) + std::string(kUsersResult));
  }
}

TEST_CASE("JSON sender: after an error the client has no complete document") {
  JsonClient client;
  SUBCASE("the source fails") { CHECK(client.send(kUsers, 5, 1).code() == Code::kUnavailable); }
  SUBCASE("the message ends inside a field") {
    CHECK(web::format_json(kUsers.substr(0, 7), client.format).status().code() == Code::kInternal);
    CHECK(client.send(kUsers.substr(0, 7), 5).code() == Code::kInternal);
  }
  SUBCASE("the client has gone") {
    client.call->is_closed = true;
    CHECK(client.send(kUsers, 5).code() == Code::kCancelled);
  }
  CHECK(client.received().find('}') == std::string::npos);
}

}  // namespace
}  // namespace json_sender_test
