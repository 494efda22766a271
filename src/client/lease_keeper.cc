#include "client/lease_keeper.h"

#include <algorithm>
#include <utility>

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
constexpr std::chrono::milliseconds kCheckInterval(500);  // between checks for a due renewal, and between its repetitions
constexpr int kKeepAlivesPerTtl = 3;
constexpr int kUsableTtlDivisorMax = 10;
constexpr size_t kLinesMax = kKeepAlivesPerTtl * kUsableTtlDivisorMax;  // one TTL of renewals at the highest rate
constexpr int64_t kTtlSecondsMax = 9'000'000'000;                       // etcd's maximum; fits into nanoseconds

}  // namespace

base::Duration usable_ttl(base::Duration ttl, base::Duration round_trip) {
  return std::max(ttl - round_trip, ttl / kUsableTtlDivisorMax);
}

void LeaseKeeper::start(std::optional<base::Duration> first_response_timeout, OnRenewed on_renewed) {
  on_renewed_ = std::move(on_renewed);
  next_renewal_ = clock_.now();
  repeat_interval_ = kCheckInterval;
  if (first_response_timeout) deadline_ = next_renewal_ + *first_response_timeout;
  renew_if_due();
}

// Sends a renewal if one is due. Gives up if none was answered within the TTL.
void LeaseKeeper::renew_if_due() {
  const base::Instant now = clock_.now();
  if (deadline_ && now > *deadline_) stopped_ = true;
  if (!stopped_ && !is_logging_in_ && now >= next_renewal_) request_renewal(now);
  timer_.expires_after(next_renewal_ > now ? std::min<base::Duration>(next_renewal_ - now, kCheckInterval) : kCheckInterval);
  net::on_expiry(timer_, lifetime_, [this] {
    if (!stopped_) renew_if_due();
  });
}

void LeaseKeeper::request_renewal(base::Instant now) {
  last_asked_at_ = now;
  next_renewal_ = now + repeat_interval_;
  if (!lines_.empty() && !lines_.back()->asked_at) {
    lines_.back()->asked_at = now;
    net::spawn(loop_.get_executor(), "keep-alive request", send(lines_.back()->stream));
    return;
  }
  if (!lines_.empty() && lines_.back()->stream == nullptr) {  // More lines would only queue up for the next connection.
    lines_.back()->asked_at = now;
    return;
  }
  // The oldest lines stay for a cluster that is slow, and the newest for one that has changed.
  if (lines_.size() == kLinesMax) close(lines_[kLinesMax / 2]);
  lines_.push_back(std::make_shared<Line>());
  lines_.back()->asked_at = now;
  net::spawn(loop_.get_executor(), "keep-alive", run(lines_.back()));
}

void LeaseKeeper::close(std::shared_ptr<Line> line) {
  if (std::exchange(line->is_closed, true)) return;
  std::erase(lines_, line);
  if (line->stream != nullptr) line->stream->cancel();
}

asio::awaitable<void> LeaseKeeper::send(std::shared_ptr<rpc::ClientStream> stream) {
  etcdserverpb::LeaseKeepAliveRequest request;
  request.set_id(id_);
  std::string bytes = request.SerializeAsString();
  const Status sent = co_await stream->write(std::move(bytes));
  if (!sent.ok() && sent.code() != base::Code::kCancelled) {
    base::log::write_named("etcd-client", base::log::Level::kWarn, "error occurred during lease keep alive request sending",
                           {{"error", sent}});
  }
}

asio::awaitable<void> LeaseKeeper::run(std::shared_ptr<Line> line) {
  rpc::CallOptions options = client_.stream_options(true);
  options.wait_for_ready = false;
  options.rotation = rotation_;
  options.is_wanted = [weak = std::weak_ptr<Line>(line)] { return !weak.expired() && !weak.lock()->is_closed; };
  Result<std::unique_ptr<rpc::ClientStream>> opened = co_await client_.channel().stream(kKeepAlive, std::move(options));
  if (line->is_closed) co_return;
  if (!opened.ok()) {
    const std::string error(in_words(opened.status(), false).text());
    base::log::write_named("etcd-client", base::log::Level::kWarn, "error occurred during lease keep alive loop",
                           {{"error", error}});
    close(line);
    co_return;
  }
  line->stream = std::move(*opened);
  co_await send(line->stream);
  const Status ended = co_await read_all(line);
  if (!line->is_closed) next_renewal_ = clock_.now();  // The cluster may have lost the lease along with the stream.
  close(line);
  if (stopped_ || !client_.wants_new_token(ended) || std::exchange(is_logging_in_, true)) co_return;
  (void)co_await client_.renew_token();
  is_logging_in_ = false;
}

asio::awaitable<Status> LeaseKeeper::read_all(std::shared_ptr<Line> line) {
  while (!stopped_ && !line->is_closed) {
    Result<std::optional<std::string>> message = co_await line->stream->read();
    if (!message.ok()) co_return message.status();
    LeaseKeepAliveResponse response;
    if (!message->has_value() || !response.ParseFromString(**message)) break;
    if (response.id() == id_ && line->asked_at && !line->is_closed) on_response(line, response);
  }
  co_return Status();
}

void LeaseKeeper::on_response(const std::shared_ptr<Line>& line, const LeaseKeepAliveResponse& response) {
  if (response.ttl() <= 0) {
    stopped_ = true;
    return;
  }
  const base::Instant now = clock_.now();
  const base::Duration ttl = std::chrono::seconds(std::min<int64_t>(response.ttl(), kTtlSecondsMax));
  renewed_at_ = *std::exchange(line->asked_at, std::nullopt);
  while (lines_.front() != line) close(lines_.front());
  if (lines_.size() > 1) close(line);
  round_trip_ = now - renewed_at_;
  const base::Duration interval = usable_ttl(ttl, round_trip_) / kKeepAlivesPerTtl;
  repeat_interval_ = std::min<base::Duration>(interval, kCheckInterval);
  next_renewal_ = std::max(renewed_at_ + interval, last_asked_at_ + repeat_interval_);
  if (deadline_) deadline_ = now + ttl;
  if (!on_renewed_(response)) stopped_ = true;
  if (!stopped_) renew_if_due();
}

}  // namespace client
