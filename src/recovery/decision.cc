#include "recovery/decision.h"

#include <absl/strings/str_join.h>

#include <algorithm>
#include <tuple>

#include "base/bytes.h"
#include "base/text/shell_word.h"
#include "datadir/repair/set_aside.h"
#include "recovery/rivals.h"

namespace recovery {
namespace {

using datadir::Exclusion;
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

Decision exclude(Exclusion exclusion) {
  Decision out = act(Action::kExclude, exclusion.reason);
  out.exclusion = std::move(exclusion);
  return out;
}

std::string member_text(base::NodeId id) { return "member " + base::hex(id.value()); }

bool is_self(const LocalState& local, const Contact& contact) {
  if (!contact.answer.ok()) return false;
  return local.keeps_id() ? local.own.is_same_process(*contact.answer) : contact.answer->id == local.next_id;
}

// The contacts, other than this process, whose report satisfies `predicate`.
template <class Predicate>
Responders responders_where(const LocalState& local, const Contacts& contacts, Predicate predicate) {
  Responders out;
  for (const Contact& contact : contacts) {
    if (contact.answer.ok() && !is_self(local, contact) && predicate(*contact.answer)) out.push_back(&contact);
  }
  return out;
}

bool is_running(const Report& report) { return report.runs(); }

bool has_our_token(const Report& own, const Report& report) {
  return report.state == State::kPlain || report.token_digest == own.token_digest;
}

// Its log goes beyond the founders' entries. A member that does not say is taken to have such a log.
bool has_begun(const Report& report) { return report.last_term != base::Term(1); }

bool any_has_removed(const Responders& responders, base::NodeId id) {
  return std::ranges::any_of(responders, [id](const Contact* contact) { return contact->answer->removed.contains(id); });
}

// A member publishes its client URLs through the log each time it starts.
bool any_has_seen_running(const Responders& responders, base::NodeId id) {
  return std::ranges::any_of(responders, [id](const Contact* contact) {
    const cluster::Member* member = contact->answer->find(id);
    return member != nullptr && !member->client_urls.empty();
  });
}

// --- a volume at another address ---

// The cluster cannot reach this process at the address that it has for the log's member.
bool has_moved(const LocalState& local, const Contacts& contacts) {
  const std::vector<std::string>& known = local.known_as.peer_urls;
  const auto shows_otherwise = [&](const Contact& contact) {
    if (is_self(local, contact)) return share_url(contact.urls, known);
    const cluster::Member* entry = contact.answer.ok() ? contact.answer->find(local.own.id) : nullptr;
    return entry != nullptr && share_address(entry->peer_urls, local.own.peer_urls);  // The log lacks a `member update`.
  };
  return !known.empty() && !share_address(known, local.own.peer_urls) && std::ranges::none_of(contacts, shows_otherwise);
}

// Whether --initial-cluster names the log's cluster, by any member but this one.
bool names_cluster(const LocalState& local, const Contacts& contacts) {
  return std::ranges::any_of(contacts, [&](const Contact& contact) {
    if (contact.founder_name.empty() || share_url(contact.urls, local.own.peer_urls) || is_self(local, contact)) return false;
    if (local.own.find_at(contact.urls) != nullptr || share_url(contact.urls, local.known_as.peer_urls)) return true;
    // Another clone has the same cluster id, but never lists both its own address and this member.
    return contact.answer.ok() && contact.answer->cluster_id == local.own.cluster_id &&
           contact.answer->find_at(contact.urls) != nullptr && contact.answer->find(local.own.id) != nullptr;
  });
}

Decision wait_as_copy(const LocalState& local, const std::string& why, bool is_elsewhere = true) {
  Decision out =
      wait_for("the data directory may be a copy: it belongs to " + member_text(local.own.id) + ", and " + why,
               "to run it as a separate cluster, start it once with --force-new-cluster and only itself in "
               "--initial-cluster; if the member has moved, stop the original, keep the name, and list the other members "
               "in --initial-cluster; to join as a new member, move the data directory away");
  out.gives_way = is_elsewhere;
  return out;
}

// A copy of a data directory has the id of the original. If both ran, that id would vote and acknowledge entries twice.
std::optional<Decision> avoid_duplicate_id(const LocalState& local, const Contacts& contacts) {
  const Report& own = local.own;
  const bool is_elsewhere = has_moved(local, contacts);
  for (const Contact* contact : responders_where(local, contacts, [&](const Report& r) { return r.id == own.id; })) {
    const Report& other = *contact->answer;
    const bool is_original = is_elsewhere && share_url(contact->urls, local.known_as.peer_urls);
    // Each copy of a restored directory draws a cluster id of its own.
    const bool is_copied_restore = is_original && own.lineage.is_pending && own.lineage.source == other.lineage.source;
    if ((have_different_lineages(own, other) && !is_copied_restore) || (!is_elsewhere && !other.gave_way.empty())) continue;
    const std::string why = contact->label() + " has a copy of the same data directory";
    // A cluster of one takes writes on any copy.
    const bool is_spare = (is_original || (other.runs() && !own.members.empty())) && own.last_write <= other.last_index;
    return is_spare ? exclude({Exclusion::Kind::kCopy, why}) : wait_as_copy(local, why, is_elsewhere);
  }
  const std::string& name = local.known_as.name;
  if (!is_elsewhere || name.empty() || name == own.name || !names_cluster(local, contacts)) return std::nullopt;
  return wait_as_copy(local, "its name is " + name);
}

// --- another history ---

Decision wait_for_choice(const LocalState& local, std::string reason) {
  const uint64_t id = local.own.lineage.has_begun() ? local.own.lineage.id() : local.own.cluster_id;
  const std::string aside = base::shell_word(local.member_dir + datadir::kSetAsideInfix + "history-" + base::hex(id));
  std::string remedy = "choose one; to keep the other history, stop this member, run `mv " + base::shell_word(local.member_dir);
  remedy += " " + aside + (local.wal_dir.empty() ? "" : " && mv " + base::shell_word(local.wal_dir) + "/*.wal " + aside);
  remedy += "`, and start it; to keep this one, do the same on the members of the other, or stop them for good and run `";
  remedy += local.volume == VolumeState::kLog ? "rm -f " + base::shell_word(cluster::Paths{local.member_dir}.exclusion())
                                              : "etcdutl salvage";
  Decision out = wait_for(std::move(reason), remedy + "` here");
  out.meets_other_lineage = true;
  out.gives_way = !local.keeps_id();
  return out;
}

// Operators are used to restoring on every member, which gives several clusters of one with the same data.
bool is_same_restore(const LocalState& local, const Report& other) {
  return local.restored_voters.size() == 1 && other.lineage.source != 0 && other.lineage.source == local.own.lineage.source &&
         other.find_at(local.own.peer_urls) == nullptr;
}

// The rivals that keep this member from starting. `serving`: a member of its own history that has a leader, or null.
Responders find_rivals(const LocalState& local, const Contacts& contacts, const Report* serving) {
  Report own = local.own;
  if (serving != nullptr) own.members = serving->members;  // The log may not know yet that an address was given up.
  Responders rivals;
  for (const Contact& contact : contacts) {
    if (!is_rival(own, serving != nullptr, contact)) continue;
    const Report& other = *contact.answer;
    // Of two unstarted restores of different states, neither goes first.
    const bool is_tie = own.lineage.is_pending && other.lineage.is_pending && !is_same_restore(local, other);
    if (serving != nullptr ? gives_way(own, contact) : other.gave_way.empty() || is_tie) rivals.push_back(&contact);
  }
  return rivals;
}

// Also true of members that are no rivals, because they have no leader at the moment or cannot run on their log.
bool holds_other_data(const Report& own, const Contact& contact) {
  const Report& other = *contact.answer;
  if (is_rival(own, false, contact)) return true;
  if (other.state == State::kEmpty || other.token_digest != own.token_digest || other.lineage.is_pending) return false;
  return other.lineage.has_begun() && own.lineage.has_begun() ? other.lineage.id() != own.lineage.id() : other.cluster_id == 0;
}

// The other history may have taken writes, so it counts as gone only once its addresses answer without it.
Decision decide_after_giving_way(const LocalState& local, const Exclusion& exclusion, const Contacts& contacts) {
  for (const Contact& contact : contacts) {
    const auto is_contact = [&](const std::vector<std::string>& urls) { return share_url(urls, contact.urls); };
    const bool had_it = exclusion.addresses.empty() ? !share_url(contact.urls, local.own.peer_urls)
                                                    : std::ranges::any_of(exclusion.addresses, is_contact);
    if (!had_it || (contact.answer.ok() && !holds_other_data(local.own, contact))) continue;
    return wait_for_choice(local, exclusion.reason + (contact.answer.ok() ? "" : "; " + contact.label() + " does not answer"));
  }
  return act(Action::kReadmit, "the other history is gone");
}

// A member gives way, which lasts through restarts, if the other history serves or if its own has never run. The others then
// ignore it. In any other case both sides wait for as long as they see each other.
std::optional<Decision> avoid_other_lineage(const LocalState& local, const Contacts& contacts, const Responders& same_lineage) {
  const Report& own = local.own;
  const auto serving = std::ranges::find_if(same_lineage, [&](const Contact* contact) {
    return (contact->answer->serves() || contact->answer->state == State::kPlain) && contact->answer->find(own.id) != nullptr;
  });
  const bool is_served = serving != same_lineage.end();
  const Responders rivals = find_rivals(local, contacts, is_served ? &*(*serving)->answer : nullptr);
  if (rivals.empty()) {
    if (!local.exclusion) return std::nullopt;
    return is_served ? act(Action::kReadmit, "its history serves") : decide_after_giving_way(local, *local.exclusion, contacts);
  }
  datadir::Addresses addresses = local.exclusion ? local.exclusion->addresses : datadir::Addresses();
  const size_t recorded = addresses.size();
  const auto record = [&](const std::vector<std::string>& urls) {
    if (std::ranges::count(addresses, urls) == 0) addresses.push_back(urls);
  };
  for (const Contact* rival : rivals) {
    const Report& other = *rival->answer;
    if (is_same_restore(local, other) && other.runs()) {
      return exclude({Exclusion::Kind::kCopy, rival->label() + " runs a cluster that was restored from the same state"});
    }
    const bool goes_first = is_same_restore(local, other) && other.lineage.is_pending && own.name < other.name;
    const bool must_give_way = other.serves() || (own.lineage.is_pending && !goes_first);
    if (!must_give_way) continue;
    record(rival->urls);
    for (const cluster::Member& member : other.members) {
      if (!share_url(member.peer_urls, own.peer_urls)) record(member.peer_urls);
    }
  }
  const std::string reason = describe_rivals(own, *rivals.front());
  if (addresses.size() == recorded) return wait_for_choice(local, reason);
  return exclude({Exclusion::Kind::kOtherLineage, reason, base::Index(0), std::move(addresses)});
}

// --- a member with a log ---

// The last entry that a log has acknowledged and lacks: the volume was rolled back, or its last records were damaged. Only a
// leader of a later term may have truncated them, so an earlier leader's report proves nothing.
std::optional<base::Index> find_lost_entry(const LocalState& local, const Responders& same_lineage) {
  for (const Contact* contact : same_lineage) {
    const Report& report = *contact->answer;
    const auto stored = report.acknowledged.find(local.own.id);
    if (report.term < local.own.term || stored == report.acknowledged.end()) continue;
    if (stored->second > local.own.last_index) return stored->second;
  }
  if (local.log_is_empty && any_has_seen_running(same_lineage, local.own.id)) return base::Index(1);
  return std::nullopt;
}

// A log that was rolled back must not help to elect a leader that lacks the lost entries. It cannot if no member has them any
// more, or if the one that has them is needed for any election.
bool may_vote_again(const LocalState& local, base::Index acknowledged, const Contacts& contacts) {
  bool may_exist = false;
  for (const Contact& contact : contacts) {
    if (is_self(local, contact) || share_url(contact.urls, local.own.peer_urls)) continue;
    if (!contact.answer.ok()) {
      may_exist = may_exist || local.own.members.empty() || local.own.find_at(contact.urls) != nullptr;
      continue;
    }
    const Report& other = *contact.answer;
    const bool has_them = other.last_index >= std::max(acknowledged, local.own.last_index + 1);
    may_exist = may_exist || has_them || (other.state != State::kEmpty && other.last_index == base::Index(0));
    const auto votes = [&](base::NodeId id) { return other.find(id) != nullptr && !other.find(id)->is_learner; };
    const bool are_the_voters =
        votes(other.id) && votes(local.own.id) && std::ranges::count(other.members, false, &cluster::Member::is_learner) == 2;
    if (has_them && are_the_voters && !other.serves() && !local.log_is_empty) return true;
  }
  return !may_exist;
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
                                  contact->label() + "; start without --force-new-cluster, or stop those members first");
  }
  const Responders survivors = responders_where(local, contacts, [&](const Report& r) {
    return local.volume == VolumeState::kLog && r.cluster_id == local.own.cluster_id;
  });
  for (const Contact* contact : survivors) {
    const Report& report = *contact->answer;
    if (std::tie(report.last_term, report.last_index) <= std::tie(local.own.last_term, local.own.last_index)) continue;
    return act(Action::kFail, contact->label() +
                                  " has a longer log, whose last writes would be lost; start without "
                                  "--force-new-cluster and force that member instead, or stop it first");
  }
  for (const Contact* contact : survivors) {
    if (contact->answer->state != State::kHasData || !contact->answer->gave_way.empty()) continue;
    return wait_for("waiting for " + contact->label() + " to start, because it may complete a quorum",
                    "see that member's log, or stop it; force only one member");
  }
  return act(Action::kRun);
}

