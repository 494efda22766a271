#include "ctl/membership/cluster_access.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "ctl/interrupts.h"
#include "wire/etcd_errors.h"

namespace ctl {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr const char* kStatusMethod = "/etcdserverpb.Maintenance/Status";
constexpr const char* kMemberListMethod = "/etcdserverpb.Cluster/MemberList";
constexpr const char* kFitnessMethod = "/browsepb.Browse/Fitness";
constexpr base::Duration kSurveyTimeout = std::chrono::seconds(5);  // what a member may spend checking the others
constexpr int64_t kDefaultLearnersMax = 1;                          // Go etcd does not report its limit

etcdserverpb::MemberListRequest linearizable_list() {
  etcdserverpb::MemberListRequest request;
  request.set_linearizable(true);
  return request;
}

bool has_corrupt_alarm(const etcdserverpb::StatusResponse& status, uint64_t id) {
  return std::ranges::any_of(status.errors(),
                             [id](const std::string& error) { return wire::is_corrupt_alarm_text(error, id); });
}

}  // namespace

// The connection to one URL. Unlike Client::call, a call fails as soon as the connection is refused.
class ClusterAccess::EndpointClient {
 public:
  // Logs in, unless a token is given.
  EndpointClient(const Setup& setup, const std::string& url, const std::string& token = "") : timeout_(setup.command_timeout) {
    client::ClientConfig config = config_for(setup, url);
    config.quiet = true;
    config.on_dialed = [this, next_handler = setup.config.on_dialed](const std::string& endpoint, const Status& outcome) {
      dial_status_ = outcome;
      if (next_handler) next_handler(endpoint, outcome);
    };
    if (!token.empty()) {
      config.token = token;
      config.user = config.password = "";
    }
    if (const Exit exit = connect(config, connection_); exit.code != cli::kExitOk) {
      failure_ = Status(exit.code == cli::kExitBadArguments ? Code::kInvalidArgument : Code::kUnavailable, exit.error);
    }
  }

  std::string token() const { return failure_.ok() ? connection_.client->token() : ""; }

  // The caller decides about retries, so every request is sent at most once.
  Status call(const char* method, const google::protobuf::MessageLite& request, google::protobuf::MessageLite& response,
              base::Duration extra_time = {}) {
    if (!failure_.ok()) return failure_;
    const auto pending = std::make_shared<std::optional<Result<std::string>>>();
    dial_status_ = Status();
    connection_.client->unary(method, request.SerializeAsString(), client::Retry::kWrite,
                              connection_.clock.now() + timeout_ + extra_time,
                              [pending](Result<std::string> result) { *pending = std::move(result); });
    run_loop(connection_.loop, [&] { return pending->has_value() || !dial_status_.ok(); });
    if (!pending->has_value()) return failure_ = Status(Code::kUnavailable, std::string(dial_status_.text()));
    const Result<std::string>& result = pending->value();
    if (!result.ok()) return result.status();
    return response.ParseFromString(*result) ? Status() : Status(Code::kInternal, "malformed response");
  }

 private:
  const base::Duration timeout_;
  Status dial_status_;  // the last attempt to connect; outlives the connection, which writes it
  Status failure_;
  Connection connection_;
};

ClusterAccess::ClusterAccess(const Setup& setup) : setup_(setup), endpoints_(setup.config.endpoints) {}
ClusterAccess::~ClusterAccess() = default;

Result<browsepb::FitnessResponse> ClusterAccess::survey() {
  Status failure(Code::kInvalidArgument, "etcdclient: no available endpoints");
  std::string failures;
  for (size_t tried = 0; tried < endpoints_.size(); ++tried) {
    if (client_ == nullptr) client_ = std::make_unique<EndpointClient>(setup_, endpoints_[current_]);
    browsepb::FitnessResponse cluster;
    const Status status = survey_at(*client_, cluster);
    if (status.ok()) return cluster;
    failures += (failures.empty() ? "" : "; ") + endpoints_[current_] + ": " + std::string(status.text());
    failure = Status(status.code(), failures);
    client_.reset();
    current_ = (current_ + 1) % endpoints_.size();
  }
  return failure;
}

