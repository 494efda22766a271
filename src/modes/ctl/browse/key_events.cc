#include "modes/ctl/browse/key_events.h"

#include "net/run_until.h"
#include "net/spawn.h"
#include "net/timer_wait.h"

namespace ctl {

using base::Code;
using base::Status;

namespace {

constexpr auto kProgressInterval = std::chrono::milliseconds(50);

}  // namespace

Status KeyEvents::read(const std::string& key, const std::string& range_end, int64_t from, int64_t to,
                       std::function<Status(const mvccpb::Event&)> visit) {
  if (from > to) return Status();
  visit_ = std::move(visit);
  to_ = to;
  etcdserverpb::WatchCreateRequest request;
  request.set_key(key);
  request.set_range_end(range_end);
  request.set_start_revision(from);
  request.set_prev_kv(!range_end.empty());
  // Go etcd sends 1,000 revisions in one response. Its time to cut fragments grows with the square of their events, of which
  // one key has few.
  request.set_fragment(range_end.empty());
  watcher_.deliver_fragments_by_revision();
  watcher_.watch(request, [this](std::optional<client::WatchUpdate> update) { return handle_update(std::move(update)); });
  net::spawn(connection_.loop.get_executor(), "progress", poll_progress());
  while (!ended_) {
    const auto has_update = [this, before = updates_] { return ended_ || updates_ != before; };
    if (net::run_until(connection_.loop, has_update, idle_timeout_)) continue;
    end(Status(Code::kDeadlineExceeded,
               "no watch progress notification arrived; if this is a proxy, connect to a member directly"));
  }
  return status_;
}

asio::awaitable<void> KeyEvents::handle_update(std::optional<client::WatchUpdate> update) {
  ++updates_;
  if (ended_) co_return;
  if (!update) {
    end(Status(Code::kCancelled, "watch is canceled by the server"));
    co_return;
  }
  const etcdserverpb::WatchResponse& response = update->response;
  if (response.canceled()) {
    compacted_ = response.compact_revision();
    const Code code = compacted_ > 0 ? Code::kOutOfRange : Code::kCancelled;
    end(Status(watcher_.is_over_limit() ? Code::kResourceExhausted : code, update->error));
    co_return;
  }
  for (const mvccpb::Event& event : response.events()) {
    const bool is_past_end = event.kv().mod_revision() > to_;
    Status status;
    if (!is_past_end) status = visit_(event);
    if (!is_past_end && status.ok()) continue;
    end(std::move(status));
    co_return;
  }
  // Sent only when the watch has caught up.
  if (client::is_progress(response) && response.header().revision() >= to_) end(Status());
}

// Repeats the request, because a server ignores it until the watch has caught up.
asio::awaitable<void> KeyEvents::poll_progress() {
  asio::steady_timer timer(connection_.loop);
  while (!ended_) {
    co_await watcher_.request_progress();
    timer.expires_after(kProgressInterval);
    co_await net::await_expiry(timer);
  }
}

void KeyEvents::end(Status status) {
  status_ = std::move(status);
  ended_ = true;
}

}  // namespace ctl
