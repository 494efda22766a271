// The driver of reads that take several loop turns: which client a read counts for, the slots (member/read_slots.h) that it
// holds meanwhile, and its fiber. Owner: core loop.
#pragma once

#include <functional>

#include "base/status.h"
#include "member/access/access.h"
#include "member/consensus.h"
#include "member/read_slots.h"
#include "mvcc/request.h"
#include "rpc/memory_budget.h"

namespace api {

struct KvParts;

member::ClientKey client_of(const member::Caller& caller);

// How much of the response to a call may be built in one piece.
inline mvcc::Answer answer_mode(const rpc::CallContext& context) {
  const bool has_room = context.connection == nullptr || context.connection->has_response_room();
  return has_room ? mvcc::Answer::kDeferrable : mvcc::Answer::kDeferred;
}

// The slots of one read. Those that it does not need are null.
struct ReadPermit {
  member::SlotPool::Slot read, sorted_response, sort;

  explicit operator bool() const { return read != nullptr; }
};

// Empty: the read must wait.
ReadPermit try_admit_read(member::ReadSlots& slots, member::ClientKey client, mvcc::SortSize sort);
// `admitted` runs once, in a later turn. Its permit is empty if `still_needed` has returned false.
void admit_read(member::ReadSlots& slots, member::ClientKey client, mvcc::SortSize sort,
                const std::function<bool()>& still_needed, const std::function<void(ReadPermit)>& admitted);

struct LongRead {
  member::ClientKey client;
  mvcc::SortSize sort;
  std::function<bool()> still_needed;
  std::function<base::Status()> work;  // runs on a fiber
  // Runs once, in a later turn, with the result of `work`, or with read_aborted_error() if the read was ended early.
  std::function<void(base::Status, ReadPermit)> done;
};
// Waits for the read's slots, unless `permit` has them, and runs it in slices between other requests.
void run_long_read(const KvParts& parts, LongRead read, ReadPermit permit = {});

// The error of a long read that was ended early, by a shutdown, a received snapshot or its client.
base::Status read_aborted_error(const member::Consensus& consensus);

}  // namespace api
