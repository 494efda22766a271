#include "member/admission/admission.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/verify.h"
#include "member/errors.h"
#include "member/metrics.h"

namespace member {
namespace {

using base::Status;

// Costs are in bytes. The other kinds of work are converted by their rough cost in CPU time.
constexpr uint64_t kRequestCost = 1024;
constexpr base::Duration kTimePerCost = std::chrono::nanoseconds(4);
constexpr uint64_t kChargeMin = 256;  // smaller costs count as part of kRequestCost

// How long one lane may start requests before the loop polls its sockets again.
constexpr base::Duration kLaneSlice = std::chrono::microseconds(500);
constexpr base::Duration kStartTimeMin = std::chrono::microseconds(1);  // so that a slice also ends on a coarse clock
constexpr base::Duration kUnchargedTime = std::chrono::microseconds(20);

// Conditions that change without an event on the core loop are polled while requests wait.
constexpr base::Duration kPollInterval = std::chrono::milliseconds(5);
constexpr int kQuietPollsPerBatch = 3;  // at least two whole intervals
constexpr base::Duration kSweepInterval = std::chrono::seconds(1);

constexpr size_t kResponseBytesExpectedMax = 1u << 20;  // longer ones are produced in chunks
constexpr size_t kResponseAverageWeight = 8;
constexpr size_t kIdleCallsMax = 2048;
constexpr size_t kNearlyEmptyRequests = 64;  // so few do not lengthen a request noticeably

// Grows while this thread is preempted or throttled. A client that was charged for such a pause would wait for seconds.
// `now` is when the next start begins, so that a pause in this system call is subtracted from that start.
base::Duration time_off_cpu(const base::Clock& clock, base::Instant now) {
  return now.time_since_epoch() - clock.thread_cpu_time();
}

bool is_large_write(const Demand& demand) { return demand.lane == Lane::kWrite && demand.bytes > kSmallWriteBytes; }

}  // namespace

// --- slots ---

Admission::Slot::Slot(Slot&& other) noexcept : admission_(std::exchange(other.admission_, nullptr)), hold_(other.hold_) {}

Admission::Slot& Admission::Slot::operator=(Slot&& other) noexcept {
  std::swap(admission_, other.admission_);
  std::swap(hold_, other.hold_);
  return *this;
}

Admission::Slot::~Slot() {
  if (admission_ != nullptr) admission_->release_slot(hold_);
}

void Admission::Slot::charge(uint64_t response_bytes, uint64_t rows) {
  LaneState& state = admission_->state_of(hold_.lane);
  const size_t sample = std::min<uint64_t>(response_bytes, kResponseBytesExpectedMax);
  state.response_bytes = (state.response_bytes * (kResponseAverageWeight - 1) + sample) / kResponseAverageWeight;
  const uint64_t cost = response_bytes + rows * kRowCost;
  if (hold_.queued_flow != nullptr && cost >= kChargeMin) state.queue.charge(hold_.queued_flow, cost);
}

// Owns itself from attach() until it is finished, and is pooled in between.
class Admission::AttachedCall final : public rpc::detail::UnaryState {
 public:
  const rpc::CallContext& context() const override { return call.context(); }
  std::string_view request() const override { return call.request(); }
  bool cancelled() const override { return call.cancelled(); }
  void finish(std::string message) override {
    slot.charge(message.size(), 0);
    detach().first.finish(std::move(message));
  }
  void finish(Status status) override { detach().first.finish(std::move(status)); }
  void finish(std::unique_ptr<rpc::Source> source) override {
    slot.charge(source->size(), static_cast<uint64_t>(std::max<int64_t>(source->count(), 0)));
    detach().first.finish(std::move(source));  // The slot is free while the client reads.
  }

  rpc::UnaryCall call;
  Slot slot;
  size_t write_position = 0;  // in Admission::writes_

