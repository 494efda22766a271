#include "peer/dialer.h"

#include <doctest/doctest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "net/listener.h"
#include "net/spawn.h"
#include "net/tls/issuer.h"
#include "net/tls/self_signed.h"
#include "net/tls/tls.h"
#include "net/tls/tls_policy.h"

namespace {

using base::Status;

asio::awaitable<void> dial(peer::Dialer& dialer, std::string url, std::string* ours, Status* said) {
  const base::Instant deadline = base::RealClock().now() + std::chrono::seconds(30);
  std::optional<peer::PeerUrl> to = peer::parse_peer_url(url);
  auto stream = co_await dialer.dial(std::move(*to), deadline);
  if (stream.ok())
    *ours = (*stream)->local();
  else
    *said = stream.status();
}

asio::awaitable<void> accept(net::Listener& listener, asio::io_context& loop, std::string* theirs) {
  auto stream = co_await listener.accept(loop);
  if (stream.ok()) *theirs = (*stream)->peer();
}

asio::awaitable<void> accept_tls(net::Listener& listener, asio::io_context& loop, net::TlsPolicy& policy) {
  auto stream = co_await listener.accept(loop);
  if (stream.ok()) (void)co_await net::make_tls_server(std::move(*stream), policy.current())->handshake();
}

asio::awaitable<void> dial_tls(peer::Dialer& dialer, std::string url, Status* said) {
  auto stream = co_await dialer.dial(*peer::parse_peer_url(url), base::RealClock().now() + std::chrono::seconds(30));
  *said = stream.status();
  if (stream.ok()) *said = co_await (*stream)->handshake();
}

}  // namespace

TEST_CASE("dialler: connections leave from the address that was set") {
  for (const std::string address : {"", "127.0.0.1", "127.0.0.77"}) {
    CAPTURE(address);
    asio::io_context io;
    auto listener = net::Listener::tcp(io, "127.0.0.1", 0);
    REQUIRE(listener.ok());
    peer::DialOptions options;
    options.local_address = address;
    const auto dialer = peer::make_dialer(io, std::move(options));
    std::string ours, theirs;
    Status said;
    net::spawn(io.get_executor(), "accept", accept(**listener, io, &theirs));
    net::spawn(io.get_executor(), "dial", dial(*dialer, "http://" + (*listener)->address(), &ours, &said));
    io.run();
    CHECK(said.ok());
    CHECK(ours == theirs);
    CHECK(theirs.starts_with((address.empty() ? "127.0.0.1" : address) + ":"));
  }
}

TEST_CASE("dialler: without certificates it trusts the system's CAs as they are now") {
  std::string folder = std::filesystem::temp_directory_path().string() + "/dialer-test-XXXXXX";
  REQUIRE(::mkdtemp(folder.data()) != nullptr);
  REQUIRE(net::make_self_signed(folder, {"127.0.0.1"}, 1).ok());
  net::TlsOptions options;
  options.cert_file = folder + "/cert.pem";
  options.key_file = folder + "/key.pem";
  const auto policy = net::TlsPolicy::open(options);
  REQUIRE(policy.ok());
  REQUIRE(::setenv("SSL_CERT_FILE", options.cert_file.c_str(), 1) == 0);
  for (int i = 0; i < 2; ++i) {
    CAPTURE(i);
    asio::io_context io;
    auto listener = net::Listener::tcp(io, "127.0.0.1", 0);
    REQUIRE(listener.ok());
    const auto dialer = peer::make_dialer(io, {});
    Status said;
    net::spawn(io.get_executor(), "accept", accept_tls(**listener, io, **policy));
    net::spawn(io.get_executor(), "dial", dial_tls(*dialer, "https://" + (*listener)->address(), &said));
    io.run();
    CHECK(said.ok() == (i == 0));
    CHECK(said.cause() == (i == 0 ? base::Cause::kOther : base::Cause::kUnknownAuthority));
    // A missing file would leave the previous CAs in use, so another one replaces it.
    const auto other = net::create_certificate({net::CertificateRequest::Kind::kAuthority, "other", "", {}, 1}, nullptr);
    REQUIRE(other.ok());
    std::ofstream(options.cert_file) << other->certificate;
  }
  std::filesystem::remove_all(folder);
  (void)::unsetenv("SSL_CERT_FILE");
}

TEST_CASE("dialler: an address that is not ours is named") {
  asio::io_context io;
  peer::DialOptions options;
  options.local_address = "192.0.2.1";
  const auto dialer = peer::make_dialer(io, std::move(options));
  std::string ours;
  Status said;
  net::spawn(io.get_executor(), "dial", dial(*dialer, "http://127.0.0.1:1", &ours, &said));
  io.run();
  CHECK(said.text() == "dial tcp 192.0.2.1:0->127.0.0.1:1: bind: cannot assign requested address");
}
