#include "member/entry_check.h"

#include <google/protobuf/io/coded_stream.h>

#include "auth/store.h"
#include "base/bytes.h"
#include "base/text/quote.h"
#include "cluster/membership.h"
#include "etcdserver.pb.h"
#include "raft_internal.pb.h"
#include "wire/canonical_check.h"
#include "wire/codec.h"
#include "wire/reader.h"

namespace member {
namespace {

constexpr std::string_view kMembers = "/members/", kAttributes = "/attributes", kVersion = "/version";
// The entry wraps a request, which may itself nest as deep as wire/ reads.
constexpr int kEntryDepthMax = wire::kDepthMax + 2;

template <class Request>
bool parses(std::string_view body) {
  Request request;
  return wire::parse(body, request);
}

bool parses_v2(std::string_view body) {
  etcdserverpb::Request request;
  return request.ParseFromArray(body.data(), static_cast<int>(body.size()));
}

bool can_apply_change(std::string_view data) {
  const base::Result<raft::ConfChange> change = raft::decode_conf_change(data);
  if (!change.ok() || change->type == raft::ConfChangeType::kRemoveNode) return change.ok();
  const base::Result<cluster::ConfChangeContext> context = cluster::parse_conf_change_context(change->context);
  return context.ok() && context->member.id == change->node_id;
}

}  // namespace

bool is_well_formed(std::string_view data) {
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const uint8_t*>(data.data()), static_cast<int>(data.size()));
  in.SetRecursionLimit(kEntryDepthMax);
  etcdserverpb::InternalRaftRequest request;
  return request.ParseFromCodedStream(&in) && in.ConsumedEntireMessage();
}

bool is_decodable(std::string_view data, const wire::InternalRequest& request) {
  switch (request.op) {
    case wire::Op::kRange:
      return parses<wire::RangeRequest>(request.body);
    case wire::Op::kPut:
      return parses<wire::PutRequest>(request.body);
    case wire::Op::kDeleteRange:
      return parses<wire::DeleteRangeRequest>(request.body);
    case wire::Op::kTxn:
      return parses<wire::TxnRequest>(request.body);
    case wire::Op::kCompaction:
      return parses<wire::CompactionRequest>(request.body);
    default:
      return is_well_formed(data);
  }
}

bool canonicalize(raft::Entry& entry, wire::UnknownFields unknown) {
  wire::InternalRequest request;
  const bool is_request = entry.type == raft::EntryType::kNormal && wire::parse(entry.payload(), request);
  if (!is_request || !request.has_header || request.op == wire::Op::kNone || request.op == wire::Op::kV2) return true;
  if (wire::is_canonical_request(request.op, request.body)) return true;
  const std::optional<std::string> body = wire::canonical_request(request.op, request.body, unknown);
  if (!body) return false;
  if (*body != request.body) {
    entry.data = std::make_shared<const std::string>(wire::encode_internal_request(request.header, request.op, *body));
  }
  return true;
}

bool may_precede_leader(const raft::Entry& entry) {
  using wire::Op;
  wire::InternalRequest request;
  if (!wire::parse(entry.payload(), request)) return false;
  return request.op == Op::kPut || request.op == Op::kDeleteRange || request.op == Op::kTxn || request.op == Op::kLeaseGrant;
}

bool can_apply(const raft::Entry& entry) {
  using wire::Op;
  const std::string_view data = entry.payload();
  if (entry.type == raft::EntryType::kConfChange) return can_apply_change(data);
  if (entry.type != raft::EntryType::kNormal) return false;  // No version writes them (wire-and-disk 4.9).
  if (data.empty()) return true;
  wire::InternalRequest request;
  if (!wire::parse(data, request) || (!request.has_header && !is_well_formed(data))) {
    const std::optional<LegacyRequest> old = parse_legacy_request(data);
    return old && old->is_metadata();
  }
  switch (request.op) {
    case Op::kRange:
    case Op::kPut:
    case Op::kDeleteRange:
    case Op::kTxn:
    case Op::kCompaction:
      return is_decodable(data, request);
    case Op::kV2:
      return request.has_header && parses_v2(request.body) && is_well_formed(data);
    case Op::kLeaseGrant:
    case Op::kLeaseRevoke:
    case Op::kLeaseCheckpoint:
    case Op::kAlarm:
    case Op::kClusterMemberAttrSet:
    case Op::kDowngradeInfoSet:
    case Op::kDowngradeVersionTest:
    case Op::kClusterVersionSet:  // A version above ours stops us, as it stops etcd; the leader has checked all versions.
      return is_well_formed(data);
    case Op::kAuthUserAdd:
    case Op::kAuthRoleAdd: {
      etcdserverpb::AuthRoleAddRequest named;  // Both have the name as field 1.
      const bool parsed = named.ParseFromArray(request.body.data(), static_cast<int>(request.body.size()));
      return parsed && named.name().size() <= auth::kNameBytesMax && is_well_formed(data);
    }
    default:
      return auth::Store::owns(request.op) && is_well_formed(data);
  }
}

// --- requests of version 2 --------------------------------------------------------------------------------------------------

std::optional<LegacyRequest> parse_legacy_request(std::string_view data) {
  LegacyRequest out;
  wire::Reader in(data, 0);
  for (uint32_t tag = 0; in.next(&tag);) {
    const uint32_t field = tag >> 3;
    std::string* const texts[] = {&out.method, &out.path, &out.value};  // fields 2, 3, 4
    if (field == 1 && tag == wire::varint_tag(1)) {
      out.id = in.take_varint();
    } else if (field >= 2 && field <= 4 && tag == wire::bytes_tag(field)) {
      *texts[field - 2] = in.take_bytes();
    } else if (field <= 4) {
      return std::nullopt;  // a known field with the wrong wire type
    } else {
      in.skip(tag);
    }
  }
  if (!in.ok()) return std::nullopt;
  return out;
}

bool LegacyRequest::is_metadata() const {
  const bool is_member_path = path.find(kMembers) != std::string::npos;
  return method == "PUT" && std::string_view(path).ends_with(is_member_path ? kAttributes : kVersion);
}

std::optional<base::NodeId> LegacyRequest::member() const {
  const size_t at = path.find(kMembers);
  if (at == std::string::npos) return std::nullopt;
  const std::string_view rest = std::string_view(path).substr(at + kMembers.size());
  return base::NodeId(base::parse_hex(rest.substr(0, rest.find('/'))).value_or(0));
}

std::string LegacyRequest::text() const {
  return "RequestV2{ID:" + std::to_string(id) + " Method:" + base::flags::quote(method) + " Path:" + base::flags::quote(path) +
         "}";
}

}  // namespace member
