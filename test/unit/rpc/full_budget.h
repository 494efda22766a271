// A memory budget whose room for shared responses can be used up, in virtual time.
#pragma once

#include <deque>
#include <memory>
#include <string>

#include "rpc/response_queue.h"
#include "rpc/shared_response.h"
#include "sim/harness/sim_loop.h"

namespace rpc_test {

struct FullBudget {
  static constexpr size_t kResponseBytes = 4 << 20;

  std::shared_ptr<rpc::MemoryAccount> connect() const { return std::make_shared<rpc::MemoryAccount>(budget); }
  // No block of it is like any other.
  std::string unique_text(size_t bytes = kResponseBytes) {
    std::string text;
    while (text.size() < bytes) text += std::to_string(++blocks) + std::string(1000, '.');
    return text.substr(0, bytes);
  }
  rpc::SharedResponse& add_unread() { return unread.emplace_back(*connect(), unique_text()); }
  void fill() {
    while (budget->shared_room().free() > 0) add_unread();
  }
  void run_for(base::Duration time) {
    bool is_over = false;
    loop.after(time, [&is_over] { is_over = true; });
    while (!is_over) loop.step();
  }

  sim::SimClock clock;
  sim::SimLoop loop{clock};
  const std::shared_ptr<rpc::MemoryBudget> budget = std::make_shared<rpc::MemoryBudget>(size_t{64} << 20);
  rpc::ResponseQueue queue{loop, budget};
  std::deque<rpc::SharedResponse> unread;
  size_t blocks = 0;
};

}  // namespace rpc_test
