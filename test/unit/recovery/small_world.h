// A model of three hosts around the real decisions (recovery/decision.h, rivals.h, datadir/lineage.h). Raft is reduced to
// "a majority elects its longest log and copies it". test/e2e/datadir/small_cases_test.py compares it with real processes.
#pragma once

#include <algorithm>
#include <array>
#include <string>
#include <vector>

#include "recovery/decision.h"
#include "recovery/rivals.h"

namespace small_world {

using base::Index;
using base::NodeId;
using recovery::Decision;
using recovery::Report;
using recovery::VolumeState;

// The first cluster has taken writes 1 and 2. A stale volume and the older snapshot have only the first.
enum class Kind { kEmpty, kCurrent, kStale, kDamaged, kCloned, kStaging, kForced, kOlderRestore, kNewerRestore, kNoLineage };
inline constexpr std::array<const char*, 10> kKindNames = {
    "empty", "current", "stale", "damaged", "cloned", "staging", "forced", "older_restore", "newer_restore", "no_lineage"};
inline constexpr size_t kHosts = 3, kNobody = kHosts, kCombinations = 1000;
using Kinds = std::array<Kind, kHosts>;
using Order = std::array<size_t, kHosts>;
inline constexpr std::array<Order, 6> kOrders = {{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}}};

inline Kinds combination(size_t number) {
  return {static_cast<Kind>(number % 10), static_cast<Kind>(number / 10 % 10), static_cast<Kind>(number / 100)};
}

class World {
 public:
  enum class Phase { kDown, kWaiting, kRunning };
  struct Host {
    Phase phase = Phase::kDown;
    recovery::LocalState local;
    std::set<NodeId> removed;
    uint64_t writes = 0;  // one bit for each
    size_t leader = kNobody;
    std::map<NodeId, Index> acknowledged;  // while it leads
    bool is_staging = false;               // its --initial-cluster lists only itself
    bool needs_choice = false, needs_quorum = false;
  };

  World(const Kinds& kinds, bool is_auto) : is_auto_(is_auto) {
    // With two stale volumes, no majority has ever had the second write.
    if (std::ranges::count(kinds, Kind::kStale) >= 2) acknowledged_ = 1;
    for (size_t i = 0; i < kHosts; ++i) install(i, kinds[i]);
  }

  const std::string& violation() const { return violation_; }
  const Host& host(size_t i) const { return hosts_[i]; }
  bool serves(size_t i) const { return hosts_[i].leader != kNobody; }
  size_t serving() const { return size_t{serves(0)} + size_t{serves(1)} + size_t{serves(2)}; }

  // Stops the host and gives it that volume.
  void install(size_t i, Kind kind) {
    Host& host = hosts_[i] = Host();
    Report& own = host.local.own;
    host.is_staging = kind == Kind::kStaging;
    own.name = founder(i).name;
    own.peer_urls = founder(i).peer_urls;
    own.founders_digest = host.is_staging ? own.name : "all";
    host.local.founders[own.name] = {};
    host.local.next_id = NodeId(fresh_id(i));
    host.local.has_listened = true;
    host.local.backup = std::vector<recovery::BackedUpCluster>();
    if (kind == Kind::kEmpty) return;
    const bool is_older = kind == Kind::kStale || kind == Kind::kOlderRestore;
    host.writes = is_older ? 1 : 3;
    if (kind != Kind::kNoLineage) own.lineage = {.founding = kFirst, .chain = {kFirst}};
    host.local.volume = VolumeState::kDamaged;
    if (kind == Kind::kDamaged) return;
    const size_t owner = kind == Kind::kCloned || kind == Kind::kStaging ? (i + 1) % kHosts : i;
    give_log(host, founder(owner).id, kFirst, {founder(0), founder(1), founder(2)});
    own.last_index = own.last_write = Index(is_older ? 10 : 11);
    if (kind == Kind::kForced) force(i);
    if (kind == Kind::kForced) take_write(host);
    if (kind != Kind::kOlderRestore && kind != Kind::kNewerRestore) return;
    if (is_auto_) give_log(host, NodeId(10 + i), fresh_id(i), {{NodeId(10 + i), own.name, own.peer_urls}});
    host.local.restored_voters = {own.id};
    own.lineage = {.is_pending = true, .origin = host.writes, .source = host.writes};
    own.last_index = own.last_write = Index(1);
    own.last_term = base::Term(1);
  }

  void launch(size_t i) { hosts_[i].phase = Phase::kWaiting; }
  void start(size_t i) {
    launch(i);
    settle();
  }
  void stop(size_t i) { leave(hosts_[i], Phase::kDown); }
  void isolate(size_t i) { isolated_ = i; }
  void set_pause_over(bool is_over) { is_pause_over_ = is_over; }

