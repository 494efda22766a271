// The one table of which failures may be followed by another attempt. Pure.
// Invariant: a write is repeated only after a refusal that proves it was not applied.
#pragma once

#include "base/status.h"

namespace client {

// What failed. The two kinds of watch stream differ in whether they wait for a leader.
enum class Operation { kRead, kWrite, kLogin, kWatch, kWatchAwaitingLeader };
enum class Recovery { kEnd, kRepeat, kLogInAndRepeat };

// What the client could do differently in another attempt. Watch streams do not depend on it.
struct Alternatives {
  bool new_token = false;
  bool other_endpoint = false;
};

Recovery recovery_after(Operation operation, const base::Status& failure, Alternatives alternatives = {});

// Whether the server refused a request because its token is missing, invalid or outdated.
bool is_token_refusal(const base::Status& failure);
// Whether a request was refused for its size, or for the number of its operations.
bool exceeds_request_limits(const base::Status& failure);

}  // namespace client
