#include "rpc/shared_response.h"

#include <doctest/doctest.h>

#include "unit/rpc/full_budget.h"

namespace {

std::string numbered_text(size_t bytes) {
  std::string text;
  for (size_t i = 0; text.size() < bytes; ++i) text += std::to_string(i) + ',';
  return text.substr(0, bytes);
}

}  // namespace

TEST_CASE("shared response: chunks of any size give the bytes back") {
  const auto account = std::make_shared<rpc::MemoryAccount>(std::make_shared<rpc::MemoryBudget>());
  constexpr size_t kBlock = rpc::SharedResponse::kBlockBytes;
  for (const std::string& text :
       {std::string(), numbered_text(kBlock), numbered_text(3 * kBlock + 1), std::string(4 * kBlock, 'a')}) {
    for (const size_t max : {size_t{1000}, kBlock, kBlock + 1, SIZE_MAX}) {
      rpc::SharedResponse response(*account, text);
      std::string read;
      while (response.left() > 0) {
        const std::string chunk = *response.take(max);
        REQUIRE(chunk.size() == std::min(max, text.size() - read.size()));
        read += chunk;
      }
      CHECK(read == text);
      CHECK(account->budget().response_bytes() == 0);
    }
  }
}

TEST_CASE("shared response: equal bodies behind different headers are held once, as the backlog of the first connection") {
  const auto budget = std::make_shared<rpc::MemoryBudget>(size_t{64} << 20);
  const auto first = std::make_shared<rpc::MemoryAccount>(budget), second = std::make_shared<rpc::MemoryAccount>(budget);
  const std::string body = numbered_text(3 << 20);
  auto one = std::make_unique<rpc::SharedResponse>(*first, "header" + body);
  rpc::SharedResponse other(*second, "longer header" + body);
  CHECK(budget->response_bytes() >= body.size());
  CHECK(budget->response_bytes() < body.size() + 2 * rpc::SharedResponse::kBlockBytes);
  CHECK(first->has_response_backlog());
  CHECK(!second->has_response_backlog());
  one.reset();
  CHECK(!first->has_response_backlog());
  CHECK(*other.take(SIZE_MAX) == "longer header" + body);
}

TEST_CASE("shared response: beyond the limit, a new response aborts the one that was read least recently") {
  rpc_test::FullBudget rig;
  const size_t bytes_max = rig.budget->shared_bytes_max() + rig.kResponseBytes;
  rpc::SharedResponse& reading = rig.add_unread();
  for (size_t added = 0; added < 2 * bytes_max; added += rig.kResponseBytes) {
    rig.add_unread();
    REQUIRE(rig.budget->response_bytes() <= bytes_max);
    REQUIRE(reading.take(rpc::SharedResponse::kBlockBytes).ok());
  }
  CHECK(rig.unread[1].take(1).status().code() == base::Code::kUnavailable);
  CHECK(rig.unread.back().take(1).ok());
}
