// Connects the backup to a real member. This is the only part of live/ that knows member::Node. Owner: core loop.
#pragma once

#include <memory>

#include "backup/live/scheduler.h"

namespace member {
class Node;
}

namespace backup {

// `node` outlives the result.
std::unique_ptr<BackupScheduler> make_scheduler(member::Node& node, BackupScheduler::Workers workers);

}  // namespace backup
