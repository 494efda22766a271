#include "base/key_file.h"

#include <doctest/doctest.h>
#include <unistd.h>

namespace {

TEST_CASE("key file: a pipe is read once and its content is kept") {
  int ends[2];
  REQUIRE(::pipe(ends) == 0);
  const std::string content = "\xef\xbb\xbfkey\n", path = "/dev/fd/" + std::to_string(ends[0]);
  REQUIRE(::write(ends[1], content.data(), content.size()) == static_cast<ssize_t>(content.size()));
  ::close(ends[1]);
  CHECK(*base::read_key_bytes(path) == content);
  CHECK(*base::read_key_file(path) == "key\n");
  ::close(ends[0]);
  CHECK(*base::read_key_bytes(path) == content);
}

TEST_CASE("key file: errors name the file and the cause") {
  CHECK(base::read_key_file("/nonexistent/a").status().text() == "open /nonexistent/a: no such file or directory");
  CHECK(base::read_key_file("/").status().text() == "read /: is a directory");
  CHECK(base::read_key_file("/dev/zero").status().text() == "read /dev/zero: file too large");
}

TEST_CASE("key file: byte order marks and UTF-16 are decoded") {
  using namespace std::string_view_literals;
  CHECK(base::decode_key_text("\xef\xbb\xbfx\r\n\xef\xbb\xbfy") == "x\r\ny");
  CHECK(base::decode_key_text("\xff\xfex\0\n\0\xe4\0"sv) == "x\n?");
  CHECK(base::decode_key_text("\xfe\xff\0x\0\n\0"sv) == "x\n");
  CHECK(base::decode_key_text("x\n\ny\n") == "x\n\ny\n");
  CHECK(base::decode_key_text("").empty());
}

}  // namespace
