#include "client/lease_keeper.h"

#include <algorithm>

#include "base/log.h"
#include "client/client.h"
#include "net/spawn.h"
#include "rpc/client/channel.h"

namespace client {

using base::Result;
using base::Status;
using etcdserverpb::LeaseKeepAliveResponse;

namespace {

constexpr std::string_view kKeepAlive = "/etcdserverpb.Lease/LeaseKeepAlive";
constexpr std::chrono::milliseconds kLookInterval(500);  // between checks for a due renewal, and before reopening a stream
constexpr int kKeepAlivesPerTtl = 3;
constexpr int64_t kTtlSecondsMax = 9'000'000'000;  // etcd's maximum; fits into nanoseconds

}  // namespace

void LeaseKeeper::start(base::Duration patience, Renewed renewed) {
  renewed_ = std::move(renewed);
  next_ = clock_.now();
  deadline_ = next_ + patience;
  net::spawn(loop_.get_executor(), "keep-alive", receive());
  look();
}

// Sends a renewal if one is due. Gives up if none was answered within the TTL.
void LeaseKeeper::look() {
  const base::Instant now = clock_.now();
  if (now > deadline_) over_ = true;
  if (!over_ && stream_ != nullptr && now >= next_) write();
  timer_.expires_after(kLookInterval);
  timer_.async_wait(lifetime_.guard([this](const std::error_code& error) {
    if (!error && !over_) look();
  }));
}

void LeaseKeeper::write() {
  if (std::exchange(writing_, true)) return;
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
  asio::steady_timer pause(loop_);
  while (!over_) {
    rpc::CallOptions options = client_.stream_options(true);
    options.wait_for_ready = false;
    Result<std::unique_ptr<rpc::ClientStream>> opened = co_await client_.channel().stream(kKeepAlive, options);
    if (opened.ok()) {
      stream_ = std::move(*opened);
      write();
      const Status ended = co_await read_all();
      stream_->cancel();
      stream_.reset();
      if (!over_ && client_.wants_new_token(ended)) (void)co_await client_.renew_token();
    } else {
      const std::string error(in_words(opened.status(), false).text());
      base::log::write_named("etcd-client", base::log::Level::kWarn, "error occurred during lease keep alive loop",
                             {{"error", error}});
    }
    if (over_) break;
    pause.expires_after(kLookInterval);
    co_await pause.async_wait(asio::use_awaitable);
  }
}

asio::awaitable<Status> LeaseKeeper::read_all() {
  while (!over_) {
    Result<std::optional<std::string>> message = co_await stream_->read();
    if (!message.ok()) co_return message.status();
    LeaseKeepAliveResponse response;
    if (!message->has_value() || !response.ParseFromString(**message)) break;
    if (response.id() == id_) take(response);
  }
  co_return Status();
}

void LeaseKeeper::take(const LeaseKeepAliveResponse& response) {
  if (response.ttl() <= 0) {
    over_ = true;
    return;
  }
  const base::Instant now = clock_.now();
  const base::Duration ttl = std::chrono::seconds(std::min<int64_t>(response.ttl(), kTtlSecondsMax));
  next_ = now + ttl / kKeepAlivesPerTtl;
  deadline_ = now + ttl;
  if (!renewed_(response)) over_ = true;
}

}  // namespace client
