// Proxy discovery: each proxy keeps a key under --resolver-prefix while it runs, and answers MemberList with all registered
// proxies. Owner: one loop. The keys have the format of etcd's client/v3/naming.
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

  // Keeps our key and its lease until Members::stop(), then revokes the lease.
  asio::awaitable<void> run();
  // Answers Cluster.MemberList with the registered proxies, or with this one if none is known.
  asio::awaitable<base::Status> list(std::shared_ptr<rpc::ServerStream> client);

 private:
  asio::awaitable<base::Status> register_once(int64_t* lease);
  asio::awaitable<base::Status> keep_alive(int64_t lease);
  asio::awaitable<base::Status> revoke(int64_t lease);
  asio::awaitable<void> refresh(rpc::CallOptions options);

  Members& members_;
  const Config& config_;
  etcdserverpb::MemberListResponse known_;  // the proxies at the last successful read
};

}  // namespace proxy::grpc
