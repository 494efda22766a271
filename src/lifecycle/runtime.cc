#include "lifecycle/runtime.h"

#include <algorithm>
#include <random>
#include <system_error>

#include "base/fatal_handler.h"

namespace lifecycle {
namespace {

constexpr auto kDrainTimeMax = std::chrono::seconds(1);
constexpr auto kWorkerPollInterval = std::chrono::milliseconds(1);

// Calls `run_handlers`, which returns how many it ran. An aborted one counts too.
template <class Run>
size_t count_handlers(asio::io_context& context, const Run& run_handlers) {
  context.restart();
  try {
    return run_handlers();
  } catch (const base::TaskAborted&) {
    return 1;
  }
}

}  // namespace

Runtime::Runtime(uint32_t net_threads, std::shared_ptr<io::HeldDirectories> directories) : disk_(std::move(directories)) {
  for (uint32_t i = 0; i < net_threads; ++i) net_threads_.push_back(std::make_unique<net::LoopThread>("etcd-net"));
}

// The handlers of each loop hold objects of the others.
Runtime::~Runtime() {  // NOLINT(bugprone-exception-escape): a blocking timer has no error to report.
  discard();
  workers_.clear();
  net_threads_.clear();
  home_.shutdown();
}

std::vector<asio::io_context*> Runtime::net_loops() {
  std::vector<asio::io_context*> loops;
  for (const auto& thread : net_threads_) loops.push_back(&thread->context());
  return loops;
}

net::WorkerThread& Runtime::add_worker(const char* name) {
  return *workers_.emplace_back(std::make_unique<net::WorkerThread>(home_, name));
}

net::WorkerThread* Runtime::try_add_worker(const char* name) {
  try {
    return &add_worker(name);
  } catch (const std::system_error&) {
    return nullptr;
  }
}

void Runtime::run() {
  const auto work = asio::make_work_guard(home_);
  home_.restart();
  while (!home_.stopped()) {
    try {
      home_.run();
    } catch (const base::TaskAborted&) {  // NOLINT(bugprone-empty-catch): the fatal handler has queued what comes next.
    }
  }
}

bool Runtime::are_workers_idle() const {
  return std::ranges::all_of(workers_, [](const auto& worker) { return worker->is_idle(); });
}

void Runtime::drain() {
  for (const auto& thread : net_threads_) thread->stop();
  const auto work = asio::make_work_guard(home_);
  std::vector<asio::io_context*> contexts = net_loops();
  contexts.push_back(&home_);
  for (const base::Instant deadline = clock_.now() + kDrainTimeMax; clock_.now() < deadline;) {
    const bool were_idle = are_workers_idle();  // Read first: a worker posts its result before it is idle.
    size_t count = loop_.cancel_all();
    for (asio::io_context* context : contexts) count += count_handlers(*context, [context] { return context->poll_one(); });
    if (count > 0) continue;
    if (were_idle) return;
    count_handlers(home_, [this] { return home_.run_one_for(kWorkerPollInterval); });
  }
}

// Destroying one kind of work may queue another.
void Runtime::discard() {
  for (const auto& thread : net_threads_) thread->stop();
  do {
    while (!are_workers_idle()) asio::steady_timer(home_, kWorkerPollInterval).wait();
    home_.shutdown();
  } while (loop_.cancel_all() > 0 || !are_workers_idle());
}

uint64_t random_seed() {
  std::random_device entropy;
  return static_cast<uint64_t>(entropy()) << 32 | entropy();
}

std::string random_secret() {
  constexpr size_t kSecretBytes = 32;
  std::string secret;
  while (secret.size() < kSecretBytes) {
    const uint64_t bits = random_seed();
    secret.append(reinterpret_cast<const char*>(&bits), sizeof bits);
  }
  return secret;
}

}  // namespace lifecycle
