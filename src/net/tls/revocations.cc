#include "net/tls/revocations.h"

#include <openssl/ssl.h>

#include <algorithm>

#include "base/bytes.h"
#include "base/verify.h"
#include "net/tls/tls_files.h"

namespace net {

Revocations::Revocations(std::vector<RevocationList> lists) : lists_(std::move(lists)) {
  VERIFY(!lists_.empty());
  for (const RevocationList& list : lists_) {
    STACK_OF(X509_REVOKED)* const entries = X509_CRL_get_REVOKED(list.get());
    sk_X509_REVOKED_sort(entries);  // Otherwise the first lookup would sort them, while other threads read.
    for (int i = 0; i < sk_X509_REVOKED_num(entries); ++i) serials_.insert(serial_of(sk_X509_REVOKED_value(entries, i)));
  }
}

bool Revocations::has_same_lists(const Revocations& other) const {
  return std::ranges::equal(lists_, other.lists_,
                            [](const auto& a, const auto& b) { return X509_CRL_match(a.get(), b.get()) == 0; });
}

bool Revocations::revokes(X509* certificate) const {
  const std::string serial = serial_of(certificate);
  // While CAs are replaced, one list names the certificates of both.
  if (serial.size() >= kRandomSerialBytesMin) return serials_.contains(serial);
  return std::ranges::any_of(lists_,
                             [&](const auto& list) { return X509_CRL_get0_by_cert(list.get(), nullptr, certificate) != 0; });
}

// A root's own serial number does not come from its counter, so it may equal that of a certificate which it has issued.
bool Revocations::revokes_authority(X509* authority) const {
  return X509_NAME_cmp(X509_get_subject_name(authority), X509_get_issuer_name(authority)) != 0 && revokes(authority);
}

const X509* Revocations::find_revoked(const SSL* connection) const {
  X509* const leaf = SSL_get0_peer_certificate(connection);
  VERIFY(leaf != nullptr);
  if (revokes(leaf)) return leaf;
  const STACK_OF(X509)* const verified = SSL_get0_verified_chain(connection);
  for (int i = 1; i < sk_X509_num(verified); ++i) {
    if (revokes_authority(sk_X509_value(verified, i))) return sk_X509_value(verified, i);
  }
  if (SSL_is_server(connection) != 1) return nullptr;

  // Go's listeners also refuse a leaf of another issuer, and certificates that the chain does not need.
  const auto is_of_its_issuer = [leaf](const RevocationList& list) {
    return X509_NAME_cmp(X509_CRL_get_issuer(list.get()), X509_get_issuer_name(leaf)) == 0;
  };
  const bool has_own_list = lists_.size() > 1 && std::ranges::any_of(lists_, is_of_its_issuer);
  if (!has_own_list && serials_.contains(serial_of(leaf))) return leaf;
  const STACK_OF(X509)* const presented = SSL_get_peer_cert_chain(connection);
  for (int i = 0; i < sk_X509_num(presented); ++i) {
    if (revokes(sk_X509_value(presented, i))) return sk_X509_value(presented, i);
  }
  return nullptr;
}

base::Status Revocations::check_peer(const SSL* connection) const {
  const X509* const revoked = find_revoked(connection);
  if (revoked == nullptr) return {};
  return base::Status(base::Code::kUnavailable,
                      "transport: certificate serial " + base::hex_bytes(serial_of(revoked)) + " revoked",
                      base::Cause::kRevokedCertificate);
}

void Revocations::set_next(std::shared_ptr<const Revocations> next) {
  VERIFY(next_ == nullptr);
  next_ = std::move(next);
  has_next_.store(true, std::memory_order_release);
}

}  // namespace net
