// A key with a TTL has a lease of its own, which the next write with the same TTL finds on the key and renews. The REST API and
// `etcdctl put --ttl` share this. Pure.
//
// Any user may grant a lease with an id of their choice, so ids must not be predictable. An id is 39 random bits followed by
// a 24-bit digest of those bits, the key and the TTL. The digest only distinguishes our leases from those that clients manage.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/status.h"

namespace member {

// In seconds, rounded up: "30", "30s" or "5m".
base::Result<int64_t> parse_key_ttl(std::string_view text);
// `random`: 64 unpredictable bits.
int64_t new_key_lease(uint64_t random, std::string_view key, int64_t ttl_s);
bool is_key_lease(int64_t lease, std::string_view key, int64_t ttl_s);

}  // namespace member
