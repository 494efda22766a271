#include "web/gateway_requests.h"

#include <doctest/doctest.h>

#include "rpc.pb.h"
#include "unit/rpc/awaited.h"
#include "unit/web/fake_http_call.h"

namespace gateway_requests_test {
namespace {

using Pieces = std::deque<std::string>;

// Keep-alive requests of at most 16 bytes.
struct KeepAlives {
  explicit KeepAlives(const Pieces& pieces, bool is_streamed = true) {
    call->http.streamed = is_streamed;
    if (is_streamed) call->unread = pieces;
    if (!is_streamed) call->http.body = pieces.at(0);
    requests.emplace(call, types.get(*etcdserverpb::LeaseKeepAliveRequest::descriptor()), 16);
  }

  // The lease id of the next request, "end", or the code of the error.
  std::string next() {
    const base::Result<std::optional<std::string>> message = rpc_test::wait_for(loop, requests->next());
    if (!message.ok()) return std::string(base::code_name(message.status().code()));
    if (!message->has_value()) return "end";
    etcdserverpb::LeaseKeepAliveRequest request;
    REQUIRE(request.ParseFromString(**message));
    return std::to_string(request.id());
  }
  std::string all() {
    std::string outcomes = next();
    while (outcomes.back() >= '0' && outcomes.back() <= '9') outcomes += " " + next();
    return outcomes;
  }

  asio::io_context loop;
  wire::JsonTypes types;
  const std::shared_ptr<web::FakeHttpCall> call = std::make_shared<web::FakeHttpCall>();
  std::optional<web::GatewayRequests> requests;
};

TEST_CASE("gateway requests: each document becomes a message, however the body is split") {
  struct Row {
    const char* rule;
    Pieces pieces;
    const char* outcomes;
  };
  for (const Row& row : {Row{"no body", {}, "end"}, Row{"two in one piece", {R"({"ID":1}{"ID":"2"})"}, "1 2 end"},
                         Row{"one in three pieces", {R"({"I)", R"(D":1)", "2}\r\n"}, "12 end"},
                         Row{"blank lines do not count", {std::string(40, '\n'), "{}"}, "0 end"},
                         Row{"unfinished at the limit", {R"({"ID":1         )", "}"}, "1 end"},
                         Row{"unfinished beyond the limit", {R"({"ID":1          )", "}"}, "ResourceExhausted"},
                         Row{"not JSON", {R"({"ID":1})", "}"}, "1 InvalidArgument"},
                         Row{"a value of another type", {R"({"ID":true})"}, "InvalidArgument"},
                         Row{"the body ends in a document", {R"({"ID":1}{"ID")"}, "1 InvalidArgument"}}) {
    CAPTURE(row.rule);
    CHECK(KeepAlives(row.pieces).all() == row.outcomes);
  }
  CHECK(KeepAlives({R"({"ID":1} {"ID":2})"}, /*is_streamed=*/false).all() == "1 2 end");
}

TEST_CASE("gateway requests: a body that is cut is an error, even between two documents") {
  KeepAlives body({R"({"ID":1})"});
  body.call->is_closed = true;
  CHECK(body.all() == "1 Canceled");
}

TEST_CASE("gateway requests: a message does not wait for the rest of the body, which can be discarded") {
  KeepAlives body({R"({"ID":1}{"I)", "not", "JSON"});
  CHECK(body.next() == "1");
  CHECK(body.call->unread.size() == 2);
  CHECK(body.call->held_bytes > 0);
  net::spawn(body.loop.get_executor(), "test", body.requests->discard_rest());
  body.loop.restart();
  body.loop.run();
  CHECK(body.call->unread.empty());
  CHECK(body.call->held_bytes == 0);
}

}  // namespace
}  // namespace gateway_requests_test
