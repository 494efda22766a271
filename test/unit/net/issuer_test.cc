#include "net/tls/issuer.h"

#include <doctest/doctest.h>

#include <openssl/x509v3.h>

#include "net/tls/certificate.h"
#include "net/tls/tls_files.h"

namespace net {

namespace {

using IssuedKind = CertificateRequest::Kind;

KeyPair issue(IssuedKind kind, int days, const KeyPair* authority) {
  return create_certificate({kind, "né", "", {"a.example", "fd00::1", "b.example,DNS:c.example"}, days}, authority).value();
}

}  // namespace

TEST_CASE("issuer: a leaf has its names and usages, and cannot sign") {
  const KeyPair authority = issue(IssuedKind::kAuthority, 10, nullptr);
  const Certificate root = parse_pem_certificate(authority.certificate).value();
  for (const IssuedKind kind : {IssuedKind::kMember, IssuedKind::kClient}) {
    const Certificate leaf = parse_pem_certificate(issue(kind, 5, &authority).certificate).value();
    CHECK(X509_verify(leaf.get(), X509_get0_pubkey(root.get())) == 1);
    CHECK(X509_check_ca(leaf.get()) == 0);
    CHECK(X509_check_purpose(leaf.get(), X509_PURPOSE_SSL_CLIENT, 0) == 1);
    CHECK(X509_check_purpose(leaf.get(), X509_PURPOSE_SSL_SERVER, 0) == (kind == IssuedKind::kMember ? 1 : 0));
    CHECK(common_name_of(leaf.get()) == "né");
    CHECK(is_valid_for_host(leaf.get(), "a.example"));
    CHECK(is_valid_for_host(leaf.get(), "fd00:0::1"));
    CHECK_FALSE(is_valid_for_host(leaf.get(), "c.example"));
  }
}

TEST_CASE("issuer: a renewal keeps the key, and needs the same CA with enough time left") {
  const KeyPair authority = issue(IssuedKind::kAuthority, 10, nullptr), other = issue(IssuedKind::kAuthority, 10, nullptr);
  const std::string first = issue(IssuedKind::kClient, 1, &authority).certificate;
  const Certificate before = parse_pem_certificate(first).value();
  const Certificate after = parse_pem_certificate(renew_certificate(first, authority, 5).value()).value();
  CHECK(EVP_PKEY_eq(X509_get0_pubkey(before.get()), X509_get0_pubkey(after.get())) == 1);
  CHECK(ASN1_INTEGER_cmp(X509_get0_serialNumber(before.get()), X509_get0_serialNumber(after.get())) != 0);
  CHECK(validity_of(after.get()).not_after - validity_of(before.get()).not_after >= 4 * 86'400);
  CHECK(renew_certificate(first, authority, 11).status().text() == "the CA expires in less than 11 days");
  CHECK(renew_certificate(first, other, 5).status().text() == "the certificate is from another CA");
  CHECK(renew_certificate(first, {authority.certificate, other.key}, 5).status().text() ==
        "tls: private key does not match public key");
}

}  // namespace net
