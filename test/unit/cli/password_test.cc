#include "cli/password.h"

#include <doctest/doctest.h>

#include <sstream>

namespace cli {
namespace {

TEST_CASE("password: a new one is typed twice") {
  struct Row {
    const char *typed, *password, *error;
  };
  for (const Row& row : {Row{"a b \r\na b\n", "a b", ""}, Row{"a\nb\n", "a", "given passwords are different"},
                         Row{"\nb\n", "", "empty password"}, Row{"", "", "empty password"}}) {
    CAPTURE(row.typed);
    std::istringstream in(row.typed);
    std::ostringstream out, err;
    Terminal terminal{in, out, err};
    std::string password;
    const Exit exit = ask_new_password(terminal, "ann", password);
    CHECK(password == row.password);
    CHECK(exit.error == row.error);
    CHECK(exit.code == (exit.error.empty() ? kExitOk : kExitBadArguments));
    CHECK(out.str().starts_with("Password of ann: \n"));
    CHECK(out.str().ends_with("Type password of ann again for confirmation: \n") == (row.password[0] != '\0'));
  }
}

TEST_CASE("password: without a prompt it is the whole first line") {
  for (const auto& [typed, line] :
       {std::pair("  secret \nmore", "secret"), {"a b", "a b"}, {"a  b\r\n", "a  b"}, {"\nb", ""}}) {
    std::istringstream in(typed);
    CHECK(read_password_line(in).value() == line);
  }
  std::istringstream nothing;
  CHECK(!read_password_line(nothing).has_value());
}

}  // namespace
}  // namespace cli
