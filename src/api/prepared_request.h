// What can be worked out from a request's bytes alone. A network thread does this before it hands the call to the core loop;
// without network threads, the core loop does it when the call starts. Pure; safe on any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/status.h"
#include "member/admission/demand.h"
#include "mvcc/request.h"
#include "rpc/server.h"
#include "wire/codec.h"

namespace api {

// A request of the KV service.
struct KvRequest {
  base::Status status;  // of mvcc::check_request(); unless it is ok, the other fields mean nothing
  mvcc::Checked checked;
  // For a write: whether its encoding for the log is known. Otherwise propose() has to make it.
  bool is_encoded = false;
  std::string reencoded;  // empty if the client's bytes are that encoding
};
KvRequest read_kv_request(wire::Op op, std::string_view body, size_t txn_ops_max);

struct PreparedRequest final : rpc::Prepared {
  member::Demand demand;
  std::optional<KvRequest> kv;
};
// `op`: of a KV method, or kNone.
rpc::Preparer make_preparer(member::RequestForm form, wire::Op op, size_t txn_ops_max);

// Null if the call was not prepared.
inline const PreparedRequest* prepared_request(const rpc::CallContext& context) {
  return static_cast<const PreparedRequest*>(context.prepared);
}

}  // namespace api
