// A seed chooses two partial failures and the time between them. If a quorum of sound members stays connected, the members that
// reach it must meet the goal of harness/serving_group.h.
#include <doctest/doctest.h>

#include <set>
#include <string>

#include "sim/harness/seeds.h"
#include "sim/harness/serving_group.h"
#include "unit/sized.h"

namespace sim {
namespace {

using namespace std::chrono_literals;

class TwoFaults {
 public:
  explicit TwoFaults(uint64_t seed) : size_(seed % 2 == 0 ? 3 : 5), group(seed, size_) {}

  // Half of the faults hit the current leader.
  void inject() {
    base::Rng& rng = group.cluster.world().rng();
    const Machine* leader = group.cluster.leader();
    const size_t victim = leader != nullptr && rng.one_in(2) ? leader->number() : rng.below(size_);
    const size_t other = (victim + 1 + rng.below(size_ - 1)) % size_;
    const uint64_t kind = rng.below(6);
    // Links move the leadership at most once a minute. Another bad link may need a second move, and so may the election after
    // a kill, which the member with the bad link can win.
    if ((kind == 0 || kind >= 3) && has_link_fault_ && group.terms() > 0) group.run_for(60s);
    has_link_fault_ = kind >= 3;
    story += std::to_string(victim);
    if (kind == 5 && group.cluster.network().may_dial(group[other].id(), group[victim].id())) {
      story += " cannot dial " + std::to_string(other) + "; ";
      return group.block_dials(victim, other);
    }
    if (kind >= 3 || !group[victim].up()) {
      story += " is cut from " + std::to_string(other) + "; ";
      ends_of_cuts_.insert({victim, other});
      return group.cut(victim, other);
    }
    unsound_.insert(victim);
    if (kind == 0) {
      story += " is killed; ";
      group[victim].kill();
    } else if (kind == 1) {
      story += " has a stalled WAL; ";
      group.stall_log(victim);
    } else {
      story += " has a stalled store; ";
      group.stall_store(victim);
      group.write_bulk(other);
    }
  }

  // The sound members that each of the best connected sound members reaches, if those reach a quorum.
  std::set<size_t> should_serve() {
    std::set<size_t> common;
    size_t most = size_ / 2;
    for (size_t hub = 0; hub < size_; ++hub) {
      const std::set<size_t> reached = sound_members_reached_by(hub);
      if (reached.size() > most) {
        most = reached.size();
        common = reached;
      } else if (reached.size() == most) {
        std::erase_if(common, [&reached](size_t number) { return !reached.contains(number); });
      }
    }
    return common;
  }

 private:
  std::set<size_t> sound_members_reached_by(size_t hub) {
    const Network& network = group.cluster.network();
    std::set<size_t> reached;
    for (size_t number = 0; number < size_ && !unsound_.contains(hub); ++number) {
      const base::NodeId from = group[number].id(), to = group[hub].id();
      // A successor tests its link to a member that the leader has lost by dialing it.
      const bool can_be_found = !ends_of_cuts_.contains(number) || network.may_dial(to, from);
      const bool is_connected = network.open(from, to) && network.may_dial(from, to) && can_be_found;
      if (!unsound_.contains(number) && is_connected) reached.insert(number);
    }
    return reached;
  }

  const size_t size_;
  std::set<size_t> unsound_, ends_of_cuts_;
  bool has_link_fault_ = false;

 public:
  ServingGroup group;
  std::string story;
};

TEST_CASE("two faults: the members that reach a sound quorum serve again in time") {
  for (const uint64_t seed : chosen_seeds(sized(4, 40))) {
    TwoFaults run(seed);
    run.group.start_clients();
    run.inject();
    // The goal holds for each fault, so the second comes at once or after the recovery from the first.
    if (run.group.cluster.world().rng().one_in(2)) {
      run.story += "later ";
      run.group.run_for(8s);
    }
    run.inject();
    run.group.run_for(12s);
    const std::string wrong = run.group.check_goal(run.should_serve());
    CHECK_MESSAGE(wrong.empty(), "seed ", seed, ", ", run.story, wrong);
  }
}

}  // namespace
}  // namespace sim
