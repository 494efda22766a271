// Shared by the parts of the REST API: the request with its response helpers, and the JSON of keys and values.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/json/writer.h"
#include "member/read_slots.h"
#include "rpc/local_call.h"
#include "rpc/server.h"
#include "web/http_access.h"
#include "web/rest/rest.h"
#include "web/rest/rest_login.h"
#include "web/source_reader.h"
#include "wire/codec.h"

namespace web {

// The parts of the member that requests use.
struct RestSite {
  asio::io_context& home;
  rpc::LocalCalls& calls;
  const member::Components parts;
  BasicLogins logins;
  size_t event_streams = 0;
};

// Lives until the response is sent.
struct RestRequest {
  std::shared_ptr<rpc::HttpCall> call;
  Target target;
  rpc::Metadata headers;  // added to every response
  std::string key;
  std::string token;  // from a Basic login; "": the headers identify the client
  std::shared_ptr<RestSite> site;

  const rpc::HttpRequest& http() const { return call->request(); }
  // A boolean query parameter: true if it is given without a value, or as true.
  bool flag(std::string_view name) const;
  // Whether `key` names a folder or a prefix, not one key.
  bool is_range() const { return flag("prefix") || (!flag("key") && (key.empty() || key.ends_with('/'))); }
  void finish(rpc::HttpResponse response) const;
  // The headers of a streamed response.
  rpc::Metadata stream_headers(std::string_view type) const;
  void fail(const base::Status& status) const;
  void fail(int http_status, const base::Status& status, int64_t revision = 0) const;
};
using RestRequestPtr = std::shared_ptr<const RestRequest>;

// The client's identity, for in-process calls.
rpc::LocalCaller rest_caller(const RestRequest& request);
// Makes a unary call as that client. A large response is collected into `message`.
asio::awaitable<rpc::LocalAnswer> call_service(std::shared_ptr<RestSite> site, RestRequestPtr request, std::string method,
                                               std::string message);
// Waits for the right to hold a long value in memory. The caller must not wait for its client while it has the slot.
// `awaits_room`: also for room to send it. That suits only a value that is still in the store; one that is in memory already
// would be aborted as unread during the wait.
asio::awaitable<member::SlotPool::Slot> take_value_slot(RestRequestPtr request, bool awaits_room = true);
asio::awaitable<base::Result<std::string>> read_all_chunks(std::shared_ptr<SourceReader> source);
// The next whole fields of a message, at least one. `unparsed` keeps the beginning of the following field between calls.
// REQUIRES: source->left() > 0.
asio::awaitable<base::Result<std::string>> read_fields(RestRequestPtr request, std::shared_ptr<SourceReader> source,
                                                       std::string* unparsed, bool awaits_room = true);
// Fails with kInvalidArgument if a query or form has a pair that parse_target() would skip.
base::Status check_query_decodes(std::string_view raw_query);
// A numeric query parameter, or `fallback` if it is absent. kInvalidArgument: not a number, or negative.
base::Result<int64_t> read_number(const Target& target, std::string_view name, int64_t fallback);
// The key and range_end of a prefix, as in requests.
struct KeySpan {
  std::string begin, end;
};
KeySpan span_of_prefix(const std::string& prefix);

std::string etag(int64_t revision);
// {"key":...,"value":...,"mod_revision":...} and so on.
void write_pair(const wire::KeyValue& pair, bool with_value, base::JsonWriter& json, const stamppb::Stamp* stamp = nullptr);

// A watch as server-sent events.
void serve_events(std::shared_ptr<RestSite> site, RestRequestPtr request);
// PUT with ?ttl=: attaches the key to its own lease.
asio::awaitable<void> put_with_ttl(std::shared_ptr<RestSite> site, RestRequestPtr request, Precondition precondition,
                                   int64_t ttl_s);
// A transaction that puts the body, or deletes the key, if `precondition` holds, and otherwise reads the key.
std::string conditional_write(const RestRequest& request, const Precondition& precondition, int64_t lease);
// Handles that transaction's response. True: it succeeded at `revision`, and the caller must respond. False: the error was
// sent.
bool check_condition_result(const RestRequest& request, std::string_view txn_response, int64_t* revision);
void send_put_response(const RestRequest& request, int64_t revision);

}  // namespace web
