// Which unary methods of etcd's API may run twice for one request. The server and the proxy register each method with its kind.
#pragma once

#include <cstdint>
#include <string_view>

namespace wire {

enum class MethodKind : uint8_t {
  kRunOnce,    // If its response is aborted, the client must not retry.
  kRead,       // Changes nothing, so the client may retry.
  kWholeRead,  // A read whose handler builds a response of any length in one piece. The server may run it again, too.
};

// `path`: "/etcdserverpb.Lease/LeaseLeases". A Txn is kRunOnce, because only its request says whether it writes.
MethodKind method_kind(std::string_view path);

}  // namespace wire
