// Seeded Raft groups under faults of the network, the disks and the processes. Each step checks the member's invariants, one
// leader per term, one committed history and fresh reads. Once the faults end, every member must write and read again.
#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "base/rng.h"
#include "raft/membership.h"
#include "raft/message_check.h"
#include "raft/raft.h"
#include "unit/sized.h"

namespace raft_chaos {

using namespace raft;

constexpr uint64_t kNodeCount = 6;
constexpr uint32_t kElectionTicks = 5;
constexpr int kFaultySteps = 6000;
constexpr int kHealingTicksMax = 100 * kElectionTicks;

// This is much cheaper than REQUIRE, and runs several times per step.
void expect(bool holds, std::string_view what) {
  if (!holds) throw std::runtime_error(std::string(what));
}

// These counts show that the runs reach what they are meant to test.
struct Coverage {
  uint64_t leaders = 0;
  uint64_t commits = 0;
  uint64_t reads = 0;
  uint64_t promises = 0;
  uint64_t snapshots = 0;
  uint64_t truncations = 0;
  uint64_t archive_loads = 0;
};

struct Node {
  NodeId id;
  std::unique_ptr<Raft> raft;  // null while the process is down
  Stored disk;
  std::optional<Save> save;
  Index checked;  // Its commits up to here were compared with the history.
  Index last_read;
  Index last_write;
  bool is_cut_off = false;
  uint64_t disk_delay = 1;
  uint64_t apply_delay = 1;
};

struct SnapshotReport {
  NodeId from;
  NodeId to;
  Term term;
  Index delivered;
};

class Group : private LogArchive {
 public:
  Group(uint64_t seed, Coverage& coverage) : rng_(seed), coverage_(coverage) {
    const uint64_t voters = rng_.one_in(3) ? 3 : 1 + rng_.below(5);
    const uint64_t members = voters + rng_.below(2);
    std::vector<ConfChange> founders;
    for (uint64_t id = 1; id <= members; ++id) {
      founders.push_back(
          {.type = id <= voters ? ConfChangeType::kAddNode : ConfChangeType::kAddLearnerNode, .node_id = NodeId(id)});
    }
    for (uint64_t id = 1; id <= kNodeCount; ++id) {
      Node& node = at(NodeId(id));
      node.id = NodeId(id);
      start(node);
      if (id <= members) node.raft->found(founders);
      settle(node);
    }
  }

  void run_with_faults() {
    for (int i = 0; i < kFaultySteps; ++i) {
      for (size_t count = 1 + network_.size() / 16; count > 0 && !network_.empty(); --count) deliver_badly();
      if (!reports_.empty() && rng_.one_in(20)) report_snapshot();
      Node& node = at(any_id());
      if (node.raft == nullptr) {
        if (rng_.one_in(10)) start(node);
      } else if (rng_.one_in(fault_interval_)) {
        inject_fault(node);
      } else {
        work(node);
      }
    }
  }

  void heal() {
    for (Node& node : nodes_) {
      node.is_cut_off = false;
      if (node.raft == nullptr) start(node);
    }
    const Index goal = history_.last_index() + 1;
    const auto is_done = [&](const Node& node) {
      return !is_member(memberships_.back(), node.id) || (node.last_write >= goal && node.last_read >= goal);
    };
    for (int tick = 0; tick < kHealingTicksMax; ++tick) {
      run_healthy_tick();
      if (std::ranges::all_of(nodes_, is_done)) return;
    }
    expect(is_stranded(), "the group makes progress after healing");
  }

 private:
  Node& at(NodeId id) { return nodes_[id.value() - 1]; }
  NodeId any_id() { return NodeId(1 + rng_.below(kNodeCount)); }

  // --- schedules ---

  void work(Node& node) {
    if (rng_.one_in(10)) node.raft->tick();
    if (rng_.one_in(15)) write(node);
    if (rng_.one_in(15)) read(node);
    if (has_changes_ && rng_.one_in(80)) change_members(node);
    check(node);
    if (rng_.one_in(node.disk_delay)) finish_save(node);
    if (rng_.one_in(node.apply_delay)) apply(node, 1 + rng_.below(8));
    if (rng_.one_in(40)) compact(node);
    if (!rng_.one_in(4)) turn(node);
  }

