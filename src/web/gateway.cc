#include "web/gateway.h"

#include <absl/strings/ascii.h>
#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <array>

#include "base/json/writer.h"
#include "base/text/utf8.h"
#include "base/verify.h"
#include "browse.pb.h"
#include "cluster/config.h"
#include "net/spawn.h"
#include "quota.pb.h"
#include "rpc.pb.h"
#include "rpc/grpc_text.h"
#include "v3election.pb.h"
#include "v3lock.pb.h"
#include "web/gateway_requests.h"
#include "web/json_sender.h"
#include "web/swagger.h"

namespace web {

using base::Code;
using base::Result;
using base::Status;
using rpc::HttpCall;
using rpc::HttpResponse;
using rpc::Metadata;

namespace {

constexpr std::string_view kSwaggerPath = "/v3/rpc.swagger.json";

struct RouteName {
  std::string_view path;  // below /v3/
  std::string_view service, method;
};
constexpr RouteName kRoutes[] = {{"kv/range", "KV", "Range"},
                                 {"kv/put", "KV", "Put"},
                                 {"kv/deleterange", "KV", "DeleteRange"},
                                 {"kv/txn", "KV", "Txn"},
                                 {"kv/compaction", "KV", "Compact"},
                                 {"watch", "Watch", "Watch"},
                                 {"lease/grant", "Lease", "LeaseGrant"},
                                 {"lease/revoke", "Lease", "LeaseRevoke"},
                                 {"kv/lease/revoke", "Lease", "LeaseRevoke"},
                                 {"lease/keepalive", "Lease", "LeaseKeepAlive"},
                                 {"lease/timetolive", "Lease", "LeaseTimeToLive"},
                                 {"kv/lease/timetolive", "Lease", "LeaseTimeToLive"},
                                 {"lease/leases", "Lease", "LeaseLeases"},
                                 {"kv/lease/leases", "Lease", "LeaseLeases"},
                                 {"cluster/member/add", "Cluster", "MemberAdd"},
                                 {"cluster/member/remove", "Cluster", "MemberRemove"},
                                 {"cluster/member/update", "Cluster", "MemberUpdate"},
                                 {"cluster/member/list", "Cluster", "MemberList"},
                                 {"cluster/member/promote", "Cluster", "MemberPromote"},
                                 {"maintenance/alarm", "Maintenance", "Alarm"},
                                 {"maintenance/status", "Maintenance", "Status"},
                                 {"maintenance/defragment", "Maintenance", "Defragment"},
                                 {"maintenance/hash", "Maintenance", "Hash"},
                                 {"maintenance/hashkv", "Maintenance", "HashKV"},
                                 {"maintenance/snapshot", "Maintenance", "Snapshot"},
                                 {"maintenance/transfer-leadership", "Maintenance", "MoveLeader"},
                                 {"maintenance/downgrade", "Maintenance", "Downgrade"},
                                 {"auth/enable", "Auth", "AuthEnable"},
                                 {"auth/disable", "Auth", "AuthDisable"},
                                 {"auth/status", "Auth", "AuthStatus"},
                                 {"auth/authenticate", "Auth", "Authenticate"},
                                 {"auth/user/add", "Auth", "UserAdd"},
                                 {"auth/user/get", "Auth", "UserGet"},
                                 {"auth/user/list", "Auth", "UserList"},
                                 {"auth/user/delete", "Auth", "UserDelete"},
                                 {"auth/user/changepw", "Auth", "UserChangePassword"},
                                 {"auth/user/grant", "Auth", "UserGrantRole"},
                                 {"auth/user/revoke", "Auth", "UserRevokeRole"},
                                 {"auth/role/add", "Auth", "RoleAdd"},
                                 {"auth/role/get", "Auth", "RoleGet"},
                                 {"auth/role/list", "Auth", "RoleList"},
                                 {"auth/role/delete", "Auth", "RoleDelete"},
                                 {"auth/role/grant", "Auth", "RoleGrantPermission"},
                                 {"auth/role/revoke", "Auth", "RoleRevokePermission"},
                                 {"browse/list", "Browse", "List"},
                                 {"browse/history", "Browse", "History"},
                                 {"browse/stamps", "Browse", "Stamps"},
                                 {"browse/members", "Browse", "Members"},
                                 {"browse/fitness", "Browse", "Fitness"},
                                 {"browse/usage", "Browse", "Usage"},
                                 {"browse/traffic", "Browse", "Traffic"},
                                 {"quota/set", "Quota", "Set"},
                                 {"quota/list", "Quota", "List"},
                                 {"quota/remove", "Quota", "Remove"},
                                 {"lock/lock", "Lock", "Lock"},
                                 {"lock/unlock", "Lock", "Unlock"},
                                 {"election/campaign", "Election", "Campaign"},
                                 {"election/proclaim", "Election", "Proclaim"},
                                 {"election/leader", "Election", "Leader"},
                                 {"election/observe", "Election", "Observe"},
                                 {"election/resign", "Election", "Resign"}};

const google::protobuf::ServiceDescriptor* find_service(std::string_view name) {
  const std::string service(name);
  const google::protobuf::FileDescriptor* file = etcdserverpb::RangeRequest::descriptor()->file();
  if (name == "Browse") file = browsepb::ListRequest::descriptor()->file();
  if (name == "Quota") file = quotapb::ListRequest::descriptor()->file();
  if (name == "Lock") file = v3lockpb::LockRequest::descriptor()->file();
  if (name == "Election") file = v3electionpb::LeaderRequest::descriptor()->file();
  return file->FindServiceByName(service);
}

const google::protobuf::MethodDescriptor* find_method(const RouteName& route) {
  const google::protobuf::ServiceDescriptor* service = find_service(route.service);
  VERIFY(service != nullptr);
  const google::protobuf::MethodDescriptor* method = service->FindMethodByName(std::string(route.method));
  VERIFY(method != nullptr);
  return method;
}

// The Swagger description of all routes, built on first use.
const std::string& swagger() {
  static const std::string document = [] {
    std::vector<SwaggerPath> paths;
    for (const RouteName& name : kRoutes) paths.push_back({"/v3/" + std::string(name.path), find_method(name)});
    return swagger_document(paths, std::string(cluster::kVersion));
  }();
  return document;
}

// One request, and the headers of its responses.
struct Exchange : std::enable_shared_from_this<Exchange> {
  Exchange(std::shared_ptr<HttpCall> c, const GatewayRoute& r, Metadata m) : call(std::move(c)), route(r), cors(std::move(m)) {}

