// The cluster as client/undo sees it from etcdctl. Owner: the connection's loop.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "client/undo/cluster_api.h"
#include "modes/ctl/session.h"
#include "net/run_until.h"
#include "net/spawn.h"

namespace ctl {

class RemoteCluster final : public client::ClusterApi {
 public:
  // Both outlive this, and are open by its first call.
  RemoteCluster(Connection& connection, const Setup& setup) : connection_(connection), setup_(setup) {}

  // Runs the loop until `work` has ended.
  template <class Value>
  Value run(asio::awaitable<Value> work) {
    std::optional<Value> result;
    net::spawn(connection_.loop.get_executor(), "command", net::detail::store_result(std::move(work), &result));
    net::run_until(connection_.loop, [&result] { return result.has_value(); });
    return std::move(result.value());
  }

  asio::awaitable<base::Result<etcdserverpb::TxnResponse>> read(etcdserverpb::TxnRequest ranges) override;
  asio::awaitable<base::Result<etcdserverpb::TxnResponse>> write(etcdserverpb::TxnRequest request) override;
  asio::awaitable<base::Result<etcdserverpb::LeaseTimeToLiveResponse>> time_to_live(int64_t lease) override;
  asio::awaitable<base::Result<stamppb::StampsResponse>> stamps(stamppb::StampsRequest request) override;
  asio::awaitable<base::Result<WatchStream>> open_watch() override;
  asio::awaitable<void> renew_login() override;

 private:
  template <class Response>
  asio::awaitable<base::Result<Response>> call(const char* method, std::string request, client::Retry retry,
                                               size_t response_bytes_max = SIZE_MAX);
  asio::awaitable<base::Result<std::string>> ask_next_endpoint(const char* method, std::string request, base::Instant deadline);

  Connection& connection_;
  const Setup& setup_;
  const std::shared_ptr<rpc::Rotation> watch_rotation_ = std::make_shared<rpc::Rotation>();
  bool lacks_stamps_ = false;  // no endpoint has the call
};

// A Browse/Members request that any of our members answers at once.
inline constexpr const char* kMembersMethod = "/browsepb.Browse/Members";
std::string caller_request();

}  // namespace ctl
