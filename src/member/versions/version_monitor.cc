#include "member/versions/version_monitor.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/member_client.h"
#include "member/errors.h"
#include "member/metrics.h"
#include "membership.pb.h"
#include "storage/keyspace.h"

namespace member {
namespace {

using base::NodeId;
using base::Result;
using base::Status;

constexpr discovery::MinorVersion kUnknownClusterVersion{3, 0};  // of a new cluster in which a member does not answer
// The first election can end before all founders serve, so they get some time before that version is proposed.
constexpr base::Duration kFoundersWait = std::chrono::seconds(2), kFoundersPollInterval = std::chrono::milliseconds(50);
constexpr discovery::MinorVersion kStorageVersionSince{3, 6};
constexpr discovery::MinorVersion kOldestHeldVersion{3, 5};

std::string minor_text(const discovery::MinorVersion& version) {
  return std::to_string(version.major) + "." + std::to_string(version.minor);
}

std::string without_patch(const std::string& version) { return version.substr(0, version.rfind('.')); }

}  // namespace

std::optional<discovery::MinorVersion> decide_cluster_version(
    std::optional<discovery::MinorVersion> current, const std::map<NodeId, std::optional<discovery::MinorVersion>>& servers,
    std::optional<discovery::MinorVersion> downgrade, bool is_held) {
  std::optional<discovery::MinorVersion> lowest;
  for (const auto& [id, version] : servers) {
    if (!version) return current ? std::nullopt : std::optional(kUnknownClusterVersion);
    if (!lowest || *version < *lowest) lowest = version;
  }
  if (!current) return lowest ? lowest : kUnknownClusterVersion;
  if (downgrade) {
    const discovery::MinorVersion above{downgrade->major, downgrade->minor + 1};
    return *current == above && lowest == above ? downgrade : std::nullopt;
  }
  if (is_held && *current >= kOldestHeldVersion) return std::nullopt;
  if (lowest && *current < *lowest && current->major == lowest->major) return lowest;
  return std::nullopt;
}

bool all_run_version(discovery::MinorVersion version, const std::map<NodeId, std::optional<discovery::MinorVersion>>& servers) {
  return std::all_of(servers.begin(), servers.end(), [version](const auto& server) { return server.second == version; });
}

Status VersionMonitor::recover() {
  Result<std::optional<std::string>> row = storage::read_row(backend_, storage::Bucket::kMeta, "storageVersion");
  if (!row.ok()) return row.status();
  storage_version_ = row->value_or("");
  const std::string& version = membership_.cluster_version();
  if (!version.empty()) environment_.metrics.set_cluster_version(without_patch(version));
  return {};
}

bool VersionMonitor::adopt(const std::string& version) {
  const std::optional<discovery::MinorVersion> parsed = discovery::parse_minor_version(version);
  if (!parsed) {
    base::log::warn("ignored a malformed cluster version in the log", {{"version", version}});
    return false;
  }
  if (*parsed > *discovery::parse_minor_version(cluster::kVersion)) {
    base::fatal("invalid downgrade; server version is lower than determined cluster version: " + version);
  }
  const bool first = membership_.cluster_version().empty();
  const std::string minor = without_patch(version);
  std::vector<base::log::Field> fields{{"cluster-id", base::hex(membership_.cluster_id())},
                                       {"local-member-id", base::hex(membership_.self().value())}};
  if (!first) fields.emplace_back("from", without_patch(membership_.cluster_version()));
  fields.emplace_back(first ? "cluster-version" : "to", minor);
  base::log::write_fields(base::log::Level::kInfo, first ? "set initial cluster version" : "updated cluster version", fields);
  membership_.set_cluster_version(version);
  environment_.metrics.set_cluster_version(minor);
  base::log::info("enabled capabilities for version", {{"cluster-version", minor}});
  if (storage_version_ != version && *parsed >= kStorageVersionSince) {
    storage_version_ = version;
    storage::put_row(backend_, storage::Bucket::kMeta, "storageVersion", version);
    base::log::info("updated storage version", {{"new-storage-version", version}});
    if (const std::string& target = membership_.downgrade_target(); !target.empty()) {
      base::log::info("The server is ready to downgrade",
                      {{"target-version", target}, {"server-version", std::string(cluster::kVersion)}});
    }
  }
  return true;
}

void VersionMonitor::start() {
  schedule_check();
  schedule_downgrade_check();
}

void VersionMonitor::stop() {
  stopped_ = true;
  environment_.loop.cancel(timer_);
  environment_.loop.cancel(downgrade_timer_);
  environment_.loop.cancel(founders_timer_);
}

void VersionMonitor::schedule_check() {
  timer_ = environment_.loop.after(config_.raft_write_timeout - kVersionCheckMargin, [this] {
    schedule_check();
    check();
  });
}

void VersionMonitor::schedule_downgrade_check() {
  if (config_.downgrade_check_time <= base::Duration(0)) return;
  downgrade_timer_ = environment_.loop.after(config_.downgrade_check_time, [this] {
    schedule_downgrade_check();
    if (!membership_.downgrade_target().empty()) check();
  });
}

void VersionMonitor::check() {
  if (stopped_ || proposing_ || polling_ || !consensus_.is_leader()) return;
  polling_ = true;
  if (!first_check_) first_check_ = environment_.loop.clock().now();
  const bool is_settled =
      membership_.downgrade_target().empty() &&
      discovery::parse_minor_version(membership_.cluster_version()) == discovery::parse_minor_version(cluster::kVersion);
  const auto on_answers = [this, members = cluster::all_members(membership_)](const std::vector<VersionAnswer>& answers) {
    polling_ = false;
    if (!stopped_) decide(members, answers);
  };
  survey_.ask_all(is_settled ? kSettledVersionAgeMax : base::Duration(0), consensus_.request_timeout(), on_answers);
}

bool VersionMonitor::waits_for_founders() const {
  return membership_.cluster_version().empty() && environment_.loop.clock().now() - *first_check_ < kFoundersWait;
}

void VersionMonitor::decide(const std::vector<cluster::Member>& members, const std::vector<VersionAnswer>& answers) {
  const discovery::MinorVersion own = *discovery::parse_minor_version(cluster::kVersion);
  std::map<NodeId, std::optional<discovery::MinorVersion>> servers;
  for (const auto& member : members) servers[member.id] = member.id == membership_.self() ? std::optional(own) : std::nullopt;
  bool is_held = config_.hold_cluster_version;
  for (const VersionAnswer& answer : answers) {
    if (answer.versions.ok()) {
      servers[answer.member] = discovery::parse_minor_version(answer.versions->server);
      is_held |= answer.versions->holds_cluster_version;
    } else if (!waits_for_founders()) {
      base::log::warn(
          "failed to get version",
          {{"remote-member-id", base::hex(answer.member.value())}, {"error", answer.versions.status()}, base::log::hidden()});
    }
  }
  if (!consensus_.is_leader()) return;
  for (const auto& [id, version] : servers) {
    if (!version || !(own < *version)) continue;
    base::log::warn("leader found higher-versioned member", {{"local-member-version", std::string(cluster::kVersion)},
                                                             {"remote-member-id", base::hex(id.value())},
                                                             {"remote-member-version", version->text()}});
  }
  const std::optional<discovery::MinorVersion> target = discovery::parse_minor_version(membership_.downgrade_target());
  const std::optional<discovery::MinorVersion> next =
      decide_cluster_version(discovery::parse_minor_version(membership_.cluster_version()), servers, target, is_held);
  if (next == kUnknownClusterVersion && waits_for_founders()) {
    environment_.loop.cancel(founders_timer_);
    founders_timer_ = environment_.loop.after(kFoundersPollInterval, [this] { check(); });
    return;
  }
  if (next) return propose(*next);
  const bool may_end = config_.downgrade_check_time > base::Duration(0);
  if (target && may_end && all_run_version(*target, servers)) end_downgrade(*target);
}

void VersionMonitor::propose(discovery::MinorVersion version) {
  const std::string& current = membership_.cluster_version();
  if (current.empty()) {
    base::log::info("setting up initial cluster version using v3 API", {{"cluster-version", minor_text(version)}});
  } else {
    base::log::info("updating cluster version using v3 API",
                    {{"from", minor_text(*discovery::parse_minor_version(current))}, {"to", minor_text(version)}});
  }
  proposing_ = true;
  membershippb::ClusterVersionSetRequest request;
  request.set_ver(version.text());
  consensus_.propose_message(wire::Op::kClusterVersionSet, request, [this, version](const Status& done) {
    proposing_ = false;
    if (done.ok()) {
      return base::log::info("cluster version is updated",
                             {{"cluster-version", minor_text(version)}, base::log::ends("cluster version")});
    }
    base::log::warn("failed to update cluster version", {{"error", done}, base::log::begins("cluster version")});
  });
}

// --- downgrades ---

void VersionMonitor::read_cluster_version(DowngradeDone done,
                                          std::function<void(discovery::MinorVersion, DowngradeDone)> next) {
  // Without a cluster version there may be no leader either, so the barrier would only time out.
  if (membership_.cluster_version().empty()) return done(errors::no_cluster_version());
  consensus_.linearizable_barrier([this, done = std::move(done), next = std::move(next)](const Status& read) mutable {
    if (!read.ok()) return done(read);
    const std::optional<discovery::MinorVersion> current = discovery::parse_minor_version(membership_.cluster_version());
    current ? next(*current, std::move(done)) : done(errors::no_cluster_version());
  });
}

void VersionMonitor::validate_downgrade(std::string_view target, DowngradeDone done) {
  std::optional<discovery::MinorVersion> requested = discovery::parse_minor_version(target);
  if (!requested) requested = discovery::parse_minor_version(std::string(target) + ".0");
  if (!requested) return done(errors::wrong_downgrade_format());
  read_cluster_version(std::move(done), [this, requested = *requested](discovery::MinorVersion current, DowngradeDone answer) {
    if (requested.major != current.major || requested.minor != current.minor - 1) {
      return answer(errors::invalid_downgrade_target());
    }
    if (!membership_.downgrade_target().empty()) return answer(errors::downgrade_in_process());
    answer(minor_text(current));
  });
}

void VersionMonitor::enable_downgrade(std::string_view target, DowngradeDone done) {
  validate_downgrade(target, [this, done = std::move(done)](const Result<std::string>& valid) mutable {
    if (!valid.ok()) return done(valid.status());
    // The target was just validated to be one minor version below the cluster's.
    const discovery::MinorVersion current = *discovery::parse_minor_version(membership_.cluster_version());
    set_downgrade(discovery::MinorVersion{current.major, current.minor - 1}.text(), std::move(done));
  });
}

void VersionMonitor::cancel_downgrade(DowngradeDone done) {
  read_cluster_version(std::move(done), [this](discovery::MinorVersion, DowngradeDone answer) {
    if (membership_.downgrade_target().empty()) return answer(errors::no_downgrade());
    set_downgrade("", std::move(answer));
  });
}

void VersionMonitor::set_downgrade(const std::string& target, DowngradeDone done) {
  membershippb::DowngradeInfoSetRequest request;
  request.set_enabled(!target.empty());
  request.set_ver(target);
  consensus_.propose_message(wire::Op::kDowngradeInfoSet, request, [this, done = std::move(done)](const Status& set) mutable {
    if (!set.ok()) return done(set);
    done(minor_text(*discovery::parse_minor_version(membership_.cluster_version())));
  });
}

void VersionMonitor::end_downgrade(discovery::MinorVersion target) {
  base::log::info("the cluster has been downgraded", {{"cluster-version", target.text()}});
  proposing_ = true;
  set_downgrade("", [this](const Result<std::string>& ended) {
    proposing_ = false;
    if (!ended.ok()) base::log::warn("failed to cancel downgrade", {{"error", ended.status()}});
  });
}

}  // namespace member
