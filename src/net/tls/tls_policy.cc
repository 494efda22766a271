#include "net/tls/tls_policy.h"

#include <openssl/ssl.h>

#include <algorithm>
#include <utility>

#include "base/brief_log.h"
#include "base/log.h"
#include "net/tls/certificate.h"
#include "net/tls/go_compat.h"
#include "net/tls/system_trust.h"
#include "net/tls/tls.h"
#include "net/tls/tls_files.h"

namespace net {

using base::Result;
using base::Status;

namespace {

// With its chain. The certificate must fit a session ticket, which has at most 64 KiB.
constexpr long kClientCertificateBytesMax = 60 << 10;
constexpr int kTls13 = 3;  // in TlsOptions
constexpr base::Duration kSystemLookInterval = std::chrono::seconds(1);

// Only a warning: other ports may not use TLS, and curl works with suites that gRPC clients reject.
void warn_of_suites(const TlsOptions& options, SSL_CTX* server) {
  if (options.cipher_suites.empty() || options.version_max == 0 || options.version_max >= kTls13) return;
  const base::log::Field suites("cipher-suites", options.cipher_suites);
  if (SSL_CTX_get_min_proto_version(server) > SSL_CTX_get_max_proto_version(server)) {
    base::log::warn("TLS connections will fail: no configured cipher suite supports TLS 1.2", {suites});
  } else if (options.prefer_http2 && !has_http2_suite(options.cipher_suites)) {
    base::log::warn(
        "gRPC clients may fail: HTTP/2 requires a cipher suite such as TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 or "
        "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
        {suites});
  }
}

bool requires_client_certificate(const TlsOptions& options) {
  return options.require_client_cert || !options.trusted_ca_file.empty();
}

Status check_file_pairs(const TlsOptions& options) {
  if (options.client_cert_file.empty() != options.client_key_file.empty()) {
    return Status(base::Code::kInvalidArgument, "ClientKeyFile and ClientCertFile must both be present or both absent: key: " +
                                                    options.client_key_file + ", cert: " + options.client_cert_file + "]");
  }
  if (options.cert_file.empty() == options.key_file.empty()) return Status();
  return Status(base::Code::kInvalidArgument,
                "KeyFile and CertFile must both be present[key: " + options.key_file + ", cert: " + options.cert_file + "]");
}

}  // namespace

// --- TlsMaterial ------------------------------------------------------------------------------------------------------------

TlsMaterial::TlsMaterial(const TlsOptions& options, std::shared_ptr<const Revocations> revocations)
    : options_(options), client_(asio::ssl::context::tls_client), revocations_(std::move(revocations)) {
  if (!options.only_dials) server_.emplace(asio::ssl::context::tls_server);
}

Status TlsMaterial::load_common(asio::ssl::context& context, const PemFiles& files, const std::string& cert_file,
                                const std::string& key_file) {
  SSL_CTX* native = context.native_handle();
  set_go_algorithms(context, options_.cipher_suites);
  if (options_.version_min == kTls13) SSL_CTX_set_min_proto_version(native, TLS1_3_VERSION);
  if (options_.version_max != 0) {
    SSL_CTX_set_max_proto_version(native, options_.version_max == kTls13 ? TLS1_3_VERSION : TLS1_2_VERSION);
  }
  set_go_verification(context, *this);
  const auto text_of = [&files](const std::string& path) { return std::string_view(files.at(path).text().value()); };
  if (!cert_file.empty()) {
    if (Status loaded = load_key_pair(context, text_of(cert_file), text_of(key_file)); !loaded.ok()) return loaded;
  }
  if (options_.trusted_ca_file.empty()) return Status();
  if (Status loaded = load_trusted(context, text_of(options_.trusted_ca_file)); !loaded.ok()) return loaded;
  complete_chain(context);
  return Status();
}

Status TlsMaterial::load(const PemFiles& files) {
  if (server_) {
    if (Status loaded = load_server(files); !loaded.ok()) return loaded;
  }
  const bool has_client_cert = !options_.client_cert_file.empty();
  const std::string& client_cert_file = has_client_cert ? options_.client_cert_file : options_.cert_file;
  Status loaded = load_common(client_, files, client_cert_file, has_client_cert ? options_.client_key_file : options_.key_file);
  if (!loaded.ok()) return loaded;
  SSL_CTX* const native = client_.native_handle();
  if (options_.no_common_name && !client_cert_file.empty()) {
    const std::string name = common_name_of(SSL_CTX_get0_certificate(native));
    if (!name.empty()) {
      return Status(base::Code::kInvalidArgument, "cert has non empty Common Name (" + name + "): " + client_cert_file);
    }
  }
  if (options_.dials_http2) set_alpn_client(client_);
  SSL_CTX_set_verify(native, options_.skip_verify ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, nullptr);
  if (server_) certificates_.served = presented_certificates(server_->native_handle());
  if (has_client_cert) certificates_.dialing = presented_certificates(native);
  certificates_.authorities = trusted_certificates(native);
  if (server_) certificates_.authority_fingerprints = trusted_fingerprints(native);
  return Status();
}

Status TlsMaterial::load_server(const PemFiles& files) {
  if (Status loaded = load_common(*server_, files, options_.cert_file, options_.key_file); !loaded.ok()) return loaded;
  const bool require = requires_client_certificate(options_);
  SSL_CTX* const native = server_->native_handle();
  warn_of_suites(options_, native);
  SSL_CTX_set_verify(native, require ? SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT : SSL_VERIFY_NONE, nullptr);
  if (require && options_.trusted_ca_file.empty()) system_mark_ = trust_system(*server_);
  constexpr unsigned char kSessionContext[] = "etcd";
  SSL_CTX_set_session_id_context(native, kSessionContext, sizeof kSessionContext - 1);
  SSL_CTX_set_max_cert_list(native, kClientCertificateBytesMax);
  // Session tickets are disabled when there is a revocation list. The list is checked after the handshake, when the client
  // already has its ticket, and a resumed session no longer has the chain needed to look up the issuer.
  const bool resumes = options_.crl_file.empty();
  SSL_CTX_set_num_tickets(native, resumes ? 1 : 0);
  if (!resumes) SSL_CTX_set_options(native, SSL_OP_NO_TICKET);
  // Clients resume with tickets, so the server keeps no session state.
  SSL_CTX_set_session_cache_mode(native, SSL_SESS_CACHE_OFF);
  set_alpn_server(*server_, options_.prefer_http2);
  return Status();
}

// The system's CAs are loaded lazily: that takes more than half of a start, and many members never dial with TLS.
asio::ssl::context& TlsMaterial::client() const {
  std::call_once(authorities_read_, [this] {
    if (!options_.trusted_ca_file.empty()) return;
    const uint64_t mark = trust_system(client_);
    if (system_mark_ == 0) system_mark_ = mark;  // The server's may be older.
  });
  return client_;
}

std::shared_ptr<const Revocations> TlsMaterial::revocations() const {
  std::shared_ptr<const Revocations> latest = revocations_;
  while (latest != nullptr && latest->next() != nullptr) latest = latest->next();
  return latest;
}

// --- TlsPolicy --------------------------------------------------------------------------------------------------------------

Result<std::shared_ptr<TlsPolicy>> TlsPolicy::open(const TlsOptions& options) {
  if (Status paired = check_file_pairs(options); !paired.ok()) return paired;
  std::shared_ptr<TlsPolicy> policy(new TlsPolicy(options));
  policy->marks_ = policy->look();
  if (Status loaded = policy->load(); !loaded.ok()) return loaded;
  return policy;
}

// A broken certificate file does not delay a revocation, nor a broken list the removal of a CA, nor an empty CA file the
// renewal of a certificate.
Status TlsPolicy::load() {
  Status problem = load_revocations();
  for (const std::string& path :
       {options_.cert_file, options_.key_file, options_.client_cert_file, options_.client_key_file, options_.trusted_ca_file}) {
    if (path.empty()) continue;
    ReloadedPem& file = files_[path];
    Status read = file.read(path);
    if (!file.text()) return read;
    if (!read.ok()) problem = std::move(read);
  }
  auto fresh = std::make_shared<TlsMaterial>(options_, revocations_);
  if (Status loaded = fresh->load(files_); !loaded.ok()) return loaded;
  material_ = std::move(fresh);
  return problem;
}

Status TlsPolicy::load_revocations() {
  // The file may be missing if no client certificate is required.
  if (options_.crl_file.empty() || options_.only_dials || !requires_client_certificate(options_)) return Status();
  lists_guard_.cancel();
  Result<std::vector<RevocationList>> lists = read_revocation_lists(options_.crl_file);
  if (!lists.ok()) return lists.status();
  if (!lists_guard_.admit(options_.crl_file, lists->size())) return Status();
  auto fresh = std::make_shared<Revocations>(std::move(*lists));
  if (revocations_ != nullptr) {
    if (revocations_->has_same_lists(*fresh)) return Status();
    revocations_->set_next(fresh);
  }
  revocations_ = std::move(fresh);
  return Status();
}

TlsPolicy::Marks TlsPolicy::look() const {
  return {file_mark(options_.cert_file),       file_mark(options_.key_file),        file_mark(options_.client_cert_file),
          file_mark(options_.client_key_file), file_mark(options_.trusted_ca_file), file_mark(options_.crl_file)};
}

bool TlsPolicy::has_settled_file() const {
  return lists_guard_.is_due() || std::ranges::any_of(files_, [](const auto& file) { return file.second.guard().is_due(); });
}

// True once for each change, so that a reload which fails is not repeated.
bool TlsPolicy::have_system_cas_changed() {
  if (material_->system_mark() == 0) return false;
  const base::Instant now = base::RealClock().now();
  if (now < next_system_look_) return false;
  next_system_look_ = now + kSystemLookInterval;
  const uint64_t before = std::exchange(system_mark_, system_trust_mark());
  return system_mark_ != before && system_mark_ != material_->system_mark();
}

std::shared_ptr<const TlsMaterial> TlsPolicy::current() {
  const Marks now = look();
  if (now == marks_ && !has_settled_file() && !have_system_cas_changed()) return material_;
  marks_ = now;
  reload_error_ = load();
  if (!reload_error_.ok()) {
    base::log::warn("failed to reload TLS files; keeping the previous ones", {{"cert-file", options_.cert_file},
                                                                              {"key-file", options_.key_file},
                                                                              {"error", reload_error_},
                                                                              base::log::begins("TLS " + options_.cert_file)});
  } else {
    base::log::notice_end("TLS " + options_.cert_file, "reloaded the TLS files of " + options_.cert_file);
  }
  return material_;
}

}  // namespace net
