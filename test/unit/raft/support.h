// Fixtures for tests of the Raft core: message builders, a Node with a fake disk, and a Group with a controllable network.
// Tests use plain numbers and compare text, in which "t3" is term 3 and "5@2" is the entry at index 5 with term 2.
// Every call through a Node's `->` is followed by a check of the core's invariants.
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <format>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <ostream>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "raft/membership.h"
#include "raft/message_check.h"
#include "raft/raft.h"

namespace raft::test {

using Numbers = std::vector<uint64_t>;
using enum MessageType;
using enum ConfChangeType;

inline constexpr uint32_t kElectionTicks = 10;
inline constexpr size_t kMiB = 1 << 20;

// --- builders ---

inline EntryId at(uint64_t index, uint64_t term) { return {Term(term), Index(index)}; }
inline ConfChange change(ConfChangeType type, uint64_t id) { return {.type = type, .node_id = NodeId(id)}; }

inline ConfState members(const Numbers& voters, const Numbers& learners = {}) {
  ConfState result;
  for (const uint64_t id : voters) result.voters.emplace_back(id);
  for (const uint64_t id : learners) result.learners.emplace_back(id);
  return result;
}

inline std::vector<Entry> entries_after(Index prev, const Numbers& terms) {
  std::vector<Entry> result;
  for (const uint64_t term : terms) result.push_back({.term = Term(term), .index = ++prev});
  return result;
}

inline Log log_of(const Numbers& terms, EntryId start = {}) {
  Log log(start);
  for (const Entry& entry : entries_after(start.index, terms)) log.append(entry);
  return log;
}

// Builds messages for member 1: From(2, 3).ack(4) is from member 2 in term 3.
class From {
 public:
  explicit From(uint64_t id, uint64_t term = 0) : id_(id), term_(term) {}

  Message send(Message m) const {
    m.to = NodeId(1);
    m.from = id_;
    m.term = term_;
    return m;
  }
  Message ask(MessageType type, EntryId last, const std::string& context = "") const {
    return send({.type = type, .log_term = last.term, .index = last.index, .context = context});
  }
  Message grant(MessageType type) const { return send({.type = type}); }
  Message deny(MessageType type) const { return send({.type = type, .reject = true}); }
  Message heartbeat(uint64_t commit = 0, const std::string& context = "") const {
    return send({.type = kHeartbeat, .commit = Index(commit), .context = context});
  }
  Message echo(const std::string& context = "", uint64_t saved = 0) const {
    return send({.type = kHeartbeatResp, .index = Index(saved), .context = context});
  }
  Message append(EntryId prev, const Numbers& terms = {}, uint64_t commit = 0) const {
    Message m = send({.type = kApp, .log_term = prev.term, .index = prev.index, .commit = Index(commit)});
    m.entries = entries_after(prev.index, terms);
    return m;
  }
  Message ack(uint64_t index) const { return send({.type = kAppResp, .index = Index(index)}); }
  Message reject(uint64_t index, EntryId hint) const {
    return send({.type = kAppResp, .reject = true, .log_term = hint.term, .index = Index(index), .reject_hint = hint.index});
  }
  Message snapshot(EntryId last, const ConfState& state = members({1, 2, 3})) const {
    return send({.type = kSnap, .snapshot = std::make_shared<const Snapshot>(Snapshot{"", state, last.index, last.term})});
  }
  Message propose(const std::string& data = "x") const { return send({.type = kProp, .entries = {make_entry(data)}}); }
  Message read(const std::string& name) const { return send({.type = kReadIndex, .entries = {make_entry(name)}}); }
  Message read_at(const std::string& name, uint64_t index, uint64_t promised = 0) const {
    return send({.type = kReadIndexResp, .index = Index(index), .commit = Index(promised), .entries = {make_entry(name)}});
  }
  Message promise(uint64_t index) const { return send({.type = kCommitPromise, .commit = Index(index)}); }
  Message transfer() const { return send({.type = kTransferLeader}); }
  Message timeout_now() const { return send({.type = kTimeoutNow}); }

