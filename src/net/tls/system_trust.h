// The authorities that this machine trusts: those that OpenSSL finds, and those that only Go's TLS would.
#pragma once

#include <asio/ssl/context.hpp>

namespace net {

// SSL_CERT_FILE and SSL_CERT_DIR (folders with ':' between) take the places of the system's file and folders. In a folder every
// file counts, as in Go: OpenSSL opens only those that a link named by a hash leads to. They are read when a chain ends
// elsewhere.
void trust_system(asio::ssl::context& context);

}  // namespace net
