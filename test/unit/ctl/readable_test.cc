#include "ctl/extra/readable.h"

#include <doctest/doctest.h>

namespace ctl {

TEST_CASE("readable: terminal control characters are escaped, and JSON is lossless") {
  CHECK(escape_name("a\x1b[31m\n\\ \xff é \xc2\x9b \xe2\x80\xae") == "a\\x1b[31m\\n\\\\ \\xff é \\u009b \\u202e");
  CHECK(escape_line("a\\b\tc\r") == "a\\b\tc\\x0d");
  std::string json;
  append_json_bytes(json, "key", "\"é\\\x1b\n\xc2\x9b");
  CHECK(json == R"("key":"\"é\\\u001b\n\u009b")");
  json.clear();
  append_json_bytes(json, "key", std::string_view("\0\xff", 2));
  CHECK(json == R"("key_base64":"AP8=")");
}

}  // namespace ctl