 private:
  // This object is pooled or destroyed afterwards.
  std::pair<rpc::UnaryCall, Slot> detach() {
    std::unique_ptr<AttachedCall> self(this);
    if (slot.hold_.lane == Lane::kWrite) {
      std::vector<AttachedCall*>& writes = slot.admission_->writes_;
      writes.back()->write_position = write_position;
      writes[write_position] = writes.back();
      writes.pop_back();
    }
    auto& pool = slot.admission_->idle_calls_;
    std::pair<rpc::UnaryCall, Slot> parts(std::move(call), std::move(slot));
    if (pool.size() < kIdleCallsMax) pool.push_back(std::move(self));
    return parts;
  }
};

rpc::UnaryCall Admission::attach(rpc::UnaryCall call, Slot slot) {
  VERIFY(slot.admission_ == this);
  if (idle_calls_.empty()) idle_calls_.push_back(std::make_unique<AttachedCall>());
  AttachedCall* attached = idle_calls_.back().release();
  idle_calls_.pop_back();
  attached->call = std::move(call);
  attached->slot = std::move(slot);
  if (attached->slot.hold_.lane == Lane::kWrite) {
    attached->write_position = writes_.size();
    writes_.push_back(attached);
  }
  return rpc::UnaryCall(rpc::detail::UnaryHold(attached));
}

void Admission::defer_response(const rpc::CallContext& context) {
  const auto write = std::ranges::find_if(writes_, [&context](const AttachedCall* one) { return &one->context() == &context; });
  const std::optional<RequestForm> form = request_form(context.path);
  if (write == writes_.end() || !form) return;
  Slot::Hold& hold = (*write)->slot.hold_;
  VERIFY(!hold.is_deferred);
  leave_lane(hold);
  hold.is_deferred = true;
  hold.flow = flow_of(demand_of(*form, context, (*write)->request()));
  ++deferred_by_flow_[hold.flow];
  if (queued(Lane::kWrite) > 0) schedule();
}

Admission::Slot Admission::take_slot(const Demand& demand, FairQueue::Flow* queued_flow, base::Instant now) {
  LaneState& state = state_of(demand.lane);
  // A transaction's response may take long to read, and must not use up the bytes that bound the writes.
  const size_t further_bytes =
      demand.lane == Lane::kWrite ? std::min<uint64_t>(demand.apply_cost, state.limits.batch_bytes) : state.response_bytes;
  Slot::Hold hold{demand.lane, demand.bytes + further_bytes, state.batch_number, 0, queued_flow};
  if (state.batch.requests == 0) state.quiet_polls = 0;
  if (is_large_write(demand)) large_bytes_since_commit_ += demand.bytes;
  // The other lanes' requests are long because of their own work.
  const bool is_pipelined = demand.lane == Lane::kGet || demand.lane == Lane::kWrite;
  if (is_pipelined && state.running.requests < kNearlyEmptyRequests) hold.timed_since = now;
  for (Load* load : {&state.batch, &state.running}) {
    ++load->requests;
    load->bytes += hold.bytes;
  }
  if (state.limits.running_per_flow > 0) {
    hold.flow = flow_of(demand);
    ++state.running_by_flow[hold.flow];
  }
  return Slot(*this, hold);
}

void Admission::release_slot(const Slot::Hold& hold) {
  LaneState& state = state_of(hold.lane);
  if (hold.is_deferred) {
    const auto flow = deferred_by_flow_.find(hold.flow);
    state.may_resume |= flow->second == kDeferredPerFlowMax;
    if (--flow->second == 0) deferred_by_flow_.erase(flow);
  } else {
    leave_lane(hold);
  }
  if (hold.queued_flow != nullptr) FairQueue::release(hold.queued_flow);
  if (state.queue.size() > 0) schedule();
}

void Admission::leave_lane(const Slot::Hold& hold) {
  LaneState& state = state_of(hold.lane);
  const auto subtract = [&hold](Load& load) {
    VERIFY(load.requests > 0 && load.bytes >= hold.bytes);
    --load.requests;
    load.bytes -= hold.bytes;
  };
  subtract(state.running);
  if (hold.batch == state.batch_number) subtract(state.batch);
  state.pipeline.count_finished();
  if (hold.timed_since) state.pipeline.add_latency(clock_.now() - *hold.timed_since);
  state.quiet_polls = 0;
  if (state.limits.running_per_flow > 0) {
    const auto flow = state.running_by_flow.find(hold.flow);
    state.may_resume |=
        flow->second == state.limits.running_per_flow || flow->second == kBuiltWholePerFlowMax || flow->second == 1;
    if (--flow->second == 0) state.running_by_flow.erase(flow);
  }
}

// --- starting requests ---

Admission::Admission(Parts parts, const cluster::MemoryPlan& memory, base::Duration wait_timeout)
    : loop_(parts.loop),
      clock_(loop_.clock()),
      metrics_(parts.metrics),
      parts_(std::move(parts)),
      wait_timeout_(wait_timeout),
      store_reserve_bytes_(memory.pending_batch / kStoreReserveDivisor),
      large_bytes_per_commit_(memory.pending_batch / kLargeWritesPerCommitDivisor),
      budget_(std::make_shared<rpc::MemoryBudget>(memory.client_budget)) {
  for (size_t i = 0; i < kLanes; ++i) {
    lanes_[i].lane = static_cast<Lane>(i);
    lanes_[i].limits = kLaneLimits[i];
  }
  size_t& write_bytes = state_of(Lane::kWrite).limits.running_bytes;
  write_bytes = std::min<size_t>(write_bytes, memory.running_writes);
}

Admission::~Admission() = default;

bool Admission::has_room(const LaneState& state) const {
  const LaneLimits& limits = state.limits;
  if (state.batch.requests >= limits.batch_requests + state.pipeline.requests()) return false;
  if (state.batch.bytes >= limits.batch_bytes) return false;
  if (limits.running_per_flow > 0) return true;  // flow_may_run() decides.
  if (state.running.requests >= limits.running_requests || state.running.bytes >= limits.running_bytes) return false;
  if (state.lane != Lane::kWrite) return true;
  if (state.running.requests >= kBackloggedWritesMax && parts_.apply_backlog() >= kApplyBacklogMax) return false;
  return parts_.has_room_for_writes();
}

bool Admission::flow_may_run(const LaneState& state, const Demand& demand) const {
  if (demand.is_built_whole && demand.connection != nullptr && demand.connection->has_response_backlog()) return false;
  if (is_large_write(demand)) {
    if (parts_.store_room_bytes() < state.running.bytes + store_reserve_bytes_) return false;
    if (large_bytes_since_commit_ >= large_bytes_per_commit_ && parts_.is_next_commit_full()) return false;
  }
  if (state.lane == Lane::kWrite && !deferred_by_flow_.empty()) {
    const auto deferred = deferred_by_flow_.find(flow_of(demand));
    if (deferred != deferred_by_flow_.end() && deferred->second >= kDeferredPerFlowMax) return false;
  }
  if (state.limits.running_per_flow == 0) return true;
  const auto flow = state.running_by_flow.find(flow_of(demand));
  if (flow == state.running_by_flow.end()) return true;
  if (demand.is_built_whole && flow->second >= kBuiltWholePerFlowMax) return false;
  return flow->second < state.limits.running_per_flow && state.running.requests < state.limits.running_requests;
}

bool Admission::is_uncontended(const Demand& demand) {
  const LaneState& state = state_of(demand.lane);
  return state.queue.size() == 0 && state.spent < kLaneSlice && has_room(state) && flow_may_run(state, demand);
}

// `spent` is reset by a posted task. It is posted early, so that requests which arrive one by one never exhaust the slice.
void Admission::count_direct_start(Lane lane, base::Instant began) {
  LaneState& state = state_of(lane);
  state.spent += std::max<base::Duration>(clock_.now() - began, kStartTimeMin);
  if (state.spent >= kLaneSlice / 2) schedule();
}

void Admission::enqueue(const Demand& demand, std::string_view name, std::unique_ptr<Job> job) {
  job->demand_ = demand;
  job->queued_at_ = clock_.now();
  if (Status reason = reason_to_drop(*job, job->queued_at_); !reason.ok()) return refuse(*job, std::move(reason));
  FairQueue& queue = state_of(demand.lane).queue;
  const FairQueue::Path path = path_of(demand, name);
  if (queue.size() >= 2 * kQueuedRequestsMax || (queue.size() >= kQueuedRequestsMax && queue.is_heaviest(path))) {
    return refuse(*job, errors::too_many_requests());
  }
  queue.push(path, kRequestCost + demand.bytes + demand.apply_cost, std::move(job));
  schedule();
}

void Admission::schedule() {
  if (std::exchange(scheduled_, true)) return;
  loop_.post(lifetime_.guard([this] {
    scheduled_ = false;
    for (LaneState& state : lanes_) dispatch(state);
  }));
}

void Admission::dispatch(LaneState& state) {
  state.spent = {};
  if (std::exchange(state.may_resume, false)) state.queue.resume_all();
  if (state.queue.size() == 0) return;
  base::Instant began = clock_.now();
  base::Duration spent{}, off_cpu = time_off_cpu(clock_, began);
  while (state.queue.ready() && has_room(state)) {
    if (spent >= kLaneSlice) {
      schedule();
      break;
    }
    const auto& next = static_cast<const Job&>(state.queue.front());
    if (!next.abandoned() && !flow_may_run(state, next.demand_)) {
      state.queue.suspend_front();
      continue;
    }
    const FairQueue::Taken taken = state.queue.pop();
    auto& job = static_cast<Job&>(*taken.item);
    if (job.abandoned()) {
      FairQueue::release(taken.flow);
      job.refuse(errors::cancelled());
    } else {
      metrics_.request_queue_wait.observe_ns(std::max<int64_t>((began - job.queued_at_).count(), 0));
      job.start(take_slot(job.demand_, taken.flow, began));
    }
    const base::Instant ended = clock_.now();
    const base::Duration took = ended - std::exchange(began, ended);
    spent += std::max(took, kStartTimeMin);
    if (took <= kUnchargedTime) continue;
    const base::Duration off_cpu_before = std::exchange(off_cpu, time_off_cpu(clock_, ended));
    const base::Duration used = took - (off_cpu - off_cpu_before);
    // The flow may have been released by now, but only tick() forgets flows.
    if (used > kUnchargedTime) state.queue.charge(taken.flow, static_cast<uint64_t>(used / kTimePerCost));
  }
  if (state.queue.size() > 0) schedule_poll();
}

void Admission::schedule_poll() {
  if (std::exchange(polling_, true)) return;
  loop_.after(kPollInterval, lifetime_.guard([this] { poll(); }));
}

void Admission::poll() {
  polling_ = false;
  for (LaneState& state : lanes_) {
    state.may_resume = true;
    state.pipeline.update(clock_.now());
    if (state.queue.size() > 0 && ++state.quiet_polls >= kQuietPollsPerBatch) begin_batch(state);
  }
  schedule();
}

// The requests that are running no longer count as the batch.
void Admission::begin_batch(LaneState& state) {
  state.quiet_polls = 0;
  state.batch = {};
  ++state.batch_number;
}

// --- requests that cannot be served ---

Status Admission::reason_to_drop(const Job& job, base::Instant now) const {
  if (stopped_) return errors::stopped();
  if (job.abandoned()) return errors::cancelled();
  const bool overdue = now - job.queued_at_ >= wait_timeout_;
  if (!parts_.has_leader()) {
    if (job.needs_leader()) return errors::no_leader();
    if (overdue) return errors::timeout();
  }
  if (overdue && job.demand_.lane == Lane::kWrite && !parts_.has_room_for_writes()) return errors::too_many_requests();
  return {};
}

void Admission::drop_unservable(LaneState& state) {
  const base::Instant now = clock_.now();
  const auto is_unservable = [&](const FairQueue::Item& item) {
    return !reason_to_drop(static_cast<const Job&>(item), now).ok();
  };
  for (const std::unique_ptr<FairQueue::Item>& item : state.queue.remove_if(is_unservable)) {
    auto& job = static_cast<Job&>(*item);
    refuse(job, reason_to_drop(job, now));
  }
}

void Admission::refuse(Job& job, Status error) {
  VERIFY(!error.ok());
  if (error.code() == base::Code::kResourceExhausted) metrics_.request_queue_refused.add();
  job.refuse(std::move(error));
}

void Admission::tick() {
  const base::Instant now = clock_.now();
  const bool sweep = now - swept_at_ >= kSweepInterval;
  if (sweep) swept_at_ = now;
  for (LaneState& state : lanes_) {
    if (sweep) drop_unservable(state);
    // Long reads would otherwise occupy the batch for as long as short ones keep finishing beside them.
    if (sweep && state.lane != Lane::kWrite) begin_batch(state);
    state.queue.forget_idle();
  }
}

void Admission::stop() {
  stopped_ = true;
  response_queue_.stop();
  for (LaneState& state : lanes_) drop_unservable(state);
}

void Admission::refresh_metrics() {
  for (const LaneState& state : lanes_) {
    const std::string lane(lane_name(state.lane));
    metrics_.request_queue_length.with({lane}).set(static_cast<double>(state.queue.size()));
    metrics_.requests_running.with({lane}).set(static_cast<double>(state.running.requests));
  }
  metrics_.memory_budget.set(static_cast<double>(budget_->limit_bytes()));
  metrics_.memory_budget_used.with({"requests"}).set(static_cast<double>(budget_->request_bytes()));
  metrics_.memory_budget_used.with({"responses"}).set(static_cast<double>(budget_->response_bytes()));
  metrics_.memory_budget_refused.set_total(budget_->refusals());
}

}  // namespace member
