// The components of a Node, as the services, pages and reports above it use them. A component inside the node, and whatever is
// tested without a node, takes Parts of its own instead. Owner: core loop.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

namespace cluster {
struct Config;
class Membership;
class V2Store;
}  // namespace cluster

namespace mvcc {
class Store;
}

namespace storage {
class Backend;
}

namespace member {

class Access;
class Admission;
class Alarms;
class AppliedChecksums;
class Applier;
class Consensus;
class CorruptionChecker;
class Defragmenter;
class DiskLiveness;
class DivergenceMonitor;
class EngineCommits;
struct Environment;
class FitnessCheck;
class Health;
class LeaderGuard;
class LeaderPlacement;
class Leases;
class LineageKeeper;
class Maintainer;
class PeerSurvey;
class SpaceLimit;
class QuotaTable;
class RaftDriver;
class ReadPool;
struct ReadSlots;
class Reconfiguration;
class ReleaseMonitor;
class SelfRepair;
class Turns;
class VersionMonitor;
class Watchers;

struct Components {
  const cluster::Config& config;
  const Environment& environment;
  Consensus& consensus;
  const cluster::Membership& membership;
  PeerSurvey& survey;
  const Alarms& alarms;
  storage::Backend& backend;
  mvcc::Store& store;
  cluster::V2Store& v2_store;
  Access& access;
  Leases& leases;
  Watchers& watchers;
  LeaderGuard& leader_guard;
  Admission& admission;
  Turns& turns;
  ReadSlots& read_slots;
  ReadPool& read_pool;
  Applier& applier;
  AppliedChecksums& checksums;
  EngineCommits& commits;
  RaftDriver& driver;
  Reconfiguration& reconfiguration;
  Maintainer& maintainer;
  Defragmenter& defragmenter;
  SpaceLimit& quota;
  QuotaTable& prefix_quotas;
  DivergenceMonitor& divergence;
  LineageKeeper& lineage;
  CorruptionChecker& corruption_checker;
  VersionMonitor& versions;
  ReleaseMonitor& releases;
  Health& health;
  SelfRepair& repair;
  DiskLiveness& disk_liveness;
  FitnessCheck& fitness;
  LeaderPlacement& leader_placement;
  std::function<uint64_t()> db_size_bytes, db_size_in_use_bytes;
  std::function<std::string()> metrics_text;
};

// As in etcd, a learner refuses most calls. One with `auto` serves them as a follower does: it is about to promote itself, and
// usually replaces a member that clients list. Many of them would not try another endpoint after this error.
bool refuses_as_learner(const cluster::Config& config, const Consensus& consensus);

}  // namespace member
