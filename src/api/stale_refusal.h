// A member may lag behind a change that another member has acknowledged: a granted permission, `auth disable`, a promotion, a
// new leader. A refusal that such a change could lift reaches the client only after the member has caught up and decided again.
// Without a quorum the local state decides. Owner: core loop.
//
// Invariant: every status for which may_be_stale() holds means that the request had no effect, so it may run again.
#pragma once

#include <asio.hpp>
#include <functional>

#include "base/status.h"
#include "member/consensus.h"

namespace api {

// Whether the status depends on users, roles or tokens.
bool is_auth_refusal(const base::Status& status);
// Whether it depends on those, on the members or on the leader. RequestPath confirms the refusals of quotas and alarms.
bool may_be_stale(const base::Status& status);

// Consensus::catch_up() for a coroutine.
asio::awaitable<base::Status> catch_up(member::Consensus& consensus);
// The result of `check`. After a refusal that may be stale, the member catches up and runs it again.
asio::awaitable<base::Status> confirm(member::Consensus& consensus, std::function<base::Status()> check);

}  // namespace api
