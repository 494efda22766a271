// Picks a connection for each call, as grpc-go's round_robin does: in turn over the endpoints that are ready. While one is
// still being dialled calls wait; when all have failed, calls that do not ask to wait fail with the last dial error.
#include "rpc/client/channel.h"

#include <algorithm>
#include <list>
#include <utility>

#include "base/rng.h"
#include "base/verify.h"
#include "net/spawn.h"
#include "net/timer_queue.h"
#include "net/wake.h"
#include "rpc/client/client_call.h"
#include "rpc/client/client_connection.h"
#include "rpc/client/connectivity.h"
#include "rpc/client/endpoint.h"

namespace rpc {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr size_t kPendingCallsMax = 65536;
constexpr base::Duration kWantedPollInterval = std::chrono::milliseconds(250);
constexpr base::Duration kWaitReportDelay = std::chrono::seconds(3);

bool is_unwanted(const ClientCall& call) { return call.options().is_wanted != nullptr && !call.options().is_wanted(); }

Status closing() { return Status(Code::kCancelled, "grpc: the client connection is closing"); }

}  // namespace

class Channel::Impl final : public ClientCallPlace, public std::enable_shared_from_this<Channel::Impl> {
 public:
  Impl(asio::io_context& loop, const base::Clock& clock, ChannelOptions options)
      : shared_(std::make_shared<ClientShared>(loop, clock, std::move(options))),
        rng_(static_cast<uint64_t>(clock.unix_ns())),
        keepalive_time_(shared_->options.keepalive_time),
        wanted_poll_([](void* self) { static_cast<Impl*>(self)->retry_pending(); }, this),
        wait_report_([](void* self) { static_cast<Impl*>(self)->report_wait(); }, this) {
    set_endpoints(shared_->options.endpoints);
  }

  ClientShared& shared() { return *shared_; }

  void start_unary(std::string_view path, std::string request, CallOptions options, UnaryDone done);
  // These keep the implementation while they run, also when the channel goes.
  static asio::awaitable<Result<std::unique_ptr<ClientStream>>> open_stream(std::shared_ptr<Impl> self, std::string path,
                                                                            CallOptions options);
  static asio::awaitable<Status> connect(std::shared_ptr<Impl> self);
  void set_endpoints(std::vector<std::string> endpoints);
  void disconnect(std::string_view endpoint, const Status& why);
  void close();

  // Events of the connections.
  void connection_ready(ClientConnection& connection);
  void connection_slow(ClientConnection& connection, const Status& why);
  void connection_draining(ClientConnection& connection);
  void connection_lost(ClientConnection& connection, const Status& why);
  void call_refused(std::shared_ptr<ClientCall> call);

  // ClientCallPlace: the queue of calls that wait for a connection.
  void abandon(ClientCall& call) override;
  void body_ready(ClientCall&) override {}
  void consumed(ClientCall&, size_t) override {}

 private:
  using State = Connectivity::State;
  struct Slot {
    Slot(Impl* i, std::string t) : impl(i), text(std::move(t)), retry(&Slot::retry_due, this) {}
    static void retry_due(void* self) {
      auto& slot = *static_cast<Slot*>(self);
      slot.impl->dial(slot);
    }

    Impl* const impl;
    const std::string text;
    Endpoint endpoint;
    Connectivity connectivity;
    Status last_error;
    std::shared_ptr<ClientConnection> connection;
    net::Timer retry;
  };
  struct ConnectWait {
    explicit ConnectWait(asio::io_context& loop) : wake(loop), timer(&ConnectWait::due, this) {}
    static void due(void* self) {
      auto& wait = *static_cast<ConnectWait*>(self);
      wait.late = true;
      wait.wake.notify();
    }
    net::Wake wake;
    net::Timer timer;
    bool late = false;
  };

  void start(std::shared_ptr<ClientCall> call);
  void start_again(std::shared_ptr<ClientCall> call);
  void fail_later(std::shared_ptr<ClientCall> call, Status why);
  void schedule_wait_report(const ClientCall& call);
  void report_wait();
  void dial_idle();
  void dial(Slot& slot);
  void slot_ended(Slot& slot, const Status& why);
  void release(Slot& slot);
  Slot* slot_of(ClientConnection& connection);
  UnaryDone or_ask_next(std::string path, std::string request, CallOptions options, UnaryDone done);
  bool is_exhausted(const MethodSearch& search) const;
  std::shared_ptr<ClientConnection> pick(Rotation* rotation = nullptr, MethodSearch* search = nullptr);
  bool any_dialing() const;
  Status why_failed() const;
  void retry_pending();
  void wake_connect_waiters();

