#include "client/watch_client.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "client/client.h"
#include "client/retry.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "rpc/client/channel.h"
#include "wire/etcd_errors.h"

namespace client {

using base::Code;
using base::Result;
using base::Status;
using etcdserverpb::WatchResponse;

namespace {

constexpr int64_t kNoId = -1;
constexpr std::string_view kWatchMethod = "/etcdserverpb.Watch/Watch";
constexpr base::Duration kResumePauseMin = std::chrono::milliseconds(1), kResumePauseMax = std::chrono::milliseconds(100);

// Moves the events before the last revision of `fragments` to a response of their own.
WatchResponse take_complete_revisions(WatchResponse& fragments) {
  WatchResponse complete;
  *complete.mutable_header() = fragments.header();
  complete.set_watch_id(fragments.watch_id());
  auto& events = *fragments.mutable_events();
  const auto last = std::partition_point(events.begin(), events.end(), [&events](const mvccpb::Event& event) {
    return event.kv().mod_revision() < events.rbegin()->kv().mod_revision();
  });
  for (auto event = events.begin(); event != last; ++event) *complete.add_events() = std::move(*event);
  events.erase(events.begin(), last);
  return complete;
}

}  // namespace

bool is_progress(const WatchResponse& response) {
  return response.events().empty() && !response.canceled() && !response.created() && response.compact_revision() == 0 &&
         response.header().revision() != 0;
}

std::string cancel_text(const WatchResponse& response) {
  if (response.compact_revision() != 0) return std::string(wire::etcd_errors::kCompacted.text);
  const std::string& reason = response.cancel_reason();
  if (reason.empty()) return std::string(wire::etcd_errors::kFutureRevision.text);
  return std::string(in_words(Status(Code::kFailedPrecondition, reason), false).text());
}

struct WatchClient::Watch {
  etcdserverpb::WatchCreateRequest request;  // start_revision: from where to resume
  Handler handler;
  OnCreate on_create = OnCreate::kSilent;
  bool has_claimed_token = false;  // since it was last created
};

WatchClient::WatchClient(Client& client, asio::io_context& loop, OnNoLeader on_no_leader)
    : client_(client), loop_(loop), on_no_leader_(on_no_leader), progress_wake_(loop) {}
// A waiting writer owns itself. Once it is woken, the loop owns it and frees it.
WatchClient::~WatchClient() { wake_writer(); }

void WatchClient::wake_writer() {
  if (writer_wake_ != nullptr) writer_wake_->notify();
}

void WatchClient::start() {
  wake_writer();
  if (std::exchange(running_, true)) return;
  net::spawn(loop_.get_executor(), "watch stream", run());
}

void WatchClient::watch(etcdserverpb::WatchCreateRequest request, Handler handler, OnCreate on_create) {
  auto watch = std::make_shared<Watch>();
  watch->request = std::move(request);
  watch->handler = std::move(handler);
  watch->on_create = on_create;
  waiting_.push_back(std::move(watch));
  start();
}

asio::awaitable<void> WatchClient::request_progress() {
  ++progress_asked_;
  start();
  while (progress_asked_ > 0 && running_) co_await progress_wake_.wait();
}

// --- the stream ---

// Serves one stream after another, until a failure ends all watches.
asio::awaitable<void> WatchClient::run() {
  const Operation operation = on_no_leader_ == OnNoLeader::kResume ? Operation::kWatchAwaitingLeader : Operation::kWatch;
  Status status;
  for (;;) {
    rpc::CallOptions options = client_.stream_options(true);
    options.message_bytes_max = bytes_max_;
    Result<std::unique_ptr<rpc::ClientStream>> stream = co_await client_.channel().stream(kWatchMethod, std::move(options));
    status = stream.status();
    if (stream.ok()) status = co_await serve(std::move(*stream));
    for (const auto& [id, watch] : active_) waiting_.push_back(watch);
    active_.clear();
    to_cancel_.clear();
    asked_ = false;
    if (recovery_after(operation, status) == Recovery::kEnd) break;
    co_await prepare_to_resume();
  }
  // Reset everything first, because a handler may start the next run.
  const std::deque<std::shared_ptr<Watch>> ended = std::exchange(waiting_, {});
  running_ = false;
  pause_ = base::Duration(0);
  progress_asked_ = 0;
  progress_wake_.notify();
  const std::string error(status.ok() ? "EOF" : in_words(status, false).text());
  for (const std::shared_ptr<Watch>& watch : ended) co_await end(watch, error);
}

asio::awaitable<void> WatchClient::prepare_to_resume() {
  pause_ = std::clamp(pause_ + pause_ / 4, kResumePauseMin, kResumePauseMax);
  asio::steady_timer timer(loop_, pause_);
  co_await net::await_expiry(timer);
  const Status login = co_await client_.renew_token();
  if (login.code() != Code::kDeadlineExceeded && login.code() != Code::kUnavailable) co_return;
  // The cluster could not issue a token, so another refusal of the old one must not end a watch.
  for (const std::shared_ptr<Watch>& watch : waiting_) watch->has_claimed_token = false;
}

asio::awaitable<Status> WatchClient::serve(std::shared_ptr<rpc::ClientStream> stream) {
  writer_wake_ = std::make_shared<net::Wake>(loop_);
  net::spawn(loop_.get_executor(), "watch requests", write(stream, writer_wake_));
  Status status;
  WatchResponse response;  // with the fragments so far, which are dropped if the stream breaks
  for (;;) {
    Result<std::optional<std::string>> message = co_await stream->read();
    status = message.status();
    if (status.code() == Code::kResourceExhausted) bytes_ = SIZE_MAX;  // above any limit but the default
    if (!status.ok() || !message->has_value()) break;
    bytes_ += (**message).size();
    if (is_over_limit()) {
      status = Status(Code::kResourceExhausted, "the watches have received too much");
      break;
    }
    response.set_fragment(false);
    if (!response.MergeFromString(**message)) {
      status = Status(Code::kInternal, "grpc: failed to unmarshal the received message");
      break;
    }
    if (response.fragment() && delivers_by_revision_) {
      WatchResponse complete = take_complete_revisions(response);
      if (!complete.events().empty()) co_await handle(std::move(complete));
    }
    if (response.fragment()) continue;
    if (claim_new_token(response)) {
      status = Status(Code::kUnavailable, "the stream needs a new token");  // The watches resume after this code.
      break;
    }
    WatchResponse complete = std::exchange(response, WatchResponse());
    co_await handle(std::move(complete));
    pause_ = base::Duration(0);
  }
  std::exchange(writer_wake_, nullptr)->notify();
  stream->cancel();
  co_return status;
}

// Sends what is due, one message at a time, as long as its stream is the one in use.
asio::awaitable<void> WatchClient::write(std::shared_ptr<rpc::ClientStream> stream, std::shared_ptr<net::Wake> wake) {
  while (writer_wake_ == wake) {
    etcdserverpb::WatchRequest request;
    if (!to_cancel_.empty()) {
      request.mutable_cancel_request()->set_watch_id(to_cancel_.front());
      to_cancel_.pop_front();
    } else if (!asked_ && !waiting_.empty()) {
      asked_ = true;
      *request.mutable_create_request() = waiting_.front()->request;
    } else if (progress_asked_ > 0 && waiting_.empty()) {  // Who is created later would not hear the answer.
      (void)request.mutable_progress_request();
      --progress_asked_;
      progress_wake_.notify();
    } else {
      co_await wake->wait();
      continue;
    }
    std::string bytes = request.SerializeAsString();
    const Status written = co_await stream->write(std::move(bytes));
    if (!written.ok()) break;  // the reader hears of it too
  }
}

// --- responses ---

// The one watch that `response` is for; null if there is none.
std::shared_ptr<WatchClient::Watch> WatchClient::addressee(const WatchResponse& response) const {
  if (response.created()) return asked_ ? waiting_.front() : nullptr;
  const auto found = active_.find(response.watch_id());
  return found == active_.end() ? nullptr : found->second;
}

// Whether `response` refuses the token of a watch that may still try a new one. A token is fixed for the life of a stream.
bool WatchClient::claim_new_token(const WatchResponse& response) {
  if (!response.canceled() || !client_.wants_new_token(Status(Code::kUnknown, response.cancel_reason()))) return false;
  const std::shared_ptr<Watch> watch = addressee(response);
  return watch != nullptr && !std::exchange(watch->has_claimed_token, true);
}

asio::awaitable<void> WatchClient::handle(WatchResponse response) {
  if (response.watch_id() == kNoId && is_progress(response)) {
    // Only this coroutine changes active_; the watches that handlers start go to waiting_.
    for (const auto& entry : active_) co_await deliver(entry.second, response);
    co_return;
  }
  const std::shared_ptr<Watch> watch = addressee(response);
  if (watch == nullptr) co_return;
  if (response.created()) {
    co_await handle_created(watch, std::move(response));
  } else if (response.canceled() || response.compact_revision() != 0) {
    co_await handle_canceled(watch, std::move(response));
  } else {
    co_await deliver(watch, std::move(response));
  }
}

asio::awaitable<void> WatchClient::handle_created(std::shared_ptr<Watch> watch, WatchResponse response) {
  waiting_.pop_front();
  asked_ = false;
  wake_writer();
  if (response.watch_id() == kNoId || (response.canceled() && !response.cancel_reason().empty())) {
    co_await end(watch, response.cancel_reason());
    co_return;
  }
  active_[response.watch_id()] = watch;
  watch->has_claimed_token = false;
  if (watch->request.start_revision() == 0) watch->request.set_start_revision(response.header().revision() + 1);
  if (watch->on_create == OnCreate::kSilent) co_return;
  WatchUpdate update{std::move(response), ""};
  co_await watch->handler(std::move(update));
}

asio::awaitable<void> WatchClient::handle_canceled(std::shared_ptr<Watch> watch, WatchResponse response) {
  active_.erase(response.watch_id());
  if (response.compact_revision() != 0) {
    to_cancel_.push_back(response.watch_id());  // Until then, the member answers no progress request on this stream.
    wake_writer();
    WatchUpdate update{response, cancel_text(response)};
    co_await watch->handler(std::move(update));
  } else if (!response.cancel_reason().empty()) {
    co_await end(watch, response.cancel_reason());
    co_return;
  }
  co_await watch->handler(std::nullopt);
}

// Passes on events or progress. With events, the header's revision may be ahead of events that are still to come.
asio::awaitable<void> WatchClient::deliver(std::shared_ptr<Watch> watch, WatchResponse response) {
  const auto& events = response.events();
  const int64_t seen = events.empty() ? response.header().revision() : events.rbegin()->kv().mod_revision();
  watch->request.set_start_revision(std::max(watch->request.start_revision(), seen + 1));
  WatchUpdate update{std::move(response), ""};
  co_await watch->handler(std::move(update));
}

asio::awaitable<void> WatchClient::end(std::shared_ptr<Watch> watch, std::string error) {
  WatchUpdate update;
  update.response.mutable_header();
  update.response.set_canceled(true);
  update.error = std::move(error);
  co_await watch->handler(std::move(update));
  co_await watch->handler(std::nullopt);
}

}  // namespace client
