#include "member/versions/release_monitor.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "discovery/bootstrap.h"

namespace member {

void ReleaseMonitor::start() {
  poll(kInterval, [this] {
    if (stopped_) return;
    report();
    timer_ = environment_.loop.after(kInterval, [this] { start(); });
  });
}

void ReleaseMonitor::stop() {
  stopped_ = true;
  environment_.loop.cancel(timer_);
}

void ReleaseMonitor::poll(base::Duration age_max, std::move_only_function<void()> done) {
  const std::optional<discovery::MinorVersion> version = discovery::parse_minor_version(membership_.cluster_version());
  if (environment_.members == nullptr || !version || version >= discovery::parse_minor_version(cluster::kVersion)) {
    tracking_since_.reset();
    return done();
  }
  const base::Instant now = environment_.loop.clock().now();
  if (!tracking_since_) tracking_since_ = now;
  survey_.ask_all(std::min(age_max, now - *tracking_since_), kTimeout,
                  [polled = std::move(done)](const auto&) mutable { polled(); });
}

std::string ReleaseMonitor::problem_with(cluster::ClusterUse use) const {
  if (!tracking_since_) return {};
  for (const auto& [id, facts] : survey_.facts()) {
    if (membership_.find(id) == nullptr || facts.as_of < *tracking_since_) continue;
    if (const std::optional<cluster::ReleaseProblem> found = cluster::check_release(facts.versions.server, use)) {
      return "member " + base::hex(id.value()) + " runs " + found->text();
    }
  }
  return {};
}

void ReleaseMonitor::report() {
  std::string current = problem();
  if (current == reported_) return;
  reported_ = std::move(current);
  if (reported_.empty()) return base::log::info("all members run compatible releases again", {base::log::shown()});
  base::log::error("a member runs an incompatible release; the members' data may diverge",
                   {{"problem", reported_}, base::log::shown()});
}

void ReleaseMonitor::check_auth_enable(std::move_only_function<void(const base::Status&)> done) {
  poll(base::Duration(0), [this, checked = std::move(done)] mutable {
    cluster::ClusterUse use = use_();
    const bool was_enabled = std::exchange(use.auth, true);
    const std::string found = was_enabled ? "" : problem_with(use);
    if (found.empty()) return checked(base::Status());
    checked(base::Status(base::Code::kFailedPrecondition, "etcdserver: cannot enable authentication: " + found));
  });
}

base::Status ReleaseMonitor::check_v2_write() const {
  // A new cluster has version 3.0 until all members have answered, so there only the known releases count.
  const bool is_3_5 = membership_.cluster_version().starts_with("3.5.");
  if (!is_3_5 && problem_with({.v2 = true}).empty()) return {};
  return base::Status(base::Code::kFailedPrecondition,
                      "etcdserver: v2 writes are refused until the cluster version is above 3.5: etcd 3.5 would not see them");
}

}  // namespace member
