// Simple tokens have etcd's format, `sixteenLetters.N`. Go members keep a table of the tokens issued by log entries, lose it
// when they stop, and do not know tokens from before they joined. We sign the prefix instead, so a token is valid on all of
// our members and across restarts. We keep the same table as well, for tokens issued by Go members.
//
//   prefix    16 letters that encode 91 bits: seconds (22) | hint (12) | signature (57)
//             hint: a hash of the user name, to find whose signature to check
//   N         index of the entry that issued the token, minus one
//
// The signature covers the cluster ID. Its key is the user's replicated bcrypt hash, which has 128 random bits of salt. So a
// new password, a new user of the same name or a restore into another cluster invalidates earlier tokens without any message.
// It also covers the index of the entry that enabled auth, so `auth disable` invalidates all tokens, whatever N they are sent
// with. Members that disagree on that index, because one was taken over later, know each other's tokens only from the table.
//
// A token expires when it has not been used for the TTL. Each member tracks use separately; the time in the prefix is the
// earliest possible last use. Owner: core loop. Receives the time as a parameter. Source: etcd server/auth/simple_token.go.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <list>
#include <string>
#include <string_view>
#include <vector>

#include "auth/store.h"
#include "base/clock.h"
#include "base/ids.h"

namespace auth {

class SimpleTokens {
 public:
  static constexpr size_t kTokensMax = 200'000;     // about 40 MB; beyond it, the least recently used is evicted
  static constexpr int64_t kClockSkewSeconds = 60;  // tolerated difference between members' clocks

  struct Time {
    base::Instant now;
    int64_t unix_s = 0;
  };

  SimpleTokens(const Store& store, uint64_t cluster_id, base::Duration ttl);

  // Sets the entry that enabled auth; 0: unknown. Earlier tokens are invalid.
  void set_enabled_at(base::Index index);
  base::Index enabled_at() const { return enabled_at_; }
  // Invalidates all tokens when auth is disabled.
  void clear();

  // The prefix of a new token, for the `authenticate` entry. REQUIRES: the user has credentials.
  std::string make_prefix(std::string_view user, int64_t unix_s) const;
  // Records and returns the token that the entry at `index` issues. Runs on every member.
  std::string issue(std::string_view user, std::string_view prefix, base::Index index, const Time& time);

  enum class State { kValid, kInvalid, kNotApplied };
  struct Lookup {
    State state = State::kInvalid;
    std::string_view user;  // kValid; valid until the next call
    base::Index issued_at;  // kNotApplied: retry when this entry has been applied
  };
  // About 0.1 us for a token in use, and 1 us for an unknown one, valid or not.
  Lookup find(std::string_view token, base::Index applied, const Time& time);

  size_t size() const { return tokens_.size(); }

 private:
  struct Use {
    std::string token, user;
    size_t hash_fingerprint = 0;  // of the bcrypt hash, to detect a password change
    base::Instant expires_at;
    uint64_t checked_version = 0;  // the credentials_version() at which the fingerprint last matched
  };
  using Uses = std::list<Use>;

  std::string sign(std::string_view user, std::string_view password, int64_t unix_s) const;
  // The user who signed the prefix; empty: none, or it is too old.
  std::string_view find_signer(std::string_view prefix, int64_t unix_s);
  void insert(std::string_view token, std::string_view user, const Time& time);
  bool has_same_password(Use& use) const;
  void erase(Uses::iterator use);

  const Store& store_;
  const uint64_t cluster_id_;
  const base::Duration ttl_;
  base::Index enabled_at_;
  Uses lru_;  // least recently used first
  absl::flat_hash_map<std::string_view, Uses::iterator> tokens_;
  // Users by the hint in their tokens, as of users_version() == hints_version_.
  absl::flat_hash_map<uint32_t, std::vector<std::string>> by_hint_;
  uint64_t hints_version_ = 0;
};

}  // namespace auth
