// The system's trusted CAs: those that OpenSSL finds, plus those that only Go's TLS would find.
#pragma once

#include <asio/ssl/context.hpp>

namespace net {

// SSL_CERT_FILE and SSL_CERT_DIR (a list separated by ':') replace the system's file and folders. As in Go, every file in a
// folder counts, whereas OpenSSL opens only files with hash links. These files are read when OpenSSL finds no issuer.
void trust_system(asio::ssl::context& context);

}  // namespace net
