// OpenSSL drives the records; its bytes come from and go to the stream below through a BIO of our own, so that TLS works over
// anything and never raises SIGPIPE. Idle connections give their buffers back (SSL_MODE_RELEASE_BUFFERS).
#include "net/tls/tls.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include <climits>
#include <string_view>

#include "base/text/quote.h"
#include "base/verify.h"
#include "net/resolve.h"
#include "net/sys.h"
#include "net/tls/certificate.h"
#include "net/tls/go_compat.h"
#include "net/tls/handshake_pacer.h"
#include "net/tls/tls_policy.h"

namespace net {

using base::Cause;
using base::Code;
using base::Status;

namespace {

constexpr size_t kHelloBytesMax = UINT16_MAX;  // about as Go; OpenSSL would hold 128 KiB for who only announces them
constexpr size_t kUnsentBytesMax = 32 << 10;   // a record, and the responses to key updates

// What OpenSSL reads from and writes to: a stream, and what was read of it before it was known to be TLS.
struct Below {
  // Looks at what a server reads first: a record's header and, if it is a hello, the message's. False: it announces too much.
  bool see(const char* bytes, size_t size) {
    while (size-- > 0 && head_size < head.size()) head[head_size++] = static_cast<unsigned char>(*bytes++);
    return !announces_too_much();
  }
  bool announces_too_much() const {
    return head_size == head.size() && head[0] == SSL3_RT_HANDSHAKE && hello_bytes() > kHelloBytesMax;
  }
  size_t hello_bytes() const { return size_t{head[6]} << 16 | size_t{head[7]} << 8 | head[8]; }

  // kDone once nothing is unsent.
  IoState flush() {
    while (!unsent.empty()) {
      const IoResult result = stream->try_write(unsent);
      if (result.state != IoState::kDone) return result.state;
      unsent = unsent.substr(result.bytes);
      unsent.shrink_to_fit();
    }
    return IoState::kDone;
  }

  // Takes all the bytes, unless too many are unsent.
  IoResult write_or_keep(std::string_view bytes) {
    IoResult sent{flush(), 0};
    if (sent.state == IoState::kDone) sent = stream->try_write(bytes);
    if (sent.state == IoState::kFailed || unsent.size() >= kUnsentBytesMax) return sent;
    unsent += bytes.substr(sent.bytes);
    return {IoState::kDone, bytes.size()};
  }

