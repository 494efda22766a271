#include "proxy/grpc/members.h"

#include <algorithm>

#include "base/log.h"
#include "net/run_until.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "rpc.pb.h"
#include "rpc/client/client_response.h"
#include "wire/etcd_errors.h"

namespace proxy::grpc {

using base::Code;
using base::Result;
using base::Status;

namespace {
constexpr base::Duration kMemberListTimeout = std::chrono::seconds(5);
constexpr base::Duration kRoleProbeInterval = std::chrono::seconds(1), kRoleProbeTimeout = std::chrono::seconds(1);
constexpr int kCutOffProbesMin = 3;  // members learn of a new leader at slightly different times
constexpr std::string_view kMemberListMethod = "/etcdserverpb.Cluster/MemberList";
}  // namespace

bool is_final(const Status& status) {
  if (wire::etcd_errors::kNotForLearner.matches(status) || rpc::is_stream_reset(status)) return false;
  return !status.ok() && status.code() != Code::kUnavailable && status.code() != Code::kInternal;
}

Members::Members(asio::io_context& loop, const base::Clock& clock, const Config& config)
    : loop_(loop), clock_(clock), config_(config), channel_(loop, clock, config.members), in_use_(config.members.endpoints) {}

rpc::CallOptions Members::options_for(const rpc::CallContext& client) {
  rpc::CallOptions options;
  options.deadline = client.deadline;
  for (const auto& [name, value] : client.metadata->fields()) {
    if (name != "user-agent" && name != "accept-encoding" && name != "hasleader") options.metadata.add(name, value);
  }
  return options;
}

rpc::CallOptions Members::waiting_options_for(const rpc::CallContext& client, std::function<bool()> has_client) const {
  rpc::CallOptions options = options_for(client);
  options.wait_for_ready = true;
  options.is_idempotent = client.path == "/etcdserverpb.KV/Range";
  options.is_wanted = [this, has_client = std::move(has_client)] { return !stopped_ && has_client(); };
  return options;
}

rpc::CallOptions Members::waiting_options_for(const std::shared_ptr<rpc::UnaryCall>& call) const {
  return waiting_options_for(call->context(), [call] { return !call->cancelled(); });
}

asio::awaitable<Status> Members::ask(std::string method, const google::protobuf::Message& request,
                                     google::protobuf::Message& response, base::Duration timeout) {
  rpc::CallOptions options;
  options.deadline = clock_.now() + timeout;
  options.wait_for_ready = true;
  std::string bytes = request.SerializeAsString();
  const Result<std::string> answer = co_await channel_.unary(method, std::move(bytes), std::move(options));
  if (!answer.ok()) co_return answer.status();
  if (!response.ParseFromString(*answer)) co_return Status(Code::kInternal, "cannot parse the member's response");
  co_return Status();
}

asio::awaitable<bool> Members::pause(base::Duration time) {
  if (stopped_) co_return false;
  asio::steady_timer timer(loop_, time);
  pauses_.push_back(&timer);
  co_await net::await_expiry(timer);
  std::erase(pauses_, &timer);
  co_return !stopped_;
}

// A stream opens as soon as it has a connection.
asio::awaitable<void> Members::wait_until_reachable() {
  if (stopped_) co_return;
  rpc::CallOptions options;
  options.wait_for_ready = true;
  options.is_wanted = [this] { return !stopped_; };
  (void)co_await channel_.stream("/etcdserverpb.Watch/Watch", std::move(options));
}

void Members::stop() {
  stopped_ = true;
  for (asio::steady_timer* timer : pauses_) timer->cancel();
}

asio::awaitable<Result<int64_t>> Members::renew(int64_t lease, rpc::CallOptions options) {
  Result<std::unique_ptr<rpc::ClientStream>> stream =
      co_await channel_.stream("/etcdserverpb.Lease/LeaseKeepAlive", std::move(options));
  if (!stream.ok()) co_return stream.status();
  etcdserverpb::LeaseKeepAliveRequest request;
  request.set_id(lease);
  std::string bytes = request.SerializeAsString();
  const Status written = co_await (*stream)->write(std::move(bytes));
  if (!written.ok()) co_return written;
  const Result<std::optional<std::string>> answer = co_await (*stream)->read();
  if (!answer.ok()) co_return answer.status();
  etcdserverpb::LeaseKeepAliveResponse renewed;
  if (!answer->has_value() || !renewed.ParseFromString(**answer)) co_return Status(Code::kNotFound, "the lease has expired");
  co_return renewed.ttl();
}

void Members::start_probes() {
  if (config_.members.endpoints.size() < 2) return;
  probe_all(config_.members.endpoints, Role::kUnknown);
  const auto is_voter = [](const auto& member) { return member->role == Role::kVoter; };
  net::run_until(loop_, [&] { return std::ranges::any_of(probed_, is_voter); }, clock_.now() + kRoleProbeTimeout);
}

void Members::probe_all(const std::vector<std::string>& endpoints, Role assumed) {
  probed_.clear();
  for (const std::string& endpoint : endpoints) {
    probed_.push_back(std::make_shared<Probed>(Probed{endpoint, assumed}));
    if (endpoints.size() > 1) net::spawn(loop_.get_executor(), "member probe", probe(probed_.back()));
  }
}

asio::awaitable<void> Members::probe(std::shared_ptr<Probed> member) {
  rpc::ChannelOptions alone = config_.members;
  alone.endpoints.assign(1, member->endpoint);
  rpc::Channel channel(loop_, clock_, std::move(alone));
  for (bool running = true; running;) {
    rpc::CallOptions options;
    options.deadline = clock_.now() + kRoleProbeTimeout;
    options.metadata.add("hasleader", "true");
    const Result<std::string> answer = co_await channel.unary(kMemberListMethod, std::string(), std::move(options));
    if (std::ranges::count(probed_, member) == 0) break;
    on_probed(*member, answer.status());
    use_voters();
    running = co_await pause(kRoleProbeInterval);
  }
}

// A learner refuses MemberList before it checks for a leader or the caller's login, so any other answer comes from a voter. An
// endpoint that is unreachable may come back as a learner; one that is merely slow keeps its role.
void Members::on_probed(Probed& member, const Status& answer) {
  const auto has_leader = [](const auto& one) { return one->has_leader; };
  const int cut_off_before = std::exchange(member.cut_off_probes, 0);
  member.has_leader = false;
  if (wire::etcd_errors::kNotForLearner.matches(answer)) {
    member.role = Role::kLearner;
  } else if (wire::etcd_errors::kNoLeader.matches(answer)) {
    if (std::ranges::any_of(probed_, has_leader)) member.cut_off_probes = std::min(cut_off_before + 1, kCutOffProbesMin);
    member.role = member.cut_off_probes < kCutOffProbesMin ? Role::kVoter : Role::kUnknown;
    // Its watches resume elsewhere. Its writes may still be applied, so they must not get `no leader`, which is a refusal.
    const Status cut_off(Code::kUnavailable, "the proxy closed its connection to a member that is cut off from the leader");
    if (member.role == Role::kUnknown) channel_.disconnect(member.endpoint, cut_off);
  } else if (answer.code() == Code::kUnavailable) {
    member.role = Role::kUnknown;
  } else if (answer.code() != Code::kDeadlineExceeded) {
    member.role = Role::kVoter;
    member.has_leader = true;
  }
}

// The known voters; without any, the endpoints of unknown role; as a last resort the learners, which serve serializable reads.
void Members::use_voters() {
  std::vector<std::string> best;
  for (const Role role : {Role::kVoter, Role::kUnknown, Role::kLearner}) {
    for (const std::shared_ptr<Probed>& member : probed_) {
      if (member->role == role) best.push_back(member->endpoint);
    }
    if (!best.empty()) break;
  }
  if (best == in_use_) return;
  in_use_ = best;
  channel_.set_endpoints(std::move(best));
}

asio::awaitable<void> Members::follow_addresses() {
  std::vector<std::string> known;
  while (co_await pause(config_.sync_interval)) {
    const etcdserverpb::MemberListRequest request;
    etcdserverpb::MemberListResponse members;
    const Status asked = co_await ask(std::string(kMemberListMethod), request, members, kMemberListTimeout);
    if (!asked.ok()) {
      base::log::warn("failed to sync endpoints from the member list", {{"error", asked}});
      continue;
    }
    std::vector<std::string> endpoints;
    for (const etcdserverpb::Member& member : members.members()) {
      if (member.name().empty() || member.islearner()) continue;  // not started, or a learner
      endpoints.insert(endpoints.end(), member.clienturls().begin(), member.clienturls().end());
    }
    std::ranges::sort(endpoints);
    if (endpoints.empty() || endpoints == known) continue;
    base::log::info("endpoints changed", {{"endpoints", endpoints}});
    known = endpoints;
    probe_all(endpoints, Role::kVoter);
    use_voters();
  }
}

}  // namespace proxy::grpc
