#include "web/v2_keys.h"

#include <absl/strings/ascii.h>
#include <absl/strings/str_join.h>

#include <algorithm>
#include <charconv>
#include <limits>

#include "base/bytes.h"
#include "base/flags.h"
#include "base/json/document.h"
#include "base/json/writer.h"
#include "base/text/clean_path.h"
#include "base/text/trimmed.h"
#include "cluster/config.h"
#include "cluster/membership.h"
#include "member/access/access.h"
#include "member/admission/admission.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/metrics.h"
#include "member/replication/reconfiguration.h"
#include "net/timer_wait.h"
#include "net/url.h"
#include "rpc/response_queue.h"
#include "web/rest/rest_request.h"

namespace web {
namespace {

using cluster::v2_error;
using cluster::V2Response;
using etcdserverpb::Request;
using rpc::HttpCall;
using rpc::HttpResponse;

constexpr std::string_view kKeys = "/v2/keys", kMembers = "/v2/members", kMachines = "/v2/machines", kStats = "/v2/stats/";
constexpr auto kTick = std::chrono::milliseconds(500);
constexpr base::Duration kFollowerExpiryDelay = std::chrono::seconds(2);  // for the leader to let keys expire
constexpr int64_t kSecond = 1'000'000'000;
constexpr int64_t kExpirationMax = std::numeric_limits<int64_t>::max() - 60 * kSecond;  // leaves room to add delays

// In lower case, without parameters.
std::string media_type_of(const rpc::HttpRequest& request) {
  const std::string_view field = request.headers.find("content-type");
  return absl::AsciiStrToLower(std::string(base::trimmed(field.substr(0, field.find(';')), " \t")));
}

// The parameters of a request, from the query or a form.
class Form {
 public:
  Form(const rpc::HttpRequest& request, const Target& target) {
    const bool is_form = media_type_of(request) == "application/x-www-form-urlencoded";
    const bool has_form = is_form && (request.method == "PUT" || request.method == "POST");
    if (has_form) pairs_ = parse_target("/?" + request.body).query;
    // A skipped pair could be the value, or the condition of a compare-and-swap.
    base::Status decodes = check_query_decodes(target.raw_query);
    if (decodes.ok() && has_form) decodes = check_query_decodes(request.body);
    if (!decodes.ok()) fail(cluster::v2::kInvalidForm, std::string(decodes.text()));
    pairs_.insert(pairs_.end(), target.query.begin(), target.query.end());
  }

  const std::string* find(std::string_view name) const {
    const auto found = std::ranges::find(pairs_, name, &std::pair<std::string, std::string>::first);
    return found == pairs_.end() ? nullptr : &found->second;
  }
  std::string text(std::string_view name) const {
    const std::string* value = find(name);
    return value == nullptr ? std::string() : *value;
  }
  bool flag(const char* name) {
    const std::string* value = find(name);
    if (value == nullptr) return false;
    const base::Result<bool> read = base::flags::parse_bool(*value);
    if (!read.ok()) fail(cluster::v2::kInvalidField, "invalid value for \"" + std::string(name) + "\"");
    return read.ok() && *read;
  }
  uint64_t number(const char* name, int error) {
    const std::string* value = find(name);
    uint64_t out = 0;
    if (value == nullptr) return out;
    const auto read = std::from_chars(value->data(), value->data() + value->size(), out);
    if (read.ec != std::errc() || read.ptr != value->data() + value->size()) {
      fail(error, "invalid value for \"" + std::string(name) + "\"");
    }
    return out;
  }

  // Keeps the first error.
  void fail(int code, std::string cause) {
    if (error_ == 0) error_ = code, cause_ = std::move(cause);
  }
  int error() const { return error_; }
  const std::string& cause() const { return cause_; }

