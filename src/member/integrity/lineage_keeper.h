// Gives a running member its lineage (datadir/lineage.h), and decides by it which members share its history.
//
// A member takes the lineage of its leader, or of a member with the same data or the same log. If there is none, the digest of
// a publication in the log becomes one: the first for founders and restored members, and for older data the latest, on one
// member.
//
// A majority that was put back to earlier copies keeps its lineage, and may reach the same indexes and terms with other
// entries. So the logs are compared at the first contact, when a stream opens, and before a snapshot or a repair replaces
// the store. A member whose entries differ from a majority's takes a lineage of its own.
//
// Invariant: two members of one history do not stay in conflict. So a member that cannot be sure has no lineage, and older data
// gets one only when every member has answered that it has none. Owner: core loop.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "base/rng.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "datadir/data_dir.h"
#include "datadir/lineage.h"
#include "datadir/markers.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/integrity/log_marks.h"
#include "member/integrity/restore_guard.h"
#include "peer/fetch.h"
#include "raft/log.h"

namespace member {

// GET on the peer port: the store's revision in hex, a blank and the lineage's text.
inline constexpr std::string_view kLineagePage = "/members/lineage";
// With this query and FIRST-LAST in hex, a newline and the marks of those committed entries follow (log_marks.h).
inline constexpr std::string_view kEntriesQuery = "?entries=";
// GET, followed by an index in hex: the digest of that committed entry in hex, or 0 if it is not at hand.
inline constexpr std::string_view kEntryDigestPage = "/members/entry/";

class LineageKeeper {
 public:
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const cluster::Membership& membership;
    Maintainer& maintainer;
    const Consensus& consensus;
    std::function<int64_t()> revision;
    // This member's data has been compared since the start, and equals that member's.
    std::function<bool(base::NodeId)> has_same_data;
    std::function<const raft::Log&()> log;
    // This member leads, and that one has acknowledged nothing to it.
    std::function<bool(base::NodeId)> leads_without;
    // A majority of the voters belongs to another history, so this member must not serve while is_outvoted(). May repeat.
    std::function<void()> on_outvoted;
  };

  explicit LineageKeeper(Parts parts);
  // Before the first entry is applied. Blocking.
  base::Status recover(const datadir::DataDir& data, const storage::Engine& engine);
  void start();

  // A member has published itself with this entry.
  void on_publication(std::string_view entry);
  void on_store_replaced();
  // Whether Raft messages may be exchanged with a member that names this lineage. Logs a refusal.
  bool admits(base::NodeId from, std::string_view text);
  // Calls `done`, which may be null, once that member has answered or has failed to. It may do so before it returns.
  void compare_logs(base::NodeId id, const std::function<void()>& done = nullptr);
  // The same with all members, because only a majority shows another history. It waits for the sender alone.
  void compare_before_snapshot(base::NodeId from, const std::function<void()>& done);
  // Whether a message of a member that was admitted may reach Raft.
  bool accepts(const raft::Message& message);
  // Runs `replace` once a majority has shown that this store may be replaced by theirs. Until then it logs why not.
  void when_replaceable(std::function<void()> replace);

  // Members of another history, by peer URL. AutoMember finds them, and the health model reports them.
  struct OtherLineage {
    std::string name;
    bool runs = false;  // otherwise it waits
    std::string description;
  };
  using OtherLineages = std::map<std::string, OtherLineage>;
  OtherLineages& other_lineages() { return other_lineages_; }
  const OtherLineages& other_lineages() const { return other_lineages_; }

  const datadir::Lineage& lineage() const { return lineage_; }
  // A majority of the voters named another history when they last connected.
  bool is_outvoted() const;
  // `target`: of the request.
  void page(std::string_view target, std::function<void(const std::string&)> done) const;
  uint64_t entry_digest(base::Index index) const;
  // when_replaceable() has found no such majority so far.
  bool keeps_store() const { return keeps_store_; }

 private:
  struct Answer {
    int64_t revision;
    datadir::Lineage lineage;
    std::optional<base::Index> differs_at;  // the first committed entry that is known to differ from ours
    std::string marks;
  };
  using Answers = std::map<base::NodeId, Answer>;

  void set(datadir::Lineage lineage);
  void save();
  void create();
  bool may_exchange_snapshot(base::NodeId with, const datadir::Lineage& other);
  bool may_bring_back_old_log(const raft::Message& message) const;
  void adopt_if_logs_match(base::NodeId id, const datadir::Lineage& other);
  void log_other_lineage(base::NodeId from, const datadir::Lineage& other);
  void schedule_round();
  void ask_members();
  void adopt_or_create(const Answers& answers);
  void judge_replacement(const Answers& answers, int64_t own_revision);
  std::string entries_query(base::Index first) const;
  std::optional<Answer> parse_answer(const base::Result<peer::Answer>& response) const;
  void end_comparison(base::NodeId id, const std::optional<Answer>& answer);
  // Of the last committed request in memory; below the log's first index if there is none.
  base::Index last_request_index() const;
  bool may_have_other_log(const raft::Message& message) const;
  void leave_lineage(base::Index differs_at);
  bool may_log();

  const Parts parts_;
  const Environment& environment_ = parts_.environment;
  const cluster::Membership& membership_ = parts_.membership;
  const datadir::Markers markers_{environment_.files, parts_.config.member_dir()};
  base::Rng rng_;
  datadir::Lineage lineage_;
  uint64_t last_publication_ = 0;      // its digest
  std::optional<RestoreGuard> guard_;  // of a restored member
  bool began_empty_ = false;           // all that the store holds came from the current cluster
  std::function<void()> replace_;      // null: not asked for
  bool is_round_due_ = false;          // scheduled or running
  bool keeps_store_ = false;
  bool has_left_lineage_ = false;                       // in this run
  std::multiset<base::NodeId> comparing_;               // their logs, with ours
  std::map<base::NodeId, base::Index> other_logs_;      // where they differed at the last comparison
  std::map<base::NodeId, datadir::Lineage> announced_;  // by each member, when it last connected
  OtherLineages other_lineages_;
  base::Duration pause_{0};
  base::Instant next_log_at_{};
  std::map<base::NodeId, base::Instant> next_comparison_at_;
};

}  // namespace member
