#include "web/debug/recent_requests.h"

#include <doctest/doctest.h>

namespace web {
namespace {

TEST_CASE("recent requests: the newest calls are shown as text, and only to local clients") {
  RecentRequests recent;
  rpc::CallContext context;
  context.path = "/etcdserverpb.KV/Put";
  const rpc::FinishedUnary call{context, "", "", nullptr, base::Status(), std::chrono::milliseconds(60)};
  for (size_t i = 0; i <= RecentRequests::kCallsPerColumnMax; ++i) {
    recent.add(call, "<key" + std::to_string(i) + ">", 1'000'000'000);
  }
  const auto page = [&recent](const char* peer, const std::string& column) {
    rpc::HttpRequest request;
    request.peer = peer;
    return recent.page(request, parse_target("/?fam=grpc.Recv.etcdserverpb.KV&exp=1&b=" + column));
  };
  const std::string shown = page("127.0.0.1:5000", "1").body;
  CHECK(shown.find("&lt;key1&gt;") != std::string::npos);
  CHECK(shown.find("key0") == std::string::npos);
  CHECK(shown.find("<key") == std::string::npos);
  for (const char* column : {"2", "8", "99"}) CHECK(page("[::1]:5000", column).body.find("key1") == std::string::npos);
  CHECK(page("10.0.0.1:5000", "1").status == 401);
}

}  // namespace
}  // namespace web
