#include "api/audit_text.h"

#include <doctest/doctest.h>

#include "rpc.pb.h"

namespace api {

TEST_CASE("audit: lease IDs are printed as etcdctl prints them") {
  CHECK(audit::lease_id_text(0x694d77aa9e38260f) == "694d77aa9e38260f");
  CHECK(audit::lease_id_text(255) == "00000000000000ff");
  CHECK(audit::lease_id_text(-255) == "-0000000000000ff");
  CHECK(audit::lease_id_text(INT64_MIN) == "-8000000000000000");
}

TEST_CASE("audit text: names are printed, and passwords and tokens are not") {
  etcdserverpb::AuthUserAddRequest add;
  add.set_name("app");
  add.set_password("secret");
  add.set_hashedpassword("secret");
  CHECK(audit::describe(add).json == R"({"name":"app"})");
  etcdserverpb::AuthenticateResponse login;
  login.set_token("secret");
  CHECK(audit::describe(login).json == "{}");
}

TEST_CASE("audit text: bytes that are not text are escaped, and a long key is cut at 4,096 bytes") {
  CHECK(audit::printable(std::string_view("é\0\xff\\\"", 6)) == R"(é\x00\xff\\")");
  const std::string longest(4096, 'k');
  CHECK(audit::printable(longest) == longest);
  CHECK(audit::printable(longest + "k") == longest + "... (4097 bytes)");
}

}  // namespace api
