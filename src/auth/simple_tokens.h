// Simple tokens have etcd's format, `sixteenLetters.N`: random letters, and the index of the entry that issued the token, minus
// one. Each member records the tokens of the entries that it applies, in memory only, so stored data never leads to a token.
//
// A token expires when it has not been used for the TTL. Each member tracks use separately. Owner: core loop. Receives the time
// as a parameter. Source: etcd server/auth/simple_token.go.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>

#include <cstdint>
#include <deque>
#include <list>
#include <string>
#include <string_view>

#include "auth/store.h"
#include "base/clock.h"
#include "base/ids.h"

namespace auth {

// The token that the `authenticate` entry at `index` issues.
std::string simple_token(std::string_view prefix, base::Index index);

class SimpleTokens {
 public:
  static constexpr size_t kTokensMax = 200'000;  // about 40 MB; beyond it, the least recently used is evicted
  static constexpr size_t kLogoutsMax = 10'000;  // beyond it, the oldest is forgotten; its token stays invalid

  // `secret`: random bytes that only this process knows.
  SimpleTokens(const Store& store, std::string secret, base::Duration ttl);

  // Invalidates all tokens.
  void clear();

  // The letters of a new token, for the `authenticate` entry.
  std::string make_prefix();
  // Makes a token valid on this member.
  void record(std::string_view token, std::string_view user, base::Instant now);
  // Invalidates a token, even one that has expired here or whose entry has not been applied yet.
  void log_out(std::string_view token);
  // Unlike an expiry, a logout also ends the streams that the token has opened. `login` is that of a Lookup.
  bool is_logged_out(size_t login) const { return !logouts_.empty() && logouts_.contains(login); }

  enum class State { kValid, kInvalid, kNotApplied };
  struct Lookup {
    State state = State::kInvalid;
    std::string_view user;  // kValid; valid until the next call
    base::Index issued_at;  // kNotApplied: retry when this entry has been applied
    size_t login = 0;       // kValid: identifies the token
  };
  Lookup find(std::string_view token, base::Index applied, base::Instant now);

  size_t size() const { return tokens_.size(); }

 private:
  struct Use {
    std::string token, user;
    size_t hash_fingerprint = 0;  // of the bcrypt hash, to detect a password change
    base::Instant expires_at;
    size_t login = 0;
    uint64_t checked_version = 0;  // the credentials_version() at which the fingerprint last matched
  };
  using Uses = std::list<Use>;

  bool has_same_password(Use& use) const;
  void erase(Uses::iterator use);

  const Store& store_;
  const std::string secret_;
  const base::Duration ttl_;
  uint64_t prefixes_made_ = 0;
  Uses lru_;  // least recently used first
  absl::flat_hash_map<std::string_view, Uses::iterator> tokens_;
  absl::flat_hash_set<size_t> logouts_;
  std::deque<size_t> logout_order_;  // oldest first
};

}  // namespace auth
