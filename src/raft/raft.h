// One member of a Raft group (Ongaro's thesis, wire-and-disk 4): a state machine on one thread, without clock, disk or network.
// Inputs change its state. Once per turn, take_output() and take_save() derive from that state what each peer and the disk
// need. README.md lists the owner's duties.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/rng.h"
#include "raft/events.h"
#include "raft/interface.h"
#include "raft/log.h"
#include "raft/roles.h"
#include "raft/types.h"

namespace raft {

class Raft {
 public:
  // The member starts as a follower. After a torn write, term() and committed() may be higher than in `stored.state`.
  Raft(Options options, Stored stored);
  Raft(const Raft&) = delete;
  Raft& operator=(const Raft&) = delete;

  // Starts a new cluster in term 1 with one entry per founder, committed but not yet saved or applied. REQUIRES: an empty log.
  void found(const std::vector<ConfChange>& founders);

  // --- inputs ---

  // One heartbeat interval has passed. Ticks may come in bursts.
  void tick();
  // Takes anything from the network. It drops messages that are malformed or addressed to another member.
  void receive(Message message);
  // Takes entries with type and data: a leader appends them, and a follower forwards them in one message. They may still be
  // lost. It refuses all of them if there is no leader, if this leader is removed or is transferring its leadership, or if
  // `entries` is empty or holds an undecodable change or a kConfChangeV2.
  bool propose(std::vector<Entry> entries);
  // Starts a linearizable read, which is answered in Output::reads: once, twice or never. The context must identify the read,
  // also across restarts. At most 65,536 reads wait; more are dropped.
  void read(std::string context);
  // Campaigns now, if wire-and-disk 4.4 allows it. A candidate or pre-candidate starts over, and a leader does nothing.
  void campaign();
  // Tells a follower that its leader's process died. It has no leader until it hears one, so it votes at once.
  void forget_leader();
  // Makes a leader a follower, whose timer starts no campaign for six election timeouts or until it hears a leader.
  void step_down();
  // Starts a leadership transfer (wire-and-disk 4.11). A follower asks its leader. A leader gives up after an election
  // timeout and `extra_ticks`.
  void transfer_leader(NodeId to, uint64_t extra_ticks = 0);
  // Messages to that member were probably lost. The owner may call this for each of them.
  void on_unreachable(NodeId member);
  // A kSnap in Output has no snapshot: the owner attaches its state as of its applied index, and reports the end here, exactly
  // once if the term is still the same. `delivered` is that snapshot's index, or 0 after a failure. The follower's
  // acknowledgement may come before or long after this call.
  void on_snapshot_sent(NodeId member, Index delivered);

  // --- network and disk ---

  // Returns everything that can leave now. With nothing to do, it is cheap and does not allocate.
  Output take_output();
  // Returns the next write, which has all unsaved entries; or nothing, if a save is under way or none is due. A pending
  // snapshot is due once all entries are saved and applied() == committed(). A commit index alone causes no save: the owner may
  // write hard_state() itself when this returned nothing and its disk is idle.
  std::optional<Save> take_save();
  // That save is durable, and the state machine has loaded its snapshot, if any. REQUIRES: a save is under way.
  void on_saved();
  // Returns whether a save is under way, or a term, vote, entry or snapshot waits for one.
  bool has_unsaved() const;

  // --- state machine ---
  // The owner applies log().at(i) for applied() < i <= committed(), also entries that are not saved locally yet.

  // The owner calls this for a kConfChange entry, before on_applied(). REQUIRES: changed() succeeds.
  void apply_change(const ConfChange& change);
  // The owner may call this after every entry, or skip ahead. REQUIRES: applied() <= index <= committed().
  void on_applied(Index index);
  // Frees the entries up to `last`, unless they are gone already. REQUIRES: last <= applied() and last <= saved().
  void compact(Index last);

  // --- state ---

  NodeId id() const { return options_.id; }
  Role role() const;
  Term term() const { return ballot_.term; }
  NodeId leader() const;
  HardState hard_state() const { return {ballot_.term, ballot_.vote, committed_}; }
  // These two references stay valid for Raft's life, also across snapshots. The members are sorted.
  const Log& log() const { return log_; }
  const ConfState& members() const { return members_; }
  // Through a promise, a follower's commit index may be ahead of its leader's.
  Index committed() const { return committed_; }
  Index applied() const { return applied_; }
  // The disk equals log() up to here. The index falls at a truncation.
  Index saved() const { return saved_; }
  // Returns the highest promise that this leader has given or this follower has received in this term, or 0.
  Index promised() const;
  // Returns the snapshot that is received and not yet installed, or null. Log and commit index stand still while there is one.
  const Snapshot* pending_snapshot() const { return pending_snapshot_.get(); }
  // Returns the first invariant that does not hold, or nothing. The cost does not depend on the length of the log.
  std::string_view broken_invariant() const;

  // --- a leader's state; zero or empty in other roles ---

