// An HTTP/1.1 request and its response, and the way to send a single one: through a ConnectionPool that keeps no connection.
// Everything is bounded: the deadline covers dialling, sending and the whole answer. Source: wire-and-disk 2.4, 3.8.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/status.h"
#include "http1/parser.h"
#include "net/stream.h"
#include "peer/dialer.h"

namespace peer {

inline constexpr size_t kFetchAnswerBytesMax = 4u << 20;

// A request without TLS is sent to the proxy itself, and one with TLS through a CONNECT tunnel.
struct Proxy {
  PeerUrl address;
  std::string authorization;            // the value of Proxy-Authorization, or empty
  std::shared_ptr<net::TlsPolicy> tls;  // for the server at the end of a tunnel
};

struct Question {
  PeerUrl address;
  std::string method = "GET";
  std::string target = "/";
  http1::Fields fields;
  std::string body;  // sent with a Content-Length when not empty, with any method
  size_t answer_bytes_max = kFetchAnswerBytesMax;
  std::optional<Proxy> proxy;
  base::Duration stall_timeout = base::Duration::max();  // for connecting, and for each read and write
  bool url_in_error = true;  // a client that tries several URLs puts `Get "URL": ` before the error, as Go does
};

struct Answer {
  int status = 0;
  http1::Fields fields;  // names in lower case
  std::string body;

  // The first value; empty when there is none. `name` in lower case.
  std::string_view find(std::string_view name) const;
};

// Errors: kUnavailable with Go's text of what failed; kDeadlineExceeded `context deadline exceeded`; kInvalidArgument for an
// answer that is not HTTP; kResourceExhausted for one over `answer_bytes_max`. Any HTTP status is an answer.
asio::awaitable<base::Result<Answer>> fetch(asio::io_context& loop, DialOptions how, Question question, base::Instant deadline);

// The same before there is a loop: blocks the calling thread. `make_dialer`: another way to the address than a connection of
// our own; null: none.
using MakeDialer = std::function<std::unique_ptr<Dialer>(asio::io_context& loop)>;
base::Result<Answer> fetch_blocking(DialOptions how, Question question, base::Duration timeout,
                                    const MakeDialer& make_dialer = nullptr);

}  // namespace peer
