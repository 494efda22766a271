// The gRPC services of a member: what stands between a call on the wire and the node. All methods come in by one door: Services
// admits each call once, finds out who asks, and hands the handler both. A method nobody registered answers Unimplemented.
// Owner: core loop. Source: etcd server/etcdserver/api/v3rpc.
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
  kRights,  // to keys, leases or users: the handler looks at them, or the member when it applies the entry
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

// What every call must pass, whoever asks: a readable client version, a member that may serve it, a leader if the caller wants
// one. `kind`: "unary" or "stream", for the metric.
base::Status admit(std::string_view kind, const member::Node& node, const rpc::CallContext& context, OnLearner on_learner);

class Services {
 public:
  // All outlive this and what it has registered. `audit`: null: nobody wants to know who did what. `tracer`: null: no traces.
  Services(rpc::Server& server, member::Node& node, AuditLog* audit = nullptr, rpc::Tracer* tracer = nullptr)
      : server_(server), node_(node), audit_(audit), tracer_(tracer) {}

  void unary(std::string path, Needs needs, UnaryHandler handler, OnLearner on_learner = OnLearner::kRefused,
             rpc::Pace pace = rpc::Pace::kPrompt);
  // A stream whose caller may no longer have what it needs is ended; kRights: its handler sees to that.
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

// Goes on with `handler` if the caller has root's rights, as the cluster knows them now.
void as_root(member::Node& node, member::Caller caller, rpc::UnaryCall call, UnaryHandler handler);
// Ends the stream as soon as `check` refuses its caller, also while nothing is sent, for as long as what this returns lives.
member::Access::Attention end_when_refused(member::Access& access, const std::shared_ptr<rpc::ServerStream>& stream,
                                           std::function<base::Status()> check);
// Waits until this member has applied all that was acknowledged before.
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
void add_snapshot_service(Services& services);
void add_watch_service(Services& services);

}  // namespace api
