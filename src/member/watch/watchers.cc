#include "member/watch/watchers.h"

#include <algorithm>

#include "base/log.h"
#include "cluster/memory_plan.h"
#include "member/metrics.h"
#include "member/read_pool.h"
#include "member/watch/key_watch.h"
#include "member/watch/watch_session.h"
#include "mvcc/watch/watch_catch_up.h"

namespace member {
namespace {

constexpr base::Duration kProgressIntervalDefault = std::chrono::minutes(10);
constexpr base::Duration kProgressIntervalMin = std::chrono::milliseconds(100);

base::Duration progress_interval(const cluster::Config& config) {
  const base::Duration wanted = config.watch_progress_notify_interval;
  if (wanted <= base::Duration(0)) return kProgressIntervalDefault;
  if (wanted >= kProgressIntervalMin) return wanted;
  base::log::warn("adjusting watch progress notify interval to minimum period",
                  {base::log::Field::duration("min-watch-progress-notify-interval", kProgressIntervalMin.count())});
  return kProgressIntervalMin;
}

struct ChargedBody {
  ChargedBody(mvcc::WatchBody bytes, std::shared_ptr<const rpc::MemoryBudget> budget)
      : body(std::move(bytes)), memory(std::move(budget), rpc::Use::kWatch) {
    memory.resize(body->size());
  }
  const mvcc::WatchBody body;
  rpc::Reservation memory;
};

mvcc::WatchLimits watch_limits(const cluster::MemoryPlan& memory) {
  mvcc::WatchLimits limits;
  limits.bytes_max = memory.watchers;
  limits.delivery_bytes = memory.watch_catch_up;
  limits.prev_bytes = limits.tail_bytes_max = memory.watch_catch_up / 2;
  limits.pages_bytes = memory.watch_pages;
  return limits;
}

}  // namespace

Watchers::Watchers(const Environment& environment, const cluster::Config& config, mvcc::Store& store, ReadPool& read_pool,
                   std::shared_ptr<const rpc::MemoryBudget> budget)
    : environment_(environment),
      read_pool_(read_pool),
      hub_(store, environment.seed, watch_limits(cluster::plan_memory(config))),
      rng_(environment.seed),
      progress_interval_(progress_interval(config)),
      budget_(std::move(budget)) {
  hub_.set_wake([this] { schedule(); });
}

Watchers::~Watchers() {
  stop();
  catch_up_.reset();
}

void Watchers::on_commit(int64_t main, std::span<const mvcc::Event> events) {
  if (stopped_) return;
  if (hub_.statistics().watchers == 0) return hub_.on_commit(main, events);
  const base::Instant before = environment_.loop.clock().now();
  const mvcc::WatchHub::Statistics was = hub_.statistics();
  hub_.on_commit(main, events);
  const uint64_t responses = hub_.statistics().responses - was.responses;
  if (responses == 0) return;
  const auto took = std::chrono::duration<double>(environment_.loop.clock().now() - before).count();
  const uint64_t sent = hub_.statistics().events - was.events;
  environment_.metrics.watch_stream_duration.observe_many(took / static_cast<double>(responses), responses);
  environment_.metrics.watch_event_duration.observe_many(took / static_cast<double>(sent), responses);
}

void Watchers::on_compact(int64_t revision) {
  hub_.on_compact(revision);
  if (stopped_ || hub_.statistics().slow_watchers == 0) return;
  compaction_timers_[revision] = environment_.loop.after(kCompactionDelayMax, [this, revision] {
    compaction_timers_.erase(revision);
    hub_.release_compaction(revision);
  });
  if (hub_.delays_compaction()) environment_.loop.post([this] { refill_queues(); });
}

void Watchers::stop() {
  stopped_ = true;
  environment_.loop.cancel(share_timer_);
  environment_.loop.cancel(rest_timer_);
  for (const auto& [revision, timer] : compaction_timers_) environment_.loop.cancel(timer);
  last_shared_.reset();
  last_shared_body_.reset();
  while (!sessions_.empty()) sessions_.begin()->second->close();  // close() removes it from the map.
  while (!own_.empty()) (*own_.begin())->close();
}

// --- the hub's work, a piece at a time --------------------------------------------------------------------------------------

void Watchers::schedule() {
  if (scheduled_ || stopped_) return;
  scheduled_ = true;
  environment_.loop.post([this] { work(); });
}

void Watchers::work() {
  scheduled_ = false;
  if (stopped_) return;
  std::unique_ptr<mvcc::WatchCatchUp> catch_up = hub_.work();
  if (catch_up != nullptr) {
    catch_up_ = std::move(catch_up);
    resume();
  }
  if (hub_.has_work()) schedule();
}

void Watchers::resume() {
  if (stopped_) return;
  mvcc::Task* task = catch_up_.get();
  if (!task->wants_read()) return environment_.loop.post([this] { step(); });
  read_pool_.submit(kNoClient, [task] { task->read(); }, [this] { step(); });
}

void Watchers::step() {
  if (stopped_) return;
  if (!catch_up_->step()) return resume();
  catch_up_.reset();
  if (hub_.has_work()) schedule();
}

// --- room -------------------------------------------------------------------------------------------------------------------

// A watcher that falls behind loses nothing, so queues take a small part of what is free. They may take more if that lets a
// compaction go on.
size_t Watchers::queue_limit() const {
  constexpr size_t kFreeBytesPerQueue = 16;
  const rpc::Room room = budget_->watch_room();
  if (hub_.delays_compaction() && has_plenty_of_room()) return room.capacity;
  return std::max(kWatchQueuedBytesMin, room.free() / kFreeBytesPerQueue);
}

bool Watchers::has_plenty_of_room() const {
  const rpc::Room room = budget_->watch_room();
  return room.used < room.free();
}

mvcc::WatchBody Watchers::charge(const mvcc::WatchBody& body) {
  for (const auto& [bytes, weak] : charged_) {
    if (mvcc::WatchBody charged = bytes == body.get() ? weak.lock() : nullptr) return charged;
  }
  mvcc::WatchBody charged(std::make_shared<ChargedBody>(body, budget_), body.get());
  charged_[next_charged_++ % charged_.size()] = {body.get(), charged};
  return charged;
}

std::unique_ptr<rpc::Source> Watchers::share(const rpc::MemoryAccount* account, const mvcc::WatchBody& body) {
  constexpr base::Duration kShareTime = std::chrono::milliseconds(100);
  const bool is_long = body != nullptr && body->size() > rpc::kStreamWholeBytesMax;
  if (account == nullptr || !is_long || has_plenty_of_room()) return nullptr;
  if (last_shared_body_ != body || last_shared_->is_aborted()) {
    last_shared_ = std::make_unique<rpc::SharedResponse>(*account, *body);
    last_shared_body_ = body;
  }
  if (share_timer_ == base::kNoTimer) {
    share_timer_ = environment_.loop.after(kShareTime, [this] {
      share_timer_ = base::kNoTimer;
      last_shared_.reset();
      last_shared_body_.reset();
    });
  }
  return last_shared_->copy_for(*account);
}

void Watchers::arm_long_revision_timer() {
  if (rest_timer_ != base::kNoTimer || stopped_) return;
  rest_timer_ = environment_.loop.after(kLongRevisionRest, [this] {
    rest_timer_ = base::kNoTimer;
    if (hub_.rest_long_revisions()) arm_long_revision_timer();
  });
}

// Call when queue_limit() has risen.
void Watchers::refill_queues() {
  for (const auto& [number, session] : sessions_) {
    if (!session->full()) session->drained();
  }
}

// --- time and figures ---

base::Duration Watchers::next_progress_interval() {
  const auto jitter = static_cast<uint64_t>(progress_interval_.count()) / 10;
  return progress_interval_ + base::Duration(static_cast<int64_t>(rng_.below(jitter)));
}

void Watchers::refresh_metrics() {
  Metrics& metrics = environment_.metrics;
  const mvcc::WatchHub::Statistics& statistics = hub_.statistics();
  metrics.watch_streams.set(static_cast<double>(statistics.streams));
  metrics.watchers.set(static_cast<double>(statistics.watchers));
  metrics.slow_watchers.set(static_cast<double>(statistics.slow_watchers));
  metrics.watch_events.set_total(statistics.events);
  double pending = 0;
  for (const auto& [number, session] : sessions_) pending += session->pending_events();
  metrics.pending_events.set(pending);
  metrics.memory_budget_used.with({"watches"}).set(static_cast<double>(budget_->bytes(rpc::Use::kWatch)));
}

}  // namespace member