  Stream* stream;
  std::string first;
  bool sees = false;
  std::array<unsigned char, SSL3_RT_HEADER_LENGTH + SSL3_HM_HEADER_LENGTH> head{};
  size_t head_size = 0;
  bool was_read_short = false;  // the last read returned all that had arrived
  // OpenSSL fails if it must answer a key update while it holds a record that the socket has refused. So once data is written,
  // such a record waits here.
  bool keeps_unsent = false;
  std::string unsent{};
};

// SSL_get_error() needs an empty error queue. Clearing it costs several times as much as a look at it.
void clear_errors() {
  if (ERR_peek_error() != 0) ERR_clear_error();
}

int bio_write(BIO* bio, const char* from, int size) {
  auto* const below = static_cast<Below*>(BIO_get_data(bio));
  BIO_clear_retry_flags(bio);
  const std::string_view bytes(from, static_cast<size_t>(size));
  const IoResult result = below->keeps_unsent ? below->write_or_keep(bytes) : below->stream->try_write(bytes);
  if (result.state == IoState::kDone) return static_cast<int>(result.bytes);
  if (result.state == IoState::kBlocked) BIO_set_retry_write(bio);
  return -1;
}

int bio_read(BIO* bio, char* to, int size) {
  auto* data = static_cast<Below*>(BIO_get_data(bio));
  Stream* below = data->stream;
  BIO_clear_retry_flags(bio);
  if (!data->first.empty() && size > 0) {
    const size_t n = data->first.copy(to, static_cast<size_t>(size));
    data->first.erase(0, n);
    (void)data->see(to, n);  // one byte: the head is not whole
    return static_cast<int>(n);
  }
  const IoResult result = below->try_read(to, static_cast<size_t>(size));
  data->was_read_short = result.bytes < static_cast<size_t>(size);
  if (result.state == IoState::kDone) {
    if (data->sees && data->head_size < data->head.size() && !data->see(to, result.bytes)) return -1;
    return static_cast<int>(result.bytes);
  }
  if (result.state == IoState::kEnd) return 0;
  if (result.state == IoState::kBlocked) BIO_set_retry_read(bio);
  return -1;
}

long bio_control(BIO*, int command, long, void*) {
  return command == BIO_CTRL_FLUSH || command == BIO_CTRL_DUP || command == BIO_CTRL_PUSH || command == BIO_CTRL_POP ? 1 : 0;
}

BIO_METHOD* stream_bio() {
  static BIO_METHOD* const method = [] {
    BIO_METHOD* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "stream");
    VERIFY(made != nullptr);
    BIO_meth_set_write(made, bio_write);
    BIO_meth_set_read(made, bio_read);
    BIO_meth_set_ctrl(made, bio_control);
    return made;
  }();
  return method;
}

// What a peer's alert says, in Go's words (RFC 8446 6).
const char* alert_text(int alert) {
  switch (alert) {
    case SSL_AD_UNEXPECTED_MESSAGE:
      return "unexpected message";
    case SSL_AD_BAD_RECORD_MAC:
      return "bad record MAC";
    case SSL_AD_HANDSHAKE_FAILURE:
      return "handshake failure";
    case SSL_AD_BAD_CERTIFICATE:
      return "bad certificate";
    case SSL_AD_UNSUPPORTED_CERTIFICATE:
      return "unsupported certificate";
    case SSL_AD_CERTIFICATE_REVOKED:
      return "revoked certificate";
    case SSL_AD_CERTIFICATE_EXPIRED:
      return "expired certificate";
    case SSL_AD_CERTIFICATE_UNKNOWN:
      return "unknown certificate";
    case SSL_AD_ILLEGAL_PARAMETER:
      return "illegal parameter";
    case SSL_AD_UNKNOWN_CA:
      return "unknown certificate authority";
    case SSL_AD_ACCESS_DENIED:
      return "access denied";
    case SSL_AD_DECODE_ERROR:
      return "error decoding message";
    case SSL_AD_DECRYPT_ERROR:
      return "error decrypting message";
    case SSL_AD_PROTOCOL_VERSION:
      return "protocol version not supported";
    case SSL_AD_INSUFFICIENT_SECURITY:
      return "insufficient security level";
    case SSL_AD_INTERNAL_ERROR:
      return "internal error";
    case SSL_AD_USER_CANCELLED:
      return "user canceled";
    case SSL_AD_UNRECOGNIZED_NAME:
      return "unrecognized name";
    case SSL_AD_CERTIFICATE_REQUIRED:
      return "certificate required";
    case SSL_AD_NO_APPLICATION_PROTOCOL:
      return "no application protocol";
    default:
      return nullptr;
  }
}

Status tls_error(std::string text, Cause cause = Cause::kOther) { return Status(Code::kUnavailable, std::move(text), cause); }

Cause alert_cause(int alert) {
  if (alert == SSL_AD_CERTIFICATE_REQUIRED) return Cause::kCertificateRequired;
  if (alert == SSL_AD_CERTIFICATE_EXPIRED) return Cause::kCertificateExpired;
  if (alert == SSL_AD_CERTIFICATE_REVOKED) return Cause::kRevokedCertificate;
  return alert == SSL_AD_BAD_CERTIFICATE || alert == SSL_AD_UNKNOWN_CA ? Cause::kCertificateRejected : Cause::kOther;
}

// Takes the last error from OpenSSL's queue.
Status take_ssl_error() {
  const unsigned long code = ERR_peek_last_error();
  ERR_clear_error();
  if (code == 0) return tls_error("tls: connection broken");
  const int why = ERR_GET_REASON(code);
  // What a peer that speaks no TLS says, in Go's words.
  if (why == SSL_R_WRONG_VERSION_NUMBER || why == SSL_R_HTTP_REQUEST) {
    return tls_error("tls: first record does not look like a TLS handshake", Cause::kNotTls);
  }
  if (why == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) return tls_error("tls: client didn't provide a certificate");
  if (why == SSL_R_NO_SHARED_CIPHER) return tls_error("tls: no cipher suite supported by both client and server");
  if (why == SSL_R_UNSUPPORTED_PROTOCOL) return tls_error("tls: client offered only unsupported versions");
  if (const int alert = why - SSL_AD_REASON_OFFSET; alert > 0 && alert_text(alert) != nullptr) {
    return tls_error(std::string("remote error: tls: ") + alert_text(alert), alert_cause(alert));
  }
  const char* reason = ERR_reason_error_string(code);
  return tls_error(std::string("tls: ") + (reason != nullptr ? reason : "failed"));
}

// Why a certificate was not believed, in Go's words where it has any. `detail` follows the text.
Status verify_error(long why, const std::string& detail = "") {
  switch (why) {
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_CERT_UNTRUSTED:
      return tls_error("tls: failed to verify certificate: x509: certificate signed by unknown authority" + detail,
                       Cause::kUnknownAuthority);
    case X509_V_ERR_CERT_HAS_EXPIRED:
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return tls_error("tls: failed to verify certificate: x509: certificate has expired or is not yet valid" + detail,
                       Cause::kOutdatedCertificate);
    case X509_V_ERR_INVALID_PURPOSE:
      return tls_error("tls: failed to verify certificate: x509: certificate specifies an incompatible key usage" + detail);
    case X509_V_ERR_CERT_REJECTED:
      return tls_error("client certificate authentication failed" + detail);
    default:
      return tls_error(std::string("tls: failed to verify certificate: ") + X509_verify_cert_error_string(why) + detail);
  }
}

constexpr auto kClientNameTimeout = std::chrono::seconds(10);  // for the lookups that match a client with its certificate

// "127.0.0.1:4711" and "[::1]:4711" without the port; nothing for a unix socket.
std::string host_of(const std::string& peer) {
  const size_t colon = peer.rfind(':');
  if (colon == std::string::npos || peer.starts_with("unix") || peer.starts_with("@")) return {};
  std::string host = peer.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  return host;
}

class TlsStream final : public Stream {
 public:
  TlsStream(std::unique_ptr<Stream> below, asio::ssl::context& context, bool server, const std::string& server_name,
            std::shared_ptr<const TlsMaterial> material = nullptr, bool or_clear_text = false)
      : below_(std::move(below)),
        beneath_{below_.get(), {}, server},
        material_(std::move(material)),
        ssl_(SSL_new(context.native_handle())),
        server_(server),
        undecided_(or_clear_text) {
    VERIFY(ssl_ != nullptr);
    BIO* bio = BIO_new(stream_bio());
    VERIFY(bio != nullptr);
    BIO_set_data(bio, &beneath_);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl_, bio, bio);
    SSL_set_mode(ssl_, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_set_read_ahead(ssl_, 1);  // Otherwise a record's header and its body each take a system call.
    if (!server) name_peer(server_name);
  }
  ~TlsStream() override {
    below_->close();
    SSL_free(ssl_);
  }
  void accept_name(std::string name) { or_name_ = std::move(name); }