  void inject_fault(Node& node) {
    switch (rng_.below(9)) {
      case 0:
        return crash(node);
      case 1:
        for (Node& other : nodes_) other.is_cut_off = rng_.one_in(3);
        break;
      case 2:
        for (Node& other : nodes_) other.is_cut_off = false;
        break;
      case 3:
        node.disk_delay = rng_.one_in(3) ? 25 : 1;
        node.apply_delay = rng_.one_in(3) ? 25 : 1;
        break;
      case 4:
        node.raft->transfer_leader(any_id());
        break;
      case 5:
        for (Node& other : nodes_) {
          if (other.raft != nullptr) other.raft->forget_leader();
        }
        node.raft->campaign();
        break;
      case 6:
        node.raft->step_down();
        break;
      case 7:
        for (uint32_t i = 0; i < kElectionTicks; ++i) node.raft->tick();
        break;
      default:
        node.raft->on_unreachable(any_id());
    }
    check(node);
  }

  void run_healthy_tick() {
    for (Node& node : nodes_) {
      // A removed leader leads until its owner stops it.
      if (!is_member(node.raft->members(), node.id)) node.raft->step_down();
      node.raft->tick();
      write(node);
      read(node);
      settle(node);
    }
    for (int hop = 0; !network_.empty(); ++hop) {
      expect(hop < 1000, "messages come to rest without ticks");
      for (Message& message : std::exchange(network_, {})) deliver(std::move(message));
      for (Node& node : nodes_) settle(node);
    }
    while (!reports_.empty()) report_snapshot();
  }

  // Changes take effect when they are applied (wire-and-disk 4.9). So a member that has stopped being a voter may hold the
  // longest log, while the others have not learned of that change and need its vote. This says whether no election can succeed.
  bool is_stranded() {
    return has_changes_ && std::ranges::none_of(nodes_, [&](const Node& node) {
             const auto last_of = [&](NodeId id) {
               return std::pair(at(id).raft->log().last().term, at(id).raft->log().last_index());
             };
             const ConfState& members = node.raft->members();
             return is_voter(members, node.id) &&
                    is_quorum(members, [&](NodeId voter) { return last_of(voter) <= last_of(node.id); });
           });
  }

  // --- clients ---

  void write(Node& node) {
    node.raft->propose({make_entry(std::to_string(node.id.value()) + ":" + std::to_string(++writes_))});
  }

  void read(Node& node) {
    read_floors_.push_back(history_.last_index());
    node.raft->read(std::to_string(read_floors_.size() - 1));
  }

  void change_members(Node& node) {
    const auto type = rng_.one_in(3) ? ConfChangeType::kAddNode : static_cast<ConfChangeType>(rng_.below(4));
    node.raft->propose({make_entry(ConfChange{.type = type, .node_id = any_id()})});
  }

  // --- the owner ---

  void start(Node& node) {
    Options options{.id = node.id, .election_ticks = kElectionTicks, .pre_vote = has_pre_vote_, .seed = rng_.next()};
    if (rng_.one_in(3)) options.in_flight_bytes_max = 16;
    if (rng_.one_in(3)) options.archive = this;
    if (has_promises_) options.takes_promises = [this](NodeId) { return !rng_.one_in(20); };
    options.may_promise = [](const Entry& entry) { return !entry.payload().ends_with('7'); };
    options.on_event = [this, id = node.id](const Event& event) { check_event(id, event); };
    node.raft = std::make_unique<Raft>(std::move(options), node.disk);
    node.checked = node.disk.applied;
    check(node);
  }

  // The save under way is complete, torn or lost.
  void crash(Node& node) {
    if (node.save.has_value() && rng_.one_in(3)) {
      store(node.disk, *node.save);
    } else if (node.save.has_value()) {
      node.save->entries.resize(rng_.below(node.save->entries.size() + 1));
      store(node.disk, {.state = node.disk.state, .entries = node.save->entries});
    }
    node.save.reset();
    node.raft.reset();
  }

