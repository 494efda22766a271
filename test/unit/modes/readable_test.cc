#include "modes/ctl/print/readable.h"

#include <doctest/doctest.h>

#include "base/json/writer.h"

namespace ctl {

TEST_CASE("readable: terminal control characters are escaped, and JSON is lossless") {
  CHECK(escape_name("a\x1b[31m\n\\ \xff é \xc2\x9b \xe2\x80\xae") == "a\\x1b[31m\\n\\\\ \\xff é \\u009b \\u202e");
  CHECK(escape_line("a\\b\tc\r") == "a\\b\tc\\x0d");
  const auto field = [](std::string_view bytes) {
    return base::JsonWriter(base::kTerminalJson).bytes_field("key", bytes).take();
  };
  CHECK(field("\"é\\\x1b\n\xc2\x9b") == R"("key":"\"é\\\u001b\n\u009b")");
  CHECK(field(std::string_view("\0\xff", 2)) == R"("key_base64":"AP8=")");
}

}  // namespace ctl
