// Makes a response from the store chunk by chunk, when the transport asks for one. Every response with keys that is not made in
// one piece comes from here, whatever the call and the protocol. Owner: core loop.
//
// Invariant: a client that does not read delays no other request. Between two chunks the producer keeps only what the budget
// has room for, and gives up its slot for a sorted response when that is wanted. What it has dropped is read or sorted again
// when the client goes on. A compacted revision cannot be read again, so a stalled response of one ends.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "api/long_read.h"
#include "api/parts.h"
#include "base/status.h"
#include "mvcc/response_reader.h"
#include "rpc/memory_budget.h"

namespace api {

class ResponseProducer : public std::enable_shared_from_this<ResponseProducer> {
 public:
  // While the client does not ask for a chunk, the reader is trimmed at this interval.
  static constexpr base::Duration kTrimInterval = std::chrono::seconds(1);
  // A client that reads slowly keeps a wanted slot for this long.
  static constexpr base::Duration kSortedSlotTime = std::chrono::seconds(10);
  // A response that is not read for this long has stalled, even if its connection reads others.
  static constexpr base::Duration kUnreadTimeMax = std::chrono::minutes(5);

  // `connection` may be null. The producer should be the only lasting owner of `reader`.
  ResponseProducer(const KvParts& parts, member::ClientKey client, const rpc::MemoryAccount* connection,
                   std::shared_ptr<mvcc::ResponseReader> reader);
  ~ResponseProducer();
  ResponseProducer(const ResponseProducer&) = delete;
  ResponseProducer& operator=(const ResponseProducer&) = delete;

  // Waits for the slots that the reader needs and runs `work`, which measures it, on a fiber. `done` gets its result, or
  // read_aborted_error() once `still_needed` has returned false.
  void measure(std::function<base::Status()> work, std::function<bool()> still_needed, std::function<void(base::Status)> done);
  // For a reader that was measured elsewhere, with these slots.
  void adopt(ReadPermit permit);

  // Begins a message: `head`, then the reader's bytes. Returns its size. REQUIRES: the reader is measured.
  uint64_t begin(std::string head);
  // Makes next() produce that message twice. False: the reader cannot. REQUIRES: after begin(), before next().
  bool repeat();
  // As rpc::Source::next().
  void next(size_t max, rpc::Source::Done done);

 private:
  void produce(size_t max, const rpc::Source::Done& done);
  void become_idle();
  bool reserve_held();
  bool is_being_read(base::Instant now) const;
  void trim();

  const KvParts& parts_;
  base::Loop& loop_;
  const member::ClientKey client_;
  const std::shared_ptr<const rpc::MemoryAccount> connection_;
  std::shared_ptr<mvcc::ResponseReader> reader_;  // null: the response has stalled and ended
  rpc::Reservation cache_;
  member::SlotPool::Slot sorted_slot_;
  base::Instant sorted_at_{}, idle_since_{};
  base::Duration stalled_time_{};  // since the compaction; counted in trim intervals, so that a late loop adds nothing
  base::TimerId trim_timer_ = base::kNoTimer;
  std::string buffer_;                        // read, but not yet delivered
  std::optional<std::string> repeated_head_;  // set until the message begins again
  uint64_t undelivered_bytes_ = 0;
  bool has_more_ = false;  // the reader has
  bool is_busy_ = false;
};

}  // namespace api
