#include "rpc/whole_read.h"

#include <doctest/doctest.h>

#include "unit/rpc/full_budget.h"

namespace {

// A call of a connection that has no room for responses in one piece.
class CrowdedCall final : public rpc::detail::UnaryState {
 public:
  explicit CrowdedCall(std::shared_ptr<rpc::MemoryAccount> account) : account_(std::move(account)) {
    unsent_.resize(account_->budget().response_bytes_max() / 2);
    context_.connection = account_.get();
  }
  const rpc::CallContext& context() const override { return context_; }
  std::string_view request() const override { return {}; }
  bool cancelled() const override { return is_cancelled; }
  void finish(std::string message) override { result = std::move(message); }
  void finish(base::Status status) override { result = std::move(status); }
  void finish(std::unique_ptr<rpc::Source> source) override {
    CHECK(source->is_safe_to_retry());
    source->next(SIZE_MAX, [this](base::Result<rpc::Chunk> all) { result = **all; });
  }

  bool is_cancelled = false;
  std::optional<base::Result<std::string>> result;

 private:
  const std::shared_ptr<rpc::MemoryAccount> account_;
  rpc::CallContext context_;
  rpc::Reservation unsent_{account_, rpc::Use::kUnsent};
};

}  // namespace

TEST_CASE("whole read: only a long response with new content waits for room, and is then built again") {
  rpc_test::FullBudget rig;
  const std::string kept = rig.unique_text();
  rig.unread.emplace_back(*rig.connect(), kept);
  rig.fill();
  std::string response;
  int runs = 0;
  const rpc::UnaryHandler read = rpc::with_reserved_response([&](rpc::UnaryCall call) {
    ++runs;
    call.finish(response);
  });
  CrowdedCall call(rig.connect());
  for (const std::string& text : {rig.unique_text(rpc::kStreamWholeBytesMax), "header" + kept}) {
    response = text;
    read(rpc::UnaryCall(rpc::detail::UnaryHold(&call)));
    REQUIRE(call.result);
    CHECK((**std::exchange(call.result, std::nullopt) == text));
  }
  response = rig.unique_text();
  read(rpc::UnaryCall(rpc::detail::UnaryHold(&call)));
  rig.run_for(rpc::kStallTime / 2);
  CHECK(!call.result);
  CHECK(rig.budget->bytes(rpc::Use::kShared) == rig.budget->shared_room().capacity);

  SUBCASE("room") {
    response = rig.unique_text();
    rig.unread.clear();
    rig.run_for(std::chrono::milliseconds(50));
    REQUIRE(call.result);
    CHECK((**call.result == response));
    CHECK(runs == 4);
  }
  SUBCASE("the client goes") {
    call.is_cancelled = true;
    rig.run_for(std::chrono::milliseconds(50));
    REQUIRE(call.result);
    CHECK(call.result->status().code() == base::Code::kCancelled);
    CHECK(runs == 3);
  }
  CHECK(rig.budget->bytes(rpc::Use::kPromised) == 0);
}
