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
  const auto decoded = [](std::string_view bytes) { return base::decode_key_text(bytes, "a.pem").value(); };
  CHECK(decoded("\xef\xbb\xbfx\r\n\xef\xbb\xbfy") == "x\r\ny");
  CHECK(decoded("\xff\xfex\0\n\0\xe4\0\n\x4e\xff\xfey\0"sv) == "x\n\u00e4\u4e0ay");
  CHECK(decoded("\xfe\xff\0x\0\n"sv) == "x\n");
  CHECK(decoded("# Latin-1: \xe4\n\ny\n") == "# Latin-1: \xe4\n\ny\n");
  CHECK(decoded("\xff\xfex\0\n"sv) == "x");  // after `echo >> file`
  CHECK(decoded("\0\n-----BEGIN"sv) == "\0\n-----BEGIN"sv);
  CHECK(decoded("").empty());
}

TEST_CASE("key file: text that cannot be converted whole is refused") {
  using namespace std::string_view_literals;
  // UTF-16 without a mark, or with a surrogate; UTF-32.
  for (const std::string_view bytes :
       {"x\0y\0"sv, "\0x\0y"sv, "\xff\xfex\0\0\xd8y\0"sv, "\xff\xfe\0\0x\0\0\0"sv, "\0\0\xfe\xff\0\0\0x"sv}) {
    CHECK(base::decode_key_text(bytes, "a.pem").status().text() == "a.pem is not UTF-8");
  }
}

}  // namespace
