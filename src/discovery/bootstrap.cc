#include "discovery/bootstrap.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>

#include "base/bytes.h"
#include "base/json/document.h"
#include "base/log.h"
#include "discovery/discovery.h"

namespace discovery {
namespace {

using base::Code;
using base::NodeId;
using base::Result;
using base::Status;

constexpr MinorVersion kClusterVersionMin{3, 0};

Status invalid(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

const cluster::Member* find_by_name(const std::vector<cluster::Member>& members, const std::string& name) {
  const auto found =
      std::find_if(members.begin(), members.end(), [&](const cluster::Member& member) { return member.name == name; });
  return found == members.end() ? nullptr : &*found;
}

// The members of --initial-cluster, ascending by the ids they would have in a new cluster.
Result<std::vector<cluster::Member>> configured_members(const cluster::Config& config, const cluster::ResolveHost& resolve) {
  Result<net::UrlsMap> by_name = cluster::initial_members(config, resolve);
  if (!by_name.ok()) return by_name.status();
  return cluster::founding_members(*by_name, config.initial_cluster_token);
}

// The peer URLs of the other members, sorted as strings.
std::vector<std::string> others_urls(const std::vector<cluster::Member>& members, const std::string& own_name) {
  std::vector<std::string> urls;
  for (const cluster::Member& member : members) {
    if (member.name != own_name) urls.insert(urls.end(), member.peer_urls.begin(), member.peer_urls.end());
  }
  std::sort(urls.begin(), urls.end());
  return urls;
}

Result<peer::Answer> ask_text_url(const PeerGetter& ask, const std::string& url, const std::string& path,
                                  base::Duration timeout) {
  Result<net::Url> parsed = net::parse_url(url);
  if (!parsed.ok()) return parsed.status();
  return ask(*parsed, path, timeout);
}

struct MembersAnswer {
  PeerMemberList cluster;
  bool confirmed = false;  // false: the member has no contact with a leader, so its list may be outdated
};

// nullopt: the member cannot be reached or sends no list.
std::optional<MembersAnswer> ask_members(const PeerGetter& ask, const std::string& url, base::Duration timeout,
                                         bool log_errors) {
  const std::string address = url + "/members";
  Result<peer::Answer> answer = ask_text_url(ask, url, "/members", timeout);
  if (!answer.ok()) {
    const std::string why = "Get \"" + address + "\": " + std::string(answer.status().text());
    if (log_errors) base::log::warn("failed to get cluster response", {{"address", address}, {"error", why}});
    return std::nullopt;
  }
  Result<PeerMemberList> cluster = parse_members_response(*answer);
  if (!cluster.ok()) {
    if (log_errors)
      base::log::warn("failed to unmarshal cluster response", {{"address", address}, {"error", cluster.status()}});
    return std::nullopt;
  }
  return MembersAnswer{std::move(*cluster), answer->status == 200};
}

std::string cluster_text(const PeerMemberList& cluster) {
  std::string out = "{ClusterID:" + base::hex(cluster.cluster_id) + " Members:[";
  for (size_t i = 0; i < cluster.members.size(); ++i) out += (i > 0 ? " &" : "&") + cluster::go_text(cluster.members[i]);
  return out + "] RemovedMemberIDs:[]}";
}

// Compares URL lists as cluster::urls_difference does.
Result<std::string> peer_urls_difference(const cluster::Member& a, const cluster::Member& b,
                                         const cluster::ResolveHost& resolve) {
  const Result<net::Urls> left = net::parse_urls(a.peer_urls), right = net::parse_urls(b.peer_urls);
  if (!left.ok() || !right.ok()) return (left.ok() ? right : left).status();
  return cluster::urls_difference(*left, *right, resolve);
}

// Copies the ids of the running members into the configured list. The configured names are kept. Members with identical URLs
// are paired first, so that only the names of the remaining ones have to resolve.
Status assign_ids(const PeerMemberList& existing, std::vector<cluster::Member>* ours, const cluster::ResolveHost& resolve) {
  if (existing.members.size() != ours->size()) return invalid("member count is unequal");
  std::vector<cluster::Member*> unpaired;
  for (cluster::Member& own : *ours) unpaired.push_back(&own);
  const auto pair_with = [&unpaired](const cluster::Member& theirs, const auto& matches) {
    const auto found = std::ranges::find_if(unpaired, matches);
    if (found == unpaired.end()) return false;
    (*found)->id = theirs.id;
    (*found)->is_learner = theirs.is_learner;
    unpaired.erase(found);
    return true;
  };
  std::vector<const cluster::Member*> remaining;
  for (const cluster::Member& theirs : existing.members) {
    const auto is_identical = [&](const cluster::Member* own) {
      return std::ranges::is_permutation(own->peer_urls, theirs.peer_urls);
    };
    if (!pair_with(theirs, is_identical)) remaining.push_back(&theirs);
  }
  for (const cluster::Member* theirs : remaining) {
    Result<std::string> difference = std::string();
    const auto is_equivalent = [&](const cluster::Member* own) {
      // One name that does not resolve leaves a member without a match, so further lookups would be in vain.
      if (difference.ok()) difference = peer_urls_difference(*theirs, *own, resolve);
      return difference.ok() && difference->empty();
    };
    if (pair_with(*theirs, is_equivalent)) continue;
    std::string urls;
    for (const std::string& url : theirs->peer_urls) urls += (urls.empty() ? "" : " ") + url;
    const std::string why = difference.ok() ? *difference : std::string(difference.status().text());
    return invalid("PeerURLs: no match found for existing member (" + base::hex(theirs->id.value()) + ", [" + urls +
                   "]), last resolver error (" + why + ")");
  }
  return {};
}

// Returns the first valid response to `path` from the member's peer URLs.
template <class Parse>
auto ask_member(const PeerGetter& ask, const cluster::Member& member, const std::string& path, base::Duration timeout,
                Parse parse) -> decltype(parse(peer::Answer())) {
  Status last(Code::kUnavailable, "the member has no peer URL");
  for (const std::string& url : member.peer_urls) {
    Result<peer::Answer> answer = ask_text_url(ask, url, path, timeout);
    if (!answer.ok()) {
      last = Status(Code::kUnavailable, "Get \"" + url + path + "\": " + std::string(answer.status().text()));
      base::log::warn("failed to reach the peer URL",
                      {{"address", url + path}, {"remote-member-id", base::hex(member.id.value())}, {"error", last}});
      continue;
    }
    auto parsed = parse(*answer);
    if (parsed.ok()) return parsed;
    last = parsed.status();
    base::log::warn("failed to unmarshal response",
                    {{"address", url + path}, {"remote-member-id", base::hex(member.id.value())}, {"error", last}});
  }
  return last;
}

Result<bool> parse_downgrade_response(const peer::Answer& answer) {
  if (answer.body == "true" || answer.body == "false") return answer.body == "true";
  return invalid("the answer is neither true nor false: " + answer.body.substr(0, 200));
}

// The distinct cluster versions that the other members report, and what the first one to answer says about a downgrade.
struct VersionReports {
  std::map<MinorVersion, NodeId> reporters;
  std::optional<bool> is_downgrading;
};

VersionReports collect_versions(const PeerGetter& ask, const std::vector<cluster::Member>& members, NodeId self,
                                base::Duration timeout) {
  VersionReports reports;
  for (const cluster::Member& member : members) {
    if (member.id == self) continue;
    if (!reports.is_downgrading.has_value()) {
      const Result<bool> enabled = ask_member(ask, member, "/downgrade/enabled", timeout, parse_downgrade_response);
      if (enabled.ok()) reports.is_downgrading = *enabled;
    }
    const Result<PeerVersions> answer = fetch_versions(ask, member, timeout);
    if (!answer.ok()) continue;  // ask_member() has logged why.
    if (const std::optional<MinorVersion> version = parse_minor_version(answer->cluster)) {
      reports.reporters.emplace(*version, member.id);
    } else {
      base::log::warn("a member reports no cluster version",
                      {{"remote-member-id", base::hex(member.id.value())}, {"answer", answer->cluster}});
    }
  }
  return reports;
}

// A cluster that is being downgraded admits this member only if it comes from the next minor version.
bool versions_allow_joining(const VersionReports& reports) {
  MinorVersion oldest = kClusterVersionMin, newest = *parse_minor_version(cluster::kVersion);
  if (reports.is_downgrading.value_or(false)) oldest = newest = {newest.major, newest.minor + 1};
  for (const auto& [version, id] : reports.reporters) {
    if (oldest <= version && version <= newest) continue;
    base::log::warn("cannot join a cluster of this version", {{"remote-member-id", base::hex(id.value())},
                                                              {"cluster-version", version.text()},
                                                              {"oldest-accepted", oldest.text()},
                                                              {"newest-accepted", newest.text()}});
    return false;
  }
  return !reports.reporters.empty();
}

// Returns this member if it has run before: only then has it published client URLs.
const cluster::Member* find_started(const PeerMemberList& known, NodeId self) {
  const auto found = std::find_if(known.members.begin(), known.members.end(), [&](const cluster::Member& member) {
    return member.id == self && !member.client_urls.empty();
  });
  return found == known.members.end() ? nullptr : &*found;
}

// A voter that has run has acknowledged entries. Restarting it without its data could lose them:
//   a  1 2 3 4 5       entries 3 to 5 were acknowledged by a and b; then b loses its disk, and a is down
//   b  (nothing)       b and c elect c, and 3 to 5 are lost
//   c  1 2
Status lost_voter(NodeId self) {
  return invalid("member " + base::hex(self.value()) +
                 " has already been bootstrapped, and its data is not here: bring the data back, or remove the member from the "
                 "cluster and add it again");
}

Result<Bootstrap> found_cluster(const cluster::Config& config, std::vector<cluster::Member> members, const PeerGetter& ask,
                                LogState log_state) {
  Bootstrap out;
  std::vector<NodeId> ids;
  for (const cluster::Member& member : members) {
    ids.push_back(member.id);
    if (member.name == config.name) out.self = member.id;
  }
  VERIFY(out.self != base::kNoNode);  // initial_members() looked for it
  out.cluster_id = cluster::cluster_id(ids);
  for (const std::string& url : others_urls(members, config.name)) {
    const std::optional<MembersAnswer> known = ask_members(ask, url, kBootstrapPeerTimeout, false);
    if (!known) continue;
    if (log_state == LogState::kAbsent && find_started(known->cluster, out.self) != nullptr) return lost_voter(out.self);
    if (known->confirmed) break;
  }
  out.founders = std::move(members);
  return out;
}

// Checks the member lists of a running cluster against --initial-cluster.
class JoinCheck {
 public:
  JoinCheck(const std::string& name, const cluster::ResolveHost& resolve, LogState log_state)
      : name_(name), resolve_(resolve), log_state_(log_state) {}

  // On success, `members` has the ids of `existing`.
  Status check(const PeerMemberList& existing, std::vector<cluster::Member>* members) {
    if (existing.members.empty()) {
      return invalid("cannot fetch cluster info from peer urls: failed to get raft cluster member(s) from the given URLs");
    }
    std::vector<cluster::Member> with_ids = *members;
    if (Status assigned = assign_ids(existing, &with_ids, resolve_); !assigned.ok()) {
      return invalid("error validating peerURLs " + cluster_text(existing) + ": " + std::string(assigned.text()));
    }
    const cluster::Member* self = find_by_name(with_ids, name_);
    VERIFY(self != nullptr);
    if (log_state_ == LogState::kAbsent && started_voters_.contains(self->id)) return lost_voter(self->id);
    *members = std::move(with_ids);
    return {};
  }

  // Every list is noted before it is checked. Once a voter is known to have run, an older list cannot undo that. What a learner
  // has acknowledged does not count.
  void note(const PeerMemberList& existing) {
    for (const cluster::Member& member : existing.members) {
      if (!member.client_urls.empty() && !member.is_learner) started_voters_.insert(member.id);
    }
  }

 private:
  const std::string& name_;
  const cluster::ResolveHost& resolve_;
  const LogState log_state_;
  std::set<NodeId> started_voters_;
};

// The first member list that this member can join with; `members` gets its ids. A list that does not fit may be outdated,
// because etcd answers from local state even when it is partitioned, so the next member is asked. Unconfirmed lists are tried
// last.
Result<PeerMemberList> find_cluster(const cluster::Config& config, std::vector<cluster::Member>* members, const PeerGetter& ask,
                                    const cluster::ResolveHost& resolve, LogState log_state) {
  JoinCheck join(config.name, resolve, log_state);
  std::vector<PeerMemberList> unconfirmed;
  Status first_error;
  for (const std::string& url : others_urls(*members, config.name)) {
    std::optional<MembersAnswer> answer = ask_members(ask, url, kJoinPeerTimeout, true);
    if (!answer) continue;
    join.note(answer->cluster);
    const Status fits = answer->confirmed ? join.check(answer->cluster, members)
                                          : Status(Code::kUnavailable, "the member has no contact with a leader");
    if (fits.ok()) return std::move(answer->cluster);
    base::log::warn("cannot join with this member's list; trying the next member", {{"address", url}, {"error", fits}});
    if (!answer->confirmed) {
      unconfirmed.push_back(std::move(answer->cluster));
    } else if (first_error.ok()) {
      first_error = fits;
    }
  }
  if (!first_error.ok()) return first_error;
  for (PeerMemberList& existing : unconfirmed) {
    const Status fits = join.check(existing, members);
    if (fits.ok()) return std::move(existing);
    if (first_error.ok()) first_error = fits;
  }
  if (!first_error.ok()) return first_error;
  return invalid("cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs");
}

Result<Bootstrap> join_cluster(const cluster::Config& config, std::vector<cluster::Member> members, const PeerGetter& ask,
                               const cluster::ResolveHost& resolve, LogState log_state) {
  Result<PeerMemberList> existing = find_cluster(config, &members, ask, resolve, log_state);
  if (!existing.ok()) return existing.status();
  const cluster::Member* self = find_by_name(members, config.name);
  const base::Duration timeout = std::chrono::seconds(5) + 2 * std::chrono::milliseconds(config.election_ms);
  if (!versions_allow_joining(collect_versions(ask, members, self->id, timeout))) {
    return invalid("incompatible with current running cluster");
  }
  const auto learners = std::count_if(existing->members.begin(), existing->members.end(),
                                      [](const cluster::Member& member) { return member.is_learner; });
  if (learners > config.max_learners) return invalid("membership: too many learner members in cluster");
  Bootstrap out;
  out.self = self->id;
  out.cluster_id = existing->cluster_id;
  out.existing = std::move(existing->members);
  return out;
}

}  // namespace

PeerGetter make_peer_getter(peer::DialOptions how) {
  return [how = std::move(how)](const net::Url& url, const std::string& path, base::Duration timeout) -> Result<peer::Answer> {
    std::optional<peer::PeerUrl> where = peer::parse_peer_url(url.text);
    if (!where) return invalid("invalid peer URL: " + url.text);
    peer::Question question;
    question.address = std::move(*where);
    question.target = path;
    return peer::fetch_blocking(how, std::move(question), timeout);
  };
}

Result<Bootstrap> bootstrap(const cluster::Config& config, const PeerGetter& ask, const cluster::ResolveHost& resolve,
                            LogState log_state) {
  // With `auto` the log is created earlier. If it has vanished since, founding a cluster here would bypass every check.
  if (config.is_auto()) return invalid("the log in " + config.effective_wal_dir() + " is gone; start again");
  if (cluster::wants_discovery(config)) {
    const Result<Discovered> found = discover(config);
    if (!found.ok()) return found.status();
    cluster::Config as_told = config;
    as_told.initial_cluster = found->initial_cluster;
    as_told.initial_cluster_token = found->token;
    as_told.discovery = {};
    as_told.discovery_srv.clear();
    return bootstrap(as_told, ask, found->resolve ? found->resolve : resolve, log_state);
  }
  Result<std::vector<cluster::Member>> members = configured_members(config, resolve);
  if (!members.ok()) return members.status();
  return config.existing_cluster ? join_cluster(config, std::move(*members), ask, resolve, log_state)
                                 : found_cluster(config, std::move(*members), ask, log_state);
}

Result<PeerMemberList> parse_members_response(const peer::Answer& answer) {
  nlohmann::json list = base::parse_json(answer.body);
  // The error of a member without a leader includes the list that it last knew.
  if (answer.status == 503 && list.contains("lastKnownMembers")) list = nlohmann::json(list["lastKnownMembers"]);
  if (!list.is_array()) return invalid("the answer is not a list of members: " + answer.body.substr(0, 200));
  PeerMemberList out;
  for (const nlohmann::json& item : list) {
    Result<cluster::ConfChangeContext> member = cluster::parse_conf_change_context(base::dump_json(item));
    if (!member.ok()) return member.status();
    out.members.push_back(std::move(member->member));
  }
  const std::optional<uint64_t> id = base::parse_hex(answer.find("x-etcd-cluster-id"));
  if (!id) {
    return invalid("strconv.ParseUint: parsing \"" + std::string(answer.find("x-etcd-cluster-id")) + "\": invalid syntax");
  }
  out.cluster_id = *id;
  std::sort(out.members.begin(), out.members.end(),
            [](const cluster::Member& a, const cluster::Member& b) { return a.id < b.id; });
  return out;
}

std::optional<MinorVersion> parse_minor_version(std::string_view text) {
  int parts[3] = {0, 0, 0};
  size_t part = 0, digits = 0;
  for (const char c : text) {
    if (c == '.') {
      if (digits == 0 || ++part == 3) return std::nullopt;
      digits = 0;
    } else if (c >= '0' && c <= '9') {
      if (++digits > 6) return std::nullopt;
      parts[part] = parts[part] * 10 + (c - '0');
    } else if ((c == '-' || c == '+') && part == 2 && digits > 0) {
      break;  // "3.7.0-rc.1": what follows does not count
    } else {
      return std::nullopt;
    }
  }
  if (part != 2 || digits == 0) return std::nullopt;
  return MinorVersion{parts[0], parts[1]};
}

Result<PeerVersions> parse_version_response(const peer::Answer& answer) {
  const nlohmann::json object = base::parse_json(answer.body);
  const auto text = [&](const char* key) {
    const auto found = object.find(key);
    return found != object.end() && found->is_string() ? found->get<std::string>() : std::string();
  };
  if (!object.is_object()) return invalid("the answer is not a version: " + answer.body.substr(0, 200));
  return PeerVersions{text("etcdserver"), text("etcdcluster"), object.contains("holdsClusterVersion")};
}

Result<PeerVersions> fetch_versions(const PeerGetter& ask, const cluster::Member& member, base::Duration timeout) {
  return ask_member(ask, member, "/version", timeout, parse_version_response);
}

}  // namespace discovery
