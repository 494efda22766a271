// What operators read about Raft, in etcd's formats: the lines of the logger "raft", and `raft.status` of /debug/vars.
#pragma once

#include <string>

#include "raft/raft.h"

namespace member {

// Stops the process after an event that says that this member's log is lost or belongs to another history.
void log_raft_event(base::NodeId self, const raft::Event& event);
void log_leader_change(const raft::Raft& raft, base::NodeId before);
std::string raft_status_json(const raft::Raft& raft);

}  // namespace member
