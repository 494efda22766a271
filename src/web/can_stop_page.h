// GET /health/can-stop[?member=ID|NAME]: whether the cluster keeps its quorum without that member, by default this one.
// 200: yes. 503: no, or it cannot be checked. 404: no such member. Owner: core loop.
#pragma once

#include <functional>
#include <string_view>

#include "base/ids.h"
#include "rpc/server.h"
#include "web/http_access.h"

namespace member {
class Access;
class FitnessCheck;
}  // namespace member

namespace web {

inline constexpr std::string_view kCanStopPage = "/health/can-stop";

void serve_can_stop(base::NodeId self, const member::Access& access, member::FitnessCheck& fitness, const Target& target,
                    std::function<void(rpc::HttpResponse)> respond);

}  // namespace web
