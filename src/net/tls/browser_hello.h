// Tells a browser from a program by its ClientHello, before any handshake. Pure.
#pragma once

#include <string_view>

namespace net {

// Browsers send placeholder extensions that libraries leave out by default: Chromium and Safari a GREASE value (RFC 8701), and
// Chromium and Firefox an encrypted_client_hello. `first_bytes` may end anywhere.
bool is_browser_hello(std::string_view first_bytes);

}  // namespace net