  void fail(const Status& status, bool from_handler) {
    HttpResponse response;
    response.status = http_status(status.code());
    if (!append_status_json(status, {}, &response.body)) {
      response.status = 500;
      response.body = R"({"code": 13, "message": "failed to marshal error message"})";
    }
    response.headers.add("Content-Type", "application/json");
    if (from_handler) {
      add_grpc_headers(response.headers, /*has_result=*/false);
      response.chunked = accepts_trailers();
    }
    if (response.chunked && !call->request().secure) {
      response.headers.add("Trailer", "Grpc-Trailer-Content-Type");
      response.trailers.append("Grpc-Trailer-Content-Type", rpc::kGrpcContentType);
    }
    if (status.code() == Code::kUnauthenticated) response.headers.append("Www-Authenticate", status.text());
    finish_with(*call, cors, std::move(response));
  }

  Metadata answer_headers() const {
    Metadata headers = cors;
    headers.add("Content-Type", "application/json");
    add_grpc_headers(headers, /*has_result=*/true);
    return headers;
  }

  void answer(std::string_view message) {
    HttpResponse response;
    const Status printed = wire::message_to_json(message, *route.response, {}, &response.body);
    if (!printed.ok()) return fail(printed, false);
    response.headers = answer_headers();
    response.chunked = accepts_trailers();
    call->finish(std::move(response));
  }

  // No handler sets metadata. These are the constant headers that clients of Go etcd get with a handler's response.
  void add_grpc_headers(Metadata& headers, bool has_result) const {
    const bool secure = call->request().secure;
    if (has_result || secure) headers.append("Grpc-Metadata-Content-Type", rpc::kGrpcContentType);
    if (!secure) return;
    if (cors.find("Access-Control-Allow-Origin") == "*") {
      for (const auto& [name, value] : cors.fields()) headers.add("Grpc-Metadata-" + name, value);
    }
    for (const char* name : {"Grpc-Status", "Grpc-Message", "Grpc-Status-Details-Bin"}) {
      headers.add("Grpc-Metadata-Trailer", name);
    }
  }

  bool accepts_trailers() const {
    return absl::AsciiStrToLower(std::string(call->request().headers.find("te"))).find("trailers") != std::string::npos;
  }

