// What the parts of the REST interface share: one request with the way to its answer, and the JSON of keys and values.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "rpc/local_call.h"
#include "rpc/server.h"
#include "web/http_access.h"
#include "web/rest.h"
#include "web/rest_login.h"
#include "web/source_reader.h"
#include "wire/codec.h"

namespace web {

// What requests need of the member.
struct RestSite {
  asio::io_context& home;
  rpc::LocalCalls& calls;
  member::Node& node;
  BasicLogins logins;
  size_t event_streams = 0;
};

// Lives until its answer is out.
struct RestRequest {
  std::shared_ptr<rpc::HttpCall> call;
  Target target;
  rpc::Metadata headers;  // on every answer
  std::string key;
  std::string token;  // of who sent name and password; "": the headers say who asks
  std::shared_ptr<RestSite> site;

  const rpc::HttpRequest& http() const { return call->request(); }
  // A boolean query parameter: true if it is given without a value, or as true.
  bool flag(std::string_view name) const;
  // Whether `key` names a folder or a prefix, not one key.
  bool is_range() const { return flag("prefix") || (!flag("key") && (key.empty() || key.ends_with('/'))); }
  void finish(rpc::HttpResponse response) const;
  // What an answer that comes in pieces begins with.
  rpc::Metadata first_headers(std::string_view type) const;
  void fail(const base::Status& status) const;
  void fail(int http_status, const base::Status& status, int64_t revision = 0) const;
};
using RestRequestPtr = std::shared_ptr<const RestRequest>;

// The identity of the client.
rpc::LocalCaller rest_caller(const RestRequest& request);
// Makes a unary call as that client. A large response is collected into `message`.
asio::awaitable<rpc::LocalAnswer> call_service(std::shared_ptr<RestSite> site, RestRequestPtr request, std::string method,
                                               std::string message);
asio::awaitable<base::Result<std::string>> read_whole(std::shared_ptr<SourceReader> source);
// kInvalidArgument names a pair of a query or form that parse_target() would skip.
base::Status check_query_decodes(std::string_view raw_query);
// A number of the query; `otherwise` without it. kInvalidArgument: no number, or below 0.
base::Result<int64_t> read_number(const Target& target, std::string_view name, int64_t otherwise);
// [key, end) of all that begins with the key, as requests write it.
struct KeySpan {
  std::string begin, end;
};
KeySpan span_of_prefix(const std::string& prefix);

std::string etag(int64_t revision);
// `"name":"text"`, or `"name_base64":"..."` for bytes that are no text.
void append_bytes_field(std::string_view name, std::string_view bytes, std::string* json);
// `"key":...,"value":...,"mod_revision":...` and so on, without braces; `with_value` false: without the value.
void append_pair_fields(const wire::KeyValue& pair, bool with_value, std::string* json);

// A watch as server-sent events.
void serve_events(std::shared_ptr<RestSite> site, RestRequestPtr request);
// PUT with a time to live: the key on a lease of its own.
asio::awaitable<void> put_with_ttl(std::shared_ptr<RestSite> site, RestRequestPtr request, Precondition precondition,
                                   int64_t ttl_s);
// The transaction that puts the request's body (or deletes the key) if `precondition` holds, and else looks at the key.
std::string conditional_write(const RestRequest& request, const Precondition& precondition, int64_t lease);
// Answers with what that transaction gave. True: it was done, and nothing is answered; `revision`: of the store then.
bool take_condition(const RestRequest& request, std::string_view txn_response, int64_t* revision);
void answer_put(const RestRequest& request, int64_t revision);

}  // namespace web
