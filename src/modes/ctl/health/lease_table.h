// `lease list` for a person: the time left, the keys and the client of each lease. Only the leader knows the time, and each
// member knows its own clients, so all members are asked.
#pragma once

#include "modes/ctl/session.h"

namespace ctl {

// False: nothing was printed on standard output, because no member gives these details to this user.
bool print_lease_table(const Setup& setup, Terminal& terminal);

}  // namespace ctl
