#include "member/observe/health_model.h"

#include <absl/strings/str_join.h>

#include <algorithm>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include "base/bytes.h"
#include "base/text/plural.h"
#include "base/verify.h"
#include "datadir/lineage.h"
#include "datadir/repair/past_repairs.h"
#include "member/observe/configuration_rules.h"
#include "member/operations/quorum_check.h"
#include "member/quota/definition.h"
#include "wire/etcd_errors.h"

namespace member {
namespace {

using browsepb::MemberState;
using ProblemKind = wire::StatusProblem::Kind;

enum class Severity : uint8_t { kCritical, kWarning, kNote };

struct HealthCheck {
  std::string_view name;
  Severity severity;
};

constexpr HealthCheck kHealthChecks[] = {
    {"no_quorum", Severity::kCritical},
    {"no_leader", Severity::kCritical},
    {"no_commit", Severity::kCritical},
    {"no_space", Severity::kCritical},
    {"corrupt", Severity::kCritical},
    {"other_history", Severity::kCritical},
    {"data_mismatch", Severity::kCritical},
    {"damaged", Severity::kCritical},
    {"disk_stalled", Severity::kCritical},
    {"backup_failing", Severity::kCritical},
    {"behind_backup", Severity::kCritical},
    {"certificate_expired", Severity::kCritical},
    {"other_cluster", Severity::kCritical},
    {"member_down", Severity::kCritical},
    {"member_not_started", Severity::kWarning},
    {"member_isolated", Severity::kWarning},
    {"not_serving", Severity::kWarning},
    {"superseded", Severity::kWarning},
    {"peer_link_down", Severity::kWarning},
    {"leader_disagreement", Severity::kWarning},
    {"even_voters", Severity::kWarning},
    {"mixed_versions", Severity::kWarning},
    {"incompatible_release", Severity::kWarning},
    {"downgrade_enabled", Severity::kWarning},
    {"unknown_alarm", Severity::kWarning},
    {"lagging", Severity::kWarning},
    {"quota_nearly_full", Severity::kWarning},
    {"prefix_quota_full", Severity::kWarning},
    {"disk_nearly_full", Severity::kWarning},
    {"fragmented", Severity::kWarning},
    {"slow_disk", Severity::kWarning},
    {"repeated_repairs", Severity::kWarning},
    {"file_descriptors", Severity::kWarning},
    {"memory_limit", Severity::kWarning},
    {"clock_skew", Severity::kWarning},
    {"certificate_expiring", Severity::kWarning},
    {"client_certificate_expiring", Severity::kWarning},
    {"certificate_unreadable", Severity::kWarning},
    {"reload_failed", Severity::kWarning},
    {"force_new_cluster", Severity::kWarning},
    {"settings_differ", Severity::kWarning},
    {"root_password_ignored", Severity::kWarning},
    {"other_data", Severity::kWarning},
    {"backup_unencrypted", Severity::kWarning},
    {"settings_ignored", Severity::kWarning},
    {"audit_incomplete", Severity::kWarning},
    {"wrong_address", Severity::kWarning},
    {"advertised_url", Severity::kNote},
    {"learner", Severity::kNote},
    {"repaired", Severity::kNote},
    {"old_data", Severity::kNote},
    {"mixed_patch_versions", Severity::kNote},
    {"version_held", Severity::kNote},
    {"no_fsync", Severity::kNote},
    {"expired_authority", Severity::kNote},
    {"unchecked", Severity::kNote},
    {"no_authentication", Severity::kNote},
    {"shared_authority", Severity::kNote},
    {"heavy_client", Severity::kNote},
    {"no_tls", Severity::kNote},
    {"no_backup", Severity::kNote},
    {"no_compaction", Severity::kNote},
    {"single_voter", Severity::kNote},
};

constexpr int64_t kClockSkewMsMax = 2000;
constexpr int64_t kSecondsPerDay = 86'400;
constexpr uint64_t kLagEntriesMax = 5'000;   // beyond this a member refuses writes
constexpr uint64_t kRepeatedRepairsMin = 3;  // in a day
constexpr int64_t kRepairShownDays = 7;
constexpr int64_t kQuotaPercentMax = 80, kFdPercentMax = 80;
constexpr int64_t kUnusedBytesMin = 100 << 20;       // less is not worth a defragmentation
constexpr uint64_t kDiskFreeBytesMin = 200'000'000;  // three WAL segments
constexpr uint64_t kDiskFreeInodesMin = 100;

// A disk is slow if at least `percent` of its syncs, and at least `count` of them, took longer than `bound_us`. The count keeps
// a few slow syncs at startup from flagging a new member.
struct SlowDiskRule {
  int64_t bound_us;
  uint64_t percent, count;
};
constexpr SlowDiskRule kSlowDiskRules[] = {{512'000, 1, 3}, {64'000, 5, 5}, {16'000, 25, 10}};
constexpr int64_t kCommitSlowdown = 4;  // a backend commit writes much more than a WAL sync

// The remedies in the manual.
constexpr const char* kFreeSpaceAdvice =
    "if nothing is left to undo, `etcdctl compact now` discards the history, whose size `etcdctl du` shows; if that is not "
    "enough, delete keys and compact again, or raise --quota-backend-bytes on all members: see recovery.md#free-space in the "
    "manual";
constexpr const char* kFreeSpaceConsoleAdvice =
    "if nothing is left to undo, Compact discards the history, whose size Space by folder shows; if that is not enough, delete "
    "keys and compact again, or raise --quota-backend-bytes on all members: see recovery.md#free-space in the manual";
constexpr const char* kFreeLeasesAdvice =
    "a compaction frees no lease. Stop the client that `etcd ctl lease list` names, then revoke its leases: see "
    "on-call.md#leases-fill-the-store in the manual";
constexpr const char* kFreeDiskAdvice = "free up space or enlarge the disk: see recovery.md#a-nearly-full-disk in the manual";
constexpr const char* kDifferentDataSection = ": see recovery.md#a-member-has-different-data in the manual";
constexpr const char* kLineagesAdvice =
    "remove and delete nothing yet: the minority may hold the only copy of your data. Decide which history to keep, then see "
    "recovery.md#two-histories in the manual";
constexpr const char* kOnlyCopyAdvice =
    "it may hold the only copy of some writes, so stop it and keep its data directory; replace the member only if the majority "
    "is right: see recovery.md#two-histories in the manual";
constexpr const char* kOldDataAdvice =
    "it may hold deleted values. `etcdctl defrag` removes the member's own copies, but nothing that may be of another history: "
    "see security.md#erase-a-value in the manual";
constexpr const char* kDisputeAdvice =
    "no majority agrees: start any member that is down; otherwise see recovery.md#no-majority-agrees in the manual";

// Unlike base::size_text, it keeps the tenths and rounds down, so that a store just below its quota does not look full.
std::string size_text(int64_t bytes) {
  int64_t tenths = std::max<int64_t>(bytes, 0) / 100;
  for (const char* unit : {" kB", " MB", " GB"}) {
    if (tenths < 10'000) return std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + unit;
    tenths /= 1000;
  }
  return std::to_string(tenths / 10) + " TB";
}

std::string name_of(const MemberState& state) { return display_name(state.member()); }

bool has_details(const MemberState& state) { return state.status().has_header(); }

// Old versions of etcd do not report their applied index.
uint64_t applied_index_of(const MemberState& state) {
  return state.status().raftappliedindex() == 0 ? state.status().raftindex() : state.status().raftappliedindex();
}

uint64_t newest_index_of(const std::vector<MemberState>& members) {
  uint64_t newest = 0;
  for (const MemberState& state : members) newest = std::max(newest, state.status().raftindex());
  return newest;
}

// Whether the status shows the revision at exactly its applied index. Go etcd reads the two at different moments, so a later
// response must confirm the revision.
bool is_quiescent(const MemberState& state) {
  const etcdserverpb::StatusResponse& status = state.status();
  if (status.raftappliedindex() == 0 || status.raftappliedindex() != status.raftindex()) return false;
  return state.unix_ms() != 0 || (state.has_hash() && state.hash().header().revision() == status.header().revision());
}

bool is_disconnected_from(const MemberState& state, const MemberState& peer) {
  return state.peers_known() && std::ranges::count(state.connected_peers(), peer.member().id()) == 0;
}

bool lacks_bytes(const MemberState& state) {
  return state.disk_free_bytes() != 0 && state.disk_free_bytes() < kDiskFreeBytesMin;
}

bool lacks_inodes(const MemberState& state) {
  return state.disk_free_inodes() != 0 && state.disk_free_inodes() < kDiskFreeInodesMin;
}

bool has_full_disk(const MemberState& state) { return lacks_bytes(state) || lacks_inodes(state); }

// Go etcd counts its whole file against the quota; this server counts only the bytes in use.
int64_t bytes_against_quota(const MemberState& state) {
  return state.unix_ms() != 0 ? state.status().dbsizeinuse() : state.status().dbsize();
}

bool is_near_quota(const MemberState& state) {
  const int64_t quota = state.status().dbsizequota();
  return quota > 0 && bytes_against_quota(state) > quota / 100 * kQuotaPercentMax;
}

bool have_other_lineages(const MemberState& a, const MemberState& b) {
  return datadir::are_in_conflict(datadir::parse_lineage(a.lineage()), datadir::parse_lineage(b.lineage()));
}

class Assessment {
 public:
  explicit Assessment(const ClusterFacts& facts) : facts_(facts), members_(facts.members) {}

  browsepb::HealthReport run() {
    for (const Observation& one : check_observer(facts_.observer_certificates, facts_.unix_s)) {
      add(one.check, one.where, one.what, one.advice);
    }
    // No member answers, but the reason is known.
    if (members_.empty() && !facts_.addresses.empty()) {
      for (const AddressProblem& problem : facts_.addresses) check_address(problem);
      report_.set_summary("no member at these endpoints serves");
      return std::move(report_);
    }
    find_leader();
    find_alarms();
    check_lineages();
    check_rivals();
    check_quorum();
    check_topology();
    check_store_size();
    check_alarms();
    check_data();
    check_backup();
    for (const MemberState& state : members_) check_member(state);
    check_prefix_quotas();
    for (const Observation& one : check_configuration(members_, facts_.unix_s)) add(one.check, one.where, one.what, one.advice);
    check_client_certificates();
    for (const Observation& one : check_production(members_)) add(one.check, one.where, one.what, one.advice);
    for (const Observation& one : check_heavy_clients(members_)) add(one.check, one.where, one.what, one.advice);
    for (const AddressProblem& problem : facts_.addresses) check_address(problem);
    explain_broken_links();
    for (browsepb::Finding& warning : warnings_) *report_.add_findings() = std::move(warning);
    return std::move(report_);
  }

 private:
  void add(std::string_view check, std::string where, std::string what, std::string advice, std::string console_advice = {}) {
    const HealthCheck* known = std::ranges::find(kHealthChecks, check, &HealthCheck::name);
    VERIFY(known != std::end(kHealthChecks));
    const bool is_critical = known->severity == Severity::kCritical, is_note = known->severity == Severity::kNote;
    browsepb::Finding& finding = is_critical ? *report_.add_findings()
                                 : is_note   ? *report_.add_notes()
                                             : warnings_.emplace_back();
    finding.set_check(std::string(check));
    finding.set_severity(is_critical ? "critical" : is_note ? "note" : "warning");
    finding.set_where(std::move(where));
    finding.set_what(std::move(what));
    finding.set_advice(std::move(advice));
    finding.set_console_advice(std::move(console_advice));
  }

  const MemberState* find_member(uint64_t id) const {
    const auto found = std::ranges::find(members_, id, [](const MemberState& state) { return state.member().id(); });
    return found == members_.end() ? nullptr : &*found;
  }

  std::string name_by_id(uint64_t id) const {
    const MemberState* found = find_member(id);
    return found != nullptr ? name_of(*found) : id == 0 ? "cluster" : base::hex(id);
  }

  // --- histories ---

  // Members of different histories refuse each other's messages. That explains their broken links, their leaders, their lag
  // and their data, so the checks of those do not compare them.
  bool is_split() const {
    return std::ranges::any_of(members_, [this](const MemberState& state) { return meets_other_lineage(state); });
  }

  bool meets_other_lineage(const MemberState& state) const {
    return std::ranges::any_of(members_, [&state](const MemberState& peer) { return have_other_lineages(state, peer); });
  }

  void check_lineages() {
    struct Group {
      std::string names;
      int64_t revision = 0;
    };
    std::map<std::string, Group> groups;  // by description
    for (const MemberState& state : members_) {
      if (!meets_other_lineage(state)) continue;
      Group& group = groups[datadir::describe_lineage(datadir::parse_lineage(state.lineage()))];
      group.names += (group.names.empty() ? "" : ", ") + name_of(state);
      group.revision = std::max(group.revision, state.status().header().revision());
    }
    std::string all;
    for (const auto& [lineage, group] : groups) {
      all += (all.empty() ? "" : "; ") + group.names + " at revision " + std::to_string(group.revision);
      all += " (" + lineage + ")";
    }
    if (all.empty()) return;
    add("other_history", "cluster", "its members belong to different histories, and exchange no data: " + all, kLineagesAdvice);
  }

  void check_rivals() {
    for (const MemberState& state : members_) {
      for (const browsepb::OtherIncarnation& other : state.other_incarnations()) rivals_.emplace(other.name(), other);
    }
    for (const auto& [name, other] : rivals_) {
      const std::string what = other.runs() ? "it runs with another history" : "it waits with another history";
      add(other.runs() ? "other_history" : "superseded", name,
          what + ", which may have writes that this cluster lacks; " + other.description(), kLineagesAdvice);
    }
  }

  // --- quorum ---

  // The leader of the newest term in which any member knows one.
  void find_leader() {
    for (const MemberState& state : members_) {
      if (state.status().leader() == 0 || state.status().raftterm() < leader_term_) continue;
      if (leader_ != 0 && state.status().raftterm() == leader_term_) continue;
      leader_ = state.status().leader();
      leader_term_ = state.status().raftterm();
    }
  }

  // Other members run, and this one has a connection to none of them.
  bool is_isolated(const MemberState& state) const {
    size_t running = 0, disconnected = 0;
    for (const MemberState& peer : members_) {
      if (&peer == &state || !peer.has_status()) continue;
      ++running;
      if (is_disconnected_from(state, peer)) ++disconnected;
    }
    return running > 0 && disconnected == running;
  }

  bool lacks_leader(const MemberState& state) const {
    return leader_ != 0 && has_details(state) && state.status().leader() == 0;
  }

  // If the leader cannot read either, the fault is not this member's.
  bool cannot_read(const MemberState& state) const {
    const MemberState* leader = find_member(leader_);
    return state.read_stalled() && leader != nullptr && has_details(*leader) && !leader->read_stalled();
  }

  // Go etcd reports no condition, so the same facts are also taken from the rest of the state.
  browsepb::MemberFitness fitness_of(const MemberState& state) const {
    browsepb::Condition condition = state.condition();
    for (const std::string& error : state.status().errors()) {
      if (wire::parse_status_problem(error).kind == ProblemKind::kDiverged) condition.set_refusal(error);
    }
    condition.set_store_damage(state.repair().store_damage());
    condition.set_corrupt_alarm(alarms_.contains({state.member().id(), "CORRUPT"}));
    condition.set_disk_stalled(state.wal_stalled() || !state.disk_error().empty());
    browsepb::MemberFitness fitness =
        judge_fitness(condition, state.has_status() && !lacks_leader(state) && lag_of(state) == 0 && !cannot_read(state));
    *fitness.mutable_member() = state.member();
    for (const MemberState& peer : members_) {
      if (&peer != &state && is_disconnected_from(state, peer)) fitness.add_unreached_peers(peer.member().id());
    }
    return fitness;
  }

  // In log entries; 0 unless it exceeds kLagEntriesMax.
  uint64_t lag_of(const MemberState& state) const {
    const uint64_t committed = facts_.committed_index.value_or(newest_index_of(members_)), applied = applied_index_of(state);
    return applied != 0 && committed > applied + kLagEntriesMax ? committed - applied : 0;
  }

  void check_quorum() {
    browsepb::FitnessResponse cluster;
    int answering = 0;
    for (const MemberState& state : members_) {
      *cluster.add_members() = fitness_of(state);
      if (state.has_status() && !state.member().islearner()) ++answering;
    }
    const Resilience resilience = judge_resilience(cluster);
    const int voters = resilience.voters, working = resilience.available, quorum = voters / 2 + 1;
    // A committed request proves a quorum, even if the observer cannot reach it.
    const bool committed = facts_.commit && facts_.commit->ok();
    int tolerated = committed ? std::max(resilience.failures_tolerated, 0) : -1;
    if (!committed && answering < quorum) {
      add("no_quorum", "cluster",
          std::to_string(answering) + " of " + std::to_string(voters) + " voters answer: it cannot write",
          "start the members that are down; if they are running, repair the network to them. Only if their data is lost for "
          "good, recover with --force-new-cluster or from a snapshot");
    } else if (!committed && leader_ == 0) {
      add("no_leader", "cluster", "no member knows a leader: it cannot write",
          is_split() ? kLineagesAdvice
                     : "check that the members reach each other at their peer URLs (network, firewall, peer certificates)");
    } else if (facts_.commit && !committed) {
      add("no_commit", "cluster",
          "it has a leader, but a test request was not committed: " + std::string(facts_.commit->text()),
          "check the leader's disk and log, and the network between the members");
    } else if (!committed) {
      tolerated = resilience.failures_tolerated;
    }
    report_.set_voters(voters);
    report_.set_working_voters(working);
    report_.set_failures_tolerated(tolerated);
    const std::string outlook = tolerated < 0    ? "the cluster cannot commit writes"
                                : tolerated == 0 ? "the cluster cannot survive the failure of a voter"
                                                 : "the cluster can survive " + base::pluralize(tolerated, "more failure");
    report_.set_summary(std::to_string(working) + " of " + base::pluralize(voters, "voter") + " available; " + outlook);
  }

  void check_topology() {
    const int voters = report_.voters();
    const bool has_learner = std::ranges::any_of(members_, [](const MemberState& state) { return state.member().islearner(); });
    const char* promotion = "promote the learner, or wait until one with auto has promoted itself";
    if (voters == 2) {
      add("even_voters", "cluster", "two voters: it stops when either fails", has_learner ? promotion : "add a third voter");
    } else if (voters > 0 && voters % 2 == 0) {
      add("even_voters", "cluster",
          std::to_string(voters) + " voters, an even number: they survive no more failures than " + std::to_string(voters - 1),
          has_learner ? promotion : "add or remove one voter");
    }
    std::set<std::string> versions;
    std::set<uint64_t> leaders;
    std::string downgrade, incompatible, held, holders;
    for (const MemberState& state : members_) {
      const etcdserverpb::StatusResponse& status = state.status();
      if (!status.version().empty()) versions.insert(status.version());
      if (status.leader() != 0) leaders.insert(status.leader());
      if (status.downgradeinfo().enabled()) downgrade = status.downgradeinfo().targetversion();
      if (!state.held_cluster_version().empty()) {
        held = state.held_cluster_version();
        holders += (holders.empty() ? "" : ", ") + name_of(state);
      }
      for (const std::string& error : status.errors()) {
        const wire::StatusProblem problem = wire::parse_status_problem(error);
        if (problem.kind == ProblemKind::kIncompatibleMember) incompatible = problem.detail;
      }
    }
    if (!held.empty()) {
      add("version_held", "cluster", "the cluster version is held at " + held + " by " + holders,
          "when you no longer need the way back to Go etcd, restart these members without --hold-cluster-version");
    }
    if (!incompatible.empty()) {
      add("incompatible_release", "cluster", incompatible, "upgrade or replace that member: the members' data may diverge");
    }
    if (leaders.size() > 1 && !is_split()) {
      add("leader_disagreement", "cluster", "members follow different leaders",
          "check again, since an election may be in progress; if it persists, check the network between the members");
    }
    if (versions.size() > 1) {
      std::string all;
      for (const std::string& version : versions) all += (all.empty() ? "" : ", ") + version;
      const auto minor_of = [](const std::string& version) {
        return version.substr(0, version.find('.', version.find('.') + 1));
      };
      const bool same_minor = minor_of(*versions.begin()) == minor_of(*versions.rbegin());
      add(same_minor ? "mixed_patch_versions" : "mixed_versions", "cluster", "members run different versions: " + all,
          "finish the upgrade, one member at a time");
    }
    if (!downgrade.empty()) {
      add("downgrade_enabled", "cluster", "a downgrade to " + downgrade + " is enabled and not finished",
          "restart each member with that version, or run `etcdctl downgrade cancel`");
    }
  }

  // --- alarms and data ---

  // A status lists the alarms too. Unlike the Alarm call, that needs no quorum.
  void find_alarms() {
    for (const etcdserverpb::AlarmMember& alarm : facts_.alarms) {
      const bool is_known = etcdserverpb::AlarmType_IsValid(alarm.alarm());
      alarms_.emplace(alarm.memberid(), is_known ? etcdserverpb::AlarmType_Name(alarm.alarm()) : "UNKNOWN");
    }
    for (const MemberState& state : members_) {
      for (const std::string& error : state.status().errors()) {
        const wire::StatusProblem problem = wire::parse_status_problem(error);
        if (problem.kind == ProblemKind::kAlarm) alarms_.emplace(problem.member_id, problem.detail);
      }
    }
  }

  // Empty if one of them is a Go member, which never ends its alarm.
  std::string alarm_end_text(const std::vector<uint64_t>& raisers) const {
    int64_t needed = 0, missing = 0;
    for (const uint64_t id : raisers) {
      const MemberState* raiser = find_member(id);
      if (raiser == nullptr || raiser->alarm_free_bytes() == 0) return "";
      const auto wanted = static_cast<int64_t>(raiser->alarm_free_bytes());
      needed = std::max(needed, wanted);
      missing = std::max(missing, bytes_against_quota(*raiser) + wanted - raiser->status().dbsizequota());
    }
    return "; the alarm ends when " + size_text(needed) + " are free" +
           (missing > 0 ? ", which is " + size_text(missing) + " more than now" : "");
  }

  // All members store the same data, so a full store is one finding, however many of them report it.
  void check_store_size() {
    std::vector<uint64_t> raisers;
    bool is_disk = true;
    for (const auto& [id, type] : alarms_) {
      if (type != "NOSPACE") continue;
      raisers.push_back(id);
      const MemberState* raiser = find_member(id);
      is_disk = is_disk && raiser != nullptr && has_full_disk(*raiser) && !is_near_quota(*raiser);
    }
    std::vector<const MemberState*> full;
    for (const MemberState& state : members_) {
      if (is_near_quota(state)) full.push_back(&state);
    }
    std::string usage;
    const char *advice = kFreeSpaceAdvice, *console_advice = kFreeSpaceConsoleAdvice;
    if (!full.empty()) {
      const auto room_of = [](const MemberState* state) { return state->status().dbsizequota() - bytes_against_quota(*state); };
      const MemberState& fullest = **std::ranges::min_element(full, {}, room_of);
      usage =
          "uses " + size_text(bytes_against_quota(fullest)) + " of its quota of " + size_text(fullest.status().dbsizequota());
      if (std::cmp_greater(2 * fullest.lease_bytes(), bytes_against_quota(fullest))) {
        usage += ", mostly for " + std::to_string(fullest.leases()) + " leases";
        advice = kFreeLeasesAdvice;
        console_advice = "";
      }
    }
    if (!raisers.empty()) {
      add("no_space", raisers.size() == 1 ? name_by_id(raisers[0]) : "cluster",
          "alarm NOSPACE: the cluster refuses writes" + (usage.empty() ? "" : "; the store " + usage + alarm_end_text(raisers)),
          is_disk ? kFreeDiskAdvice : advice, is_disk ? "" : console_advice);
    } else if (!full.empty()) {
      add("quota_nearly_full", full.size() == 1 ? name_of(*full[0]) : "cluster", usage + "; at the quota it refuses writes",
          advice, console_advice);
    }
  }

  void check_alarms() {
    for (const auto& [id, type] : alarms_) {
      if (type == "CORRUPT") {
        // The alarm may name a sound member: etcd's periodic check blames any follower that differs from the leader.
        add("corrupt", name_by_id(id), "alarm CORRUPT: the members' data differs, and the cluster refuses writes",
            std::string("deal with the member that has different data, then `etcdctl alarm disarm`") + kDifferentDataSection);
      } else if (type != "NONE" && type != "NOSPACE") {
        add("unknown_alarm", name_by_id(id), "alarm " + type + " is active", "see the documentation of the server's version");
      }
    }
  }

  bool may_be_only_copy(const MemberState& state) const {
    const auto is_behind = [&state](const MemberState& peer) {
      return &peer == &state || peer.status().header().revision() < state.status().header().revision();
    };
    return state.repair().keeps_store() || std::ranges::all_of(members_, is_behind);
  }

  void report_mismatch(const MemberState& state, bool has_majority, const std::string& evidence, bool repairs_itself = false) {
    if (meets_other_lineage(state) || !mismatched_.insert(&state).second) return;
    const std::string remedy = repairs_itself ? "it repairs itself, unless a CORRUPT alarm is active" : "replace the member";
    const std::string advice = may_be_only_copy(state) ? kOnlyCopyAdvice : remedy + kDifferentDataSection;
    add("data_mismatch", name_of(state),
        std::string("holds different data than ") + (has_majority ? "the majority: " : "another member: ") + evidence,
        has_majority ? advice : kDisputeAdvice);
  }

  // Members that must agree, by the value that each of them reported.
  using Votes = std::map<int64_t, std::vector<const MemberState*>>;

  void report_minority(const Votes& votes, const std::string& evidence) {
    if (votes.size() < 2) return;
    size_t total = 0;
    for (const auto& [value, states] : votes) total += states.size();
    // A store that was copied from another member only repeats that member's word.
    const auto is_majority = [total](const Votes::value_type& vote) {
      const auto is_witness = [](const MemberState* state) { return !state->repair().is_copy(); };
      return 2 * static_cast<size_t>(std::ranges::count_if(vote.second, is_witness)) > total;
    };
    const bool has_majority = std::ranges::any_of(votes, is_majority);
    for (const Votes::value_type& vote : votes) {
      if (is_majority(vote)) continue;
      for (const MemberState* state : vote.second) report_mismatch(*state, has_majority, evidence);
    }
  }

  // Members of this server compare their data continuously and report the verdict in their status.
  void check_own_verdict(const MemberState& state) {
    for (const std::string& error : state.status().errors()) {
      const wire::StatusProblem problem = wire::parse_status_problem(error);
      const bool is_diverged = problem.kind == ProblemKind::kDiverged;
      if (!is_diverged && problem.kind != ProblemKind::kDisputed) continue;
      const std::string where = problem.detail.empty() ? "" : " at " + problem.detail;
      report_mismatch(state, is_diverged, "the member detected it" + where, state.repair().automatic());
    }
  }

  void check_data() {
    std::map<std::pair<int64_t, int64_t>, Votes> hashes;  // hashes are comparable at equal revision and compaction
    std::map<uint64_t, Votes> revisions;                  // by applied index
    std::map<std::pair<int64_t, int64_t>, int> group_sizes;
    const auto group_of = [](const MemberState& state) {
      return std::pair<int64_t, int64_t>(state.hash().hash_revision(), std::max<int64_t>(state.hash().compact_revision(), 0));
    };
    for (const MemberState& state : members_) {
      check_own_verdict(state);
      if (is_quiescent(state)) {
        revisions[state.status().raftappliedindex()][state.status().header().revision()].push_back(&state);
      }
      if (!state.has_hash()) continue;
      hashes[group_of(state)][state.hash().hash()].push_back(&state);
      ++group_sizes[group_of(state)];
    }
    for (const auto& [group, votes] : hashes)
      report_minority(votes, "its hash differs at revision " + std::to_string(group.first));
    for (const auto& [index, votes] : revisions) {
      report_minority(votes, "its revision differs after log entry " + std::to_string(index));
    }
    for (const MemberState& state : members_) {
      if (state.has_hash() && group_sizes[group_of(state)] > 1) {
        report_.set_members_compared(report_.members_compared() + 1);
      } else if (state.has_status() && (state.has_hash() || !state.hash_error().empty())) {
        add("unchecked", name_of(state),
            "its data was not compared: " +
                (state.has_hash() ? "no other member has a hash at the same compaction" : state.hash_error()),
            "check again later, as root if authentication is on");
      }
    }
    const bool have_one_hash = hashes.size() == 1 && hashes.begin()->second.size() == 1;
    report_.set_is_data_equal(report_.members_compared() > 1 && have_one_hash && mismatched_.empty());
  }

  void check_backup() {
    for (const MemberState& state : members_) {
      if (!state.db_file_error().empty()) {
        add("backup_failing", name_of(state),
            "member/snap/db is missing or unusable, so Go etcd cannot start here: " + state.db_file_error(),
            "check that the data directory is writable and has room for another copy of the store; the file then comes back");
      }
      const browsepb::BackupState& backup = state.backup();
      const std::string advice =
          "check that the --backup-url storage is reachable, writable and not full; read the member's log and run "
          "`etcdutl backup verify`";
      if (!backup.plain_folders().empty()) {
        add("backup_unencrypted", name_of(state),
            "files of the backup can be read without its key, in " + absl::StrJoin(backup.plain_folders(), ", "),
            "they go with the first full copy after --backup-keep; to remove them now, see backup.md#add-a-key-later in the "
            "manual");
      }
      // The backup waits for a leader too.
      if ((leader_ == 0 || lacks_leader(state)) && !backup.rewound()) continue;
      if (backup.starting()) {
        add("unchecked", name_of(state), "the backup is starting and has not been checked yet", "check again in a minute");
      } else if (backup.rewound()) {
        add("behind_backup", name_of(state), backup.error(),
            "stop the members and restore that timeline with `etcdutl restore` or `etcdutl snapshot restore`, unless the "
            "cluster was meant to start over or to go back");
      } else if (!backup.error().empty()) {
        add("backup_failing", name_of(state), "the backup is failing: " + backup.error(), advice);
      }
    }
  }

  // Each member knows only the writes that it has refused itself.
  void check_prefix_quotas() {
    std::map<std::string, const quotapb::State*> full;
    for (const MemberState& state : members_) {
      for (const quotapb::State& quota : state.full_quotas()) full.emplace(quota.definition().prefix(), &quota);
    }
    for (const auto& [prefix, quota] : full) {
      const auto usage = [](uint64_t used, uint64_t limit, const char* unit) {
        return limit == 0 ? std::string() : ", " + std::to_string(used) + " of " + std::to_string(limit) + unit;
      };
      add("prefix_quota_full", "cluster",
          "the quota of the prefix " + encoded_quota_prefix(prefix) + " is full or nearly so" +
              usage(quota->used_bytes(), quota->definition().bytes(), " bytes") +
              usage(quota->used_keys(), quota->definition().keys(), " keys"),
          "raise the limit with `etcdctl quota set`; or, if nothing is left to undo, delete keys and compact the history");
    }
  }

  void check_client_certificates() {
    const auto expiring = expiring_clients(members_, facts_.observer_certificates, facts_.unix_s);
    for (const browsepb::ClientCertificate& client : expiring) *report_.add_expiring_clients() = client.certificate();
    for (const Observation& one : check_clients(expiring, facts_.unix_s)) add(one.check, one.where, one.what, one.advice);
  }

  // --- one member ---

  void check_member(const MemberState& state) {
    const etcdserverpb::Member& listed = state.member();
    const std::string name = name_of(state);
    if (!state.has_status()) {
      if (listed.name().empty() && state.error().empty()) {
        return add("member_not_started", name, "was added and has never started",
                   listed.islearner() ? "start it, or remove it" : "start it, or remove it: it counts toward the quorum");
      }
      const std::optional<Observation> refused = check_handshake(name, state.endpoint(), state.error_cause());
      return add(
          "member_down", name,
          "does not answer" + (state.endpoint().empty() ? "" : " at " + state.endpoint()) + ": " + state.error(),
          refused ? refused->advice
          : rivals_.contains(name)
              ? kLineagesAdvice
              : "check that it runs and is reachable, and read its log; if its data is lost, start it with an empty data "
                "directory, and unless it has --initial-cluster-state auto, remove it and add it again first");
    }
    if (listed.islearner()) {
      add("learner", name, "is a learner and does not vote",
          "`etcdctl member promote` makes it a voter; with --initial-cluster-state auto, it promotes itself");
    }
    if (!has_details(state)) {
      return add("unchecked", name, "runs, but its state is unknown: " + state.error(),
                 "run `etcdctl doctor` with this member's client URL among the endpoints");
    }
    if (state.files_unchecked()) {
      add("unchecked", name, "its certificate files and free disk space were not read in time", "check again later");
    }
    if (state.condition().stopping() || state.condition().paused()) {
      add("not_serving", name, fitness_of(state).problem(), "check again when its restart or defragmentation has ended");
    }
    check_links(state);
    check_progress(state);
    check_space(state);
    check_repairs(name, state.member().islearner(), state.repair());
    check_latency(name, state.wal_syncs(), 1, "WAL syncs");
    check_latency(name, state.commits(), kCommitSlowdown, "backend commits");
    check_process(state);
  }

  // A Go leader does not hand over by itself when one of its links is cut.
  std::string advise_better_leader() const {
    for (const MemberState& state : members_) {
      // The followers forward lease renewals over their own connections.
      const auto is_linked = [&](const MemberState& peer) {
        return &peer == &state || !(peer.peers_known() ? is_disconnected_from(peer, state) : is_disconnected_from(state, peer));
      };
      if (state.member().id() == leader_ || state.member().islearner() || !state.peers_known() || lacks_leader(state)) continue;
      if (!std::ranges::all_of(members_, is_linked)) continue;
      return "; until then, `etcdctl move-leader " + base::hex(state.member().id()) + "` chooses a leader that reaches all";
    }
    return "";
  }

  void check_links(const MemberState& state) {
    const std::string advice = "check the network, firewall and peer certificates between the members' peer URLs";
    const bool is_apart = meets_other_lineage(state);
    if (!is_apart && is_isolated(state) && state.member().id() != leader_) {
      return add("member_isolated", name_of(state), "is cut off from its peers: it has no connection to any other member",
                 advice);
    }
    if (!is_apart && lacks_leader(state)) {
      return add("member_isolated", name_of(state), "is cut off from the leader, " + name_by_id(leader_),
                 advice + advise_better_leader());
    }
    for (const MemberState& peer : members_) {
      if (&peer == &state || !peer.has_status() || !is_disconnected_from(state, peer)) continue;
      if (have_other_lineages(state, peer)) continue;
      // One finding for each fault: not for links of an isolated member, and not from both ends.
      const bool peer_is_cut_off = (is_isolated(peer) && peer.member().id() != leader_) || lacks_leader(peer);
      const bool has_wrong_url = std::ranges::any_of(facts_.addresses, [&peer](const AddressProblem& problem) {
        return problem.kind == AddressProblem::Kind::kPeer && problem.member_id == peer.member().id();
      });
      if (peer_is_cut_off || has_wrong_url || (&peer < &state && is_disconnected_from(peer, state))) continue;
      const bool is_to_leader =
          peer.member().id() == leader_ || (state.member().id() == leader_ && is_disconnected_from(peer, state));
      add("peer_link_down", name_of(state), "has no connection to " + name_of(peer),
          advice + (is_to_leader ? advise_better_leader() : ""));
    }
  }

  // Only the refusing member knows why. Strangers are refused too, so a refusal counts only while members lack a connection.
  void explain_broken_links() {
    const bool is_broken = std::ranges::any_of(members_, [this](const MemberState& state) {
      const auto is_missed = [&state](const MemberState& peer) { return &peer != &state && is_disconnected_from(state, peer); };
      return !state.has_status() || std::ranges::any_of(members_, is_missed);
    });
    if (!is_broken && std::ranges::count(facts_.addresses, AddressProblem::Kind::kPeer, &AddressProblem::kind) == 0) return;
    for (const MemberState& state : members_) {
      for (const std::string& refusal : state.peer_refusals()) {
        add("peer_link_down", name_of(state), "refuses peer connections " + refusal,
            "if that is a member, correct its peer certificate, which must also name the address that it connects from; behind "
            "NAT or a proxy, set --peer-skip-client-san-verification");
      }
    }
  }

  void check_progress(const MemberState& state) {
    if (state.wal_stalled()) {
      add("disk_stalled", name_of(state), "its disk is stalled: a WAL write has not finished for a second",
          "check the disk and the kernel log; if the member leads, `etcdctl move-leader`");
    } else if (!state.disk_error().empty()) {
      add("disk_stalled", name_of(state), "fails /livez: " + state.disk_error(), "check the disk and the kernel log");
    }
    // Each of these has its own finding, and explains a lag.
    if (state.wal_stalled() || !state.disk_error().empty() || meets_other_lineage(state) || lacks_leader(state)) return;
    if (const uint64_t lag = lag_of(state); lag != 0) {
      add("lagging", name_of(state), "lags " + std::to_string(lag) + " entries behind", "check its disk, CPU and network");
    } else if (cannot_read(state)) {
      add("lagging", name_of(state), "fails /readyz: a linearizable read has not finished for a second",
          "check its disk, and its network path to the leader, including the MTU");
    }
  }

  void check_space(const MemberState& state) {
    const int64_t size = state.status().dbsize(), in_use = state.status().dbsizeinuse();
    const int64_t unused = in_use == 0 ? 0 : size - in_use;
    if (unused > kUnusedBytesMin && unused > size / 2) {
      add("fragmented", name_of(state), size_text(unused) + " of its " + size_text(size) + " on disk are unused",
          "`etcdctl defrag`, one member at a time");
    }
    if (lacks_inodes(state)) {
      add("disk_nearly_full", name_of(state),
          "its disk has fewer than " + std::to_string(kDiskFreeInodesMin) + " free inodes, and each new file needs one",
          "delete other files on that disk (`df -i`): see recovery.md#a-nearly-full-disk in the manual");
    } else if (lacks_bytes(state)) {
      add("disk_nearly_full", name_of(state),
          "its disk has only " + size_text(static_cast<int64_t>(state.disk_free_bytes())) + " free", kFreeDiskAdvice);
    }
  }

  void check_repairs(const std::string& name, bool is_learner, const browsepb::RepairState& repair) {
    const bool is_alone = report_.voters() <= 1 && !is_learner;
    if (!repair.store_damage().empty()) {
      add("damaged", name, "its store is damaged: " + repair.store_damage(),
          std::string(is_alone ? "" : "with --self-repair it repairs itself once a peer is sound; otherwise ") +
              "overwrite or delete the key that its log names, and compact; if the log names none, " +
              (is_alone ? "restore a backup, or run `etcdutl salvage`" : "replace the member") +
              ": see recovery.md#a-value-is-damaged in the manual");
    }
    if (!repair.log_damage().empty()) {
      add("damaged", name, "its log is damaged: " + repair.log_damage(),
          std::string("it may be unable to restart: save a snapshot, check its disk, and ") +
              (is_alone ? "restore that snapshot" : "replace the member"));
    }
    for (const browsepb::OldData& old : repair.old_data()) {
      add("old_data", name, "keeps " + size_text(static_cast<int64_t>(old.bytes())) + " of old data in " + old.path(),
          kOldDataAdvice);
    }
    if (repair.total() == 0 || repair.last_age_ms() / 1000 > kRepairShownDays * kSecondsPerDay) return;
    const std::string last = base::pluralize(repair.last_age_ms() / 60'000, "minute") + " ago from " + repair.last_source() +
                             " (" + base::pluralize(static_cast<int64_t>(repair.total()), "repair") +
                             " in all): " + repair.last_cause();
    if (repair.in_last_day() < kRepeatedRepairsMin && repair.last_source() == datadir::kOwnStoreSource) {
      add("repaired", name, "replaced a damaged file " + last, "read the kernel log for disk errors");
    } else if (repair.in_last_day() < kRepeatedRepairsMin) {
      add("repaired", name, "repaired its store " + last, "read the kernel log for disk errors");
    } else {
      add("repeated_repairs", name,
          "was repaired at least " + std::to_string(repair.in_last_day()) + " times in a day, last " + last,
          "its disk or memory is probably failing: check them, or move the member to another machine");
    }
  }

  void check_latency(const std::string& name, const browsepb::Latencies& latencies, int64_t slowdown, const std::string& what) {
    for (const SlowDiskRule& rule : kSlowDiskRules) {
      // Operations beyond a bucket's bound certainly took longer than it; nothing is assumed about those inside.
      const auto bucket = std::ranges::find_if(latencies.buckets(), [&](const browsepb::Latencies::Bucket& one) {
        return one.bound_us() >= rule.bound_us * slowdown;
      });
      if (bucket == latencies.buckets().end() || bucket->count() > latencies.count()) continue;
      const uint64_t slow = latencies.count() - bucket->count();
      if (slow < rule.count || slow * 100 < rule.percent * latencies.count()) continue;
      return add("slow_disk", name,
                 "slow disk: " + std::to_string(slow) + " of " + std::to_string(latencies.count()) + " " + what +
                     " took longer than " + std::to_string(bucket->bound_us() / 1000) + " ms",
                 "give it a faster disk, or a disk of its own (--wal-dir)");
    }
  }

  void check_process(const MemberState& state) {
    if (state.max_fds() > 0 && state.open_fds() * 100 / state.max_fds() > kFdPercentMax) {
      add("file_descriptors", name_of(state),
          "uses " + std::to_string(state.open_fds()) + " of " + std::to_string(state.max_fds()) + " file descriptors",
          "raise the limit (LimitNOFILE), or find the client that leaks connections");
    }
    if (state.audit_lines_dropped() > 0) {
      add("audit_incomplete", name_of(state),
          "its audit log is losing lines: " + std::to_string(state.audit_lines_dropped()) + " dropped since its start",
          "check the free space, permissions and speed of its --audit-log-outputs; its main log has the error");
    }
    if (state.memory_needed_bytes() > state.memory_limit_bytes()) {
      add("memory_limit", name_of(state),
          "its memory limit of " + std::to_string(state.memory_limit_bytes() >> 20) + " MiB is too small for its keys",
          "raise the limit to " + std::to_string(state.memory_needed_bytes() >> 20) +
              " MiB, or, if nothing is left to undo, delete keys and compact: see operations.md#memory in the manual");
    }
    if (const int64_t ahead = state.clock_ahead_ms(); std::abs(ahead) > kClockSkewMsMax) {
      add("clock_skew", name_of(state),
          "its clock is " + std::to_string((std::abs(ahead) + 500) / 1000) + (ahead > 0 ? " s ahead of " : " s behind ") +
              facts_.observer + "'s",
          "synchronize both clocks with NTP");
    }
  }

  void check_address(const AddressProblem& problem) {
    const std::string name = name_by_id(problem.member_id),
                      no_response = "does not answer at " + problem.url + ": " + problem.error;
    if (const std::optional<Observation> refused = check_handshake(name, problem.url, problem.cause)) {
      add(refused->check, refused->where, refused->what, refused->advice);
      if (problem.kind != AddressProblem::Kind::kPeer) return;
    }
    switch (problem.kind) {
      case AddressProblem::Kind::kAdvertised:
        if (is_split()) return;  // The members of a minority serve no clients.
        return add(
            "advertised_url", name, "runs, but from here it " + no_response,
            "expected behind NAT or a mapped port; clients that use the member list need a reachable --advertise-client-urls");
      case AddressProblem::Kind::kOtherMember:
        return add("wrong_address", name, "another member answers at " + problem.url,
                   "give it an --advertise-client-urls of its own");
      case AddressProblem::Kind::kEndpoint:
        if (is_split()) return;
        return add("wrong_address", name, no_response,
                   "correct --endpoints, or check the member's client port and certificate");
      case AddressProblem::Kind::kOtherCluster:
        return add("other_cluster", name, "a member of a different cluster answers at the endpoint " + problem.url,
                   "correct --endpoints; if it was meant to join this cluster, move its data directory away and add it "
                   "with `etcdctl member add`");
      case AddressProblem::Kind::kOtherLineage:
        return add("other_history", problem.url, problem.error, kLineagesAdvice);
      case AddressProblem::Kind::kPeer:
        return add("peer_link_down", name,
                   name_by_id(problem.dialer_id) + " cannot reach its peer URL " + problem.url + ": " + problem.error,
                   "check the firewall and the peer certificate, or correct the URL with `etcdctl member update`");
    }
  }

  const ClusterFacts& facts_;
  const std::vector<MemberState>& members_;
  uint64_t leader_ = 0, leader_term_ = 0;
  std::set<std::pair<uint64_t, std::string>> alarms_;         // member and type
  std::map<std::string, browsepb::OtherIncarnation> rivals_;  // by name
  std::set<const MemberState*> mismatched_;
  std::vector<browsepb::Finding> warnings_;  // follow the critical findings
  browsepb::HealthReport report_;
};

}  // namespace

browsepb::HealthReport assess_health(const ClusterFacts& facts) { return Assessment(facts).run(); }

int64_t revision_to_compare(const std::vector<MemberState>& members) {
  if (std::ranges::count_if(members, &MemberState::has_status) < 2) return 0;
  const uint64_t newest = newest_index_of(members);
  int64_t revision = 0;
  for (const MemberState& state : members) {
    const int64_t own = state.status().header().revision();
    if (own > 0 && applied_index_of(state) + kLagEntriesMax >= newest && (revision == 0 || own < revision)) revision = own;
  }
  return revision;
}

int64_t clock_ahead_ms(int64_t remote_ms, int64_t sent_ms, int64_t received_ms) {
  return remote_ms > received_ms ? remote_ms - received_ms : std::min<int64_t>(remote_ms - sent_ms, 0);
}

MemberState::ErrorCause error_cause(const base::Status& error) {
  if (error.cause() == base::Cause::kOutdatedCertificate) return MemberState::OUTDATED_CERTIFICATE;
  return error.cause() == base::Cause::kRevokedCertificate ? MemberState::REVOKED_CERTIFICATE : MemberState::OTHER;
}

}  // namespace member