  asio::awaitable<Status> handshake() override {
    if (undecided_) {
      char byte = 0;
      const auto got = co_await below_->read_some(&byte, 1);
      if (!got.ok()) co_return got.status();
      undecided_ = false;
      beneath_.first.assign(1, byte);
      clear_text_ = byte != kHandshakeRecord;
    }
    if (clear_text_) co_return Status();
    if (server_ && beneath_.first.empty()) {  // Who says nothing gets no buffers.
      Status spoken = co_await below_->readable();
      if (!spoken.ok()) co_return spoken;
    }
    const asio::any_io_executor executor = co_await asio::this_coro::executor;
    HandshakePacer& pacer = asio::use_service<HandshakePacer>(asio::query(executor, asio::execution::context));
    for (bool has_begun = false;; has_begun = true) {
      if (server_) co_await pacer.wait_for_turn(has_begun);
      ERR_clear_error();
      const int rc = server_ ? SSL_accept(ssl_) : SSL_connect(ssl_);
      if (rc == 1) {
        const bool must_check = !asked_.empty() && SSL_get_verify_mode(ssl_) != SSL_VERIFY_NONE;
        if (must_check && !name_checked_) co_return Status(Code::kInternal, "tls: the name in the certificate was not checked");
        Status admitted = co_await admit_peer();
        co_return admitted;
      }
      const int why = SSL_get_error(ssl_, rc);
      if (why == SSL_ERROR_WANT_READ) {
        Status waited = co_await below_->readable();
        if (!waited.ok()) co_return waited;
      } else if (why == SSL_ERROR_WANT_WRITE) {
        Status waited = co_await below_->writable();
        if (!waited.ok()) co_return waited;
      } else {
        if (server_ && ERR_GET_REASON(ERR_peek_last_error()) == SSL_R_HTTP_REQUEST) answer_in_clear_text();
        co_return handshake_error();
      }
    }
  }

