#include "auth/mac.h"

#include <openssl/sha.h>

#include <algorithm>
#include <array>

#include "base/bytes.h"

namespace auth {
namespace {

constexpr size_t kBlockBytes = 64;

// OpenSSL's newer functions look up the algorithm on each call, which costs more than the hash.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
class Sha256 {
 public:
  Sha256() { ::SHA256_Init(&state_); }
  void add(std::string_view text) { ::SHA256_Update(&state_, text.data(), text.size()); }
  std::string finish() {
    std::string out(SHA256_DIGEST_LENGTH, '\0');
    ::SHA256_Final(reinterpret_cast<unsigned char*>(out.data()), &state_);
    return out;
  }

 private:
  SHA256_CTX state_;
};
#pragma GCC diagnostic pop

std::string sha256(std::string_view text) {
  Sha256 hash;
  hash.add(text);
  return hash.finish();
}

}  // namespace

// RFC 2104.
std::string mac(std::string_view key, std::initializer_list<std::string_view> texts) {
  std::array<char, kBlockBytes> block{};
  const std::string hashed_key = key.size() > kBlockBytes ? sha256(key) : std::string();
  const std::string_view effective_key = hashed_key.empty() ? key : hashed_key;
  std::copy(effective_key.begin(), effective_key.end(), block.begin());
  const auto add_padded_key = [&block](Sha256& hash, char pad) {
    std::array<char, kBlockBytes> padded = block;
    for (char& c : padded) c = static_cast<char>(c ^ pad);
    hash.add({padded.data(), padded.size()});
  };
  Sha256 inner, outer;
  add_padded_key(inner, 0x36);
  for (const std::string_view text : texts) {
    std::string size;
    base::append_le64(size, text.size());
    inner.add(size);
    inner.add(text);
  }
  add_padded_key(outer, 0x5c);
  outer.add(inner.finish());
  return outer.finish();
}

}  // namespace auth
