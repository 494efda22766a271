#include "client/lease_keeper.h"

#include <algorithm>

#include "base/log.h"
#include "client/client.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "rpc/client/channel.h"

namespace client {

using base::Result;
using base::Status;
using etcdserverpb::LeaseKeepAliveResponse;

namespace {

constexpr std::string_view kKeepAlive = "/etcdserverpb.Lease/LeaseKeepAlive";
constexpr std::chrono::milliseconds kCheckInterval(500);  // between checks for a due renewal, and before reopening a stream
constexpr int kKeepAlivesPerTtl = 3;
constexpr size_t kUnansweredMax = 120;             // on one stream; then another is tried
constexpr int64_t kTtlSecondsMax = 9'000'000'000;  // etcd's maximum; fits into nanoseconds

}  // namespace

void LeaseKeeper::start(std::optional<base::Duration> first_response_timeout, OnRenewed on_renewed) {
  on_renewed_ = std::move(on_renewed);
  next_renewal_ = clock_.now();
  if (first_response_timeout) deadline_ = next_renewal_ + *first_response_timeout;
  net::spawn(loop_.get_executor(), "keep-alive", receive());
  renew_if_due();
}

// Sends a renewal if one is due. Gives up if none was answered within the TTL.
void LeaseKeeper::renew_if_due() {
  const base::Instant now = clock_.now();
  if (deadline_ && now > *deadline_) stopped_ = true;
  if (!stopped_ && stream_ != nullptr && now >= next_renewal_) request_renewal();
  timer_.expires_after(next_renewal_ > now ? std::min<base::Duration>(next_renewal_ - now, kCheckInterval) : kCheckInterval);
  net::on_expiry(timer_, lifetime_, [this] {
    if (!stopped_) renew_if_due();
  });
}

void LeaseKeeper::request_renewal() {
  if (unanswered_.size() >= kUnansweredMax) return stream_->cancel();
  if (std::exchange(writing_, true)) return;
  unanswered_.push_back(clock_.now());
  net::spawn(loop_.get_executor(), "keep-alive request", send(stream_));
}

asio::awaitable<void> LeaseKeeper::send(std::shared_ptr<rpc::ClientStream> stream) {
  etcdserverpb::LeaseKeepAliveRequest request;
  request.set_id(id_);
  std::string bytes = request.SerializeAsString();
  const Status sent = co_await stream->write(std::move(bytes));
  writing_ = false;
  if (!sent.ok()) {
    base::log::write_named("etcd-client", base::log::Level::kWarn, "error occurred during lease keep alive request sending",
                           {{"error", sent}});
  }
}

asio::awaitable<void> LeaseKeeper::receive() {
  asio::steady_timer retry_timer(loop_);
  while (!stopped_) {
    rpc::CallOptions options = client_.stream_options(true);
    options.wait_for_ready = false;
    Result<std::unique_ptr<rpc::ClientStream>> opened = co_await client_.channel().stream(kKeepAlive, options);
    if (opened.ok()) {
      stream_ = std::move(*opened);
      unanswered_.clear();
      request_renewal();
      const Status ended = co_await read_all();
      stream_->cancel();
      stream_.reset();
      if (!stopped_ && client_.wants_new_token(ended)) (void)co_await client_.renew_token();
    } else {
      const std::string error(in_words(opened.status(), false).text());
      base::log::write_named("etcd-client", base::log::Level::kWarn, "error occurred during lease keep alive loop",
                             {{"error", error}});
    }
    if (stopped_) break;
    retry_timer.expires_after(kCheckInterval);
    co_await net::await_expiry(retry_timer);
  }
}

asio::awaitable<Status> LeaseKeeper::read_all() {
  while (!stopped_) {
    Result<std::optional<std::string>> message = co_await stream_->read();
    if (!message.ok()) co_return message.status();
    LeaseKeepAliveResponse response;
    if (!message->has_value() || !response.ParseFromString(**message)) break;
    if (response.id() == id_ && !unanswered_.empty()) on_response(response);
  }
  co_return Status();
}

void LeaseKeeper::on_response(const LeaseKeepAliveResponse& response) {
  if (response.ttl() <= 0) {
    stopped_ = true;
    return;
  }
  const base::Instant now = clock_.now();
  const base::Duration ttl = std::chrono::seconds(std::min<int64_t>(response.ttl(), kTtlSecondsMax));
  renewed_at_ = unanswered_.front();
  unanswered_.pop_front();
  next_renewal_ = renewed_at_ + ttl / kKeepAlivesPerTtl;
  if (deadline_) deadline_ = now + ttl;
  if (!on_renewed_(response)) stopped_ = true;
  if (!stopped_ && unanswered_.empty()) renew_if_due();
}

}  // namespace client
