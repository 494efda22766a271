// The cluster as client/undo sees it from inside a member: in-process calls to the services, as the user of one HTTP request.
// Owner: core loop.
#pragma once

#include <asio.hpp>
#include <functional>
#include <string>

#include "client/undo/cluster_api.h"
#include "rpc/local_call.h"
#include "web/user_calls.h"

namespace web {

class LocalCluster final : public client::ClusterApi {
 public:
  // Once `is_wanted` returns false or the member stops, new calls and open watches fail with kCancelled. A write that has begun
  // is awaited. This outlives its calls and watches.
  LocalCluster(asio::io_context& home, rpc::LocalCalls& services, rpc::LocalCaller caller, std::function<bool()> is_wanted);

  asio::awaitable<base::Result<etcdserverpb::TxnResponse>> read(etcdserverpb::TxnRequest ranges) override;
  asio::awaitable<base::Result<etcdserverpb::TxnResponse>> write(etcdserverpb::TxnRequest request) override;
  asio::awaitable<base::Result<etcdserverpb::LeaseTimeToLiveResponse>> time_to_live(int64_t lease) override;
  asio::awaitable<base::Result<stamppb::StampsResponse>> stamps(stamppb::StampsRequest request) override;
  asio::awaitable<base::Result<WatchStream>> open_watch() override;

  // The name of the caller, if the services accept the login; empty while authentication is off.
  asio::awaitable<base::Result<std::string>> user() { return calls_.user(); }

 private:
  class Watch;
  base::Status check_wanted() const;
  template <class Response>
  asio::awaitable<base::Result<Response>> call(const char* method, std::string request, size_t response_bytes_max);

  asio::io_context& home_;
  rpc::LocalCalls& services_;
  const UserCalls calls_;
  const std::function<bool()> is_wanted_;
};

}  // namespace web
