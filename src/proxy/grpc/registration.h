// Proxies that know of each other: each keeps a key below --resolver-prefix as long as it lives, and tells clients that ask for
// members of all that do. Owner: one loop. The keys' form is that of etcd's client/v3/naming.
#pragma once

#include <memory>
#include <string>

#include "proxy/grpc/members.h"
#include "rpc.pb.h"
#include "rpc/server.h"

namespace proxy::grpc {

class Registration {
 public:
  Registration(Members& members, const Config& config) : members_(members), config_(config) {}

  // Keeps our key, with a lease, until the members' stop(); then gives the lease back.
  asio::awaitable<void> run();
  // Answers Cluster.MemberList with proxies: those registered, or this one.
  asio::awaitable<base::Status> list(std::shared_ptr<rpc::ServerStream> client);

 private:
  asio::awaitable<base::Status> register_once(int64_t* lease);
  asio::awaitable<base::Status> keep_alive(int64_t lease);
  asio::awaitable<void> refresh(rpc::CallOptions options);

  Members& members_;
  const Config& config_;
  etcdserverpb::MemberListResponse known_;  // the proxies at the last successful read
};

}  // namespace proxy::grpc