 private:
  std::vector<std::pair<std::string, std::string>> pairs_;
  int error_ = 0;
  std::string cause_;
};

void read_form(Form& form, int64_t now_ns, Request* request) {
  request->set_previndex(form.number("prevIndex", cluster::v2::kIndexNaN));
  request->set_since(form.number("waitIndex", cluster::v2::kIndexNaN));
  request->set_recursive(form.flag("recursive"));
  request->set_sorted(form.flag("sorted"));
  request->set_wait(form.flag("wait"));
  request->set_dir(form.flag("dir"));
  request->set_quorum(form.flag("quorum"));
  request->set_stream(form.flag("stream"));
  if (request->wait() && request->method() != "GET")
    form.fail(cluster::v2::kInvalidField, "\"wait\" can only be used with GET requests");
  request->set_prevvalue(form.text("prevValue"));
  if (form.find("prevValue") != nullptr && request->prevvalue().empty()) {
    form.fail(cluster::v2::kPrevValueRequired, "\"prevValue\" cannot be empty");
  }
  const bool has_ttl = !form.text("ttl").empty();
  if (has_ttl) {
    const auto ttl_max = static_cast<uint64_t>((kExpirationMax - now_ns) / kSecond);
    const uint64_t ttl = std::min(form.number("ttl", cluster::v2::kTtlNaN), ttl_max);
    request->set_expiration(now_ns + static_cast<int64_t>(ttl) * kSecond);
  }
  if (form.find("prevExist") != nullptr) request->set_prevexist(form.flag("prevExist"));
  request->set_val(form.text("value"));
  if (form.flag("refresh")) {
    request->set_refresh(true);
    if (!request->val().empty()) form.fail(cluster::v2::kRefreshValue, "A value was provided on a refresh");
    if (!has_ttl) form.fail(cluster::v2::kRefreshTtl, "No TTL value set");
  }
}

std::string v2_member(const cluster::Member& member) {
  base::JsonWriter json;
  json.begin_object().field("id", base::hex(member.id.value())).field("name", member.name);
  json.key("peerURLs").array(member.peer_urls).key("clientURLs").array(member.client_urls);
  return json.end_object().take();
}

// Parses {"peerURLs": [...]}. Empty: the body is invalid.
std::vector<std::string> read_peer_urls(const std::string& body) {
  const nlohmann::json object = base::parse_json(body);
  std::vector<std::string> texts;
  if (!object.is_object() || !object.contains("peerURLs") || !object["peerURLs"].is_array()) return texts;
  for (const nlohmann::json& url : object["peerURLs"])
    texts.push_back(url.is_string() ? url.get<std::string>() : std::string());
  const base::Result<net::Urls> urls = net::parse_urls(texts);
  return urls.ok() ? net::texts(*urls) : std::vector<std::string>();
}

std::string message_json(std::string_view why) { return base::flat_json({{"message", why}}); }

V2Response unauthorized() { return v2_error(cluster::v2::kUnauthorized, "Insufficient credentials", 0); }

int http_status_of(const base::Status& status) {
  return status.code() == base::Code::kFailedPrecondition || status.code() == base::Code::kInvalidArgument ? 409 : 500;
}

}  // namespace

// Responds to a write once it is applied or has failed.
class V2Keys::Waiter final : public member::Waiter {
 public:
  Waiter(V2Keys& keys, V2Call v2_call) : keys_(keys), call_(std::move(v2_call)) {}

  void done(member::Outcome outcome) override {
    if (!outcome.status.ok()) {
      return keys_.answer(call_, v2_error(cluster::v2::kRaftInternal, std::string(outcome.status.text()), 0));
    }
    V2Response answer = V2Response::decode(outcome.fields, static_cast<uint64_t>(outcome.revision));
    keys_.stats_.count_write(call_.request, answer.status < 300);
    if (call_.no_value && answer.status < 300 && call_.request.method() != "DELETE") {
      answer.body.resize(answer.body.find(",\"node\""));
      answer.body += "}\n";
    }
    keys_.answer(call_, std::move(answer));
  }

 private:
  V2Keys& keys_;
  const V2Call call_;
};

class V2Keys::QueuedCall final : public member::Admission::Job {
 public:
  QueuedCall(V2Keys& keys, V2Call v2_call, bool writes) : keys_(keys), call_(std::move(v2_call)), writes_(writes) {}

  void start(member::Admission::Slot slot) override { keys_.run(std::move(call_), writes_, std::move(slot)); }
  void refuse(base::Status why) override {
    keys_.answer(call_, v2_error(cluster::v2::kRaftInternal, std::string(why.text()), 0));
  }
  // A client may close its side of the connection after the request, and still read the response.
  bool abandoned() const override { return false; }
  std::string_view path() const { return call_.request.path(); }

