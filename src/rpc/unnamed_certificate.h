// CallContext::tls_common_name of a gRPC call whose verified client certificate has no common name. etcd treats such a client
// as logged in without any permission, which differs from a client without a certificate. The value is not UTF-8, so it cannot
// be a real name. HTTP requests never carry it: as with etcd's gateway, they are asked to log in.
#pragma once

#include <string_view>

namespace rpc {

inline constexpr std::string_view kUnnamedCertificate = "\xff";

}  // namespace rpc
