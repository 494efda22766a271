// Serves kRepairSnapshotPage on the peer port: this member's store, for a member that repairs its own. It needs no
// leader, because whatever a member has applied is committed. A member whose own data is in doubt refuses. Owner: core loop.
#pragma once

#include <asio.hpp>
#include <functional>
#include <memory>

#include "cluster/membership.h"
#include "datadir/lineage.h"
#include "member/alarms.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/integrity/divergence_monitor.h"
#include "member/integrity/self_repair.h"
#include "member/maintenance/maintainer.h"
#include "member/observe/health.h"
#include "rpc/server.h"

namespace recovery {

struct DonorParts {
  const member::Environment& environment;
  const cluster::Membership& membership;
  const member::Alarms& alarms;
  const member::Health& health;
  const member::SelfRepair& repair;
  member::DivergenceMonitor& divergence;
  const datadir::Lineage& lineage;
  member::Maintainer& maintainer;
  const member::Consensus& consensus;
};

// Runs `serve` if the call comes from a member, and otherwise refuses it.
using AdmitMember = std::function<void(const std::shared_ptr<rpc::HttpCall>& call, std::function<void()> serve)>;

// Returns false, without responding, for any other path. What `parts` refers to must live as long as `loop` runs.
bool donate_snapshot(asio::io_context& loop, const DonorParts& parts, const AdmitMember& admit_member,
                     const std::shared_ptr<rpc::HttpCall>& call);

}  // namespace recovery
