#include "net/tls/browser_hello.h"

#include <algorithm>
#include <cstddef>

namespace net {
namespace {

void skip_hello_bytes(std::string_view& rest, size_t count) { rest.remove_prefix(std::min(count, rest.size())); }

// Big-endian. At the end of the bytes it is 0.
size_t take_hello_number(std::string_view& rest, size_t bytes) {
  size_t number = 0;
  if (rest.size() >= bytes) {
    for (const char byte : rest.substr(0, bytes)) number = number << 8 | static_cast<unsigned char>(byte);
  }
  skip_hello_bytes(rest, bytes);
  return number;
}

}  // namespace

// RFC 8446, 4.1.2 and 5.1.
bool is_browser_hello(std::string_view first_bytes) {
  constexpr size_t kHandshakeRecord = 22, kEncryptedClientHello = 0xfe0d;
  constexpr size_t kFixedBytes = 2 + 2 + 4 + 2 + 32;  // the rest of the record's header, the message's header, version, random
  std::string_view rest = first_bytes;
  if (take_hello_number(rest, 1) != kHandshakeRecord) return false;
  skip_hello_bytes(rest, kFixedBytes);
  skip_hello_bytes(rest, take_hello_number(rest, 1));  // session ID
  skip_hello_bytes(rest, take_hello_number(rest, 2));  // cipher suites
  skip_hello_bytes(rest, take_hello_number(rest, 1));  // compression methods
  const size_t extension_bytes = take_hello_number(rest, 2);
  for (rest = rest.substr(0, extension_bytes); !rest.empty(); skip_hello_bytes(rest, take_hello_number(rest, 2))) {
    const size_t type = take_hello_number(rest, 2);
    const bool is_grease = (type & 0x0f0f) == 0x0a0a && type >> 8 == (type & 0xff);
    if (is_grease || type == kEncryptedClientHello) return true;
  }
  return false;
}

}  // namespace net
