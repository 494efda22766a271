#include "modes/ctl/health/cluster_survey.h"

#include <algorithm>
#include <chrono>
#include <list>
#include <tuple>

#include "base/bytes.h"
#include "base/key_file.h"
#include "base/read_time.h"
#include "modes/ctl/endpoint_connection.h"
#include "modes/ctl/health/metrics_facts.h"
#include "modes/ctl/page_reader.h"
#include "modes/ctl/print/readable.h"
#include "net/tls/certificate.h"
#include "net/tls/tls_files.h"
#include "wire/json.h"

namespace ctl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using browsepb::MemberState;
using member::AddressProblem;

constexpr auto kPeerQueryTimeout = std::chrono::seconds(5);  // what a member may spend asking its peers
constexpr auto kHashTimeout = std::chrono::seconds(65);      // a hash reads all data
constexpr base::Duration kExplanationTimeout = std::chrono::seconds(2);
// A member that waits to start answers on its client port only if it has met another history.
constexpr std::string_view kWaitingPrefix = "waiting to start: ";

int64_t wall_clock_ms() {
  return std::chrono::duration_cast<std::chrono::milliseconds>(std::chrono::system_clock::now().time_since_epoch()).count();
}

const MemberState* find_state(const std::vector<MemberState>& states, uint64_t id) {
  const auto found = std::ranges::find(states, id, [](const MemberState& state) { return state.member().id(); });
  return found == states.end() ? nullptr : &*found;
}

// Empty if there is none. A file that cannot be loaded has already failed the connections.
std::vector<browsepb::Certificate> read_own_certificate(const std::string& path) {
  if (path.empty()) return {};
  const Result<std::string> text = base::read_key_file(path);
  const Result<net::Certificate> parsed = text.ok() ? net::parse_pem_certificate(*text) : text.status();
  if (!parsed.ok()) return {};
  const net::CertificateValidity validity = net::validity_of(parsed->get());
  browsepb::Certificate certificate;
  certificate.set_name(validity.common_name);
  certificate.set_not_before(validity.not_before);
  certificate.set_not_after(validity.not_after);
  return {certificate};
}

// The connection to one URL, and what the member there reports about itself.
class MemberProbe {
 public:
  MemberProbe(const Setup& setup, const std::string& url, bool is_explicit)
      : setup_(setup), url_(url), is_explicit_(is_explicit) {
    failure_ = connection_.open(setup, url);
    refresh();
  }

  const std::string& url() const { return url_; }
  bool is_explicit() const { return is_explicit_; }
  bool is_at(const std::string& url) const { return url == url_ || url.ends_with("://" + url_); }
  bool responds() const { return state_.has_status(); }
  // The member has no leader, so a login is impossible; only its public pages were read.
  bool is_anonymous() const { return responds() && failure_.code != cli::kExitOk; }
  const Exit& failure() const { return failure_; }
  bool has_explained() const { return has_explained_; }
  MemberState::ErrorCause cause() const { return member::error_cause(connection_.dial_status()); }
  // A gateway has led the request for the metrics to another member.
  bool is_balanced() const { return is_balanced_; }
  std::string compiler() const { return metrics_.member_id == id() ? metrics_.compiler : ""; }
  const MemberState& state() const { return state_; }
  const etcdserverpb::StatusResponse& status() const { return state_.status(); }
  uint64_t id() const { return status().header().member_id(); }
  base::Duration hash_timeout() const { return kHashTimeout + base::read_time_max(static_cast<uint64_t>(status().dbsize())); }

  Status call(const char* method, const google::protobuf::MessageLite& request, google::protobuf::MessageLite& response,
              base::Duration extra_time = {}) {
    if (failure_.code != cli::kExitOk) return Status(Code::kUnavailable, failure_.error);
    return connection_.call(method, request, client::Retry::kRead, response, extra_time);
  }

