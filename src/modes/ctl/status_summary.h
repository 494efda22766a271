// `endpoint status` and `member list` for a person: one short row per member, below a header.
#pragma once

#include "cli/table.h"
#include "modes/ctl/session.h"

namespace ctl {

// Aligns all columns but the last. REQUIRES: at least one row, and all of the same length.
void print_columns(const std::vector<cli::Row>& rows, std::ostream& out);
void print_member_summary(const etcdserverpb::MemberListResponse& list, Terminal& terminal);
// `cluster`: of all members instead of the given endpoints. Fails if one gives no status; the others are printed nevertheless.
Exit print_status_summary(Setup setup, bool cluster, Terminal& terminal);

}  // namespace ctl