 private:
  NodeId id_;
  Term term_;
};

// --- text ---

inline void add(std::string& list, const std::string& item, const char* separator = "; ") {
  list += (list.empty() ? "" : separator) + item;
}

inline std::string text(EntryId id) { return std::format("{}@{}", id.index.value(), id.term.value()); }
inline std::string text(const ReadState& read) { return std::format("{} at {}", read.context, read.index.value()); }

inline std::string text(const std::vector<Entry>& entries) {
  if (entries.empty()) return "[]";
  if (entries.size() == 1) return std::format("[{}]", entries[0].index.value());
  return std::format("[{}..{}]", entries.front().index.value(), entries.back().index.value());
}

// The terms of the entries.
inline std::string text(const Log& log) {
  std::string out;
  for (Index i = log.first_index(); i <= log.last_index(); ++i) add(out, std::to_string(log.at(i).term.value()), " ");
  return out;
}

inline std::string text(const ConfState& state) {
  std::string out = "voters";
  for (const NodeId id : state.voters) out += std::format(" {}", id.value());
  if (!state.learners.empty()) out += " learners";
  for (const NodeId id : state.learners) out += std::format(" {}", id.value());
  return out;
}

inline std::string text(const Save& save) {
  const auto& [term, vote, commit] = save.state;
  return std::format("t{} vote {} commit {} {}{}", term.value(), vote.value(), commit.value(), text(save.entries),
                     save.snapshot ? " snapshot" : "");
}

inline std::string text(const Event& event) {
  if (const auto* e = std::get_if<RoleChanged>(&event)) {
    constexpr const char* kRoles[] = {"follower", "pre-candidate", "candidate", "leader"};
    return std::format("{} t{}", kRoles[static_cast<size_t>(e->role)], e->term.value());
  }
  if (const auto* e = std::get_if<ElectionStarted>(&event)) return std::format("election after t{}", e->term.value());
  if (const auto* e = std::get_if<MembershipChanged>(&event)) return text(e->members);
  if (const auto* e = std::get_if<FollowerLostEntries>(&event)) {
    return std::format("{} lost entry {}", e->id.value(), e->acknowledged.value());
  }
  if (const auto* e = std::get_if<CommitBeyondLog>(&event)) {
    return std::format("commit {} beyond {}", e->commit.value(), e->last.value());
  }
  if (const auto* e = std::get_if<HistoryConflict>(&event)) {
    return std::format("{} of {} contradicts commit {}", text(e->theirs), e->leader.value(), e->commit.value());
  }
  return "quorum lost";
}

// The first word names the kind of message. Heartbeat contexts are opaque, and left out.
inline std::string text(const Message& m) {
  const std::string term = m.term == Term{} ? "" : std::format(" t{}", m.term.value());
  const std::string entry = text(EntryId{m.log_term, m.index});
  const uint64_t index = m.index.value();
  const uint64_t commit = m.commit.value();
  switch (m.type) {
    case kPreVote:
      return std::format("pre-vote{} last {}", term, entry);
    case kVote:
      return std::format("vote{} last {}{}", term, entry, m.context.empty() ? "" : " " + m.context);
    case kPreVoteResp:
      return "pre-vote" + term + (m.reject ? " denied" : " granted");
    case kVoteResp:
      return "vote" + term + (m.reject ? " denied" : " granted");
    case kHeartbeat:
      return std::format("heartbeat{} commit {}", term, commit);
    case kHeartbeatResp:
      return "echo" + term;
    case kApp:
      return std::format("append{} after {} {} commit {}", term, entry, text(m.entries), commit);
    case kAppResp:
      if (!m.reject) return std::format("ack{} {}", term, index);
      return std::format("reject{} {} hint {}", term, index, text(EntryId{m.log_term, m.reject_hint}));
    case kSnap:
      return "snapshot" + term + (m.snapshot ? " " + text(EntryId{m.snapshot->term, m.snapshot->index}) : "");
    case kProp:
      return std::format("propose{} {} for {}", term, m.entries.size(), m.from.value());
    case kReadIndex:
      return std::format("read{} {} for {}", term, m.entries.at(0).payload(), m.from.value());
    case kReadIndexResp:
      return std::format("read{} {} at {}{}", term, m.entries.at(0).payload(), index,
                         commit == 0 ? "" : std::format(" promise {}", commit));
    case kTransferLeader:
      return std::format("transfer to {}", m.from.value());
    case kTimeoutNow:
      return "timeout-now" + term;
    case kCommitPromise:
      return std::format("promise{} {}", term, commit);
    default:
      return "unknown";
  }
}

// --- one member ---

struct Setup {
  uint64_t id = 1;
  Numbers voters = {1, 2, 3};
  Numbers learners = {};
  uint64_t term = 2;
  uint64_t vote = 0;
  Numbers log = {1, 2, 2};  // the terms, from index 1 on
  uint64_t commit = 1;      // also applied
  uint64_t compacted = 0;
  Options options = {};  // Node sets id, election_ticks and on_event.
};

class Node {
 public:
  // Checks the invariants at the end of the expression that calls the core.
  struct Checked {
    Raft* raft;
    Raft* operator->() const { return raft; }
    ~Checked() {
      if (const std::string_view broken = raft->broken_invariant(); !broken.empty()) FAIL_CHECK(std::string(broken));
    }
  };