Status ClusterAccess::survey_at(EndpointClient& endpoint_client, browsepb::FitnessResponse& cluster) {
  Status status = endpoint_client.call(kFitnessMethod, browsepb::FitnessRequest(), cluster, kSurveyTimeout);
  if (status.code() == Code::kUnimplemented) status = survey_directly(endpoint_client, cluster);
  if (!status.ok()) return status;
  if (cluster_id_ == 0) cluster_id_ = cluster.header().cluster_id();
  if (cluster_id_ != cluster.header().cluster_id()) return Status(Code::kUnavailable, "belongs to another cluster");
  for (const browsepb::MemberFitness& fitness : cluster.members()) {
    for (const std::string& url : fitness.member().clienturls()) {
      if (std::ranges::count(endpoints_, url) == 0) endpoints_.push_back(url);
    }
  }
  return {};
}

Status ClusterAccess::survey_directly(EndpointClient& endpoint_client, browsepb::FitnessResponse& cluster) {
  etcdserverpb::MemberListResponse list;
  etcdserverpb::StatusResponse reference;
  if (Status status = endpoint_client.call(kMemberListMethod, linearizable_list(), list); !status.ok()) return status;
  if (Status status = endpoint_client.call(kStatusMethod, etcdserverpb::StatusRequest(), reference); !status.ok())
    return status;
  *cluster.mutable_header() = list.header();
  cluster.set_leader(reference.leader());
  cluster.set_learners_max(kDefaultLearnersMax);
  for (const etcdserverpb::Member& listed : list.members()) {
    browsepb::MemberFitness& fitness = *cluster.add_members();
    *fitness.mutable_member() = listed;
    fitness.set_problem("has not started");
    for (const std::string& url : listed.clienturls()) {
      fitness.set_problem(problem_at(url, fitness, reference));
      if (fitness.problem().empty()) break;
    }
  }
  return {};
}

// Empty: the member responds at `url` and has applied what `reference` knew to be committed. A voter that can report on itself
// also adds its missing links to `fitness`.
std::string ClusterAccess::problem_at(const std::string& url, browsepb::MemberFitness& fitness,
                                      const etcdserverpb::StatusResponse& reference) {
  const etcdserverpb::Member& member = fitness.member();
  if (has_corrupt_alarm(reference, member.id())) return "has a CORRUPT alarm";
  // A learner accepts no login, and does not know the tokens that are older than its snapshot.
  EndpointClient endpoint_client(setup_, url, member.islearner() ? EndpointClient(setup_, endpoints_[current_]).token() : "");
  etcdserverpb::StatusResponse status;
  if (const Status called = endpoint_client.call(kStatusMethod, etcdserverpb::StatusRequest(), status); !called.ok()) {
    return "does not respond at " + url + ": " + std::string(called.text());
  }
  if (status.header().member_id() != member.id() || status.header().cluster_id() != reference.header().cluster_id()) {
    return "is not the member that responds at " + url;
  }
  browsepb::FitnessResponse view;
  if (!member.islearner()) {
    const Status surveyed = endpoint_client.call(kFitnessMethod, browsepb::FitnessRequest(), view, kSurveyTimeout);
    if (!surveyed.ok() && surveyed.code() != Code::kUnimplemented) return "has not caught up with a leader";
  }
  for (const browsepb::MemberFitness& own : view.members()) {
    if (own.member().id() != member.id()) continue;
    *fitness.mutable_unreached_peers() = own.unreached_peers();
    return own.problem();
  }
  // A learner serves no linearizable read either.
  etcdserverpb::MemberListResponse list;
  const bool caught_up = member.islearner() ? status.leader() != 0 && status.raftappliedindex() >= reference.raftindex()
                                            : endpoint_client.call(kMemberListMethod, linearizable_list(), list).ok();
  return caught_up ? "" : "has not caught up with a leader";
}

Status ClusterAccess::change(const char* method, const google::protobuf::MessageLite& request,
                             google::protobuf::MessageLite& response) {
  VERIFY(client_ != nullptr);
  return client_->call(method, request, response);
}

Status ClusterAccess::move_leader(const etcdserverpb::Member& leader, uint64_t to) {
  etcdserverpb::MoveLeaderRequest request;
  request.set_targetid(to);
  Status status(Code::kUnavailable, "the leader has no client URL");
  for (const std::string& url : leader.clienturls()) {
    etcdserverpb::MoveLeaderResponse response;
    status = EndpointClient(setup_, url).call("/etcdserverpb.Maintenance/MoveLeader", request, response);
    if (status.ok()) break;
  }
  return status;
}

}  // namespace ctl
