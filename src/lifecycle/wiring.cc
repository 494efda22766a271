#include "lifecycle/wiring.h"

#include <utility>

#include "member/node_wiring.h"
#include "member/replication/raft_driver.h"
#include "recovery/snapshot_donor.h"
#include "web/v2_keys.h"

namespace lifecycle {
namespace {

member::ReportParts report_parts(const member::Node& node) {
  const member::Components& all = node.components();
  return {.config = all.config,
          .environment = all.environment,
          .consensus = all.consensus,
          .membership = all.membership,
          .survey = all.survey,
          .alarms = all.alarms,
          .store = all.store,
          .access = all.access,
          .driver = all.driver,
          .maintainer = all.maintainer,
          .quota = all.quota,
          .prefix_quotas = all.prefix_quotas,
          .divergence = all.divergence,
          .lineage = all.lineage,
          .versions = all.versions,
          .releases = all.releases,
          .repair = all.repair,
          .fitness = all.fitness,
          .db_size_bytes = [&node] { return node.db_size_bytes(); },
          .db_size_in_use_bytes = [&node] { return node.db_size_in_use_bytes(); }};
}

api::KvParts kv_parts(const member::Components& all) {
  return {.config = all.config,
          .environment = all.environment,
          .consensus = all.consensus,
          .membership = all.membership,
          .store = all.store,
          .access = all.access,
          .admission = all.admission,
          .turns = all.turns,
          .read_slots = all.read_slots,
          .read_pool = all.read_pool,
          .maintainer = all.maintainer};
}

api::QueueParts queue_parts(const member::Components& all) {
  return {.environment = all.environment,
          .consensus = all.consensus,
          .store = all.store,
          .access = all.access,
          .leases = all.leases,
          .watchers = all.watchers};
}

}  // namespace

void add_services(rpc::Server& server, const member::Node& node, api::AuditLog* audit, rpc::Tracer* tracer) {
  const member::Components& all = node.components();
  api::Services services(server, entry_parts(node), audit, tracer);
  api::add_auth_service({services, {.consensus = all.consensus, .access = all.access, .releases = all.releases}});
  api::add_browse_service({services,
                           {.config = all.config,
                            .environment = all.environment,
                            .consensus = all.consensus,
                            .store = all.store,
                            .access = all.access,
                            .read_slots = all.read_slots,
                            .prefix_quotas = all.prefix_quotas,
                            .reports = report_parts(node)}});
  api::add_cluster_service({services,
                            {.environment = all.environment,
                             .consensus = all.consensus,
                             .membership = all.membership,
                             .access = all.access,
                             .reconfiguration = all.reconfiguration,
                             .fitness = all.fitness}});
  api::add_election_service({services,
                             {.consensus = all.consensus,
                              .store = all.store,
                              .access = all.access,
                              .watchers = all.watchers,
                              .kv = kv_parts(all),
                              .queue = queue_parts(all)}});
  api::add_health_service({services, {.health = all.health}});
  api::add_kv_service({services, kv_parts(all)});
  api::add_lease_service({services,
                          {.environment = all.environment,
                           .consensus = all.consensus,
                           .store = all.store,
                           .access = all.access,
                           .leases = all.leases,
                           .read_slots = all.read_slots}});
  api::add_lock_service({services, queue_parts(all)});
  api::add_maintenance_service({services,
                                {.config = all.config,
                                 .consensus = all.consensus,
                                 .store = all.store,
                                 .access = all.access,
                                 .reconfiguration = all.reconfiguration,
                                 .maintainer = all.maintainer,
                                 .defragmenter = all.defragmenter,
                                 .versions = all.versions,
                                 .health = all.health,
                                 .reports = report_parts(node)}});
  api::add_quota_service(
      {services, {.consensus = all.consensus, .store = all.store, .access = all.access, .prefix_quotas = all.prefix_quotas}});
  api::add_snapshot_service({services,
                             {.environment = all.environment,
                              .consensus = all.consensus,
                              .admission = all.admission,
                              .maintainer = all.maintainer,
                              .versions = all.versions}});
  api::add_watch_service({services, member::watch_session_parts(node)});
}

std::unique_ptr<web::Pages> make_pages(asio::io_context& home, member::Node& node) {
  const member::Components& all = node.components();
  web::Pages::Parts parts{.config = all.config,
                          .environment = all.environment,
                          .consensus = all.consensus,
                          .membership = all.membership,
                          .alarms = all.alarms,
                          .store = all.store,
                          .access = all.access,
                          .leases = all.leases,
                          .driver = all.driver,
                          .versions = all.versions,
                          .health = all.health,
                          .disk_liveness = all.disk_liveness,
                          .fitness = all.fitness,
                          .reports = report_parts(node),
                          .member_pages = {.environment = all.environment,
                                           .consensus = all.consensus,
                                           .membership = all.membership,
                                           .access = all.access,
                                           .reconfiguration = all.reconfiguration,
                                           .maintainer = all.maintainer,
                                           .divergence = all.divergence,
                                           .lineage = all.lineage,
                                           .fitness = all.fitness,
                                           .leader_priority = all.leader_priority,
                                           .reports = report_parts(node)},
                          .metrics_text = [&node] { return node.metrics_text(); }};
  const web::V2Keys::Parts v2_parts{.config = all.config,
                                    .environment = all.environment,
                                    .consensus = all.consensus,
                                    .membership = all.membership,
                                    .v2_store = all.v2_store,
                                    .access = all.access,
                                    .admission = all.admission,
                                    .reconfiguration = all.reconfiguration};
  auto v2_keys = all.config.enable_v2 ? std::make_unique<web::V2Keys>(home, v2_parts) : nullptr;
  return std::make_unique<web::Pages>(home, std::move(parts), std::move(v2_keys));
}

api::EntryParts entry_parts(const member::Node& node) {
  const member::Components& all = node.components();
  return {.config = all.config,
          .environment = all.environment,
          .consensus = all.consensus,
          .membership = all.membership,
          .alarms = all.alarms,
          .store = all.store,
          .access = all.access,
          .leader_guard = all.leader_guard,
          .admission = all.admission,
          .health = all.health};
}

web::Rest::Parts rest_parts(const member::Node& node) {
  const member::Components& all = node.components();
  return {.config = all.config,
          .environment = all.environment,
          .consensus = all.consensus,
          .store = all.store,
          .access = all.access,
          .read_slots = all.read_slots};
}

member::HistoryRecorder::Parts recorder_parts(const member::Node& node) {
  const member::Components& all = node.components();
  return {.config = all.config,
          .environment = all.environment,
          .consensus = all.consensus,
          .membership = all.membership,
          .alarms = all.alarms,
          .maintainer = all.maintainer,
          .repair = all.repair,
          .db_size_bytes = [&node] { return node.db_size_bytes(); }};
}

backup::MemberParts backup_parts(const member::Node& node) {
  const member::Components& all = node.components();
  return {.config = all.config,
          .environment = all.environment,
          .consensus = all.consensus,
          .membership = all.membership,
          .store = all.store,
          .driver = all.driver,
          .maintainer = all.maintainer,
          .divergence = all.divergence,
          .lineage = all.lineage.lineage()};
}

DatabaseMirror::Parts database_mirror_parts(const member::Node& node) {
  const member::Components& all = node.components();
  const auto is_new = [&membership = all.membership] {
    const cluster::Member* const self = membership.find(membership.self());
    return self == nullptr || self->client_urls.empty();
  };
  return {.config = all.config,
          .environment = all.environment,
          .consensus = all.consensus,
          .health = all.health,
          .maintainer = all.maintainer,
          .saved_index = [&driver = all.driver] { return driver.saved(); },
          .is_new = is_new};
}

recovery::RemovalParts removal_parts(const member::Node& node) {
  const member::Components& all = node.components();
  return {.config = all.config,
          .environment = all.environment,
          .consensus = all.consensus,
          .membership = all.membership,
          .driver = all.driver,
          .lineage = all.lineage.lineage()};
}

std::unique_ptr<recovery::AutoMember> make_auto_member(member::Node& node) {
  const member::Components& all = node.components();
  recovery::AutoMember::Parts parts{.config = all.config,
                                    .environment = all.environment,
                                    .membership = all.membership,
                                    .store = all.store,
                                    .lineage = all.lineage,
                                    .health = all.health,
                                    .driver = all.driver,
                                    .reconfiguration = all.reconfiguration,
                                    .consensus = node};
  return std::make_unique<recovery::AutoMember>(parts);
}

bool serve_repair_snapshot(asio::io_context& loop, member::Node& node, const std::shared_ptr<rpc::HttpCall>& call) {
  const member::Components& all = node.components();
  const recovery::DonorParts parts{.environment = all.environment,
                                   .membership = all.membership,
                                   .survey = all.survey,
                                   .alarms = all.alarms,
                                   .health = all.health,
                                   .divergence = all.divergence,
                                   .lineage = all.lineage.lineage(),
                                   .maintainer = all.maintainer,
                                   .consensus = node};
  return recovery::donate_snapshot(loop, parts, call);
}

}  // namespace lifecycle
