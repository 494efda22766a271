#include "modes/server/yaml.h"

#include <doctest/doctest.h>

#include <utility>
#include <vector>

namespace cli {

namespace {

// "object(a:number(1),)"
std::string yaml_outline(const YamlValue& value) {
  std::string text;
  for (const YamlValue::Shared& item : value.items) text += yaml_outline(*item) + ",";
  for (const auto& [key, entry] : value.entries) text += key + ":" + yaml_outline(*entry) + ",";
  return std::string(value.kind_name()) + "(" + value.text + text + ")";
}

std::string yaml_outline(std::string_view text) {
  const base::Result<YamlValue::Shared> value = read_yaml(text);
  return value.ok() ? yaml_outline(**value) : std::string(value.status().text());
}

using YamlRow = std::pair<const char*, const char*>;

}  // namespace

// The rules are those of resolve.go in go.yaml.in/yaml/v2.
TEST_CASE("yaml: the type of a scalar") {
  for (const YamlRow& row : std::vector<YamlRow>{{"", "null()"},
                                                 {"~", "null()"},
                                                 {"NULL", "null()"},
                                                 {"nULL", "string(nULL)"},
                                                 {"y", "bool(true)"},
                                                 {"On", "bool(true)"},
                                                 {"NO", "bool(false)"},
                                                 {"tRUE", "string(tRUE)"},
                                                 {"'yes'", "string(yes)"},
                                                 {"0x1F", "number(31)"},
                                                 {"010", "number(8)"},
                                                 {"0b11", "number(3)"},
                                                 {"09", "number(9)"},
                                                 {"-1_000", "number(-1000)"},
                                                 {"+1e3", "number(1000)"},
                                                 {".5", "number(0.5)"},
                                                 {"18446744073709551615", "number(18446744073709551615)"},
                                                 {"+-5", "string(+-5)"},
                                                 {"-inf", "string(-inf)"},
                                                 {"1h", "string(1h)"},
                                                 {"10.0.0.1", "string(10.0.0.1)"},
                                                 {"1:30", "string(1:30)"},
                                                 {"!!str 5", "string(5)"},
                                                 {"!!int '5'", "number(5)"}}) {
    CHECK(yaml_outline(row.first) == row.second);
  }
}

TEST_CASE("yaml: duplicates, merges and further documents") {
  for (const YamlRow& row : std::vector<YamlRow>{{"{a: 1, a: 2}", "object(a:number(2),)"},
                                                 {"[&x v, *x]", "array(string(v),string(v),)"},
                                                 {"{a: 1, <<: {a: 2, b: 2}, b: 3}", "object(a:number(2),b:number(3),)"},
                                                 {"<<: [{a: 1}, {a: 2}]", "object(a:number(1),)"},
                                                 {"'<<': 1", "object(<<:number(1),)"},
                                                 {"a\n---\nb", "string(a)"}}) {
    CHECK(yaml_outline(row.first) == row.second);
  }
}

TEST_CASE("yaml: an error names its line") {
  for (const YamlRow& row :
       std::vector<YamlRow>{{"a: 1\nb: *x", "yaml: line 2: unknown anchor 'x' referenced"},
                            {"&x [*x]", "yaml: line 1: anchor 'x' value contains itself"},
                            {"a: 1\n<<: 2", "yaml: line 2: map merge requires map or sequence of maps as the value"},
                            {"a: 1\nb\nc: 2", "yaml: line 2: could not find expected ':'"}}) {
    CHECK(yaml_outline(row.first) == row.second);
  }
  const auto nested = [](size_t depth) { return std::string(depth, '[') + std::string(depth, ']'); };
  CHECK(read_yaml(nested(1000)).ok());
  CHECK(yaml_outline(nested(1001)) == "yaml: line 1: nested more than 1000 levels deep");
}

}  // namespace cli