  explicit Node(const Setup& setup = {}) : options_(setup.options) {
    options_.id = NodeId(setup.id);
    options_.election_ticks = kElectionTicks;
    options_.on_event = [this](const Event& event) { add(events_, text(event)); };
    disk.state = {Term(setup.term), NodeId(setup.vote), Index(setup.commit)};
    disk.log = log_of(setup.log);
    disk.log.compact(Index(setup.compacted));
    disk.applied = Index(setup.commit);
    disk.members = members(setup.voters, setup.learners);
    restart();
    events_.clear();
  }

  Checked operator->() { return core(); }

  // Loses all that is not on `disk`.
  void restart() {
    saving_.reset();
    reads_.clear();
    raft_.emplace(options_, disk);
  }
  void tick(uint32_t count = 1) {
    for (uint32_t i = 0; i < count; ++i) core()->tick();
  }
  bool propose(const std::string& data = "x") { return core()->propose({make_entry(data)}); }
  bool propose(const ConfChange& wanted) { return core()->propose({make_entry(wanted)}); }

  // --- disk and state machine ---

  // Returns the save as text, or "" if the core offers none.
  std::string begin_save() {
    std::optional<Save> offered = core()->take_save();
    if (!offered) return "";
    REQUIRE(!saving_);
    saving_ = std::move(offered);
    return text(*saving_);
  }
  void end_save() {
    REQUIRE(saving_.has_value());
    disk.state = saving_->state;
    if (const SnapshotPtr& snapshot = saving_->snapshot) {
      disk.log = Log({snapshot->term, snapshot->index});
      disk.applied = snapshot->index;
      disk.members = snapshot->conf_state;
    }
    for (const Entry& entry : saving_->entries) {
      if (entry.index <= disk.log.last_index()) truncate_disk(entry.index);
      disk.log.append(entry);
    }
    CHECK(disk.state.commit <= disk.log.last_index());
    saving_.reset();
    core()->on_saved();
  }
  void save() {
    while (saving_ || !begin_save().empty()) end_save();
  }
  void apply() {
    while (raft_->applied() < raft_->committed()) {
      const Entry entry = raft_->log().at(raft_->applied() + 1);
      if (entry.type == EntryType::kConfChange) {
        const ConfChange wanted = *decode_conf_change(entry.payload());
        core()->apply_change(changed(raft_->members(), wanted).ok() ? wanted : ConfChange{});
      }
      core()->on_applied(entry.index);
    }
  }

  // --- observations; those of messages, reads and events consume them ---

  // Ordered by receiver.
  std::vector<Message> take() {
    Output output = core()->take_output();
    for (const ReadState& read : output.reads) add(reads_, text(read));
    std::vector<Message> sorted;
    for (const Message& m : output.messages) {
      CHECK((m.type == kSnap ? m.snapshot == nullptr : is_well_formed(m)));
      sorted.insert(std::ranges::upper_bound(sorted, m.to, {}, &Message::to), m);
    }
    return sorted;
  }
  // Given a type, discards messages of other types.
  std::string sent(MessageType only = kNone) {
    std::string out;
    for (const Message& m : take()) {
      if (only == kNone || m.type == only) add(out, std::format("to {}: {}", m.to.value(), text(m)));
    }
    return out;
  }
  // What leaves after the message, before any save.
  std::string step(const Message& m, MessageType only = kNone) {
    core()->receive(m);
    return sent(only);
  }
  // What leaves after the message and all saves.
  std::string answer(const Message& m, MessageType only = kNone) {
    core()->receive(m);
    save();
    return sent(only);
  }
  // Discards the messages.
  std::string reads() {
    take();
    return taken_reads();
  }
  std::string taken_reads() { return std::exchange(reads_, {}); }
  std::string events() { return std::exchange(events_, {}); }
  std::string state() { return text(RoleChanged{raft_->role(), raft_->term()}); }
  uint64_t committed() { return raft_->committed().value(); }
  PeerStatus peer(uint64_t id) {
    const std::vector<PeerStatus> peers = raft_->peers();
    const auto found = std::ranges::find(peers, NodeId(id), &PeerStatus::id);
    REQUIRE((found != peers.end()));
    return *found;
  }

  // --- shortcuts for member 1 ---

