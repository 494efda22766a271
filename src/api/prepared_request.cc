#include "api/prepared_request.h"

#include <memory>
#include <utility>

#include "wire/canonical.h"
#include "wire/canonical_check.h"

namespace api {
namespace {

// The copy may wait in the queue, outside of the memory budget, so it must be small.
constexpr size_t kReencodedBytesMax = 1024;

void encode_for_log(wire::Op op, std::string_view body, KvRequest& request) {
  request.is_encoded = wire::is_canonical_request(op, body);
  if (request.is_encoded || body.size() > kReencodedBytesMax) return;
  std::optional<std::string> encoded = wire::canonical_request(op, body, wire::UnknownFields::kKeep);
  // Which unknown fields may enter the log depends on the cluster's version. A request that has some is left to the core loop.
  if (!encoded || encoded->empty() || !wire::is_canonical_request(op, *encoded)) return;
  request.is_encoded = true;
  request.reencoded = std::move(*encoded);
  request.checked.cost = mvcc::request_cost(op, request.reencoded);
}

}  // namespace

KvRequest read_kv_request(wire::Op op, std::string_view body, size_t txn_ops_max) {
  KvRequest request;
  request.status = mvcc::check_request(op, body, txn_ops_max, &request.checked);
  if (request.status.ok() && !request.checked.read_only) encode_for_log(op, body, request);
  return request;
}

rpc::Preparer make_preparer(member::RequestForm form, wire::Op op, size_t txn_ops_max) {
  return [form, op, txn_ops_max](const rpc::CallContext& context, std::string_view body) {
    auto prepared = std::make_unique<PreparedRequest>();
    prepared->demand = member::demand_of(form, context, body);
    if (op != wire::Op::kNone) prepared->kv = read_kv_request(op, body, txn_ops_max);
    return prepared;
  };
}

}  // namespace api
