#include "cli/page_reader.h"

#include <openssl/ssl.h>

#include <ctime>
#include <memory>
#include <optional>

#include "base/flags.h"
#include "net/spawn.h"
#include "net/stream.h"
#include "net/sys.h"
#include "net/tls/tls.h"
#include "net/tls/tls_policy.h"

namespace cli {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr size_t kChunkBytes = 64 << 10;
constexpr uint16_t kHttpPort = 80, kHttpsPort = 443;

struct Address {
  bool tls = false;
  std::string host;
  uint16_t port = 0;
};

Result<Address> parse_address(std::string_view endpoint) {
  Address address;
  address.tls = endpoint.starts_with("https://");
  if (const size_t scheme = endpoint.find("://"); scheme != std::string_view::npos) endpoint.remove_prefix(scheme + 3);
  endpoint = endpoint.substr(0, endpoint.find('/'));
  const size_t colon = endpoint.rfind(':');
  const bool has_port = colon != std::string_view::npos && endpoint.find(']', colon) == std::string_view::npos;
  std::string_view host = endpoint.substr(0, has_port ? colon : endpoint.size());
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  address.host = host.empty() ? "127.0.0.1" : host;
  address.port = address.tls ? kHttpsPort : kHttpPort;
  if (has_port) {
    const Result<uint64_t> port = base::flags::parse_uint(endpoint.substr(colon + 1));
    if (!port.ok() || *port > UINT16_MAX) return Status(Code::kInvalidArgument, "invalid port in " + std::string(endpoint));
    address.port = static_cast<uint16_t>(*port);
  }
  return address;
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
  std::tm end = {};
  if (certificate == nullptr || ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end) != 1) return;
  static_cast<PageFacts*>(SSL_CTX_get_ex_data(SSL_get_SSL_CTX(connection), facts_index()))->certificate_end = ::timegm(&end);
}

// "Date: Tue, 15 Nov 1994 08:12:31 GMT" among the header's lines.
std::optional<int64_t> date_of(const std::string& header) {
  constexpr std::string_view kName = "\r\nDate: ";
  const size_t at = header.find(kName);
  std::tm date = {};
  if (at == std::string::npos ||
      ::strptime(header.c_str() + at + kName.size(), "%a, %d %b %Y %H:%M:%S GMT", &date) == nullptr) {
    return std::nullopt;
  }
  return ::timegm(&date);
}

// HTTP/1.0: the answer ends with the connection and comes in one piece.
asio::awaitable<Result<std::string>> exchange(std::unique_ptr<net::Stream> stream, std::string request,
                                              std::shared_ptr<Answer> answer) {
  Status status = co_await stream->handshake();
  if (status.ok()) status = co_await stream->write_all(request);
  std::string page, chunk(kChunkBytes, '\0');
  while (status.ok()) {
    const Result<size_t> got = co_await stream->read_some(chunk.data(), chunk.size());
    if (!got.ok()) {
      if (got.status().code() == Code::kOutOfRange) break;  // the end
      co_return got.status();
    }
    page.append(chunk, 0, *got);
    if (page.size() > kPageBytesMax) status = Status(Code::kResourceExhausted, "the page is too large");
  }
  if (!status.ok()) co_return status;
  const size_t body = page.find("\r\n\r\n");
  if (!page.starts_with("HTTP/1.") || body == std::string::npos) {
    co_return Status(Code::kInternal, "malformed HTTP response");
  }
  answer->facts.date = date_of(page.substr(0, body));
  co_return page.substr(body + 4);
}

asio::awaitable<void> fetch(asio::io_context& loop, Address address, std::string path,
                            std::shared_ptr<const net::TlsMaterial> tls, base::Instant deadline,
                            std::shared_ptr<Answer> answer) {
  Result<std::unique_ptr<net::Stream>> connected = co_await net::connect_tcp(loop, address.host, address.port, deadline);
  if (!connected.ok()) {
    answer->page = connected.status();
    co_return;
  }
  std::unique_ptr<net::Stream> stream = std::move(*connected);
  if (tls != nullptr) stream = net::make_tls_client(std::move(stream), std::move(tls), address.host);
  const std::string host = net::join_host_port(address.host, address.port);
  const std::string request = "GET " + path + " HTTP/1.0\r\nHost: " + host + "\r\n\r\n";
  answer->page = co_await exchange(std::move(stream), request, answer);
}

}  // namespace

Result<std::string> read_page(asio::io_context& loop, const base::Clock& clock, const std::string& endpoint,
                              const std::string& path, const client::TlsFiles& tls, base::Duration timeout, PageFacts* facts) {
  Result<Address> address = parse_address(endpoint);
  if (!address.ok()) return address.status();
  std::shared_ptr<const net::TlsMaterial> material;
  if (address->tls) {
    const Result<std::shared_ptr<net::TlsPolicy>> opened = client::open_tls(tls, "https://" + address->host, false);
    if (!opened.ok()) return opened.status();
    material = (*opened)->current();
  }
  const auto answer = std::make_shared<Answer>();
  if (material != nullptr) {
    SSL_CTX* const native = material->client().native_handle();
    SSL_CTX_set_ex_data(native, facts_index(), &answer->facts);  // fetch() keeps both
    SSL_CTX_set_info_callback(native, on_handshake);
  }
  const base::Instant deadline = clock.now() + timeout;
  net::spawn(loop.get_executor(), "page", fetch(loop, std::move(*address), path, std::move(material), deadline, answer));
  while (!answer->page && clock.now() < deadline) {
    if (loop.stopped()) loop.restart();
    loop.run_one_until(deadline);
  }
  if (facts != nullptr) *facts = answer->facts;
  return answer->page ? *answer->page : Status(Code::kDeadlineExceeded, "context deadline exceeded");
}

}  // namespace cli
