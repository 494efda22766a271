// Unary calls whose messages go through the generated classes: everything but the hot path.
#pragma once

#include <google/protobuf/message.h>

#include "api/request_spans.h"
#include "api/services.h"
#include "member/errors.h"
#include "member/observe/state_report.h"
#include "rpc.pb.h"
#include "rpc/server.h"

namespace api {

// Returns false, having answered the call, if the bytes do not parse.
inline bool read_request(rpc::UnaryCall& call, google::protobuf::Message* request) {
  const std::string_view bytes = call.request();
  if (request->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return true;
  call.finish(member::errors::unmarshal());
  return false;
}

// Reads the single request of a server-streaming method, or of a unary method whose handler must notice a disconnect.
inline asio::awaitable<base::Status> read_single_request(std::shared_ptr<rpc::ServerStream> stream,
                                                         google::protobuf::Message* request) {
  const base::Result<std::optional<std::string>> first = co_await stream->read();
  if (!first.ok()) co_return first.status();
  if (!first->has_value()) co_return base::Status(base::Code::kUnknown, "EOF");
  co_return request->ParseFromString(**first) ? base::Status() : member::errors::unmarshal();
}

// The waiter of a proposal that answers a unary call.
class CallWaiter : public member::Waiter {
 public:
  explicit CallWaiter(rpc::UnaryCall call) : call_(std::move(call)) {}
  bool abandoned() const override { return call_.cancelled(); }

 protected:
  rpc::UnaryCall call_;
};

// Consensus::propose() on behalf of a caller.
inline void propose_for(member::Consensus& consensus, const member::Caller& caller, wire::Op op, std::string_view body,
                        std::unique_ptr<member::Waiter> waiter) {
  if (is_traced(caller)) return propose_traced(consensus, caller, op, body, std::move(waiter));
  consensus.propose(caller.who, op, body, std::move(waiter));
}

using member::fill_header;

// A response whose only field is the header.
inline std::string header_only_response(const member::Consensus& consensus, int64_t revision) {
  std::string out;
  wire::append_range_head(consensus.header(revision), out);
  return out;
}

}  // namespace api
