// The system's trusted CAs.
#pragma once

#include <asio/ssl/context.hpp>
#include <cstdint>

namespace net {

// Trusts the CERTIFICATE blocks in the system's bundle and in every file of its folders. SSL_CERT_FILE and SSL_CERT_DIR (a list
// separated by ':') replace these. OpenSSL's loaders would also add TRUSTED CERTIFICATE blocks, in which systems list blocked
// CAs too; Go skips them. A process reads the files again only if they have changed. Returns their mark. Blocks.
uint64_t trust_system(asio::ssl::context& context);

// Differs after any change of those files, and is never 0. It costs a stat() for each, of which systems have hundreds.
uint64_t system_trust_mark();

}  // namespace net
