#include "lifecycle/service/wiring.h"

#include <utility>

#include "member/node_wiring.h"
#include "member/replication/raft_driver.h"
#include "web/v2_keys.h"

namespace lifecycle {
namespace {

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

}  // namespace

void add_services(rpc::Server& server, const member::Node& node, api::AuditLog* audit, rpc::Tracer* tracer) {
  const member::Components& all = node.components();
  api::Services services(server, all, audit, tracer);
  api::add_auth_service({services, all});
  api::add_browse_service({services, all});
  api::add_cluster_service({services, all});
  api::add_election_service({services, {all, kv_parts(all)}});
  api::add_health_service({services, all});
  api::add_kv_service({services, kv_parts(all)});
  api::add_lease_service({services, all});
  api::add_lock_service({services, all});
  api::add_maintenance_service({services, all});
  api::add_quota_service({services, all});
  api::add_snapshot_service({services, all});
  api::add_watch_service({services, member::watch_session_parts(node)});
}

std::unique_ptr<web::Pages> make_pages(asio::io_context& home, member::Node& node) {
  const member::Components& all = node.components();
  auto v2_keys = all.config.enable_v2 ? std::make_unique<web::V2Keys>(home, all) : nullptr;
  return std::make_unique<web::Pages>(home, all, std::move(v2_keys));
}

member::ActivityRecorder::Parts recorder_parts(const member::Node& node) {
  const member::Components& all = node.components();
  return {.config = all.config,
          .environment = all.environment,
          .consensus = all.consensus,
          .membership = all.membership,
          .alarms = all.alarms,
          .maintainer = all.maintainer,
          .repair = all.repair,
          .db_size_bytes = all.db_size_bytes,
          .leader = [&driver = all.driver] { return driver.raft().leader(); }};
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
                                    .access = all.access,
                                    .lineage = all.lineage,
                                    .health = all.health,
                                    .repair = all.repair,
                                    .driver = all.driver,
                                    .reconfiguration = all.reconfiguration,
                                    .consensus = node.requests()};
  return std::make_unique<recovery::AutoMember>(parts);
}

bool serve_repair_snapshot(asio::io_context& loop, member::Node& node, const recovery::AdmitMember& admit_member,
                           const std::shared_ptr<rpc::HttpCall>& call) {
  const member::Components& all = node.components();
  const recovery::DonorParts parts{.environment = all.environment,
                                   .membership = all.membership,
                                   .alarms = all.alarms,
                                   .health = all.health,
                                   .repair = all.repair,
                                   .divergence = all.divergence,
                                   .lineage = all.lineage.lineage(),
                                   .maintainer = all.maintainer,
                                   .consensus = node.requests()};
  return recovery::donate_snapshot(loop, parts, admit_member, call);
}

}  // namespace lifecycle