  // Runs until nothing changes. Each cluster takes a write whenever its members have changed.
  void settle() {
    constexpr int kRoundsMax = 60;
    for (int round = 0; round < kRoundsMax; ++round) {
      bool has_changed = elect();
      for (size_t i = 0; i < kHosts; ++i) {
        if (hosts_[i].phase == Phase::kWaiting)
          has_changed = (is_auto_ ? decide(i) : start_plainly(i)) || has_changed;
        else if (hosts_[i].phase == Phase::kRunning)
          has_changed = look_around(i) || has_changed;
      }
      if (!has_changed) return check_one_cluster();
    }
    fail("the members never come to rest");
  }

  // --- remedies ---

  void move_data_away(size_t i) {
    install(i, Kind::kDamaged);
    hosts_[i].writes = 0;
    hosts_[i].local.own.lineage = {};
    launch(i);
  }
  void start_forced(size_t i) {
    leave(hosts_[i], Phase::kWaiting);
    hosts_[i].local.exclusion.reset();
    hosts_[i].local.is_forced = true;
    acknowledged_ = hosts_[i].writes;  // The operator gives up the rest.
    settle();
  }

  // Equal for worlds that behave alike from here on.
  std::vector<uint64_t> fingerprint() const {
    std::vector<uint64_t> out{isolated_};
    for (const Host& host : hosts_) {
      const Report& own = host.local.own;
      const auto& exclusion = host.local.exclusion;
      out.insert(out.end(), {static_cast<uint64_t>(host.phase), static_cast<uint64_t>(host.local.volume), own.id.value(),
                             own.cluster_id, own.lineage.id(), own.lineage.source, host.leader, host.is_staging,
                             host.removed.size(), exclusion ? 1 + static_cast<uint64_t>(exclusion->kind) : 0});
      for (const cluster::Member& member : own.members) out.push_back(member.id.value());
      for (const Host& other : hosts_) {
        const Report& theirs = other.local.own;
        out.insert(out.end(), {(host.writes & acknowledged_ & ~other.writes) != 0,
                               own.last_index<theirs.last_index, own.last_write> theirs.lineage.forced_after,
                               exclusion && std::ranges::count(exclusion->addresses, theirs.peer_urls) > 0});
      }
    }
    return out;
  }

 private:
  static constexpr uint64_t kFirst = 7;  // the id and the lineage of the first cluster

  static cluster::Member founder(size_t i) { return {NodeId(1 + i), "m" + std::to_string(i), {"u:" + std::to_string(i)}}; }
  uint64_t fresh_id(size_t i) { return 100 * ++ids_drawn_[i] + i; }
  bool reaches(size_t from, size_t to) const { return from == to || (from != isolated_ && to != isolated_); }
  void fail(const std::string& what) {
    if (violation_.empty()) violation_ = what;
  }

  static void leave(Host& host, Phase phase) {
    host.phase = phase;
    host.leader = kNobody;
    host.local.gave_way.clear();
    host.acknowledged.clear();
  }

  static void give_log(Host& host, NodeId id, uint64_t cluster_id, std::vector<cluster::Member> members) {
    host.local.volume = VolumeState::kLog;
    host.local.known_as = *std::ranges::find(members, id, &cluster::Member::id);
    std::erase_if(members, [id](const cluster::Member& member) { return member.id == id; });
    host.local.own.id = id;
    host.local.own.cluster_id = cluster_id;
    host.local.own.members = std::move(members);
  }

  void force(size_t i) {
    Host& host = hosts_[i];
    Report& own = host.local.own;
    for (const cluster::Member& member : std::exchange(own.members, {})) host.removed.insert(member.id);
    own.lineage.forced_after = own.last_index;
    own.lineage.extend_chain(fresh_id(i));
    host.local.known_as = {own.id, own.name, own.peer_urls};
    host.local.is_forced = false;
  }

  void take_write(Host& leader) {
    next_write_ <<= 1;
    if (next_write_ == 0) fail("the model has run out of writes");
    leader.writes |= next_write_;
    acknowledged_ |= next_write_;
    leader.local.own.last_write = leader.local.own.last_index = leader.local.own.last_index + 2;
  }

  Report report(size_t i) const {
    const Host& host = hosts_[i];
    Report out = host.local.report();
    if (host.phase != Phase::kRunning) return out;
    out.state = Report::State::kRunning;
    out.members.push_back(host.local.known_as);
    out.removed = host.removed;
    out.acknowledged = host.acknowledged;
    out.last_write = Index(0);
    if (serves(i)) out.leader = hosts_[host.leader].local.own.id;
    return out;
  }

