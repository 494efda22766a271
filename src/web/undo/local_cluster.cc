#include "web/undo/local_cluster.h"

#include <chrono>
#include <memory>
#include <optional>
#include <utility>

#include "browse.pb.h"
#include "net/wake.h"
#include "wire/etcd_errors.h"

namespace web {

using base::Code;
using base::Result;
using base::Status;

namespace {

// For a transaction that queues behind others, or a watch that searches the history.
constexpr base::Duration kLocalCallTimeout = std::chrono::seconds(30);
constexpr size_t kSeveralKeysBytesMax = 16 << 20;
constexpr const char* kLocalTxnMethod = "/etcdserverpb.KV/Txn";

Status no_longer_wanted() { return Status(Code::kCancelled, "context canceled"); }

struct AwaitedAnswer {
  explicit AwaitedAnswer(asio::io_context& home) : arrived(home) {}
  net::Wake arrived;
  rpc::LocalAnswer answer;
};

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
    : home_(home), services_(services), caller_(std::move(caller)), is_wanted_(std::move(is_wanted)) {
  caller_.timeout.reset();
  caller_.metadata.append("hasleader", "true");  // Without a leader, fail at once.
}

Status LocalCluster::check_wanted() const { return !services_.is_stopping() && is_wanted_() ? Status() : no_longer_wanted(); }

template <class Response>
asio::awaitable<Result<Response>> LocalCluster::call(const char* method, std::string request, size_t response_bytes_max) {
  co_await asio::post(home_, asio::use_awaitable);
  if (Status wanted = check_wanted(); !wanted.ok()) co_return wanted;
  rpc::LocalCaller caller = caller_;
  caller.timeout = kLocalCallTimeout;
  const auto awaited = std::make_shared<AwaitedAnswer>(home_);
  (void)services_.call(method, std::move(caller), std::move(request), [awaited](rpc::LocalAnswer arrival) {
    awaited->answer = std::move(arrival);
    awaited->arrived.notify();
  });
  co_await awaited->arrived.wait();
  rpc::LocalAnswer answer = std::move(awaited->answer);
  if (!answer.status.ok()) co_return answer.status;
  if (answer.source != nullptr) {
    if (answer.source->size() > response_bytes_max) {
      co_return Status(Code::kResourceExhausted, std::string(wire::etcd_errors::kMessageTooLarge.text));
    }
    Result<std::string> whole = co_await rpc::read_whole(home_, *answer.source);
    if (!whole.ok()) co_return whole.status();
    answer.message = std::move(*whole);
  }
  Response response;
  if (!response.ParseFromString(answer.message))
    co_return Status(Code::kInternal, std::string("malformed response to ") + method);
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

asio::awaitable<Result<client::ClusterApi::WatchStream>> LocalCluster::open_watch() {
  if (Status wanted = check_wanted(); !wanted.ok()) co_return wanted;
  WatchStream opened;
  opened.stream = std::make_shared<Watch>(*this, services_.open("/etcdserverpb.Watch/Watch", caller_));
  opened.silence_max = kLocalCallTimeout;
  opened.wants_fragments = true;
  co_return opened;
}

asio::awaitable<Result<std::string>> LocalCluster::user() {
  browsepb::MembersRequest request;
  request.set_caller_only(true);
  const Result<browsepb::MembersResponse> response =
      co_await call<browsepb::MembersResponse>("/browsepb.Browse/Members", request.SerializeAsString(), SIZE_MAX);
  if (!response.ok()) co_return response.status();
  co_return response->user();
}

}  // namespace web
