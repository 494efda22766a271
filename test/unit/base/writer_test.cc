#include <doctest/doctest.h>

#include <string>
#include <string_view>
#include <vector>

#include "base/json/document.h"
#include "base/json/writer.h"
#include "base/rng.h"

namespace {

std::string escaped_json(std::string_view text, const base::JsonEscaping& escaping) {
  std::string out;
  base::append_json_string(out, text, escaping);
  return out;
}

}  // namespace

TEST_CASE("json writer: commas and brackets") {
  base::JsonWriter json;
  json.begin_object().field("a", 1).key("b").begin_array().end_array().key("c").begin_array();
  json.begin_object().end_object().null().value(true).value("x").raw("1.5").array(std::vector<std::string>{"y", "z"});
  json.end_array().field("min", INT64_MIN).field("max", UINT64_MAX).end_object();
  CHECK(json.take() ==
        R"({"a":1,"b":[],"c":[{},null,true,"x",1.5,["y","z"]],"min":-9223372036854775808,"max":18446744073709551615})");
  CHECK(base::flat_json({}) == "{}");
  CHECK(base::flat_json({{"k\"", "v"}}) == R"({"k\"":"v"})");
  CHECK(base::flat_json({{"n", 0}, {"b", false}, {"s", std::string("t")}}) == R"({"n":0,"b":false,"s":"t"})");
}

TEST_CASE("json writer: a document in parts, with one element on each line") {
  base::JsonWriter json(base::JsonEscaping(), "data: ");
  CHECK(json.begin_array().new_line().value(1).take() == "data: [\n1");
  CHECK(json.new_line().value(2).take() == ",\n2");
  CHECK(json.new_line().end_array().take() == "\n]");
}

TEST_CASE("json writer: bytes that are not UTF-8 go into a base64 field") {
  base::JsonWriter json;
  json.begin_object().bytes_field("key", "é").bytes_field("value", std::string_view("\0\xff", 2)).end_object();
  CHECK(json.take() == R"({"key":"é","value_base64":"AP8="})");
}

TEST_CASE("json writer: each escaping") {
  const std::string text = "\"\\\b\f\n\r\t\x01<>&\x7f\u0085\u2028é";
  CHECK(escaped_json(text, {}) == "\"\\\"\\\\\\b\\f\\n\\r\\t\\u0001<>&\x7f\u0085\u2028é\"");
  CHECK(escaped_json(text, base::kGoJson) == "\"\\\"\\\\\\b\\f\\n\\r\\t\\u0001\\u003c\\u003e\\u0026\x7f\u0085\\u2028é\"");
  CHECK(escaped_json(text, base::kZapJson) == "\"\\\"\\\\\\u0008\\u000c\\n\\r\\t\\u0001<>&\x7f\u0085\u2028é\"");
  CHECK(escaped_json(text, base::kTerminalJson) == R"("\"\\\u0008\u000c\n\u000d\t\u0001<>&\u007f\u0085\u2028é")");
}

TEST_CASE("json writer: invalid UTF-8") {
  const std::string text = "\xff-\xe2\x82-";  // a stray byte and a truncated sequence
  CHECK(escaped_json(text, {}) == "\"\ufffd-\ufffd-\"");
  CHECK(escaped_json(text, {.invalid = base::JsonEscaping::InvalidUtf8::kReplaceBytes}) == "\"\ufffd-\ufffd\ufffd-\"");
  CHECK(escaped_json(text, base::kGoJson) == R"("\ufffd-\ufffd\ufffd-")");
}

TEST_CASE("json writer: the default escaping gives the bytes of dump_json") {
  constexpr std::string_view kBytes = "a\"\\\n\x1f\x7f<\x80\x8f\x90\x9f\xa0\xbf\xc0\xc2\xe0\xe2\xed\xef\xf0\xf1\xf4\xf5";
  base::Rng rng(1);
  for (int i = 0; i < 20000; ++i) {
    std::string text;
    for (uint64_t size = rng.below(7); size > 0; --size) text += kBytes[rng.below(kBytes.size())];
    REQUIRE(escaped_json(text, {}) == base::dump_json(text));
  }
}

TEST_CASE("json document: parse and dump") {
  CHECK(base::dump_json(base::parse_json(R"({"b": [1], "a": null})")) == R"({"a":null,"b":[1]})");
  CHECK(base::dump_json(base::parse_json("[1]"), 2) == "[\n  1\n]");
  CHECK(base::parse_json("{").is_discarded());
  CHECK(base::is_json("[]"));
  CHECK_FALSE(base::is_json("[] x"));
}

TEST_CASE("json writer: indentation as in Go's MarshalIndent") {
  base::JsonWriter json;
  json.indent(2).begin_object().field("a", 1).key("b").begin_array().begin_object().field("c", "d").end_object().value(2);
  json.end_array().key("e").begin_array().end_array().end_object();
  CHECK(json.take() == "{\n  \"a\": 1,\n  \"b\": [\n    {\n      \"c\": \"d\"\n    },\n    2\n  ],\n  \"e\": []\n}");
}
