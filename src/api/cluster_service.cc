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
void fill_member_list(const member::Node& node, Response& response) {
  fill_header(node, 0, response.mutable_header());
  response.mutable_header()->clear_revision();
  for (const auto& [id, member] : node.membership().members()) fill_member(member, response.add_members());
}

using SharedCall = std::shared_ptr<rpc::UnaryCall>;

SharedCall share(rpc::UnaryCall call) { return std::make_shared<rpc::UnaryCall>(std::move(call)); }

// Answers `call` with the contents of `response` plus the members after the change.
template <class Response>
member::Reconfiguration::Done answer_when_changed(member::Node& node, SharedCall call, Response response = {}) {
  return [&node, call = std::move(call), response = std::move(response)](const Status& status) mutable {
    if (!status.ok()) return call->finish(status);
    fill_member_list(node, response);
    call->finish(response.SerializeAsString());
  };
}

member::Reconfiguration::Gone make_cancel_check(SharedCall call) {
  return [call = std::move(call)] { return !*call || call->cancelled(); };
}

class MemberListReader final : public member::Reader {
 public:
  MemberListReader(member::Node& node, rpc::UnaryCall call) : node_(node), call_(std::move(call)) {}
  void read(const base::Status& status) override {
    if (!status.ok()) return call_.finish(status);
    etcdserverpb::MemberListResponse response;
    fill_member_list(node_, response);
    call_.finish(response.SerializeAsString());
  }

 private:
  member::Node& node_;
  rpc::UnaryCall call_;
};

void list_members(member::Node& node, member::Caller, rpc::UnaryCall call) {
  etcdserverpb::MemberListRequest request;
  if (!read_request(call, &request)) return;
  auto reader = std::make_unique<MemberListReader>(node, std::move(call));
  if (request.linearizable()) return node.linearizable_read(std::move(reader));
  reader->read(base::Status());
}

void add_member(member::Node& node, member::Caller, rpc::UnaryCall call) {
  etcdserverpb::MemberAddRequest request;
  if (!read_request(call, &request)) return;
  base::Result<net::Urls> urls = net::parse_urls({request.peerurls().begin(), request.peerurls().end()});
  if (!urls.ok()) return call.finish(member::errors::bad_member_urls());
  cluster::Member member;
  member.peer_urls = texts(*urls);
  member.is_learner = request.islearner();
  member.id = cluster::member_id(member.peer_urls, "", node.environment().loop.clock().unix_ns() / 1'000'000'000);
  etcdserverpb::MemberAddResponse response;
  fill_member(member, response.mutable_member());
  const SharedCall shared = share(std::move(call));
  node.reconfiguration().add(member, answer_when_changed(node, shared, std::move(response)), make_cancel_check(shared));
}

void remove_member(member::Node& node, member::Caller, rpc::UnaryCall call) {
  etcdserverpb::MemberRemoveRequest request;
  if (!read_request(call, &request)) return;
  const SharedCall shared = share(std::move(call));
  node.reconfiguration().remove(NodeId(request.id()), answer_when_changed<etcdserverpb::MemberRemoveResponse>(node, shared),
                                make_cancel_check(shared));
}

void update_member(member::Node& node, member::Caller, rpc::UnaryCall call) {
  etcdserverpb::MemberUpdateRequest request;
  if (!read_request(call, &request)) return;
  // Go etcd accepts any text here, and crashes when it dials it.
  const std::vector<std::string> urls(request.peerurls().begin(), request.peerurls().end());
  if (!net::parse_urls(urls).ok()) return call.finish(member::errors::bad_member_urls());
  const SharedCall shared = share(std::move(call));
  node.reconfiguration().update(NodeId(request.id()), urls,
                                answer_when_changed<etcdserverpb::MemberUpdateResponse>(node, shared),
                                make_cancel_check(shared));
}

void promote_member(member::Node& node, member::Caller caller, rpc::UnaryCall call) {
  etcdserverpb::MemberPromoteRequest request;
  if (!read_request(call, &request)) return;
  const SharedCall shared = share(std::move(call));
  const auto promote = [&node, id = NodeId(request.id()), shared](const base::Result<std::string>& token) {
    const auto done = answer_when_changed<etcdserverpb::MemberPromoteResponse>(node, shared);
    token.ok() ? node.reconfiguration().promote(id, *token, done) : done(token.status());
  };
  // The leader authenticates the caller again.
  node.is_leader() ? promote(std::string()) : node.access().token_for_members(caller, promote);
}

void report_fitness(member::Node& node, member::Caller, rpc::UnaryCall call) {
  node.fitness().survey([shared = share(std::move(call))](const base::Result<browsepb::FitnessResponse>& cluster) {
    cluster.ok() ? shared->finish(cluster->SerializeAsString()) : shared->finish(cluster.status());
  });
}

}  // namespace

void add_cluster_service(Services& services) {
  services.unary("/etcdserverpb.Cluster/MemberList", Needs::kLogin, list_members);
  services.unary("/etcdserverpb.Cluster/MemberAdd", Needs::kRoot, add_member);
  services.unary("/etcdserverpb.Cluster/MemberRemove", Needs::kRoot, remove_member);
  services.unary("/etcdserverpb.Cluster/MemberUpdate", Needs::kRoot, update_member);
  services.unary("/etcdserverpb.Cluster/MemberPromote", Needs::kRoot, promote_member);
  services.unary("/browsepb.Browse/Fitness", Needs::kLogin, report_fitness);
}

}  // namespace api
