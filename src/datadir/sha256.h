// The digest that follows the database in a snapshot file.
#pragma once

#include <openssl/evp.h>

#include <memory>
#include <string>
#include <string_view>

#include "base/verify.h"

namespace datadir {

class Sha256 {
 public:
  Sha256() : context_(EVP_MD_CTX_new()) {
    VERIFY(context_ != nullptr && EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr) == 1);
  }
  void add(std::string_view bytes) { VERIFY(EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1); }
  // Returns 32 bytes. Call it once.
  std::string finish() {
    std::string out(static_cast<size_t>(EVP_MD_size(EVP_sha256())), '\0');
    VERIFY(EVP_DigestFinal_ex(context_.get(), reinterpret_cast<unsigned char*>(out.data()), nullptr) == 1);
    return out;
  }

 private:
  struct Free {
    void operator()(EVP_MD_CTX* context) const { EVP_MD_CTX_free(context); }
  };
  std::unique_ptr<EVP_MD_CTX, Free> context_;
};

}  // namespace datadir
