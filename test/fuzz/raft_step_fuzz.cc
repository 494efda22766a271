// Any messages, and any legal calls of the owner, on one Raft core: its invariants hold, its output is well formed, and no vote
// or acknowledgement leaves before its save. The first byte chooses members and options. Each step is a byte for the action,
// whose top bit postpones the end of the turn, and then the action's arguments. Most numbers are near the core's own.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/verify.h"
#include "raft/membership.h"
#include "raft/message_check.h"
#include "raft/raft.h"

namespace raft {
namespace {

using enum MessageType;

constexpr NodeId kSelf{1};
constexpr uint64_t kNumberMax = uint64_t{1} << 62;
constexpr size_t kStepsMax = 1000;

enum class Action {
  kReceive,
  kRespond,
  kTick,
  kBeginSave,
  kEndSave,
  kApply,
  kPropose,
  kRead,
  kCampaign,
  kForgetLeader,
  kStepDown,
  kTransfer,
  kUnreachable,
  kSnapshotSent,
  kCompact,
  kSaveCommit,
  kRestart,
  kTogglePromises,
  kCount
};

// The disk keeps the entries that the core has compacted, and so serves as the archive.
class Owner : public LogArchive {
 public:
  explicit Owner(std::span<const uint8_t> input) : input_(input) {
    const uint8_t bits = byte();
    options_.id = kSelf;
    options_.election_ticks = 3;
    options_.pre_vote = (bits & 8) != 0;
    if ((bits & 16) != 0) options_.in_flight_bytes_max = 8;
    if ((bits & 32) != 0) options_.archive = this;
    options_.takes_promises = [this](NodeId) { return takes_promises_; };
    options_.may_promise = [](const Entry& entry) { return entry.payload().size() != 7; };
    options_.on_event = [](const Event&) {};
    raft_.emplace(options_, disk_);
    std::vector<ConfChange> founders;
    for (uint64_t id = 1; id <= (bits & 7U) % 6; ++id) founders.push_back({.node_id = NodeId(id)});
    if (!founders.empty()) raft_->found(founders);
  }

  void run() {
    bool turn_begins = true;
    for (size_t steps = 0; steps < kStepsMax && !input_.empty(); ++steps) {
      const uint8_t bits = byte();
      const auto action = static_cast<Action>((bits & 127) % static_cast<int>(Action::kCount));
      const HardState before = raft_->hard_state();
      act(action);
      check_invariants();
      is_out_of_numbers_ |= raft_->term().value() >= kNumberMax || raft_->log().last_index().value() > kNumberMax;
      if (action != Action::kRestart) check_progress(before, raft_->hard_state());
      if (bits < 128) end_turn(turn_begins);
      turn_begins = bits < 128;
    }
  }

  bool covers(NodeId, Term, Index prev) const override { return disk_.log.term(prev).has_value() && prev < raft_->saved(); }
  const Log* load(NodeId follower, Term term, Index prev) override {
    VERIFY(covers(follower, term, prev) && !raft_->log().term(prev));
    loaded_ = Log({*disk_.log.term(prev), prev});
    loaded_.append(disk_.log.at(prev + 1));
    return ++loads_ % 3 == 0 ? nullptr : &loaded_;
  }

 private:
  // --- input ---

  uint8_t byte() {
    if (input_.empty()) return 0;
    return std::exchange(input_, input_.subspan(1)).front();
  }
  NodeId any_id() { return NodeId(byte() % 7); }

  template <class Number>
  Number near(Number usual) {
    constexpr uint64_t kWild[] = {0, 1, 1000, uint64_t{1} << 32, kNumberMax - 1, kNumberMax, kNumberMax + 1, kNoLimit};
    const uint64_t bits = byte();
    if (bits < 128) return usual;
    if (bits < 184) return usual + bits % 4;
    if (bits < 248) return usual - std::min(usual.value(), bits % 8);
    return Number(kWild[bits % 8]);
  }

  Entry any_entry() {
    const uint8_t bits = byte();
    if (bits >= 192) return make_entry(ConfChange{.type = static_cast<ConfChangeType>(bits % 5), .node_id = any_id()});
    Entry entry = make_entry(std::string(bits % 8, 'x'));
    if (bits >= 176) entry.type = static_cast<EntryType>(bits / 4 % 4);
    return entry;
  }

  SnapshotPtr any_snapshot(Index index, Term term) {
    Snapshot snapshot{.index = index, .term = term};
    for (auto* ids : {&snapshot.conf_state.voters, &snapshot.conf_state.learners}) {
      const uint8_t bits = byte();
      for (int id = 6; id >= 0; --id) {
        if ((bits >> id & 1) != 0) ids->emplace_back(id);
      }
    }
    return std::make_shared<const Snapshot>(std::move(snapshot));
  }

