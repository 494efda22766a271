// Password hashing with bcrypt, which takes 60 ms by design, and a cache of verified passwords that makes a user's next login
// take a microsecond. Hashes have the format that Go members write ("$2a$10$...").
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "auth/string_map.h"
#include "base/status.h"

namespace auth {

inline constexpr int kBcryptCostMin = 4, kBcryptCostMax = 31, kBcryptCostDefault = 10;
inline constexpr size_t kPasswordBytesMax = 72;  // bcrypt ignores what follows
inline constexpr size_t kSaltBytes = 16;

// Whether a password may be set: at most kPasswordBytesMax bytes and no zero byte, at which the C library's bcrypt stops
// reading.
base::Status check_password(std::string_view password);

// Blocks; any thread. `salt` is kSaltBytes of secure random bytes. Errors: those of check_password().
// If `previous` is a hash of the same password, the new one keeps the first half of its salt.
base::Result<std::string> hash_password(std::string_view password, int cost, std::string_view salt,
                                        std::string_view previous = {});
// Whether two hashes are equal, or hash_password() has linked them by their salts. So every member can tell, without the
// password, that it was set to the same value again. False for such a hash from a Go member.
bool is_same_password(std::string_view hashed, std::string_view other);

// Whether `hashed` is the hash of `password`. Only the first kPasswordBytesMax bytes count, as in etcd, whose versions up to
// 3.4 accepted longer passwords. An invalid `hashed` never matches but takes as long as a hash of `cost`, so that timing does
// not reveal which users exist. Blocks; any thread.
bool password_matches(std::string_view password, std::string_view hashed, int cost);

// Caches a fast, salted hash of each verified password. An entry is bound to the bcrypt hash it was verified against, so a
// password change invalidates it. Owner: core loop.
class PasswordCache {
 public:
  static constexpr size_t kUsersMax = 100'000;

  // `secret` is random and private to this process.
  explicit PasswordCache(std::string secret) : secret_(std::move(secret)) {}

  void insert(std::string_view user, std::string_view password, std::string_view hashed);
  bool contains(std::string_view user, std::string_view password, std::string_view hashed) const;
  size_t size() const { return users_.size(); }

 private:
  std::string digest(std::string_view user, std::string_view password, std::string_view hashed) const;

  const std::string secret_;
  StringMap<std::string> users_;
};

}  // namespace auth
