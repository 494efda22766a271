// Host name lookups with the system's resolver. Each name is looked up on a thread of its own, so a slow name delays no other,
// and every wait has a deadline. A lookup that outlasts its callers ends in the background and holds up no loop and no exit.
// Numeric addresses need no lookup, and `localhost` is the loopback unless the hosts file says otherwise. Any thread.
#pragma once

#include <asio.hpp>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "net/dns.h"

namespace net {

inline constexpr auto kLookupTimeout = std::chrono::seconds(30);  // also if the caller's deadline is later
inline constexpr size_t kLookupThreadsMax = 256;                  // in the process; further names fail at once

using Addresses = std::vector<asio::ip::address>;

// At least one address, IPv4 first. Errors as Go words them, kUnavailable: "lookup nowhere.invalid: no such host",
// "lookup slow.example: i/o timeout".
asio::awaitable<base::Result<Addresses>> resolve(std::string host, base::Instant deadline);
// The same for callers that have no event loop yet.
base::Result<Addresses> resolve_blocking(const std::string& host, base::Instant deadline = base::Instant::max());

// As query_srv() of dns.h.
asio::awaitable<base::Result<std::vector<SrvRecord>>> resolve_srv(std::string name);

// Whether one of `names` resolves to `address`, or is its name in a reverse lookup. Wildcards ("*.example.com") count only for
// the latter. The lookups run concurrently, and the first match ends the wait.
asio::awaitable<bool> address_has_name(asio::ip::address address, std::vector<std::string> names, base::Instant deadline);

}  // namespace net