 private:
  V2Keys& keys_;
  V2Call call_;
  const bool writes_;
};

V2Keys::V2Keys(asio::io_context& home, const member::Components& parts)
    : parts_(parts), store_(parts.v2_store), timer_(home), stats_(parts.environment.loop.clock().unix_ns()) {
  store_.set_on_change([this] { notify_all(); });
  tick();
}

V2Keys::~V2Keys() { store_.set_on_change(nullptr); }

void V2Keys::add_headers(const V2Call& v2_call, int status, uint64_t index, rpc::Metadata* headers) const {
  *headers = v2_call.cors;
  headers->add("Content-Type", "application/json");
  headers->add("X-Etcd-Cluster-Id", base::hex(parts_.membership.cluster_id()));
  headers->add("X-Etcd-Index", std::to_string(index));
  if (status >= 300) return;
  headers->add("X-Raft-Index", std::to_string(parts_.consensus.committed_index().value()));
  headers->add("X-Raft-Term", std::to_string(parts_.consensus.term().value()));
}

void V2Keys::answer(const V2Call& v2_call, V2Response answer) const {
  HttpResponse response;
  response.status = answer.status;
  add_headers(v2_call, answer.status, answer.index, &response.headers);
  response.body = std::move(answer.body);
  if (v2_call.slot != nullptr) v2_call.slot->charge(response.body.size(), 0);
  v2_call.call->finish(std::move(response));
}

void V2Keys::serve(const std::shared_ptr<HttpCall>& call, const Target& target, const rpc::Metadata& cors) {
  if (!parts_.access.enabled()) return route(call, target, cors);
  // Another member may have acknowledged `auth disable` already.
  parts_.consensus.catch_up([this, call, target, cors](const base::Status&) { route(call, target, cors); });
}

void V2Keys::route(const std::shared_ptr<HttpCall>& call, const Target& target, const rpc::Metadata& cors) {
  V2Call v2_call{call, cors, {}, false};
  const std::string& path = target.path;
  const std::string& method = call->request().method;
  if (parts_.access.enabled()) return answer(v2_call, unauthorized());
  if (path == kKeys || path.starts_with(std::string(kKeys) + "/")) return serve_keys(std::move(v2_call), target);
  if (path.starts_with(kStats)) return serve_stats(v2_call, std::string_view(path).substr(kStats.size()));
  if (path == "/new") return serve_new(v2_call, target);
  const bool is_members_path = path == kMembers || path.starts_with(std::string(kMembers) + "/");
  if (is_members_path) return serve_members(v2_call, std::string_view(path).substr(kMembers.size()));
  if (path != kMachines) return finish_with(*call, cors, not_found());
  if (method != "GET" && method != "HEAD") return finish_with(*call, cors, method_not_allowed("GET,HEAD"));
  std::vector<std::string> urls;
  for (const auto& [id, member] : parts_.membership.members()) {
    urls.insert(urls.end(), member.client_urls.begin(), member.client_urls.end());
  }
  std::ranges::sort(urls);
  finish_with(*call, cors, with_body("text/plain; charset=utf-8", absl::StrJoin(urls, ", ")));
}

void V2Keys::serve_new(const V2Call& v2_call, const Target& target) {
  const rpc::HttpRequest& http = v2_call.call->request();
  if (http.method != "GET") return finish_with(*v2_call.call, v2_call.cors, method_not_allowed("GET"));
  const bool only_size = target.query.size() == (target.has("size") ? 1U : 0U) && check_query_decodes(target.raw_query).ok();
  if (!only_size) return finish_with(*v2_call.call, v2_call.cors, plain_error(400, "size is the only parameter"));
  const std::string_view size = target.has("size") ? target.value("size") : "3";
  const bool is_valid =
      size.size() <= 2 && size.find_first_not_of('0') != size.npos && size.find_first_not_of("0123456789") == size.npos;
  if (!is_valid) return finish_with(*v2_call.call, v2_call.cors, plain_error(400, "size must be a number from 1 to 99"));
  const auto random_hex = [this] { return base::hex(static_cast<uint64_t>(parts_.consensus.new_lease_id().value())); };
  const std::string path = "/discovery/" + random_hex() + random_hex();
  Request request;
  request.set_method("PUT");
  request.set_path("/1" + path + "/_config/size");
  request.set_limitschecked(true);
  request.set_val(std::string(size));
  const std::string url = (http.secure ? "https://" : "http://") + std::string(http.headers.find("host")) + "/v2/keys" + path;
  parts_.consensus.propose_message(wire::Op::kV2, request, [v2_call, url](const base::Status& done) {
    HttpResponse response =
        done.ok() ? with_body("text/plain; charset=utf-8", url) : plain_error(503, std::string(done.text()));
    finish_with(*v2_call.call, v2_call.cors, std::move(response));
  });
}

void V2Keys::respond_members(const V2Call& v2_call, int status, std::string body) const {
  HttpResponse response = with_body("application/json", std::move(body));
  response.status = status;
  if (status == 204) response.headers.clear();
  response.headers.add("X-Etcd-Cluster-Id", base::hex(parts_.membership.cluster_id()));
  finish_with(*v2_call.call, v2_call.cors, std::move(response));
}

// GET lists the members and POST adds one. PUT /v2/members/ID changes the peer URLs and DELETE removes the member.
void V2Keys::serve_members(const V2Call& v2_call, std::string_view subpath) {
  const rpc::HttpRequest& http = v2_call.call->request();
  const bool adds = http.method == "POST", updates = http.method == "PUT", removes = http.method == "DELETE";
  if (http.method == "GET") return list_members(v2_call, subpath);
  if (!adds && !updates && !removes) {
    return finish_with(*v2_call.call, v2_call.cors, method_not_allowed("GET,POST,DELETE,PUT"));
  }
  const std::string id_text(subpath.substr(subpath.empty() ? 0 : 1));
  if (!adds && id_text.empty()) {
    HttpResponse response = plain_error(405, "Method Not Allowed");
    response.headers.add("X-Etcd-Cluster-Id", base::hex(parts_.membership.cluster_id()));
    return finish_with(*v2_call.call, v2_call.cors, std::move(response));
  }
  const std::optional<uint64_t> id = base::parse_hex(id_text);
  if (!adds && !id) return respond_members(v2_call, 404, message_json("No such member: " + id_text));
  // Pages of other origins cannot send this type unless --cors lets them.
  if (const std::string type = media_type_of(http); !removes && type != "application/json") {
    return respond_members(v2_call, 415, message_json("Bad Content-Type " + type + ", accept application/json"));
  }
  cluster::Member member;
  if (!removes) member.peer_urls = read_peer_urls(http.body);
  if (!removes && member.peer_urls.empty()) {
    return respond_members(v2_call, 400, message_json("the body has no valid peerURLs"));
  }
  const auto is_abandoned = [call = v2_call.call] { return call->closed(); };
  const base::NodeId target(id.value_or(0));
  const auto responder = [this, v2_call, target, removes](int success_status, const std::string& body) {
    return [this, v2_call, target, removes, success_status, body](const base::Status& done) {
      if (done.ok()) return respond_members(v2_call, success_status, body);
      if (done.code() != base::Code::kNotFound) {
        return respond_members(v2_call, http_status_of(done), message_json(done.text()));
      }
      const bool is_gone = removes && parts_.membership.is_removed(target);
      const std::string why = is_gone ? "Member permanently removed: " : "No such member: ";
      respond_members(v2_call, is_gone ? 410 : 404, message_json(why + base::hex(target.value())));
    };
  };
  if (removes) return parts_.reconfiguration.remove(target, responder(204, ""), is_abandoned);
  if (updates) return parts_.reconfiguration.update(target, member.peer_urls, responder(204, ""), is_abandoned);
  member.id = cluster::member_id(member.peer_urls, "", parts_.environment.loop.clock().unix_ns() / kSecond);
  parts_.reconfiguration.add(member, responder(201, v2_member(member) + "\n"), is_abandoned);
}

void V2Keys::list_members(const V2Call& v2_call, std::string_view subpath) const {
  if (subpath.empty() || subpath == "/") {
    base::JsonWriter json;
    json.begin_object().key("members").begin_array();
    for (const auto& [id, member] : parts_.membership.members()) json.raw(v2_member(member));
    return respond_members(v2_call, 200, json.end_array().end_object().take() + "\n");
  }
  if (subpath != "/leader") return respond_members(v2_call, 404, message_json("Not found"));
  const cluster::Member* leader = parts_.membership.find(parts_.consensus.leader());
  if (leader == nullptr) return respond_members(v2_call, 503, message_json("During election"));
  respond_members(v2_call, 200, v2_member(*leader) + "\n");
}

void V2Keys::serve_stats(const V2Call& v2_call, std::string_view which) {
  const auto respond = [&](HttpResponse response) { finish_with(*v2_call.call, v2_call.cors, std::move(response)); };
  if (which != "self" && which != "leader" && which != "store") return respond(not_found());
  if (v2_call.call->request().method != "GET") return respond(method_not_allowed("GET"));
  const int64_t now_ns = parts_.environment.loop.clock().unix_ns();
  stats_.observe_leader(parts_.consensus.leader(), now_ns);
  if (which == "leader" && !parts_.consensus.is_leader())
    return respond_members(v2_call, 403, message_json("not current leader"));
  respond(with_body("application/json", which == "self"     ? stats_.self_json(parts_.membership, parts_.config.name, now_ns)
                                        : which == "leader" ? V2Stats::leader_json(parts_.membership)
                                                            : stats_.store_json(store_.expired_count(), watches_.size())));
}

void V2Keys::serve_keys(V2Call v2_call, const Target& target) {
  const rpc::HttpRequest& http = v2_call.call->request();
  constexpr std::string_view kV2Methods[] = {"HEAD", "GET", "PUT", "POST", "DELETE"};
  if (std::ranges::find(kV2Methods, http.method) == std::end(kV2Methods)) {
    return finish_with(*v2_call.call, v2_call.cors, method_not_allowed("HEAD,GET,PUT,POST,DELETE"));
  }
  Request& request = v2_call.request;
  request.set_method(http.method);
  request.set_path(base::clean_path(std::string_view(target.path).substr(kKeys.size())));
  Form form(http, target);
  read_form(form, parts_.environment.loop.clock().unix_ns(), &request);
  v2_call.no_value = form.flag("noValueOnSuccess");
  if (form.error() != 0) return answer(v2_call, v2_error(form.error(), form.cause(), 0));
  const bool writes = http.method != "GET" && http.method != "HEAD";
  if (!writes && request.wait()) return wait(v2_call);
  admit(std::move(v2_call), writes);
}

void V2Keys::admit(V2Call v2_call, bool writes) {
  const std::shared_ptr<HttpCall> call = v2_call.call;
  const rpc::HttpRequest& http = call->request();
  const member::Lane read_lane = v2_call.request.recursive() ? member::Lane::kScan : member::Lane::kGet;
  auto job = std::make_unique<QueuedCall>(*this, std::move(v2_call), writes);
  const member::Demand demand{writes ? member::Lane::kWrite : read_lane,
                              http.target.size() + http.body.size(),
                              job->path(),
                              http.peer,
                              http.connection.get(),
                              /*is_built_whole=*/true};
  if (parts_.admission.try_start(demand, [&job](member::Admission::Slot slot) { job->start(std::move(slot)); })) return;
  parts_.admission.enqueue(demand, http.tls_common_name, std::move(job));
}

void V2Keys::run(V2Call v2_call, bool writes, member::Admission::Slot slot) {
  if (parts_.access.enabled()) return answer(v2_call, unauthorized());  // enabled while the request was queued
  v2_call.slot = std::make_shared<member::Admission::Slot>(std::move(slot));
  if (writes) return propose(std::move(v2_call));
  if (!v2_call.request.quorum()) return read(v2_call);
  parts_.consensus.linearizable_barrier([this, v2_call = std::move(v2_call)](const base::Status& barrier) {
    if (barrier.ok()) return read(v2_call);
    answer(v2_call, v2_error(cluster::v2::kRaftInternal, std::string(barrier.text()), 0));
  });
}

void V2Keys::read(const V2Call& v2_call, bool has_waited) {
  if (parts_.access.enabled()) return answer(v2_call, unauthorized());  // enabled since the request arrived
  const int64_t now_ns = parts_.environment.loop.clock().unix_ns();
  V2Response found = store_.get(v2_call.request.path(), v2_call.request.recursive(), now_ns);
  const rpc::MemoryAccount* account = v2_call.call->request().connection.get();
  if (!has_waited && !rpc::ResponseQueue::has_room_for(account, found.body)) {
    V2Call waiting = v2_call;
    waiting.slot.reset();
    const auto repeat = [this, waiting](const rpc::ResponseQueue::Grant&) { read(waiting, /*has_waited=*/true); };
    const auto is_wanted = [call = v2_call.call] { return !call->closed(); };
    return rpc::ResponseQueue::wait(*account, found.body.size(), is_wanted, lifetime_.guard(repeat));
  }
  stats_.count_read(found.status < 300);
  answer(v2_call, std::move(found));
}

void V2Keys::propose(V2Call v2_call) {
  const int64_t quota = parts_.config.quota_backend_bytes;
  const uint64_t bytes_max = quota < 0 ? UINT64_MAX : static_cast<uint64_t>(std::max(quota, cluster::kQuotaBytesDefault));
  if (std::optional<V2Response> refusal = store_.check_limits(v2_call.request, bytes_max)) {
    return answer(v2_call, std::move(*refusal));
  }
  Request request = v2_call.request;
  request.set_limitschecked(true);
  request.set_path("/1" + request.path());  // the prefix under which etcd up to 3.5 stores v2 keys
  parts_.consensus.propose_own(wire::Op::kV2, request.SerializeAsString(), std::make_unique<Waiter>(*this, std::move(v2_call)));
}

// --- waiting ---

void V2Keys::wait(const V2Call& v2_call) {
  const Request& request = v2_call.request;
  PendingWatch watch;
  watch.call = v2_call.call;
  watch.wait.path = request.path();
  watch.wait.recursive = request.recursive();
  watch.wait.since = request.since() == 0 ? store_.index() + 1 : request.since();
  watch.stream = request.stream();
  const auto found = store_.find_event(watch.wait);
  if (!found.ok()) {
    return answer(v2_call, v2_error(cluster::v2::kEventIndexCleared, std::string(found.status().text()), store_.index()));
  }
  parts_.environment.metrics.v2_watch_requests.add();
  rpc::Metadata headers;
  add_headers(v2_call, 200, store_.index(), &headers);
  v2_call.call->begin(200, std::move(headers));  // sent now, so that the client knows its wait is registered
  if (notify(watch)) return;
  watches_.emplace(++watches_begun_, std::move(watch));
  parts_.environment.metrics.v2_watchers.set(static_cast<double>(watches_.size()));
  v2_call.call->on_closed([this, number = watches_begun_] { watches_.erase(number); });
}

bool V2Keys::notify(PendingWatch& watch) const {
  if (watch.call->closed() || parts_.access.enabled()) {  // enabled since the wait began
    watch.call->end();
    return true;
  }
  for (;;) {
    const auto found = store_.find_event(watch.wait);
    if (found.ok() && *found == nullptr) {
      // The wait must not end when events of other keys leave the history.
      watch.wait.since = std::max(watch.wait.since, store_.index() + 1);
      return false;
    }
    const int64_t now_ns = parts_.environment.loop.clock().unix_ns();
    // A stream whose client is behind continues from the history at a later tick.
    if (found.ok() && !watch.call->try_write("")) return false;
    const bool sent = found.ok() && watch.call->try_write(cluster::V2Store::event_json(**found, now_ns));
    if (!sent || !watch.stream) {
      watch.call->end();
      return true;
    }
    watch.wait.since = (*found)->node().modified_index() + 1;
  }
}

void V2Keys::notify_all() {
  for (auto watch = watches_.begin(); watch != watches_.end();) {
    watch = notify(watch->second) ? watches_.erase(watch) : std::next(watch);
  }
  parts_.environment.metrics.v2_watchers.set(static_cast<double>(watches_.size()));
  parts_.environment.metrics.v2_expires.set_total(store_.expired_count());
}

// Resumes streams and expires keys. The leader proposes the expiry; a follower steps in if the leader does not serve v2.
void V2Keys::tick() {
  timer_.expires_after(kTick);
  net::on_expiry(timer_, lifetime_, [this] {
    if (parts_.consensus.stopping()) return;
    const base::Clock& clock = parts_.environment.loop.clock();
    notify_all();
    const int64_t next_ns = store_.next_expiration(), now_ns = clock.unix_ns();
    stats_.observe_leader(parts_.consensus.leader(), now_ns);
    const int64_t delay_ns = parts_.consensus.is_leader() ? 0 : kFollowerExpiryDelay.count();
    if (next_ns != 0 && next_ns + delay_ns <= now_ns) {
      Request sync;
      sync.set_method("SYNC");
      sync.set_time(now_ns);
      parts_.consensus.propose_message(wire::Op::kV2, sync, [](const base::Status&) {});
    }
    tick();
  });
}

}  // namespace web