  Message any_message() {
    const int type = byte() % 20;
    const uint8_t bits = byte();
    Message m{.type = type == 19 ? kCommitPromise : static_cast<MessageType>(type), .reject = (bits & 4) != 0};
    m.to = bits == 255 ? any_id() : kSelf;
    m.from = any_id();
    m.term = near(m.type == kProp || m.type == kReadIndex ? Term{} : raft_->term());
    m.index = near(raft_->log().last_index());
    m.log_term = near(raft_->log().term(m.index).value_or(m.term));
    m.commit = near(raft_->committed());
    if (m.reject) m.reject_hint = near(m.index);
    if ((bits & 8) != 0) m.context = "CampaignTransfer";
    if ((bits & 16) != 0) std::generate_n(std::back_inserter(m.context), 8, [&] { return static_cast<char>(byte()); });
    for (uint64_t i = 1; i <= (bits & 3U); ++i) {
      Entry& entry = m.entries.emplace_back(any_entry());
      entry.term = near(m.term);
      entry.index = (bits & 32) != 0 ? near(m.index + i) : m.index + i;
    }
    if (m.type == kSnap) m.snapshot = any_snapshot(m.index, m.log_term);
    return m;
  }

  // --- the owner's calls ---

  void act(Action action) {
    switch (action) {
      case Action::kReceive:
        return raft_->receive(any_message());
      case Action::kRespond:
        return respond();
      case Action::kTick:
        return raft_->tick();
      case Action::kBeginSave:
        return begin_save();
      case Action::kEndSave:
        return end_save();
      case Action::kApply:
        return apply(near(raft_->committed()));
      case Action::kPropose:
        return static_cast<void>(raft_->propose({any_entry()}));
      case Action::kRead:
        return raft_->read("r");
      case Action::kCampaign:
        return raft_->campaign();
      case Action::kForgetLeader:
        return raft_->forget_leader();
      case Action::kStepDown:
        return raft_->step_down();
      case Action::kTransfer:
        return raft_->transfer_leader(any_id());
      case Action::kUnreachable:
        return raft_->on_unreachable(any_id());
      case Action::kSnapshotSent:
        return report_snapshot();
      case Action::kCompact:
        return raft_->compact(std::min({near(raft_->applied()), raft_->applied(), raft_->saved()}));
      case Action::kSaveCommit:
        return save_commit();
      case Action::kRestart:
        return restart();
      default:
        takes_promises_ = !takes_promises_;
    }
  }

  // Answers a recent request, so that short inputs win elections, commit entries and confirm reads.
  void respond() {
    const uint8_t bits = byte();
    if (requests_.empty()) return;
    const Message& request = requests_[requests_.size() - 1 - (bits & 15U) % requests_.size()];
    const auto type = static_cast<MessageType>(static_cast<int>(request.type) + 1);
    Message m{
        .type = type, .reject = bits >= 192, .to = kSelf, .from = request.to, .term = request.term, .context = request.context};
    m.index = request.index + (m.reject ? 0 : request.entries.size());
    if (m.reject) {
      m.reject_hint = near(request.index);
      m.log_term = near(request.log_term);
    }
    raft_->receive(std::move(m));
  }

  void begin_save() {
    std::optional<Save> save = raft_->take_save();
    if (!save) return;
    VERIFY(!saving_ && raft_->has_unsaved());
    if (save->snapshot) {
      VERIFY(save->entries.empty() && save->state.commit == save->snapshot->index && raft_->applied() == raft_->committed());
    }
    saving_ = std::move(save);
  }

  void write_entries(const std::vector<Entry>& entries) {
    if (!entries.empty() && entries[0].index <= disk_.log.last_index()) {
      VERIFY(entries[0].index > disk_.state.commit);
      const Index start = disk_.log.first_index() - 1;
      Log kept({*disk_.log.term(start), start});
      for (const Entry& entry : disk_.log.slice(start + 1, entries[0].index)) kept.append(entry);
      disk_.log = std::move(kept);
    }
    for (const Entry& entry : entries) disk_.log.append(entry);
    saved_max_ = std::max(saved_max_, disk_.log.last_index());
  }

  void write_state(const HardState& state) {
    check_progress(disk_.state, state);
    VERIFY(state.commit <= disk_.log.last_index());
    disk_.state = state;
    saved_votes_.emplace(state.term, state.vote);
  }

