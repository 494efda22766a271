// The member that an argument of `member remove`, `update`, `promote` or `move-leader` names.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "modes/ctl/session.h"

namespace ctl {

// Runs `act` with the ID of the member that `text` names, and returns its result.
//
// A hexadecimal number is an ID, as in Go's etcdctl, and is passed on without a lookup. It counts as a name only after the
// server has refused it with `unknown_id`, and only if a member has that name. Other text is looked up as a name or peer URL,
// and gives `not_an_id` if no member has it. A name that several members have is an error.
Exit with_member_id(const std::string& text, const Exit& not_an_id, const base::Status& unknown_id, const Setup& setup,
                    cli::Terminal& terminal, const std::function<Exit(uint64_t id)>& act);

}  // namespace ctl