  recovery::Contact ask(size_t from, size_t to) const {
    const Report& other = hosts_[to].local.own;
    recovery::Contact contact{hosts_[from].is_staging && from != to ? "" : other.name, other.peer_urls, silence_};
    if (hosts_[to].phase != Phase::kDown && reaches(from, to)) contact.answer = report(to);
    return contact;
  }

  // --- starting ---

  bool decide(size_t i) {
    using Action = Decision::Action;
    Host& host = hosts_[i];
    host.local.has_paused = is_pause_over_;
    std::vector<recovery::Contact> contacts;
    contacts.reserve(kHosts);
    for (size_t to = 0; to < kHosts; ++to) contacts.push_back(ask(i, to));
    const Decision decision = recovery::decide(host.local, contacts);
    host.needs_choice = decision.meets_other_lineage || decision.remedy.find("move the data") != std::string::npos;
    host.needs_quorum = decision.remedy == recovery::kQuorumRemedy;
    const bool had_given_way = !std::exchange(host.local.gave_way, decision.gives_way ? "yes" : "").empty();
    switch (decision.action) {
      case Action::kWait:
        return std::exchange(host.local.proposed_cluster_id, decision.cluster_id) != decision.cluster_id ||
               had_given_way != decision.gives_way;
      case Action::kRun:
        if (host.local.is_forced) force(i);
        host.phase = Phase::kRunning;
        break;
      case Action::kExclude:
        host.local.exclusion = decision.exclusion;
        break;
      case Action::kReadmit:
        host.local.exclusion.reset();
        break;
      case Action::kRequestJoin:
        return admit(host, hosts_[static_cast<size_t>(decision.urls.front().back() - '0')].leader);
      case Action::kBootstrap:
        bootstrap(i, decision.bootstrap);
        break;
      default:
        fail("an unexpected decision: " + decision.reason);
        host.phase = Phase::kDown;
    }
    return true;
  }

  bool admit(const Host& joiner, size_t leader) {
    if (joiner.is_staging) fail("a clone joins a cluster that its configuration does not name");
    std::vector<cluster::Member>& members = hosts_[leader].local.own.members;
    const auto old = std::ranges::find(members, joiner.local.own.name, &cluster::Member::name);
    if (old != members.end()) {
      hosts_[leader].removed.insert(old->id);
      members.erase(old);
    }
    members.push_back({joiner.local.next_id, joiner.local.own.name, joiner.local.own.peer_urls, {}, true});
    return true;
  }

  void bootstrap(size_t i, const discovery::Bootstrap& plan) {
    replace_writes(i, 0);
    install(i, Kind::kEmpty);
    give_log(hosts_[i], plan.self, plan.cluster_id, plan.founders.empty() ? plan.existing : plan.founders);
    hosts_[i].local.own.lineage.is_pending = !plan.founders.empty();
    hosts_[i].phase = Phase::kRunning;
  }

  // As in etcd, an empty member exits if a cluster has seen it run.
  bool start_plainly(size_t i) {
    Host& host = hosts_[i];
    bool is_known = false;
    for (size_t other = 0; other < kHosts; ++other) {
      const Report& theirs = hosts_[other].local.own;
      const bool has_first_log = theirs.lineage.id() == kFirst || !theirs.lineage.is_known();
      is_known = is_known || (hosts_[other].phase == Phase::kRunning && reaches(i, other) && has_first_log);
    }
    if (host.local.volume == VolumeState::kEmpty && !is_known) {
      bootstrap(i, {founder(i).id, kFirst, {founder(0), founder(1), founder(2)}, {}});
    }
    host.phase = host.local.volume == VolumeState::kLog ? Phase::kRunning : Phase::kDown;
    return true;
  }

  // --- running ---

  void replace_writes(size_t i, uint64_t writes) {
    const uint64_t had = std::exchange(hosts_[i].writes, writes) & acknowledged_;
    const bool is_lost = (had & ~(hosts_[0].writes | hosts_[1].writes | hosts_[2].writes)) != 0;
    // With etcd's own flags, a member that has forgotten a write may vote, and only a lineage keeps foundings apart.
    const bool is_protected = is_auto_ || (hosts_[i].local.own.lineage.is_known() && (writes & 1) == 0);
    if (is_lost && is_protected) fail("the only copy of a write is replaced on " + hosts_[i].local.own.name);
  }

