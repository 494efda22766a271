// The verified certificates with which clients have connected to a server lately, so that a report can warn before one expires.
// Only a holder of a trusted certificate can add to it, and its memory is fixed. Any thread.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "net/tls/certificate.h"

namespace net {

// That of the other side, after a handshake that has verified it.
std::optional<CertificateValidity> verified_certificate(const Stream& stream);

class SeenCertificates {
 public:
  static constexpr int64_t kRetentionMs = int64_t{25} * 3600 * 1000;  // so that a daily job stays listed
  static constexpr size_t kCertificatesMax = 256, kNameBytesMax = 64;

  struct Seen {
    CertificateValidity certificate;  // its name is in printable UTF-8
    std::string address;
    int64_t used_ms = 0;  // since 1970
  };
  // The certificate counts as in use while this lives.
  using Use = std::shared_ptr<const void>;

  // To be called when a connection begins, and when it ends. `peer` is as Stream::peer(). A full table gives up a certificate
  // that has expired, or else the one that ends last.
  Use record(CertificateValidity certificate, std::string_view peer, int64_t unix_ms);
  // Those in use, with `unix_ms` as their time, and those that were within kRetentionMs.
  std::vector<Seen> list(int64_t unix_ms) const;

 private:
  struct Entry {
    Seen seen;
    Use use = std::make_shared<char>();
    int64_t used_ms(int64_t unix_ms) const { return use.use_count() > 1 ? unix_ms : seen.used_ms; }
    bool is_stale(int64_t unix_ms) const { return unix_ms - used_ms(unix_ms) > kRetentionMs; }
  };

  mutable std::mutex mutex_;
  std::vector<Entry> entries_;
};

}  // namespace net
