// Random connections against the arbiter, with no room but its reserve: no deadlock, no starvation, never above the bound.
#include "rpc/flow/request_arbiter.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <deque>

#include "base/rng.h"

namespace {

constexpr size_t kArbiterReserve = 1000, kArbiterRequestMax = 1500, kArbiterInFlightMax = 600;

// Sends its requests in order, but the first `in_flight` bytes go to later ones, as a client's do before it is throttled.
struct ModelConnection : rpc::RequestArbiter::Borrower {
  struct Request {
    size_t size, arrived = 0;
  };
  std::deque<Request> requests;
  std::deque<size_t> unanswered;
  size_t in_flight = 0, held = 0;
  bool is_greedy = false;  // it never runs out of requests
};

class ArbiterModel {
 public:
  explicit ArbiterModel(uint64_t seed) : rng_(seed), connections_(2 + rng_.below(20)) {
    for (ModelConnection& connection : connections_) {
      connection.is_greedy = rng_.one_in(3);
      connection.is_slow = rng_.one_in(3);
      connection.in_flight = rng_.below(kArbiterInFlightMax);
      const size_t size_max = rng_.one_in(2) ? kArbiterRequestMax : 100;
      for (uint64_t n = 1 + rng_.below(6); n > 0; --n) connection.requests.push_back({1 + rng_.below(size_max)});
    }
  }

  // False: a connection that is not greedy still waits.
  bool run(size_t steps) {
    for (; steps > 0; --steps) {
      ModelConnection& connection = connections_[rng_.below(connections_.size())];
      rng_.one_in(4) ? answer(connection) : read(connection);
      if (rng_.one_in(4)) arbiter_.pass_overdraft();
      if (!is_within_bounds()) FAIL("above the bound");
      if (std::ranges::all_of(connections_, [](const ModelConnection& one) { return one.is_greedy || one.requests.empty(); })) {
        return true;
      }
    }
    return false;
  }
  bool has_overdrawn = false;

 private:
  void read(ModelConnection& connection) {
    if (connection.is_greedy && connection.requests.size() < 2) connection.requests.push_back({1 + rng_.below(100)});
    if (connection.requests.empty()) return;
    ModelConnection::Request& first = connection.requests.front();
    const bool may_read = connection.allowance() > 0 || arbiter_.borrow(connection, first.size - first.arrived);
    arbiter_.set_waiting(connection, !may_read);
    if (!may_read) return;
    ModelConnection::Request& request =
        connection.requests[connection.in_flight > 0 ? rng_.below(connection.requests.size()) : 0];
    size_t bytes = std::min({1 + rng_.below(200), connection.allowance(), request.size - request.arrived});
    if (&request != &first) {
      bytes = std::min({bytes, connection.in_flight, request.size - request.arrived - 1});
      connection.in_flight -= bytes;
    }
    request.arrived += bytes;
    arbiter_.record(connection, connection.held += bytes);
    if (first.arrived < first.size) return;
    connection.unanswered.push_back(first.size);
    connection.unanswered_bytes += first.size;
    connection.requests.pop_front();
    arbiter_.limit_allowance(connection, 0);
  }
  void answer(ModelConnection& connection) {
    if (connection.unanswered.empty()) return;
    connection.unanswered_bytes -= connection.unanswered.front();
    arbiter_.record(connection, connection.held -= connection.unanswered.front());
    connection.unanswered.pop_front();
  }
  bool is_within_bounds() {
    size_t held = 0;
    for (const ModelConnection& connection : connections_) held += connection.held;
    has_overdrawn = has_overdrawn || held > kArbiterReserve;
    return arbiter_.lent_bytes() <= kArbiterReserve && held <= arbiter_.lent_bytes() + arbiter_.overdraft_bytes() &&
           arbiter_.overdraft_bytes() <= arbiter_.pipeline_bytes() + kArbiterInFlightMax + 2 * kArbiterRequestMax;
  }

  base::Rng rng_;
  rpc::RequestArbiter arbiter_{kArbiterReserve};
  std::deque<ModelConnection> connections_;
};

}  // namespace

TEST_CASE("request arbiter: every connection finishes beside greedy ones, within the reserve and one overdraft") {
  size_t overdrawn = 0;
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    CAPTURE(seed);
    ArbiterModel model(seed);
    REQUIRE(model.run(500'000));
    overdrawn += model.has_overdrawn ? 1 : 0;
  }
  CHECK(overdrawn > 100);
}

TEST_CASE("request arbiter: large loans leave room for a small one") {
  rpc::RequestArbiter arbiter(kArbiterReserve);
  std::deque<rpc::RequestArbiter::Borrower> borrowers(1);
  while (arbiter.borrow(borrowers.back(), 200)) borrowers.emplace_back();
  CHECK(borrowers.size() == 5);
  CHECK(arbiter.borrow(borrowers.back(), 100));
}
