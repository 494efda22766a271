#include "api/proto_call.h"
#include "api/services.h"
#include "member/errors.h"
#include "member/operations/fitness_check.h"
#include "member/replication/reconfiguration.h"
#include "rpc.pb.h"

namespace api {
namespace {

using base::NodeId;
using base::Status;
using member::fill_member;

// Fills in the header (without a revision, as etcd does) and the current members.
template <class Response>
void fill_member_list(const Components& parts, Response& response) {
  fill_header(parts.consensus, 0, response.mutable_header());
  response.mutable_header()->clear_revision();
  for (const auto& [id, member] : parts.membership.members()) fill_member(member, response.add_members());
}

using SharedCall = std::shared_ptr<rpc::UnaryCall>;

SharedCall share(rpc::UnaryCall call) { return std::make_shared<rpc::UnaryCall>(std::move(call)); }

// Answers `call` with the contents of `response` plus the members after the change.
template <class Response>
member::Reconfiguration::Done answer_when_changed(const Components& parts, SharedCall call, Response response = {}) {
  return [&parts, call = std::move(call), response = std::move(response)](const Status& status) mutable {
    if (!status.ok()) return call->finish(status);
    fill_member_list(parts, response);
    call->finish(response.SerializeAsString());
  };
}

member::Reconfiguration::Gone make_cancel_check(SharedCall call) {
  return [call = std::move(call)] { return !*call || call->cancelled(); };
}

class MemberListReader final : public member::Reader {
 public:
  MemberListReader(const Components& parts, rpc::UnaryCall call) : parts_(parts), call_(std::move(call)) {}
  void read(const base::Status& status) override {
    if (!status.ok()) return call_.finish(status);
    etcdserverpb::MemberListResponse response;
    fill_member_list(parts_, response);
    call_.finish(response.SerializeAsString());
  }

 private:
  const Components& parts_;
  rpc::UnaryCall call_;
};

void list_members(const Components& parts, member::Caller, rpc::UnaryCall call) {
  etcdserverpb::MemberListRequest request;
  if (!read_request(call, &request)) return;
  auto reader = std::make_unique<MemberListReader>(parts, std::move(call));
  if (request.linearizable()) return parts.consensus.linearizable_read(std::move(reader));
  reader->read(base::Status());
}

void add_member(const Components& parts, member::Caller, rpc::UnaryCall call) {
  etcdserverpb::MemberAddRequest request;
  if (!read_request(call, &request)) return;
  base::Result<net::Urls> urls = net::parse_urls({request.peerurls().begin(), request.peerurls().end()});
  if (!urls.ok()) return call.finish(member::errors::bad_member_urls());
  cluster::Member member;
  member.peer_urls = texts(*urls);
  member.is_learner = request.islearner();
  member.id = cluster::member_id(member.peer_urls, "", parts.environment.loop.clock().unix_ns() / 1'000'000'000);
  etcdserverpb::MemberAddResponse response;
  fill_member(member, response.mutable_member());
  const SharedCall shared = share(std::move(call));
  parts.reconfiguration.add(member, answer_when_changed(parts, shared, std::move(response)), make_cancel_check(shared));
}

void remove_member(const Components& parts, member::Caller, rpc::UnaryCall call) {
  etcdserverpb::MemberRemoveRequest request;
  if (!read_request(call, &request)) return;
  const SharedCall shared = share(std::move(call));
  parts.reconfiguration.remove(NodeId(request.id()), answer_when_changed<etcdserverpb::MemberRemoveResponse>(parts, shared),
                               make_cancel_check(shared));
}

void update_member(const Components& parts, member::Caller, rpc::UnaryCall call) {
  etcdserverpb::MemberUpdateRequest request;
  if (!read_request(call, &request)) return;
  // Go etcd accepts any text here, and crashes when it dials it.
  const std::vector<std::string> urls(request.peerurls().begin(), request.peerurls().end());
  if (!net::parse_urls(urls).ok()) return call.finish(member::errors::bad_member_urls());
  const SharedCall shared = share(std::move(call));
  parts.reconfiguration.update(NodeId(request.id()), urls,
                               answer_when_changed<etcdserverpb::MemberUpdateResponse>(parts, shared),
                               make_cancel_check(shared));
}

void promote_member(const Components& parts, member::Caller caller, rpc::UnaryCall call) {
  etcdserverpb::MemberPromoteRequest request;
  if (!read_request(call, &request)) return;
  const SharedCall shared = share(std::move(call));
  const auto promote = [&parts, id = NodeId(request.id()), shared](const base::Result<std::string>& token) {
    const auto done = answer_when_changed<etcdserverpb::MemberPromoteResponse>(parts, shared);
    token.ok() ? parts.reconfiguration.promote(id, *token, done) : done(token.status());
  };
  // The leader authenticates the caller again.
  parts.consensus.is_leader() ? promote(std::string()) : parts.access.token_for_members(caller, promote);
}

void report_fitness(const Components& parts, member::Caller, rpc::UnaryCall call) {
  parts.fitness.survey([call = std::move(call)](const base::Result<browsepb::FitnessResponse>& cluster) mutable {
    cluster.ok() ? call.finish(cluster->SerializeAsString()) : call.finish(cluster.status());
  });
}

}  // namespace

void add_cluster_service(Service<Components> service) {
  service.unary("/etcdserverpb.Cluster/MemberList", Needs::kLogin, list_members);
  service.unary("/etcdserverpb.Cluster/MemberAdd", Needs::kRoot, add_member);
  service.unary("/etcdserverpb.Cluster/MemberRemove", Needs::kRoot, remove_member);
  service.unary("/etcdserverpb.Cluster/MemberUpdate", Needs::kRoot, update_member);
  service.unary("/etcdserverpb.Cluster/MemberPromote", Needs::kRoot, promote_member);
  service.unary("/browsepb.Browse/Fitness", Needs::kLogin, report_fitness);
}

}  // namespace api