  // Empties as many records as fit, so that one turn takes what one turn brought.
  IoResult try_read(char* to, size_t size_max) override {
    if (clear_text_) {
      if (beneath_.first.empty() || size_max == 0) return below_->try_read(to, size_max);
      beneath_.first.copy(to, 1);
      beneath_.first.clear();
      return {IoState::kDone, 1};
    }
    if (has_been_revoked()) return {IoState::kFailed, 0};
    size_t total = 0;
    while (total < size_max) {
      clear_errors();
      const int rc = SSL_read(ssl_, to + total, static_cast<int>(std::min<size_t>(size_max - total, INT_MAX)));
      if (rc > 0) {
        total += static_cast<size_t>(rc);
        read_state_ = IoState::kDone;
        has_waited_since_data_ = false;
        if (beneath_.was_read_short && !SSL_has_pending(ssl_)) break;
        continue;
      }
      const IoResult last = classify(rc, read_wants_write_);
      read_state_ = last.state;
      if (total == 0) return last;
      break;  // What ended the loop is found again by the next call.
    }
    return {IoState::kDone, total};
  }

  IoResult try_write(std::string_view bytes) override {
    if (clear_text_) return below_->try_write(bytes);
    if (has_been_revoked()) return {IoState::kFailed, 0};
    beneath_.keeps_unsent = true;
    size_t total = 0;
    for (;;) {
      IoResult last{beneath_.flush(), 0};
      write_wants_write_ = true;
      if (last.state == IoState::kDone) {
        const size_t sent = std::min(sealed_bytes_, bytes.size() - total);
        sealed_bytes_ -= sent;
        total += sent;
        if (total == bytes.size()) break;
        clear_errors();
        // A call seals one record of up to 16 KB.
        const int rc = SSL_write(ssl_, bytes.data() + total, static_cast<int>(std::min<size_t>(bytes.size() - total, INT_MAX)));
        if (rc > 0) {
          sealed_bytes_ = static_cast<size_t>(rc);
          continue;
        }
        last = classify(rc, write_wants_write_);
      }
      if (total > 0) break;  // What ended the loop is found again by the next call.
      return last.state == IoState::kEnd ? IoResult{IoState::kFailed, 0} : last;
    }
    return {IoState::kDone, total};
  }

  asio::awaitable<Status> readable() override {
    if (clear_text_) return beneath_.first.empty() ? below_->readable() : ready();
    // The socket does not report what OpenSSL has read ahead: records, a close_notify or an error. A part of a record is no
    // reason to try again before more bytes arrive.
    if (read_state_ == IoState::kDone ? SSL_has_pending(ssl_) : read_state_ != IoState::kBlocked) return ready();
    has_waited_since_data_ = true;
    return read_wants_write_ ? below_->writable() : below_->readable();
  }
  asio::awaitable<Status> writable() override {
    return clear_text_ || write_wants_write_ ? below_->writable() : below_->readable();
  }

