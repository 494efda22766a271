// Small things shared by the files of net/: errno as Go words it, addresses as text, and the completion token.
#pragma once

#include <sys/socket.h>

#include <asio.hpp>
#if ASIO_VERSION < 102400
#include <asio/experimental/as_tuple.hpp>
#endif
#include <string>

#include "base/text/errno_text.h"

namespace net {

#if ASIO_VERSION >= 102400  // since 1.24 it is no experiment
inline constexpr auto kAwait = asio::as_tuple(asio::use_awaitable);
#else
inline constexpr auto kAwait = asio::experimental::as_tuple(asio::use_awaitable);
#endif

using base::errno_text;
// "127.0.0.1:2379", "[::1]:2379".
std::string join_host_port(const std::string& host, uint16_t port);
// Of a socket address; "@" for an unnamed unix socket.
std::string address_text(const sockaddr* address, socklen_t size);
// TCP_NODELAY and keepalive probes (15 s, as Go sets them).
void tune_tcp(int fd);
// As many descriptors as this process may have, as Go's runtime takes them.
void raise_descriptor_limit();
// What it may have now.
size_t descriptor_limit();

}  // namespace net