  void turn(Node& node) {
    Output output = node.raft->take_output();
    for (Message& message : output.messages) post(node, std::move(message));
    for (const ReadState& state : output.reads) {
      expect(state.index >= read_floors_.at(std::stoul(state.context)), "a read sees all earlier commits");
      expect(state.index <= history_.last_index(), "a read's index is committed");
      node.last_read = state.index;
      ++coverage_.reads;
    }
    if (!node.save.has_value()) node.save = node.raft->take_save();
    if (!node.save.has_value() && rng_.one_in(10)) node.disk.state = node.raft->hard_state();
    check(node);
  }

  void settle(Node& node) {
    do {
      check(node);
      finish_save(node);
      apply(node, kNoLimit);
      turn(node);
    } while (node.raft->has_unsaved());
  }

  void store(Stored& disk, const Save& save) {
    if (const SnapshotPtr& snapshot = save.snapshot) {
      disk = {.log = Log({snapshot->term, snapshot->index}), .applied = snapshot->index, .members = snapshot->conf_state};
      ++coverage_.snapshots;
    }
    for (const Entry& entry : save.entries) {
      if (entry.index <= disk.log.last_index()) ++coverage_.truncations;
      disk.log.truncate_after(entry.index - 1);
      disk.log.append(entry);
    }
    disk.state = save.state;
    expect(disk.state.commit <= disk.log.last_index(), "the disk has the entries that it calls committed");
  }

  void finish_save(Node& node) {
    if (!node.save.has_value()) return;
    store(node.disk, *node.save);
    node.save.reset();
    node.raft->on_saved();
    check(node);
  }

  void apply(Node& node, uint64_t count) {
    Raft& raft = *node.raft;
    for (; count > 0 && raft.applied() < raft.committed(); --count) {
      const Entry entry = raft.log().at(raft.applied() + 1);
      if (entry.type == EntryType::kConfChange) raft.apply_change(decode_conf_change(entry.payload()).value());
      if (entry.payload().starts_with(std::to_string(node.id.value()))) node.last_write = entry.index;
      raft.on_applied(entry.index);
      check(node);
      expect(raft.members() == memberships_[entry.index.value()], "the membership follows from the applied entries");
    }
  }

  void compact(Node& node) {
    const Index last = std::min({node.raft->applied(), node.raft->saved(), node.disk.state.commit});
    node.raft->compact(last);
    node.disk.log.compact(last);
    node.disk.applied = last;
    node.disk.members = memberships_[last.value()];
    check(node);
  }

  bool covers(NodeId, Term, Index prev) const override { return prev + 60 > history_.last_index(); }

  const Log* load(NodeId, Term, Index prev) override {
    if (rng_.one_in(4)) return nullptr;
    loaded_ = Log({*history_.term(prev), prev});
    loaded_.append(history_.at(prev + 1));
    ++coverage_.archive_loads;
    return &loaded_;
  }

  // --- the network ---

  void post(Node& node, Message message) {
    if (message.type == MessageType::kSnap) {
      const Index index = node.raft->applied();
      const bool fails = rng_.one_in(5);
      reports_.push_back({node.id, message.to, message.term, fails ? Index{} : index});
      if (fails) return;
      message.snapshot = std::make_shared<Snapshot>(Snapshot{"", node.raft->members(), index, *history_.term(index)});
    }
    check_message(node.disk, message);
    if (node.is_cut_off == at(message.to).is_cut_off) {
      network_.push_back(std::move(message));
    } else if (rng_.one_in(4)) {
      node.raft->on_unreachable(message.to);
    }
  }

  void report_snapshot() {
    const SnapshotReport report = reports_.front();
    reports_.erase(reports_.begin());
    Node& node = at(report.from);
    if (node.raft == nullptr || node.raft->term() != report.term) return;
    node.raft->on_snapshot_sent(report.to, report.delivered);
    check(node);
  }

  void deliver_badly() {
    const auto position = network_.begin() + static_cast<ptrdiff_t>(rng_.one_in(4) ? rng_.below(network_.size()) : 0);
    Message message = std::move(*position);
    network_.erase(position);
    // A duplicate stays in its slot until another displaces it, often many terms later.
    if (rng_.one_in(loss_interval_)) {
      Message old = std::exchange(duplicates_[rng_.below(duplicates_.size())], message);
      if (old.to != kNoNode) deliver(std::move(old));
    }
    if (!rng_.one_in(loss_interval_)) deliver(std::move(message));
  }

