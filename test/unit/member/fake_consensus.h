// Member 1 without a cluster. A test overrides the requests that it expects; any other fails the test.
#pragma once

#include <doctest/doctest.h>

#include <chrono>

#include "member/consensus.h"
#include "member/read_queue.h"
#include "member/waiters.h"
#include "raft/types.h"

namespace member {

struct FakeConsensus : Consensus {
  virtual ~FakeConsensus() = default;

  void propose(const auth::Identity&, wire::Op, std::string_view, std::unique_ptr<Waiter>) override { unexpected(); }
  void propose_encoded(const auth::Identity&, wire::Op, std::string_view, int64_t, std::unique_ptr<Waiter>) override {
    unexpected();
  }
  void propose_own(wire::Op, std::string_view, std::unique_ptr<Waiter>) override { unexpected(); }
  void propose_message(wire::Op, const google::protobuf::Message&, Done) override { unexpected(); }
  void propose_conf_change(raft::ConfChange, std::unique_ptr<Waiter>) override { unexpected(); }
  base::LeaseId new_lease_id() override { return base::LeaseId(1); }
  base::Duration request_timeout() const override { return timeout; }
  void linearizable_read(std::unique_ptr<Reader>) override { unexpected(); }
  void linearizable_barrier(Done) override { unexpected(); }
  void catch_up(Done) override { unexpected(); }
  void after_promise(std::move_only_function<void()> resume) override { resume(); }

  wire::ResponseHeader header(int64_t revision) const override { return {1, 1, revision, 1}; }
  base::NodeId id() const override { return base::NodeId(1); }
  base::NodeId leader() const override { return base::kNoNode; }
  bool is_leaderless() const override { return leader() == base::kNoNode; }
  bool is_learner() const override { return false; }
  base::Term term() const override { return base::Term(1); }
  base::Index committed_index() const override { return {}; }
  base::Index applied_index() const override { return {}; }
  bool has_open_promise() const override { return false; }
  bool is_mid_entry() const override { return mid_entry; }
  bool installing() const override { return false; }
  bool stopping() const override { return false; }

  static void unexpected() { FAIL("an unexpected proposal or linearizable read"); }

  base::Duration timeout = std::chrono::seconds(5);
  bool mid_entry = false;
};

}  // namespace member
