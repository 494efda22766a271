#include "member/applier.h"

#include "auth/store.h"
#include "base/bytes.h"
#include "base/log.h"
#include "cluster/conf_state_json.h"
#include "cluster/membership.h"
#include "cluster/v2_store.h"
#include "discovery/bootstrap.h"
#include "etcdserver.pb.h"
#include "member/alarms.h"
#include "member/entry_check.h"
#include "member/errors.h"
#include "member/integrity/applied_checksums.h"
#include "member/metrics.h"
#include "membership.pb.h"
#include "raft.pb.h"
#include "rpc.pb.h"
#include "storage/keyspace.h"
#include "wire/canonical.h"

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

wire::Stamp stamp_of(const wire::InternalRequest& request) {
  const wire::RequestHeader& header = request.header;
  if (header.stamp.kind != wire::AuthorKind::kUnknown || header.username.empty()) return header.stamp;
  // Go etcd gives no time, and revokes an expired lease as root.
  if (header.stamp.unix_ms == 0 && request.op == wire::Op::kLeaseRevoke && header.username == auth::kRoot) return {};
  return {header.stamp.unix_ms, wire::AuthorKind::kUser, header.username};
}

[[noreturn]] void stop_at(base::Index index, base::Term term, const std::string& why) {
  base::fatal("cannot apply entry " + std::to_string(index.value()) + " (term " + std::to_string(term.value()) +
              ") of the log: " + why + "; skipping it could make this member's data differ from the others'");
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

mvcc::Rules rules_of(const cluster::Membership& membership) {
  const std::optional<discovery::MinorVersion> version = discovery::parse_minor_version(membership.cluster_version());
  return version && *version < discovery::MinorVersion{3, 7} ? mvcc::Rules::kUpTo36 : mvcc::Rules::kSince37;
}

void Applier::apply(base::Index index, base::Term term, const std::shared_ptr<const std::string>& data) {
  parts_.begin_entry(index, term, data);
  wire::InternalRequest request;
  if (data == nullptr || data->empty()) {
    parts_.on_empty_entry(term);
  } else if (wire::parse(*data, request) && (request.has_header || is_well_formed(*data))) {
    apply_request(index, term, *data, request);
  } else {
    apply_legacy_request(index, term, *data);
  }
  finish_checksum(index);
}

void Applier::apply_request(base::Index index, base::Term term, std::string_view data, wire::InternalRequest& request) {
  base::Instant deadline;
  std::unique_ptr<Waiter> waiter = parts_.waiters.take(request.id(), &deadline);
  mvcc::Answer answer = mvcc::Answer::kUnread;
  if (waiter != nullptr) answer = waiter->accepts_deferred() ? mvcc::Answer::kDeferrable : mvcc::Answer::kWanted;
  if (answer == mvcc::Answer::kDeferrable && !waiter->has_response_room()) answer = mvcc::Answer::kDeferred;
  const base::Instant before = parts_.clock.now();
  parts_.store.set_stamp(stamp_of(request));
  Outcome outcome = execute(index, request, answer);
  // A body that cannot be decoded fails without any effect. Only failed entries are examined, so that the others are decoded
  // once. The cause may be an unknown field that Go can skip and our decoders cannot: Go members have applied such an entry.
  std::optional<std::string> stripped;
  if (!outcome.status.ok() && !is_decodable(data, request)) {
    if (request.op != wire::Op::kV2) stripped = wire::canonical_request(request.op, request.body, wire::UnknownFields::kDrop);
    if (!stripped) stop_at(index, term, "failed to unmarshal raft entry");
    request.body = *stripped;
    outcome = execute(index, request, answer);
  }
  parts_.store.set_stamp({});
  const base::Duration took = parts_.clock.now() - before;
  parts_.checksums.add(static_cast<uint64_t>(outcome.status.code()));
  const bool success = outcome.status.ok() || outcome.status == mvcc::errors::compacted();
  base::metrics::Histogram*& duration = metrics_[request.op][success ? 1 : 0];
  if (duration == nullptr) {
    duration = &parts_.metrics.apply_duration.with({"v3", std::string(op_name(request.op)), success ? "true" : "false"});
  }
  duration->observe_ns(took.count());
  parts_.on_request_applied({data, request, std::move(outcome), took, !success}, std::move(waiter), deadline);
}

// What is added here is part of the protocol between members: see kChecksumsPage.
void Applier::finish_checksum(base::Index index) {
  AppliedChecksums& checksums = parts_.checksums;
  checksums.add(static_cast<uint64_t>(parts_.store.current_revision()));
  checksums.add(static_cast<uint64_t>(parts_.store.compact_revision()));
  checksums.add(parts_.store.index().totals().live);
  checksums.add(parts_.store.index().totals().bytes);
  checksums.add(parts_.alarms.all().size());
  parts_.add_state_to(checksums);
  checksums.finish_entry(index, parts_.membership.members());
}

// Refuses what an active alarm forbids (wire-and-disk 5.3).
Status Applier::check_alarms(const wire::InternalRequest& request) const {
  using wire::Op;
  if (parts_.alarms.any(AlarmType::kCorrupt)) {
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
  if (parts_.alarms.any(AlarmType::kNoSpace)) {
    if (request.op == Op::kPut || request.op == Op::kLeaseGrant) return errors::no_space();
    if (request.op == Op::kTxn && mvcc::request_cost(request.op, request.body) > 0) return errors::no_space();
  }
  return {};
}

Outcome Applier::execute(base::Index index, const wire::InternalRequest& request, mvcc::Answer answer) {
  using wire::Op;
  Status refused = check_alarms(request);
  if (refused.ok()) refused = parts_.check_permissions(request);
  if (!refused.ok()) return {std::move(refused), 0, {}};
  switch (request.op) {
    case Op::kRange:
    case Op::kPut:
    case Op::kDeleteRange:
    case Op::kTxn:
    case Op::kCompaction:
      return execute_kv(request, answer);
    case Op::kLeaseGrant:
    case Op::kLeaseRevoke:
    case Op::kLeaseCheckpoint:
      return parts_.apply_lease_request(request);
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
      if (auth::Store::owns(request.op)) return parts_.apply_auth_request(index, request);
      // A later version wrote it. Skipping it would make this member diverge.
      base::fatal("the log holds a request of a kind this version cannot apply (field " +
                  std::to_string(static_cast<uint32_t>(request.op)) +
                  " of InternalRaftRequest); start the member with the version that wrote it");
  }
}

Outcome Applier::execute_kv(const wire::InternalRequest& request, mvcc::Answer answer) {
  const mvcc::Rules rules = request.op == wire::Op::kTxn ? rules_of(parts_.membership) : mvcc::Rules::kSince37;
  base::Result<mvcc::Reply> reply = mvcc::execute(parts_.store, request.op, request.body, answer, rules);
  if (!reply.ok()) return {reply.status(), 0, {}};
  parts_.checksums.add(reply->branches);
  return {Status(), reply->revision, std::move(reply->fields), std::move(reply->deferred), std::move(reply->unanswered)};
}

Outcome Applier::execute_v2(std::string_view body) {
  etcdserverpb::Request request;
  if (!read(body, &request)) return malformed();
  const cluster::V2Response answer = parts_.v2_store.apply(request, parts_.clock.unix_ns());
  return {Status(), static_cast<int64_t>(answer.index), answer.encode()};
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
      for (const Alarm& a : parts_.alarms.list(type)) add(a);
      break;
    case etcdserverpb::AlarmRequest::ACTIVATE:
      if (type == AlarmType::kNone) break;
      if (parts_.alarms.activate(alarm))
        base::log::warn("alarm raised",
                        {{"alarm", alarm_name(type)}, {"from", base::hex(alarm.member.value())}, base::log::shown()});
      parts_.metrics.set_alarm(base::hex(alarm.member.value()), std::string(alarm_name(type)), true);
      add(alarm);
      break;
    case etcdserverpb::AlarmRequest::DEACTIVATE:
      if (!parts_.alarms.deactivate(alarm)) break;
      base::log::warn("alarm disarmed",
                      {{"alarm", alarm_name(type)}, {"from", base::hex(alarm.member.value())}, base::log::shown()});
      parts_.metrics.set_alarm(base::hex(alarm.member.value()), std::string(alarm_name(type)), false);
      add(alarm);
      break;
    default:
      return {Status(Code::kInvalidArgument, "etcdserver: unknown alarm action " + std::to_string(request.action())), 0, {}};
  }
  return {Status(), parts_.store.current_revision(), response.SerializeAsString()};
}

Outcome Applier::set_member_attributes(std::string_view body) {
  membershippb::ClusterMemberAttrSetRequest request;
  if (!read(body, &request)) return malformed();
  parts_.membership.set_attributes(
      NodeId(request.member_id()), request.member_attributes().name(),
      {request.member_attributes().client_urls().begin(), request.member_attributes().client_urls().end()});
  return {};
}

Outcome Applier::set_cluster_version(base::Index index, std::string_view body) {
  membershippb::ClusterVersionSetRequest request;
  if (!read(body, &request)) return malformed();
  parts_.apply_cluster_version(index, request.ver());
  return {};
}

Outcome Applier::set_downgrade(std::string_view body) {
  membershippb::DowngradeInfoSetRequest request;
  if (!read(body, &request)) return malformed();
  parts_.membership.set_downgrade_target(request.enabled() ? request.ver() : "");
  return {};
}

// Applies an entry in the format of etcd 3.5 and older: a v2 key request, a member's attributes or the cluster version. A log
// that was taken over may hold them, and a lagging member receives them from the leader. Anything else is corruption.
void Applier::apply_legacy_request(base::Index index, base::Term term, std::string_view data) {
  if (parts_.v2_store.apply_legacy(data, parts_.membership)) return;
  const std::optional<LegacyRequest> request = parse_legacy_request(data);
  if (!request) stop_at(index, term, "failed to unmarshal raft entry");
  if (!request->is_metadata()) stop_at(index, term, "unexpected non-metadata legacy v2 request " + request->text());
  base::log::info("applying legacy v2 WAL request", {{"request", request->text()}});
  if (const std::optional<NodeId> member = request->member()) {
    base::Result<cluster::Member> attributes = cluster::parse_attributes(request->value);
    if (attributes.ok()) parts_.membership.set_attributes(*member, attributes->name, attributes->client_urls);
    return;
  }
  // A later version that was set by a v3 request stays.
  const std::optional<discovery::MinorVersion> version = discovery::parse_minor_version(request->value);
  const std::optional<discovery::MinorVersion> current = discovery::parse_minor_version(parts_.membership.cluster_version());
  if (version && (!current || *current < *version)) parts_.apply_cluster_version(index, request->value);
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
  parts_.begin_entry(index, term, data);
  Status valid = parts_.membership.validate(change);
  if (valid.code() == Code::kDataLoss) stop_at(index, term, std::string(valid.text()));
  if (valid.ok()) {
    parts_.membership.apply(change);
    parts_.v2_store.count_conf_change(change.type);
  } else {
    base::log::error("Validation on configuration change failed", {{"shouldApplyV3", true}, {"error", valid}});
    change.node_id = base::kNoNode;
  }
  finish_checksum(index);
  parts_.on_conf_change_applied(change, valid);
  return change;
}

void Applier::save_conf_state(const raft::ConfState& state) {
  storage::put_row(parts_.backend, storage::Bucket::kMeta, "confState", cluster::conf_state_json(state));
}

}  // namespace member