  // Reads the status and the metrics again.
  void refresh() {
    state_.Clear();
    etcdserverpb::StatusResponse response;
    const Status status = call("/etcdserverpb.Maintenance/Status", etcdserverpb::StatusRequest(), response);
    const bool was_connected = failure_.code == cli::kExitOk;
    if (!status.ok() && was_connected) failure_ = failed(status);
    const Status& dialed = connection_.dial_status();
    if (!dialed.ok()) failure_ = cli::fail(failure_.code, dialed);
    if (!dialed.ok() || (was_connected && status.code() == Code::kDeadlineExceeded)) return;
    read_metrics();
    if (status.ok()) {
      if (metrics_.member_id != 0 && metrics_.member_id != response.header().member_id()) {
        is_balanced_ = true;
        metrics_ = MetricsFacts();
        state_.Clear();
      }
      if (response.dbsizequota() == 0) response.set_dbsizequota(metrics_.quota_bytes);  // before etcd 3.6
      *state_.mutable_status() = std::move(response);
    } else if (metrics_.member_id != 0 && !metrics_.has_leader) {
      state_.mutable_status()->mutable_header()->set_member_id(metrics_.member_id);
      state_.mutable_status()->set_islearner(metrics_.is_learner);
    }
  }

  // All members as this one sees them; empty if it cannot list them. Go etcd gives the list without states.
  std::vector<MemberState> view(bool compare_data = false) {
    browsepb::MembersRequest request;
    request.set_compare_data(compare_data);
    browsepb::MembersResponse report;
    if (is_anonymous()) read_public_report(report);
    if (report.members_size() > 0 ||
        call("/browsepb.Browse/Members", request, report, compare_data ? hash_timeout() : kPeerQueryTimeout).ok()) {
      // The report compares clocks with this member's.
      for (MemberState& entry : *report.mutable_members())
        entry.set_clock_ahead_ms(entry.clock_ahead_ms() + state_.clock_ahead_ms());
      return {report.members().begin(), report.members().end()};
    }
    std::vector<MemberState> states;
    etcdserverpb::MemberListResponse list;
    if (!compare_data && call("/etcdserverpb.Cluster/MemberList", etcdserverpb::MemberListRequest(), list).ok()) {
      for (const etcdserverpb::Member& listed : list.members()) {
        if (listed.id() != 0) *states.emplace_back().mutable_member() = listed;  // A gRPC proxy lists itself, without an id.
      }
    } else if (is_anonymous()) {
      for (const uint64_t known : metrics_.known_members) {
        etcdserverpb::Member& listed = *states.emplace_back().mutable_member();
        listed.set_id(known);
        listed.set_name(base::hex(known));
      }
    }
    return states;
  }

  // A member that is starting holds its clients, as Go etcd does, but it tells a probe why.
  void explain_silence() {
    const Result<std::string> page = read("/readyz", std::min(setup_.command_timeout, kExplanationTimeout), nullptr);
    if (!page.ok() || (!page->starts_with("etcdserver: ") && !page->starts_with(kWaitingPrefix))) return;
    has_explained_ = true;
    failure_ = cli::fail(failure_.code, escape_name(page->substr(0, page->find('\n'))));
    if (setup_.config.on_dialed) setup_.config.on_dialed(url_, Status());  // withdraws the advice for a silent server
  }

  // Clusters that were founded with the same flags have the same ids.
  bool is_other_process(MemberProbe& other) {
    const std::vector<MemberState> own_view = view(), other_view = other.view();
    const MemberState *const own = find_state(own_view, id()), *const theirs = find_state(other_view, id());
    const bool have_lineages = own != nullptr && theirs != nullptr && !own->lineage().empty() && !theirs->lineage().empty();
    const bool have_own_metrics = metrics_.member_id == id() && other.metrics_.member_id == id();  // unlike a proxy
    return (have_lineages && own->lineage() != theirs->lineage()) ||
           (have_own_metrics && metrics_.started_at != other.metrics_.started_at);
  }

 private:
  Result<std::string> read(const std::string& path, base::Duration timeout, cli::PageFacts* facts) {
    return cli::read_page(url_, path, setup_.config.tls, timeout, facts);
  }

  void read_metrics() {
    cli::PageFacts facts;
    const int64_t sent_ms = wall_clock_ms();
    const Result<std::string> page = read("/metrics", setup_.command_timeout, &facts);
    metrics_ = page.ok() ? parse_metrics_facts(*page) : MetricsFacts();
    state_ = metrics_.state;
    // The Date header is truncated to whole seconds.
    if (facts.date) state_.set_clock_ahead_ms(member::clock_ahead_ms(*facts.date * 1000, sent_ms - 1000, wall_clock_ms()));
    if (facts.certificate) {
      browsepb::Certificate& served = *state_.add_certificates();
      served.set_use("clients");
      served.set_not_before(facts.certificate->not_before);
      served.set_not_after(facts.certificate->not_after);
    }
  }

