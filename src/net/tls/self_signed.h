// Certificates that nobody vouches for, made for --auto-tls.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/status.h"

namespace net {

// Makes DIR/cert.pem and DIR/key.pem (0600, ECDSA P-521, self-signed for `hosts`: names or addresses), unless both are there.
base::Status make_self_signed(const std::string& dir, const std::vector<std::string>& hosts, uint64_t validity_years);

}  // namespace net