  void deliver(Message message) {
    Node& node = at(message.to);
    if (node.raft == nullptr) return;
    node.raft->receive(std::move(message));
    check(node);
  }

  // --- checks ---

  void check(Node& node) {
    const Raft& raft = *node.raft;
    const std::string_view broken = raft.broken_invariant();
    expect(broken.empty(), broken);
    expect(node.disk.log.term(raft.saved()) == raft.log().term(raft.saved()), "the disk has what counts as saved");
    expect(raft.committed() >= node.checked, "the commit index never falls");
    for (Index index = std::max(node.checked + 1, raft.log().first_index()); index <= raft.committed(); ++index) {
      if (index > history_.last_index()) extend_history(raft.log().at(index));
      expect(raft.log().at(index) == history_.at(index), "all members commit one history");
    }
    node.checked = raft.committed();
  }

  void extend_history(const Entry& entry) {
    history_.append(entry);
    ConfState members = memberships_.back();
    if (entry.type == EntryType::kConfChange) members = changed(members, decode_conf_change(entry.payload()).value()).value();
    memberships_.push_back(std::move(members));
    ++coverage_.commits;
  }

  void check_event(NodeId id, const Event& event) {
    expect(!std::holds_alternative<CommitBeyondLog>(event), "no member loses acknowledged entries");
    expect(!std::holds_alternative<HistoryConflict>(event), "no leader contradicts a commit");
    const auto* change = std::get_if<RoleChanged>(&event);
    if (change == nullptr || change->role != Role::kLeader) return;
    expect(leaders_.emplace(change->term, id).second, "a term has one leader");
    ++coverage_.leaders;
  }

  void check_message(const Stored& disk, const Message& message) {
    expect(is_well_formed(message), "messages are well formed");
    if (message.reject) return;
    const bool is_term_saved = disk.state.term == message.term;
    if (message.type == MessageType::kVote) {
      expect(is_term_saved && disk.state.vote == message.from, "a candidate's vote is saved");
    } else if (message.type == MessageType::kVoteResp) {
      expect(is_term_saved && disk.state.vote == message.to, "a granted vote is saved");
    } else if (message.type == MessageType::kAppResp && message.index != Index{}) {
      expect(is_term_saved && disk.log.last_index() >= message.index, "acknowledged entries are saved");
    } else if (message.type == MessageType::kCommitPromise) {
      expect(disk.log.term(message.commit) == message.term, "promised entries are saved");
      ++coverage_.promises;
    }
  }

  base::Rng rng_;
  Coverage& coverage_;
  const bool has_pre_vote_ = rng_.one_in(2);
  const bool has_promises_ = !rng_.one_in(4);
  const bool has_changes_ = rng_.one_in(2);
  const uint64_t fault_interval_ = 15 + rng_.below(100);
  const uint64_t loss_interval_ = 5 + rng_.below(50);

  std::vector<Node> nodes_{kNodeCount};
  std::vector<Message> network_;
  std::vector<Message> duplicates_{1 + rng_.below(20)};
  std::vector<SnapshotReport> reports_;
  Log loaded_;

  Log history_;                                      // each entry that any member has committed
  std::vector<ConfState> memberships_{ConfState{}};  // by index
  std::map<Term, NodeId> leaders_;
  std::vector<Index> read_floors_;  // the end of the history when each read began
  uint64_t writes_ = 0;
};

TEST_CASE("raft chaos: groups are safe under faults and make progress afterwards") {
  Coverage coverage;
  const uint64_t seeds = sized(30, 3000);
  for (uint64_t seed = 1; seed <= seeds; ++seed) {
    CAPTURE(seed);
    const auto run = [&] {
      Group group(seed, coverage);
      group.run_with_faults();
      group.heal();
    };
    CHECK_NOTHROW(run());
  }
  CHECK(coverage.leaders > 2 * seeds);
  CHECK(coverage.commits > 30 * seeds);
  CHECK(coverage.reads > 30 * seeds);
  CHECK(coverage.promises > seeds);
  CHECK(coverage.snapshots > seeds / 2);
  CHECK(coverage.truncations > seeds / 4);
  CHECK(coverage.archive_loads > seeds);
}

}  // namespace raft_chaos