  void read_public_report(browsepb::MembersResponse& report) {
    const Result<std::string> page = read("/health/report", setup_.command_timeout + kPeerQueryTimeout, nullptr);
    if (!page.ok()) return;
    wire::JsonDocuments documents(cli::kPageBytesMax);
    documents.append(*page);
    documents.end();
    wire::JsonTypes types;
    std::string_view json;
    std::string message;
    const bool parsed = documents.next(&json) == wire::JsonDocuments::Got::kDocument &&
                        wire::json_to_message(json, types.get(*browsepb::MembersResponse::descriptor()), &message).ok() &&
                        report.ParseFromString(message);
    if (!parsed) report.Clear();
  }

  const Setup& setup_;
  const std::string url_;
  const bool is_explicit_;  // named by the user, not taken from the member list
  bool is_balanced_ = false, has_explained_ = false;
  EndpointConnection connection_;
  Exit failure_;
  MetricsFacts metrics_;
  MemberState state_;
};

class ClusterSurvey {
 public:
  ClusterSurvey(const Setup& setup, SurveyFacts& facts) : setup_(setup), facts_(facts) {}

  Exit run(bool compare_data) {
    for (const std::string& url : setup_.config.endpoints) probes_.emplace_back(setup_, url, true);
    for (MemberProbe& probe : probes_) {
      if (!probe.responds()) probe.explain_silence();
      if (!probe.failure().error.starts_with(kWaitingPrefix)) continue;
      facts_.addresses.push_back({AddressProblem::Kind::kOtherLineage, 0, probe.url(), probe.failure().error});
    }
    facts_.observer_certificates = read_own_certificate(setup_.config.tls.certificate);
    facts_.unix_s = wall_clock_ms() / 1000;
    if (Exit exit = list_members(); exit.code != cli::kExitOk) {
      blame_certificates();
      return facts_.addresses.empty() ? exit : Exit();
    }
    find_strangers();
    for (const MemberState& state : view_) probe_advertised_urls(state.member());
    MemberProbe& best = *ranked().front();
    try_commit(best);
    // Every status is read again after this, so a busy cluster cannot make a member look as if it lagged.
    uint64_t committed = 0;
    for (const MemberProbe* probe : ranked()) committed = std::max(committed, probe->status().raftindex());
    for (const MemberState& state : view_) committed = std::max(committed, state.status().raftindex());
    facts_.committed_index = committed;
    for (MemberProbe* probe : ranked()) probe->refresh();
    if (std::vector<MemberState> again = best.view(); !again.empty()) view_ = std::move(again);
    for (const MemberState& state : view_) facts_.members.push_back(merged(state, best));
    for (const MemberState& state : facts_.members) check_advertised_urls(state);
    check_endpoints();
    if (compare_data) collect_hashes(best);
    facts_.unix_s = wall_clock_ms() / 1000;
    return {};
  }

 private:
  // An outdated certificate on either side is a finding, although no member could be asked.
  void blame_certificates() {
    const bool is_own_outdated = std::ranges::any_of(facts_.observer_certificates, [this](const browsepb::Certificate& own) {
      return facts_.unix_s < own.not_before() || facts_.unix_s >= own.not_after();
    });
    for (const MemberProbe& probe : probes_) {
      if (is_own_outdated || probe.cause() == MemberState::OUTDATED_CERTIFICATE) {
        facts_.addresses.push_back({AddressProblem::Kind::kEndpoint, 0, probe.url(), probe.failure().error, probe.cause()});
      }
    }
  }

  bool is_foreign(const MemberProbe& probe) const {
    const uint64_t cluster = probe.status().header().cluster_id();
    return (cluster != 0 && cluster_id_ != 0 && cluster != cluster_id_) || std::ranges::count(strangers_, &probe) > 0;
  }

  // Endpoints with this cluster's id that serve another one: founded with the same flags, cloned or forced.
  void find_strangers() {
    for (MemberProbe* probe : ranked()) {
      MemberProbe& first = *probe_of(probe->id());
      const uint64_t leader = probe->status().leader();
      const bool is_unlisted = leader != 0 && find_state(view_, leader) == nullptr && probe != ranked().front();
      if (is_unlisted || (&first != probe && probe->is_other_process(first))) strangers_.push_back(probe);
    }
  }

