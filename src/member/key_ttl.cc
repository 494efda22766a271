#include "member/key_ttl.h"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <string>

#include "auth/mac.h"
#include "base/bytes.h"
#include "base/flags.h"

namespace member {
namespace {

constexpr int kKeyDigestBits = 24;

int64_t key_lease_id(uint64_t random, std::string_view key, int64_t ttl_s) {
  const std::string digest = auth::mac("lease of a key", {std::to_string(random), key, std::to_string(ttl_s)});
  return static_cast<int64_t>(random << kKeyDigestBits | base::load_be64(digest.data()) >> (64 - kKeyDigestBits));
}

}  // namespace

base::Result<int64_t> parse_key_ttl(std::string_view text) {
  int64_t seconds = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), seconds);
  if (error != std::errc() || end != text.end()) {
    const base::Result<int64_t> ns = base::flags::parse_duration(text);
    seconds = ns.ok() ? std::chrono::ceil<std::chrono::seconds>(std::chrono::nanoseconds(*ns)).count() : 0;
  }
  if (seconds > 0) return seconds;
  return base::Status(base::Code::kInvalidArgument, "ttl takes a positive duration, such as 30s or 5m");
}

int64_t new_key_lease(uint64_t random, std::string_view key, int64_t ttl_s) {
  return key_lease_id(std::max<uint64_t>(1, random >> (kKeyDigestBits + 1)), key, ttl_s);
}

bool is_key_lease(int64_t lease, std::string_view key, int64_t ttl_s) {
  return lease != 0 && lease == key_lease_id(static_cast<uint64_t>(lease) >> kKeyDigestBits, key, ttl_s);
}

}  // namespace member
