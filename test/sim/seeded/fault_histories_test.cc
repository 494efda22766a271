// A seed chooses timeouts, a network, a few faults that pass, and then one that lasts. The rules of
// src/member/operations/leadership.md must hold throughout. Each seed also runs with --plain-raft: the default may change the
// leader more often only for a fault whose gap that shortens.
#include <doctest/doctest.h>

#include <array>
#include <optional>
#include <string>
#include <vector>

#include "member/integrity/disk_liveness.h"
#include "sim/harness/seeds.h"
#include "sim/harness/serving_group.h"
#include "unit/sized.h"

namespace sim {
namespace {

using namespace std::chrono_literals;

class FaultHistory {
 public:
  struct Phase {
    std::string fault;
    uint64_t terms;
    base::Duration gap;  // of puts, at the members that should serve
  };

  FaultHistory(uint64_t seed, bool is_plain)
      : rng_(seed),
        size_(rng_.one_in(2) ? 3 : 5),
        heartbeat_(std::array{100ms, 100ms, 50ms, 150ms}[rng_.below(4)]),
        is_plain_(is_plain),
        group_(seed, size_, {}, [this](cluster::Config& config) {
          config.heartbeat_ms = static_cast<uint32_t>(heartbeat_ / 1ms);
          config.election_ms = 10 * config.heartbeat_ms;
          config.plain_raft = is_plain_;
        }) {
    if (rng_.one_in(4)) group_.cluster.network().set_dead_first_urls();
    group_.start_clients();
    for (uint64_t count = rng_.below(4); count > 0; --count) run_phase(&FaultHistory::pass_fault);
    group_.grant_orphan(kOrphanTtl);
    run_phase(&FaultHistory::keep_fault);
    wrong += group_.cluster.failure();
  }

  std::vector<Phase> phases;
  std::string wrong;

 private:
  static constexpr base::Duration kOrphanTtl = 6s, kOrphanDelayMax = 10s;

  base::Duration elections(double count) const { return std::chrono::duration_cast<base::Duration>(10 * count * heartbeat_); }

  void run_phase(std::string (FaultHistory::*inject)()) {
    REQUIRE(group_.cluster.leader() != nullptr);
    leader_ = group_.cluster.leader()->number();
    follower_ = (leader_ + 1 + rng_.below(size_ - 1)) % size_;
    unserved_.reset();
    terms_before_ = group_.terms();
    group_.reset_gaps();
    Phase phase{(this->*inject)(), group_.terms() - terms_before_, {}};
    for (size_t number = 0; number < size_; ++number) {
      if (number != unserved_) phase.gap = std::max(phase.gap, group_.longest_gap(number, wire::Op::kPut));
    }
    phases.push_back(std::move(phase));
  }

  void expect_terms_at_most(uint64_t count) {
    if (group_.terms() - terms_before_ > count)
      wrong += "needless leader change in phase " + std::to_string(phases.size()) + "; ";
  }

  // Rule 2.
  void cut_link(base::Duration span) {
    const base::Instant now = group_.cluster.world().now();
    const bool may_move = !is_plain_ && (!link_moved_at_ || now + span - *link_moved_at_ >= 60s);
    const bool must_move = !is_plain_ && !link_moved_at_;
    was_cut_.at(follower_) = true;
    group_.cut(leader_, follower_);
    group_.run_for(span);
    expect_terms_at_most(may_move ? 1 : 0);
    if (group_.terms() > terms_before_) link_moved_at_ = now;
    if (must_move && group_.longest_gap(follower_, wire::Op::kPut) > kServiceGapMax) wrong += "a cut link was not cured; ";
  }

