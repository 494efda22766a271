// The member that an argument of `member remove`, `update`, `promote` or `move-leader` names.
#pragma once

#include <cstdint>
#include <string>

#include "ctl/session.h"

namespace ctl {

// Looks `text` up in the member list as an ID, or else as a name or peer URL. A name that several members have is an error.
// Text that matches no member is treated as by Go's etcdctl: a hexadecimal number is the ID, and anything else gives
// `not_an_id`.
Exit find_member_id(const std::string& text, const Exit& not_an_id, Connection& connection, cli::Terminal& terminal,
                    uint64_t& id);

}  // namespace ctl
