// The gRPC services of a member, between a call on the wire and its parts. Services is the single entry point: it admits each
// call once, authenticates the caller and passes both to the handler. An unregistered method answers Unimplemented. Owner: core
// loop. Source: etcd server/etcdserver/api/v3rpc.
#pragma once

#include <asio.hpp>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "api/audit_log.h"
#include "api/parts.h"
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

using UnaryHandler = std::function<void(member::Caller&& caller, rpc::UnaryCall&& call)>;
using StreamHandler =
    std::function<asio::awaitable<base::Status>(member::Caller&& caller, std::shared_ptr<rpc::ServerStream> stream)>;

struct Method {
  std::string path;
  Needs needs = Needs::kRoot;
  OnLearner on_learner = OnLearner::kRefused;
  UnaryHandler unary = nullptr;  // one of the two is set
  StreamHandler stream = nullptr;
};

// The checks for every call: a valid client version, a member that may serve it, and a leader if the caller requires one.
// `kind`: "unary" or "stream", for the metric.
base::Status admit(std::string_view kind, const Components& parts, const rpc::CallContext& context, OnLearner on_learner);

class Services {
 public:
  // The handlers stay with `server` when this is gone. `audit` and `tracer` may be null.
  Services(rpc::Server& server, const Components& parts, AuditLog* audit = nullptr, rpc::Tracer* tracer = nullptr);

  // `kv_op`: the request of a KV method, so that a network thread can check it (prepared_request.h).
  void unary(std::string path, Needs needs, UnaryHandler handler, OnLearner on_learner = OnLearner::kRefused,
             rpc::Pace pace = rpc::Pace::kPrompt, wire::Op kv_op = wire::Op::kNone);
  // The stream ends when its caller loses what it needs; with kPermission, the handler is responsible for that.
  void stream(std::string path, Needs needs, StreamHandler handler, OnLearner on_learner = OnLearner::kRefused);

 private:
  rpc::Server& server_;
  const std::shared_ptr<const Components> parts_;
  AuditLog* const audit_;
  rpc::Tracer* const tracer_;
};

// Registers the methods of one service, whose handlers receive its parts. The parts live as long as the server.
template <class Parts>
class Service {
 public:
  using Unary = void (*)(const Parts& parts, member::Caller caller, rpc::UnaryCall call);
  using Stream = asio::awaitable<base::Status> (*)(const Parts& parts, member::Caller caller,
                                                   std::shared_ptr<rpc::ServerStream> stream);

  Service(Services& services, Parts parts) : services_(services), parts_(std::make_shared<const Parts>(std::move(parts))) {}

  // `options`: the further arguments of Services::unary() and Services::stream().
  void unary(std::string path, Needs needs, Unary handler, auto... options) {
    const auto bound = [parts = parts_, handler](member::Caller&& caller, rpc::UnaryCall&& call) {
      handler(*parts, std::move(caller), std::move(call));
    };
    services_.unary(std::move(path), needs, bound, options...);
  }
  void stream(std::string path, Needs needs, Stream handler, auto... options) {
    const auto bound = [parts = parts_, handler](member::Caller&& caller, std::shared_ptr<rpc::ServerStream> call) {
      return handler(*parts, std::move(caller), std::move(call));
    };
    services_.stream(std::move(path), needs, bound, options...);
  }
  const Parts& parts() const { return *parts_; }

 private:
  Services& services_;
  const std::shared_ptr<const Parts> parts_;
};

// The user of a call, or else the common name of its certificate. A token that has not been verified yet gives no user.
std::string client_name(const Components& parts, const rpc::CallContext& context);

// Runs `handler` if the caller has the root role according to the cluster's current state.
void run_if_root(member::Access& access, member::Caller caller, rpc::UnaryCall call, const UnaryHandler& handler);
// Ends the stream as soon as `check` fails, even while it is idle, for as long as the returned object lives.
member::Access::Subscription end_when_denied(member::Access& access, const std::shared_ptr<rpc::ServerStream>& stream,
                                             std::function<base::Status()> check);
// Waits until this member has applied every write that was acknowledged before the call.
asio::awaitable<base::Status> read_barrier(member::Consensus& consensus);

void add_auth_service(Service<Components> service);
void add_browse_service(Service<Components> service);
void add_cluster_service(Service<Components> service);
void add_election_service(Service<ElectionParts> service);
void add_health_service(Service<Components> service);
void add_kv_service(Service<KvParts> service);
void add_lease_service(Service<Components> service);
void add_lock_service(Service<Components> service);
void add_maintenance_service(Service<Components> service);
void add_quota_service(Service<Components> service);
void add_snapshot_service(Service<Components> service);
void add_watch_service(Service<WatchParts> service);

}  // namespace api