// A cluster that began after this restore was made may be down now, so that only the backup shows it. A backup that cannot be
// read does not delay the recovery.
std::optional<Decision> avoid_outdated_restore(const LocalState& local) {
  if (!local.replaced_clusters) return std::nullopt;
  if (!local.backup) return act(Action::kReadBackup);
  if (!local.backup->ok()) return std::nullopt;
  for (const BackedUpCluster& cluster : **local.backup) {
    if (std::ranges::count(*local.replaced_clusters, cluster.id) > 0 || !cluster.may_be_restored_here) continue;
    return wait_for("this restore is outdated: the backup shows that cluster " + base::hex(cluster.id) +
                        " has begun since, and it may have writes that this restore lacks",
                    "start the members of that cluster; if their data is lost or unwanted, run 'etcdutl restore' on "
                    "this member again");
  }
  return std::nullopt;
}

Decision keep_listening() { return wait_for("listening for members of an existing cluster", ""); }

// The first start of a restored cluster. `present`: how many of its members answer, with this one.
std::optional<Decision> await_restored_cluster(const LocalState& local, const Contacts& contacts, size_t present) {
  const size_t voters = local.restored_voters.size();
  if (2 * present <= voters) {
    return wait_for("waiting for a quorum of the restored members: " + std::to_string(present) + " of " +
                        std::to_string(voters) + " are here",
                    "restore the same snapshot on the other members, with the same --initial-cluster and token, and start "
                    "them; or, to join a cluster that runs already, move this data directory away");
  }
  if (voters > 1) return std::nullopt;
  if (std::optional<Decision> outdated = avoid_outdated_restore(local)) return outdated;
  const auto is_silent = [&](const Contact& c) { return !c.answer.ok() && !share_url(c.urls, local.own.peer_urls); };
  if (local.has_listened || std::ranges::none_of(contacts, is_silent)) return std::nullopt;
  return keep_listening();
}

