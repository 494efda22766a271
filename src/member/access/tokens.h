// Issues and verifies tokens of the kind that --auth-token selects: simple, JWT or none. Signing and verification run on other
// threads, and verified tokens are cached. Owner: core loop.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "auth/jwt.h"
#include "auth/simple_tokens.h"
#include "auth/store.h"
#include "auth/string_map.h"
#include "base/status.h"
#include "member/access/access_parts.h"
#include "member/waiters.h"

namespace member {

class SideWork;

class Tokens {
 public:
  static constexpr size_t kCachedJwtsMax = 20'000;  // up to 8 KiB each
  static constexpr base::Duration kKeyReloadInterval = std::chrono::seconds(5);

  using IdentityResult = base::Result<auth::Identity>;

  Tokens(const AccessParts& parts, const auth::Store& store, SideWork& side_work, std::string secret);

  // The lifetime of a new token.
  base::Duration ttl() const;

  // Reads the keys. Errors have etcd's texts and fail the start.
  base::Status open();
  // Whether open() could load the keys that --auth-token names.
  static base::Status check_keys(const std::string& flag);
  // Called after the store was loaded at startup, as of entry `applied`.
  base::Status on_recover(base::Index applied);
  // Called once this member has caught up after its start. Earlier logins issue no token here: their entries have no time, so
  // a replay would give an expired token a new life.
  void on_caught_up();
  // Called after a received snapshot, up to entry `index`, replaced the store.
  base::Status on_snapshot(bool was_enabled, base::Index index);
  // Reloads keys whose files have changed. The previous keys stay in use while the files are invalid.
  void tick(base::Instant now);
  // Why the key files are not in use; ok if they are.
  const base::Status& reload_error() const { return reload_error_; }
  // The kind of tokens, and for JWTs a fingerprint of the key in use. Members accept each other's tokens only if this is equal.
  std::string description() const;

  // Sets `who` to the token's user, with the time of the last tick. nullopt: call find_later(). kUnauthenticated: invalid.
  std::optional<base::Status> find(std::string_view token, auth::Identity* who);
  // `peer` is the client's address.
  void find_later(std::string token, std::string_view peer, std::function<void(IdentityResult)> done);

  // Issues a token for an authenticated user, as the fields of an AuthenticateResponse. `peer` is the client's address.
  void issue(const std::string& user, std::string_view peer, std::function<void(Outcome)> done);

  // False if no password can log in at this member: tokens are off, or it has only the public JWT key.
  bool can_issue() const { return kind_ == Kind::kSimple || (kind_ == Kind::kJwt && jwt_->can_sign()); }

  // Only simple tokens can be ended. A JWT is valid by its signature, and two logins may get the same one.
  bool can_log_out() const { return kind_ == Kind::kSimple; }
  void log_out(std::string_view token) { simple_.log_out(token); }
  bool is_logged_out(const auth::Identity& who) const { return simple_.is_logged_out(who.login); }

  // --- log entries ---
  void on_enable(base::Index index);
  void on_disable() { simple_.clear(); }
  // The token that an `authenticate` entry issues; empty unless tokens are simple.
  std::string on_login(std::string_view user, std::string_view token_prefix, base::Index index);

 private:
  enum class Kind : uint8_t { kNone, kSimple, kJwt };
  struct Keys {
    std::string public_key, private_key;
    bool operator==(const Keys&) const = default;
  };
  static base::Result<Keys> read_keys(const auth::JwtOptions& options);
  IdentityResult identity_from_claims(const auth::JwtClaims& claims) const;
  void set_enabled_at(base::Index index);
  void reload_keys();
  bool is_out_of_touch(base::Instant now) const;
  void catch_up_after_outage(base::Instant now);
  int64_t unix_s() const;
  base::Instant deadline() const;

  const AccessParts& parts_;
  const auth::Store& store_;
  SideWork& side_work_;
  Kind kind_ = Kind::kSimple;
  auth::SimpleTokens simple_;
  bool has_caught_up_ = false, is_catching_up_ = false;
  base::Instant had_leader_at_{};  // as of the last tick
  base::Index enabled_at_;         // the entry that enabled auth; 0: unknown
  // The time of the last tick, because reading the clock costs more than checking a token.
  base::Instant tick_time_{};
  int64_t tick_unix_s_ = 0;
  auth::JwtOptions jwt_options_;
  std::shared_ptr<const auth::Jwt> jwt_;
  Keys keys_;
  uint64_t oldest_revision_ = 0;  // at startup or when auth was enabled; older JWTs are refused
  bool reloading_keys_ = false;
  base::Status reload_error_;
  base::Instant reload_keys_at_{};
  auth::StringMap<auth::JwtClaims> jwt_cache_;
};

}  // namespace member