  void shutdown_write() override {
    if (!clear_text_) {
      ERR_clear_error();
      (void)SSL_shutdown(ssl_);
      ERR_clear_error();
    }
    below_->shutdown_write();
  }
  void close() override { below_->close(); }
  bool closed() const override { return below_->closed(); }
  bool has_peer_closed() const override { return below_->has_peer_closed(); }
  asio::awaitable<void> wait_while_half_closed() override {
    if (read_state_ != IoState::kEnd || has_waited_since_data_) co_return;
    char byte = 0;
    (void)co_await below_->read_some(&byte, 1);
  }
  size_t undelivered_bytes() const override { return below_->undelivered_bytes(); }
  void set_delivery_timeout(base::Duration timeout) override { below_->set_delivery_timeout(timeout); }
  Status error() const override { return error_.ok() ? below_->error() : error_; }
  const std::string& peer() const override { return below_->peer(); }
  std::string local() const override { return below_->local(); }
  void set_patient(bool patient) override { below_->set_patient(patient); }

  bool is_tls() const override { return !clear_text_; }
  std::string tls_common_name() const override {
    if (SSL_get_verify_result(ssl_) != X509_V_OK) return {};
    X509* certificate = SSL_get0_peer_certificate(ssl_);
    if (certificate == nullptr) return {};
    return common_name_of(certificate);
  }
  std::optional<CertificateValidity> verified_validity() const {
    const X509* const certificate = SSL_get0_peer_certificate(ssl_);
    if (certificate == nullptr || SSL_get_verify_result(ssl_) != X509_V_OK) return std::nullopt;
    return validity_of(certificate);
  }
  TlsPeer tls_peer() const override {
    X509* const certificate = SSL_get0_peer_certificate(ssl_);
    TlsPeer out = certificate != nullptr ? subject_alt_names(certificate) : TlsPeer();
    if (const char* name = SSL_get_servername(ssl_, TLSEXT_NAMETYPE_host_name)) out.server_name = name;
    return out;
  }
  std::string alpn() const override {
    const unsigned char* chosen = nullptr;
    unsigned size = 0;
    SSL_get0_alpn_selected(ssl_, &chosen, &size);
    return std::string(reinterpret_cast<const char*>(chosen), size);
  }

 private:
  // It yields, because a fast sender can keep OpenSSL's buffer from ever being empty.
  asio::awaitable<Status> ready() {
    const asio::any_io_executor executor = co_await asio::this_coro::executor;
    co_await asio::post(executor, asio::use_awaitable);
    co_return closed() ? Status(Code::kCancelled, "use of closed network connection") : Status();
  }

  void name_peer(std::string server_name) {
    while (server_name.ends_with('.')) server_name.pop_back();
    if (server_name.empty()) return;
    asked_ = std::move(server_name);
    SSL_set_app_data(ssl_, this);
    SSL_set_verify(ssl_, SSL_get_verify_mode(ssl_), check_name);
    asio::error_code not_an_address;
    (void)asio::ip::make_address(asked_, not_an_address);
    if (not_an_address) SSL_set_tlsext_host_name(ssl_, asked_.c_str());
  }

  IoResult classify(int rc, bool& wants_write) {
    switch (SSL_get_error(ssl_, rc)) {
      case SSL_ERROR_WANT_READ:
        wants_write = false;
        return {IoState::kBlocked, 0};
      case SSL_ERROR_WANT_WRITE:
        wants_write = true;
        return {IoState::kBlocked, 0};
      case SSL_ERROR_ZERO_RETURN:
        return {IoState::kEnd, 0};
      default:
        // Nothing in OpenSSL's queue: it is the stream below that failed, and knows why.
        if (ERR_peek_last_error() != 0 || below_->error().ok()) error_ = take_ssl_error();
        return {IoState::kFailed, 0};
    }
  }