  void end_save() {
    begin_save();
    if (!saving_) return;
    if (const SnapshotPtr& snapshot = saving_->snapshot) {
      disk_.log = Log({snapshot->term, snapshot->index});
      disk_.applied = snapshot->index;
      disk_.members = snapshot->conf_state;
    }
    write_entries(saving_->entries);
    write_state(saving_->state);
    saving_.reset();
    raft_->on_saved();
  }

  // The lazy write of the commit index, and of the state machine.
  void save_commit() {
    begin_save();
    if (saving_) return;
    write_state(raft_->hard_state());
    disk_.applied = raft_->applied();
    disk_.members = raft_->members();
  }

  void apply(Index last) {
    while (raft_->applied() < std::min(last, raft_->committed())) {
      const Entry entry = raft_->log().at(raft_->applied() + 1);
      if (entry.type == EntryType::kConfChange) {
        const base::Result<ConfChange> wanted = decode_conf_change(entry.payload());
        const ConfChange change = wanted.ok() && changed(raft_->members(), *wanted).ok() ? *wanted : ConfChange{};
        if (changed(raft_->members(), change).ok()) raft_->apply_change(change);
        check_invariants();
      }
      raft_->on_applied(entry.index);
      check_invariants();
    }
  }

  void report_snapshot() {
    const bool delivered = byte() % 2 == 0;
    std::erase_if(snapshots_, [&](const Message& m) { return m.term != raft_->term(); });
    if (snapshots_.empty()) return;
    raft_->on_snapshot_sent(snapshots_[0].to, delivered ? snapshots_[0].index : Index{});
    snapshots_.erase(snapshots_.begin());
  }

  void restart() {
    const uint8_t bits = byte();
    if (saving_ && (bits & 1) != 0) write_entries(saving_->entries);  // A torn write loses the state after the entries.
    if ((bits & 2) != 0) disk_.log.compact(disk_.applied);
    saving_.reset();
    snapshots_.clear();
    raft_.emplace(options_, disk_);
  }

  // --- checks ---

  void check_invariants() const {
    if (const std::string_view broken = raft_->broken_invariant(); !broken.empty()) base::fatal(broken);
    VERIFY(disk_.log.term(raft_->saved()) == raft_->log().term(raft_->saved()));
  }

  static void check_progress(const HardState& before, const HardState& after) {
    VERIFY(after.term >= before.term && after.commit >= before.commit);
    VERIFY(after.term > before.term || before.vote == kNoNode || after.vote == before.vote);
  }

  // In a turn of several steps, a later one may truncate entries that an earlier one rightly acknowledged.
  void end_turn(bool had_one_step) {
    Output output = raft_->take_output();
    check_invariants();
    for (Message& m : output.messages) {
      VERIFY(m.to != kNoNode && m.to != kSelf);
      if (m.type == kSnap) {
        VERIFY(m.from == kSelf && m.snapshot == nullptr && raft_->applied() != Index{});
        m.index = raft_->applied();
        snapshots_.push_back(m);
        continue;
      }
      VERIFY(is_well_formed(m) || is_out_of_numbers_);
      if (m.type == kVote) VERIFY(saved_votes_.contains({m.term, kSelf}));
      if (m.type == kVoteResp && !m.reject) VERIFY(saved_votes_.contains({m.term, m.to}));
      if ((m.type == kAppResp && !m.reject && m.index != Index{}) || m.type == kCommitPromise) {
        VERIFY(m.term <= disk_.state.term);
        VERIFY((m.type == kAppResp ? m.index : m.commit) <= (had_one_step ? raft_->saved() : saved_max_));
      }
      if (m.type == kPreVote || m.type == kVote || m.type == kApp || m.type == kHeartbeat) requests_.push_back(std::move(m));
    }
    saved_max_ = raft_->saved();
  }

  std::span<const uint8_t> input_;
  Options options_;
  bool takes_promises_ = true;
  bool is_out_of_numbers_ = false;  // A core that was led to 2^62 counts on, and its peers drop those messages.
  Stored disk_;
  std::optional<Save> saving_;
  std::set<std::pair<Term, NodeId>> saved_votes_;
  Index saved_max_;  // the highest saved index during this turn
  Log loaded_;
  uint64_t loads_ = 0;
  std::vector<Message> requests_;
  std::vector<Message> snapshots_;  // under way; `index` is the snapshot's
  std::optional<Raft> raft_;
};

}  // namespace
}  // namespace raft

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  raft::Owner({data, size}).run();
  return 0;
}
