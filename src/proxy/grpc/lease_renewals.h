// Lease renewals of a proxy's clients. Clients with the same credentials share one stream to a member, and concurrent renewals
// of one lease share a request. A client gets only the response to a request that was sent after its own, because it counts the
// TTL from then. A stream that has stopped answering is replaced when the next renewal arrives. Owner: one loop.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "net/wake.h"
#include "proxy/grpc/members.h"

namespace proxy::grpc {

class LeaseRenewals {
 public:
  LeaseRenewals(asio::io_context& loop, const base::Clock& clock, Members& members)
      : loop_(loop), clock_(clock), members_(members) {}

  // Lease.LeaseKeepAlive for one client.
  asio::awaitable<base::Status> serve(std::shared_ptr<rpc::ServerStream> stream);

 private:
  struct Client {
    Client(asio::io_context& loop, std::shared_ptr<rpc::ServerStream> s) : stream(std::move(s)), changed(loop) {}
    std::shared_ptr<rpc::ServerStream> stream;
    std::multiset<int64_t> asked;  // leases that await a response
    net::Wake changed;
  };
  struct Renewal {
    std::vector<std::shared_ptr<Client>> sent;  // wait for the request in flight
    std::vector<std::shared_ptr<Client>> next;  // wait for the one after it
    bool is_in_flight = false;
  };
  // A stream to a member, shared by clients with the same metadata.
  struct SharedStream {
    SharedStream(asio::io_context& loop, rpc::CallOptions o) : options(std::move(o)), has_unsent(loop) {}
    const rpc::CallOptions options;
    size_t clients = 0;
    std::map<int64_t, Renewal> waiting;  // by lease; each is either in `unsent` or awaits a response
    std::deque<int64_t> unsent;
    net::Wake has_unsent;
    std::shared_ptr<rpc::ClientStream> stream;  // the current one
    size_t in_flight = 0;
    base::Instant silent_since{};  // while requests are in flight
    base::Duration slowness{0};    // the last silence, whether a response or the replacement of the stream ended it
    bool is_replaced = false;
    bool over = false;
  };

  asio::awaitable<void> run(std::shared_ptr<SharedStream> line);
  asio::awaitable<void> send(std::shared_ptr<SharedStream> line, std::shared_ptr<rpc::ClientStream> stream);
  void replace_if_silent(SharedStream& line) const;
  void answer(SharedStream& line, int64_t lease, const std::string& response) const;
  static void requeue(SharedStream& line);
  // REQUIRES: no request is in flight.
  static void end_clients(SharedStream& line, const base::Status& why);
  // Stops sending responses to the client.
  static void forget(SharedStream& line, const std::shared_ptr<Client>& client);

  asio::io_context& loop_;
  const base::Clock& clock_;
  Members& members_;
  std::map<std::string, std::shared_ptr<SharedStream>> streams_;  // by the clients' metadata
};

}  // namespace proxy::grpc
