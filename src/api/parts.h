// The components that each service uses. lifecycle/wiring.cc fills these in.
#pragma once

#include "cluster/config.h"
#include "cluster/membership.h"
#include "member/access/access.h"
#include "member/admission/admission.h"
#include "member/alarms.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/leases.h"
#include "member/maintenance/defragmenter.h"
#include "member/maintenance/maintainer.h"
#include "member/maintenance/release_monitor.h"
#include "member/maintenance/version_monitor.h"
#include "member/observe/health.h"
#include "member/observe/report_parts.h"
#include "member/operations/fitness_check.h"
#include "member/quota/quota_table.h"
#include "member/read_pool.h"
#include "member/read_queue.h"
#include "member/read_slots.h"
#include "member/replication/reconfiguration.h"
#include "member/turns.h"
#include "member/watch/leader_guard.h"
#include "member/watch/watch_session.h"
#include "member/watch/watchers.h"
#include "mvcc/store.h"

namespace api {

// The checks and the queue that every call passes.
struct EntryParts {
  const cluster::Config& config;
  const member::Environment& environment;
  member::Consensus& consensus;
  const cluster::Membership& membership;
  const member::Alarms& alarms;
  mvcc::Store& store;
  member::Access& access;
  member::LeaderGuard& leader_guard;
  member::Admission& admission;
  member::Health& health;
};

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

struct LeaseParts {
  const member::Environment& environment;
  member::Consensus& consensus;
  const mvcc::Store& store;
  member::Access& access;
  member::Leases& leases;
  member::ReadSlots& read_slots;
};

// Lock, and the wait queue of an election.
struct QueueParts {
  const member::Environment& environment;
  member::Consensus& consensus;
  const mvcc::Store& store;
  member::Access& access;
  member::Leases& leases;
  member::Watchers& watchers;
};

struct ElectionParts {
  member::Consensus& consensus;
  mvcc::Store& store;
  member::Access& access;
  member::Watchers& watchers;
  KvParts kv;
  QueueParts queue;
};

struct AuthParts {
  member::Consensus& consensus;
  member::Access& access;
  member::ReleaseMonitor& releases;
};

struct ClusterParts {
  const member::Environment& environment;
  member::Consensus& consensus;
  const cluster::Membership& membership;
  member::Access& access;
  member::Reconfiguration& reconfiguration;
  member::FitnessCheck& fitness;
};

struct MaintenanceParts {
  const cluster::Config& config;
  member::Consensus& consensus;
  const mvcc::Store& store;
  member::Access& access;
  member::Reconfiguration& reconfiguration;
  member::Maintainer& maintainer;
  member::Defragmenter& defragmenter;
  member::VersionMonitor& versions;
  member::Health& health;
  member::ReportParts reports;
};

struct SnapshotParts {
  const member::Environment& environment;
  member::Consensus& consensus;
  member::Admission& admission;
  member::Maintainer& maintainer;
  const member::VersionMonitor& versions;
};

struct BrowseParts {
  const cluster::Config& config;
  const member::Environment& environment;
  member::Consensus& consensus;
  const mvcc::Store& store;
  member::Access& access;
  member::ReadSlots& read_slots;
  const member::QuotaTable& prefix_quotas;
  member::ReportParts reports;
};

struct QuotaParts {
  member::Consensus& consensus;
  const mvcc::Store& store;
  const member::Access& access;
  member::QuotaTable& prefix_quotas;
};

struct HealthParts {
  member::Health& health;
};

using WatchParts = member::WatchSession::Parts;

}  // namespace api