// Whether a member that dials one of `urls` speaks a protocol that this member expects. A proxy may terminate TLS, and the
// advertised URLs may be outdated, so either flag counts.
bool has_our_scheme(const LocalState& local, const std::vector<std::string>& urls) {
  return std::ranges::any_of(urls, [&](const std::string& url) {
    const auto is_alike = [scheme = url.substr(0, url.find(':') + 1)](const std::string& own) {
      return own.starts_with(scheme);
    };
    return std::ranges::any_of(local.own.peer_urls, is_alike) || std::ranges::any_of(local.listen_peer_urls, is_alike);
  });
}

// Flags do not change the URLs in the membership. With peer TLS turned on or off, no member could connect to this one. Waiting
// stops a rolling update at its first member. The others may know of a `member update` that this log lacks.
Decision run_if_reachable(const LocalState& local, const Responders& same_cluster) {
  const bool was_updated = std::ranges::any_of(same_cluster, [&](const Contact* contact) {
    const cluster::Member* entry = contact->answer->find(local.own.id);
    return entry != nullptr && has_our_scheme(local, entry->peer_urls);
  });
  if (local.known_as.peer_urls.empty() || has_our_scheme(local, local.known_as.peer_urls) || was_updated)
    return act(Action::kRun);
  const std::string configured = absl::StrJoin(local.own.peer_urls, ",");
  return act(
      local.own.members.empty() ? Action::kRun : Action::kWait,
      "the scheme of the peer URLs has changed: the cluster knows this member as " + local.known_as.peer_urls.front() +
          ", but it is configured as " + configured,
      "restart it with its former peer URLs and TLS settings (in the Helm chart, undo the change of tls.peer); or, while "
      "the cluster has a quorum and all members have peer certificates, run 'etcdctl member update " +
          base::hex(local.own.id.value()) + " --peer-urls " + configured + "'");
}

