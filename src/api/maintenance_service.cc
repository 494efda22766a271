#include "api/proto_call.h"
#include "api/services.h"
#include "base/bytes.h"
#include "base/log.h"
#include "member/errors.h"
#include "member/maintenance/defragmenter.h"
#include "member/maintenance/maintainer.h"
#include "member/observe/state_report.h"
#include "member/replication/reconfiguration.h"
#include "member/versions/version_monitor.h"

namespace api {
namespace {

using base::Code;
using base::Status;

void answer_status(const Components& parts, member::Caller, rpc::UnaryCall call) {
  etcdserverpb::StatusRequest request;
  if (!read_request(call, &request)) return;
  const etcdserverpb::StatusResponse response = member::status_of(parts);
  call.finish(response.SerializeAsString());
}

void hash_revision(const Components& parts, int64_t revision, const std::shared_ptr<rpc::UnaryCall>& shared) {
  parts.maintainer.hash_kv(revision, [&parts, shared](const base::Result<member::HashAnswer>& hash) {
    if (!hash.ok()) return shared->finish(hash.status());
    etcdserverpb::HashKVResponse response;
    fill_header(parts.consensus, hash->current_revision, response.mutable_header());
    response.set_hash(hash->hash);
    response.set_compact_revision(hash->compact_revision);
    response.set_hash_revision(hash->revision);
    shared->finish(response.SerializeAsString());
  });
}

void answer_hash_kv(const Components& parts, member::Caller, rpc::UnaryCall call) {
  etcdserverpb::HashKVRequest request;
  if (!read_request(call, &request)) return;
  auto shared = std::make_shared<rpc::UnaryCall>(std::move(call));
  const int64_t revision = request.revision();
  if (revision <= parts.store.current_revision()) return hash_revision(parts, revision, shared);
  // Another member may have acknowledged that revision already. If this fails, the local state decides.
  parts.consensus.catch_up([&parts, revision, shared](const Status&) { hash_revision(parts, revision, shared); });
}

void answer_hash(const Components& parts, member::Caller, rpc::UnaryCall call) {
  etcdserverpb::HashRequest request;
  if (!read_request(call, &request)) return;
  auto shared = std::make_shared<rpc::UnaryCall>(std::move(call));
  parts.maintainer.hash_database([&parts, shared](const base::Result<member::DatabaseHashAnswer>& hash) {
    if (!hash.ok()) return shared->finish(hash.status());
    etcdserverpb::HashResponse response;
    fill_header(parts.consensus, hash->current_revision, response.mutable_header());
    response.set_hash(hash->hash);
    shared->finish(response.SerializeAsString());
  });
}

void answer_defragment(const Components& parts, member::Caller, rpc::UnaryCall call) {
  etcdserverpb::DefragmentRequest request;
  if (!read_request(call, &request)) return;
  base::log::info("starting defragment");
  if (parts.config.feature_gates.enabled(cluster::Feature::kStopGrpcServiceOnDefrag))
    parts.health.stop_serving("defrag is active");
  auto shared = std::make_shared<rpc::UnaryCall>(std::move(call));
  parts.defragmenter.run([&parts, shared](const Status& done) {
    parts.health.start_serving();
    if (!done.ok()) {
      base::log::warn("failed to defragment", {{"error", done}});
      return shared->finish(done);
    }
    base::log::info("finished defragment");
    shared->finish(etcdserverpb::DefragmentResponse().SerializeAsString());
  });
}

void answer_move_leader(const Components& parts, member::Caller, rpc::UnaryCall call) {
  etcdserverpb::MoveLeaderRequest request;
  if (!read_request(call, &request)) return;
  parts.reconfiguration.move_leader(base::NodeId(request.targetid()), parts.consensus.request_timeout(),
                                    [call = std::move(call)](const Status& done) mutable {
                                      if (!done.ok()) return call.finish(done);
                                      call.finish(etcdserverpb::MoveLeaderResponse().SerializeAsString());
                                    });
}

void answer_downgrade(const Components& parts, member::Caller, rpc::UnaryCall call) {
  using etcdserverpb::DowngradeRequest;
  DowngradeRequest request;
  if (!read_request(call, &request)) return;
  auto done = [&parts, call = std::move(call)](const base::Result<std::string>& version) mutable {
    if (!version.ok()) {
      base::log::warn("reject downgrade request", {{"error", version.status()}});
      return call.finish(version.status());
    }
    etcdserverpb::DowngradeResponse response;
    fill_header(parts.consensus, parts.store.current_revision(), response.mutable_header());
    response.set_version(*version);
    call.finish(response.SerializeAsString());
  };
  switch (request.action()) {
    case DowngradeRequest::VALIDATE:
      return parts.versions.validate_downgrade(request.version(), std::move(done));
    case DowngradeRequest::ENABLE:
      return parts.versions.enable_downgrade(request.version(), std::move(done));
    case DowngradeRequest::CANCEL:
      return parts.versions.cancel_downgrade(std::move(done));
    default:
      return done(Status(Code::kUnknown, "etcdserver: unknown method"));
  }
}

// The answer of an applied alarm request; the header's revision is the store's.
class AlarmWaiter final : public CallWaiter {
 public:
  AlarmWaiter(const Components& parts, rpc::UnaryCall call) : CallWaiter(std::move(call)), parts_(parts) {}
  void done(member::Outcome outcome) override {
    if (!outcome.status.ok()) return call_.finish(std::move(outcome.status));
    etcdserverpb::AlarmResponse response;
    VERIFY(response.ParseFromString(outcome.fields));
    fill_header(parts_.consensus, parts_.store.current_revision(), response.mutable_header());
    call_.finish(response.SerializeAsString());
  }

 private:
  const Components& parts_;
};

void propose_alarm(const Components& parts, member::Caller caller, rpc::UnaryCall call) {
  const std::string body(call.request());
  propose_for(parts.consensus, caller, wire::Op::kAlarm, body, std::make_unique<AlarmWaiter>(parts, std::move(call)));
}

// Any authenticated user may list alarms; only root may change them.
void answer_alarm(const Components& parts, member::Caller caller, rpc::UnaryCall call) {
  etcdserverpb::AlarmRequest request;
  if (!read_request(call, &request)) return;
  if (!etcdserverpb::AlarmRequest::AlarmAction_IsValid(request.action())) {  // Go members would crash on it.
    return call.finish(Status(Code::kInvalidArgument, "etcdserver: unknown alarm action " + std::to_string(request.action())));
  }
  const bool changes = request.action() != etcdserverpb::AlarmRequest::GET;
  changes ? run_if_root(parts.access, std::move(caller), std::move(call), std::bind_front(propose_alarm, std::cref(parts)))
          : propose_alarm(parts, std::move(caller), std::move(call));
}

}  // namespace

void add_maintenance_service(Service<Components> service) {
  service.unary("/etcdserverpb.Maintenance/Status", Needs::kLogin, answer_status, OnLearner::kServed);
  service.unary("/etcdserverpb.Maintenance/HashKV", Needs::kRoot, answer_hash_kv);
  service.unary("/etcdserverpb.Maintenance/Hash", Needs::kRoot, answer_hash);
  service.unary("/etcdserverpb.Maintenance/Defragment", Needs::kRoot, answer_defragment);
  service.unary("/etcdserverpb.Maintenance/MoveLeader", Needs::kRoot, answer_move_leader);
  service.unary("/etcdserverpb.Maintenance/Downgrade", Needs::kRoot, answer_downgrade);
  service.unary("/etcdserverpb.Maintenance/Alarm", Needs::kLogin, answer_alarm);
}

}  // namespace api
