#include "web/health_monitor.h"

#include <utility>

#include "browse.pb.h"
#include "member/access/access.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/metrics.h"
#include "member/observe/state_report.h"
#include "web/http_access.h"
#include "wire/json.h"

namespace web {
namespace {

constexpr auto kAssessmentIntervalMin = std::chrono::seconds(2);
constexpr size_t kReportsWaitingMax = 64;

bool refuses_logins(const member::Components& parts) { return member::refuses_as_learner(parts.config, parts.consensus); }

// Keeps what explains a missing leader; drops addresses, versions, sizes, certificates and error texts.
browsepb::MemberState connectivity_of(const browsepb::MemberState& state) {
  browsepb::MemberState out;
  out.mutable_member()->set_id(state.member().id());
  out.mutable_member()->set_name(state.member().name());
  out.mutable_member()->set_islearner(state.member().islearner());
  if (!state.error().empty()) out.set_error("details require a login");
  if (state.has_status()) {
    out.mutable_status()->set_leader(state.status().leader());
    out.mutable_status()->set_raftterm(state.status().raftterm());
  }
  if (state.status().has_header()) out.mutable_status()->mutable_header()->set_member_id(state.member().id());
  out.set_peers_known(state.peers_known());
  *out.mutable_connected_peers() = state.connected_peers();
  out.set_wal_stalled(state.wal_stalled());
  out.set_read_stalled(state.read_stalled());
  if (!state.disk_error().empty()) out.set_disk_error("the disk has stalled");
  return out;
}

rpc::HttpResponse report_response(const browsepb::MembersResponse& report) {
  wire::JsonTypes types;
  std::string json;
  const base::Status written =
      wire::message_to_json(report.SerializeAsString(), types.get(*browsepb::MembersResponse::descriptor()), {}, &json);
  return written.ok() ? with_body("application/json", std::move(json)) : plain_error(500, std::string(written.text()));
}

}  // namespace

HealthMonitor::HealthMonitor(const member::Components& parts)
    : parts_(parts),
      findings_(parts.environment.metrics.registry, "etcd_server_health_finding",
                "1 for each problem that this member sees in the cluster; etcdctl doctor explains it.",
                {"check", "member", "severity"}),
      failures_tolerated_(parts.environment.metrics.registry, "etcd_server_failures_tolerated",
                          "How many more voters may fail, as this member sees it; -1 if the cluster cannot commit.", {}),
      expiring_clients_(parts.environment.metrics.registry, "etcd_server_client_certificate_expiry_timestamp_seconds",
                        "When a client's certificate ends that is due for renewal.", {"common_name"}) {}

void HealthMonitor::on_scrape() {
  if (!started_ || parts_.environment.loop.clock().now() - *started_ >= kAssessmentIntervalMin) assess();
}

void HealthMonitor::serve_report(std::function<void(rpc::HttpResponse)> respond) {
  if (parts_.consensus.stopping()) return respond(plain_error(503, "the member is stopping"));
  if (parts_.access.enabled() && parts_.consensus.leader() != base::kNoNode && !refuses_logins(parts_)) {
    return respond(plain_error(401, "authentication is on: log in and use /v3/browse/members"));
  }
  if (waiting_.size() >= kReportsWaitingMax) return respond(plain_error(429, "too many health reports are pending"));
  waiting_.push_back(std::move(respond));
  assess();
}

void HealthMonitor::assess() {
  if (running_ || parts_.consensus.stopping()) return;
  running_ = true;
  started_ = parts_.environment.loop.clock().now();
  member::collect_states(parts_, /*compare_data=*/false, [weak = weak_from_this()](std::vector<browsepb::MemberState> states) {
    if (const std::shared_ptr<HealthMonitor> self = weak.lock()) self->publish(std::move(states));
  });
}

void HealthMonitor::publish(std::vector<browsepb::MemberState> states) {
  running_ = false;
  const auto waiting = std::exchange(waiting_, {});
  if (parts_.consensus.stopping()) {
    for (const auto& respond : waiting) respond(plain_error(503, "the member is stopping"));
    return;
  }
  browsepb::MembersResponse report = member::make_members_response(parts_, states);
  findings_.clear();
  for (const browsepb::Finding& finding : report.health().findings()) {
    findings_.with({finding.check(), finding.where(), finding.severity()}).set(1);
  }
  failures_tolerated_.with({}).set(report.health().failures_tolerated());
  expiring_clients_.clear();
  // A common name is often a user's. Only those that are due are public, so that the alert can say whose certificate to renew.
  for (const browsepb::Certificate& certificate : report.health().expiring_clients()) {
    expiring_clients_.with({certificate.name()}).set(static_cast<double>(certificate.not_after()));
  }
  if (waiting.empty()) return;
  if (parts_.access.enabled()) {
    for (browsepb::MemberState& state : states) {
      const etcdserverpb::Member listed = state.member();
      state = connectivity_of(state);
      // The console of a learner sends the user to a voter.
      if (refuses_logins(parts_) && !listed.islearner()) *state.mutable_member()->mutable_clienturls() = listed.clienturls();
    }
    report = member::make_members_response(parts_, std::move(states));
    report.mutable_header()->clear_revision();
    report.set_auth_enabled(true);
  }
  const rpc::HttpResponse response = report_response(report);
  for (const auto& respond : waiting) respond(response);
}

}  // namespace web