Decision decide_restart(const LocalState& local, const Contacts& contacts) {
  const Report& own = local.own;
  if (std::optional<Decision> duplicate = avoid_duplicate_id(local, contacts)) return std::move(*duplicate);
  const Responders same_lineage = responders_where(
      local, contacts, [&](const Report& r) { return r.cluster_id == own.cluster_id && !have_different_lineages(own, r); });
  const bool is_first_start = !local.restored_voters.empty() &&
                              std::ranges::none_of(same_lineage, [](const Contact* c) { return has_begun(*c->answer); });
  if (const std::optional<uint64_t> cluster_id = is_first_start ? find_restored_cluster(own, contacts) : std::nullopt) {
    Decision out = act(Action::kRename);
    out.cluster_id = *cluster_id;
    return out;
  }
  for (const Contact* contact : same_lineage) {
    if (contact->answer->removed.contains(own.id)) return exclude(removal_of(own.id, {contact->urls}));
  }
  if (std::optional<Decision> other = avoid_other_lineage(local, contacts, same_lineage)) return std::move(*other);
  if (const std::optional<base::Index> lost = find_lost_entry(local, same_lineage)) {
    const std::string reason = "the log of " + member_text(own.id) + " lacks entries that it has acknowledged";
    return exclude({Exclusion::Kind::kRolledBack, reason, *lost});
  }
  if (is_first_start) {
    if (std::optional<Decision> wait = await_restored_cluster(local, contacts, same_lineage.size() + 1))
      return std::move(*wait);
  }
  return run_if_reachable(local, same_lineage);
}

