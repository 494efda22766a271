// Member 1 of cluster 7 in virtual time, with other members whose HTTP responses a test sets.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "cluster/member_client.h"
#include "storage/memory_engine.h"
#include "unit/member/replication_world.h"
#include "unit/quiet_log.h"

namespace member {

struct FakePeers : cluster::MemberClient {
  FakePeers() { machine.environment.members = this; }

  void add(uint64_t id, const std::string& name = "") {
    const cluster::Member added{base::NodeId(id), name, {}, {}};
    membership.apply({0, raft::ConfChangeType::kAddNode, added.id, cluster::member_json(added)});
  }
  void ask(const cluster::Member& asked, peer::Question question, base::Duration timeout, Done done) override {
    targets.push_back(question.target);
    const auto found = answers.find(asked.id.value());
    if (found != answers.end()) return time.loop.post([done, answer = found->second] { done(answer); });
    time.loop.after(timeout, [done] { done(base::Status(base::Code::kDeadlineExceeded, "context deadline exceeded")); });
  }

  const SilentLog silent;
  replication_test::Time time;
  replication_test::Machine machine{time};
  storage::MemoryEngine engine;
  storage::Backend backend{engine};
  cluster::Membership membership{backend, base::NodeId(1), 7, 1};
  std::map<uint64_t, peer::Answer> answers;  // by member id; a request to any other member times out
  std::vector<std::string> targets;          // of all requests so far
};

}  // namespace member
