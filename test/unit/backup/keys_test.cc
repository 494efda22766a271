#include "backup/keys.h"

#include <doctest/doctest.h>

namespace backup {

TEST_CASE("backup keys: the first key encrypts, and all decrypt") {
  const std::string older(64, 'a'), newer(64, '1');
  const Keys before = Keys::parse(older).value(), after = Keys::parse(newer + "\n" + older + "\n").value();
  CHECK(after.current().bytes == std::string(32, '\x11'));
  REQUIRE(after.find(before.current().id) != nullptr);
  CHECK(after.find(before.current().id)->bytes == std::string(32, '\xaa'));
  CHECK(before.find(after.current().id) == nullptr);
  CHECK(after.find(0) == nullptr);
  CHECK(Keys::read("").value().current().id == 0);
}

// Files store the id, so it must never change. It is the start of SHA-256("etcd backup key" + key), made odd.
TEST_CASE("backup keys: the id of a key does not depend on how its file is saved") {
  const std::string key(64, 'a');
  std::string utf16 = "\xFF\xFE";
  for (const char c : key + "\r\n") utf16 += {c, '\0'};
  for (const std::string& text : {key, std::string(64, 'A'), "\xEF\xBB\xBF" + key, "# ours\r\n\r\n  " + key + " \r\n", utf16}) {
    CHECK(Keys::parse(text).value().current().id == 0x68c44d9u);
  }
}

TEST_CASE("backup keys: an error names the line, and not its content") {
  for (const std::string& line :
       {std::string(63, 'a'), std::string(65, 'a'), std::string(63, 'a') + "g", "0x" + std::string(62, 'a')}) {
    CHECK(Keys::parse("# ours\n" + line).status().text() == "line 2 is not a key of 64 hexadecimal digits");
  }
  CHECK(Keys::parse("# ours\n\n").status().text() == "it contains no key");
}

}  // namespace backup
