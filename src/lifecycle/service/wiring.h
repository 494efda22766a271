// Gives the services, the pages and the backup the components of a Node that they use. The node outlives every use of the
// results. Owner: core loop.
#pragma once

#include <asio.hpp>
#include <memory>

#include "api/services.h"
#include "backup/live/member_parts.h"
#include "member/activity/recorder.h"
#include "member/node.h"
#include "recovery/auto_member.h"
#include "recovery/removal.h"
#include "recovery/snapshot_donor.h"
#include "web/pages.h"

namespace lifecycle {

// Registers all gRPC services. `audit` and `tracer` may be null.
void add_services(rpc::Server& server, const member::Node& node, api::AuditLog* audit = nullptr, rpc::Tracer* tracer = nullptr);
std::unique_ptr<web::Pages> make_pages(asio::io_context& home, member::Node& node);

member::ActivityRecorder::Parts recorder_parts(const member::Node& node);
backup::MemberParts backup_parts(const member::Node& node);
recovery::RemovalParts removal_parts(const member::Node& node);
std::unique_ptr<recovery::AutoMember> make_auto_member(member::Node& node);
// recovery::donate_snapshot() for this node, which must live as long as `loop` runs.
bool serve_repair_snapshot(asio::io_context& loop, member::Node& node, const recovery::AdmitMember& admit_member,
                           const std::shared_ptr<rpc::HttpCall>& call);

}  // namespace lifecycle
