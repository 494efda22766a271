#include "web/rest/rest_request.h"

#include <charconv>

#include "auth/errors.h"
#include "base/bytes.h"
#include "base/flags.h"
#include "base/text/prefix.h"
#include "base/text/split.h"
#include "client/stamp_text.h"
#include "member/errors.h"
#include "member/read_slots.h"
#include "mvcc/request.h"
#include "net/wake.h"
#include "rpc.pb.h"
#include "rpc/response_queue.h"
#include "web/gateway.h"
#include "wire/json.h"

namespace web {

using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr std::string_view kOpenEnd("\0", 1);

Status invalid(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

std::optional<int64_t> parse_number(std::string_view text) {
  int64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (text.empty() || error != std::errc() || end != text.data() + text.size() || number < 0) return std::nullopt;
  return number;
}

// Accepts `"7"`, W/"7" from a compressing proxy, and a plain 7.
std::optional<int64_t> parse_etag(std::string_view tag) {
  if (tag.starts_with("W/")) tag.remove_prefix(2);
  if (tag.size() > 2 && tag.front() == '"' && tag.back() == '"') tag = tag.substr(1, tag.size() - 2);
  return parse_number(tag);
}

struct PendingCall {
  explicit PendingCall(asio::io_context& home) : answered(home) {}
  net::Wake answered;
  std::optional<rpc::LocalAnswer> answer;
};

}  // namespace

// --- requests ---

bool Precondition::holds_for(int64_t mod_revision) const {
  switch (kind) {
    case Kind::kNone:
      return true;
    case Kind::kExists:
      return mod_revision != 0;
    case Kind::kAbsent:
      return mod_revision == 0;
    case Kind::kRevisionEquals:
      return mod_revision == revision;
    case Kind::kRevisionDiffers:
      return mod_revision != revision;
  }
  return false;
}

Result<Precondition> read_precondition(const rpc::Metadata& headers) {
  const std::string_view match = headers.find("if-match"), none_match = headers.find("if-none-match");
  if (match.data() == nullptr && none_match.data() == nullptr) return Precondition();
  if (match.data() != nullptr && none_match.data() != nullptr) return invalid("If-Match and If-None-Match exclude each other");
  const bool is_if_match = match.data() != nullptr;
  const std::string_view tag = is_if_match ? match : none_match;
  Precondition out;
  if (tag == "*") {
    out.kind = is_if_match ? Precondition::Kind::kExists : Precondition::Kind::kAbsent;
    return out;
  }
  const std::optional<int64_t> revision = parse_etag(tag);
  if (!revision) {
    return invalid(std::string(is_if_match ? "If-Match" : "If-None-Match") +
                   " takes one ETag of this server, such as \"7\", or *");
  }
  out.kind = is_if_match ? Precondition::Kind::kRevisionEquals : Precondition::Kind::kRevisionDiffers;
  out.revision = *revision;
  return out;
}

Result<int64_t> read_number(const Target& target, std::string_view name, int64_t fallback) {
  if (!target.has(name)) return fallback;
  const std::optional<int64_t> number = parse_number(target.value(name));
  if (!number) return invalid(std::string(name) + " takes a number");
  return *number;
}

Status check_query_decodes(std::string_view raw_query) {
  constexpr size_t kShownBytesMax = 100;
  for (const std::string& pair : base::split(raw_query, '&')) {
    if (pair.empty() || !parse_target("?" + pair).query.empty()) continue;
    return invalid(base::flags::quote(pair.substr(0, kShownBytesMax)) + " is malformed: write % as %25 and ; as %3B");
  }
  return {};
}

bool RestRequest::flag(std::string_view name) const {
  if (!target.has(name)) return false;
  const Result<bool> value = base::flags::parse_bool(target.value(name));
  return target.value(name).empty() || (value.ok() && *value);
}

KeySpan span_of_prefix(const std::string& prefix) {
  KeySpan span{prefix.empty() ? std::string(kOpenEnd) : prefix, base::end_of_prefix(prefix)};
  if (span.end.empty()) span.end = kOpenEnd;
  return span;
}

rpc::LocalCaller rest_caller(const RestRequest& request) {
  const rpc::HttpRequest& http = request.http();
  rpc::LocalCaller caller;
  for (const std::string_view name : {"token", "authorization"}) {
    const std::string_view value = request.token.empty() ? http.headers.find(name) : std::string_view(request.token);
    if (value.data() != nullptr) caller.metadata.append(name, value);
  }
  caller.peer = http.peer;
  caller.connection = http.connection;
  caller.tls_common_name = http.tls_common_name;
  return caller;
}

asio::awaitable<member::SlotPool::Slot> take_value_slot(RestRequestPtr request, bool awaits_room) {
  struct Grant {
    explicit Grant(asio::io_context& home) : given(home) {}
    net::Wake given;
    member::SlotPool::Slot slot;
  };
  const rpc::HttpRequest& http = request->http();
  const member::ClientKey client = member::ClientKey::of(http.tls_common_name, http.peer, http.connection.get());
  const auto grant = std::make_shared<Grant>(request->site->home);
  const auto granted = [grant](member::SlotPool::Slot slot) {
    grant->slot = std::move(slot);
    grant->given.notify();
  };
  member::SlotPool& slots = request->site->parts.read_slots.whole_values;
  slots.take(client, [] { return true; }, granted);
  co_await grant->given.wait();
  if (!awaits_room || rpc::ResponseQueue::has_room(http.connection.get())) co_return std::move(grant->slot);

  // Other requests may use the slot while this one waits for room.
  constexpr size_t kValueBytesExpected = 1 << 20;
  grant->slot.reset();
  rpc::ResponseQueue::wait(*http.connection, kValueBytesExpected, [request] { return !request->call->closed(); }, granted);
  co_await grant->given.wait();
  rpc::ResponseQueue::Grant room = std::move(grant->slot);
  slots.take(client, [] { return true; }, granted);
  co_await grant->given.wait();
  co_return std::make_shared<std::pair<member::SlotPool::Slot, decltype(room)>>(std::move(grant->slot), std::move(room));
}

asio::awaitable<Result<std::string>> read_all_chunks(std::shared_ptr<SourceReader> source) {
  std::string message;
  message.reserve(source->left());
  while (source->left() > 0) {
    const Result<std::string> chunk = co_await SourceReader::read(source, /*has_slot=*/true);
    if (!chunk.ok()) co_return chunk.status();
    message += *chunk;
  }
  co_return message;
}

asio::awaitable<Result<std::string>> read_fields(RestRequestPtr request, std::shared_ptr<SourceReader> source,
                                                 std::string* unparsed, bool awaits_room) {
  member::SlotPool::Slot slot;
  while (source->left() > 0) {
    if (slot == nullptr && unparsed->size() >= rpc::kChunkBytesMin) slot = co_await take_value_slot(request, awaits_room);
    const Result<std::string> chunk = co_await SourceReader::read(source, slot != nullptr);
    if (!chunk.ok()) co_return chunk.status();
    const size_t whole_bytes = wire::whole_fields(unparsed->append(*chunk));
    if (whole_bytes == 0) continue;
    std::string fields = unparsed->substr(whole_bytes);
    fields.swap(*unparsed);
    fields.resize(whole_bytes);
    co_return fields;
  }
  co_return mvcc::errors::malformed();
}

asio::awaitable<rpc::LocalAnswer> call_service(std::shared_ptr<RestSite> site, RestRequestPtr request, std::string method,
                                               std::string message) {
  const auto pending = std::make_shared<PendingCall>(site->home);
  rpc::LocalCalls::Done done = [pending](rpc::LocalAnswer answer) {
    pending->answer = std::move(answer);
    pending->answered.notify();
  };
  (void)site->calls.call(method, rest_caller(*request), std::move(message), std::move(done));
  while (!pending->answer) co_await pending->answered.wait();
  rpc::LocalAnswer answer = std::move(*pending->answer);
  if (!answer.status.ok() || !answer.source) co_return answer;
  auto source = std::make_shared<SourceReader>(site->home.get_executor(), std::move(answer.source), request->http());
  Result<std::string> collected = co_await read_all_chunks(std::move(source));
  answer.status = collected.status();
  if (collected.ok()) answer.message = std::move(*collected);
  co_return answer;
}

// --- responses ---

int rest_status(const Status& status) {
  if (status == mvcc::errors::compacted()) return 410;
  if (status == member::errors::request_too_large()) return 413;
  if (status == member::errors::no_space()) return 507;
  if (status == auth::errors::user_empty() || status == auth::errors::login_failed()) return 401;
  return http_status(status.code());
}

std::string rest_refusal_json(std::string_view target, int http_status, const std::string& why) {
  if (!target.starts_with(kRestRoot)) return {};
  const Code code = http_status == 400 ? Code::kInvalidArgument : http_status == 503 ? Code::kUnavailable : Code::kUnknown;
  std::string json;
  if (!append_status_json(http_status == 413 ? member::errors::request_too_large() : Status(code, why), {}, &json)) return {};
  return json + "\n";
}

namespace {

// Values are user data: browsers must not run them as scripts or pages, and other origins must not embed them.
void add_security_headers(rpc::Metadata& headers) {
  headers.append("Cache-Control", "no-cache");
  headers.append("Cross-Origin-Resource-Policy", "same-origin");
  headers.append("X-Content-Type-Options", "nosniff");
}

}  // namespace

void RestRequest::finish(rpc::HttpResponse response) const {
  add_security_headers(response.headers);
  finish_with(*call, headers, std::move(response));
}

rpc::Metadata RestRequest::stream_headers(std::string_view type) const {
  rpc::Metadata out = headers;
  out.append("Content-Type", type);
  add_security_headers(out);
  return out;
}

void RestRequest::fail(const Status& status) const { fail(rest_status(status), status); }

void RestRequest::fail(int http_status, const Status& status, int64_t revision) const {
  if (!token.empty() && (status == auth::errors::bad_token() || status == auth::errors::old_revision())) {
    site->logins.forget(token);
  }
  rpc::HttpResponse response;
  response.status = http_status;
  response.headers.add("Content-Type", "application/json");
  if (revision != 0) response.headers.add("ETag", etag(revision));
  if (http_status == 401) response.headers.add("WWW-Authenticate", "Basic realm=\"etcd\", charset=\"UTF-8\"");
  if (!append_status_json(status, {}, &response.body))
    response.body = R"({"code":13,"message":"the error text is not valid UTF-8"})";
  response.body += '\n';
  finish(std::move(response));
}

std::string etag(int64_t revision) { return '"' + std::to_string(revision) + '"'; }

void write_pair(const wire::KeyValue& pair, bool with_value, base::JsonWriter& json, const stamppb::Stamp* stamp) {
  json.begin_object().bytes_field("key", pair.key);
  if (with_value) json.bytes_field("value", pair.value);
  if (pair.create_revision != 0) json.field("create_revision", pair.create_revision);
  if (pair.mod_revision != 0) json.field("mod_revision", pair.mod_revision);
  if (pair.version != 0) json.field("version", pair.version);
  if (pair.lease != 0) json.field("lease", base::hex(static_cast<uint64_t>(pair.lease)));
  if (stamp != nullptr) client::write_stamp(*stamp, json);
  json.end_object();
}

// --- conditional writes ---

std::string conditional_write(const RestRequest& request, const Precondition& precondition, int64_t lease) {
  using Kind = Precondition::Kind;
  wire::TxnRequest txn;
  wire::Compare compare;
  compare.key = request.key;
  if (precondition.kind == Kind::kExists || precondition.kind == Kind::kAbsent) {
    compare.target = wire::CompareTarget::kVersion;
    compare.given = wire::Compare::Given::kVersion;
    compare.result = precondition.kind == Kind::kExists ? wire::CompareResult::kGreater : wire::CompareResult::kEqual;
  } else {
    compare.target = wire::CompareTarget::kMod;
    compare.given = wire::Compare::Given::kModRevision;
    compare.number = precondition.revision;
    compare.result = precondition.kind == Kind::kRevisionEquals ? wire::CompareResult::kEqual : wire::CompareResult::kNotEqual;
  }
  txn.compare.push_back(compare);
  if (request.http().method == "DELETE") {
    wire::DeleteRangeRequest remove;
    remove.key = request.key;
    txn.success.emplace_back(remove);
  } else {
    wire::PutRequest put;
    put.key = request.key;
    put.value = request.http().body;
    put.lease = lease;
    txn.success.emplace_back(put);
  }
  wire::RangeRequest read_key;
  read_key.key = request.key;
  read_key.keys_only = true;
  txn.failure.emplace_back(read_key);
  return wire::encode(txn);
}

bool check_condition_result(const RestRequest& request, std::string_view txn_response, int64_t* revision) {
  etcdserverpb::TxnResponse response;
  if (!response.ParseFromArray(txn_response.data(), static_cast<int>(txn_response.size()))) {
    request.fail(mvcc::errors::malformed());
    return false;
  }
  *revision = response.header().revision();
  if (response.succeeded()) return true;
  int64_t found = 0;
  if (response.responses_size() > 0 && response.responses(0).response_range().kvs_size() > 0) {
    found = response.responses(0).response_range().kvs(0).mod_revision();
  }
  const std::string text = found == 0 ? "the key does not exist" : "the key is at revision " + std::to_string(found);
  request.fail(412, Status(Code::kFailedPrecondition, text), found);
  return false;
}

void send_put_response(const RestRequest& request, int64_t revision) {
  rpc::HttpResponse response = with_body("application/json", base::flat_json({{"revision", revision}}) + "\n");
  response.headers.add("ETag", etag(revision));
  request.finish(std::move(response));
}

}  // namespace web
