// Flow control for the requests of one HTTP/2 connection. While its Inflow is not throttled, every frame goes straight to the
// session, every byte is credited as it arrives, and large requests get extra credit as far as Inflow::acquire_credit() allows.
// While it is, the connection finishes requests rather than begins them:
//
//   - Windows are narrow, and uploads get credit one after the other, as far as the Inflow has room for all of their rest.
//     Clients send a frame of each request in turn, so otherwise thousands would grow and none would end.
//   - New calls wait in a backlog, where they take only their bytes on the wire. Keep-alives and window updates overtake them.
//
// Owner: the connection's loop.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "http2/frame_backlog.h"
#include "http2/session.h"
#include "net/timer_queue.h"
#include "rpc/flow/inflow.h"
#include "rpc/memory_budget.h"

namespace rpc {

class GrpcConnection;
class Intake;

// The request of one stream: its memory, and the credit for it. Can be used again after close() and hold(0).
class Upload {
 public:
  Upload() = default;
  virtual ~Upload() = default;
  Upload(const Upload&) = delete;
  Upload& operator=(const Upload&) = delete;

  void begin(Intake& intake, const MemoryAccount& account, http2::StreamId id);
  // Exempts the stream from narrow windows, because keep-alives and watches must go on.
  void keep_window_wide();
  void hold(size_t bytes) { memory_.resize(bytes); }
  size_t held_bytes() const { return memory_.bytes(); }
  // The current message lacks `missing` bytes, and more can come only after `credit` has been returned for those that arrived.
  void expect(size_t missing, size_t credit);
  // The message is whole, or no longer wanted.
  void expect_nothing() {
    if (missing_ > 0) set_missing(0);
  }
  // The request is whole, and what it holds waits for the handler's answer, and then for the stream's end.
  void complete();
  void answered();
  // The stream is gone.
  void close();

 protected:
  // Calls on_admitted() once the connection may take `bytes` at once.
  void await_memory(size_t bytes);
  virtual void on_admitted() {}
  Intake* intake() const { return intake_; }  // null once the stream is gone
  http2::StreamId id() const { return id_; }

 private:
  friend class Intake;
  enum class State : uint8_t { kFree, kQueued, kAdmitted };
  void set_missing(size_t bytes);
  void restore_window();
  void credit_rest();

  Intake* intake_ = nullptr;
  http2::StreamId id_ = 0;
  State state_ = State::kFree;
  uint8_t queue_ = 0;  // which of the intake's, if kQueued
  bool is_wide_ = false, is_restored_ = false, is_complete_ = false;
  Reservation memory_{Use::kRequest};
  size_t missing_ = 0, credit_ = 0;
  size_t size_ = 0;              // what it will hold once nothing is missing; 0 from then on
  size_t extra_credit_ = 0;      // from Inflow::acquire_credit(), until nothing is missing
  size_t unanswered_bytes_ = 0;  // its part of the connection's
};

class Intake {
 public:
  // All four outlive this object.
  Intake(GrpcConnection& connection, Inflow& inflow, const MemoryAccount& account, net::TimerQueue& timers);
  ~Intake() { timers_.disarm(timer_); }
  Intake(const Intake&) = delete;
  Intake& operator=(const Intake&) = delete;

  // The window that streams start with while the connection is not throttled.
  static uint32_t stream_window_for(const MemoryBudget& budget);

  // As Inflow::read_limit().
  size_t read_limit() { return inflow_.read_limit(admitted_bytes_); }
  // Takes what was read. False: the connection is broken.
  bool feed(std::string_view bytes);
  // Goes on with what has waited for memory. False: the connection is broken.
  bool resume() { return regulate(/*covered_bytes=*/0); }
  void close();

  Inflow& inflow() { return inflow_; }
  GrpcConnection& connection() { return connection_; }
  http2::FrameBacklog& backlog() { return backlog_; }

 private:
  friend class Upload;
  using Queue = std::map<http2::StreamId, Upload*>;

  bool regulate(size_t covered_bytes);
  void update();
  void enqueue(Upload& upload);
  void admit(Upload& upload);
  void admit_uploads();
  bool serve_backlog(size_t covered_bytes);
  bool feed_from_backlog(const std::string& frames);
  void fire_timer();

  GrpcConnection& connection_;
  Inflow& inflow_;
  const MemoryAccount& account_;
  net::TimerQueue& timers_;
  const uint32_t wide_window_bytes_, narrow_window_bytes_;
  bool is_narrow_ = false;
  bool is_overdue_ = false;  // the backlog is to advance in any case
  bool is_lacking_ = false;  // in this turn, something has found no memory
  // Medium and large messages take turns, so that neither kind waits behind a flood of the other.
  std::array<Queue, 2> queues_;
  size_t preferred_queue_ = 0;
  // Of the uploads that get credit although the windows are narrow: what is missing, and their whole size.
  size_t admitted_bytes_ = 0, admitted_size_ = 0;
  size_t complete_calls_ = 0;  // whose requests are whole, and whose streams are still open
  http2::FrameBacklog backlog_;
  Reservation backlog_memory_{Use::kRequest};
  net::Timer timer_;  // armed while the backlog is not empty
};

}  // namespace rpc
