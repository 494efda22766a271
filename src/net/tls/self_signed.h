// Self-signed certificates for --auto-tls.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/status.h"

namespace net {

// Creates DIR/cert.pem and DIR/key.pem (mode 0600, ECDSA P-256) for `hosts`, which are names or IP addresses, unless both files
// exist.
base::Status make_self_signed(const std::string& dir, const std::vector<std::string>& hosts, uint64_t validity_years);

}  // namespace net
