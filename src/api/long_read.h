// Admission of reads that take several loop turns: which client a read counts for, and the slots (member/read_slots.h) that it
// holds meanwhile. Owner: core loop.
#pragma once

#include <asio.hpp>
#include <functional>

#include "base/status.h"
#include "member/access/access.h"
#include "member/node.h"
#include "member/read_slots.h"
#include "mvcc/range_reader.h"

namespace api {

// The user, or else the name in the certificate, or else the connection.
member::ClientKey client_of(const member::Caller& caller);

// The slots of one read. Those that it does not need are null.
struct ReadPermit {
  member::SlotPool::Slot response, sorted_response, sort;

  explicit operator bool() const { return response != nullptr; }
};

// Empty: the read must wait.
ReadPermit try_admit_read(member::Node& node, member::ClientKey client, mvcc::SortSize sort);
// `admitted` runs once, in a later turn. Its permit is empty if `still_needed` has returned false.
void admit_read(member::Node& node, member::ClientKey client, mvcc::SortSize sort, const std::function<bool()>& still_needed,
                const std::function<void(ReadPermit)>& admitted);
asio::awaitable<ReadPermit> await_read_permit(member::Node& node, member::ClientKey client, mvcc::SortSize sort,
                                              std::function<bool()> still_needed);

// The error of a long read that was ended early, by a shutdown, a received snapshot or its client.
base::Status read_aborted_error(const member::Node& node);

}  // namespace api
