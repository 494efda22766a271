// Responses too large to hold in memory (the head, then chunks as the socket drains): Range, the deferred reads of Txn and
// DeleteRange, and RangeStream.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "api/parts.h"
#include "member/access/access.h"
#include "rpc/server.h"
#include "wire/codec.h"

namespace api {

// Usage scans in progress at once; more are refused.
inline constexpr size_t kUsageScansMax = 4096;
// Holds one of those slots for its lifetime.
class UsageScanSlot {
 public:
  explicit UsageScanSlot(member::ReadSlots& slots) : slots_(slots) { ++slots.usage_scans; }
  ~UsageScanSlot() { --slots_.usage_scans; }
  UsageScanSlot(const UsageScanSlot&) = delete;
  UsageScanSlot& operator=(const UsageScanSlot&) = delete;

 private:
  member::ReadSlots& slots_;
};

// A response message: the header in front of the fields.
std::string with_header(const wire::ResponseHeader& header, std::string_view fields);
// Executes the call's RangeRequest now and responds, at once or in chunks. `began`: its arrival, if that was earlier.
void answer_range(const KvParts& parts, member::Caller caller, rpc::UnaryCall call, std::optional<base::Instant> began);
// Completes the response to an applied write off the apply path, and sends it.
void answer_deferred_write(const KvParts& parts, member::ClientKey client, rpc::UnaryCall call, int64_t revision,
                           std::shared_ptr<mvcc::DeferredReply> reply);
// The same for a read-only Txn. `measured` is called first; its `fields` are empty if the response is sent in chunks.
using OnMeasured = std::function<void(const base::Status& status, std::string_view fields)>;
void answer_deferred_read(const KvParts& parts, member::ClientKey client, rpc::UnaryCall call, int64_t revision,
                          std::shared_ptr<mvcc::DeferredReply> reply, OnMeasured measured);
asio::awaitable<base::Status> serve_range_stream(const KvParts& parts, member::Caller caller,
                                                 std::shared_ptr<rpc::ServerStream> stream);

}  // namespace api
