// The syntax of the service's environment file, as systemd.exec(5) describes it.
#include "modes/utl/member_settings.h"

#include <doctest/doctest.h>

namespace cli::utl {

TEST_CASE("member settings: an environment file is read as systemd reads it") {
  using Words = std::vector<std::string>;
  CHECK(parse_environment_file("# A=1\n ; B=2\n\nno assignment\nexport C=3\n").empty());
  CHECK(parse_environment_file(" A = x y \r\nB=\nA=last") == Words{"B=", "A=last"});
  CHECK(parse_environment_file("A= x y # z \r\n") == Words{"A=x y # z"});
  CHECK(parse_environment_file("A=\" a\\\"b\\n \" \nB='c\\\nd'\n") == Words{"A= a\"b\\n ", "B=c\\\nd"});
  CHECK(parse_environment_file("A=a,\\\nb\nB=\"c,\\\nd\"\nC=e\"f\"") == Words{"A=a,b", "B=c,d", "C=e\"f\""});
}

TEST_CASE("member settings: DAEMON_ARGS is split at blanks outside quotes") {
  CHECK(split_arguments("  --a=1\n--b 'x y' --c=\"\" ") == std::vector<std::string>{"--a=1", "--b", "x y", "--c="});
}

}  // namespace cli::utl
