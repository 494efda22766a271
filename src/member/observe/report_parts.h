// The components that the reports of state_report.h describe.
#pragma once

#include <cstdint>
#include <functional>

namespace cluster {
struct Config;
class Membership;
}  // namespace cluster

namespace mvcc {
class Store;
}

namespace member {

class Access;
class Alarms;
class Consensus;
class DivergenceMonitor;
class LineageKeeper;
struct Environment;
class FitnessCheck;
class Maintainer;
class PeerSurvey;
class Quota;
class QuotaTable;
class RaftDriver;
class ReleaseMonitor;
class SelfRepair;
class VersionMonitor;

struct ReportParts {
  const cluster::Config& config;
  const Environment& environment;
  const Consensus& consensus;
  const cluster::Membership& membership;
  PeerSurvey& survey;
  const Alarms& alarms;
  const mvcc::Store& store;
  Access& access;
  const RaftDriver& driver;
  Maintainer& maintainer;
  const Quota& quota;
  const QuotaTable& prefix_quotas;
  const DivergenceMonitor& divergence;
  const LineageKeeper& lineage;
  const VersionMonitor& versions;
  const ReleaseMonitor& releases;
  const SelfRepair& repair;
  const FitnessCheck& fitness;
  std::function<uint64_t()> db_size_bytes, db_size_in_use_bytes;
};

}  // namespace member
