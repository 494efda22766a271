#include "auth/passwords.h"

#include <crypt.h>
#include <openssl/crypto.h>

#include <cstring>
#include <memory>

#include "auth/errors.h"
#include "auth/mac.h"
#include "base/verify.h"

namespace auth {
namespace {

constexpr size_t kHashBytes = 60;  // "$2a$10$", 22 characters of salt, 31 of hash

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

}  // namespace

base::Status check_password(std::string_view password) {
  if (password.size() > kPasswordBytesMax) return errors::password_too_long();
  return password.find('\0') == std::string_view::npos ? base::Status() : errors::password_with_zero();
}

base::Result<std::string> hash_password(std::string_view password, int cost, std::string_view salt) {
  if (base::Status status = check_password(password); !status.ok()) return status;
  std::string hashed = bcrypt(password, make_setting(cost, salt));
  VERIFY(is_bcrypt(hashed));
  hashed[2] = 'a';
  return hashed;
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