  // The probes of this cluster that answer, the best informed first.
  std::vector<MemberProbe*> ranked() {
    std::vector<MemberProbe*> out;
    for (MemberProbe& probe : probes_) {
      if (probe.responds() && !is_foreign(probe)) out.push_back(&probe);
    }
    std::ranges::stable_sort(out, std::greater<>(), [](const MemberProbe* probe) {
      const etcdserverpb::StatusResponse& status = probe->status();
      return std::make_tuple(!probe->is_anonymous(), status.leader() != 0, !status.islearner(), status.raftterm(),
                             !probe->is_balanced());
    });
    return out;
  }

  MemberProbe* probe_of(uint64_t id) {
    const std::vector<MemberProbe*> all = ranked();
    const auto found = std::ranges::find(all, id, &MemberProbe::id);
    return found == all.end() ? nullptr : *found;
  }

  const MemberProbe* probe_at(const std::string& url) const {
    const auto found = std::ranges::find_if(probes_, [&](const MemberProbe& probe) { return probe.is_at(url); });
    return found == probes_.end() ? nullptr : &*found;
  }

  // The cluster under examination is the one that most of the endpoints belong to.
  Exit list_members() {
    size_t count_max = 0;
    const auto cluster_of = [](const MemberProbe& probe) { return probe.status().header().cluster_id(); };
    for (const MemberProbe& probe : probes_) {
      const auto count = static_cast<size_t>(std::ranges::count(probes_, cluster_of(probe), cluster_of));
      if (cluster_of(probe) == 0 || count <= count_max) continue;
      count_max = count;
      cluster_id_ = cluster_of(probe);
    }
    for (MemberProbe* probe : ranked()) {
      view_ = probe->view();
      if (!view_.empty()) return {};
    }
    if (probes_.empty()) return cli::fail(cli::kExitBadConnection, "etcdclient: no available endpoints");
    auto failing = std::ranges::find_if(probes_, &MemberProbe::has_explained);
    if (failing == probes_.end()) failing = std::ranges::find(probes_, false, &MemberProbe::responds);
    if (failing == probes_.end()) {
      return cli::fail(cli::kExitError, "no endpoint lists the members; name a voting member, not a learner or a gRPC proxy");
    }
    return {failing->failure().code, failing->url() + ": " + failing->failure().error, failing->failure().timed_out};
  }

  void probe_advertised_urls(const etcdserverpb::Member& listed) {
    for (const std::string& url : listed.clienturls()) {
      const MemberProbe* probe = probe_at(url);
      if (probe == nullptr) probe = &probes_.emplace_back(setup_, url, false);
      if (probe->id() == listed.id() && !is_foreign(*probe)) return;
    }
  }

  // Listing the alarms goes through the log, so it proves that the cluster commits, and it changes nothing.
  void try_commit(MemberProbe& probe) {
    if (probe.status().leader() == 0 || probe.status().islearner()) return;
    etcdserverpb::AlarmResponse response;
    const Status status = probe.call("/etcdserverpb.Maintenance/Alarm", etcdserverpb::AlarmRequest(), response);
    if (status.code() != Code::kPermissionDenied) facts_.commit = status;
    facts_.alarms.assign(response.alarms().begin(), response.alarms().end());
  }

  // `seen`: the member as `best` sees it.
  MemberState merged(const MemberState& seen, const MemberProbe& best) {
    MemberProbe* const probe = probe_of(seen.member().id());
    if (probe == nullptr) return seen.has_status() ? seen : unreachable(seen);
    if (!seen.has_status() && !seen.error().empty() && best.status().leader() != 0 && probe->status().leader() != 0) {
      facts_.addresses.push_back(
          {AddressProblem::Kind::kPeer, seen.member().id(), seen.endpoint(), seen.error(), seen.error_cause(), best.id()});
    }
    facts_.compilers[probe->id()] = probe->compiler();
    MemberState state = seen;
    if (!seen.has_status()) {
      const std::vector<MemberState> own_view = probe->view();
      if (const MemberState* own = find_state(own_view, probe->id())) state = *own;
    }
    const MemberState& direct = probe->state();
    if (state.unix_ms() == 0) {  // not a full report: Go etcd, or no login
      const auto certificates = state.certificates();
      state = direct;
      if (!certificates.empty()) *state.mutable_certificates() = certificates;
    }
    *state.mutable_member() = seen.member();
    state.set_endpoint(probe->url());
    state.set_clock_ahead_ms(direct.clock_ahead_ms());
    return state;
  }

