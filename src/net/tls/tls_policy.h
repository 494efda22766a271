// What one kind of endpoint (clients, peers, a tool) demands of TLS and shows for itself, from files that may change at any
// time: what has changed is read again when the next connection begins. Files that are missing or broken leave the last good
// ones in use. Owner: one loop. What current() gives is immutable and may go to any thread. Source: etcd client/pkg/transport
// (TLSInfo, tlsListener); names and texts are those of Go's crypto/tls.
#pragma once

#include <array>
#include <asio/ssl/context.hpp>
#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "net/tls/certificate.h"
#include "net/tls/recent_refusals.h"
#include "net/tls/reloaded_file.h"
#include "net/tls/revocations.h"
#include "net/tls/seen_certificates.h"

namespace net {

struct TlsOptions {
  std::string cert_file, key_file;
  std::string client_cert_file, client_key_file;  // shown when we dial; empty: those above
  std::string trusted_ca_file;                    // who may sign our peers; empty: the system's, when we dial
  std::string crl_file;                           // DER or PEM: the certificates that it names are refused
  bool prefer_http2 = false;                      // a server; else HTTP/1.1 where the client can do both
  bool require_client_cert = false;               // a server with trusted_ca_file always does
  bool check_client_names = true;  // a client certificate that has names must have one of the address it comes from
  bool skip_verify = false;        // when we dial
  bool only_dials = false;         // server() is never asked for
  bool dials_http2 = false;        // and offers nothing else, as gRPC's clients do
  bool no_common_name = false;     // what we show when we dial must have none: it would name a user
  std::vector<std::string> allowed_cns, allowed_hostnames;  // if not empty: the peer's certificate must have one of them
  std::vector<std::string> cipher_suites;                   // Go's names, of TLS 1.2
  int version_min = 2, version_max = 0;                     // of TLS 1.x; 0: no bound
};

// The last whole version of each file, by path.
using PemFiles = std::map<std::string, ReloadedPem>;

// Files read at one moment.
class TlsMaterial {
 public:
  TlsMaterial(const TlsOptions& options, std::shared_ptr<const Revocations> revocations);
  // Errors are in Go's words. REQUIRES: `files` has a text for each certificate, key and CA file of the options.
  base::Status load(const PemFiles& files);

  const TlsOptions& options() const { return options_; }
  // REQUIRES: not only_dials.
  asio::ssl::context& server() const { return server_.value(); }
  asio::ssl::context& client() const;
  // The system_trust_mark() of the system's CAs that it uses; 0 if it uses none so far.
  uint64_t system_mark() const { return system_mark_; }
  // The latest version, which may be newer than the other files. Null without a revocation list.
  std::shared_ptr<const Revocations> revocations() const;

  // Of cert_file, client_cert_file and trusted_ca_file, as they were loaded.
  struct Certificates {
    std::vector<CertificateValidity> served, dialing, authorities;
    std::set<std::string> authority_fingerprints;
  };
  const Certificates& certificates() const { return certificates_; }

 private:
  base::Status load_common(asio::ssl::context& context, const PemFiles& files, const std::string& cert_file,
                           const std::string& key_file);
  base::Status load_server(const PemFiles& files);

  const TlsOptions options_;
  mutable std::optional<asio::ssl::context> server_;
  mutable asio::ssl::context client_;
  mutable std::once_flag authorities_read_;
  mutable std::atomic<uint64_t> system_mark_ = 0;
  const std::shared_ptr<const Revocations> revocations_;
  Certificates certificates_;
};

class TlsPolicy {
 public:
  // Errors: a file that is missing, unreadable or no PEM, a key that does not fit.
  static base::Result<std::shared_ptr<TlsPolicy>> open(const TlsOptions& options);
  // Six stat() calls when nothing has changed. The system's CAs, if they are in use, are checked at most once a second.
  std::shared_ptr<const TlsMaterial> current();
  // Why the last current() returned material that is older than the files; ok if it did not.
  const base::Status& reload_error() const { return reload_error_; }
  const TlsOptions& options() const { return options_; }
  // Of the servers that use this policy. Any thread.
  RecentRefusals& refusals() { return refusals_; }
  SeenCertificates& seen_certificates() { return seen_certificates_; }

 private:
  using Marks = std::array<FileMark, 6>;

  explicit TlsPolicy(const TlsOptions& options) : options_(options) {}
  Marks look() const;
  bool have_system_cas_changed();
  bool has_settled_file() const;
  base::Status load();
  base::Status load_revocations();

  const TlsOptions options_;
  std::shared_ptr<const TlsMaterial> material_;
  std::shared_ptr<Revocations> revocations_;
  PemFiles files_;
  ShrinkGuard lists_guard_;
  Marks marks_{};  // of the files that material_, or the last failure, came from
  uint64_t system_mark_ = 0;  // at the last look
  base::Instant next_system_look_{};
  base::Status reload_error_;
  RecentRefusals refusals_;
  SeenCertificates seen_certificates_;
};

}  // namespace net
