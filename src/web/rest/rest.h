// The REST API: a key is a path below /kv/, its value is the body, and its mod revision is the ETag. Each request becomes an
// in-process call to the gRPC handlers and passes the same checks. openapi.json describes it to users. Owner: core loop.
//
//   GET    /kv/app/name            the value's bytes        ?rev= ?serializable
//   GET    /kv/app/                one level of the tree    ?after= ?limit= ?text
//   GET    /kv/app?prefix          all keys with the prefix ?keys ?rev= and those above
//   GET    /kv/app/?watch          server-sent events       Last-Event-ID, ?rev=
//   PUT    /kv/app/name            stores the body          ?ttl=
//   DELETE /kv/app/name            removes it               ?prefix
#pragma once

#include <asio.hpp>
#include <memory>
#include <string>
#include <string_view>

#include "member/components.h"
#include "rpc/local_call.h"
#include "rpc/server.h"
#include "web/http_access.h"

namespace cluster {
struct Config;
}

namespace member {
class Access;
class Consensus;
struct Environment;
struct ReadSlots;
}  // namespace member

namespace mvcc {
class Store;
}

namespace web {

inline constexpr std::string_view kRestRoot = "/kv/";
inline constexpr size_t kEventStreamsMax = 4096;  // per port; more are refused

// The condition that If-Match or If-None-Match puts on the key.
struct Precondition {
  enum class Kind { kNone, kExists, kAbsent, kRevisionEquals, kRevisionDiffers };
  Kind kind = Kind::kNone;
  int64_t revision = 0;                        // the mod revision to compare with
  bool holds_for(int64_t mod_revision) const;  // 0: there is no such key
};
// From If-Match and If-None-Match: `*`, or one revision as in an ETag. kInvalidArgument: something else, or both.
base::Result<Precondition> read_precondition(const rpc::Metadata& headers);
// The HTTP status for an error: that of the JSON gateway, unless HTTP has a more specific one.
int rest_status(const base::Status& status);

// The error body for a request below /kv/ that the HTTP layer refuses; "" for other paths.
std::string rest_refusal_json(std::string_view target, int http_status, const std::string& why);

struct RestSite;

class Rest {
 public:
  // `calls` reaches the gRPC services.
  Rest(asio::io_context& home, rpc::LocalCalls& calls, const member::Components& parts);
  ~Rest();

  // Answers a request for a path below /kv/; `headers` are added to every response.
  void serve(std::shared_ptr<rpc::HttpCall> call, Target target, rpc::Metadata headers);

 private:
  const std::shared_ptr<RestSite> site_;  // shared with requests in flight
};

}  // namespace web
