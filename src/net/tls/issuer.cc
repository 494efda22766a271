#include "net/tls/issuer.h"

#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/pkcs12.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include <asio/ip/address.hpp>

#include "base/bytes.h"
#include "net/tls/certificate.h"
#include "net/tls/openssl_types.h"
#include "net/tls/tls_files.h"

namespace net {

using base::Code;
using base::Result;
using base::Status;

namespace {

// A certificate must work at once on a machine whose clock is behind.
constexpr long kBackdateSeconds = 3600;

Status openssl_failed(const char* what) {
  ERR_clear_error();
  return Status(Code::kInternal, std::string(what) + " failed");
}

struct ParsedPair {
  Certificate certificate;
  Key key;
};

Result<ParsedPair> parse_pair(const KeyPair& pair) {
  Result<Certificate> certificate = parse_pem_certificate(pair.certificate);
  if (!certificate.ok()) return certificate.status();
  Result<Key> key = parse_pem_key(pair.key);
  if (!key.ok()) return key.status();
  if (X509_check_private_key(certificate->get(), key->get()) == 1) return ParsedPair{std::move(*certificate), std::move(*key)};
  ERR_clear_error();
  return Status(Code::kInvalidArgument, "tls: private key does not match public key");
}

bool add_extension(X509* certificate, X509* issuer, int kind, const std::string& value) {
  X509V3_CTX context;
  X509V3_set_ctx_nodb(&context);
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  X509_EXTENSION* extension = X509V3_EXT_conf_nid(nullptr, &context, kind, value.c_str());
  if (extension == nullptr) return false;
  const bool added = X509_add_ext(certificate, extension, -1) == 1;
  X509_EXTENSION_free(extension);
  return added;
}

std::string alternative_names(const std::vector<std::string>& hosts) {
  std::string names;
  for (const std::string& host : hosts) {
    asio::error_code is_name;
    (void)asio::ip::make_address(host, is_name);
    if (host.empty() || (is_name && host.find_first_of(",:\n") != std::string::npos)) continue;
    names += (names.empty() ? "" : ",") + std::string(is_name ? "DNS:" : "IP:") + host;
  }
  return names;
}

bool add_extensions(X509* certificate, X509* issuer, const CertificateRequest& request) {
  const auto add = [&](int kind, const std::string& value) { return add_extension(certificate, issuer, kind, value); };
  bool added = false;
  if (request.kind == CertificateRequest::Kind::kAutoTls) {
    added = add(NID_key_usage, "critical,digitalSignature,keyEncipherment,cRLSign") && add(NID_ext_key_usage, "serverAuth") &&
            add(NID_basic_constraints, "critical,CA:TRUE");
  } else if (request.kind == CertificateRequest::Kind::kAuthority) {
    added = add(NID_key_usage, "critical,keyCertSign,cRLSign") && add(NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
  } else {
    added =
        add(NID_key_usage, "critical,digitalSignature") &&
        add(NID_ext_key_usage, request.kind == CertificateRequest::Kind::kMember ? "serverAuth,clientAuth" : "clientAuth") &&
        add(NID_basic_constraints, "critical,CA:FALSE") && add(NID_authority_key_identifier, "keyid:always");
  }
  const std::string names = alternative_names(request.hosts);
  // Strict clients require the key identifiers.
  return added && add(NID_subject_key_identifier, "hash") && (names.empty() || add(NID_subject_alt_name, names));
}

bool set_subject(X509* certificate, const CertificateRequest& request) {
  const std::unique_ptr<X509_NAME, Free<X509_NAME, X509_NAME_free>> subject(X509_NAME_new());
  const auto add = [&](const char* field, const std::string& value) {
    const auto* text = reinterpret_cast<const unsigned char*>(value.c_str());
    return value.empty() || X509_NAME_add_entry_by_txt(subject.get(), field, MBSTRING_UTF8, text, -1, -1, 0) == 1;
  };
  return subject != nullptr && add("O", "etcd") && add("OU", request.unit) && add("CN", request.common_name) &&
         X509_set_subject_name(certificate, subject.get()) == 1;
}

std::string text_of(BIO* bio) {
  char* data = nullptr;
  const long size = BIO_get_mem_data(bio, &data);
  return std::string(data, static_cast<size_t>(size));
}

// Sets a new serial number and validity period, and signs. Returns PEM.
Result<std::string> date_and_sign(X509* certificate, const X509* issuer, EVP_PKEY* issuer_key, long backdate_seconds,
                                  int days) {
  unsigned char random[16];
  if (RAND_bytes(random, sizeof random) != 1) return openssl_failed("crypto/rand");
  random[0] &= 0x7f;
  const BigNumber serial(BN_bin2bn(random, sizeof random, nullptr));
  const bool dated = serial != nullptr && BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(certificate)) != nullptr &&
                     X509_gmtime_adj(X509_getm_notBefore(certificate), -backdate_seconds) != nullptr &&
                     X509_time_adj_ex(X509_getm_notAfter(certificate), days, 0, nullptr) != nullptr;
  if (dated && ASN1_TIME_compare(X509_get0_notAfter(issuer), X509_get0_notAfter(certificate)) < 0) {
    return Status(Code::kFailedPrecondition, "the CA expires in less than " + std::to_string(days) + " days");
  }
  const EVP_MD* const digest = EVP_PKEY_get_bits(issuer_key) > 256 ? EVP_sha512() : EVP_sha256();
  const Bio text(BIO_new(BIO_s_mem()));
  if (!dated || X509_sign(certificate, issuer_key, digest) == 0 || PEM_write_bio_X509(text.get(), certificate) != 1) {
    return openssl_failed("x509: certificate creation");
  }
  return text_of(text.get());
}

// A certificate for `key`. Without a certificate in `signer` it is self-signed.
Result<std::string> certify(EVP_PKEY* key, const CertificateRequest& request, const ParsedPair& signer) {
  const Certificate certificate(X509_new());
  X509* const made = certificate.get();
  const bool is_self_signed = signer.certificate == nullptr;
  X509* const issuer = is_self_signed ? made : signer.certificate.get();
  const bool filled = made != nullptr && X509_set_version(made, X509_VERSION_3) == 1 && set_subject(made, request) &&
                      X509_set_issuer_name(made, X509_get_subject_name(issuer)) == 1 && X509_set_pubkey(made, key) == 1 &&
                      add_extensions(made, issuer, request);
  if (!filled) return openssl_failed("x509: certificate creation");
  const long backdate_seconds = request.kind == CertificateRequest::Kind::kAutoTls ? 0 : kBackdateSeconds;
  return date_and_sign(made, issuer, is_self_signed ? key : signer.key.get(), backdate_seconds, request.days);
}

using Asn1Time = std::unique_ptr<ASN1_TIME, Free<ASN1_TIME, ASN1_TIME_free>>;

bool add_revoked(X509_CRL* list, const std::string& serial, ASN1_TIME* when) {
  BIGNUM* parsed = nullptr;
  const bool is_hex = static_cast<size_t>(BN_hex2bn(&parsed, serial.c_str())) == serial.size();
  const BigNumber number(parsed);
  if (!is_hex || number == nullptr) return false;
  const std::unique_ptr<ASN1_INTEGER, Free<ASN1_INTEGER, ASN1_INTEGER_free>> integer(BN_to_ASN1_INTEGER(parsed, nullptr));
  X509_REVOKED* const entry = X509_REVOKED_new();
  const bool added = entry != nullptr && integer != nullptr && X509_REVOKED_set_serialNumber(entry, integer.get()) == 1 &&
                     X509_REVOKED_set_revocationDate(entry, when) == 1 && X509_CRL_add0_revoked(list, entry) == 1;
  if (!added) X509_REVOKED_free(entry);
  return added;
}

}  // namespace

Result<KeyPair> create_certificate(const CertificateRequest& request, const KeyPair* authority) {
  const Result<ParsedPair> signer = authority != nullptr ? parse_pair(*authority) : Result<ParsedPair>(ParsedPair());
  if (!signer.ok()) return signer.status();
  const Key key(EVP_EC_gen("P-256"));  // Go etcd's --auto-tls takes P-521, which Chromium does not support.
  if (key == nullptr) return openssl_failed("ecdsa: key generation");
  Result<std::string> text = certify(key.get(), request, *signer);
  if (!text.ok()) return text.status();
  const Bio key_text(BIO_new(BIO_s_mem()));
  const bool like_go = request.kind == CertificateRequest::Kind::kAutoTls;  // Java reads only PKCS #8 keys.
  const auto write_key = like_go ? PEM_write_bio_PrivateKey_traditional : PEM_write_bio_PrivateKey;
  if (write_key(key_text.get(), key.get(), nullptr, nullptr, 0, nullptr, nullptr) != 1) return openssl_failed("pem: encoding");
  return KeyPair{std::move(*text), text_of(key_text.get())};
}

Result<std::string> renew_certificate(const std::string& certificate, const KeyPair& authority, int days) {
  const Result<ParsedPair> signer = parse_pair(authority);
  if (!signer.ok()) return signer.status();
  const Result<Certificate> parsed = parse_pem_certificate(certificate);
  if (!parsed.ok()) return parsed.status();
  if (X509_verify(parsed->get(), signer->key.get()) != 1) {
    ERR_clear_error();
    return Status(Code::kInvalidArgument, "the certificate is from another CA");
  }
  return date_and_sign(parsed->get(), signer->certificate.get(), signer->key.get(), kBackdateSeconds, days);
}

Result<std::string> reissue_certificate(const std::string& certificate, const CertificateRequest& request,
                                        const KeyPair& authority) {
  const Result<ParsedPair> signer = parse_pair(authority);
  if (!signer.ok()) return signer.status();
  const Result<Certificate> parsed = parse_pem_certificate(certificate);
  if (!parsed.ok()) return parsed.status();
  return certify(X509_get0_pubkey(parsed->get()), request, *signer);
}

Result<CertificateFacts> inspect_certificate(const std::string& certificate, const std::string& ca_certificate) {
  const Result<Certificate> parsed = parse_pem_certificate(certificate);
  if (!parsed.ok()) return parsed.status();
  const Result<Certificate> ca = parse_pem_certificate(ca_certificate);
  if (!ca.ok()) return ca.status();
  const TlsPeer names = subject_alt_names(parsed->get());
  CertificateFacts facts{base::hex_bytes(serial_of(parsed->get())), common_name_of(parsed->get()), names.dns_names,
                         X509_verify(parsed->get(), X509_get0_pubkey(ca->get())) == 1};
  ERR_clear_error();
  facts.hosts.insert(facts.hosts.end(), names.ip_addresses.begin(), names.ip_addresses.end());
  return facts;
}

Result<std::string> create_revocation_list(const std::vector<std::string>& serials, const KeyPair& authority) {
  const Result<ParsedPair> signer = parse_pair(authority);
  if (!signer.ok()) return signer.status();
  const X509* const ca = signer->certificate.get();
  const RevocationList list(X509_CRL_new());
  const Asn1Time now(X509_gmtime_adj(nullptr, -kBackdateSeconds));
  bool made = list != nullptr && now != nullptr && X509_CRL_set_version(list.get(), X509_CRL_VERSION_2) == 1 &&
              X509_CRL_set_issuer_name(list.get(), X509_get_subject_name(ca)) == 1 &&
              X509_CRL_set1_lastUpdate(list.get(), now.get()) == 1 &&
              X509_CRL_set1_nextUpdate(list.get(), X509_get0_notAfter(ca)) == 1;
  for (const std::string& serial : serials) made = made && add_revoked(list.get(), serial, now.get());
  const Bio text(BIO_new(BIO_s_mem()));
  if (!made || X509_CRL_sign(list.get(), signer->key.get(), EVP_sha256()) == 0 ||
      PEM_write_bio_X509_CRL(text.get(), list.get()) != 1) {
    return openssl_failed("x509: revocation list creation");
  }
  return text_of(text.get());
}

Result<std::string> make_pkcs12(const KeyPair& pair, const std::string& ca_certificate, const std::string& label,
                                const std::string& password) {
  const Result<ParsedPair> parsed = parse_pair(pair);
  if (!parsed.ok()) return parsed.status();
  const Result<Certificate> ca = parse_pem_certificate(ca_certificate);
  if (!ca.ok()) return ca.status();
  STACK_OF(X509)* const chain = sk_X509_new_null();
  (void)sk_X509_push(chain, ca->get());
  // Triple DES and a SHA-1 MAC, because older key stores cannot import OpenSSL 3's default of AES and SHA-256.
  constexpr int kCipher = NID_pbe_WithSHA1And3_Key_TripleDES_CBC, kNoMac = -1;
  const std::unique_ptr<PKCS12, Free<PKCS12, PKCS12_free>> bundle(PKCS12_create(
      password.c_str(), label.c_str(), parsed->key.get(), parsed->certificate.get(), chain, kCipher, kCipher, 0, kNoMac, 0));
  sk_X509_free(chain);
  const Bio bytes(BIO_new(BIO_s_mem()));
  if (bundle == nullptr ||
      PKCS12_set_mac(bundle.get(), password.c_str(), -1, nullptr, 0, PKCS12_DEFAULT_ITER, EVP_sha1()) != 1 ||
      i2d_PKCS12_bio(bytes.get(), bundle.get()) != 1) {
    return openssl_failed("pkcs12: encoding");
  }
  return text_of(bytes.get());
}

Result<std::string> random_secret() {
  std::string bytes(16, '\0');
  if (RAND_bytes(reinterpret_cast<unsigned char*>(bytes.data()), static_cast<int>(bytes.size())) != 1) {
    return openssl_failed("crypto/rand");
  }
  return base::hex_bytes(bytes);
}

}  // namespace net
