// Gives a running member its lineage (datadir/lineage.h), and decides by it which members share its history.
//
//   a founder, or a restored member     derives it from the log's first publication of a member
//   a member that joins                 takes that of the others
//   data without a lineage              takes that of a member with the same data; if none has one, one member draws it
//
// Invariant: two members of one history never have conflicting lineages. So a member that cannot be sure has none, and one is
// drawn only when every member has answered that it has none. Owner: core loop.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "base/rng.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "datadir/data_dir.h"
#include "datadir/lineage.h"
#include "datadir/verdict.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "storage/backend.h"

namespace member {

// GET on the peer port: the store's revision in hex, a blank and the lineage's text.
inline constexpr std::string_view kLineagePage = "/members/lineage";

class LineageKeeper {
 public:
  struct Parts {
    const cluster::Config& config;
    const Environment& environment;
    const cluster::Membership& membership;
    storage::Backend& backend;
    const Consensus& consensus;
    std::function<int64_t()> revision;
    // This member's data has been compared since the start, and equals that member's.
    std::function<bool(base::NodeId)> has_same_data;
    // Another member was restored from the same state as this one, and has begun.
    std::function<void()> on_same_origin;
    // A majority of the voters belongs to another history, so this member must stop serving. May be called repeatedly.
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
  // Runs `replace` once a majority has shown that this store may be replaced by theirs. Until then it logs why not.
  void when_replaceable(std::function<void()> replace);

  // Members of another restore or forced start, by peer URL. AutoMember finds them, and the health model reports them.
  struct OtherIncarnation {
    std::string name;
    bool runs = false;  // otherwise it waits as superseded
  };
  using OtherIncarnations = std::map<std::string, OtherIncarnation>;
  OtherIncarnations& other_incarnations() { return other_incarnations_; }
  const OtherIncarnations& other_incarnations() const { return other_incarnations_; }

  const datadir::Lineage& lineage() const { return lineage_; }
  std::string page() const;
  // when_replaceable() has found no such majority so far.
  bool keeps_store() const { return keeps_store_; }

 private:
  struct Answer {
    int64_t revision;
    datadir::Lineage lineage;
  };
  using Answers = std::map<base::NodeId, Answer>;

  void set(datadir::Lineage lineage);
  void write_row();
  void schedule_round();
  void ask_members();
  void adopt_or_draw(const Answers& answers);
  void judge_replacement(const Answers& answers, int64_t own_revision);
  bool may_log();
  bool is_outvoted() const;

  const Parts parts_;
  const Environment& environment_ = parts_.environment;
  const cluster::Membership& membership_ = parts_.membership;
  datadir::Verdict file_;
  base::Rng rng_;
  datadir::Lineage lineage_;
  std::vector<uint64_t> stored_chain_;  // of the store's row at the start
  bool began_empty_ = false;            // all that the store holds came from the current cluster
  std::function<void()> replace_;       // null: not asked for
  bool is_round_due_ = false;           // scheduled or running
  bool keeps_store_ = false;
  std::set<base::NodeId> foreign_;  // members whose last message named a conflicting lineage
  OtherIncarnations other_incarnations_;
  base::Duration pause_{0};
  base::Instant next_log_at_{};
};

}  // namespace member
