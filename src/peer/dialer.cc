#include "peer/dialer.h"

#include "net/tls/tls.h"
#include "net/tls/tls_policy.h"

namespace peer {
namespace {

using base::Code;
using base::Result;
using base::Status;

class SocketDialer final : public Dialer {
 public:
  SocketDialer(asio::io_context& loop, DialOptions options) : loop_(loop), options_(std::move(options)) {}

  asio::awaitable<Result<std::unique_ptr<net::Stream>>> dial(PeerUrl url, base::Instant deadline) override {
    if (url.is_tls() && options_.tls == nullptr) {
      net::TlsOptions system_cas;
      system_cas.only_dials = true;
      Result<std::shared_ptr<net::TlsPolicy>> policy = net::TlsPolicy::open(system_cas);
      if (!policy.ok()) co_return policy.status();
      options_.tls = std::move(*policy);
    }
    Result<std::unique_ptr<net::Stream>> stream = Status(Code::kUnavailable, "not dialled");
    if (url.is_unix())
      stream = co_await net::connect_unix(loop_, url.authority, deadline);
    else
      stream = co_await net::connect_tcp(loop_, url.host, url.port, deadline, options_.local_address);
    if (!stream.ok() || !url.is_tls()) co_return stream;
    const std::string& name = options_.server_name.empty() ? url.host : options_.server_name;
    co_return net::make_tls_client(std::move(*stream), options_.tls->current(), name);
  }

 private:
  asio::io_context& loop_;
  DialOptions options_;
};

}  // namespace

std::unique_ptr<Dialer> make_dialer(asio::io_context& loop, DialOptions options) {
  return std::make_unique<SocketDialer>(loop, std::move(options));
}

}  // namespace peer
