#include "web/access_pages.h"

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/bytes.h"
#include "base/gather.h"
#include "base/json/writer.h"
#include "base/verify.h"
#include "browse.pb.h"
#include "cluster/member_client.h"
#include "member/access/access.h"
#include "rpc.pb.h"
#include "web/gateway.h"
#include "web/http_access.h"
#include "web/rest/rest.h"
#include "web/rest/rest_request.h"

namespace web {
namespace {

constexpr auto kPeerLogoutTimeout = std::chrono::seconds(2);

// The gRPC call that a route's caller must be permitted to make.
struct AccessCheck {
  std::string_view http_method, rpc;
  std::string request;
};
using RespondWithJson = std::function<void(std::string json)>;

// Runs `serve` with the caller's token, which may be empty, if the check passes. Otherwise responds with the error.
void serve_if_permitted(rpc::LocalCalls& services, const std::shared_ptr<rpc::HttpCall>& call, const rpc::Metadata& headers,
                        const AccessCheck& check,
                        const std::function<void(const std::string&, const RespondWithJson&)>& serve) {
  if (call->request().method != check.http_method) {
    return finish_with(*call, headers, method_not_allowed(std::string(check.http_method)));
  }
  const auto refuse = [call, headers](const base::Status& status) {
    finish_with(*call, headers, plain_error(rest_status(status), std::string(status.text())));
  };
  const RespondWithJson respond = [call, headers](std::string json) {
    rpc::HttpResponse response = with_body("application/json", std::move(json));
    response.headers.add("Cache-Control", "no-store");
    finish_with(*call, headers, std::move(response));
  };
  base::Result<rpc::LocalCaller> caller = gateway_caller(call->request(), /*by_certificate=*/true);
  if (!caller.ok()) return refuse(caller.status());
  rpc::CallContext context;
  context.metadata = &caller->metadata;
  const auto on_checked = [refuse, respond, serve,
                           token = std::string(member::token_of(context))](const rpc::LocalAnswer& answer) {
    answer.status.ok() ? serve(token, respond) : refuse(answer.status);
  };
  (void)services.call(check.rpc, std::move(*caller), check.request, on_checked);
}

// --- logout ---

// The name of a member that did not confirm; nullopt if it did.
using UnconfirmedLogout = std::optional<std::string>;

std::string logout_json(bool ended, const std::vector<UnconfirmedLogout>& members) {
  base::JsonWriter json;
  json.begin_object().field("ended", ended).key("still_valid_at").begin_array();
  for (const UnconfirmedLogout& name : members) {
    if (name) json.value(*name);
  }
  return json.end_array().end_object().take();
}

void log_out_everywhere(const member::Components& parts, const std::string& token, const RespondWithJson& respond) {
  // While auth is off, nobody has checked the token.
  if (token.empty() || !parts.access.enabled() || !parts.access.tokens().can_log_out()) return respond(logout_json(false, {}));
  parts.access.log_out(token);
  peer::Question question;
  question.method = "POST";
  question.target = kPeerLogoutPage;
  question.body = token;
  const auto ask = [&](const cluster::Member& other, const base::Reply<UnconfirmedLogout>& reply) {
    if (other.name.empty()) return reply(std::nullopt);  // It has never started.
    const auto on_answer = [reply, name = other.name](const base::Result<peer::Answer>& answer) {
      reply(answer.ok() && answer->status == 200 ? UnconfirmedLogout() : UnconfirmedLogout(name));
    };
    parts.environment.members->ask(other, question, kPeerLogoutTimeout, on_answer);
  };
  base::gather<UnconfirmedLogout>(cluster::other_members(parts.membership), ask,
                                  [respond](const std::vector<UnconfirmedLogout>& all) { respond(logout_json(true, all)); });
}

// --- users and roles ---

// Empty for a user or role that does not exist.
template <class Response>
Response query_as_root(member::Access& access, wire::Op op, const google::protobuf::MessageLite& request) {
  member::Caller root{nullptr, access.own_identity()};
  const member::Outcome outcome = access.query(root, op, request.SerializeAsString());
  Response response;
  if (outcome.status.ok()) VERIFY(response.ParseFromString(outcome.fields));
  return response;
}

void write_users(member::Access& access, base::JsonWriter& json) {
  using namespace etcdserverpb;
  const auto list = query_as_root<AuthUserListResponse>(access, wire::Op::kAuthUserList, AuthUserListRequest());
  json.key("users").begin_array();
  for (const std::string& name : list.users()) {
    AuthUserGetRequest request;
    request.set_name(name);
    const auto user = query_as_root<AuthUserGetResponse>(access, wire::Op::kAuthUserGet, request);
    const std::optional<auth::Store::Credentials> credentials = access.store().credentials(name);
    json.begin_object().field("name", name).field("no_password", credentials && credentials->no_password);
    json.key("roles").begin_array();
    for (const std::string& role : user.roles()) json.value(role);
    json.end_array().end_object();
  }
  json.end_array();
}

void write_roles(member::Access& access, base::JsonWriter& json) {
  using namespace etcdserverpb;
  const auto list = query_as_root<AuthRoleListResponse>(access, wire::Op::kAuthRoleList, AuthRoleListRequest());
  json.key("roles").begin_array();
  for (const std::string& name : list.roles()) {
    AuthRoleGetRequest request;
    request.set_role(name);
    const auto role = query_as_root<AuthRoleGetResponse>(access, wire::Op::kAuthRoleGet, request);
    json.begin_object().field("name", name).key("perm").begin_array();
    for (const authpb::Permission& grant : role.perm()) {
      json.begin_object().field("permType", authpb::Permission::Type_Name(grant.permtype()));
      json.field("key", base::base64_encode(grant.key())).field("range_end", base::base64_encode(grant.range_end()));
      json.end_object();
    }
    json.end_array().end_object();
  }
  json.end_array();
}

std::string access_json(member::Access& access) {
  base::JsonWriter json;
  json.begin_object().field("enabled", access.enabled()).field("revision", std::to_string(access.store().revision()));
  json.field("accepts_passwords", access.tokens().can_issue());
  write_users(access, json);
  write_roles(access, json);
  return json.end_object().take();
}

}  // namespace

void serve_logout(const member::Components& parts, rpc::LocalCalls& services, const std::shared_ptr<rpc::HttpCall>& call,
                  const rpc::Metadata& headers) {
  browsepb::MembersRequest request;
  request.set_caller_only(true);
  const AccessCheck check{"POST", "/browsepb.Browse/Members", request.SerializeAsString()};
  serve_if_permitted(services, call, headers, check, [&parts](const std::string& token, const RespondWithJson& respond) {
    log_out_everywhere(parts, token, respond);
  });
}

void serve_peer_logout(const member::Components& parts, rpc::HttpCall& call) {
  if (call.request().method != "POST") return call.finish(method_not_allowed("POST"));
  parts.access.log_out(call.request().body);
  call.finish(rpc::HttpResponse());
}

void serve_access(const member::Components& parts, rpc::LocalCalls& services, const std::shared_ptr<rpc::HttpCall>& call,
                  const rpc::Metadata& headers) {
  const AccessCheck check{"GET", "/etcdserverpb.Auth/UserList", {}};
  serve_if_permitted(services, call, headers, check, [&parts](const std::string& /*token*/, const RespondWithJson& respond) {
    respond(access_json(parts.access));
  });
}

}  // namespace web