  bool are_connected(size_t from, size_t to) const {
    const Report &own = hosts_[from].local.own, &other = hosts_[to].local.own;
    const cluster::Member* const entry = own.find(other.id);
    // A restored member takes nothing from the old log, and that log contradicts its entries.
    const auto is_guarded = [](const Report& a, const Report& b) {
      return a.lineage.origin != 0 && !b.lineage.is_known() && b.last_index != Index(0);
    };
    return hosts_[to].phase == Phase::kRunning && reaches(from, to) && own.cluster_id == other.cluster_id && entry != nullptr &&
           entry->peer_urls == other.peer_urls && !are_in_conflict(own.lineage, other.lineage) && !is_guarded(own, other) &&
           !is_guarded(other, own);
  }

  bool elect() {
    Order candidates = kOrders[0], leaders{kNobody, kNobody, kNobody};
    std::ranges::sort(candidates, std::greater<>(),
                      [this](size_t i) { return std::tuple(hosts_[i].leader == i, hosts_[i].local.own.last_index, i); });
    bool has_changed = false;
    for (const size_t i : candidates) {
      Host& host = hosts_[i];
      if (host.phase != Phase::kRunning || leaders[i] != kNobody || host.local.known_as.is_learner) continue;
      Report& own = host.local.own;
      std::vector<size_t> group{i};
      ptrdiff_t votes = 1;
      for (size_t to = 0; to < kHosts; ++to) {
        if (leaders[to] != kNobody || !are_connected(i, to) || hosts_[to].removed.contains(own.id)) continue;
        group.push_back(to);
        if (!own.find(hosts_[to].local.own.id)->is_learner) ++votes;
      }
      if (2 * votes <= 1 + std::ranges::count(own.members, false, &cluster::Member::is_learner)) continue;
      for (const size_t member : group) leaders[member] = i;
      const auto is_as_before = [&](size_t k) { return (hosts_[k].leader == i) == (leaders[k] == i); };
      if (!std::ranges::all_of(kOrders[0], is_as_before)) replicate(group);
    }
    for (size_t i = 0; i < kHosts; ++i) {
      has_changed = std::exchange(hosts_[i].leader, leaders[i]) != leaders[i] || has_changed;
      if (leaders[i] != i) hosts_[i].acknowledged.clear();
    }
    return has_changed;
  }

  // The first of `group` leads.
  void replicate(const std::vector<size_t>& group) {
    Host& leader = hosts_[group.front()];
    Report& log = leader.local.own;
    if (log.lineage.is_pending) log.lineage = {fresh_id(group.front()), false, log.lineage.origin, log.lineage.source};
    if (log.lineage.has_begun() && log.lineage.chain.empty()) log.lineage.chain = {log.lineage.founding};
    take_write(leader);
    std::vector<cluster::Member> members = log.members;
    members.push_back(leader.local.known_as);
    for (const size_t i : group) std::ranges::find(members, hosts_[i].local.own.id, &cluster::Member::id)->is_learner = false;
    for (const size_t i : group) {
      Report& own = hosts_[i].local.own;
      replace_writes(i, leader.writes);
      give_log(hosts_[i], own.id, log.cluster_id, members);
      hosts_[i].removed = leader.removed;
      hosts_[i].local.restored_voters.clear();
      own.last_term = base::Term(0);
      own.last_write = own.last_index = leader.acknowledged[own.id] = log.last_index;
      if (!own.lineage.has_begun()) own.lineage = log.lineage;
    }
  }

  bool look_around(size_t i) {
    Host& host = hosts_[i];
    for (size_t to = 0; to < kHosts; ++to) {
      if (to == i || hosts_[to].phase != Phase::kRunning || (serves(i) && hosts_[to].leader == host.leader)) continue;
      if (are_connected(i, to) && hosts_[to].removed.contains(host.local.own.id)) {
        host.local.exclusion = {datadir::Exclusion::Kind::kRemoved, "removed"};
      } else if (!is_auto_ || !must_stop(report(i), serves(i), ask(i, to))) {
        continue;
      }
      leave(host, is_auto_ ? Phase::kWaiting : Phase::kDown);
      return true;
    }
    return false;
  }

  // With etcd's own flags, nothing stops a forced member.
  void check_one_cluster() {
    const auto leads = [this](size_t i) { return hosts_[i].leader == i && (is_auto_ || hosts_[i].removed.empty()); };
    for (size_t i = 0; i < kHosts; ++i) {
      const size_t next = (i + 1) % kHosts;
      if (leads(i) && leads(next) && reaches(i, next)) fail("two clusters take writes");
    }
  }

  bool is_auto_;
  bool is_pause_over_ = true;
  std::array<Host, kHosts> hosts_;
  std::array<uint64_t, kHosts> ids_drawn_{};
  size_t isolated_ = kNobody;
  uint64_t acknowledged_ = 3, next_write_ = 2;
  base::Status silence_{base::Code::kUnavailable, "down"};
  std::string violation_;
};

}  // namespace small_world