// --- joining ---

Decision wait_for_quorum(const std::string& why) { return wait_for("waiting for a quorum: " + why, kQuorumRemedy); }

Decision wait_for_flags(std::string reason) {
  return wait_for(std::move(reason),
                  "give all members the same --initial-cluster and --initial-cluster-token, and each its own name, peer URL "
                  "and data directory; or stop the members that do not belong to this cluster");
}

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
      if (!member.name.empty() || !std::ranges::is_permutation(member.peer_urls, local.own.peer_urls)) continue;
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

Decision request_join(base::NodeId joiner, const Responders& running) {
  const Contact *with_auto = nullptr, *best = nullptr;
  for (const Contact* contact : running) {
    const Report& report = *contact->answer;
    if (report.state != State::kRunning) continue;
    with_auto = contact;
    if (report.leader == report.id || (best == nullptr && report.leader != base::kNoNode)) best = contact;
    if (report.leader == base::kNoNode || !report.awaited.contains(joiner)) continue;
    best = contact;
    break;
  }
  const std::string cluster = "cluster " + base::hex(running[0]->answer->cluster_id);
  if (with_auto == nullptr) {
    return wait_for(cluster + " exists, but none of its members that answer runs with --initial-cluster-state auto",
                    "run 'etcdctl member remove' for this member's old entry, if there is one, and 'etcdctl member add'; "
                    "this member then joins by itself");
  }
  if (best == nullptr) {
    return wait_for_quorum(cluster + " has no leader" + missing_voters(*with_auto->answer, running));
  }
  Decision out = act(Action::kRequestJoin);
  out.cluster_id = best->answer->cluster_id;
  out.urls = best->urls;
  return out;
}

// Set if the member was removed and may not join again by itself.
std::optional<Decision> stay_removed(const LocalState& local) {
  if (!local.is_excluded_as(Exclusion::Kind::kRemoved)) return std::nullopt;
  if (local.rejoins_after_removal && local.founders.contains(local.own.name)) return std::nullopt;
  const std::string why =
      local.rejoins_after_removal ? "--initial-cluster does not list it" : "--rejoin-after-removal is false";
  return wait_for("this member was removed from the cluster, and " + why,
                  "stop it; or, to let it join again, move its data directory away and restart it");
}

// Joining sets the old data aside, and that of another history may be the only copy.
bool would_leave_its_lineage(const LocalState& local, const Report& cluster) {
  const datadir::Lineage &own = local.own.lineage, &other = cluster.lineage;
  if (own.is_pending) return other.is_known() && (!other.is_restored() || (other.source != 0 && own.source != other.source));
  if (local.volume == VolumeState::kLog) return have_different_lineages(local.own, cluster);
  return own.has_begun() && other.is_known() && own.founding != other.founding;
}

