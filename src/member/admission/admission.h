// Admission control: decides when each client request may start. Everything behind it (the log, the disk, ReadIndex rounds) is
// first in, first out, so only a small batch of each lane is let in at a time. The other requests wait in the lane's fair
// queue. While a lane has room and nothing waits, a request starts at once, without allocation. Owner: core loop.
//
//   try_start() --- room ------------------------------+
//        |                                             v
//        +-- no room: enqueue() -> FairQueue -> Job::start(Slot) ... ~Slot makes room for the next
//
// Invariant: a Job gets exactly one of start() and refuse(), or is destroyed with this object. A refused one has no effect.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <array>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "base/loop.h"
#include "base/status.h"
#include "cluster/memory_plan.h"
#include "member/admission/demand.h"
#include "member/admission/fair_queue.h"
#include "member/admission/pipeline_estimate.h"
#include "net/lifetime.h"
#include "rpc/memory_budget.h"
#include "rpc/response_queue.h"
#include "rpc/server.h"

namespace member {

struct Metrics;

struct LaneLimits {
  // The batch: requests that have started and not finished. The bytes of reads include their expected responses, and
  // those of writes their Demand::apply_cost. Gets and writes may exceed batch_requests by the lane's PipelineEstimate.
  size_t batch_requests;
  size_t batch_bytes;
  // When no request of a batch finishes for a while, the member is waiting (for a slow disk or a distant leader) or
  // the requests are long. Another batch may then start, within these totals.
  size_t running_requests;
  size_t running_bytes;
  // Of one connection and key prefix; 0: no limit. With a limit, a flow that runs nothing may exceed running_requests, because
  // the lane's other requests may last long.
  size_t running_per_flow;
};
// A small memory limit lowers the running bytes of writes.
inline constexpr std::array<LaneLimits, kLanes> kLaneLimits = {{
    {64, 4u << 20, 1024, SIZE_MAX, 0},      // Lane::kRevoke
    {512, 4u << 20, 400'000, SIZE_MAX, 0},  // Lane::kGet
    {512, 4u << 20, 4096, 6u << 20, 0},     // Lane::kWrite
    {64, 4u << 20, 1024, SIZE_MAX, 32},     // Lane::kScan
}};
// Above this many requests in a lane, those of the heaviest clients are refused; above twice as many, all.
inline constexpr size_t kQueuedRequestsMax = 100'000;
// With this many applied writes whose responses are deferred, a connection and key prefix gets no further write started.
inline constexpr size_t kDeferredPerFlowMax = 32;
// Of the scans of a connection whose responses cannot be made in chunks (Demand::is_built_whole).
inline constexpr size_t kBuiltWholePerFlowMax = 8;
// When applying is the bottleneck, more writes in progress only lengthen the queue that no client can overtake. So while this
// many entries wait to be applied, only kBackloggedWritesMax writes are in progress.
inline constexpr uint64_t kApplyBacklogMax = 128;
inline constexpr size_t kBackloggedWritesMax = 64;
// A full store stops the applying of all writes until its next commit. Writes above kSmallWriteBytes therefore wait in the
// queue unless the store has room for those in progress and for a reserve, which is this fraction of the pending batch.
inline constexpr size_t kSmallWriteBytes = 4096;
inline constexpr size_t kStoreReserveDivisor = 8;
// They also wait while a full commit is ready behind the running one: more would not be written sooner, and the queue would
// wait for a longer commit. Small writes or other members may have filled it, so each commit still admits this fraction.
inline constexpr size_t kLargeWritesPerCommitDivisor = 16;

// What visiting a row costs, in bytes.
inline constexpr uint64_t kRowCost = 32;

class Admission {
 public:
  struct Parts {
    base::Loop& loop;
    Metrics& metrics;
    std::function<bool()> has_leader;
    std::function<bool()> has_room_for_writes;
    std::function<uint64_t()> apply_backlog;   // committed entries that are not applied yet
    std::function<size_t()> store_room_bytes;  // what can be applied before the store is full
    std::function<bool()> is_next_commit_full;
  };

  // The right to run one request, until it is destroyed.
  class Slot {
   public:
    Slot() = default;
    Slot(Slot&& other) noexcept;
    Slot& operator=(Slot&& other) noexcept;
    ~Slot();
    explicit operator bool() const { return admission_ != nullptr; }
    // Charges the request's client for the response and for the rows that were visited.
    void charge(uint64_t response_bytes, uint64_t rows);

   private:
    friend class Admission;
    struct Hold {
      Lane lane = Lane::kGet;
      size_t bytes = 0;
      uint64_t batch = 0;
      uint64_t flow = 0;                                        // flow_of(), in lanes with a limit per flow
      FairQueue::Flow* queued_flow = nullptr;                   // null: it was not queued
      bool is_deferred = false;                                 // it counts in deferred_by_flow_ instead of its lane
      std::optional<base::Instant> timed_since = std::nullopt;  // for the PipelineEstimate
    };
    Slot(Admission& admission, const Hold& hold) : admission_(&admission), hold_(hold) {}
    Admission* admission_ = nullptr;
    Hold hold_;
  };

  // A request that waits. It keeps the views of its Demand valid.
  class Job : public FairQueue::Item {
   public:
    virtual void start(Slot slot) = 0;
    virtual void refuse(base::Status error) = 0;
    // The client has gone, or its deadline has passed.
    virtual bool abandoned() const = 0;
    // The client wants an error rather than wait for a leader.
    virtual bool needs_leader() const { return false; }

   private:
    friend class Admission;
    Demand demand_;
    base::Instant queued_at_{};
  };

  // `wait_timeout`: how long a request waits for a member that cannot serve it.
  Admission(Parts parts, const cluster::MemoryPlan& memory, base::Duration wait_timeout);
  ~Admission();
  Admission(const Admission&) = delete;
  Admission& operator=(const Admission&) = delete;

  // Runs `start(Slot)` now if the request need not wait, and returns whether it did.
  template <class Start>
  bool try_start(const Demand& demand, Start&& start) {
    if (!is_uncontended(demand)) return false;
    const base::Instant began = clock_.now();
    start(take_slot(demand, nullptr, began));
    count_direct_start(demand.lane, began);
    return true;
  }
  // `name`: the user or certificate name, or empty. The job may be refused before this returns.
  void enqueue(const Demand& demand, std::string_view name, std::unique_ptr<Job> job);
  // A call that charges `slot` for its response and holds it until that begins.
  rpc::UnaryCall attach(rpc::UnaryCall call, Slot slot);
  // The write of this attached call has been applied, and its response needs long reads. The call leaves the write lane, so
  // that it delays only the writes of its own flow. O(running writes).
  void defer_response(const rpc::CallContext& context);

  // Call once per heartbeat interval: drops the requests that can no longer be served.
  void tick();
  // The store has finished a commit.
  void on_committed() { large_bytes_since_commit_ = 0; }
  // Refuses what waits, and everything that would have to wait from now on.
  void stop();
  void refresh_metrics();

  const std::shared_ptr<rpc::MemoryBudget>& budget() const { return budget_; }
  size_t queued(Lane lane) const { return lanes_[static_cast<size_t>(lane)].queue.size(); }
  size_t running(Lane lane) const { return lanes_[static_cast<size_t>(lane)].running.requests; }

 private:
  class AttachedCall;
  struct Load {
    size_t requests = 0, bytes = 0;
  };
  struct LaneState {
    Lane lane = Lane::kGet;
    LaneLimits limits{};
    FairQueue queue;
    Load batch, running;
    PipelineEstimate pipeline;
    uint64_t batch_number = 0;
    absl::flat_hash_map<uint64_t, size_t> running_by_flow;
    size_t response_bytes = 0;  // moving average
    base::Duration spent{};     // on starting requests, since the loop last ran other work
    int quiet_polls = 0;        // since a request last finished
    bool may_resume = false;    // a suspended flow may have become able to run
  };

  LaneState& state_of(Lane lane) { return lanes_[static_cast<size_t>(lane)]; }
  bool has_room(const LaneState& state) const;
  bool flow_may_run(const LaneState& state, const Demand& demand) const;
  bool is_uncontended(const Demand& demand);
  Slot take_slot(const Demand& demand, FairQueue::Flow* queued_flow, base::Instant now);
  void release_slot(const Slot::Hold& hold);
  void leave_lane(const Slot::Hold& hold);
  void count_direct_start(Lane lane, base::Instant began);
  void schedule();
  void dispatch(LaneState& state);
  void schedule_poll();
  void poll();
  static void begin_batch(LaneState& state);
  base::Status reason_to_drop(const Job& job, base::Instant now) const;
  void drop_unservable(LaneState& state);
  void refuse(Job& job, base::Status error);

  base::Loop& loop_;
  const base::Clock& clock_;
  Metrics& metrics_;
  const Parts parts_;
  const base::Duration wait_timeout_;
  const size_t store_reserve_bytes_, large_bytes_per_commit_;
  size_t large_bytes_since_commit_ = 0;
  const std::shared_ptr<rpc::MemoryBudget> budget_;
  std::vector<std::unique_ptr<AttachedCall>> idle_calls_;
  std::vector<AttachedCall*> writes_;  // the unfinished calls that were attached in the write lane
  absl::flat_hash_map<uint64_t, size_t> deferred_by_flow_;
  std::array<LaneState, kLanes> lanes_;
  rpc::ResponseQueue response_queue_{loop_, budget_};
  base::Instant swept_at_{};
  bool scheduled_ = false;
  bool polling_ = false;
  bool stopped_ = false;
  net::Lifetime lifetime_;
};

}  // namespace member
