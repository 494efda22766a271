#include "web/rest/rest.h"

#include <algorithm>
#include <set>

#include "base/bytes.h"
#include "base/flags.h"
#include "base/text/percent.h"
#include "base/text/split.h"
#include "base/text/utc_time.h"
#include "base/text/utf8.h"
#include "browse.pb.h"
#include "client/stamp_text.h"
#include "client/undo/history.h"
#include "cluster/config.h"
#include "member/access/access.h"
#include "member/environment.h"
#include "member/errors.h"
#include "member/key_ttl.h"
#include "mvcc/request.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "rpc.pb.h"
#include "web/rest/rest_request.h"
#include "web/source_reader.h"
#include "wire/json.h"
#include "wire/reader.h"

namespace web {

using base::Code;
using base::Result;
using base::Status;
using rpc::HttpResponse;
using rpc::LocalAnswer;
using SitePtr = std::shared_ptr<RestSite>;

namespace {

constexpr std::string_view kMethods = "GET, HEAD, PUT, DELETE";
constexpr int64_t kFolderPageEntries = 1000;  // the most that Browse/List returns

// The query parameters and the methods that take them. Anything else is refused, or `?tll=30s` would store a key forever.
struct Parameter {
  std::string_view name, methods;
  bool is_boolean = false;
};
constexpr Parameter kParameters[] = {{"rev", "GET HEAD"},
                                     {"limit", "GET HEAD"},
                                     {"after", "GET HEAD"},
                                     {"ttl", "PUT"},
                                     {"watch", "GET", true},
                                     {"keys", "GET HEAD", true},
                                     {"text", "GET HEAD", true},
                                     {"key", "GET HEAD", true},
                                     {"serializable", "GET HEAD", true},
                                     {"prefix", "GET HEAD DELETE", true}};

Status bad_query(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

// parse_target() skips pairs that do not decode and does not distinguish `prefix` from `prefix=`, so this reads the raw query.
Status check_parameters(const RestRequest& request) {
  const std::string& method = request.http().method;
  if (Status decodes = check_query_decodes(request.target.raw_query); !decodes.ok()) return decodes;
  std::set<std::string> seen;
  for (const std::string& pair : base::split(request.target.raw_query, '&')) {
    if (pair.empty()) continue;
    const auto [name, value] = parse_target("?" + pair).query.at(0);
    const auto parameter = std::ranges::find(kParameters, name, &Parameter::name);
    if (parameter == std::end(kParameters) || parameter->methods.find(method) == std::string_view::npos) {
      return bad_query(method + " has no parameter " + base::flags::quote(name));
    }
    if (!seen.insert(name).second) return bad_query(name + " is given more than once");
    if (parameter->is_boolean && pair.find('=') != std::string::npos && !base::flags::parse_bool(value).ok()) {
      return bad_query(name + " takes true or false, not " + base::flags::quote(value));
    }
  }
  if (request.flag("key") && request.flag("prefix")) return bad_query("key and prefix exclude each other");
  const Result<int64_t> revision = read_number(request.target, "rev", 0), limit = read_number(request.target, "limit", 0);
  if (!revision.ok() || !limit.ok()) return revision.ok() ? limit.status() : revision.status();
  const bool has_list_options = *limit != 0 || !request.target.value("after").empty() || request.flag("keys");
  if (has_list_options && (request.flag("watch") || !request.is_range())) {
    return bad_query("limit, after and keys apply only to a list: a path that ends with a slash, or ?prefix");
  }
  return {};
}

bool wants_text(const RestRequest& request) {
  if (request.target.has("text")) return request.flag("text");
  return request.http().headers.find("accept").starts_with("text/plain");
}

void call(const SitePtr& site, const RestRequestPtr& request, std::string_view method, std::string message,
          rpc::LocalCalls::Done done) {
  const std::shared_ptr<rpc::LocalUnary> unary =
      site->calls.call(method, rest_caller(*request), std::move(message), std::move(done));
  if (unary) request->call->on_closed([unary] { unary->cancel(); });
}

// --- one key ---

// The first pair of a RangeResponse; false: there is none.
bool first_pair(std::string_view message, wire::ResponseHeader* header, wire::KeyValue* pair) {
  wire::Reader reader(message, 2);
  uint32_t tag = 0;
  while (reader.next(&tag)) {
    if (tag == wire::bytes_tag(1)) {
      if (!wire::parse(reader.take_bytes(), *header)) return false;
    } else if (tag == wire::bytes_tag(2)) {
      return wire::parse(reader.take_bytes(), *pair);
    } else {
      reader.skip(tag);
    }
  }
  return false;
}

// Browsers display text, and offer to download anything else.
std::string_view content_type_of(std::string_view value) {
  const bool text = value.find('\0') == std::string_view::npos && base::valid_utf8(value);
  return text ? "text/plain; charset=utf-8" : "application/octet-stream";
}

using ValueSlot = member::SlotPool::Slot;

// The time and the author only add to a response, so an error in reading them does not fail it.
// `slot` is that of a long value, which stays in memory for as long as that read takes.
void send_with_stamp(const RestRequestPtr& request, int64_t revision, HttpResponse response, const ValueSlot& slot) {
  stamppb::StampsRequest ask;
  ask.add_keys(request->key);
  ask.add_revisions(revision);
  ask.set_serializable(true);  // This member has just read that revision.
  const auto held = std::make_shared<HttpResponse>(std::move(response));
  call(request->site, request, "/browsepb.Browse/Stamps", ask.SerializeAsString(),
       [request, held, slot](const LocalAnswer& answer) {
         stamppb::StampsResponse found;
         if (answer.status.ok() && found.ParseFromString(answer.message) && found.stamps_size() == 1) {
           const stamppb::Stamp& stamp = found.stamps(0);
           const std::string author = client::author_text(stamp);
           if (stamp.unix_ms() != 0) held->headers.append("X-Etcd-Time", base::utc_time_text(stamp.unix_ms()));
           if (!author.empty()) held->headers.append("X-Etcd-Author", base::percent_encoded(author, ":@"));
         }
         request->finish(std::move(*held));
       });
}

void send_value(const RestRequestPtr& asked, const Precondition& precondition, std::string_view message,
                const ValueSlot& slot) {
  const RestRequest& request = *asked;
  wire::ResponseHeader header;
  wire::KeyValue pair;
  const bool found = first_pair(message, &header, &pair);
  const int64_t revision = found ? pair.mod_revision : 0;
  if (!found) {
    const bool refused =
        precondition.kind == Precondition::Kind::kExists || precondition.kind == Precondition::Kind::kRevisionEquals;
    return request.fail(refused ? 412 : 404, Status(Code::kNotFound, "etcdserver: key not found"));
  }
  HttpResponse response;
  if (!precondition.holds_for(revision)) {
    if (precondition.kind == Precondition::Kind::kRevisionEquals) {
      const std::string text = "the key is at revision " + std::to_string(revision);
      return request.fail(412, Status(Code::kFailedPrecondition, text), revision);
    }
    response.status = 304;
  } else {
    response.headers.append("Content-Type", content_type_of(pair.value));
    response.body = pair.value;
  }
  response.headers.append("ETag", etag(revision));
  response.headers.append("X-Etcd-Revision", std::to_string(header.revision));
  response.headers.append("X-Etcd-Create-Revision", std::to_string(pair.create_revision));
  response.headers.append("X-Etcd-Version", std::to_string(pair.version));
  if (pair.lease != 0) response.headers.append("X-Etcd-Lease", base::hex(static_cast<uint64_t>(pair.lease)));
  send_with_stamp(asked, revision, std::move(response), slot);
}

// The headers depend on the whole value, so it is collected first. That waits while the connection has unread values.
asio::awaitable<void> collect_value(RestRequestPtr request, Precondition precondition, std::shared_ptr<SourceReader> source) {
  constexpr auto kBacklogPollInterval = std::chrono::milliseconds(20);
  const rpc::MemoryAccount& account = *request->http().connection;
  asio::steady_timer pause(request->site->home);
  ValueSlot slot = co_await take_value_slot(request);
  while (account.has_response_backlog()) {
    slot.reset();
    if (request->call->closed()) co_return;
    pause.expires_after(kBacklogPollInterval);
    co_await net::await_expiry(pause);
    if (!account.has_response_backlog()) slot = co_await take_value_slot(request);
  }
  const Result<std::string> message = co_await read_all_chunks(std::move(source));
  message.ok() ? send_value(request, precondition, *message, slot) : request->fail(message.status());
}

void get_value(const SitePtr& site, const RestRequestPtr& request, int64_t revision) {
  const Result<Precondition> precondition = read_precondition(request->http().headers);
  if (!precondition.ok()) return request->fail(precondition.status());
  wire::RangeRequest range;
  range.key = request->key;
  range.revision = revision;
  range.serializable = request->flag("serializable");
  call(site, request, "/etcdserverpb.KV/Range", wire::encode(range),
       [site, request, precondition = *precondition](LocalAnswer answer) {
         if (!answer.status.ok()) return request->fail(answer.status);
         if (!answer.source) return send_value(request, precondition, answer.message, nullptr);
         auto source = std::make_shared<SourceReader>(site->home.get_executor(), std::move(answer.source), request->http());
         net::spawn(site->home.get_executor(), "rest value", collect_value(request, precondition, std::move(source)));
       });
}

// --- lists ---

// Prints a RangeResponse that arrives in chunks, as JSON with one line per key, or as lines of names.
class PairPrinter {
 public:
  PairPrinter(bool as_text, bool with_values) : as_text_(as_text), with_values_(with_values) {}

  void finish(std::string* out) {
    if (as_text_) return;
    begin();
    if (has_pairs_) json_.new_line();
    *out += json_.end_array().field("more", more_).field("count", count_).end_object().take() + "\n";
  }
  // Returns false if the bytes are not whole fields of a RangeResponse.
  bool print(std::string_view fields, std::string* out) {
    wire::Reader reader(fields, 2);
    uint32_t tag = 0;
    while (reader.next(&tag)) {
      wire::KeyValue pair;
      if (tag == wire::bytes_tag(1)) {
        if (!wire::parse(reader.take_bytes(), header_)) return false;
      } else if (tag == wire::varint_tag(3)) {
        more_ = reader.take_bool();
      } else if (tag == wire::varint_tag(4)) {
        count_ = reader.take_int64();
      } else if (tag != wire::bytes_tag(2)) {
        reader.skip(tag);
      } else if (wire::parse(reader.take_bytes(), pair)) {
        print_pair(pair, out);
      } else {
        return false;
      }
    }
    *out += json_.take();
    return reader.ok();
  }

 private:
  void print_pair(const wire::KeyValue& pair, std::string* out) {
    if (as_text_) {
      out->append(escape_path(pair.key)).push_back('\n');
      return;
    }
    begin();
    write_pair(pair, with_values_, json_.new_line());
    has_pairs_ = true;
  }
  void begin() {
    if (std::exchange(header_written_, true)) return;
    json_.begin_object().field("revision", header_.revision).key("entries").begin_array();
  }

  const bool as_text_, with_values_;
  wire::ResponseHeader header_;
  base::JsonWriter json_;
  bool header_written_ = false, has_pairs_ = false, more_ = false;
  int64_t count_ = 0;
};

std::string_view list_content_type(const RestRequest& request) {
  return wants_text(request) ? "text/plain; charset=utf-8" : "application/json";
}

// After a failure beyond the first piece the connection is aborted, so that the list does not look complete.
asio::awaitable<void> send_pairs(RestRequestPtr request, std::shared_ptr<SourceReader> source, PairPrinter printer) {
  bool has_begun = false;
  for (std::string unparsed; source->left() > 0;) {
    std::string out;
    {  // The fields are released before the wait for the client.
      const Result<std::string> fields = co_await read_fields(request, source, &unparsed);
      if (!fields.ok() && !has_begun) request->fail(fields.status());
      if (!fields.ok() || !printer.print(*fields, &out)) co_return;
    }
    if (!std::exchange(has_begun, true)) request->call->begin(200, request->stream_headers(list_content_type(*request)));
    const Status written = co_await request->call->write(std::move(out));
    if (!written.ok()) co_return;
  }
  std::string out;
  printer.finish(&out);
  const Status written = co_await request->call->write(std::move(out));
  if (written.ok()) request->call->end();
}

void list_pairs(const SitePtr& site, const RestRequestPtr& request, int64_t revision, int64_t limit) {
  const KeySpan span = span_of_prefix(request->key);
  const std::string after = std::string(request->target.value("after")) + '\0';
  wire::RangeRequest range;
  range.key = request->target.has("after") && after > span.begin ? after : span.begin;
  range.range_end = span.end;
  range.revision = revision;
  range.limit = limit;
  range.serializable = request->flag("serializable");
  range.keys_only = request->flag("keys") || wants_text(*request);
  if (span.end != std::string_view("\0", 1) && range.key >= range.range_end) {
    return request->fail(400, Status(Code::kInvalidArgument, "after names a key beyond the prefix"));
  }
  const bool with_values = !range.keys_only;
  call(site, request, "/etcdserverpb.KV/Range", wire::encode(range), [site, request, with_values](LocalAnswer answer) {
    if (!answer.status.ok()) return request->fail(answer.status);
    PairPrinter printer(wants_text(*request), with_values);
    if (answer.source) {
      auto source = std::make_shared<SourceReader>(site->home.get_executor(), std::move(answer.source), request->http());
      return net::spawn(site->home.get_executor(), "rest list", send_pairs(request, std::move(source), std::move(printer)));
    }
    HttpResponse response;
    if (!printer.print(answer.message, &response.body)) return request->fail(mvcc::errors::malformed());
    printer.finish(&response.body);
    response.headers.append("Content-Type", list_content_type(*request));
    request->finish(std::move(response));
  });
}

std::string print_folder(const browsepb::ListResponse& list, const stamppb::StampsResponse& stamps, bool as_text) {
  if (as_text) {
    std::string out;
    for (const browsepb::Entry& entry : list.entries()) out.append(escape_path(entry.name())).push_back('\n');
    return out;
  }
  base::JsonWriter json;
  json.begin_object().field("revision", list.header().revision()).key("entries").begin_array();
  for (int next = 0; const browsepb::Entry& entry : list.entries()) {
    json.new_line();
    if (entry.folder()) {
      json.begin_object().bytes_field("folder", entry.name()).field("keys", entry.keys()).end_object();
    } else {
      wire::KeyValue pair;
      pair.key = entry.name();
      pair.create_revision = entry.create_revision();
      pair.mod_revision = entry.mod_revision();
      pair.version = entry.version();
      write_pair(pair, false, json, next < stamps.stamps_size() ? &stamps.stamps(next++) : nullptr);
    }
  }
  if (!list.entries().empty()) json.new_line();
  return json.end_array().field("more", list.more()).field("count", list.keys()).end_object().take() + "\n";
}

browsepb::ListRequest folder_request(const RestRequest& request, int64_t limit) {
  browsepb::ListRequest list;
  list.set_prefix(request.key);
  list.set_delimiter("/");
  list.set_after(std::string(request.target.value("after")));
  list.set_limit(limit);
  list.set_serializable(request.flag("serializable"));
  return list;
}

// For the keys of the page, in as many calls as their names need. Those after an error are missing.
asio::awaitable<stamppb::StampsResponse> stamps_of_page(RestRequestPtr request, const browsepb::ListResponse& page) {
  std::vector<client::KeyAt> keys;
  for (const browsepb::Entry& entry : page.entries()) {
    if (!entry.folder()) keys.push_back({entry.name(), entry.mod_revision()});
  }
  stamppb::StampsResponse found;
  for (std::span<const client::KeyAt> rest = keys; !rest.empty();) {
    stamppb::StampsRequest ask = client::take_stamps_request(rest);
    ask.set_serializable(true);
    const LocalAnswer answer =
        co_await call_service(request->site, request, "/browsepb.Browse/Stamps", ask.SerializeAsString());
    if (!answer.status.ok() || !found.MergeFromString(answer.message)) break;
  }
  co_return found;
}

// A long page stays in memory while its stamps are read, so it needs a slot. Waiting for one with the page would bound nothing,
// so the page is dropped and read again. The first read has made the second as current as the caller asked for.
asio::awaitable<LocalAnswer> read_folder_page(RestRequestPtr request, browsepb::ListRequest list, ValueSlot* slot) {
  {
    LocalAnswer first = co_await call_service(request->site, request, "/browsepb.Browse/List", list.SerializeAsString());
    if (slot == nullptr || first.message.size() < rpc::kChunkBytesMin) co_return first;
  }
  *slot = co_await take_value_slot(request);
  list.set_serializable(true);
  co_return co_await call_service(request->site, request, "/browsepb.Browse/List", list.SerializeAsString());
}

// The query that continues after `page`. REQUIRES: the page has entries.
std::string next_page_query(const RestRequest& request, const browsepb::ListResponse& page) {
  std::string query = "?after=" + base::percent_encoded(page.entries().rbegin()->name());
  for (const auto& [name, value] : request.target.query) {
    if (name != "after") query += "&" + name + (value.empty() ? "" : "=" + base::percent_encoded(value));
  }
  return query;
}

// Plain text has no place for "more", so without a limit it lists the whole folder, page by page. Each page is read at the
// revision that is then current. A failure after the first page aborts the connection, so that the list does not look complete.
asio::awaitable<void> list_folder(RestRequestPtr request, int64_t limit) {
  const bool as_text = wants_text(*request), lists_all = as_text && limit == 0 && request->http().method == "GET";
  browsepb::ListRequest list = folder_request(*request, lists_all ? kFolderPageEntries : limit);
  for (bool streaming = false;; streaming = true) {
    ValueSlot slot;
    const LocalAnswer answer = co_await read_folder_page(request, list, as_text ? nullptr : &slot);
    browsepb::ListResponse page;
    const Status read = answer.status.ok() && !page.ParseFromString(answer.message) ? mvcc::errors::malformed() : answer.status;
    if (!read.ok() && !streaming) request->fail(read);
    if (!read.ok()) co_return;
    const bool more = page.more() && !page.entries().empty();
    stamppb::StampsResponse stamps;
    if (!as_text) stamps = co_await stamps_of_page(request, page);
    std::string body = print_folder(page, stamps, as_text);
    if (!streaming && !(more && lists_all)) {
      HttpResponse response = with_body(std::string(list_content_type(*request)), std::move(body));
      if (more) {
        response.headers.add("Link", "<" + std::string(kRestRoot) + base::percent_encoded(request->key, "/") +
                                         next_page_query(*request, page) + ">; rel=\"next\"");
      }
      co_return request->finish(std::move(response));
    }
    if (!streaming) request->call->begin(200, request->stream_headers(list_content_type(*request)));
    const Status written = co_await request->call->write(std::move(body));
    if (!written.ok()) co_return;
    if (!more) co_return request->call->end();
    list.set_after(page.entries().rbegin()->name());
  }
}

void get(const SitePtr& site, const RestRequestPtr& request) {
  const Target& target = request->target;
  if (request->flag("watch")) return serve_events(site, request);
  const Result<int64_t> revision = read_number(target, "rev", 0), limit = read_number(target, "limit", 0);
  VERIFY(revision.ok() && limit.ok());  // by check_parameters()
  if (!request->is_range()) return get_value(site, request, *revision);
  if (request->flag("prefix") || request->flag("keys")) return list_pairs(site, request, *revision, *limit);
  if (*revision != 0) {
    return request->fail(Status(Code::kInvalidArgument, "rev is for a key, or for all keys with ?prefix"));
  }
  net::spawn(site->home.get_executor(), "rest folder", list_folder(request, *limit));
}

// --- writes ---

int64_t revision_of(std::string_view message) {
  wire::Reader reader(message, 1);
  uint32_t tag = 0;
  wire::ResponseHeader header;
  if (!reader.next(&tag) || tag != wire::bytes_tag(1) || !wire::parse(reader.take_bytes(), header)) return 0;
  return header.revision;
}

void put(const SitePtr& site, const RestRequestPtr& request) {
  const rpc::HttpRequest& http = request->http();
  const Result<Precondition> precondition = read_precondition(http.headers);
  if (!precondition.ok()) return request->fail(precondition.status());
  if (http.body.size() > site->parts.config.max_request_bytes) return request->fail(member::errors::request_too_large());
  if (request->target.has("ttl")) {
    const Result<int64_t> ttl_s = member::parse_key_ttl(request->target.value("ttl"));
    if (!ttl_s.ok()) return request->fail(ttl_s.status());
    return net::spawn(site->home.get_executor(), "rest put", put_with_ttl(site, request, *precondition, *ttl_s));
  }
  if (precondition->kind != Precondition::Kind::kNone) {
    return call(site, request, "/etcdserverpb.KV/Txn", conditional_write(*request, *precondition, 0),
                [request](const LocalAnswer& answer) {
                  if (!answer.status.ok()) return request->fail(answer.status);
                  int64_t revision = 0;
                  if (check_condition_result(*request, answer.message, &revision)) send_put_response(*request, revision);
                });
  }
  wire::PutRequest message;
  message.key = request->key;
  message.value = http.body;
  call(site, request, "/etcdserverpb.KV/Put", wire::encode(message), [request](const LocalAnswer& answer) {
    if (!answer.status.ok()) return request->fail(answer.status);
    send_put_response(*request, revision_of(answer.message));
  });
}

int64_t deleted_by_txn(std::string_view txn_response) {
  etcdserverpb::TxnResponse response;
  const bool is_parsed = response.ParseFromArray(txn_response.data(), static_cast<int>(txn_response.size()));
  return is_parsed && response.responses_size() > 0 ? response.responses(0).response_delete_range().deleted() : 0;
}

void send_delete_response(const RestRequest& request, int64_t deleted, int64_t revision) {
  if (deleted == 0 && !request.flag("prefix")) {
    return request.fail(404, Status(Code::kNotFound, "etcdserver: key not found"));
  }
  const std::string json = base::flat_json({{"deleted", deleted}, {"revision", revision}}) + "\n";
  request.finish(with_body("application/json", json));
}

void remove(const SitePtr& site, const RestRequestPtr& request) {
  const Result<Precondition> precondition = read_precondition(request->http().headers);
  if (!precondition.ok()) return request->fail(precondition.status());
  const bool prefix = request->flag("prefix");
  if (precondition->kind != Precondition::Kind::kNone) {
    if (prefix) return request->fail(Status(Code::kInvalidArgument, "If-Match and If-None-Match are for one key"));
    return call(site, request, "/etcdserverpb.KV/Txn", conditional_write(*request, *precondition, 0),
                [request](const LocalAnswer& answer) {
                  if (!answer.status.ok()) return request->fail(answer.status);
                  int64_t revision = 0;
                  if (!check_condition_result(*request, answer.message, &revision)) return;
                  send_delete_response(*request, deleted_by_txn(answer.message), revision);
                });
  }
  const KeySpan span = span_of_prefix(request->key);
  wire::DeleteRangeRequest message;
  message.key = prefix ? span.begin : request->key;
  if (prefix) message.range_end = span.end;
  call(site, request, "/etcdserverpb.KV/DeleteRange", wire::encode(message), [request](const LocalAnswer& answer) {
    if (!answer.status.ok()) return request->fail(answer.status);
    wire::Reader reader(answer.message, 1);
    uint32_t tag = 0;
    int64_t deleted = 0;
    while (reader.next(&tag)) tag == wire::varint_tag(2) ? void(deleted = reader.take_int64()) : reader.skip(tag);
    send_delete_response(*request, deleted, revision_of(answer.message));
  });
}

void dispatch_by_method(const SitePtr& site, const RestRequestPtr& request) {
  const std::string& method = request->http().method;
  method == "PUT" ? put(site, request) : method == "DELETE" ? remove(site, request) : get(site, request);
}

}  // namespace

Rest::Rest(asio::io_context& home, rpc::LocalCalls& calls, const member::Components& parts)
    : site_(std::make_shared<RestSite>(
          RestSite{home, calls, parts, BasicLogins(parts.environment.secret, parts.access.token_ttl())})) {}

Rest::~Rest() = default;

void Rest::serve(std::shared_ptr<rpc::HttpCall> call, Target target, rpc::Metadata headers) {
  const auto request = std::make_shared<RestRequest>();
  request->site = site_;
  request->call = std::move(call);
  request->target = std::move(target);
  request->headers = std::move(headers);
  request->key = request->target.path.substr(kRestRoot.size());
  const std::string& method = request->http().method;
  const bool reads = method == "GET" || method == "HEAD";
  if (!reads && method != "PUT" && method != "DELETE") {
    request->headers.add("Allow", std::string(kMethods));
    return request->fail(405, Status(Code::kUnimplemented, "Method Not Allowed"));
  }
  if (Status valid = check_parameters(*request); !valid.ok()) return request->fail(valid);
  const std::string_view authorization = request->http().headers.find("authorization");
  if (!BasicLogins::is_basic(authorization) || !site_->parts.access.enabled()) return dispatch_by_method(site_, request);
  const auto logged_in = [site = site_, request](Result<std::string> token) {
    if (!token.ok()) return request->fail(token.status());
    request->token = std::move(*token);
    dispatch_by_method(site, request);
  };
  site_->logins.log_in(site_->calls, site_->parts.environment.loop.clock(), request->http(), logged_in);
}

}  // namespace web
