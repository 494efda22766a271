#include "lifecycle/embedding/server.h"

#include <pthread.h>

#include <algorithm>
#include <condition_variable>
#include <csignal>
#include <mutex>
#include <thread>
#include <utility>

#include "base/log_handler.h"
#include "lifecycle/embedding/runner.h"
#include "lifecycle/embedding/settings.h"

namespace etcd {
namespace {

// A longer wait would overflow the clock.
constexpr std::chrono::milliseconds kWaitMax = std::chrono::hours(24 * 365);

thread_local bool t_is_in_log_handler = false;

// Signals that report a fault of the thread itself, and those of the profiles, stay open.
sigset_t signals_of_host() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int number : {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGPIPE, SIGALRM, SIGCHLD, SIGWINCH, SIGXFSZ}) {
    sigaddset(&signals, number);
  }
  return signals;
}

}  // namespace

struct Server::Running {
  void run(const Settings& settings);
  void on_state(lifecycle::State state, const lifecycle::Failure& failure);
  void on_ready(const lifecycle::BoundUrls& bound);
  lifecycle::BoundUrls bound_urls();

  std::mutex mutex;  // guards the fields up to `error`
  std::condition_variable changed;
  bool is_ready = false;
  EndReason end_reason = EndReason::kNone;
  lifecycle::BoundUrls urls;
  std::string error;

  std::stop_source stop;
  std::once_flag joining;
  std::thread thread;
};

void Server::Running::run(const Settings& settings) {
  (void)::pthread_setname_np(::pthread_self(), "etcd-core");
  lifecycle::Observer observer;
  observer.on_state = [&](lifecycle::State state, const lifecycle::Failure& failure) {
    on_state(state, failure);
    settings.observer.on_state(state, failure);
  };
  observer.on_ready = [&](const lifecycle::BoundUrls& bound) {
    on_ready(bound);
    settings.observer.on_ready(bound);
  };
  observer.on_catching_up = settings.observer.on_catching_up;
  lifecycle::run(settings.config, observer, stop.get_token());
}

void Server::Running::on_state(lifecycle::State state, const lifecycle::Failure& failure) {
  const std::lock_guard lock(mutex);
  is_ready = false;
  if (state == lifecycle::State::kFailed) end_reason = EndReason::kFailed;
  // Only a removal stops a member without a request.
  if (state == lifecycle::State::kStopped) end_reason = stop.stop_requested() ? EndReason::kStopped : EndReason::kRemoved;
  error = failure.error.text();
  changed.notify_all();
}

void Server::Running::on_ready(const lifecycle::BoundUrls& bound) {
  const std::lock_guard lock(mutex);
  is_ready = true;
  urls = bound;
  changed.notify_all();
}

lifecycle::BoundUrls Server::Running::bound_urls() {
  const std::lock_guard lock(mutex);
  return urls;
}

Server::Server(const Settings& settings) : running_(std::make_unique<Running>()) {
  if (!settings.error.ok()) {
    running_->on_state(lifecycle::State::kFailed, {settings.error});
    return;
  }
  // A new thread inherits the mask of its creator.
  const sigset_t blocked = signals_of_host();
  sigset_t before;
  (void)::pthread_sigmask(SIG_BLOCK, settings.blocks_signals ? &blocked : nullptr, &before);
  running_->thread = std::thread([running = running_.get(), settings] { running->run(settings); });
  (void)::pthread_sigmask(SIG_SETMASK, &before, nullptr);
}

Server::~Server() { stop(); }

bool Server::wait_until_ready(std::chrono::milliseconds timeout) {
  std::unique_lock lock(running_->mutex);
  running_->changed.wait_for(lock, std::min(timeout, kWaitMax),
                             [this] { return running_->is_ready || running_->end_reason != EndReason::kNone; });
  return running_->is_ready;
}

std::vector<std::string> Server::client_urls() const { return running_->bound_urls().client; }
std::vector<std::string> Server::client_http_urls() const { return running_->bound_urls().client_http; }
std::vector<std::string> Server::peer_urls() const { return running_->bound_urls().peer; }
std::vector<std::string> Server::metrics_urls() const { return running_->bound_urls().metrics; }

void Server::stop() {
  running_->stop.request_stop();
  if (t_is_in_log_handler) return;
  std::call_once(running_->joining, [this] {
    if (running_->thread.joinable()) running_->thread.join();
  });
}

bool Server::has_ended() const { return end_reason() != EndReason::kNone; }

bool Server::wait_until_ended(std::chrono::milliseconds timeout) {
  std::unique_lock lock(running_->mutex);
  return running_->changed.wait_for(lock, std::min(timeout, kWaitMax),
                                    [this] { return running_->end_reason != EndReason::kNone; });
}

Server::EndReason Server::end_reason() const {
  const std::lock_guard lock(running_->mutex);
  return running_->end_reason;
}

std::string Server::error() const {
  const std::lock_guard lock(running_->mutex);
  return running_->error;
}

void set_log_handler(std::function<void(std::string_view line)> handler) {
  if (!handler) return base::log::set_handler(nullptr);
  base::log::set_handler([host = std::move(handler)](std::string_view line) {
    const bool was_inside = std::exchange(t_is_in_log_handler, true);
    host(line);
    t_is_in_log_handler = was_inside;
  });
}

}  // namespace etcd
