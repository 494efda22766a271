#include "modes/ctl/page_reader.h"

#include <absl/time/time.h>
#include <openssl/ssl.h>

#include <memory>
#include <optional>

#include "net/tls/probe_hello.h"
#include "net/tls/tls_policy.h"
#include "peer/fetch.h"

namespace cli {

using base::Code;
using base::Result;
using base::Status;

namespace {

// An endpoint needs no scheme, and its host defaults to this machine.
Result<peer::PeerUrl> parse_address(const std::string& endpoint) {
  Result<net::Url> url = net::parse_url(net::with_default_scheme(endpoint));
  if (!url.ok()) return url.status();
  if (url->scheme != "https") url->scheme = "http";
  if (url->hostname().empty()) url->host.insert(0, "127.0.0.1");
  const std::optional<peer::PeerUrl> address = peer::http_address(*url);
  if (!address) return Status(Code::kInvalidArgument, "invalid port in " + url->host);
  return *address;
}

int facts_index() {
  static const int index = SSL_CTX_get_ex_new_index(0, nullptr, nullptr, nullptr, nullptr);
  return index;
}

// Called by OpenSSL.
void on_handshake(const SSL* connection, int where, int) {
  if ((where & SSL_CB_HANDSHAKE_DONE) == 0) return;
  const X509* certificate = SSL_get0_peer_certificate(connection);
  if (certificate == nullptr) return;
  auto* const facts = static_cast<PageFacts*>(SSL_CTX_get_ex_data(SSL_get_SSL_CTX(connection), facts_index()));
  facts->certificate = net::validity_of(certificate);
}

// Parses a Date header: "Tue, 15 Nov 1994 08:12:31 GMT".
std::optional<int64_t> date_of(const std::string& value) {
  absl::Time date;
  if (!absl::ParseTime("%a, %d %b %Y %H:%M:%S GMT", value, &date, nullptr)) return std::nullopt;
  return absl::ToUnixSeconds(date);
}

}  // namespace

Result<std::string> read_page(const std::string& endpoint, const std::string& path, const client::TlsFiles& tls,
                              base::Duration timeout, PageFacts* facts) {
  const Result<peer::PeerUrl> address = parse_address(endpoint);
  if (!address.ok()) return address.status();
  peer::DialOptions how;
  if (address->is_tls()) {
    const Result<std::shared_ptr<net::TlsPolicy>> opened = client::open_tls(tls, "https://" + address->host, false);
    if (!opened.ok()) return opened.status();
    how.tls = *opened;
  }
  if (how.tls != nullptr && facts != nullptr) {
    SSL_CTX* const native = how.tls->current()->client().native_handle();
    SSL_CTX_set_ex_data(native, facts_index(), facts);
    SSL_CTX_set_info_callback(native, on_handshake);
  }
  if (how.tls != nullptr && path == "/readyz") net::offer_probe_protocols(how.tls->current()->client().native_handle());
  peer::Question question;
  question.address = *address;
  question.target = path;
  question.answer_bytes_max = kPageBytesMax;
  Result<peer::Answer> answer = peer::fetch_blocking(std::move(how), std::move(question), timeout);
  if (!answer.ok()) return answer.status();
  if (facts != nullptr) facts->date = date_of(std::string(answer->find("date")));
  return std::move(answer->body);
}

}  // namespace cli
