// The gRPC services of a member, between a call on the wire and the node. Services is the single entry point: it admits each
// call once, authenticates the caller and passes both to the handler. An unregistered method answers Unimplemented. Owner: core
// loop. Source: etcd server/etcdserver/api/v3rpc.
#pragma once

#include <asio.hpp>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "api/audit_log.h"
#include "member/access/access.h"
#include "member/node.h"
#include "rpc/server.h"

namespace rpc {
class Tracer;
}

namespace api {

enum class OnLearner : uint8_t { kRefused, kServed };

// What a caller must have while authentication is on.
enum class Needs : uint8_t {
  kNothing,
  kPermission,  // to keys, leases or users; checked by the handler, or when the entry is applied
  kLogin,
  kRoot,
};

using UnaryHandler = void (*)(member::Node& node, member::Caller caller, rpc::UnaryCall call);
using StreamHandler = asio::awaitable<base::Status> (*)(member::Node& node, member::Caller caller,
                                                        std::shared_ptr<rpc::ServerStream> stream);

struct Method {
  std::string path;
  Needs needs = Needs::kRoot;
  OnLearner on_learner = OnLearner::kRefused;
  UnaryHandler unary = nullptr;  // one of the two is set
  StreamHandler stream = nullptr;
};

// The checks for every call: a valid client version, a member that may serve it, and a leader if the caller requires one.
// `kind`: "unary" or "stream", for the metric.
base::Status admit(std::string_view kind, const member::Node& node, const rpc::CallContext& context, OnLearner on_learner);

class Services {
 public:
  // The arguments outlive this and its handlers. `audit` and `tracer` may be null.
  Services(rpc::Server& server, member::Node& node, AuditLog* audit = nullptr, rpc::Tracer* tracer = nullptr);

  // `kv_op`: the request of a KV method, so that a network thread can check it (prepared_request.h).
  void unary(std::string path, Needs needs, UnaryHandler handler, OnLearner on_learner = OnLearner::kRefused,
             rpc::Pace pace = rpc::Pace::kPrompt, wire::Op kv_op = wire::Op::kNone);
  // The stream ends when its caller loses what it needs; with kPermission, the handler is responsible for that.
  void stream(std::string path, Needs needs, StreamHandler handler, OnLearner on_learner = OnLearner::kRefused);

  const std::vector<std::shared_ptr<const Method>>& methods() const { return methods_; }
  member::Node& node() const { return node_; }

 private:
  rpc::Server& server_;
  member::Node& node_;
  AuditLog* const audit_;
  rpc::Tracer* const tracer_;
  std::vector<std::shared_ptr<const Method>> methods_;
};

// Runs `handler` if the caller has the root role according to the cluster's current state.
void run_if_root(member::Node& node, member::Caller caller, rpc::UnaryCall call, UnaryHandler handler);
// Ends the stream as soon as `check` fails, even while it is idle, for as long as the returned object lives.
member::Access::Subscription end_when_denied(member::Access& access, const std::shared_ptr<rpc::ServerStream>& stream,
                                             std::function<base::Status()> check);
// Waits until this member has applied every write that was acknowledged before the call.
asio::awaitable<base::Status> read_barrier(member::Node& node);

void add_all_services(Services& services);
void add_auth_service(Services& services);
void add_browse_service(Services& services);
void add_cluster_service(Services& services);
void add_election_service(Services& services);
void add_health_service(Services& services);
void add_kv_service(Services& services);
void add_lease_service(Services& services);
void add_lock_service(Services& services);
void add_maintenance_service(Services& services);
void add_quota_service(Services& services);
void add_snapshot_service(Services& services);
void add_watch_service(Services& services);

}  // namespace api
