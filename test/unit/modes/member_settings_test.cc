// The syntax of the service's environment file, as systemd.exec(5) describes it.
#include "modes/utl/member_settings.h"

#include <doctest/doctest.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/log.h"

namespace cli::utl {

TEST_CASE("member settings: an environment file is read as systemd reads it") {
  using Words = std::vector<std::string>;
  CHECK(parse_environment_file("# A=1\n ; B=2\n\nno assignment\nexport C=3\n").empty());
  CHECK(parse_environment_file(" A = x y \r\nB=\nA=last") == Words{"B=", "A=last"});
  CHECK(parse_environment_file("A= x y # z \r\n") == Words{"A=x y # z"});
  CHECK(parse_environment_file("A=\" a\\\"b\\n \" \nB='c\\\nd'\n") == Words{"A= a\"b\\n ", "B=c\\\nd"});
  CHECK(parse_environment_file("A=a,\\\nb\nB=\"c,\\\nd\"\nC=e\"f\"") == Words{"A=a,b", "B=c,d", "C=e\"f\""});
}

TEST_CASE("member settings: an environment file from another system gives the same settings, or names what is wrong") {
  const auto result_of = [](std::string_view bytes) {
    const int file = ::memfd_create("etcd.env", 0);
    REQUIRE(::write(file, bytes.data(), bytes.size()) == std::ssize(bytes));
    const base::log::Level level = base::log::level();
    SettingsSource source;
    source.env_file = "/proc/self/fd/" + std::to_string(file);
    const base::Result<MemberSettings> settings = read_member_settings(source);
    base::log::set_level(level);
    ::close(file);
    return settings.ok() ? settings->config.name + " " + settings->config.data_dir : std::string(settings.status().text());
  };
  CHECK(result_of("# a=b\nETCD_NAME=m\\\n1\nETCD_DATA_DIR=/d\n") == "m1 /d");
  CHECK(result_of("# a=b\r\nETCD_NAME=m\\\r\n1\r\nETCD_DATA_DIR=/d\r\n") == "m1 /d");
  CHECK(result_of("# a=b\rETCD_NAME=m\\\r1\rETCD_DATA_DIR=/d\r") == "m1 /d");
  CHECK(result_of("\xef\xbb\xbf#a=b\nETCD_NAME=m1\nETCD_DATA_DIR=/d") == "m1 /d");
  CHECK(result_of("\xef\xbb\xbf"
                  "ETCD_DATA_DIR=/d\n")
            .contains("byte order mark"));
  CHECK(result_of(std::string_view("\xff\xfe#\0", 4)).ends_with("is not UTF-8"));
}

TEST_CASE("member settings: DAEMON_ARGS is split at blanks outside quotes") {
  CHECK(split_arguments("  --a=1\n--b 'x y' --c=\"\" ") == std::vector<std::string>{"--a=1", "--b", "x y", "--c="});
}

}  // namespace cli::utl
