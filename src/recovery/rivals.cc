#include "recovery/rivals.h"

#include <absl/strings/str_join.h>

#include <algorithm>
#include <set>
#include <tuple>

#include "base/bytes.h"

namespace recovery {
namespace {

// `late` has not run, and may still take the other's cluster id (restored_id.h).
bool was_restored_with(const Report& late, const Report& other) {
  const cluster::Member* const entry = other.find(late.id);
  const uint64_t source = late.lineage.source, other_source = other.lineage.source;
  return late.lineage.is_pending && late.id != other.id && entry != nullptr && entry->client_urls.empty() &&
         (source == 0 || other_source == 0 || source == other_source);
}

bool lacks_writes(const Report& forced, const Report& other) {
  return forced.lineage.forced_after != base::Index(0) && other.last_write > forced.lineage.forced_after;
}

// A forced start continues the history of the members that it has removed, unless they have writes of their own.
bool continues(const Report& forced, const Report& other) {
  return forced.lineage.founding == other.lineage.founding &&
         std::ranges::count(forced.lineage.chain, other.lineage.id()) > 0 && !other.serves() && !lacks_writes(forced, other);
}

// The cluster was rolled back, or forced on an old volume, to before this member was added.
bool has_never_known(const Report& leader, const Report& own) {
  return leader.cluster_id == own.cluster_id && leader.state == Report::State::kRunning && leader.leader == leader.id &&
         leader.find(own.id) == nullptr && !leader.removed.contains(own.id);
}

// An address may have gone to an unrelated cluster, which keeps nobody from running.
bool is_configured_with(const Report& own, const Contact& contact) {
  const Report& other = *contact.answer;
  if (other.find_at(own.peer_urls) != nullptr) return true;
  const cluster::Member *const expected = own.find_at(contact.urls), *const found = other.find_at(contact.urls);
  const bool is_plain = other.state == Report::State::kPlain;
  const std::string& name = is_plain && found != nullptr ? found->name : other.name;
  const bool has_our_name = !name.empty() && (name == contact.founder_name || (expected != nullptr && name == expected->name));
  if (is_plain) return has_our_name;
  // Names are often alike, and a stale DNS record or proxy may lead to a member that does not claim the address.
  const bool is_misrouted = !share_address(other.peer_urls, contact.urls);
  return other.token_digest == own.token_digest &&
         ((has_our_name && !is_misrouted) || other.founders_digest == own.founders_digest);
}

std::set<std::string> member_names(const Report& report) {
  std::set<std::string> names;
  if (!report.name.empty()) names.insert(report.name);
  for (const cluster::Member& member : report.members) {
    if (member.id != report.id) names.insert(member.name.empty() ? base::hex(member.id.value()) : member.name);
  }
  return names;
}

std::string describe_rival(const Report& report) {
  // The store of a member that was killed is behind its log.
  const std::string revision =
      std::to_string(report.revision) + (report.runs() || report.lineage.is_pending ? "" : " or later");
  return (report.cluster_id == 0 ? "a damaged log" : "cluster " + base::hex(report.cluster_id)) + " (members " +
         absl::StrJoin(member_names(report), ", ") + "; revision " + (report.revision == 0 ? "unknown" : revision) +
         "; origin " + (report.lineage.is_known() ? describe_lineage(report.lineage) : "unknown") + ")";
}

}  // namespace

bool have_different_lineages(const Report& a, const Report& b) {
  if (a.cluster_id == 0 || b.cluster_id == 0) return false;
  if (a.cluster_id != b.cluster_id) return !was_restored_with(a, b) && !was_restored_with(b, a);
  if (a.lineage.has_begun() && b.lineage.has_begun()) {
    return a.lineage.id() != b.lineage.id() && !continues(a, b) && !continues(b, a);
  }
  return (a.removed.contains(b.id) && lacks_writes(a, b)) || (b.removed.contains(a.id) && lacks_writes(b, a));
}

bool is_rival(const Report& own, bool is_served, const Contact& contact) {
  if (!contact.answer.ok() || own.is_same_process(*contact.answer)) return false;
  const Report& other = *contact.answer;
  const bool run_on_copies = own.id == other.id && own.leader == own.id && other.leader == other.id;
  return (have_different_lineages(own, other) || run_on_copies || (!is_served && has_never_known(other, own))) &&
         is_configured_with(own, contact);
}

bool gives_way(const Report& own, const Contact& rival) {
  const Report& other = *rival.answer;
  if (!other.serves() || other.token_digest != own.token_digest) return false;
  const bool needs_its_address = own.find_at(rival.urls) != nullptr;
  if (needs_its_address != (other.find_at(own.peer_urls) != nullptr)) return needs_its_address;
  // An outdated --initial-cluster must not stop a cluster that has grown.
  if (!needs_its_address && own.members.size() > 1 && own.founders_digest != other.founders_digest) return false;
  if (own.members.size() != other.members.size()) return own.members.size() < other.members.size();
  return std::tuple(member_names(own), own.cluster_id) > std::tuple(member_names(other), other.cluster_id);
}

bool must_stop(const Report& own, bool is_served, const Contact& contact) {
  return is_rival(own, is_served, contact) && (is_served ? gives_way(own, contact) : contact.answer->serves());
}

std::string describe_rivals(const Report& own, const Contact& rival) {
  return "different histories: " + own.name + " has " + describe_rival(own) + ", and " + rival.label() +
         " has another history, " + describe_rival(*rival.answer) +
         (has_never_known(*rival.answer, own) ? ", which has gone back to before " + own.name + " joined" : "");
}

}  // namespace recovery
