// A member may lag behind a change that another member has acknowledged and that would lift a refusal. Such a refusal is not
// answered: the member catches up and decides again, and that decision is final. Owner: core loop.
#pragma once

#include <utility>

#include "member/consensus.h"

namespace member {

// Holds the refused `request` until this member has caught up, and passes it to `decide`, or to `fail` with the reason why the
// member could not catch up. Either may run before this returns. A member that is closed abruptly destroys the request instead.
template <class Request, class Decide, class Fail>
void decide_again(Consensus& consensus, Request request, Decide decide, Fail fail) {
  consensus.catch_up([held = std::move(request), decide = std::move(decide), fail](const base::Status& status) mutable {
    status.ok() ? decide(std::move(held)) : fail(held, status);
  });
}

}  // namespace member
