#include "cli/page_reader.h"

#include <openssl/ssl.h>

#include <ctime>
#include <memory>
#include <optional>

#include "net/run_until.h"
#include "net/spawn.h"
#include "net/sys.h"
#include "net/tls/tls_policy.h"
#include "peer/fetch.h"

namespace cli {

using base::Code;
using base::Result;
using base::Status;

namespace {

// An endpoint needs no scheme, and its host defaults to this machine.
Result<peer::PeerUrl> parse_address(const std::string& endpoint) {
  Result<net::Url> url = net::parse_url(endpoint.find("://") == std::string::npos ? "http://" + endpoint : endpoint);
  if (!url.ok()) return url.status();
  if (url->scheme != "https") url->scheme = "http";
  if (url->hostname().empty()) url->host.insert(0, "127.0.0.1");
  const std::optional<peer::PeerUrl> address = peer::http_address(*url);
  if (!address) return Status(Code::kInvalidArgument, "invalid port in " + url->host);
  return *address;
}

struct Answer {
  std::optional<Result<std::string>> page;
  PageFacts facts;
};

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
  std::tm date = {};
  if (::strptime(value.c_str(), "%a, %d %b %Y %H:%M:%S GMT", &date) == nullptr) return std::nullopt;
  return ::timegm(&date);
}

asio::awaitable<void> fetch_page(asio::io_context& loop, peer::DialOptions how, peer::Question question,
                                 base::Instant deadline, std::shared_ptr<Answer> answer) {
  Result<peer::Answer> response = co_await peer::fetch(loop, std::move(how), std::move(question), deadline);
  if (!response.ok()) {
    answer->page = response.status();
    co_return;
  }
  answer->facts.date = date_of(std::string(response->find("date")));
  answer->page = std::move(response->body);
}

}  // namespace

Result<std::string> read_page(asio::io_context& loop, const base::Clock& clock, const std::string& endpoint,
                              const std::string& path, const client::TlsFiles& tls, base::Duration timeout, PageFacts* facts) {
  const Result<peer::PeerUrl> address = parse_address(endpoint);
  if (!address.ok()) return address.status();
  peer::DialOptions how;
  if (address->is_tls()) {
    const Result<std::shared_ptr<net::TlsPolicy>> opened = client::open_tls(tls, "https://" + address->host, false);
    if (!opened.ok()) return opened.status();
    how.tls = *opened;
  }
  const auto answer = std::make_shared<Answer>();
  if (how.tls != nullptr) {
    SSL_CTX* const native = how.tls->current()->client().native_handle();
    SSL_CTX_set_ex_data(native, facts_index(), &answer->facts);  // fetch_page() keeps both alive
    SSL_CTX_set_info_callback(native, on_handshake);
  }
  const base::Instant deadline = clock.now() + timeout;
  peer::Question question;
  question.address = *address;
  question.target = path;
  question.answer_bytes_max = kPageBytesMax;
  net::spawn(loop.get_executor(), "page", fetch_page(loop, std::move(how), std::move(question), deadline, answer));
  net::run_until(loop, [&answer] { return answer->page.has_value(); }, deadline);
  if (facts != nullptr) *facts = answer->facts;
  return answer->page ? *answer->page : Status(Code::kDeadlineExceeded, "context deadline exceeded");
}

}  // namespace cli
