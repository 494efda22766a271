#include "modes/ctl/membership/cluster_access.h"

#include <algorithm>
#include <utility>

#include "member/operations/quorum_check.h"
#include "modes/ctl/endpoint_connection.h"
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

// What any member's status says about the member `id`.
browsepb::Condition condition_in(const etcdserverpb::StatusResponse& status, uint64_t id) {
  browsepb::Condition condition;
  for (const std::string& error : status.errors()) {
    if (wire::parse_status_problem(error).is_corrupt_alarm_of(id)) condition.set_corrupt_alarm(true);
  }
  return condition;
}

}  // namespace

// After a failure to connect, all calls fail at once.
class ClusterAccess::EndpointClient {
 public:
  // Logs in, unless a token is given.
  EndpointClient(const Setup& setup, const std::string& url, const std::string& token = "") {
    if (const Exit exit = connection_.open(setup, url, token); exit.code != cli::kExitOk) {
      const Code code = exit.timed_out ? Code::kDeadlineExceeded : Code::kUnavailable;
      failure_ = Status(exit.code == cli::kExitBadArguments ? Code::kInvalidArgument : code, exit.error);
    }
  }

  std::string token() const { return failure_.ok() ? connection_.token() : ""; }

  // The caller decides about retries, so every request is sent at most once.
  Status call(const char* method, const google::protobuf::MessageLite& request, google::protobuf::MessageLite& response,
              base::Duration extra_time = {}) {
    if (!failure_.ok()) return failure_;
    Status status = connection_.call(method, request, client::Retry::kWrite, response, extra_time);
    if (status == connection_.dial_status()) failure_ = status;
    return status;
  }

 private:
  Status failure_;
  EndpointConnection connection_;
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
  const browsepb::Condition condition = condition_in(reference, member.id());
  const auto problem = [&condition](bool has_caught_up) { return member::judge_fitness(condition, has_caught_up).problem(); };
  if (!problem(true).empty()) return problem(true);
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
    if (!surveyed.ok() && surveyed.code() != Code::kUnimplemented) return problem(false);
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
  return problem(caught_up);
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
