#include "datadir/auto_start/decision.h"

#include <absl/strings/str_join.h>

#include <algorithm>
#include <tuple>

#include "base/bytes.h"
#include "raft/raft.h"

namespace datadir::auto_start {
namespace {

using Action = Decision::Action;
using State = Report::State;
using Contacts = std::vector<Contact>;
using Responders = std::vector<const Contact*>;  // each has a report

Decision act(Action action, std::string reason = "", std::string_view remedy = "") {
  Decision out;
  out.action = action;
  out.reason = std::move(reason);
  out.remedy = remedy;
  return out;
}

Decision wait_for(std::string reason, std::string_view remedy) { return act(Action::kWait, std::move(reason), remedy); }

Decision exclude(VolumeState volume, std::string reason) {
  Decision out = act(Action::kExclude, std::move(reason));
  out.volume = volume;
  return out;
}

Decision yield_to_running_cluster(const std::string& reason) {
  return exclude(VolumeState::kSuperseded, "this data directory is superseded, or a running cluster is: " + reason);
}

std::string label(const Contact& contact) {
  return contact.founder_name.empty() ? contact.urls.front() : contact.founder_name + " (" + contact.urls.front() + ")";
}

std::string member_text(base::NodeId id) { return "member " + base::hex(id.value()); }

// The contacts, other than this process, whose report satisfies `predicate`.
template <class Predicate>
Responders responders_where(const LocalState& local, const Contacts& contacts, Predicate predicate) {
  Responders out;
  for (const Contact& contact : contacts) {
    if (contact.answer.ok() && contact.answer->id != local.id && predicate(*contact.answer)) out.push_back(&contact);
  }
  return out;
}

bool is_running(const Report& report) { return report.state == State::kRunning || report.state == State::kPlain; }

bool has_our_token(const LocalState& local, const Report& report) {
  return report.state == State::kPlain || report.token_digest == local.token_digest;
}

// Its log goes beyond the founders' entries. A member that does not say is taken to have such a log.
bool has_begun(const Report& report) { return report.last_term != base::Term(1); }

const cluster::Member* find_member(const Report& report, base::NodeId id) {
  const auto found = std::ranges::find(report.members, id, &cluster::Member::id);
  return found == report.members.end() ? nullptr : &*found;
}

bool lists_address(const Report& report, const LocalState& local) {
  return std::ranges::any_of(report.members, [&](const auto& member) { return share_url(member.peer_urls, local.peer_urls); });
}

bool is_peer_in_log(const LocalState& local, const Contact& contact) {
  return std::ranges::any_of(local.peers, [&](const auto& peer) { return share_url(peer.peer_urls, contact.urls); });
}

bool any_has_removed(const Responders& responders, base::NodeId id) {
  return std::ranges::any_of(responders, [id](const Contact* contact) { return contact->answer->removed.contains(id); });
}

// A member publishes its client URLs through the log each time it starts.
bool any_has_seen_running(const Responders& responders, base::NodeId id) {
  return std::ranges::any_of(responders, [id](const Contact* contact) {
    const cluster::Member* member = find_member(*contact->answer, id);
    return member != nullptr && !member->client_urls.empty();
  });
}

// --- a member with a log ---

// A copy of a data directory has the id of the original. If both ran, that id would vote and acknowledge entries twice.
std::optional<Decision> avoid_duplicate_id(const LocalState& local, const Contacts& contacts) {
  std::optional<Decision> out;
  for (const Contact& contact : contacts) {
    if (!contact.answer.ok() || contact.answer->id != local.id) continue;
    // Each copy of a restored directory draws a cluster id of its own.
    if (contact.answer->cluster_id != local.cluster_id && local.restored_voters.empty()) continue;
    const std::string reason = label(contact) + " has a copy of the data directory of " + member_text(local.id);
    if (contact.answer->state == State::kRunning) return exclude(VolumeState::kDamaged, reason + ", and is running");
    if (contact.answer->name != local.name) out = wait_for(reason, "stop one of the two, and move its data directory away");
  }
  return out;
}

// A log can look sound although it lacks entries that it has acknowledged: the volume was rolled back, or its last records were
// damaged. Only a leader of a later term may have truncated them, so an earlier leader's report proves nothing.
bool has_lost_entries(const LocalState& local, const Responders& same_cluster) {
  return std::ranges::any_of(same_cluster, [&](const Contact* contact) {
    const Report& report = *contact->answer;
    const auto stored = report.acknowledged.find(local.id);
    return report.term >= local.term && stored != report.acknowledged.end() && stored->second > local.last_index;
  });
}

// A flag that was left in place would split the cluster at this member's next start, and the others would drop their writes.
Decision decide_forced(const LocalState& local, const Contacts& contacts) {
  const Responders running = responders_where(local, contacts, is_running);
  for (const Contact* contact : running) {
    const Report& report = *contact->answer;
    size_t voters = 0, present = 0;
    for (const cluster::Member& member : report.members) {
      if (member.is_learner) continue;
      ++voters;
      const auto is_member = [&](const Contact* other) {
        const bool is_plain = other->answer->state == State::kPlain;
        return other->answer->cluster_id == report.cluster_id &&
               (is_plain ? share_url(other->urls, member.peer_urls) : other->answer->id == member.id);
      };
      if (std::ranges::any_of(running, is_member)) ++present;
    }
    if (2 * present <= voters) continue;
    return act(Action::kFail, "a quorum of cluster " + base::hex(report.cluster_id) + " is running, including " +
                                  label(*contact) + "; start without --force-new-cluster, or stop those members first");
  }
  const Responders survivors = responders_where(
      local, contacts, [&](const Report& r) { return local.volume == VolumeState::kLog && r.cluster_id == local.cluster_id; });
  for (const Contact* contact : survivors) {
    const Report& report = *contact->answer;
    if (std::tie(report.last_term, report.last_index) <= std::tie(local.last_term, local.last_index)) continue;
    return act(Action::kFail, label(*contact) +
                                  " has a longer log, whose last writes would be lost; start without "
                                  "--force-new-cluster and force that member instead, or stop it first");
  }
  for (const Contact* contact : survivors) {
    if (contact->answer->state != State::kHasData) continue;
    return wait_for("waiting for " + label(*contact) + " to start, because it may complete a quorum",
                    "see that member's log, or stop it; force only one member");
  }
  return act(Action::kRun);
}

// Whether a restore of this member's cluster could be at that address.
bool may_be_incarnation(const LocalState& local, const Contact& contact) {
  if (!contact.answer.ok() || contact.answer->token_digest != local.token_digest) return false;
  const Report& report = *contact.answer;
  if (is_restored_alone(report) && report.proposed_cluster_id == local.cluster_id) return false;  // It waits for us.
  // A restored or forced log names only the members that have joined since, but the next restore may be on any founder.
  const bool may_follow_us = !contact.founder_name.empty() && local.term >= raft::kRestoredTermMin;
  return may_follow_us || is_peer_in_log(local, contact);
}

bool has_leader(const Contact* contact) { return contact->answer->leader != base::kNoNode; }

bool has_running(const Responders& responders) {
  return std::ranges::any_of(responders, [](const Contact* contact) { return is_running(*contact->answer); });
}

// The contacts that may keep this member from starting if they belong to another incarnation.
Responders contenders(const LocalState& local, const Contacts& contacts, const Responders& same_cluster) {
  const bool has_running_peer = has_running(same_cluster);
  Responders out;
  for (const Contact& contact : contacts) {
    // An incarnation that has not started yet gives way to a running cluster.
    if (!contact.answer.ok() || (has_running_peer && !is_running(*contact.answer))) continue;
    // An outdated --initial-cluster must not keep a member from its running cluster.
    if (has_running_peer && !is_peer_in_log(local, contact)) continue;
    // This log may not know yet that the address was given up.
    const auto has_left = [&](const cluster::Member& peer) {
      return share_url(peer.peer_urls, contact.urls) && any_has_removed(same_cluster, peer.id);
    };
    if (contact.answer->cluster_id != local.cluster_id && std::ranges::any_of(local.peers, has_left)) continue;
    out.push_back(&contact);
  }
  return out;
}

// Nothing orders two siblings, so a start never disturbs one that serves, and waits for the operator if either could serve:
//
//   the sibling            no member of our cluster runs     one runs, without a leader     one has a leader
//   has a leader           excluded                          waits                          starts
//   runs without one       waits                             starts                         starts
//   starts with a quorum   waits                             starts                         starts
//
// The exclusion keeps this log from taking over while the sibling restarts. A log that has never run is not excluded, because
// an operator may restore first, and stop the other cluster afterwards.
std::optional<Decision> avoid_sibling(const LocalState& local, const Contacts& contacts, const Responders& same_cluster) {
  if (std::ranges::any_of(same_cluster, has_leader)) return std::nullopt;
  const bool has_running_peer = has_running(same_cluster);
  std::optional<Decision> out;
  for (const Contact* contact : contenders(local, contacts, same_cluster)) {
    const std::optional<std::string> reason = find_sibling(local, *contact);
    if (!reason) continue;
    const Report& report = *contact->answer;
    if (has_leader(contact) && !has_running_peer && local.lineage.has_begun()) {
      return yield_to_running_cluster(*reason);
    }
    const size_t present =
        responders_where(local, contacts, [&](const Report& r) { return r.cluster_id == report.cluster_id; }).size();
    const bool could_serve = is_running(report) || 2 * present > report.members.size();
    // Members that were restored together start only as a quorum, which the operator has just chosen.
    if (has_leader(contact) || (could_serve && !has_running_peer && local.restored_voters.empty())) {
      out = wait_for(*reason, kSiblingRemedy);
    }
  }
  return out;
}

std::optional<Decision> avoid_other_incarnation(const LocalState& local, const Contacts& contacts,
                                                const Responders& same_cluster) {
  std::optional<Decision> undecided;
  for (const Contact* contact : contenders(local, contacts, same_cluster)) {
    std::optional<std::string> reason = find_later_incarnation(local, *contact);
    if (!reason) continue;
    if (!is_restored_alone(*contact->answer) || is_peer_in_log(local, *contact)) {
      return exclude(VolumeState::kSuperseded, std::move(*reason));
    }
    // It gives way once it sees this member (outranks_unstarted_restore), unless it has already decided to run.
    undecided = wait_for("waiting for " + label(*contact) + ", which was restored, to give way", "see that member's log");
  }
  return undecided ? undecided : avoid_sibling(local, contacts, same_cluster);
}

// Members that were restored together agree on a cluster id before they run (incarnation.h).
Decision decide_restored(const LocalState& local, const Contacts& contacts, const Responders& same_cluster) {
  if (const std::optional<uint64_t> cluster_id = find_restored_cluster(local, false, contacts)) {
    Decision out = act(Action::kRename);
    out.cluster_id = *cluster_id;
    return out;
  }
  if (std::optional<Decision> other = avoid_other_incarnation(local, contacts, same_cluster)) return std::move(*other);
  const size_t present = same_cluster.size() + 1, voters = local.restored_voters.size();
  if (2 * present > voters) return act(Action::kRunFirst);
  return wait_for("waiting for a quorum of the restored members: " + std::to_string(present) + " of " + std::to_string(voters) +
                      " are here",
                  "restore the same snapshot on the other members, with the same --initial-cluster and token, and start them; "
                  "or, to join a cluster that runs already, move this data directory away");
}

// Whether `report` is of a restored or forced cluster that can take writes without this address. Our restore may lack those
// writes, and nothing shows that it is meant to replace that cluster. The answer is the same while that cluster restarts.
bool outranks_unstarted_restore(const LocalState& local, const Report& report) {
  const Lineage& other = report.lineage;
  if ((report.state != State::kRunning && !other.has_begun()) || lists_address(report, local)) return false;
  const bool is_alone = std::ranges::all_of(report.members, [&](const auto& member) { return member.id == report.id; });
  const bool is_kin = are_related(other, local.lineage) || have_same_source(other, local.lineage);
  return other.source != 0 ? is_alone || is_kin : other.chain.size() > 1 && is_kin;
}

// A cluster that began after this restore was made may be down now, so that only the backup shows it. A backup that cannot be
// read does not delay the recovery.
std::optional<Decision> avoid_outdated_restore(const LocalState& local) {
  if (!local.replaced_clusters) return std::nullopt;
  if (!local.backup) return act(Action::kReadBackup);
  if (!local.backup->ok()) return std::nullopt;
  for (const BackedUpCluster& cluster : **local.backup) {
    // The backup's disk may not have been mounted during the restore. The chain still names the snapshot's own clusters.
    const bool is_replaced = std::ranges::count(*local.replaced_clusters, cluster.id) > 0 ||
                             std::ranges::count(local.lineage.chain, cluster.incarnation) > 0;
    if (is_replaced || !cluster.may_be_restored_here) continue;
    Decision out = wait_for("this restore is outdated: the backup shows that cluster " + base::hex(cluster.id) +
                                " has begun since, and it may have writes that this restore lacks",
                            "start the members of that cluster; if their data is lost or unwanted, run 'etcdutl restore' on "
                            "this member again");
    out.cluster_id = cluster.id;
    return out;
  }
  return std::nullopt;
}

// Operators are used to restoring on every member. That gives several clusters of one, of which only the one with the lowest
// name may run. It waits until the others say that they will join it. nullopt: this member may run.
std::optional<Decision> avoid_second_restored_cluster(const LocalState& local, const Contacts& contacts) {
  const auto other_state = [](const Contact& contact) {
    return wait_for(label(contact) + " was restored too, and not from the same state",
                    "keep one of the restores: stop the other members, move their data directories away, and start them");
  };
  const auto has_our_source = [&](const Report& r) { return have_same_source(r.lineage, local.lineage); };
  const Contact *first = nullptr, *undecided = nullptr, *differing = nullptr;
  bool all_answered = true;
  for (const Contact& contact : contacts) {
    if (share_url(contact.urls, local.peer_urls)) continue;
    all_answered = all_answered && contact.answer.ok();
    const std::optional<Report>& last = contact.last_report;
    if (!contact.answer.ok() && last && last->id != local.id && last->token_digest == local.token_digest &&
        (is_restored_alone(*last) || outranks_unstarted_restore(local, *last))) {
      return wait_for("no answer from " + label(contact) + ", which was restored too and may be starting",
                      "start that member; if it is gone for good, restart this one");
    }
    if (!contact.answer.ok() || contact.answer->token_digest != local.token_digest) continue;
    const Report& report = *contact.answer;
    if (report.state == State::kRunning && has_our_source(report) && !lists_address(report, local)) {
      return exclude(VolumeState::kDamaged, label(contact) + " runs a cluster that was restored from the same state");
    }
    if (outranks_unstarted_restore(local, report)) {
      // If this log only waited, it would take over, without the other's writes, once both are restarted.
      if (has_leader(&contact)) return yield_to_running_cluster(other_state(contact).reason);
      Decision out = wait_for("waiting for " + label(contact) + ", which may have writes that this restore lacks, to serve",
                              "see that member's log; to use this restore instead, move the data directories of that cluster "
                              "away, and restart its members");
      out.cluster_id = report.cluster_id;
      return out;
    }
    if (report.id == local.id || !is_restored_alone(report)) continue;
    if (!has_our_source(report)) differing = &contact;
    if (report.name < (first != nullptr ? first->answer->name : local.name)) first = &contact;
    if (report.proposed_cluster_id != local.cluster_id) undecided = &contact;
  }
  if (std::optional<Decision> outdated = avoid_outdated_restore(local)) return outdated;
  if (differing != nullptr) return other_state(*differing);
  if (first != nullptr) {
    Decision out = wait_for("waiting for " + label(*first) + ", which was restored from the same state, to start", "");
    out.cluster_id = first->answer->cluster_id;
    return out;
  }
  if (undecided != nullptr) return wait_for("waiting for " + label(*undecided) + " to agree to join", "see that member's log");
  if (all_answered || local.has_listened) return std::nullopt;
  return wait_for("listening for other restored members", "");
}

// The same rule for siblings that have started because they could not reach each other: a cluster of one gives way to a larger
// one, or to the lower name. A cluster that has grown never gives way, so the two cannot both stop. One that was restored from
// another state gives way only to a sibling that takes writes.
bool gives_way_to_sibling(const LocalState& local, const Report& report) {
  const bool is_alone = std::ranges::all_of(local.peers, [&](const cluster::Member& peer) { return peer.id == local.id; });
  const bool both_serve = local.lineage.has_begun() && report.leader != base::kNoNode;
  return is_alone && report.state == State::kRunning && (both_serve || have_same_source(report.lineage, local.lineage)) &&
         are_siblings(report.lineage, local.lineage) && !lists_address(report, local) &&
         (report.members.size() > 1 || report.name < local.name);
}

// Whether a member that dials one of `urls` speaks a protocol that this member expects. A proxy may terminate TLS, and the
// advertised URLs may be outdated, so either flag counts.
bool has_our_scheme(const LocalState& local, const std::vector<std::string>& urls) {
  return std::ranges::any_of(urls, [&](const std::string& url) {
    const auto is_alike = [scheme = url.substr(0, url.find(':') + 1)](const std::string& own) {
      return own.starts_with(scheme);
    };
    return std::ranges::any_of(local.peer_urls, is_alike) || std::ranges::any_of(local.listen_peer_urls, is_alike);
  });
}

// Flags do not change the URLs in the membership. With peer TLS turned on or off, no member could connect to this one. Waiting
// stops a rolling update at its first member. The others may know of a `member update` that this log lacks.
Decision run_if_reachable(const LocalState& local, const Responders& same_cluster) {
  const bool was_updated = std::ranges::any_of(same_cluster, [&](const Contact* contact) {
    const cluster::Member* entry = find_member(*contact->answer, local.id);
    return entry != nullptr && has_our_scheme(local, entry->peer_urls);
  });
  if (local.known_peer_urls.empty() || has_our_scheme(local, local.known_peer_urls) || was_updated) return act(Action::kRun);
  const std::string configured = absl::StrJoin(local.peer_urls, ",");
  return act(
      local.peers.empty() ? Action::kRun : Action::kWait,
      "the scheme of the peer URLs has changed: the cluster knows this member as " + local.known_peer_urls.front() +
          ", but it is configured as " + configured,
      "restart it with its former peer URLs and TLS settings (in the Helm chart, undo the change of tls.peer); or, while "
      "the cluster has a quorum and all members have peer certificates, run 'etcdctl member update " +
          base::hex(local.id.value()) + " --peer-urls " + configured + "'");
}

Decision decide_restart(const LocalState& local, const Contacts& contacts) {
  if (std::optional<Decision> duplicate = avoid_duplicate_id(local, contacts)) return std::move(*duplicate);
  const Responders same_cluster =
      responders_where(local, contacts, [&](const Report& r) { return r.cluster_id == local.cluster_id; });
  const bool cluster_has_begun = std::ranges::any_of(same_cluster, [](const Contact* c) { return has_begun(*c->answer); });
  if (local.restored_voters.size() > 1 && !cluster_has_begun) return decide_restored(local, contacts, same_cluster);
  if (local.is_restored_alone) {
    if (std::optional<Decision> other = avoid_second_restored_cluster(local, contacts)) return std::move(*other);
  }
  if (any_has_removed(same_cluster, local.id)) {
    return exclude(VolumeState::kRemoved, member_text(local.id) + " was removed from the cluster");
  }
  if (std::optional<Decision> other = avoid_other_incarnation(local, contacts, same_cluster)) return std::move(*other);
  if (local.log_is_empty && any_has_seen_running(same_cluster, local.id)) {
    return exclude(VolumeState::kDamaged, member_text(local.id) + " has run before, but its log is empty");
  }
  if (has_lost_entries(local, same_cluster)) {
    return exclude(VolumeState::kDamaged, "the log of " + member_text(local.id) + " lacks entries that it has acknowledged");
  }
  const Responders rivals = responders_where(
      local, contacts, [&](const Report& report) { return is_running(report) && lists_address(report, local); });
  if (same_cluster.empty() && !rivals.empty()) {
    return wait_for("the data directory belongs to cluster " + base::hex(local.cluster_id) + ", but " + label(*rivals[0]) +
                        " runs cluster " + base::hex(rivals[0]->answer->cluster_id) + " with a member at this address",
                    "stop the other cluster to use this data, or move this data directory away to join that cluster");
  }
  return run_if_reachable(local, same_cluster);
}

// --- joining ---

// Whether the list is still the one that the cluster was founded with. The cluster id is a hash of the founders' ids.
bool lists_the_founders(const LocalState& local, const Report& report) {
  std::vector<base::NodeId> ids;
  for (const cluster::Member& member : report.members) {
    const auto founder = local.founders.find(member.name);
    if (member.is_learner || founder == local.founders.end() || net::texts(founder->second) != member.peer_urls) return false;
    ids.push_back(member.id);
  }
  return cluster::cluster_id(ids) == report.cluster_id;
}

// A founder that is late writes the same first entries as the others, so that it does not depend on the one that answered.
Decision bootstrap_as(const LocalState& local, const Report& report, base::NodeId id) {
  Decision out = act(Action::kBootstrap);
  out.bootstrap.self = id;
  out.bootstrap.cluster_id = report.cluster_id;
  if (lists_the_founders(local, report)) {
    out.bootstrap.founders = report.members;
    for (cluster::Member& founder : out.bootstrap.founders) founder.client_urls.clear();
  } else {
    out.bootstrap.existing = report.members;
  }
  return out;
}

// An outdated list may show a member as unstarted although it has since voted. So the list must be the leader's, or every
// started voter must have answered.
bool is_up_to_date(const Report& report, const Responders& running) {
  if (report.state == State::kRunning && report.leader == report.id) return true;
  return std::ranges::all_of(report.members, [&](const cluster::Member& member) {
    const auto is_member = [&](const Contact* contact) { return share_url(contact->urls, member.peer_urls); };
    return member.is_learner || member.name.empty() || std::ranges::any_of(running, is_member);
  });
}

// The entry that `etcdctl member add` has made for this member, if it has never been started. Only such entries lack a name.
std::optional<Decision> claim_added_member(const LocalState& local, const Responders& running) {
  std::optional<Decision> out;
  for (const Contact* contact : running) {
    for (const cluster::Member& member : contact->answer->members) {
      if (!member.name.empty() || !std::ranges::is_permutation(member.peer_urls, local.peer_urls)) continue;
      if (any_has_seen_running(running, member.id) || any_has_removed(running, member.id)) continue;
      if (is_up_to_date(*contact->answer, running)) return bootstrap_as(local, *contact->answer, member.id);
      out = wait_for("waiting for the leader, or all voters, to confirm that " + member_text(member.id) + " has never run",
                     "start the other members");
    }
  }
  return out;
}

std::string missing_voters(const Report& report, const Responders& running) {
  std::string out;
  for (const cluster::Member& member : report.members) {
    const auto is_member = [&](const Contact* contact) { return contact->answer->id == member.id; };
    if (member.is_learner || std::ranges::any_of(running, is_member)) continue;
    out += (out.empty() ? "; missing voters: " : ", ") + (member.name.empty() ? member.peer_urls.front() : member.name);
  }
  return out;
}

Decision request_join(const Responders& running) {
  const Contact *with_auto = nullptr, *best = nullptr;
  for (const Contact* contact : running) {
    const Report& report = *contact->answer;
    if (report.state != State::kRunning) continue;
    with_auto = contact;
    if (report.leader == report.id || (best == nullptr && report.leader != base::kNoNode)) best = contact;
  }
  const std::string cluster = "cluster " + base::hex(running[0]->answer->cluster_id);
  if (with_auto == nullptr) {
    return wait_for(cluster + " exists, but none of its members that answer runs with --initial-cluster-state auto",
                    "run 'etcdctl member remove' for this member's old entry, if there is one, and 'etcdctl member add'; "
                    "this member then joins by itself");
  }
  if (best == nullptr) {
    return wait_for("waiting for a quorum: " + cluster + " has no leader" + missing_voters(*with_auto->answer, running),
                    kQuorumRemedy);
  }
  Decision out = act(Action::kRequestJoin);
  out.cluster_id = best->answer->cluster_id;
  out.urls = best->urls;
  return out;
}

// Set if the member was removed and may not join again by itself.
std::optional<Decision> stay_removed(const LocalState& local) {
  if (local.volume != VolumeState::kRemoved) return std::nullopt;
  if (!local.rejoins_after_removal) {
    return wait_for("this member was removed from the cluster, and --rejoin-after-removal is false",
                    "stop it; or, to let it join again, move its data directory away and restart it");
  }
  if (local.founders.contains(local.name)) return std::nullopt;
  return wait_for("this member was removed from the cluster, and --initial-cluster does not list it",
                  "stop it; or, to let it join again, add it to --initial-cluster or move its data directory away");
}

Decision decide_join(const LocalState& local, const Responders& running) {
  const uint64_t cluster_id = local.volume == VolumeState::kRemoved ? local.cluster_id : running[0]->answer->cluster_id;
  for (const Contact* contact : running) {
    if (contact->answer->cluster_id == cluster_id) continue;
    return wait_for("found two clusters: " + base::hex(cluster_id) + ", and " + base::hex(contact->answer->cluster_id) +
                        " at " + label(*contact),
                    "stop the members of the wrong cluster, or correct --initial-cluster");
  }
  if (local.volume == VolumeState::kDamaged && are_unrelated(local.lineage, running[0]->answer->lineage)) {
    return wait_for("the data directory belongs to another history than the cluster of " + label(*running[0]),
                    "correct --initial-cluster, or move this data directory away to join that cluster");
  }
  if (any_has_removed(running, local.id) || any_has_seen_running(running, local.id)) {
    return act(Action::kNewId, "the id of " + member_text(local.id) + " has been used");
  }
  for (const Contact* contact : running) {
    if (find_member(*contact->answer, local.id) != nullptr) return bootstrap_as(local, *contact->answer, local.id);
  }
  if (std::optional<Decision> added = claim_added_member(local, running)) return std::move(*added);
  if (std::optional<Decision> wait = stay_removed(local)) return std::move(*wait);
  return request_join(running);
}

// --- founding ---

// Why `contact` forbids founding. An error or a timeout does, because a member with data may be behind it.
std::optional<Decision> founding_blocker(const LocalState& local, const Contact& contact) {
  const bool is_own_address = contact.founder_name == local.name;
  if (!contact.answer.ok()) {
    if (is_own_address && contact.urls == local.peer_urls) return std::nullopt;
    const std::string reason = "no answer from " + label(contact) + ": " + std::string(contact.answer.status().text());
    if (contact.founder_name.empty()) {
      return wait_for(reason,
                      "a cluster has used that address; start the member there, or, if that cluster is gone for good, "
                      "restart this member without the file " +
                          std::string(kSeenClusterFile) + " in its data directory");
    }
    return wait_for(reason,
                    "start that member, and check its address, its certificate and the network; if it closes the connection, "
                    "this member's certificate may be revoked; a cluster is founded only when every member has answered that "
                    "it is empty");
  }
  const Report& report = *contact.answer;
  if (report.state != State::kEmpty) {
    return wait_for("waiting for a quorum: " + label(contact) + " has data, but is not running as a member",
                    "see that member's log; " + std::string(kQuorumRemedy));
  }
  if (contact.founder_name.empty()) return std::nullopt;
  if (report.name != contact.founder_name || is_own_address != (report.id == local.id)) {
    return wait_for("the address of " + label(contact) + " is answered by " + member_text(report.id) + " named " + report.name,
                    "give each member its own name, peer URL and data directory");
  }
  if (report.token_digest != local.token_digest || report.founders_digest != founders_digest(local.founders)) {
    return wait_for(label(contact) + " has a different --initial-cluster or --initial-cluster-token",
                    "start all founders with the same values");
  }
  return std::nullopt;
}

Decision decide_founding(const LocalState& local, const Contacts& contacts) {
  Bootstrap bootstrap;
  bootstrap.self = local.id;
  std::vector<base::NodeId> ids;
  for (const Contact& contact : contacts) {
    if (std::optional<Decision> wait = founding_blocker(local, contact)) return std::move(*wait);
    if (contact.founder_name.empty()) continue;
    cluster::Member founder;
    founder.id = contact.answer.ok() ? contact.answer->id : local.id;
    founder.name = contact.founder_name;
    founder.peer_urls = contact.urls;
    ids.push_back(founder.id);
    bootstrap.founders.push_back(std::move(founder));
  }
  std::ranges::sort(bootstrap.founders, {}, &cluster::Member::id);
  if (std::ranges::adjacent_find(bootstrap.founders, {}, &cluster::Member::id) != bootstrap.founders.end()) {
    return wait_for("two founders have the same id", "do not copy one member's data directory to another");
  }
  if (!local.has_listened) return wait_for("listening for members of an existing cluster", "");
  if (!local.backup) return act(Action::kReadBackup);
  if (const BackupListing& backup = *local.backup; !backup.ok() || !backup->empty()) {
    return wait_for(
        "all founders are empty, but the backup " + (backup.ok() ? "holds cluster " + base::hex(backup->front().id)
                                                                 : "cannot be read: " + std::string(backup.status().text())),
        "restore the backup with 'etcdutl restore' on one member, or make it readable; to found an empty cluster instead, "
        "set another --backup-url");
  }
  bootstrap.cluster_id = cluster::cluster_id(ids);
  for (const Contact& contact : contacts) {
    if (contact.founder_name.empty() || contact.founder_name == local.name) continue;
    if (contact.answer->proposed_cluster_id == bootstrap.cluster_id) continue;
    Decision out = wait_for("waiting for " + label(contact) + " to agree to found the cluster", "see that member's log");
    out.cluster_id = bootstrap.cluster_id;
    return out;
  }
  Decision out = act(Action::kBootstrap);
  out.bootstrap = std::move(bootstrap);
  return out;
}

// No running member has answered, and this member may not found a cluster.
Decision wait_for_cluster(const LocalState& local, const Contacts& contacts) {
  const bool is_alone = std::ranges::all_of(contacts, [&](const Contact& contact) { return contact.urls == local.peer_urls; });
  if (local.volume == VolumeState::kDamaged && is_alone && local.has_listened) return act(Action::kFail, local.damage);
  if (std::optional<Decision> wait = stay_removed(local)) return std::move(*wait);
  const std::string why = local.volume == VolumeState::kDamaged   ? local.damage
                          : local.volume == VolumeState::kRemoved ? "this member was removed from its cluster"
                                                                  : "--initial-cluster does not list it as a founder";
  return wait_for("waiting for a quorum: no running member answers, and this member can only join: " + why, kQuorumRemedy);
}

}  // namespace

bool is_restored_alone(const Report& report) {
  return report.state == State::kHasData && report.lineage.is_pending && report.members.empty();
}

// With another cluster id, the lineages show the order. Terms do not: those of restores come from the clocks of their hosts.
// With the same cluster id: a member that has applied an entry of a later term than ours has applied our addition too, unless
// its history is another one.
std::optional<std::string> find_later_incarnation(const LocalState& local, const Contact& contact) {
  if (!may_be_incarnation(local, contact)) return std::nullopt;
  const Report& report = *contact.answer;
  const cluster::Member* const entry = find_member(report, local.id);
  // That cluster may be waiting for this very log. And Go's etcdutl leaves no term that could show the order.
  const bool may_await_us = entry != nullptr && entry->client_urls.empty();
  if (!local.restored_voters.empty() && (may_await_us || local.term < raft::kRestoredTermMin)) return std::nullopt;
  const bool knows_us = entry != nullptr || report.removed.contains(local.id);
  // A founding does not give way to a restored volume that has no leader and needs this address for a quorum.
  const bool have_both_run = local.term >= raft::kRestoredTermMin && report.lineage.has_begun();
  const bool is_viable = have_both_run || report.leader != base::kNoNode || !lists_address(report, local);
  if (report.cluster_id != local.cluster_id && gives_way_to_sibling(local, report)) {
    return "this data directory is superseded: " + label(contact) + " runs cluster " + base::hex(report.cluster_id) +
           ", another restore of the same history; only one may take writes, and those that this member took are only here";
  }
  const bool is_later = report.cluster_id == local.cluster_id
                            ? report.applied_term > local.term && !knows_us && !are_unrelated(report.lineage, local.lineage)
                            : is_viable && descends_from(report.lineage, local.lineage);
  if (!is_later) return std::nullopt;
  return "this data directory is superseded: " + label(contact) + " belongs to cluster " + base::hex(report.cluster_id) +
         ", which was restored or forced without " + member_text(local.id);
}

std::optional<std::string> find_sibling(const LocalState& local, const Contact& contact) {
  if (!may_be_incarnation(local, contact)) return std::nullopt;
  const Report& report = *contact.answer;
  if (report.cluster_id == local.cluster_id || !are_siblings(report.lineage, local.lineage)) return std::nullopt;
  // It was restored with us, and one of the two may still take the other's cluster id.
  const cluster::Member* const entry = find_member(report, local.id);
  const bool may_await_us = entry != nullptr && !local.restored_voters.empty() && entry->client_urls.empty();
  if (may_await_us || (entry != nullptr && report.lineage.is_pending)) return std::nullopt;
  // It waits for us (avoid_second_restored_cluster).
  if (is_restored_alone(report) && have_same_source(report.lineage, local.lineage) && !is_peer_in_log(local, contact)) {
    return std::nullopt;
  }
  return label(contact) + " belongs to cluster " + base::hex(report.cluster_id) + ", another restore or forced start of the " +
         "history of cluster " + base::hex(local.cluster_id) + ", and nothing shows which is the later one";
}

std::optional<std::string> find_serving_relative(const LocalState& local, const Contact& contact) {
  if (std::optional<std::string> sibling = find_sibling(local, contact)) return sibling;
  if (!may_be_incarnation(local, contact) || !has_leader(&contact)) return std::nullopt;
  const Report& report = *contact.answer;
  const bool is_later = descends_from(report.lineage, local.lineage);
  if (report.cluster_id == local.cluster_id || (!is_later && !descends_from(local.lineage, report.lineage)))
    return std::nullopt;
  return label(contact) + " belongs to cluster " + base::hex(report.cluster_id) + (is_later ? ", a later" : ", an earlier") +
         " incarnation of cluster " + base::hex(local.cluster_id);
}

// All members rank the ids alike, so they converge. A cluster in which this member id has run is from an earlier restore.
std::optional<uint64_t> find_restored_cluster(const LocalState& local, bool runs, const std::vector<Contact>& contacts) {
  using Rank = std::tuple<bool, bool, uint64_t>;  // has begun; runs; the id
  Rank best{false, runs, local.cluster_id};
  const Responders others = responders_where(local, contacts, [&](const Report& r) { return has_our_token(local, r); });
  for (const Contact* contact : others) {
    const Report& report = *contact->answer;
    const Responders its_cluster =
        responders_where(local, contacts, [&](const Report& r) { return r.cluster_id == report.cluster_id; });
    const bool is_sibling = is_running(report) ? find_member(report, local.id) != nullptr
                                               : !has_begun(report) && report.last_index == local.last_index &&
                                                     std::ranges::count(local.restored_voters, report.id) > 0;
    if (!is_sibling || any_has_seen_running(its_cluster, local.id)) continue;
    best = std::max(best, Rank{has_begun(report), is_running(report), report.cluster_id});
  }
  return std::get<uint64_t>(best) == local.cluster_id ? std::nullopt : std::optional(std::get<uint64_t>(best));
}

Decision decide(const LocalState& local, const std::vector<Contact>& contacts) {
  if (local.is_forced) return decide_forced(local, contacts);
  if (local.volume == VolumeState::kLog) return decide_restart(local, contacts);
  if (local.volume == VolumeState::kSuperseded) {
    return wait_for(local.damage,
                    "writes that the other cluster lacks may be only here, so keep this data; "
                    "to join that cluster, move this data directory away, with the files of a separate --wal-dir, and "
                    "restart; to go back to this data instead, stop that cluster, and restart the old members without the "
                    "file member/EXCLUDED");
  }
  const Responders running =
      responders_where(local, contacts, [&](const Report& r) { return is_running(r) && has_our_token(local, r); });
  if (!running.empty()) return decide_join(local, running);
  if (const Responders foreign = responders_where(local, contacts, is_running); !foreign.empty()) {
    return wait_for(label(*foreign[0]) + " belongs to another cluster, " + base::hex(foreign[0]->answer->cluster_id) +
                        ", with a different --initial-cluster-token",
                    "correct --initial-cluster or --initial-cluster-token, or stop that cluster");
  }
  const bool may_found = local.volume == VolumeState::kEmpty && local.founders.contains(local.name);
  return may_found ? decide_founding(local, contacts) : wait_for_cluster(local, contacts);
}

}  // namespace datadir::auto_start
