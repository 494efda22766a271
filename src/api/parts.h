// The components that the services use.
#pragma once

#include "cluster/config.h"
#include "cluster/membership.h"
#include "member/access/access.h"
#include "member/admission/admission.h"
#include "member/alarms.h"
#include "member/components.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/leases.h"
#include "member/maintenance/defragmenter.h"
#include "member/maintenance/maintainer.h"
#include "member/observe/health.h"
#include "member/operations/fitness_check.h"
#include "member/quota/quota_table.h"
#include "member/read_pool.h"
#include "member/read_queue.h"
#include "member/read_slots.h"
#include "member/replication/reconfiguration.h"
#include "member/turns.h"
#include "member/versions/release_monitor.h"
#include "member/versions/version_monitor.h"
#include "member/watch/leader_guard.h"
#include "member/watch/watch_session.h"
#include "member/watch/watchers.h"
#include "mvcc/store.h"

namespace api {

using member::Components;

// KV, and every response that is made in chunks.
struct KvParts {
  const cluster::Config& config;
  const member::Environment& environment;
  member::Consensus& consensus;
  const cluster::Membership& membership;
  mvcc::Store& store;
  member::Access& access;
  member::Admission& admission;
  member::Turns& turns;
  member::ReadSlots& read_slots;
  member::ReadPool& read_pool;
  member::Maintainer& maintainer;
};

struct ElectionParts : Components {
  KvParts kv;
};

using WatchParts = member::WatchSession::Parts;

}  // namespace api