  const std::shared_ptr<HttpCall> call;
  const GatewayRoute& route;
  const Metadata cors;
};

// Streams a response that is too large for memory. If reading fails after it has begun, the connection is closed.
asio::awaitable<void> send_source(std::shared_ptr<Exchange> exchange, std::unique_ptr<rpc::Source> source) {
  JsonFormat format;
  format.type = exchange->route.response;
  bool has_begun = false;
  const std::function<void()> begin = [&] {
    has_begun = true;
    exchange->call->begin(200, exchange->answer_headers());
  };
  // Measuring reads the response twice, and delays its first byte.
  constexpr uint64_t kMeasuredBytesMax = 4u << 20;
  const bool is_read = source->is_safe_to_retry(), is_measured = source->size() <= kMeasuredBytesMax;
  if (!is_read || !is_measured) begin();
  Status sent;
  if (is_measured) {
    std::function<void()> on_measured = has_begun ? nullptr : begin;
    sent = co_await send_json(exchange->call, std::move(source), format, std::move(on_measured));
  } else {
    sent = co_await send_json_in_chunks(exchange->call, std::move(source), format);
  }
  if (sent.ok()) exchange->call->end();
  if (!has_begun) exchange->fail(sent, true);
}

asio::awaitable<void> send_answers(std::shared_ptr<Exchange> exchange, std::shared_ptr<rpc::LocalStream> stream) {
  bool begun = false;
  for (;;) {
    std::optional<rpc::LocalAnswer> answer = co_await stream->receive_in_chunks();
    if (!answer) break;
    const JsonFormat format = stream_result_format(exchange->route.response, false);
    if (answer->source != nullptr) {
      if (!std::exchange(begun, true)) exchange->call->begin(200, exchange->answer_headers());
      const Status sent = co_await send_json(exchange->call, std::move(answer->source), format);
      if (sent.ok()) continue;
      stream->cancel(sent);
      co_return exchange->call->break_off();
    }
    Result<std::string> json = format_json(std::exchange(answer->message, std::string()), format);
    if (!json.ok()) {
      stream->cancel(json.status());
      break;
    }
    if (!begun) exchange->call->begin(200, exchange->answer_headers());
    begun = true;
    const Status written = co_await exchange->call->write(std::move(*json));
    if (!written.ok()) {
      stream->cancel(Status(Code::kCancelled, "context canceled"));
      co_return;
    }
  }
  const Status& status = stream->status();
  if (!status.ok()) {
    std::string json = stream_error_json(base::valid_utf8(status.text()) ? status : Status(Code::kInternal, "")) + "\n";
    Metadata headers = exchange->cors;
    headers.add("Content-Type", "application/json");
    exchange->add_grpc_headers(headers, /*has_result=*/false);
    if (!begun) exchange->call->begin(http_status(status.code()), std::move(headers));
    (void)co_await exchange->call->write(std::move(json));
  } else if (!begun) {
    Metadata headers = exchange->cors;
    exchange->add_grpc_headers(headers, /*has_result=*/false);
    exchange->call->begin(200, std::move(headers));
  }
  exchange->call->end();
}

// Passes the request's JSON documents to the handler as they arrive. Invalid JSON ends the requests, but not the stream.
asio::awaitable<void> send_documents(GatewayRequests& requests, std::shared_ptr<rpc::LocalStream> stream) {
  for (;;) {
    Result<std::optional<std::string>> message = co_await requests.next();
    if (!message.ok() || !message->has_value()) {
      stream->close_send(message.status().code() == Code::kResourceExhausted ? message.status() : Status());
      co_return;
    }
    const Status sent = co_await stream->send(std::move(**message));
    if (!sent.ok()) co_return;
  }
}

// Serves a streaming route. If only the server streams, the call starts with the first document.
asio::awaitable<void> serve_stream(std::shared_ptr<Exchange> exchange, rpc::LocalCalls& calls, rpc::LocalCaller caller,
                                   size_t document_bytes_max) {
  const asio::any_io_executor executor = co_await asio::this_coro::executor;
  const GatewayRoute& route = exchange->route;
  GatewayRequests requests(exchange->call, *route.request, document_bytes_max);
  Result<std::optional<std::string>> first = std::optional<std::string>();
  if (!route.client_streams) first = co_await requests.next();
  if (!first.ok()) co_return exchange->fail(first.status(), false);
  const std::shared_ptr<rpc::LocalStream> stream = calls.open(route.method, std::move(caller));
  exchange->call->on_closed([stream] { stream->cancel(Status(Code::kCancelled, "context canceled")); });
  net::spawn(executor, "gateway answers", send_answers(exchange, stream));
  if (route.client_streams) {
    co_await send_documents(requests, stream);
  } else {
    stream->send_one(first->value_or(""));
  }
  co_await requests.discard_rest();
}

}  // namespace

int http_status(Code code) {
  switch (code) {
    case Code::kOk:
      return 200;
    case Code::kCancelled:
      return 499;
    case Code::kInvalidArgument:
    case Code::kFailedPrecondition:
    case Code::kOutOfRange:
      return 400;
    case Code::kDeadlineExceeded:
      return 504;
    case Code::kNotFound:
      return 404;
    case Code::kAlreadyExists:
    case Code::kAborted:
      return 409;
    case Code::kPermissionDenied:
      return 403;
    case Code::kUnauthenticated:
      return 401;
    case Code::kResourceExhausted:
      return 429;
    case Code::kUnimplemented:
      return 501;
    case Code::kUnavailable:
      return 503;
    default:
      return 500;
  }
}

bool append_status_json(const Status& status, wire::JsonStyle style, std::string* json) {
  if (!base::valid_utf8(status.text())) return false;
  base::JsonWriter writer(style.escape_html ? base::kGoJson : base::JsonEscaping());
  writer.begin_object();
  if (!status.ok()) writer.field("code", static_cast<int>(status.code()));
  if (!status.text().empty()) writer.field("message", status.text());
  *json += writer.end_object().take();
  return true;
}

std::string stream_error_json(const Status& status) {
  std::string error;
  const bool is_text = append_status_json(status, {.escape_html = true}, &error);
  VERIFY(is_text);
  return base::JsonWriter().begin_object().key("error").raw(error).end_object().take();
}

GatewayRoutes::GatewayRoutes() {
  for (const RouteName& name : kRoutes) {
    const google::protobuf::MethodDescriptor* method = find_method(name);
    GatewayRoute& route = routes_["/v3/" + std::string(name.path)];
    route.method = "/" + std::string(method->service()->full_name()) + "/" + std::string(method->name());
    route.request = &types_.get(*method->input_type());
    route.response = &types_.get(*method->output_type());
    route.client_streams = method->client_streaming();
    route.server_streams = method->server_streaming();
  }
}

const GatewayRoute* GatewayRoutes::find(std::string_view path) const {
  const auto found = routes_.find(std::string(path));
  return found == routes_.end() ? nullptr : &found->second;
}

Gateway::Gateway(asio::any_io_executor executor, rpc::LocalCalls& calls, size_t body_bytes_max)
    : executor_(std::move(executor)),
      calls_(calls),
      body_bytes_max_(body_bytes_max),
      routes_(std::make_shared<const GatewayRoutes>()) {}

bool Gateway::is_duplex(std::string_view method, std::string_view target) {
  static const std::vector<std::string> paths = [] {
    std::vector<std::string> streaming;
    for (const RouteName& route : kRoutes) {
      if (!find_method(route)->server_streaming()) continue;
      for (const char* prefix : {"/v3/", "/v3beta/", "/v3alpha/"}) streaming.push_back(prefix + std::string(route.path));
    }
    return streaming;
  }();
  return method == "POST" && std::ranges::find(paths, target.substr(0, target.find('?'))) != paths.end();
}

void Gateway::serve(std::shared_ptr<HttpCall> call, const Target& target, Metadata cors, bool by_certificate) {
  if (target.path == kSwaggerPath && call->request().method == "GET") {
    HttpResponse response;
    response.headers = std::move(cors);
    response.headers.add("Content-Type", "application/json");
    response.body = swagger();
    return call->finish(std::move(response));
  }
  const GatewayRoute* const route = routes_->find(target.path);
  const rpc::HttpRequest& request = call->request();
  if (request.upgrade) {
    return serve_gateway_socket(executor_, calls_, routes_, route, std::move(call), cors, body_bytes_max_, by_certificate);
  }
  static const GatewayRoute kNowhere;
  const auto exchange = std::make_shared<Exchange>(std::move(call), route == nullptr ? kNowhere : *route, std::move(cors));
  if (route == nullptr) return exchange->fail(Status(Code::kNotFound, "Not Found"), false);
  if (request.method != "POST") return exchange->fail(Status(Code::kUnimplemented, "Method Not Allowed"), false);
  Result<rpc::LocalCaller> caller = gateway_caller(request, by_certificate);
  if (!caller.ok()) return exchange->fail(caller.status(), false);

  if (route->client_streams || route->server_streams) {
    return net::spawn(executor_, "gateway stream", serve_stream(exchange, calls_, std::move(*caller), body_bytes_max_));
  }

  std::string message;
  wire::JsonScanner scanner;
  std::string_view rest = request.body;
  wire::JsonScanner::Got got = scanner.scan(&rest);
  if (got == wire::JsonScanner::Got::kMore) got = scanner.finish();
  Status read;
  if (got == wire::JsonScanner::Got::kError) read = Status(Code::kInvalidArgument, scanner.error());
  if (got == wire::JsonScanner::Got::kDocument) {
    std::string_view document = std::string_view(request.body).substr(0, request.body.size() - rest.size());
    document.remove_prefix(document.find_first_not_of(" \t\r\n"));
    read = wire::json_to_message(document, *route->request, &message);
  }
  if (!read.ok()) return exchange->fail(read, false);
  auto done = [exchange, executor = executor_](rpc::LocalAnswer answer) {
    if (!answer.status.ok()) return exchange->fail(answer.status, true);
    if (!answer.source) return exchange->answer(answer.message);
    net::spawn(executor, "gateway answer", send_source(exchange, std::move(answer.source)));
  };
  const std::shared_ptr<rpc::LocalUnary> unary =
      calls_.call(route->method, std::move(*caller), std::move(message), std::move(done));
  if (unary) exchange->call->on_closed([unary] { unary->cancel(); });
}

}  // namespace web