  const std::shared_ptr<ClientShared> shared_;
  base::Rng rng_;
  std::chrono::nanoseconds keepalive_time_;
  std::string authority_;
  std::vector<std::unique_ptr<Slot>> slots_;
  size_t next_slot_ = 0;
  std::vector<std::shared_ptr<ClientConnection>> draining_;
  std::list<std::shared_ptr<ClientCall>> pending_;
  std::vector<std::shared_ptr<ConnectWait>> connect_waiters_;
  net::Timer wanted_poll_;  // armed while a pending call has CallOptions::is_wanted
  net::Timer wait_report_;  // for ChannelOptions::on_waiting
  bool closed_ = false;
};

// --- calls --------------------------------------------------------------------------------------------------------------

void Channel::Impl::start_unary(std::string_view path, std::string request, CallOptions options, UnaryDone done) {
  const size_t size = request.size();
  const size_t size_max = shared_->options.send_bytes_max;
  if (options.search != nullptr) done = or_ask_next(std::string(path), request, options, std::move(done));
  auto call = std::make_shared<UnaryClientCall>(shared_->timers, path, std::move(request), std::move(options),
                                                shared_->options.message_bytes_max, std::move(done));
  if (size > size_max) {
    return fail_later(std::move(call), too_large_to_send(size, size_max));
  }
  call->arm_deadline();
  start(std::move(call));
}

// kUnimplemented proves that nothing was done, so a write may be sent again too.
Channel::UnaryDone Channel::Impl::or_ask_next(std::string path, std::string request, CallOptions options, UnaryDone done) {
  return [self = shared_from_this(), path = std::move(path), request = std::move(request), options = std::move(options),
          done = std::move(done)](Result<std::string> answer) mutable {
    MethodSearch& search = *options.search;
    if (answer.status().code() != Code::kUnimplemented || search.asked.empty()) return done(std::move(answer));
    search.lacking.push_back(std::exchange(search.asked, {}));
    search.refusal = answer.status();
    self->start_unary(path, std::move(request), std::move(options), std::move(done));
  };
}

bool Channel::Impl::is_exhausted(const MethodSearch& search) const {
  return !search.lacking.empty() && std::ranges::all_of(slots_, [&search](const auto& slot) {
    return !slot->last_error.ok() || std::ranges::contains(search.lacking, slot->text);
  });
}

asio::awaitable<Result<std::unique_ptr<ClientStream>>> Channel::Impl::open_stream(std::shared_ptr<Impl> self, std::string path,
                                                                                  CallOptions options) {
  const ClientShared& shared = *self->shared_;
  auto call = std::make_shared<StreamClientCall>(shared.loop, shared.timers, path, std::move(options),
                                                 shared.options.message_bytes_max, shared.options.send_bytes_max);
  call->arm_deadline();
  self->start(call);
  Status opened = co_await call->opened();
  if (!opened.ok()) co_return opened;
  co_return make_client_stream(std::move(call));
}

void Channel::Impl::start(std::shared_ptr<ClientCall> call) {
  if (call->finished()) return;
  if (closed_) return fail_later(std::move(call), closing());
  dial_idle();
  call->set_waiting_because(Status());
  MethodSearch* const search = call->options().search.get();
  if (search != nullptr && is_exhausted(*search)) {
    search->asked.clear();
    return fail_later(std::move(call), search->refusal);
  }
  for (size_t tries = slots_.size(); tries > 0; --tries) {
    const std::shared_ptr<ClientConnection> connection = pick(call->options().rotation.get(), search);
    if (connection == nullptr) break;
    if (connection->start_call(call)) return;
  }
  dial_idle();  // A connection may just have run out of stream IDs.
  schedule_wait_report(*call);
  if (!any_dialing()) {
    Status why = why_failed();
    if (!call->options().wait_for_ready) return fail_later(std::move(call), std::move(why));
    call->set_waiting_because(std::move(why));
  }
  if (pending_.size() >= kPendingCallsMax) {
    return fail_later(std::move(call), Status(Code::kResourceExhausted, "too many calls wait for a connection"));
  }
  if (call->options().is_wanted != nullptr && !wanted_poll_.armed()) {
    shared_->timers->arm(wanted_poll_, shared_->clock.now() + kWantedPollInterval);
  }
  call->set_place(this);
  pending_.push_back(std::move(call));
}

