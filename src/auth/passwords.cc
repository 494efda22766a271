#include "auth/passwords.h"

#include <crypt.h>
#include <openssl/crypto.h>

#include <algorithm>
#include <cstring>
#include <memory>

#include "auth/errors.h"
#include "auth/mac.h"
#include "base/verify.h"

namespace auth {
namespace {

constexpr size_t kHashBytes = 60;  // "$2a$10$", 22 characters of salt, 31 of hash
constexpr size_t kSaltOffset = 7, kHalfSaltCharacters = 11;

bool is_bcrypt(std::string_view text) {
  return text.size() == kHashBytes && text[0] == '$' && text[1] == '2' && text[3] == '$' && text[6] == '$';
}

// libxcrypt's "$2b$" is Go's "$2a$"; its own "$2a$" differs for some bytes.
std::string bcrypt(std::string_view password, std::string_view setting) {
  std::string text(setting), key(password);
  text[2] = 'b';
  const auto work = std::make_unique<crypt_data>();
  std::memset(work.get(), 0, sizeof(*work));
  const char* hashed = crypt_rn(key.c_str(), text.c_str(), work.get(), sizeof(*work));
  std::string out = hashed == nullptr ? std::string() : hashed;
  OPENSSL_cleanse(work.get(), sizeof(*work));
  OPENSSL_cleanse(key.data(), key.size());
  return out;
}

std::string make_setting(int cost, std::string_view salt) {
  char text[CRYPT_GENSALT_OUTPUT_SIZE];
  VERIFY(crypt_gensalt_rn("$2b$", static_cast<unsigned long>(cost), salt.data(), static_cast<int>(salt.size()), text,
                          sizeof(text)) != nullptr);
  return text;
}

// A hash of a mistaken cost, which takes hours to check, must remain replaceable. Costs have two digits, and compare as text.
bool is_affordable(std::string_view hashed, std::string_view own_setting) {
  constexpr std::string_view kUsualCostMax = "12";
  return hashed.substr(4, 2) <= std::max(own_setting.substr(4, 2), kUsualCostMax);
}

}  // namespace

base::Status check_password(std::string_view password) {
  if (password.size() > kPasswordBytesMax) return errors::password_too_long();
  return password.find('\0') == std::string_view::npos ? base::Status() : errors::password_with_zero();
}

base::Result<std::string> hash_password(std::string_view password, int cost, std::string_view salt, std::string_view previous) {
  if (base::Status status = check_password(password); !status.ok()) return status;
  std::string setting = make_setting(cost, salt);
  if (is_bcrypt(previous) && is_affordable(previous, setting) && password_matches(password, previous, cost)) {
    setting.replace(kSaltOffset, kHalfSaltCharacters, previous.substr(kSaltOffset, kHalfSaltCharacters));
  }
  std::string hashed = bcrypt(password, setting);
  VERIFY(is_bcrypt(hashed));
  hashed[2] = 'a';
  return hashed;
}

bool is_same_password(std::string_view hashed, std::string_view other) {
  if (hashed == other) return true;
  const auto share = [&](size_t length) { return hashed.substr(kSaltOffset, length) == other.substr(kSaltOffset, length); };
  // A client that sends its own hashes may use one salt for different passwords.
  return is_bcrypt(hashed) && is_bcrypt(other) && share(kHalfSaltCharacters) && !share(2 * kHalfSaltCharacters);
}

bool password_matches(std::string_view password, std::string_view hashed, int cost) {
  password = password.substr(0, kPasswordBytesMax);
  const bool usable = check_password(password).ok() && is_bcrypt(hashed);
  if (!usable) {
    (void)bcrypt("", make_setting(cost, std::string(kSaltBytes, '.')));
    return false;
  }
  const std::string computed = bcrypt(password, hashed);
  return computed.size() == kHashBytes && CRYPTO_memcmp(computed.data() + 4, hashed.data() + 4, kHashBytes - 4) == 0;
}

std::string PasswordCache::digest(std::string_view user, std::string_view password, std::string_view hashed) const {
  return mac(secret_, {user, hashed, password});
}

void PasswordCache::insert(std::string_view user, std::string_view password, std::string_view hashed) {
  if (users_.size() >= kUsersMax && !users_.contains(user)) users_.erase(users_.begin());
  users_.insert_or_assign(std::string(user), digest(user, password, hashed));
}

bool PasswordCache::contains(std::string_view user, std::string_view password, std::string_view hashed) const {
  const auto found = users_.find(user);
  if (found == users_.end()) return false;
  const std::string computed = digest(user, password, hashed);
  return CRYPTO_memcmp(computed.data(), found->second.data(), computed.size()) == 0;
}

}  // namespace auth
