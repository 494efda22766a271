// Marks a TLS connection as a probe's before its handshake, with an ALPN name that no server selects. A server that is not
// ready can then answer it, and leave the handshakes of all other clients to the server that will serve them.
#pragma once

#include <openssl/ssl.h>

#include <string_view>

namespace net {

inline constexpr std::string_view kProbeProtocols = "\010http/1.1\012etcd-probe";

inline void offer_probe_protocols(SSL_CTX* client) {
  (void)SSL_CTX_set_alpn_protos(client, reinterpret_cast<const unsigned char*>(kProbeProtocols.data()),
                                static_cast<unsigned>(kProbeProtocols.size()));
}

inline bool is_probe_hello(std::string_view first_bytes) {
  constexpr char kHandshakeRecord = 22;
  return first_bytes.starts_with(kHandshakeRecord) && first_bytes.find(kProbeProtocols) != std::string_view::npos;
}

}  // namespace net