  NodeId transferee() const;
  // Returns whether a membership change would now be replaced by an empty entry.
  bool awaits_change() const;
  // Returns the payload appended in this term and not yet applied, in constant time.
  uint64_t unapplied_bytes() const;
  // Returns the other members, by id.
  std::vector<PeerStatus> peers() const;
  std::optional<PeerStatus> peer(NodeId member) const;

 private:
  using Follower = roles::Follower;
  using Candidate = roles::Candidate;
  using Leader = roles::Leader;
  using Peer = roles::Peer;

  static constexpr Term kFoundingTerm{1};

  struct Ballot {
    Term term;
    NodeId vote;
    friend bool operator==(const Ballot&, const Ballot&) = default;
  };
  // What the disk will hold when the current save ends.
  struct Write {
    Ballot ballot;
    Index last;
    bool has_snapshot;
  };

  // raft.cc
  bool admit_term(const Message& message);
  void dispatch(Message message);
  void follow(Term new_term);
  void report_role() const;
  void commit(Index index);
  void set_members(ConfState members);
  bool is_quorum_with(NodeId other) const;
  void send(Message message);
  bool forward(Message request);

  // persistence.cc
  void recover_torn_state();
  bool is_ballot_saved() const;
  bool has_unsaved_vote() const;
  void truncate_after(Index last);
  void install_snapshot();

  // election.cc
  void restart_election_timer();
  void tick_election_timer();
  bool may_campaign() const;
  void start_campaign(roles::Round round);
  void start_round(roles::Round round);
  void send_vote_requests(Candidate& candidate);
  void on_vote_response(const Message& response);
  void on_late_vote(Candidate& candidate, NodeId voter);
  void count_votes(const Candidate& candidate);
  bool is_shielded_from(const Message& request) const;
  bool would_vote_for(const Message& request) const;
  void on_pre_vote_request(const Message& request);
  void on_vote_request(const Message& request);
  void send_vote(Follower& follower);

  // follower.cc
  void on_leader_message(Message message);
  void on_heartbeat(const Follower& follower, Message heartbeat);
  void on_append(Follower& follower, Message append);
  std::optional<EntryId> find_history_conflict(const Message& append) const;
  void reject_append(const Message& append);
  void on_snapshot(Follower& follower, SnapshotPtr snapshot);
  void owe_acknowledgement(Follower& follower, Index matched);
  void send_acknowledgement(Follower& follower);

  // leader.cc
  void lead();
  void update_peers(Leader& leader);
  void on_members_changed(Leader& leader, const ConfState& before);
  void tick_leader(Leader& leader);
  void check_quorum(Leader& leader);
  bool on_proposal(NodeId proposer, std::vector<Entry> entries);
  void append_own(Leader& leader, Entry entry);
  void commit_by_quorum(Leader& leader);
  void send_timeout_now(Leader& leader);

  // replication.cc
  void on_follower_response(const Message& response);
  void on_append_response(Leader& leader, Peer& peer, const Message& response);
  void send_heartbeats(Leader& leader);
  void replicate(Peer& peer);
  bool needs_snapshot(const Peer& peer) const;
  void send_append(Peer& peer, const Log& source);

  // reads.cc
  void on_read_request(NodeId asker, std::string context);
  void serve_reads(Leader& leader);
  bool is_confirmed(Leader& leader, const roles::Read& request) const;
  void on_read_confirmed(Leader& leader, roles::Read request);
  void on_read_response(const Message& response);
  void release_unaffected_reads(Leader& leader);
  void release_committed_reads(std::vector<roles::Read>& reads);
  void answer_read(roles::Read request, Index promise);

  // promises.cc
  bool may_promise_to(NodeId member) const;
  bool can_all_voters_commit(const Leader& leader, Index index) const;
  Index vet_entries(roles::LeaderPromises& promises, Index last) const;
  void send_promises(Leader& leader);
  void on_promise(Follower& follower, Index promise);
  void commit_by_promise(const Follower& follower);

  // invariants.cc
  std::string_view broken_invariant(const Follower& follower) const;
  std::string_view broken_invariant(const Candidate& candidate) const;
  std::string_view broken_invariant(const Leader& leader) const;

  Options options_;
  base::Rng rng_;

  Ballot ballot_;
  Log log_;
  Index committed_;
  Index applied_;
  ConfState members_;
  SnapshotPtr pending_snapshot_;
  std::variant<Follower, Candidate, Leader> role_;

  Ballot saved_ballot_;
  Index saved_;
  std::optional<Write> write_;

  // The election timer runs on across terms, so that a candidate that cannot win does not delay those that can.
  uint64_t idle_ticks_ = 0;
  uint64_t timeout_ticks_ = 0;
  uint64_t holdoff_ticks_ = 0;  // what remains of the pause after step_down()

  // Between turns, this holds only forwarded requests and direct replies that need no disk.
  Output output_;
};

}  // namespace raft
