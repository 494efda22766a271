// The content of a file of revocation lists. Each version leads to the next, so that an open connection on any thread can
// follow them. The operator supplies the file, so neither its signatures nor its dates are checked.
#pragma once

#include <atomic>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/status.h"
#include "net/tls/openssl_types.h"

namespace net {

class Revocations {
 public:
  // REQUIRES: at least one list.
  explicit Revocations(std::vector<RevocationList> lists);

  // Of all lists, in the form of serial_of().
  const std::set<std::string>& serials() const { return serials_; }
  bool has_same_lists(const Revocations& other) const;
  // Whether a CA was revoked by the CA above it.
  bool revokes_authority(X509* authority) const;
  // Fails if the peer of a finished handshake is revoked. REQUIRES: it has presented a certificate.
  base::Status check_peer(const SSL* connection) const;

  // Null: this is the latest.
  std::shared_ptr<const Revocations> next() const { return has_next_.load(std::memory_order_acquire) ? next_ : nullptr; }
  // REQUIRES: the first call.
  void set_next(std::shared_ptr<const Revocations> next);

 private:
  bool revokes(X509* certificate) const;
  const X509* find_revoked(const SSL* connection) const;

  const std::vector<RevocationList> lists_;
  std::set<std::string> serials_;
  std::shared_ptr<const Revocations> next_;
  std::atomic<bool> has_next_{false};
};

}  // namespace net