  // Wins the next term. Its first entry is not yet sent or saved, unless it is the sole voter.
  void elect() {
    const uint64_t term = raft_->term().value() + 1;
    core()->campaign();
    for (const MessageType type : {kPreVoteResp, kVoteResp}) {
      save();
      if (raft_->role() != Role::kLeader) take();
      for (const NodeId id : raft_->members().voters) core()->receive(From(id.value(), term).grant(type));
    }
    REQUIRE(raft_->role() == Role::kLeader);
    events_.clear();
  }
  // Sends and saves the log, and lets every peer acknowledge it. Applies nothing.
  void replicate() {
    take();
    save();
    for (const PeerStatus& status : raft_->peers()) {
      core()->receive(From(status.id.value(), raft_->term().value()).ack(raft_->log().last_index().value()));
    }
    take();
  }
  // A tick, and the peer's response to its heartbeat. Returns what that response causes.
  std::string heartbeat_round(uint64_t id) {
    tick();
    CHECK(sent(kApp).empty());
    return step(From(id, raft_->term().value()).echo());
  }

  Stored disk;

 private:
  Checked core() { return {&*raft_}; }
  void truncate_disk(Index end) {
    const Index start = disk.log.first_index() - 1;
    Log kept({*disk.log.term(start), start});
    for (const Entry& entry : disk.log.slice(start + 1, end)) kept.append(entry);
    disk.log = std::move(kept);
  }

  Options options_;
  std::string events_;
  std::string reads_;
  std::optional<Save> saving_;
  std::optional<Raft> raft_;
};

// Has just heard its leader, member 2. By default: term 2, log 1 2 2, commit 1.
struct Follower : Node {
  explicit Follower(const Setup& setup = {}) : Node(setup) { step(From(2, setup.term).heartbeat()); }
};

// Has saved its first entry and sent its first probes. By default: term 3, log 1 2 2 3, commit 1.
struct NewLeader : Node {
  explicit NewLeader(const Setup& setup = {}) : Node(setup) {
    elect();
    take();
    save();
  }
};

// Its whole log is on every member, and applied. By default: term 3, log 1 2 2 3, commit 4.
struct Leader : NewLeader {
  explicit Leader(const Setup& setup = {}) : NewLeader(setup) {
    replicate();
    apply();
  }
};

// --- several members ---

// Runs in rounds: each member takes a turn, then the messages of that round arrive. Time passes only by Node::tick().
class Group {
 public:
  Node& start(const Setup& setup) { return nodes.try_emplace(setup.id, setup).first->second; }
  Node& operator[](uint64_t id) { return nodes.at(id); }

  // Runs until no member has anything left to do.
  void settle() {
    for (int round = 0; round < 1000; ++round) {
      std::vector<Message> wire;
      for (auto& [id, node] : nodes) {
        if (!down.contains(id)) turn(id, node, wire);
      }
      if (wire.empty()) return;
      for (const Message& m : wire) nodes.at(m.to.value())->receive(m);
    }
    FAIL("the members never stop sending");
  }

  std::map<uint64_t, Node> nodes;
  std::set<uint64_t> down;      // take no turns and receive nothing
  std::set<uint64_t> isolated;  // all messages from and to them are lost
  std::set<uint64_t> stalled;   // their disks finish no save
  std::function<bool(uint64_t sender, const Message&)> drops = [](uint64_t, const Message&) { return false; };
  std::function<void(uint64_t id)> on_turn = [](uint64_t) {};
  std::function<void(uint64_t sender, const Message&, bool lost)> on_message = [](uint64_t, const Message&, bool) {};

 private:
  void turn(uint64_t id, Node& node, std::vector<Message>& wire) {
    do {
      if (!stalled.contains(id)) node.save();
      node.apply();
    } while (!stalled.contains(id) && node->has_unsaved());
    std::vector<Message> messages = node.take();
    on_turn(id);
    for (Message& m : messages) {
      const uint64_t to = m.to.value();
      const bool lost =
          !nodes.contains(to) || down.contains(to) || isolated.contains(to) || isolated.contains(id) || drops(id, m);
      if (m.type == kSnap) {
        const Index applied = node->applied();
        m.snapshot = std::make_shared<const Snapshot>(Snapshot{"", node->members(), applied, *node->log().term(applied)});
        node->on_snapshot_sent(m.to, lost ? Index{} : applied);
      }
      on_message(id, m, lost);
      if (!lost) wire.push_back(std::move(m));
    }
  }
};

// An expected text for "no messages, events or reads". Unlike empty(), a comparison prints what there was.
inline constexpr std::string_view kNothing;

}  // namespace raft::test