  // As Go's web server: who asks without TLS hears why nothing comes.
  void answer_in_clear_text() {
    char rest[4096];
    (void)below_->try_read(rest, sizeof rest);  // What is left unread would reset the connection, and the answer with it.
    (void)below_->try_write("HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n");
    below_->shutdown_write();
  }

  Status handshake_error() const {
    if (server_ && beneath_.announces_too_much()) {
      ERR_clear_error();
      return tls_error("tls: handshake message of length " + std::to_string(beneath_.hello_bytes()) +
                       " bytes exceeds maximum of " + std::to_string(kHelloBytesMax) + " bytes");
    }
    const long verified = SSL_get_verify_mode(ssl_) == SSL_VERIFY_NONE ? X509_V_OK : SSL_get_verify_result(ssl_);
    if (verified != X509_V_OK) {
      ERR_clear_error();
      return misnamed_.empty() ? verify_error(verified, validity_error_detail(ssl_))
                               : tls_error("tls: failed to verify certificate: " + misnamed_);
    }
    if (ERR_peek_last_error() == 0) return tls_error("EOF", Cause::kEndOfStream);  // the peer left; Go's text
    return take_ssl_error();
  }

  // What is left to check once the handshake is done.
  asio::awaitable<Status> admit_peer() {
    X509* const certificate = material_ != nullptr ? SSL_get0_peer_certificate(ssl_) : nullptr;
    if (certificate == nullptr) co_return Status();
    revocations_ = material_->revocations();
    if (Status revoked = check_revoked(); !revoked.ok() || !server_) co_return revoked;
    if (!material_->options().check_client_names) co_return Status();
    const TlsPeer names = subject_alt_names(certificate);
    if (names.ip_addresses.empty() && names.dns_names.empty()) co_return Status();
    const std::string host = host_of(below_->peer());
    asio::error_code not_an_address;
    const asio::ip::address address = asio::ip::make_address(host, not_an_address);
    if (not_an_address) co_return Status();  // a unix socket
    if (!names.ip_addresses.empty()) {
      if (is_valid_for_host(certificate, host)) co_return Status();
      if (names.dns_names.empty()) {
        std::string valid;
        for (const std::string& ip : names.ip_addresses) valid += (valid.empty() ? "" : ", ") + ip;
        co_return Status(Code::kUnavailable, "x509: certificate is valid for " + valid + ", not " + host);
      }
    }
    std::vector<std::string> dns_names = names.dns_names;
    const base::Instant deadline = base::RealClock().now() + kClientNameTimeout;
    const bool called = co_await address_has_name(address, std::move(dns_names), deadline);
    if (called) co_return Status();
    co_return Status(Code::kUnavailable,
                     "tls: \"" + host + "\" does not match any of DNSNames " + base::flags::quote_list(names.dns_names));
  }

  Status check_revoked() const { return revocations_ == nullptr ? Status() : revocations_->check_peer(ssl_); }

  // Whether a list that was loaded after the handshake names the peer's certificate. The stream then fails.
  bool has_been_revoked() {
    while (revocations_ != nullptr && !is_revoked_) {
      std::shared_ptr<const Revocations> next = revocations_->next();
      if (next == nullptr) break;
      revocations_ = std::move(next);
      Status revoked = check_revoked();
      is_revoked_ = !revoked.ok();
      if (is_revoked_) error_ = std::move(revoked);
    }
    return is_revoked_;
  }

  // OpenSSL tells each certificate of a chain that it has verified, ours last. It could compare names itself, but knows fewer
  // than Go: no "*.lan", no underscores.
  static int check_name(int verified, X509_STORE_CTX* chain) {
    if (verified != 1 || X509_STORE_CTX_get_error_depth(chain) != 0) return verified;
    const auto* ssl = static_cast<const SSL*>(X509_STORE_CTX_get_ex_data(chain, SSL_get_ex_data_X509_STORE_CTX_idx()));
    auto* stream = static_cast<TlsStream*>(SSL_get_app_data(ssl));
    const X509* const certificate = X509_STORE_CTX_get0_cert(chain);
    stream->name_checked_ = true;
    if (is_valid_for_host(certificate, stream->asked_)) return 1;
    if (!stream->or_name_.empty() && is_valid_for_host(certificate, stream->or_name_)) return 1;
    stream->misnamed_ = host_mismatch_text(certificate, stream->asked_);
    X509_STORE_CTX_set_error(chain, X509_V_ERR_HOSTNAME_MISMATCH);
    return 0;
  }

