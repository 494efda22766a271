// HTTP Basic authentication (`curl -u`): logs in once and caches the token. Owner: core loop.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <functional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/status.h"
#include "rpc/local_call.h"
#include "rpc/server.h"

namespace web {

class BasicLogins {
 public:
  static constexpr size_t kCachedTokensMax = 1000;

  // `secret`: random bytes of this process, so that only digests of passwords are kept. `token_life`: the lifetime of a token.
  BasicLogins(std::string secret, base::Duration token_life) : secret_(std::move(secret)), cache_ttl_(token_life / 2) {}

  static bool is_basic(std::string_view authorization) { return authorization.starts_with("Basic "); }
  // Runs `done` with a token, perhaps at once. REQUIRES: is_basic of the request; this object lives until then.
  void log_in(rpc::LocalCalls& calls, const base::Clock& clock, const rpc::HttpRequest& request,
              std::function<void(base::Result<std::string>)> done);
  // Drops a token that is no longer valid.
  void forget(std::string_view token);

 private:
  struct CachedToken {
    std::string token;
    base::Instant expires_at;
  };
  const std::string secret_;
  const base::Duration cache_ttl_;
  absl::flat_hash_map<std::string, CachedToken> cache_;  // by a digest of the Authorization header
};

}  // namespace web