  std::string pass_fault() {
    const uint64_t kind = rng_.below(5);
    if (kind == 0) {
      for (size_t number = 0; number < size_; ++number) group_.stall_log(number, elections(number == leader_ ? 4 : 3));
    } else if (kind == 1 || kind == 2) {
      group_.stall_log(leader_, elections(kind == 1 ? 1.5 : 3));
    } else if (kind == 3) {
      group_.cut_off(group_[follower_]);
      group_.run_for(elections(1.8));
    } else {
      cut_link(5500ms);
    }
    group_.cluster.network().heal();
    group_.run_for(elections(kind < 3 ? 6 : 2));
    if (kind != 4) expect_terms_at_most(kind == 2 ? 1 : 0);
    return std::array{"shared stall", "brief stall", "longer stall", "blip", "passing cut"}[kind];
  }

  // Rule 1: two election timeouts, one more for offers, and a little for the election.
  void run_while_leader_yields(base::Duration span) {
    const member::DiskLiveness& disk = group_[leader_].node().components().disk_liveness;
    const auto is_overdue = [&] { return disk.longest_wait() > elections(3.5) && group_.cluster.leader() == &group_[leader_]; };
    if (group_.cluster.world().run_while_not(span, is_overdue)) wrong += "the stuck leader did not yield; ";
    if (group_.terms() - terms_before_ != 1) wrong += "not exactly one leader change; ";
  }

  std::string keep_fault() {
    constexpr base::Duration kSpan = kOrphanTtl + kOrphanDelayMax + 1s;
    const uint64_t kind = rng_.below(5);
    unserved_ = kind <= 1 ? leader_ : follower_;
    if (kind == 1 || kind == 4) {
      group_.stall_store(leader_);
      group_.write_bulk(bystander());
    }
    if (kind == 0) group_.stall_log(leader_);
    if (kind <= 1) {
      run_while_leader_yields(kSpan);
    } else if (kind == 2) {
      unserved_.reset();
      cut_link(kSpan);
    } else if (kind == 3) {
      group_.cluster.network().set_packet_loss(group_[follower_].id(), 20 + rng_.below(41));
      group_.run_for(kSpan);
      expect_terms_at_most(0);
    } else {
      group_[follower_].kill();
      group_.run_for(kSpan);
    }
    check_leases();
    return std::array{"WAL hangs", "store hangs", "cut", "packet loss", "store hangs and a follower is down"}[kind];
  }

  // Rule 3. A leader change restarts the TTL, so the orphan then has more time.
  void check_leases() {
    const size_t witness = bystander();
    if (group_.terms() != terms_before_) group_.run_for(kOrphanTtl);
    if (group_.has_orphan(witness)) wrong += "the lease of a dead client is still there; ";
    if (!was_cut_.at(witness) && !group_.has_lease(witness)) wrong += "a renewed lease is gone; ";
  }

  // Neither the leader nor the follower that the phase's fault hits.
  size_t bystander() const {
    size_t number = 0;
    while (number == leader_ || number == follower_) ++number;
    return number;
  }

  base::Rng rng_;  // not the world's, so that both runs of a seed draw the same faults
  const size_t size_;
  const base::Duration heartbeat_;
  const bool is_plain_;
  ServingGroup group_;
  size_t leader_ = 0, follower_ = 0;  // of the current phase
  std::optional<size_t> unserved_;
  uint64_t terms_before_ = 0;
  std::optional<base::Instant> link_moved_at_;
  std::array<bool, 5> was_cut_{};  // its clients may have been unable to renew their lease
};

TEST_CASE("fault histories: the leadership moves when it must, and only then") {
  for (const uint64_t seed : chosen_seeds(sized(3, 30))) {
    const FaultHistory usual(seed, false), plain(seed, true);
    std::string story;
    for (const FaultHistory::Phase& phase : usual.phases) story += phase.fault + "; ";
    INFO("seed ", seed, ": ", story);
    CHECK(usual.wrong == "");
    CHECK(plain.wrong == "");
    for (size_t i = 0; i < usual.phases.size(); ++i) {
      CAPTURE(i);
      CHECK((usual.phases[i].terms <= plain.phases[i].terms || usual.phases[i].gap < plain.phases[i].gap));
    }
  }
}

}  // namespace
}  // namespace sim
