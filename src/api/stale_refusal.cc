#include "api/stale_refusal.h"

#include <algorithm>
#include <array>

#include "api/consensus_wait.h"
#include "auth/errors.h"
#include "member/errors.h"

namespace api {

bool is_auth_refusal(const base::Status& status) {
  return status.code() == base::Code::kUnauthenticated || status.code() == base::Code::kPermissionDenied ||
         status == auth::errors::user_empty() || status == auth::errors::old_revision() ||
         status == auth::errors::row_too_long();
}

bool may_be_stale(const base::Status& status) {
  namespace errors = member::errors;
  static const std::array kOfMembers = {
      errors::no_leader(), errors::learner_unsupported(), errors::not_enough_started_members(),
      errors::unhealthy(), errors::member_not_found(),    errors::bad_leader_transferee()};
  return !status.ok() && (is_auth_refusal(status) || std::ranges::find(kOfMembers, status) != kOfMembers.end());
}

asio::awaitable<base::Status> catch_up(member::Consensus& consensus) {
  return await_barrier(consensus, &member::Consensus::catch_up);
}

asio::awaitable<base::Status> confirm(member::Consensus& consensus, std::function<base::Status()> check) {
  base::Status status = check();
  if (!may_be_stale(status)) co_return status;
  status = co_await catch_up(consensus);
  co_return status.ok() ? check() : status;
}

}  // namespace api
