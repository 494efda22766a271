#include "client/transfer/records.h"

#include <doctest/doctest.h>

#include <sstream>

using client::append_record;
using client::LineSource;
using client::parse_record;

TEST_CASE("records: arbitrary bytes round-trip") {
  for (const std::string& bytes : {std::string("a"), std::string("\"\\\n\x1b é\x7f\xc2\x9b"), std::string("\0\1", 2),
                                   std::string("\xff\xfe"), std::string("\xed\xa0\x80"), std::string()}) {
    mvccpb::KeyValue pair;
    pair.set_key("k" + bytes);
    pair.set_value(bytes);
    pair.set_lease(255);
    std::string line;
    append_record(line, pair);
    CAPTURE(line);
    CHECK(line.find('\n') == line.size() - 1);
    const auto parsed = parse_record(line);
    REQUIRE(parsed.ok());
    CHECK(parsed->key() == pair.key());
    CHECK(parsed->value() == bytes);
    CHECK(parsed->lease() == 255);
  }
}

TEST_CASE("records: an invalid line is rejected with the reason") {
  struct Row {
    const char* line;
    const char* error;
  };
  for (const Row& row : {Row{"[1]", "it is not a JSON object"}, Row{"{\"key\":\"a\"", "it is not a JSON object"},
                         Row{R"({"value":"a"})", R"(it needs "key" or "key_base64")"},
                         Row{R"({"key":"a","value":"b","value_base64":""})", R"(it needs "value" or "value_base64", not both)"},
                         Row{R"({"key":1,"value":"b"})", R"("key" must be a string)"},
                         Row{R"({"key":"a","value_base64":"%"})", R"("value_base64" is not base64)"},
                         Row{R"({"key":"","value":"b"})", "its key is empty"},
                         Row{R"({"key":"a","value":"b","lease":7})", R"("lease" must be an id in hexadecimal)"}}) {
    CAPTURE(row.line);
    CHECK(parse_record(row.line).status().text() == row.error);
  }
}

TEST_CASE("records: etcd's own JSON is never stored as base64 text") {
  struct Row {
    const char *source, *line, *value;
    bool leased;
  };
  for (const Row& row : {
           Row{"etcdctl", R"({"key":"Zm9v","create_revision":2,"mod_revision":2,"version":1,"value":"YmFy"})", "bar", false},
           Row{"empty value", R"({"key":"Zm9v","create_revision":2,"mod_revision":2,"version":1})", "", false},
           Row{"jq -S", R"({"create_revision":2,"key":"Zm9v","lease":7.5e18,"value":"YmFy","version":1})", "bar", true},
           Row{"gateway", R"({"key":"Zm9v","mod_revision":"2","value":"YmFy","lease":"77"})", "bar", true},
           Row{"camel case", R"({"key":"Zm9v","modRevision":"2","value":"YmFy","lease":"0"})", "bar", false},
           Row{"selected fields", R"({"key":"Zm9v","value":"YmFy","mod_revision":2})", "bar", false},
       }) {
    CAPTURE(row.source);
    CHECK(parse_record(row.line).status().text().find("--encoding=base64") != std::string_view::npos);
    const auto decoded = parse_record(row.line, client::RecordEncoding::kBase64);
    REQUIRE(decoded.ok());
    CHECK(decoded->key() == "foo");
    CHECK(decoded->value() == row.value);
    CHECK((decoded->lease() != 0) == row.leased);
  }
  CHECK(parse_record(R"({"header":{},"kvs":[]})").status().text().find(".kvs[]") != std::string_view::npos);
  CHECK(parse_record("{\r").status().text().find("jq -c") != std::string_view::npos);
  CHECK(!parse_record(R"({"key":"a/b","value":"x"})", client::RecordEncoding::kBase64).ok());
}

TEST_CASE("records: text that happens to be valid base64 stays text") {
  for (const char* line : {R"({"key":"name","value":"true"})",
                           R"({"key":"name","value":"true","create_revision":2,"mod_revision":2,"version":1})"}) {
    CAPTURE(line);
    CHECK(parse_record(line)->key() == "name");
  }
  CHECK(parse_record(R"({"key":"name","version":1,"value":"true"})", client::RecordEncoding::kText)->value() == "true");
}

TEST_CASE("records: lines of any length, with and without a newline") {
  const std::string large(3 << 20, 'x');
  std::istringstream in("a\n\n" + large + "\nlast");
  LineSource lines(in);
  std::string_view line;
  for (const std::string& expected : {std::string("a"), std::string(), large, std::string("last")}) {
    CHECK(lines.next(line).value());
    CHECK(line == expected);
  }
  CHECK(!lines.next(line).value());
}

TEST_CASE("records: fields that no check reads are ignored at any depth") {
  const auto pair = parse_record(R"({"x":{"key":["b"],"kvs":{}},"key":"a","y":[[1],{"value":2}],"value":"v","z":null})");
  REQUIRE(pair.ok());
  CHECK(pair->key() == "a");
  CHECK(pair->value() == "v");
  CHECK(parse_record(R"({"key":["a"],"value":"v"})").status().text() == "\"key\" must be a string");
  CHECK(parse_record(R"([{"key":"a","value":"v"}])").status().text() == "it is not a JSON object");
}

TEST_CASE("records: a line may be long, but not nested without a bound") {
  const std::string opening(20'000, '['), closing(20'000, ']');
  CHECK(parse_record("\xef\xbb\xbf{\"key\":\"a\",\"value\":\"" + opening + "\"}\r").ok());
  CHECK(!parse_record(R"({"key":"a","value":"v","x":)" + opening + closing + "}").ok());
}

TEST_CASE("records: a line is one object of valid text, and the last of two equal names counts") {
  CHECK(parse_record(R"( { "k\u0065y" : "a" , "value" : "1" , "value" : "\"é\ud83d\ude00\n." } )")->value() == "\"é😀\n.");
  CHECK(parse_record(R"({"key":"a","value":"v"} {})").status().text() == "it is not a JSON object");
  CHECK(parse_record(R"({"key":"a","value":"\ud83d"})").status().text() == "it is not a JSON object");
  CHECK(parse_record("{\"key\":\"a\",\"value\":\"v\",\"x\":[\"\xff\"]}").status().text() == "it is not UTF-8");
  CHECK(parse_record(R"({"key":"YQ==","lease":-0.0})", client::RecordEncoding::kBase64)->lease() == 0);
}
