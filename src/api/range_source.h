// Answers to Range that do not fit into memory at once: the head, then pieces as the socket drains; and RangeStream.
#pragma once

#include <string>

#include "member/access/access.h"
#include "member/node.h"
#include "rpc/server.h"
#include "wire/codec.h"

namespace api {

// Big answers and streams being produced at one moment; more are refused.
inline constexpr size_t kBigReadsMax = 4096;
// Counts as one of them for as long as it lives.
class BigRead {
 public:
  explicit BigRead(member::Node& node) : node_(&node) { ++node.big_reads; }
  ~BigRead() { --node_->big_reads; }
  BigRead(const BigRead&) = delete;
  BigRead& operator=(const BigRead&) = delete;

 private:
  member::Node* const node_;
};

// A response message: the header in front of the fields.
std::string with_header(const wire::ResponseHeader& header, std::string_view fields);
// Executes the call's RangeRequest now and answers it, in one piece or many. `began`: when it came, for the metrics.
void answer_range(member::Node& node, member::Caller caller, rpc::UnaryCall call, base::Instant began);
asio::awaitable<base::Status> serve_range_stream(member::Node& node, member::Caller caller,
                                                 std::shared_ptr<rpc::ServerStream> stream);

}  // namespace api