  std::string asked_;     // the server's name or address
  std::string or_name_;   // another that does; may be empty
  std::string misnamed_;  // why its certificate is not for that
  bool name_checked_ = false;
  static constexpr char kHandshakeRecord = 0x16;

  std::unique_ptr<Stream> below_;
  Below beneath_;
  std::shared_ptr<const TlsMaterial> material_;
  std::shared_ptr<const Revocations> revocations_;  // the latest that was checked; null: none applies
  bool is_revoked_ = false;
  SSL* ssl_;
  const bool server_;
  bool undecided_;  // the first byte tells
  bool clear_text_ = false;
  Status error_;
  bool read_wants_write_ = false;
  bool write_wants_write_ = true;
  IoState read_state_ = IoState::kDone;  // the result of the last SSL_read
  bool has_waited_since_data_ = false;
  size_t sealed_bytes_ = 0;  // of the caller's, whose record is still unsent; they are reported as taken once it has left
};

constexpr unsigned char kOffered[] = "\x02h2";
constexpr unsigned char kHttp1First[] = "\x08http/1.1\x02h2";
constexpr unsigned char kHttp2First[] = "\x02h2\x08http/1.1";
static_assert(sizeof kHttp1First == sizeof kHttp2First);

int choose_protocol(SSL*, const unsigned char** chosen, unsigned char* size, const unsigned char* offered,
                    unsigned offered_size, void* preferred) {
  unsigned char* found = nullptr;
  const int rc = SSL_select_next_proto(&found, size, static_cast<const unsigned char*>(preferred), sizeof kHttp1First - 1,
                                       offered, offered_size);
  *chosen = found;
  return rc == OPENSSL_NPN_NEGOTIATED ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL;
}

}  // namespace

std::unique_ptr<Stream> make_tls_server(std::unique_ptr<Stream> below, asio::ssl::context& context) {
  return std::make_unique<TlsStream>(std::move(below), context, true, std::string());
}

std::unique_ptr<Stream> make_tls_server(std::unique_ptr<Stream> below, std::shared_ptr<const TlsMaterial> material,
                                        bool or_clear_text) {
  asio::ssl::context& context = material->server();
  return std::make_unique<TlsStream>(std::move(below), context, true, std::string(), std::move(material), or_clear_text);
}

std::unique_ptr<Stream> make_tls_client(std::unique_ptr<Stream> below, asio::ssl::context& context, std::string server_name) {
  return std::make_unique<TlsStream>(std::move(below), context, false, server_name);
}

std::unique_ptr<Stream> make_tls_client(std::unique_ptr<Stream> below, std::shared_ptr<const TlsMaterial> material,
                                        std::string server_name, std::string or_name) {
  asio::ssl::context& context = material->client();
  auto stream = std::make_unique<TlsStream>(std::move(below), context, false, server_name, std::move(material));
  stream->accept_name(std::move(or_name));
  return stream;
}

std::optional<CertificateValidity> verified_certificate(const Stream& stream) {
  const auto* const tls = dynamic_cast<const TlsStream*>(&stream);
  return tls != nullptr ? tls->verified_validity() : std::nullopt;
}

void set_alpn_client(asio::ssl::context& context) {
  (void)SSL_CTX_set_alpn_protos(context.native_handle(), kOffered, sizeof kOffered - 1);
}

void set_alpn_server(asio::ssl::context& context, bool prefer_http2) {
  const unsigned char* preferred = prefer_http2 ? kHttp2First : kHttp1First;
  SSL_CTX_set_alpn_select_cb(context.native_handle(), choose_protocol, const_cast<unsigned char*>(preferred));
}

}  // namespace net