void Channel::Impl::schedule_wait_report(const ClientCall& call) {
  if (!shared_->options.on_waiting || wait_report_.armed()) return;
  const base::Instant due = shared_->clock.now() + kWaitReportDelay;
  const bool fails_soon = call.options().deadline && *call.options().deadline < due + kWaitReportDelay;
  if (!fails_soon) shared_->timers->arm(wait_report_, due);
}

void Channel::Impl::report_wait() {
  const Status silent(Code::kUnavailable, "no response");
  for (const auto& slot : slots_) shared_->options.on_waiting(slot->text, slot->last_error.ok() ? silent : slot->last_error);
}

void Channel::Impl::start_again(std::shared_ptr<ClientCall> call) {
  if (!call->finished() && is_unwanted(*call)) return call->finish(Status(Code::kUnavailable, "no connection is available"));
  start(std::move(call));
}

// Never inside the function that started the call: whoever answers with another call would recurse.
void Channel::Impl::fail_later(std::shared_ptr<ClientCall> call, Status why) {
  asio::post(shared_->loop, [call = std::move(call), why = std::move(why)] { call->finish(why); });
}

void Channel::Impl::abandon(ClientCall& call) {
  const auto at = std::find_if(pending_.begin(), pending_.end(), [&](const auto& p) { return p.get() == &call; });
  if (at != pending_.end()) pending_.erase(at);
  call.set_place(nullptr);
}

void Channel::Impl::call_refused(std::shared_ptr<ClientCall> call) {
  asio::post(shared_->loop,
             [self = shared_from_this(), call = std::move(call)]() mutable { self->start_again(std::move(call)); });
}

// Once more for all that wait: something about the connections has changed.
void Channel::Impl::retry_pending() {
  std::list<std::shared_ptr<ClientCall>> waiting = std::move(pending_);
  pending_.clear();
  for (std::shared_ptr<ClientCall>& call : waiting) {
    call->set_place(nullptr);
    start_again(std::move(call));
  }
}

// --- endpoints ----------------------------------------------------------------------------------------------------------

void Channel::Impl::set_endpoints(std::vector<std::string> endpoints) {
  std::vector<std::unique_ptr<Slot>> old = std::move(slots_);
  slots_.clear();
  for (std::string& text : endpoints) {
    const auto same = [&](const std::unique_ptr<Slot>& slot) { return slot != nullptr && slot->text == text; };
    if (std::any_of(slots_.begin(), slots_.end(), same)) continue;
    const auto kept = std::find_if(old.begin(), old.end(), same);
    if (kept != old.end()) {
      slots_.push_back(std::move(*kept));
      continue;
    }
    auto slot = std::make_unique<Slot>(this, std::move(text));
    Result<Endpoint> parsed = parse_endpoint(slot->text);
    if (parsed.ok()) {
      slot->endpoint = std::move(*parsed);
    } else {
      slot->connectivity = Connectivity(State::kTransientFailure);  // for good: no attempt is scheduled
      slot->last_error = connection_error(parsed.status().with_context("transport: Error while dialing: dial tcp"));
      if (shared_->options.on_dialed) shared_->options.on_dialed(slot->text, slot->last_error);
    }
    slots_.push_back(std::move(slot));
  }
  for (const std::unique_ptr<Slot>& slot : old) {
    if (slot != nullptr) release(*slot);
  }
  authority_ = slots_.empty() ? std::string() : slots_.front()->endpoint.authority;
  next_slot_ = 0;
  if (!pending_.empty()) retry_pending();
}

void Channel::Impl::disconnect(std::string_view endpoint, const Status& why) {
  const auto slot = std::ranges::find_if(slots_, [endpoint](const auto& one) { return one->text == endpoint; });
  if (slot == slots_.end()) return;
  if (const std::shared_ptr<ClientConnection> connection = (*slot)->connection) connection->close(why);
}

