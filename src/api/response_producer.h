// Makes a response from the store chunk by chunk, when the transport asks for one. Every response with keys that is not made in
// one piece comes from here, whatever the call and the protocol. Owner: core loop.
//
// Invariant: a client that does not read delays no other request and never gets an error for it. Between two chunks the
// producer keeps only what the budget has room for, and gives up its slot for a sorted response when that is wanted.
// What it has dropped is read or sorted again when the client goes on.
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

  ResponseProducer(const KvParts& parts, member::ClientKey client, std::shared_ptr<mvcc::ResponseReader> reader);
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
  void trim();

  const KvParts& parts_;
  base::Loop& loop_;
  const member::ClientKey client_;
  const std::shared_ptr<mvcc::ResponseReader> reader_;
  rpc::Reservation cache_;
  member::SlotPool::Slot sorted_slot_;
  base::Instant sorted_at_{}, idle_since_{};
  base::TimerId trim_timer_ = base::kNoTimer;
  std::string buffer_;                        // read, but not yet delivered
  std::optional<std::string> repeated_head_;  // set until the message begins again
  uint64_t undelivered_bytes_ = 0;
  bool has_more_ = false;  // the reader has
  bool is_busy_ = false;
};

}  // namespace api
