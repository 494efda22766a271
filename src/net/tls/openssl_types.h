// Owning pointers for OpenSSL objects, and access to their content.
#pragma once

#include <openssl/bio.h>
#include <openssl/bn.h>
#include <openssl/evp.h>
#include <openssl/x509.h>

#include <memory>
#include <string_view>

namespace net {

template <class T, void (*release)(T*)>
struct Free {
  void operator()(T* object) const { release(object); }
};
using Key = std::unique_ptr<EVP_PKEY, Free<EVP_PKEY, EVP_PKEY_free>>;
using Certificate = std::unique_ptr<X509, Free<X509, X509_free>>;
using RevocationList = std::unique_ptr<X509_CRL, Free<X509_CRL, X509_CRL_free>>;
using BigNumber = std::unique_ptr<BIGNUM, Free<BIGNUM, BN_free>>;
using Bio = std::unique_ptr<BIO, Free<BIO, BIO_free_all>>;
using StoreContext = std::unique_ptr<X509_STORE_CTX, Free<X509_STORE_CTX, X509_STORE_CTX_free>>;

inline std::string_view text_of_asn1(const ASN1_STRING* text) {
  return {reinterpret_cast<const char*>(ASN1_STRING_get0_data(text)), static_cast<size_t>(ASN1_STRING_length(text))};
}

// Null if the extension is absent, repeated or malformed. `critical` becomes 1 or 0, or negative in the first two cases.
template <class T, void (*release)(T*)>
std::unique_ptr<T, Free<T, release>> decode_extension(const X509* certificate, int name, int* critical = nullptr) {
  return std::unique_ptr<T, Free<T, release>>(static_cast<T*>(X509_get_ext_d2i(certificate, name, critical, nullptr)));
}

}  // namespace net