void Channel::Impl::release(Slot& slot) {
  shared_->timers->disarm(slot.retry);
  if (slot.connection == nullptr) return;
  draining_.push_back(std::move(slot.connection));
  const std::shared_ptr<ClientConnection> connection = draining_.back();
  if (connection->ready()) return connection->drain();
  connection->close(Status(Code::kUnavailable, "transport is closing"));
}

Channel::Impl::Slot* Channel::Impl::slot_of(ClientConnection& connection) {
  for (const std::unique_ptr<Slot>& slot : slots_) {
    if (slot->connection.get() == &connection) return slot.get();
  }
  return nullptr;
}

std::shared_ptr<ClientConnection> Channel::Impl::pick(Rotation* rotation, MethodSearch* search) {
  if (rotation != nullptr && !rotation->next) rotation->next = next_slot_++;
  size_t& next = rotation != nullptr ? *rotation->next : next_slot_;
  for (size_t i = 0; i < slots_.size(); ++i) {
    const Slot& slot = *slots_[next++ % slots_.size()];
    if (slot.connection == nullptr || !slot.connection->ready()) continue;
    if (search != nullptr) {
      if (std::ranges::contains(search->lacking, slot.text)) continue;
      search->asked = slot.text;
    }
    return slot.connection;
  }
  return nullptr;
}

bool Channel::Impl::any_dialing() const {
  // A connection that has just broken is about to be told; its slot still says ready.
  return std::ranges::any_of(slots_, [](const auto& slot) { return slot->connectivity.state() != State::kTransientFailure; });
}

Status Channel::Impl::why_failed() const {
  if (slots_.empty()) return Status(Code::kUnavailable, "etcdclient: no available endpoints");
  return slots_.front()->last_error;
}

// --- connections --------------------------------------------------------------------------------------------------------

void Channel::Impl::dial_idle() {
  for (const std::unique_ptr<Slot>& slot : slots_) {
    if (slot->connectivity.state() == State::kIdle) dial(*slot);
  }
}

void Channel::Impl::dial(Slot& slot) {
  const base::Duration timeout = slot.connectivity.on_attempt(shared_->clock.now(), rng_);
  ClientConnection::Parts parts{.connection_ready = std::bind_front(&Impl::connection_ready, this),
                                .connection_slow = std::bind_front(&Impl::connection_slow, this),
                                .connection_draining = std::bind_front(&Impl::connection_draining, this),
                                .connection_lost = std::bind_front(&Impl::connection_lost, this),
                                .call_refused = std::bind_front(&Impl::call_refused, this)};
  slot.connection = std::make_shared<ClientConnection>(shared_, slot.endpoint, authority_, keepalive_time_, std::move(parts));
  slot.connection->start(std::max(timeout, shared_->options.dial_timeout));
}

void Channel::Impl::connection_ready(ClientConnection& connection) {
  Slot* slot = slot_of(connection);
  if (slot == nullptr) return;
  slot->connectivity.on_ready();
  slot->last_error = Status();
  shared_->timers->disarm(wait_report_);
  if (shared_->options.on_dialed) shared_->options.on_dialed(slot->text, Status());
  wake_connect_waiters();
  retry_pending();
}

void Channel::Impl::connection_slow(ClientConnection& connection, const Status& why) {
  Slot* slot = slot_of(connection);
  if (slot == nullptr) return;
  slot->last_error = why;
  if (shared_->options.on_dialed) shared_->options.on_dialed(slot->text, why);
  retry_pending();  // A MethodSearch may have waited only for this endpoint.
}

void Channel::Impl::connection_draining(ClientConnection& connection) {
  if (connection.told_too_many_pings()) keepalive_time_ *= 2;
  Slot* slot = slot_of(connection);
  if (slot == nullptr) return;
  draining_.push_back(std::move(slot->connection));
  slot_ended(*slot, Status(Code::kUnavailable, "the connection is draining"));
}

void Channel::Impl::connection_lost(ClientConnection& connection, const Status& why) {
  const auto leaving = std::find_if(draining_.begin(), draining_.end(), [&](const auto& c) { return c.get() == &connection; });
  if (leaving != draining_.end()) {
    draining_.erase(leaving);
    return;
  }
  Slot* slot = slot_of(connection);
  if (slot == nullptr) return;
  slot->connection.reset();
  slot_ended(*slot, why);
}

