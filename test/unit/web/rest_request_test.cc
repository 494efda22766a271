#include "web/rest/rest_request.h"

#include <doctest/doctest.h>

#include "auth/errors.h"
#include "member/errors.h"
#include "member/key_ttl.h"
#include "mvcc/request.h"

namespace web {
namespace {

base::Result<Precondition> precondition_of(std::string_view name, std::string_view value) {
  rpc::Metadata headers;
  headers.append(name, value);
  return read_precondition(headers);
}

RestRequest rest_request(std::string key, const std::string& query) {
  RestRequest request;
  request.key = std::move(key);
  request.target = parse_target("/kv/?" + query);
  return request;
}

TEST_CASE("rest: preconditions") {
  CHECK(read_precondition(rpc::Metadata())->holds_for(0));
  for (const char* tag : {"\"7\"", "W/\"7\"", "7"}) {
    CAPTURE(tag);
    CHECK(precondition_of("if-match", tag)->holds_for(7));
    CHECK(!precondition_of("if-match", tag)->holds_for(8));
    CHECK(!precondition_of("if-none-match", tag)->holds_for(7));
  }
  CHECK(!precondition_of("if-match", "*")->holds_for(0));
  CHECK(precondition_of("if-none-match", "*")->holds_for(0));
  for (const char* tag : {"\"\"", "\"7\", \"8\"", "-1", "99999999999999999999"}) CHECK(!precondition_of("if-match", tag).ok());
  rpc::Metadata both;
  both.append("if-match", "*");
  both.append("if-none-match", "*");
  CHECK(!read_precondition(both).ok());
}

TEST_CASE("rest: a TTL is rounded up to seconds") {
  CHECK(*member::parse_key_ttl("30") == 30);
  CHECK(*member::parse_key_ttl("1m30s") == 90);
  CHECK(*member::parse_key_ttl("1ms") == 1);
  for (const char* text : {"", "0", "0s", "-5s", "soon"}) CHECK(!member::parse_key_ttl(text).ok());
}

TEST_CASE("rest: query parameters") {
  const Target target = parse_target("/?limit=5&rev=-1&after=");
  CHECK(*read_number(target, "limit", 9) == 5);
  CHECK(*read_number(target, "absent", 9) == 9);
  CHECK(!read_number(target, "rev", 9).ok());
  CHECK(!read_number(target, "after", 9).ok());
  CHECK(check_query_decodes("a=%20&&b").ok());
  CHECK(!check_query_decodes("a=100%").ok());
  CHECK(!check_query_decodes("a=1;b=2").ok());
}

TEST_CASE("rest: whether a request names one key or many") {
  CHECK(!rest_request("a", "").is_range());
  CHECK(rest_request("a/", "").is_range());
  CHECK(!rest_request("a/", "key").is_range());
  CHECK(rest_request("a", "prefix").is_range());
  CHECK(!rest_request("a", "prefix=false").is_range());
  const std::string open_end(1, '\0');
  CHECK(span_of_prefix("a\xff").end == "b");
  CHECK(span_of_prefix("\xff").end == open_end);
  CHECK(span_of_prefix("").begin == open_end);
}

TEST_CASE("rest: HTTP statuses") {
  CHECK(rest_status(mvcc::errors::compacted()) == 410);
  CHECK(rest_status(member::errors::request_too_large()) == 413);
  CHECK(rest_status(member::errors::no_space()) == 507);
  CHECK(rest_status(auth::errors::user_empty()) == 401);
  CHECK(rest_status(auth::errors::denied()) == 403);
  CHECK(rest_refusal_json("/kv/a", 400, "bad") == "{\"code\":3,\"message\":\"bad\"}\n");
  CHECK(rest_refusal_json("/v3/kv/put", 400, "bad").empty());
}

}  // namespace
}  // namespace web
