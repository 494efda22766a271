#include "modes/server/run.h"

#include <asio.hpp>
#include <atomic>
#include <csignal>

#include "base/brief_log.h"
#include "base/debug/heap_profile.h"
#include "base/log.h"
#include "cli/notify.h"
#include "cli/stop_signal.h"
#include "discovery/discovery.h"
#include "lifecycle/embedding/server.h"
#include "lifecycle/embedding/settings.h"
#include "modes/server/owner_advice.h"
#include "modes/server/ready_file.h"
#include "web/debug/profiles.h"

namespace cli {
namespace {

using lifecycle::State;

constexpr const char* kReadyFileFailed = "cannot write --ready-file";
constexpr auto kReadyFileRetry = std::chrono::milliseconds(50);
constexpr auto kSlowStart = std::chrono::seconds(3);
constexpr auto kExtensionInterval = std::chrono::seconds(1);
// What is left after the last one is for the member to find its quorum.
constexpr std::string_view kExtension = "EXTEND_TIMEOUT_USEC=90000000";

// The main thread waits here, while the member runs on threads of its own.
class Process {
 public:
  Process(const cluster::Config& config, ReadyFile& ready_file) : config_(config), ready_file_(ready_file) {}
  void run();

 private:
  // --- on the member's thread ---
  void on_state(State state, const lifecycle::Failure& failure);
  void on_ready(const lifecycle::BoundUrls& urls);

  void write_ready_file(const lifecycle::BoundUrls& urls);
  void extend_start_timeout();
  void explain_slow_start(std::string_view last_reason);
  void on_signal(int signal);
  void report_failure() const;

  const cluster::Config& config_;
  ReadyFile& ready_file_;
  asio::io_context loop_;
  asio::signal_set signals_{loop_, SIGINT, SIGTERM};
  asio::steady_timer extension_timer_{loop_}, ready_file_timer_{loop_}, slow_start_timer_{loop_};
  std::atomic<State> state_{State::kOpening};
  std::atomic<bool> was_ready_{false};
  lifecycle::Failure failure_;  // read after the member's thread has ended
  base::Status ready_file_error_;
  int stop_signal_ = 0;
};

void Process::on_state(State state, const lifecycle::Failure& failure) {
  const State before = state_.exchange(state);
  if (state == before) return;
  if (state == State::kRepairing) (void)notify_service_manager("STATUS=repairing the store from a peer");
  if (state == State::kHalted) (void)notify_service_manager("STATUS=the data directory is gone; see the log");
  if (before == State::kRepairing) (void)notify_service_manager("STATUS=");
  failure_ = failure;
  if (state == State::kStopped || state == State::kFailed) loop_.stop();
}

void Process::on_ready(const lifecycle::BoundUrls& urls) {
  was_ready_ = true;
  base::log::info("notifying init daemon");
  if (notify_service_manager("READY=1")) base::log::info("successfully notified init daemon");
  asio::post(loop_, [this, urls] { write_ready_file(urls); });
}

// A blocking write would keep this thread from seeing a signal, or the end of the member.
void Process::write_ready_file(const lifecycle::BoundUrls& urls) {
  const base::Status written = ready_file_.write(urls);
  if (written.code() == base::Code::kUnavailable) {
    ready_file_timer_.expires_after(kReadyFileRetry);
    ready_file_timer_.async_wait([this, urls](const asio::error_code& error) {
      if (!error) write_ready_file(urls);
    });
  } else if (!written.ok()) {
    ready_file_error_ = written;
    loop_.stop();  // Its reader would wait forever.
  }
}

// An import or a repair takes as long as the data is large, and would begin again after a timeout.
void Process::extend_start_timeout() {
  extension_timer_.expires_after(kExtensionInterval);
  extension_timer_.async_wait([this](const asio::error_code& error) {
    if (error || was_ready_) return;
    const State state = state_;
    if (state == State::kOpening || state == State::kRepairing) (void)notify_service_manager(kExtension);
    extend_start_timeout();
  });
}

// In the other states, the member logs what it waits for.
void Process::explain_slow_start(std::string_view last_reason) {
  slow_start_timer_.expires_after(kSlowStart);
  slow_start_timer_.async_wait([this, last_reason](const asio::error_code& error) {
    if (error || was_ready_) return;
    const State state = state_;
    std::string_view reason = last_reason;
    if (state == State::kOpening) reason = "still opening the data directory";
    if (state == State::kServing) reason = "waiting for a majority of the members, or catching up with them";
    if (reason != last_reason) base::log::notice(reason);
    explain_slow_start(reason);
  });
}

void Process::on_signal(int signal) {
  stop_signal_ = signal;
  base::log::info("received signal; shutting down",
                  {{"signal", signal == SIGINT ? "interrupt" : "terminated"}, base::log::shown()});
  (void)notify_service_manager("STOPPING=1");
  // The other steps survive a kill at any point, and some of them block for long.
  if (state_ != State::kServing) end_process(signal, 0);
  loop_.stop();
}

void Process::report_failure() const {
  if (!discovery::is_discovery_failure(failure_.error)) {
    return base::log::write(base::log::Level::kFatal, failure_.message,
                            {{"error", with_owner_advice(failure_.error, config_)}});
  }
  const cluster::DiscoveryConfig& discovery = config_.discovery;
  base::log::warn("failed to bootstrap; discovery token was already used",
                  {{"discovery-token", discovery.endpoints.empty() ? discovery.v2_url : discovery.token},
                   {"discovery-endpoints", discovery.endpoints},
                   {"error", failure_.error},
                   base::log::as_error()});
  base::log::warn("do not reuse discovery token; generate a new one to bootstrap a cluster");
}

void Process::run() {
  signals_.async_wait([this](const asio::error_code& error, int signal) {
    if (!error) on_signal(signal);
  });
  etcd::Server::Settings settings{config_, {}, {}};
  settings.observer.on_state = std::bind_front(&Process::on_state, this);
  settings.observer.on_ready = std::bind_front(&Process::on_ready, this);
  settings.observer.on_catching_up = [this] {
    asio::post(loop_, [this] {  // The notification may block.
      if (!was_ready_) (void)notify_service_manager(kExtension);
    });
  };
  etcd::Server server(settings);
  extend_start_timeout();
  explain_slow_start({});
  loop_.run();
  server.stop();

  if (!ready_file_error_.ok()) failure_ = {ready_file_error_, kReadyFileFailed};
  if (failure_.error.ok()) end_process(stop_signal_, 0);
  if (discovery::is_full_cluster(failure_.error) && config_.discovery.fallback == "proxy") {
    return base::log::info("discovery cluster full, falling back to proxy");
  }
  report_failure();
  end_process(0, 1);
}

}  // namespace

void run(const cluster::Config& config, const std::string& ready_file_path) {
  if (web::profiles_enabled(config)) base::heap_profile::start();
  ReadyFile ready_file(ready_file_path);
  if (const base::Status prepared = ready_file.prepare(); !prepared.ok()) {
    base::log::exit_fatal(kReadyFileFailed, {{"error", prepared}});
  }
  Process(config, ready_file).run();
}

}  // namespace cli
