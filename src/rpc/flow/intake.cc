#include "rpc/flow/intake.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "rpc/grpc_connection.h"

namespace rpc {
namespace {

constexpr size_t kMediumMessageBytesMax = 64 << 10;
// Calls take far more memory than their frames, so few begin between two looks at the memory.
constexpr size_t kBacklogStepBytes = 512;
constexpr size_t kBacklogBytesPerTurn = 64 << 10;
constexpr base::Duration kBacklogOverdueTime = std::chrono::milliseconds(100);
// The session returns credit only for what it has seen, and urgent streams need some too.
constexpr uint32_t kWindowWithBacklogBytes = 1u << 30;

// Small enough that the first windows of all the streams that a connection may open fill only a quarter of the budget.
uint32_t narrow_window_for(const MemoryBudget& budget) {
  constexpr size_t kWindowBytesMin = 512, kWindowBytesMax = 16 * 1024;
  const size_t bytes = budget.limit_bytes() / 4 / http2::kStreamsPerConnectionMax;
  return static_cast<uint32_t>(std::clamp(bytes, kWindowBytesMin, kWindowBytesMax));
}

}  // namespace

// --- Upload ---

void Upload::begin(Intake& intake, const MemoryAccount& account, http2::StreamId id) {
  intake_ = &intake;
  id_ = id;
  is_wide_ = is_restored_ = false;
  memory_.bind(account);
}

void Upload::keep_window_wide() {
  is_wide_ = true;
  if (intake_->is_narrow_) restore_window();
}

// The difference lasts, so it also makes up for any later narrowing.
void Upload::restore_window() {
  if (std::exchange(is_restored_, true)) return;
  intake_->connection_.session().widen_window(id_, intake_->wide_window_bytes_ - intake_->narrow_window_bytes_);
}

void Upload::set_missing(size_t bytes) {
  const size_t change = bytes - std::exchange(missing_, bytes);  // modulo 2^64
  intake_->inflow_.expected_bytes += change;
  const size_t size_before = std::exchange(size_, bytes > 0 ? memory_.bytes() + bytes : 0);
  if (state_ == State::kAdmitted) {
    intake_->admitted_bytes_ += change;
    intake_->admitted_size_ += size_ - size_before;
  }
  if (bytes > 0) return;
  intake_->inflow_.release_credit(std::exchange(extra_credit_, 0));
  if (state_ == State::kQueued) intake_->queues_[queue_].erase(id_);
  state_ = State::kFree;
  if (credit_ > 0) intake_->connection_.session().consumed(id_, std::exchange(credit_, 0));
}

void Upload::expect(size_t missing, size_t credit) {
  set_missing(missing);
  credit_ += credit;
  if (state_ == State::kFree && intake_->is_narrow_) intake_->enqueue(*this);
  if (state_ != State::kQueued) intake_->connection_.session().consumed(id_, std::exchange(credit_, 0));
  if (!intake_->is_narrow_ && !is_wide_ && extra_credit_ == 0) credit_rest();
}

// Otherwise a large request would take a round trip for each window. Credit cannot be taken back, so a connection gets this for
// one request at a time, and only far from its limit. A stream would keep the wider window for its later messages.
void Upload::credit_rest() {
  constexpr size_t kArrivedBytesMin = 16 << 10;
  Inflow& inflow = intake_->inflow_;
  if (memory_.bytes() < kArrivedBytesMin || size_ <= intake_->wide_window_bytes_) return;
  if (inflow.expected_bytes > missing_ || !inflow.acquire_credit(missing_)) return;
  extra_credit_ = missing_;
  intake_->connection_.session().widen_window(id_, static_cast<uint32_t>(missing_));
}

void Upload::await_memory(size_t bytes) {
  set_missing(0);
  set_missing(bytes);
  intake_->inflow_.throttle();
  intake_->enqueue(*this);
}

void Upload::complete() {
  is_complete_ = true;
  ++intake_->complete_calls_;
  unanswered_bytes_ = memory_.bytes();
  intake_->inflow_.unanswered_bytes += unanswered_bytes_;
}

void Upload::answered() {
  if (unanswered_bytes_ == 0) return;
  intake_->inflow_.unanswered_bytes -= std::exchange(unanswered_bytes_, 0);
  intake_->inflow_.note_freed();
}

void Upload::close() {
  credit_ = 0;
  expect_nothing();
  answered();
  if (std::exchange(is_complete_, false)) --intake_->complete_calls_;
  intake_ = nullptr;
}

// --- Intake ---

Intake::Intake(GrpcConnection& connection, Inflow& inflow, const MemoryAccount& account, net::TimerQueue& timers)
    : connection_(connection),
      inflow_(inflow),
      account_(account),
      timers_(timers),
      wide_window_bytes_(stream_window_for(account.budget())),
      narrow_window_bytes_(narrow_window_for(account.budget())),
      timer_([](void* self) { static_cast<Intake*>(self)->fire_timer(); }, this) {
  backlog_memory_.bind(account);
}

// A client may fill the window of each stream that it opens, so a small budget needs small windows.
uint32_t Intake::stream_window_for(const MemoryBudget& budget) {
  constexpr size_t kWindowBytesMin = 64 * 1024, kWindowsPerBudget = 4096;
  return static_cast<uint32_t>(
      std::clamp<size_t>(budget.limit_bytes() / kWindowsPerBudget, kWindowBytesMin, http2::kStreamWindowBytes));
}

void Intake::close() {
  timers_.disarm(timer_);
  backlog_memory_.resize(0);
  inflow_.detach();
}

bool Intake::feed(std::string_view bytes) {
  if (backlog_.empty() && inflow_.is_unrestricted()) {
    backlog_.pass(bytes);
    return connection_.feed_session(bytes) && resume();
  }
  backlog_.add(bytes);
  backlog_memory_.resize(backlog_.size());
  // What was just read has its room. The rest of a request must not wait for a second loan.
  return regulate(account_.bytes(Use::kRequest) + kGuaranteedBytes / 2);
}

// The backlog is served without asking while the connection holds less than `covered_bytes`.
bool Intake::regulate(size_t covered_bytes) {
  is_lacking_ = false;
  if (!backlog_.empty()) {
    if (covered_bytes == 0) admit_uploads();  // New calls must not take all that is freed.
    if (!serve_backlog(covered_bytes)) return false;
  }
  admit_uploads();
  inflow_.end_turn(admitted_bytes_, is_lacking_);
  return true;
}

// Windows widen only with an empty backlog, because data must not overtake the client's acknowledgement of that.
void Intake::update() {
  inflow_.update();
  const bool is_narrow = inflow_.is_throttled() || (is_narrow_ && !backlog_.empty());
  if (is_narrow) inflow_.floor_bytes = kGuaranteedBytes + connection_.calls().size() * narrow_window_bytes_;
  if (std::exchange(is_narrow_, is_narrow) == is_narrow) return;
  connection_.session().set_stream_windows(is_narrow ? narrow_window_bytes_ : wide_window_bytes_);
  connection_.mark_dirty();
  for (Call* call : connection_.calls()) {
    Upload& upload = call->input();
    if (is_narrow && upload.is_wide_) upload.restore_window();
    if (upload.state_ == Upload::State::kAdmitted) upload.state_ = Upload::State::kFree;
    if (is_narrow && upload.missing_ > 0 && upload.state_ == Upload::State::kFree) enqueue(upload);
  }
  admitted_bytes_ = admitted_size_ = 0;
}

void Intake::enqueue(Upload& upload) {
  upload.state_ = Upload::State::kQueued;
  upload.queue_ = upload.size_ <= kMediumMessageBytesMax ? 0 : 1;
  queues_[upload.queue_].emplace(upload.id_, &upload);
  inflow_.resume_soon();
}

void Intake::admit(Upload& upload) {
  queues_[upload.queue_].erase(upload.id_);
  preferred_queue_ = 1 - upload.queue_;
  upload.state_ = is_narrow_ ? Upload::State::kAdmitted : Upload::State::kFree;
  if (is_narrow_) {
    admitted_bytes_ += upload.missing_;
    admitted_size_ += upload.size_;
    upload.restore_window();
  }
  connection_.session().consumed(upload.id_, std::exchange(upload.credit_, 0));
  connection_.mark_dirty();
  upload.on_admitted();
}

void Intake::admit_uploads() {
  update();
  while (!queues_[0].empty() || !queues_[1].empty()) {
    if (is_narrow_ && inflow_.unanswered_bytes + admitted_size_ >= inflow_.pipeline_bytes()) return;
    Upload* next = nullptr;
    for (const size_t queue : {preferred_queue_, 1 - preferred_queue_}) {
      if (next != nullptr || queues_[queue].empty()) continue;
      Upload* first = queues_[queue].begin()->second;
      if (!is_narrow_ || inflow_.acquire(admitted_bytes_ + first->missing_)) next = first;
    }
    if (next == nullptr) {
      is_lacking_ = true;
      return;
    }
    admit(*next);
    update();
  }
}

// Waiting here saves only what a call takes besides its request, so it is the number of calls that holds back new ones. Those
// that have been answered count until the client has read them.
bool Intake::serve_backlog(size_t covered_bytes) {
  const bool is_overdue = std::exchange(is_overdue_, false);
  for (size_t served = 0; !backlog_.empty();) {
    const bool is_full = inflow_.is_throttled() && complete_calls_ * kCallBytes >= inflow_.pipeline_bytes();
    if (is_full && !(is_overdue && served == 0)) break;
    if (account_.bytes(Use::kRequest) >= covered_bytes) {
      update();
      if (served >= kBacklogBytesPerTurn) {
        inflow_.resume_soon();  // after the loop's other connections
        break;
      }
      if (!inflow_.acquire_some()) {
        is_lacking_ = is_lacking_ || !is_full;
        break;
      }
    }
    const std::string frames = backlog_.take(kBacklogStepBytes);
    served += frames.size();
    if (!feed_from_backlog(frames)) return false;
  }
  if (!feed_from_backlog(backlog_.take_urgent())) return false;
  if (backlog_.empty()) {
    timers_.disarm(timer_);
  } else if (!timer_.armed()) {
    connection_.session().set_connection_window(kWindowWithBacklogBytes);
    connection_.mark_dirty();
    timers_.arm(timer_, timers_.clock().now() + kBacklogOverdueTime);
  }
  return true;
}

bool Intake::feed_from_backlog(const std::string& frames) {
  if (frames.empty()) return true;
  backlog_memory_.resize(backlog_.size());
  const bool is_intact = connection_.feed_session(frames);
  connection_.mark_dirty();
  return is_intact;
}

// Even a full connection advances a little, because the calls that it waits for may need a frame from the backlog.
void Intake::fire_timer() {
  backlog_.search_again();
  timers_.arm(timer_, timers_.clock().now() + kBacklogOverdueTime);
  is_overdue_ = true;
  connection_.resume_input();
}

}  // namespace rpc
