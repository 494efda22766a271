#include "web/undo/local_cluster.h"

#include <chrono>
#include <memory>
#include <optional>
#include <utility>

namespace web {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr base::Duration kLocalWatchSilenceMax = std::chrono::seconds(30);  // It may search the history.
constexpr size_t kSeveralKeysBytesMax = 16 << 20;
constexpr const char* kLocalTxnMethod = "/etcdserverpb.KV/Txn";

Status no_longer_wanted() { return Status(Code::kCancelled, "context canceled"); }

}  // namespace

class LocalCluster::Watch final : public rpc::ClientStream {
 public:
  Watch(const LocalCluster& cluster, std::shared_ptr<rpc::LocalStream> stream)
      : cluster_(cluster), stream_(std::move(stream)) {}

  // The reader requests progress several times a second, so this also ends a watch that finds nothing.
  asio::awaitable<Status> write(std::string message) override {
    if (!cluster_.check_wanted().ok()) cancel();
    return stream_->send(std::move(message));
  }

  asio::awaitable<Result<std::optional<std::string>>> read() override {
    co_await asio::post(cluster_.home_, asio::use_awaitable);
    std::optional<std::string> message = co_await stream_->receive();
    if (Status wanted = cluster_.check_wanted(); !wanted.ok()) co_return wanted;
    if (!message && !stream_->status().ok()) co_return stream_->status();
    co_return message;
  }

  void half_close() override { stream_->close_send(); }
  void cancel() override { stream_->cancel(no_longer_wanted()); }

 private:
  const LocalCluster& cluster_;
  const std::shared_ptr<rpc::LocalStream> stream_;
};

LocalCluster::LocalCluster(asio::io_context& home, rpc::LocalCalls& services, rpc::LocalCaller caller,
                           std::function<bool()> is_wanted)
    : home_(home), services_(services), calls_(home, services, std::move(caller)), is_wanted_(std::move(is_wanted)) {}

Status LocalCluster::check_wanted() const { return !services_.is_stopping() && is_wanted_() ? Status() : no_longer_wanted(); }

template <class Response>
asio::awaitable<Result<Response>> LocalCluster::call(const char* method, std::string request, size_t response_bytes_max) {
  if (Status wanted = check_wanted(); !wanted.ok()) co_return wanted;
  Response response;
  const Status status = co_await calls_.call(method, std::move(request), response_bytes_max, response);
  if (!status.ok()) co_return status;
  co_return response;
}

asio::awaitable<Result<etcdserverpb::TxnResponse>> LocalCluster::read(etcdserverpb::TxnRequest ranges) {
  const size_t bytes_max = ranges.success_size() > 1 ? kSeveralKeysBytesMax : SIZE_MAX;
  return call<etcdserverpb::TxnResponse>(kLocalTxnMethod, ranges.SerializeAsString(), bytes_max);
}

asio::awaitable<Result<etcdserverpb::TxnResponse>> LocalCluster::write(etcdserverpb::TxnRequest request) {
  return call<etcdserverpb::TxnResponse>(kLocalTxnMethod, request.SerializeAsString(), SIZE_MAX);
}

asio::awaitable<Result<etcdserverpb::LeaseTimeToLiveResponse>> LocalCluster::time_to_live(int64_t lease) {
  etcdserverpb::LeaseTimeToLiveRequest request;
  request.set_id(lease);
  return call<etcdserverpb::LeaseTimeToLiveResponse>("/etcdserverpb.Lease/LeaseTimeToLive", request.SerializeAsString(),
                                                     SIZE_MAX);
}

asio::awaitable<Result<stamppb::StampsResponse>> LocalCluster::stamps(stamppb::StampsRequest request) {
  return call<stamppb::StampsResponse>("/browsepb.Browse/Stamps", request.SerializeAsString(), SIZE_MAX);
}

asio::awaitable<Result<client::ClusterApi::WatchStream>> LocalCluster::open_watch() {
  if (Status wanted = check_wanted(); !wanted.ok()) co_return wanted;
  WatchStream opened;
  opened.stream = std::make_shared<Watch>(*this, calls_.open("/etcdserverpb.Watch/Watch", /*needs_leader=*/true));
  opened.silence_max = kLocalWatchSilenceMax;
  opened.wants_fragments = true;
  co_return opened;
}

}  // namespace web
