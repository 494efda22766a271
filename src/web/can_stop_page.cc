#include "web/can_stop_page.h"

#include <string>
#include <utility>

#include "base/bytes.h"
#include "member/access/access.h"
#include "member/operations/fitness_check.h"
#include "member/operations/quorum_check.h"

namespace web {
namespace {

rpc::HttpResponse can_stop_response(int status, const std::string& json) {
  rpc::HttpResponse response = with_body("application/json", json + "\n");
  response.status = status;
  response.headers.add("Cache-Control", "no-store");
  return response;
}

rpc::HttpResponse can_stop_verdict(const base::Result<browsepb::FitnessResponse>& cluster, const std::string& name,
                                   bool with_details) {
  if (!cluster.ok()) return can_stop_response(503, member::cannot_stop_json(cluster.status().text()));
  const base::Result<const browsepb::MemberFitness*> found = member::member_named(*cluster, name);
  if (!found.ok()) {
    const int status = found.status().code() == base::Code::kNotFound ? 404 : 400;
    return can_stop_response(status, member::cannot_stop_json(found.status().text()));
  }
  const etcdserverpb::Member& subject = (*found)->member();
  member::QuorumVerdict verdict = member::judge_stop(*cluster, subject.id());
  if (!with_details) verdict.obstacles.clear();
  return can_stop_response(verdict.safe() ? 200 : 503, member::can_stop_json(subject, verdict));
}

}  // namespace

void serve_can_stop(base::NodeId self, const member::Access& access, member::FitnessCheck& fitness, const Target& target,
                    std::function<void(rpc::HttpResponse)> respond) {
  // A misspelled parameter must not yield the answer for another member.
  if (!target.raw_query.empty() && (target.query.size() != 1 || !target.has("member"))) {
    return respond(can_stop_response(400, member::cannot_stop_json("the only parameter is member=ID or member=NAME")));
  }
  const std::string name = target.has("member") ? std::string(target.value("member")) : base::hex(self.value());
  // The page needs no login, and the details contain addresses.
  const bool with_details = !access.enabled();
  fitness.survey([name, with_details, respond = std::move(respond)](const base::Result<browsepb::FitnessResponse>& cluster) {
    respond(can_stop_verdict(cluster, name, with_details));
  });
}

}  // namespace web
