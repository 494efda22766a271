// What the brief log format shows once a member serves clients: its role, its URLs and a first command. On the member's thread.
#pragma once

#include "lifecycle/embedding/settings.h"
#include "member/components.h"

namespace lifecycle {

void log_ready_notice(const member::Components& parts, const BoundUrls& urls);

}  // namespace lifecycle
