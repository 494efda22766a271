#include "web/activity_pages.h"

#include <optional>
#include <utility>

#include "auth/errors.h"
#include "browse.pb.h"
#include "member/access/access.h"
#include "member/activity/collector.h"
#include "member/activity/recorder.h"
#include "web/gateway.h"
#include "web/rest/rest.h"
#include "web/rest/rest_request.h"
#include "wire/json.h"

namespace web {
namespace {

// The range that a request asks for, or nullopt after refusing the request.
std::optional<std::chrono::seconds> admit_activity_request(rpc::HttpCall& call, const Target& target,
                                                           const rpc::Metadata& headers) {
  constexpr int64_t kSecondsMax = member::ActivityLog::kRetention / std::chrono::seconds(1);
  const base::Result<int64_t> seconds = read_number(target, "range_s", kSecondsMax);
  if (call.request().method != "GET") {
    finish_with(call, headers, method_not_allowed("GET"));
  } else if (!seconds.ok() || *seconds == 0 || *seconds > kSecondsMax) {
    finish_with(call, headers, plain_error(400, "range_s takes a number from 1 to " + std::to_string(kSecondsMax)));
  } else {
    return std::chrono::seconds(*seconds);
  }
  return std::nullopt;
}

rpc::HttpResponse activity_error(const base::Status& status) {
  return plain_error(rest_status(status), std::string(status.text()));
}

// With caller_only, Browse/Members also answers a certificate whose name is no user, so that the console can offer a login.
bool is_user(member::Access& access, const std::string& members_response) {
  browsepb::MembersResponse response;
  if (!response.ParseFromString(members_response)) return false;
  member::Caller caller{nullptr, {response.user(), access.store().revision()}};
  return access.check_user(caller).ok();
}

rpc::HttpResponse activity_response(const historypb::ClusterHistory& activity) {
  wire::JsonTypes types;
  std::string json;
  const base::Status written =
      wire::message_to_json(activity.SerializeAsString(), types.get(*historypb::ClusterHistory::descriptor()), {}, &json);
  if (!written.ok()) return activity_error(written);
  rpc::HttpResponse response = with_body("application/json", std::move(json));
  response.headers.add("Cache-Control", "no-store");
  return response;
}

}  // namespace

bool ActivityPages::serve_peer(const std::shared_ptr<rpc::HttpCall>& call) {
  if (!call->request().target.starts_with(member::kActivityPage)) return false;
  const Target target = parse_target(call->request().target);
  if (target.path != member::kActivityPage) return false;
  if (const std::optional<std::chrono::seconds> range = admit_activity_request(*call, target, {})) {
    call->finish(with_body("application/protobuf", parts_.recorder.report(*range).SerializeAsString()));
  }
  return true;
}

void ActivityPages::serve_cluster(rpc::LocalCalls& services, const std::shared_ptr<rpc::HttpCall>& call, const Target& target,
                                  const rpc::Metadata& headers) {
  const std::optional<std::chrono::seconds> range = admit_activity_request(*call, target, headers);
  if (!range) return;
  const auto respond = [call, headers](rpc::HttpResponse response) { finish_with(*call, headers, std::move(response)); };
  base::Result<rpc::LocalCaller> caller = gateway_caller(call->request(), /*by_certificate=*/true);
  if (!caller.ok()) return respond(activity_error(caller.status()));
  const auto on_checked = [this, respond, seconds = *range](const rpc::LocalAnswer& answer) {
    if (!answer.status.ok()) return respond(activity_error(answer.status));
    if (!is_user(parts_.access, answer.message)) return respond(activity_error(auth::errors::denied()));
    if (collections_ >= kCollectionsMax) return respond(plain_error(429, "too many requests for the history are pending"));
    ++collections_;
    member::collect_activity(parts_.environment, parts_.membership, parts_.recorder, seconds,
                             [this, respond](const historypb::ClusterHistory& activity) {
                               --collections_;
                               respond(activity_response(activity));
                             });
  };
  browsepb::MembersRequest check;
  check.set_caller_only(true);
  (void)services.call("/browsepb.Browse/Members", std::move(*caller), check.SerializeAsString(), on_checked);
}

}  // namespace web