Decision decide_join(const LocalState& local, const Responders& running) {
  for (const Contact* contact : running) {
    if (would_leave_its_lineage(local, *contact->answer)) return wait_for_choice(local, describe_rivals(local.own, *contact));
    const Report &first = *running[0]->answer, &other = *contact->answer;
    if (first.cluster_id == other.cluster_id && !have_different_lineages(first, other)) continue;
    return wait_for_flags("found two clusters: " + base::hex(first.cluster_id) + " at " + running[0]->label() + ", and " +
                          base::hex(other.cluster_id) + " at " + contact->label());
  }
  if (any_has_removed(running, local.next_id) || any_has_seen_running(running, local.next_id)) {
    return act(Action::kNewId, "the id of " + member_text(local.next_id) + " has been used");
  }
  for (const Contact* contact : running) {
    if (contact->answer->find(local.next_id) != nullptr) return bootstrap_as(local, *contact->answer, local.next_id);
  }
  if (std::optional<Decision> added = claim_added_member(local, running)) return std::move(*added);
  if (std::optional<Decision> wait = stay_removed(local)) return std::move(*wait);
  if (local.exclusion && local.exclusion->kind == Exclusion::Kind::kRolledBack && !local.has_paused) {
    return wait_for(local.exclusion->reason + "; it joins again shortly, unless the others are rolled back too", "");
  }
  return request_join(local.next_id, running);
}

// --- founding ---

// Why `contact` forbids founding. An error or a timeout does, because a member with data may be behind it.
std::optional<Decision> founding_blocker(const LocalState& local, const Contact& contact) {
  const bool is_own_address = contact.founder_name == local.own.name;
  if (!contact.answer.ok()) {
    if (is_own_address && contact.urls == local.own.peer_urls) return std::nullopt;
    const std::string reason = "no answer from " + contact.label() + ": " + std::string(contact.answer.status().text());
    return wait_for(
        reason, contact.founder_name.empty()
                    ? "a cluster has used that address; start the member there, or, if that cluster is gone for good, "
                      "restart this member without the file " +
                          io::base_name(cluster::Paths{local.member_dir}.seen_cluster()) + " in its data directory"
                    : "start that member, and check its address, its certificate and the network; if it closes the connection, "
                      "this member's certificate may be revoked; a cluster is founded only when every member has answered that "
                      "it is empty");
  }
  const Report& report = *contact.answer;
  if (report.state != State::kEmpty) {
    return wait_for_quorum(contact.label() + " has data, but is not running as a member; see its log");
  }
  if (contact.founder_name.empty()) return std::nullopt;
  if (report.name != contact.founder_name || is_own_address != (report.id == local.next_id)) {
    return wait_for_flags("the address of " + contact.label() + " is answered by " + member_text(report.id) + " named " +
                          report.name);
  }
  if (report.token_digest != local.own.token_digest || report.founders_digest != local.own.founders_digest) {
    return wait_for_flags(contact.label() + " has a different --initial-cluster or --initial-cluster-token");
  }
  return std::nullopt;
}

Decision decide_founding(const LocalState& local, const Contacts& contacts) {
  discovery::Bootstrap bootstrap;
  bootstrap.self = local.next_id;
  std::vector<base::NodeId> ids;
  for (const Contact& contact : contacts) {
    if (std::optional<Decision> wait = founding_blocker(local, contact)) return std::move(*wait);
    if (contact.founder_name.empty()) continue;
    cluster::Member founder;
    founder.id = contact.answer.ok() ? contact.answer->id : local.next_id;
    founder.name = contact.founder_name;
    founder.peer_urls = contact.urls;
    ids.push_back(founder.id);
    bootstrap.founders.push_back(std::move(founder));
  }
  std::ranges::sort(bootstrap.founders, {}, &cluster::Member::id);
  if (std::ranges::adjacent_find(bootstrap.founders, {}, &cluster::Member::id) != bootstrap.founders.end()) {
    return wait_for_flags("two founders have the same id");
  }
  if (!local.has_listened) return keep_listening();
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
    if (contact.founder_name.empty() || contact.founder_name == local.own.name) continue;
    if (contact.answer->proposed_cluster_id == bootstrap.cluster_id) continue;
    Decision out = wait_for("waiting for " + contact.label() + " to agree to found the cluster", "see that member's log");
    out.cluster_id = bootstrap.cluster_id;
    return out;
  }
  Decision out = act(Action::kBootstrap);
  out.bootstrap = std::move(bootstrap);
  return out;
}

