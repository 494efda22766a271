#include "client/watch_client.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "client/client.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "rpc/client/channel.h"
#include "rpc/client/client_response.h"
#include "wire/etcd_errors.h"

namespace client {

using base::Code;
using base::Result;
using base::Status;
using etcdserverpb::WatchResponse;

namespace {

constexpr int64_t kNoId = -1;
constexpr std::chrono::milliseconds kPauseMin(1), kPauseMax(100);  // grows by a quarter each time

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

int64_t resume_revision(const WatchResponse& response, int64_t next, bool first_created) {
  // A watch from now begins behind what was there when it was created.
  if (response.created()) return first_created && next == 0 ? response.header().revision() + 1 : next;
  const auto& events = response.events();
  const int64_t seen = events.empty() ? response.header().revision() : events.rbegin()->kv().mod_revision();
  return std::max(next, seen + 1);
}

struct WatchClient::Watch {
  etcdserverpb::WatchCreateRequest request;  // start_revision: from where to resume
  Handler handler;
  OnCreate on_create = OnCreate::kSilent;
  bool was_created = false;
  bool has_new_token = false;  // got one after it was refused with the last
};

WatchClient::WatchClient(Client& client, asio::io_context& loop, OnNoLeader on_no_leader)
    : client_(client), loop_(loop), on_no_leader_(on_no_leader), progress_wake_(loop), pause_(kPauseMin) {}
// A waiting writer owns itself. Once it is woken, the loop owns it and frees it.
WatchClient::~WatchClient() { wake_writer(); }

// True if there is no sense in opening the stream again.
bool WatchClient::halts(const Status& status) const {
  if (wire::etcd_errors::kNoLeader.matches(status)) return on_no_leader_ == OnNoLeader::kEnd;
  return status.code() != Code::kUnavailable && status.code() != Code::kInternal && !rpc::is_stream_reset(status);
}

void WatchClient::wake_writer() {
  if (writer_wake_ != nullptr) writer_wake_->notify();
}

void WatchClient::start() {
  wake_writer();
  if (std::exchange(running_, true)) return;
  net::spawn(loop_.get_executor(), "watch", run());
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

asio::awaitable<void> WatchClient::run() {
  bool again = false;
  for (;;) {
    Status login;
    if (std::exchange(again, true)) login = co_await client_.renew_token();
    resume_all();
    if (login.code() == Code::kDeadlineExceeded || login.code() == Code::kUnavailable) {
      for (const std::shared_ptr<Watch>& watch : waiting_) watch->has_new_token = false;
    }
    Result<std::unique_ptr<rpc::ClientStream>> opened =
        co_await client_.channel().stream("/etcdserverpb.Watch/Watch", client_.stream_options(true));
    Status status = opened.status();
    if (opened.ok()) status = co_await serve(std::move(*opened));
    // A stream that ends without an error is one too: the Go client reads io.EOF.
    const std::string error = status.ok() ? "EOF" : std::string(in_words(status, false).text());
    if (status.ok() || halts(status)) {
      co_await end_all(error);
      running_ = false;
      progress_asked_ = 0;
      progress_wake_.notify();
      if (!waiting_.empty()) start();
      co_return;
    }
    co_await back_off();
  }
}

// Watches that were running go behind those that wait, to be created again.
void WatchClient::resume_all() {
  asked_ = false;
  to_cancel_.clear();
  for (auto& [id, watch] : active_) waiting_.push_back(std::move(watch));
  active_.clear();
}

asio::awaitable<Status> WatchClient::serve(std::shared_ptr<rpc::ClientStream> stream) {
  writer_wake_ = std::make_shared<net::Wake>(loop_);
  net::spawn(loop_.get_executor(), "watch requests", write(stream, writer_wake_));
  Status status;
  WatchResponse response;  // with the fragments so far, which are dropped if the stream breaks
  for (;;) {
    Result<std::optional<std::string>> message = co_await stream->read();
    status = message.status();
    if (!status.ok() || !message->has_value()) break;
    response.set_fragment(false);
    if (!response.MergeFromString(**message)) {
      status = Status(Code::kInternal, "grpc: failed to unmarshal the received message");
      break;
    }
    if (response.fragment()) continue;
    status = co_await take(std::move(response));
    response.Clear();
    if (!status.ok()) break;
    pause_ = kPauseMin;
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

asio::awaitable<Status> WatchClient::take(WatchResponse response) {
  if (response.created()) {
    Status status = co_await created(std::move(response));
    co_return status;
  }
  if (is_progress(response) && response.watch_id() == kNoId) {
    const auto all = active_;  // a handler may begin another watch
    for (const auto& [id, watch] : all) {
      watch->request.set_start_revision(resume_revision(response, watch->request.start_revision(), false));
      WatchUpdate update;
      update.response = response;
      co_await watch->handler(std::move(update));
    }
    co_return Status();
  }
  const auto found = active_.find(response.watch_id());
  if (found == active_.end()) co_return Status();
  const std::shared_ptr<Watch> watch = found->second;
  if (lost_its_token(*watch, response)) {
    active_.erase(found);
    waiting_.push_front(watch);
    co_return Status(Code::kInternal, response.cancel_reason());
  }
  if (response.canceled() && response.compact_revision() == 0) {
    active_.erase(found);
    if (response.cancel_reason().empty()) {
      co_await watch->handler(std::nullopt);
    } else {
      co_await end(watch, response.cancel_reason());
    }
    co_return Status();
  }
  watch->request.set_start_revision(resume_revision(response, watch->request.start_revision(), false));
  const bool over = response.canceled() || response.compact_revision() != 0;
  if (over) {
    // A member answers no progress request on this stream until the client has cancelled the compacted watch.
    active_.erase(found);
    to_cancel_.push_back(response.watch_id());
    wake_writer();
  }
  WatchUpdate update;
  update.error = over ? cancel_text(response) : std::string();
  update.response = std::move(response);
  co_await watch->handler(std::move(update));
  if (over) co_await watch->handler(std::nullopt);
  co_return Status();
}

// True once for each token: logging in and opening the stream anew may help.
bool WatchClient::lost_its_token(Watch& watch, const WatchResponse& response) const {
  if (!response.canceled() || !client_.wants_new_token(Status(Code::kUnauthenticated, response.cancel_reason()))) return false;
  return !std::exchange(watch.has_new_token, true);
}

asio::awaitable<Status> WatchClient::created(WatchResponse response) {
  if (waiting_.empty()) co_return Status();
  if (lost_its_token(*waiting_.front(), response)) co_return Status(Code::kInternal, response.cancel_reason());
  const std::shared_ptr<Watch> watch = std::move(waiting_.front());
  waiting_.pop_front();
  asked_ = false;
  wake_writer();
  if (response.watch_id() == kNoId || (response.canceled() && !response.cancel_reason().empty())) {
    co_await end(watch, response.cancel_reason());
    co_return Status();
  }
  watch->request.set_start_revision(resume_revision(response, watch->request.start_revision(), !watch->was_created));
  watch->was_created = true;
  watch->has_new_token = false;
  active_[response.watch_id()] = watch;
  if (watch->on_create == OnCreate::kNotify) {
    WatchUpdate update;
    update.response = std::move(response);
    co_await watch->handler(std::move(update));
  }
  co_return Status();
}

asio::awaitable<void> WatchClient::end(std::shared_ptr<Watch> watch, std::string error) {
  WatchUpdate update;
  update.response.mutable_header();
  update.response.set_canceled(true);
  update.error = std::move(error);
  co_await watch->handler(std::move(update));
  co_await watch->handler(std::nullopt);
}

asio::awaitable<void> WatchClient::end_all(std::string error) {
  resume_all();
  const auto all = std::exchange(waiting_, {});
  for (const std::shared_ptr<Watch>& watch : all) co_await end(watch, error);
}

asio::awaitable<void> WatchClient::back_off() {
  pause_ = std::min<std::chrono::nanoseconds>(pause_ + pause_ / 4, kPauseMax);
  asio::steady_timer timer(loop_, pause_);
  co_await net::await_expiry(timer);
}

}  // namespace client
