#include "member/space/space_limit.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "member/errors.h"
#include "mvcc/request.h"
#include "peer/transport.h"
#include "rpc.pb.h"

namespace member {
namespace {

using base::NodeId;
using base::Status;
using etcdserverpb::AlarmRequest;

constexpr base::Duration kClearRetry = std::chrono::seconds(1);
constexpr uint64_t kHandOverBelowBytes = 16u << 20;
constexpr uint64_t kDiskMarginBytes = 4u << 20;  // writable beyond the refused write before the alarm ends

AlarmRequest no_space_request(NodeId member, AlarmRequest::AlarmAction action) {
  AlarmRequest request;
  request.set_memberid(member.value());
  request.set_action(action);
  request.set_alarm(etcdserverpb::NOSPACE);
  return request;
}

}  // namespace

SpaceLimit::SpaceLimit(Parts parts)
    : parts_(std::move(parts)),
      limit_bytes_(parts_.config.quota_backend_bytes == 0 ? cluster::kQuotaBytesDefault : parts_.config.quota_backend_bytes) {}

bool SpaceLimit::has_room_for(uint64_t bytes) const {
  return is_below_limit(bytes) && (!guards_disk_ || disk_.has_room_for(bytes));
}

bool SpaceLimit::is_below_limit(uint64_t bytes) const {
  return limit_bytes_ < 0 || parts_.disk.store_used_bytes() + bytes < static_cast<uint64_t>(limit_bytes_);
}

// --- raising the alarm ---

void SpaceLimit::refuse(uint64_t cost, std::unique_ptr<Waiter> waiter) {
  if (alarms_.any(AlarmType::kNoSpace) || refused_.size() >= kRefusalsWaitingMax) {
    return waiter->done({errors::no_space(), 0, {}});
  }
  refused_.push_back(std::move(waiter));
  refused_cost_ = std::max(refused_cost_, cost);
  raise_alarm();
}

// Writes that other members proposed count against this member's quota too.
void SpaceLimit::on_applied(wire::Op op, std::string_view body) {
  disk_.on_written(body.size());
  if (!has_room_for(0) && !alarms_.any(AlarmType::kNoSpace) && mvcc::request_cost(op, body) > 0) raise_alarm();
}

// If the proposal is lost, the next write raises the alarm again.
void SpaceLimit::raise_alarm() {
  if (std::exchange(raising_, true)) return;
  may_clear_own_ = true;
  const bool is_disk = !disk_.has_room_for(refused_cost_ + kDiskMarginBytes);
  base::log::warn(is_disk ? "the disk is nearly full; raising alarm" : "message exceeded backend quota; raising alarm",
                  {{"quota-size-bytes", limit_bytes_}, {"backend-size-in-use-bytes", parts_.disk.store_used_bytes()}});
  const AlarmRequest request = no_space_request(membership_.self(), AlarmRequest::ACTIVATE);
  consensus_.propose_message(wire::Op::kAlarm, request, [this](const Status&) {
    raising_ = false;
    for (const std::unique_ptr<Waiter>& waiter : std::exchange(refused_, {})) waiter->done({errors::no_space(), 0, {}});
  });
}

// --- clearing the alarm ---

void SpaceLimit::on_space_freed() { may_clear_own_ = may_clear_own_ || alarms_.any(AlarmType::kNoSpace); }

// A tenth of the quota must be free, or the next writes would bring the alarm back; more if the refused write was larger.
uint64_t SpaceLimit::recovery_bytes() const {
  const auto limit = static_cast<uint64_t>(std::max<int64_t>(limit_bytes_, 0));
  return std::clamp(refused_cost_, limit / 10, limit / 2);
}

bool SpaceLimit::has_recovered() const {
  return is_below_limit(recovery_bytes()) && disk_.has_room_for(refused_cost_ + kDiskMarginBytes);
}

bool SpaceLimit::others_form_quorum() const {
  if (environment_.peers == nullptr) return false;
  const auto is_other_voter = [this](const auto& member) {
    return member.first != membership_.self() && !member.second.is_learner && environment_.peers->is_linked(member.first);
  };
  return static_cast<size_t>(std::ranges::count_if(membership_.members(), is_other_voter)) > membership_.voter_count() / 2;
}

bool SpaceLimit::should_leave_writes_to_others() const {
  return !disk_.has_room_for(kHandOverBelowBytes) && others_form_quorum();
}

void SpaceLimit::tick(base::Instant now) {
  disk_.tick(now);
  // If no member takes over from a leader whose disk is nearly full, the other disks are probably as full.
  guards_disk_ = !others_form_quorum() || (should_leave_writes_to_others() && parts_.lacks_successor());
  const bool raised = alarms_.any(AlarmType::kNoSpace);
  // Reset only when an alarm has ended: a proposal that timed out may still raise one.
  if (std::exchange(was_raised_, raised) && !raised && !raising_) {
    may_clear_own_ = false;
    refused_cost_ = 0;
  }
  if (!raised || !has_recovered()) {
    may_clear_own_ = may_clear_own_ || raised;  // The store is full, so whatever frees space ends the alarm's cause.
    recovered_since_ = base::Instant::max();
    return;
  }
  recovered_since_ = std::min(recovered_since_, now);
  if (attempts_running_ > 0 || now < next_attempt_) return;
  next_attempt_ = now + kClearRetry;
  for (const Alarm& alarm : alarms_.list(AlarmType::kNoSpace)) try_to_clear(alarm.member, now - recovered_since_);
}

void SpaceLimit::try_to_clear(NodeId member, base::Duration recovered_for) {
  const bool is_own = member == membership_.self();
  if (member == base::kNoNode || recovered_for < (is_own || consensus_.is_leader() ? kClearDelay : kFollowerClearDelay)) return;
  if (membership_.is_removed(member)) return clear(member);
  const cluster::Member* other = is_own ? nullptr : membership_.find(member);
  if (other == nullptr) {
    if (may_clear_own_) clear(member);
    return;
  }
  // A member that responds decides for itself: its quota may be smaller, or its store larger.
  if (environment_.members == nullptr) return;
  ++attempts_running_;
  parts_.survey.ask(*other, kProbeTimeout, [this, member](const VersionAnswer& answer) {
    --attempts_running_;
    if (answer.http_status == 0 && has_recovered()) clear(member);
  });
}

void SpaceLimit::clear(NodeId member) {
  if (consensus_.leader() == base::kNoNode || !alarms_.all().contains({member, AlarmType::kNoSpace})) return;
  base::log::info("enough space is free; clearing the NOSPACE alarm",
                  {{"from", base::hex(member.value())},
                   {"quota-size-bytes", limit_bytes_},
                   {"backend-size-in-use-bytes", parts_.disk.store_used_bytes()},
                   base::log::shown()});
  ++attempts_running_;
  consensus_.propose_message(wire::Op::kAlarm, no_space_request(member, AlarmRequest::DEACTIVATE),
                             [this](const Status&) { --attempts_running_; });
}

}  // namespace member
