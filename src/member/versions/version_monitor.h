// The cluster version, which is the lowest version of any member, and the storage version that follows it. The leader
// determines and proposes it after its first entry is applied, and then every --raft-write-timeout less a second. It rises
// automatically unless a member runs with --hold-cluster-version, and falls by one minor version during a downgrade:
//
//   enable 3.6 -> the leader proposes 3.6 -> members are replaced by 3.6, one after the other -> the leader ends the job
//
// Owner: core loop. Source: wire-and-disk 2.6; etcd server/etcdserver/version/{monitor,version}.go.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/loop.h"
#include "base/status.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "discovery/bootstrap.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/versions/peer_survey.h"

namespace member {

inline constexpr base::Duration kVersionCheckMargin = std::chrono::seconds(1);  // sooner than members' writes time out
// While the cluster has our version and no downgrade runs, no answer can change that, so the survey's facts may be this old.
inline constexpr base::Duration kSettledVersionAgeMax = std::chrono::minutes(1);

// The cluster version to propose, if any, for these server versions (nullopt: the member did not respond). `downgrade`: the
// target of a running downgrade, one minor version below the cluster and its lowest member. `is_held`: a version from
// 3.5 on does not rise; there is no way back to an older one.
std::optional<discovery::MinorVersion> decide_cluster_version(
    std::optional<discovery::MinorVersion> current,
    const std::map<base::NodeId, std::optional<discovery::MinorVersion>>& servers,
    std::optional<discovery::MinorVersion> downgrade = std::nullopt, bool is_held = false);

// All members are servers of this version.
bool all_run_version(discovery::MinorVersion version,
                     const std::map<base::NodeId, std::optional<discovery::MinorVersion>>& servers);

class VersionMonitor {
 public:
  // All arguments outlive this.
  VersionMonitor(const cluster::Config& config, const Environment& environment, storage::Backend& backend,
                 cluster::Membership& membership, Consensus& consensus, PeerSurvey& survey)
      : config_(config),
        environment_(environment),
        backend_(backend),
        membership_(membership),
        consensus_(consensus),
        survey_(survey) {}

  // Reads the storage version, at a start and after a snapshot. REQUIRES: the membership is recovered.
  base::Status recover();
  const std::string& storage_version() const { return storage_version_; }  // empty: none is recorded
  // Applies a cluster version from the log. False: it is malformed and was ignored. One above our own stops the process.
  bool adopt(const std::string& version);

  void start();
  void stop();
  // Polls the members' versions now, if we lead and no poll is running.
  void check();

  // Downgrade requests, which any member accepts. `target`: "3.6" or "3.6.1". The result is the current cluster version
  // ("3.7"), or one of etcd's errors.
  using DowngradeDone = std::move_only_function<void(base::Result<std::string>)>;
  void validate_downgrade(std::string_view target, DowngradeDone done);
  void enable_downgrade(std::string_view target, DowngradeDone done);
  void cancel_downgrade(DowngradeDone done);

 private:
  bool waits_for_founders() const;
  void decide(const std::vector<cluster::Member>& members, const std::vector<VersionAnswer>& answers);
  void propose(discovery::MinorVersion version);
  void schedule_check();
  void schedule_downgrade_check();
  void end_downgrade(discovery::MinorVersion target);
  // An empty `target` ends the downgrade.
  void set_downgrade(const std::string& target, DowngradeDone done);
  // Runs `next` with the cluster version and `done` after a read barrier; on failure, `done` gets the error.
  void read_cluster_version(DowngradeDone done, std::function<void(discovery::MinorVersion current, DowngradeDone)> next);

  const cluster::Config& config_;
  const Environment& environment_;
  storage::Backend& backend_;
  cluster::Membership& membership_;
  Consensus& consensus_;
  PeerSurvey& survey_;
  std::string storage_version_;
  base::TimerId timer_ = base::kNoTimer, downgrade_timer_ = base::kNoTimer;
  base::TimerId founders_timer_ = base::kNoTimer;
  std::optional<base::Instant> first_check_;
  bool polling_ = false;
  bool proposing_ = false;
  bool stopped_ = false;
};

}  // namespace member
