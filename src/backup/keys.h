// The encryption keys of a backup. A key file has one key per line, 64 hexadecimal digits (`openssl rand -hex 32`). The first
// key encrypts and all keys decrypt, so a new key goes above the old ones. Error texts never contain key material.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace backup {

struct Key {
  uint32_t id = 0;    // stored in the files that it encrypts; 0: no encryption
  std::string bytes;  // 32
};

class Keys {
 public:
  Keys() = default;  // no keys: files are not encrypted
  // An empty path gives no keys.
  static base::Result<Keys> read(const std::string& path);
  static base::Result<Keys> parse(std::string_view text);

  // The key for new files.
  const Key& current() const { return keys_.empty() ? kNoKey : keys_.front(); }
  // Null if no key has this id.
  const Key* find(uint32_t id) const;

 private:
  static inline const Key kNoKey;
  std::vector<Key> keys_;
};

}  // namespace backup