// No running member has answered, and this member may not found a cluster.
Decision wait_for_cluster(const LocalState& local, const Contacts& contacts) {
  const bool is_alone = std::ranges::all_of(contacts, [&](const Contact& c) { return c.urls == local.own.peer_urls; });
  if (local.volume == VolumeState::kDamaged && is_alone && local.has_listened) return act(Action::kFail, local.damage);
  if (std::optional<Decision> wait = stay_removed(local)) return std::move(*wait);
  const std::string why = local.volume == VolumeState::kDamaged ? local.damage
                          : local.exclusion                     ? local.exclusion->reason
                                                                : "--initial-cluster does not list it as a founder";
  return wait_for_quorum("no running member answers, and this member can only join: " + why);
}

}  // namespace

Exclusion removal_of(base::NodeId id, datadir::Addresses told_by) {
  return {Exclusion::Kind::kRemoved, member_text(id) + " was removed from the cluster", base::Index(0), std::move(told_by)};
}

Report LocalState::report() const {
  Report out = own;
  out.state = volume == VolumeState::kEmpty ? State::kEmpty : State::kHasData;
  out.proposed_cluster_id = proposed_cluster_id;
  out.gave_way = gave_way;
  // A clone must not lead the members beside it to the cluster of its original.
  if (!known_as.peer_urls.empty() && !share_address(known_as.peer_urls, own.peer_urls)) out.members.clear();
  if (keeps_id()) {
    if (exclusion) out.gave_way = exclusion->reason;
    return out;
  }
  out.id = next_id;
  out.cluster_id = 0;
  out.members.clear();
  return out;
}

// All members rank the ids alike, so they converge. A cluster in which this member id has run is from another restore.
std::optional<uint64_t> find_restored_cluster(const Report& own, const std::vector<Contact>& contacts) {
  using Rank = std::tuple<bool, bool, uint64_t>;  // has begun; runs; the id
  Rank best{false, own.runs(), own.cluster_id};
  for (const Contact& contact : contacts) {
    if (!contact.answer.ok() || contact.answer->cluster_id == 0 || !has_our_token(own, *contact.answer)) continue;
    const Report& report = *contact.answer;
    const auto objects = [&](const Contact& other) {
      return other.answer.ok() && other.answer->cluster_id == report.cluster_id && have_different_lineages(own, *other.answer);
    };
    // Only a running member knows whether this one has run.
    const bool can_tell = report.runs() || (!has_begun(report) && report.last_index == own.last_index);
    if (!can_tell || report.find(own.id) == nullptr || std::ranges::any_of(contacts, objects)) continue;
    best = std::max(best, Rank{has_begun(report), report.runs(), report.cluster_id});
  }
  return std::get<uint64_t>(best) == own.cluster_id ? std::nullopt : std::optional(std::get<uint64_t>(best));
}

Decision decide(const LocalState& local, const std::vector<Contact>& contacts) {
  // A clone for another purpose must leave the cluster in its log alone.
  if (!local.own.members.empty() && has_moved(local, contacts) && !names_cluster(local, contacts)) {
    return local.is_forced ? act(Action::kRun) : wait_as_copy(local, "--initial-cluster names no member of that cluster");
  }
  if (local.is_forced) return decide_forced(local, contacts);
  if (local.keeps_id()) return decide_restart(local, contacts);
  if (local.exclusion && local.exclusion->kind == Exclusion::Kind::kRolledBack &&
      may_vote_again(local, local.exclusion->acknowledged, contacts)) {
    return act(Action::kReadmit, "its vote can no longer cost an entry that another member has");
  }
  const Responders running =
      responders_where(local, contacts, [&](const Report& r) { return r.runs() && has_our_token(local.own, r); });
  if (!running.empty()) return decide_join(local, running);
  if (const Responders foreign = responders_where(local, contacts, is_running); !foreign.empty()) {
    return wait_for_flags(foreign[0]->label() + " belongs to another cluster, " + base::hex(foreign[0]->answer->cluster_id) +
                          ", with a different --initial-cluster-token");
  }
  const bool may_found = local.volume == VolumeState::kEmpty && local.founders.contains(local.own.name);
  return may_found ? decide_founding(local, contacts) : wait_for_cluster(local, contacts);
}

}  // namespace recovery
