// Node as the owner of its Applier: routes requests to the leases and the auth store, and answers the waiting client.
#include "auth/errors.h"
#include "base/log.h"
#include "member/access/access.h"
#include "member/errors.h"
#include "member/integrity/lineage_keeper.h"
#include "member/leases.h"
#include "member/maintenance/maintainer.h"
#include "member/metrics.h"
#include "member/node.h"
#include "member/observe/request_log.h"
#include "member/quota/quota_table.h"
#include "member/replication/raft_driver.h"
#include "member/replication/reconfiguration.h"
#include "member/space/space_limit.h"
#include "member/versions/version_monitor.h"

namespace member {

Outcome Node::apply_lease_request(const wire::InternalRequest& request) {
  if (request.op == wire::Op::kLeaseGrant) return leases_->grant(request.body);
  if (request.op == wire::Op::kLeaseRevoke) return leases_->revoke(request.body);
  return leases_->checkpoint(request.body);
}

void Node::apply_cluster_version(base::Index index, const std::string& version) {
  const std::string before = membership_.cluster_version();
  if (!background_.versions->adopt(version)) return;
  leases_->on_cluster_version();
  if (discovery::parse_minor_version(version) < discovery::parse_minor_version(before)) {
    base::log::info("Cluster version downgrade detected, forcing snapshot",
                    {{"prev-cluster-version", before}, {"new-cluster-version", version}});
    driver_->force_snapshot(index);
  }
  report_if_ready();
}

void Node::add_state_to(AppliedChecksums& checksums) const {
  checksums.add(leases_->lessor().size());
  checksums.add(leases_->lessor().id_checksum());
  checksums.add(access_->store().revision());
  checksums.add(access_->enabled() ? 1 : 0);
}

// A new leader's first entry is empty; once it is applied, the leader may make decisions for the cluster. A configuration
// change that Raft rejected leaves an empty entry too.
void Node::on_empty_entry(base::Term term) {
  if (requests_.is_leader() && term == requests_.term()) leases_->on_leading(term);
  requests_.on_empty_entry(term);
  background_.versions->check();
}

void Node::on_request_applied(AppliedEntry&& entry, std::unique_ptr<Waiter> waiter, base::Instant deadline) {
  const wire::InternalRequest& request = entry.request;
  if (entry.outcome.status.ok()) {
    if (request.op == wire::Op::kClusterMemberAttrSet) background_.lineage->on_publication(entry.bytes);
    if (request.op == wire::Op::kCompaction) background_.maintainer->on_compaction();
    background_.prefix_quotas->on_applied(request.op, request.body);
    background_.quota->on_applied(request.op, request.body);
  }
  if (entry.took > config_.warning_apply_duration || entry.failed)
    log_applied(config_, metrics(), requests_.header(store_->current_revision()), entry);
  if (waiter == nullptr) return;
  if (entry.failed && entry.outcome.status == auth::errors::old_revision()) {
    // Another user's permissions changed in the meantime. Every member skipped the entry, so it is safe to propose it again.
    if (const std::optional<auth::Identity> who = access_->identity_for_retry(request.header)) {
      return requests_.propose(*who, request.op, request.body, std::move(waiter));
    }
  }
  const base::Duration took = environment_.loop.clock().now() - (deadline - requests_.request_timeout());
  metrics().record_request(op_name(request.op), true, took);
  if (took > kTraceThreshold) log_slow_write(environment_.loop.clock(), entry, took);
  const Outcome& outcome = entry.outcome;
  if (!outcome.unanswered.ok()) return waiter->done({errors::unanswered_write(outcome.revision, outcome.unanswered), 0, {}});
  waiter->done(std::move(entry.outcome));
}

void Node::on_conf_change_applied(const raft::ConfChange& change, const base::Status& result) {
  if (const std::unique_ptr<Waiter> waiter = queues_.conf_change_waiters.take(change.id)) waiter->done({result, 0, {}});
  if (result.ok() && change.type == raft::ConfChangeType::kRemoveNode && change.node_id == id()) on_removed(kRemovedStopDelay);
}

}  // namespace member
