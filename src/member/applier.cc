#include "member/applier.h"

#include "auth/errors.h"
#include "base/bytes.h"
#include "base/log.h"
#include "cluster/conf_state_json.h"
#include "datadir/bootstrap.h"
#include "etcdserver.pb.h"
#include "member/access/access.h"
#include "member/entry_check.h"
#include "member/errors.h"
#include "member/leases.h"
#include "member/maintenance/maintainer.h"
#include "member/metrics.h"
#include "member/node.h"
#include "member/observe/request_log.h"
#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"
#include "member/v2_store.h"
#include "membership.pb.h"
#include "mvcc/request.h"
#include "raft.pb.h"
#include "rpc.pb.h"
#include "storage/keyspace.h"

namespace member {
namespace {

using base::Code;
using base::NodeId;
using base::Status;

template <class Message>
bool read(std::string_view bytes, Message* out) {
  return out->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
}

Outcome malformed() { return {Status(Code::kInternal, "etcdserver: the log entry holds a malformed request"), 0, {}}; }

[[noreturn]] void stop_at(base::Index index, base::Term term, const std::string& why) {
  base::fatal("cannot apply entry " + std::to_string(index.value()) + " (term " + std::to_string(term.value()) +
              ") of the log: " + why + "; without it this member's data could differ from that of the others");
}

}  // namespace

std::string_view op_name(wire::Op op) {
  using wire::Op;
  switch (op) {
    case Op::kRange:
      return "Range";
    case Op::kPut:
      return "Put";
    case Op::kDeleteRange:
      return "DeleteRange";
    case Op::kTxn:
      return "Txn";
    case Op::kCompaction:
      return "Compaction";
    case Op::kAlarm:
      return "Alarm";
    case Op::kLeaseGrant:
      return "LeaseGrant";
    case Op::kLeaseRevoke:
      return "LeaseRevoke";
    case Op::kLeaseCheckpoint:
      return "LeaseCheckpoint";
    case Op::kAuthenticate:
      return "Authenticate";
    case Op::kAuthEnable:
      return "AuthEnable";
    case Op::kAuthDisable:
      return "AuthDisable";
    case Op::kAuthStatus:
      return "AuthStatus";
    case Op::kAuthUserAdd:
      return "AuthUserAdd";
    case Op::kAuthUserDelete:
      return "AuthUserDelete";
    case Op::kAuthUserGet:
      return "AuthUserGet";
    case Op::kAuthUserChangePassword:
      return "AuthUserChangePassword";
    case Op::kAuthUserGrantRole:
      return "AuthUserGrantRole";
    case Op::kAuthUserRevokeRole:
      return "AuthUserRevokeRole";
    case Op::kAuthUserList:
      return "AuthUserList";
    case Op::kAuthRoleList:
      return "AuthRoleList";
    case Op::kAuthRoleAdd:
      return "AuthRoleAdd";
    case Op::kAuthRoleDelete:
      return "AuthRoleDelete";
    case Op::kAuthRoleGet:
      return "AuthRoleGet";
    case Op::kAuthRoleGrantPermission:
      return "AuthRoleGrantPermission";
    case Op::kAuthRoleRevokePermission:
      return "AuthRoleRevokePermission";
    case Op::kClusterVersionSet:
      return "ClusterVersionSet";
    case Op::kClusterMemberAttrSet:
      return "ClusterMemberAttrSet";
    case Op::kV2:
      return "V2";
    default:
      return "unknown";
  }
}

mvcc::Rules rules_of(const Node& node) {
  const std::optional<datadir::MinorVersion> version = datadir::parse_minor_version(node.cluster_version());
  return version && *version < datadir::MinorVersion{3, 7} ? mvcc::Rules::kUpTo36 : mvcc::Rules::kSince37;
}

void Applier::apply(base::Index index, base::Term term, const std::shared_ptr<const std::string>& data) {
  node_.commits().set_applied(index, term);
  if (data == nullptr || data->empty()) return node_.on_empty_entry(term);
  wire::InternalRequest request;
  // Without a header it was written long ago, in this form or an older one.
  if (!wire::parse(*data, request) || (!request.has_header && !is_well_formed(*data))) {
    return apply_old_request(index, term, *data);
  }
  base::Instant deadline;
  std::unique_ptr<Waiter> waiter = node_.take_waiter(request.id(), &deadline);
  const base::Clock& clock = node_.environment().loop.clock();
  const base::Instant before = clock.now();
  Outcome outcome = execute(index, request, waiter != nullptr ? mvcc::Answer::kWanted : mvcc::Answer::kUnread);
  const base::Instant after = clock.now();
  const bool good = outcome.status.ok();
  // Whatever reads a malformed body fails. Looked for only now, so that good entries are read once.
  if (!good && !is_well_formed(*data)) stop_at(index, term, "failed to unmarshal raft entry");
  OpMetrics& metrics = metrics_[request.op];
  const bool applied = good || outcome.status == mvcc::errors::compacted();
  if (metrics[applied] == nullptr) {
    metrics[applied] =
        &node_.metrics().apply_duration.with({"v3", std::string(op_name(request.op)), applied ? "true" : "false"});
  }
  metrics[applied]->observe_ns((after - before).count());
  const AppliedEntry entry{*data, request, outcome, after - before, !applied};
  if (entry.took > node_.config().warning_apply_duration || entry.failed) log_applied(node_, entry);
  if (waiter == nullptr) return;
  if (!good && outcome.status == auth::errors::old_revision()) {
    // Somebody's rights changed on the way. Every member has left the entry out: it may come again.
    if (const std::optional<auth::Identity> who = node_.access().renewed(request.header)) {
      return node_.propose(*who, request.op, request.body, std::move(waiter));
    }
  }
  const base::Duration took = after - (deadline - node_.request_timeout());
  node_.metrics().record_request(op_name(request.op), true, took);
  if (took > kTraceFrom) log_slow_write(node_, entry, took);
  waiter->done(std::move(outcome));
}

// The filters before the store (wire-and-disk 5.3): what an active alarm forbids.
Status Applier::refuse(const wire::InternalRequest& request) const {
  using wire::Op;
  if (node_.alarms().any(AlarmType::kCorrupt)) {
    switch (request.op) {
      case Op::kPut:
      case Op::kRange:
      case Op::kDeleteRange:
      case Op::kTxn:
      case Op::kCompaction:
      case Op::kLeaseGrant:
      case Op::kLeaseRevoke:
        return errors::corrupt();
      default:
        break;
    }
  }
  if (node_.alarms().any(AlarmType::kNoSpace)) {
    if (request.op == Op::kPut || request.op == Op::kLeaseGrant) return errors::no_space();
    if (request.op == Op::kTxn && mvcc::request_cost(request.op, request.body) > 0) return errors::no_space();
  }
  return {};
}

Outcome Applier::execute(base::Index index, const wire::InternalRequest& request, mvcc::Answer answer) {
  using wire::Op;
  Status refused = refuse(request);
  if (refused.ok()) refused = node_.access().check_entry(request);
  if (!refused.ok()) return {std::move(refused), 0, {}};
  switch (request.op) {
    case Op::kPut:
    case Op::kLeaseGrant:
    case Op::kTxn: {
      // The quota never rejects: it is looked at before, the request is applied in full, and its proposer hears of it.
      const bool over_quota = node_.over_quota(mvcc::request_cost(request.op, request.body));
      Outcome outcome = request.op == Op::kLeaseGrant ? node_.leases().grant(request.body) : execute_kv(request, answer);
      if (over_quota) {
        raise_no_space();
        if (outcome.status.ok()) outcome.status = errors::no_space();
      }
      return outcome;
    }
    case Op::kRange:
    case Op::kDeleteRange:
    case Op::kCompaction:
      return execute_kv(request, answer);
    case Op::kLeaseRevoke:
      return node_.leases().revoke(request.body);
    case Op::kLeaseCheckpoint:
      return node_.leases().checkpoint(request.body);
    case Op::kAlarm:
      return execute_alarm(request.body);
    case Op::kClusterMemberAttrSet:
      return set_member_attributes(request.body);
    case Op::kClusterVersionSet:
      return set_cluster_version(index, request.body);
    case Op::kDowngradeInfoSet:
      return set_downgrade(request.body);
    case Op::kDowngradeVersionTest:
      return {};
    case Op::kV2:
      if (request.has_header) return execute_v2(request.body);
      [[fallthrough]];
    default:
      if (auth::Store::owns(request.op)) return node_.access().apply(index, request);
      // Written by a later version, or by a part this version does not have. Going on would make this member's data differ.
      base::fatal("the log holds a request of a kind this version cannot apply (field " +
                  std::to_string(static_cast<uint32_t>(request.op)) +
                  " of InternalRaftRequest); start the member with the version that wrote it");
  }
}

Outcome Applier::execute_kv(const wire::InternalRequest& request, mvcc::Answer answer) {
  const mvcc::Rules rules = request.op == wire::Op::kTxn ? rules_of(node_) : mvcc::Rules::kSince37;
  base::Result<mvcc::Reply> reply = mvcc::execute(node_.store(), request.op, request.body, answer, rules);
  if (!reply.ok()) return {reply.status(), 0, {}};
  if (request.op == wire::Op::kCompaction) node_.maintainer().on_compaction();
  return {Status(), reply->revision, std::move(reply->fields)};
}

Outcome Applier::execute_v2(std::string_view body) {
  etcdserverpb::Request request;
  if (!read(body, &request)) return malformed();
  const V2Answer answer = node_.v2_store().apply(request, node_.environment().loop.clock().unix_ns());
  return {Status(), static_cast<int64_t>(answer.index), answer.packed()};
}

Outcome Applier::execute_alarm(std::string_view body) {
  etcdserverpb::AlarmRequest request;
  if (!read(body, &request)) return malformed();
  etcdserverpb::AlarmResponse response;
  const auto type = static_cast<AlarmType>(request.alarm());
  const Alarm alarm{NodeId(request.memberid()), type};
  const auto add = [&response](const Alarm& a) {
    etcdserverpb::AlarmMember* out = response.add_alarms();
    out->set_memberid(a.member.value());
    out->set_alarm(static_cast<etcdserverpb::AlarmType>(a.type));
  };
  switch (request.action()) {
    case etcdserverpb::AlarmRequest::GET:
      for (const Alarm& a : node_.alarms().list(type)) add(a);
      break;
    case etcdserverpb::AlarmRequest::ACTIVATE:
      if (type == AlarmType::kNone) break;
      if (node_.mutable_alarms().activate(alarm))
        base::log::warn("alarm raised", {{"alarm", alarm_name(type)}, {"from", base::hex(alarm.member.value())}});
      node_.metrics().set_alarm(base::hex(alarm.member.value()), std::string(alarm_name(type)), true);
      add(alarm);
      break;
    case etcdserverpb::AlarmRequest::DEACTIVATE:
      if (!node_.mutable_alarms().deactivate(alarm)) break;
      base::log::warn("alarm disarmed", {{"alarm", alarm_name(type)}, {"from", base::hex(alarm.member.value())}});
      node_.metrics().set_alarm(base::hex(alarm.member.value()), std::string(alarm_name(type)), false);
      add(alarm);
      break;
    default:
      return {Status(Code::kInvalidArgument, "etcdserver: unknown alarm action " + std::to_string(request.action())), 0, {}};
  }
  return {Status(), node_.store().current_revision(), response.SerializeAsString()};
}

void Applier::raise_no_space() {
  if (node_.alarms().any(AlarmType::kNoSpace) || node_.no_space_proposed()) return;
  base::log::warn("message exceeded backend quota; raising alarm",
                  {{"quota-size-bytes", node_.quota_bytes()}, {"backend-size-bytes", node_.db_size_bytes()},
                   {"backend-size-in-use-bytes", node_.db_size_in_use_bytes()}});
  node_.propose_no_space_alarm();
}

Outcome Applier::set_member_attributes(std::string_view body) {
  membershippb::ClusterMemberAttrSetRequest request;
  if (!read(body, &request)) return malformed();
  node_.mutable_membership().set_attributes(
      NodeId(request.member_id()), request.member_attributes().name(),
      {request.member_attributes().client_urls().begin(), request.member_attributes().client_urls().end()});
  return {};
}

Outcome Applier::set_cluster_version(base::Index index, std::string_view body) {
  membershippb::ClusterVersionSetRequest request;
  if (!read(body, &request)) return malformed();
  const std::string before = node_.membership().cluster_version();
  node_.adopt_cluster_version(request.ver());
  const std::string& now = node_.membership().cluster_version();
  if (datadir::parse_minor_version(now) < datadir::parse_minor_version(before)) {
    base::log::info("Cluster version downgrade detected, forcing snapshot",
                    {{"prev-cluster-version", before}, {"new-cluster-version", now}});
    node_.driver().force_snapshot(index);
  }
  return {};
}

Outcome Applier::set_downgrade(std::string_view body) {
  membershippb::DowngradeInfoSetRequest request;
  if (!read(body, &request)) return malformed();
  node_.mutable_membership().set_downgrade_target(request.enabled() ? request.ver() : "");
  return {};
}

// The two requests that members up to 3.5 write for themselves are believed, as 3.6 does: one of 3.5 beside us has no other way
// to tell. Anything else is damage, or data of a store that no longer exists.
void Applier::apply_old_request(base::Index index, base::Term term, std::string_view data) {
  const std::optional<OldRequest> request = read_old_request(data);
  if (!request) stop_at(index, term, "failed to unmarshal raft entry");
  if (!request->is_metadata()) stop_at(index, term, "unexpected non-metadata legacy v2 request " + request->text());
  base::log::info("applying legacy v2 WAL request", {{"request", request->text()}});
  if (const std::optional<NodeId> member = request->member()) {
    base::Result<cluster::Member> attributes = cluster::parse_attributes(request->value);
    if (attributes.ok()) node_.mutable_membership().set_attributes(*member, attributes->name, attributes->client_urls);
    return;
  }
  // A later version has been decided on in the other form, and stays.
  const std::optional<datadir::MinorVersion> version = datadir::parse_minor_version(request->value);
  const std::optional<datadir::MinorVersion> current = datadir::parse_minor_version(node_.cluster_version());
  if (version && (!current || *current < *version)) node_.adopt_cluster_version(request->value);
}

raft::ConfChange Applier::apply_conf_change(base::Index index, base::Term term,
                                            const std::shared_ptr<const std::string>& data) {
  raftpb::ConfChange message;
  if (data == nullptr || !read(*data, &message)) stop_at(index, term, "failed to unmarshal conf change");
  raft::ConfChange change;
  change.id = message.id();
  change.type = static_cast<raft::ConfChangeType>(message.type());
  change.node_id = NodeId(message.node_id());
  change.context = message.context();
  node_.commits().set_applied(index, term);
  std::unique_ptr<Waiter> waiter = node_.take_conf_change_waiter(change.id);
  Status valid = node_.membership().validate(change);
  if (valid.code() == Code::kDataLoss) stop_at(index, term, std::string(valid.text()));
  if (valid.ok()) {
    node_.mutable_membership().apply(change);
  } else {
    base::log::error("Validation on configuration change failed", {{"shouldApplyV3", true}, {"error", valid}});
    change.node_id = base::kNoNode;
  }
  if (waiter != nullptr) waiter->done({valid, 0, {}});
  const bool is_out = valid.ok() && change.type == raft::ConfChangeType::kRemoveNode && change.node_id == node_.id();
  if (is_out) node_.on_removed(kRemovedStopDelay);
  return change;
}

void Applier::save_conf_state(const raft::ConfState& state) {
  storage::put_row(node_.backend(), storage::Bucket::kMeta, "confState", cluster::conf_state_json(state));
}

}  // namespace member
