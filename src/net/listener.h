// A listening socket. Short of descriptors it pauses, logs and goes on; it never spins. Owner: the loop's thread.
#pragma once

#include <asio.hpp>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "net/socket.h"
#include "net/stream.h"

namespace net {

struct ListenOptions {
  bool reuse_port = false;
  bool reuse_address = true;
  // Of the process's descriptors so many are never taken by what is accepted here: they are left for its files, and for ports
  // that keep fewer back. Clients beyond that wait until others have gone.
  size_t descriptors_kept = 0;
  bool one_family = false;  // "0.0.0.0" means only IPv4, and "::" only IPv6
  // TCP: the kernel takes about this much that it cannot send yet, so a writer notices the progress of a slow link. With 0 it
  // takes megabytes, and wakes the writer only after a third of them has left.
  int unsent_bytes_max = 0;
};

// Whether `addresses` ("host:port") has both 0.0.0.0 and [::] with this port. Each then needs ListenOptions::one_family.
bool lists_both_wildcards(const std::vector<std::string>& addresses, const std::string& port);

inline constexpr auto kAcceptPause = std::chrono::milliseconds(100);  // after EMFILE, ENFILE, ENOBUFS, ENOMEM

class Listener {
 public:
  // Host: an address, or a name (the first IPv4 address wins, as in Go). Empty, "0.0.0.0" and "::": all addresses, IPv4 and
  // IPv6. Port 0: any.
  // Blocks for the name lookup. Errors as Go words them: "listen tcp 127.0.0.1:2379: bind: address already in use".
  static base::Result<std::unique_ptr<Listener>> tcp(asio::io_context& loop, const std::string& host, uint16_t port,
                                                     const ListenOptions& options = ListenOptions());
  // Removes a left-over socket file first, and its own at the end.
  static base::Result<std::unique_ptr<Listener>> unix_socket(asio::io_context& loop, const std::string& path,
                                                             const ListenOptions& options = ListenOptions());
  // Accepts from a socket that listens already. Removes no socket file.
  static std::unique_ptr<Listener> adopt(asio::io_context& loop, Socket socket, uint16_t port, std::string address,
                                         const ListenOptions& options);
  virtual ~Listener() = default;

  // The next connection, as a stream that belongs to `owner`. kCancelled after close().
  virtual asio::awaitable<base::Result<std::unique_ptr<Stream>>> accept(asio::io_context& owner) = 0;
  // The same before it is a stream: non-blocking, TCP_NODELAY and keepalive on.
  struct Accepted {
    Socket socket;
    std::string peer;
  };
  virtual asio::awaitable<base::Result<Accepted>> accept_socket() = 0;
  virtual void close() = 0;
  virtual uint16_t port() const = 0;        // 0 for unix sockets
  virtual std::string address() const = 0;  // "127.0.0.1:2379" or the path
  // Gives up the socket, which keeps listening. The listener is closed afterwards.
  virtual Socket release() { return {}; }
};

}  // namespace net
