// `endpoint status` and `member list` for a person: one short row per member, below a header.
#pragma once

#include "modes/ctl/session.h"

namespace ctl {

void print_member_summary(const etcdserverpb::MemberListResponse& list, Terminal& terminal);
// `cluster`: of all members instead of the given endpoints. Fails if one gives no status; the others are printed nevertheless.
Exit print_status_summary(Setup setup, bool cluster, Terminal& terminal);

}  // namespace ctl
