// An address that stays bound while event loops and their listeners come and go. It either listens, or refuses connections as a
// closed port does. Owner: one thread at a time.
#pragma once

#include <asio.hpp>
#include <deque>
#include <memory>
#include <string>

#include "base/status.h"
#include "net/listener.h"
#include "net/socket.h"
#include "net/url.h"

namespace net {

class BoundPort {
 public:
  // Binds the address of a TCP or Unix URL, and listens. Errors: as for Listener.
  static base::Result<std::unique_ptr<BoundPort>> bind(const Url& url, const ListenOptions& options);
  // Removes the file of a Unix socket.
  ~BoundPort() { refuse(); }
  BoundPort(const BoundPort&) = delete;
  BoundPort& operator=(const BoundPort&) = delete;

  // Lets connections queue. No effect while it listens.
  base::Status listen();
  // Refuses new connections. Those that wait are reset, at the latest when the listeners are closed.
  void refuse();
  // Listens, and accepts on `loop`. Closing the result leaves the port listening.
  base::Result<std::unique_ptr<Listener>> accept_on(asio::io_context& loop);
  // The next listener gives this connection before those in the kernel's queue. refuse() closes it.
  void put_back(Listener::Accepted connection) { put_back_.push_back(std::move(connection)); }

  uint16_t port() const { return port_; }  // as chosen by the system, if the URL has port 0; 0 for a Unix socket
  const std::string& address() const { return address_; }

 private:
  BoundPort(Url url, const ListenOptions& options) : url_(std::move(url)), options_(options) {}
  base::Status open();

  const Url url_;
  const ListenOptions options_;
  Socket socket_;
  uint16_t port_ = 0;
  std::string address_;
  bool is_listening_ = false;
  std::deque<Listener::Accepted> put_back_;
};

}  // namespace net