void Channel::Impl::slot_ended(Slot& slot, const Status& why) {
  if (const std::optional<base::Instant> next_attempt = slot.connectivity.on_ended()) {
    slot.last_error = why;
    if (shared_->options.on_dialed) shared_->options.on_dialed(slot.text, why);
    shared_->timers->arm(slot.retry, *next_attempt);
  }
  retry_pending();
}

asio::awaitable<Status> Channel::Impl::connect(std::shared_ptr<Impl> self) {
  const ClientShared& shared = *self->shared_;
  const auto wait = std::make_shared<ConnectWait>(shared.loop);
  shared.timers->arm(wait->timer, shared.clock.now() + shared.options.dial_timeout);
  self->connect_waiters_.push_back(wait);
  while (self->pick() == nullptr && !self->closed_ && !wait->late) {
    self->dial_idle();
    co_await wait->wake.wait();
  }
  shared.timers->disarm(wait->timer);
  std::erase(self->connect_waiters_, wait);
  if (self->closed_) co_return closing();
  if (self->pick() == nullptr) co_return Status(Code::kDeadlineExceeded, "context deadline exceeded");
  co_return Status();
}

void Channel::Impl::wake_connect_waiters() {
  for (const std::shared_ptr<ConnectWait>& wait : connect_waiters_) wait->wake.notify();
}

void Channel::Impl::close() {
  if (std::exchange(closed_, true)) return;
  wake_connect_waiters();
  shared_->timers->disarm(wanted_poll_);
  shared_->timers->disarm(wait_report_);
  std::vector<std::shared_ptr<ClientConnection>> connections = std::move(draining_);
  draining_.clear();
  for (const std::unique_ptr<Slot>& slot : slots_) {
    shared_->timers->disarm(slot->retry);
    if (slot->connection != nullptr) connections.push_back(std::move(slot->connection));
  }
  slots_.clear();
  for (const std::shared_ptr<ClientConnection>& connection : connections) {
    connection->detach();
    connection->close(closing());
  }
  std::list<std::shared_ptr<ClientCall>> waiting = std::move(pending_);
  pending_.clear();
  for (const std::shared_ptr<ClientCall>& call : waiting) {
    call->set_place(nullptr);
    call->finish(closing());
  }
}

// --- the face -----------------------------------------------------------------------------------------------------------

namespace {

struct UnaryWait {
  explicit UnaryWait(asio::io_context& loop) : wake(loop) {}
  net::Wake wake;
  std::optional<Result<std::string>> result;
};

Channel::UnaryDone tell(std::shared_ptr<UnaryWait> wait) {
  return [wait = std::move(wait)](Result<std::string> result) {
    wait->result = std::move(result);
    wait->wake.notify();
  };
}

asio::awaitable<Result<std::string>> result_of(std::shared_ptr<UnaryWait> wait) {
  while (!wait->result) co_await wait->wake.wait();
  co_return std::move(*wait->result);
}

}  // namespace

Channel::Channel(asio::io_context& loop, const base::Clock& clock, ChannelOptions options)
    : impl_(std::make_shared<Impl>(loop, clock, std::move(options))) {}

Channel::~Channel() { impl_->close(); }

void Channel::unary(std::string_view path, std::string request, CallOptions options, UnaryDone done) {
  impl_->start_unary(path, std::move(request), std::move(options), std::move(done));
}

// Begins at once; the coroutine only waits, so `path` need not outlive this call.
asio::awaitable<Result<std::string>> Channel::unary(std::string_view path, std::string request, CallOptions options) {
  auto wait = std::make_shared<UnaryWait>(impl_->shared().loop);
  impl_->start_unary(path, std::move(request), std::move(options), tell(wait));
  return result_of(std::move(wait));
}

asio::awaitable<Result<std::unique_ptr<ClientStream>>> Channel::stream(std::string_view path, CallOptions options) {
  return Impl::open_stream(impl_, std::string(path), std::move(options));
}

asio::awaitable<Status> Channel::connect() { return Impl::connect(impl_); }

void Channel::set_endpoints(std::vector<std::string> endpoints) { impl_->set_endpoints(std::move(endpoints)); }

void Channel::disconnect(std::string_view endpoint, const Status& why) { impl_->disconnect(endpoint, why); }

void Channel::close() { impl_->close(); }

}  // namespace rpc