  // A member that answers neither this machine nor a request from a peer.
  MemberState unreachable(MemberState state) {
    if (!state.error().empty() || state.member().name().empty()) return state;
    state.set_error("its client URL is unknown without a login; name it in --endpoints");
    for (const std::string& url : state.member().clienturls()) {
      const MemberProbe* probe = probe_at(url);
      if (probe == nullptr) continue;
      state.set_endpoint(url);
      state.set_error(probe->responds() ? "another member answers there" : probe->failure().error);
      state.set_error_cause(probe->cause());
      if (!probe->responds()) break;
    }
    // Go etcd cannot ask its peers for us, but its metrics show whether it is connected to them.
    for (const MemberProbe* probe : ranked()) {
      if (std::ranges::count(probe->state().connected_peers(), state.member().id()) > 0) state.mutable_status();
    }
    return state;
  }

  void check_advertised_urls(const MemberState& state) {
    if (!state.has_status()) return;
    const uint64_t id = state.member().id();
    std::optional<AddressProblem> problem;
    for (const std::string& url : state.member().clienturls()) {
      const MemberProbe* probe = probe_at(url);
      if (probe == nullptr) continue;
      const bool is_ours = probe->responds() && !is_foreign(*probe);
      if (is_ours && probe->id() == id) return;
      // One of several URLs is often localhost, where another member answers. Silence at the others says more.
      if (problem && probe->responds()) continue;
      if (probe->responds()) {
        problem = {is_ours ? AddressProblem::Kind::kOtherMember : AddressProblem::Kind::kAdvertised, id, url,
                   "another member answers at " + url + ", of a different cluster"};
      } else {
        problem = {probe->is_explicit() ? AddressProblem::Kind::kEndpoint : AddressProblem::Kind::kAdvertised, id, url,
                   probe->failure().error, probe->cause()};
      }
    }
    if (problem) facts_.addresses.push_back(*problem);
  }

  void check_endpoints() {
    // A member that is down explains a silent endpoint, even behind a mapped port.
    const bool all_respond = std::ranges::all_of(facts_.members, &MemberState::has_status);
    for (const MemberProbe& probe : probes_) {
      if (!probe.is_explicit()) continue;
      const bool is_reported = std::ranges::any_of(facts_.addresses, [&](const auto& known) { return probe.is_at(known.url); });
      if (is_foreign(probe)) {
        facts_.addresses.push_back({AddressProblem::Kind::kOtherCluster, 0, probe.url(), ""});
      } else if (!probe.responds() && all_respond && !is_reported) {
        facts_.addresses.push_back({AddressProblem::Kind::kEndpoint, 0, probe.url(), probe.failure().error, probe.cause()});
      }
    }
  }

  // A member of ours hashes all members in parallel, including learners and those that this machine cannot reach.
  void collect_hashes(MemberProbe& best) {
    const int64_t revision = member::revision_to_compare(facts_.members);
    if (revision == 0) return;
    const std::vector<MemberState> hashed = best.view(/*compare_data=*/true);
    const auto has_hash = std::ranges::find_if(hashed, &MemberState::has_hash);
    etcdserverpb::HashKVRequest request;
    request.set_revision(has_hash == hashed.end() ? revision : has_hash->hash().hash_revision());
    for (MemberState& state : facts_.members) {
      const MemberState* known = find_state(hashed, state.member().id());
      MemberProbe* const probe = probe_of(state.member().id());
      if (known != nullptr && known->has_hash()) {
        *state.mutable_hash() = known->hash();
      } else if (probe == nullptr) {
        if (known != nullptr) state.set_hash_error(known->hash_error());
      } else if (const Status status =
                     probe->call("/etcdserverpb.Maintenance/HashKV", request, *state.mutable_hash(), probe->hash_timeout());
                 status.ok()) {
        state.mutable_hash()->set_hash_revision(request.revision());  // etcd before 3.6 omits it
      } else {
        state.clear_hash();
        state.set_hash_error(std::string(status.text()));
      }
    }
  }

  const Setup& setup_;
  SurveyFacts& facts_;
  std::list<MemberProbe> probes_;
  uint64_t cluster_id_ = 0;
  std::vector<const MemberProbe*> strangers_;
  std::vector<MemberState> view_;  // all members, as the best informed member sees them
};

}  // namespace

Exit survey_cluster(const Setup& setup, bool compare_data, SurveyFacts& facts) {
  return ClusterSurvey(setup, facts).run(compare_data);
}

}  // namespace ctl
