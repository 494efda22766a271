// Lets the server restart itself for a repair, instead of aborting, when fatal() reports damaged data.
#pragma once

namespace base {

// fatal() calls `handler` in the failing thread, after it has logged its reason. If the handler returns, the process aborts.
// A failed VERIFY never calls it.
void set_fatal_handler(void (*handler)());

}  // namespace base
