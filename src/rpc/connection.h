// What gRPC and HTTP/1.1 connections have in common, and the core of a server that they see. A connection lives by
// shared_from_this of its coroutine, on its loop's thread.
#pragma once

#include <atomic>
#include <memory>
#include <string>

#include "net/spawn.h"
#include "net/stream.h"
#include "rpc/flow/inflow.h"
#include "rpc/memory_budget.h"
#include "rpc/net_loop.h"
#include "rpc/registry.h"
#include "rpc/server.h"

namespace rpc {

inline constexpr auto kHandshakeTimeout = std::chrono::seconds(10);  // TLS
inline constexpr size_t kOpeningsMax = 2048;  // of a loop, in a handshake or before their first bytes: then the oldest goes
inline constexpr auto kFirstSettingsTimeout = std::chrono::seconds(120);  // after the HTTP/2 preface, as in grpc-go
inline constexpr auto kLingerTimeout = std::chrono::seconds(1);       // after our last byte, for the peer to close first
inline constexpr auto kDrainPingTimeout = std::chrono::seconds(5);    // between the two GOAWAYs

// What streaming calls end with when the server stops.
inline const base::Status& server_stopped() {
  static const base::Status status(base::Code::kUnavailable, "etcdserver: server stopped");
  return status;
}

// What calls end with when their client has reset the stream or closed the connection.
inline const base::Status& client_gone() {
  static const base::Status status(base::Code::kCancelled, "context canceled");
  return status;
}

// Read-only for net loops but for the atomics.
struct ServerCore {
  Registry registry;
  HttpHandler http_handler;
  Server::CallObserver observer;                     // home only
  Server::MessageObserver message_observer;          // home only
  Server::FinishObserver finish_observer;            // home only
  Server::ConnectionObserver connection_observer;    // home only
  std::shared_ptr<MemoryBudget> budget;
  std::atomic<bool> stopping{false};
};

// What all calls of a connection share; counted by the calls, so that it outlives the connection if they do. Owner thread.
struct PeerInfo {
  std::string address;
  std::string tls_common_name;
  bool has_certificate = false;  // a verified one, with or without a name
  std::shared_ptr<MemoryAccount> account;
  Inflow inflow;
  size_t users = 1;

  static void release(PeerInfo* info) {
    if (info != nullptr && --info->users == 0) delete info;
  }
};

class Connection : public std::enable_shared_from_this<Connection> {
 public:
  virtual ~Connection() = default;
  // Sends what is pending. Called at the end of a turn.
  virtual void flush() = 0;
  // Finish what is under way, take nothing new, then close.
  virtual void drain() = 0;
  // Close now.
  virtual void abort() = 0;
  // There may be memory again for what it has held back (flow/inflow.h).
  virtual void resume_input() {}
  // Whether the requests that it holds wait for the client to send or to read, and not for this server.
  virtual bool awaits_client() const { return false; }
  // Its turn has come: reads once (NetLoop::stand_back).
  virtual void go_on() {}
  // Whatever it is asked for waits for a disk or for others.
  virtual bool is_patient() const { return false; }

  bool dirty = false;  // in the loop's list
};

// Reports a new connection to the server's observer, if it has one.
void observe_connection(NetLoop& loop, std::shared_ptr<ServerCore> core, std::shared_ptr<const MemoryAccount> account,
                        const net::Stream& stream);

// Serves one accepted connection until it ends: TLS handshake, first bytes, then the right protocol. `tls` may be null.
asio::awaitable<void> serve_connection(std::shared_ptr<NetLoop> loop, std::shared_ptr<ServerCore> core,
                                       std::shared_ptr<const ServerOptions> options, std::unique_ptr<net::Stream> stream);

}  // namespace rpc
