#include <doctest/doctest.h>

#include "modes/utl/init/members.h"

namespace {

// The members with all their ports, or the error.
std::string read_init_members(const std::string& text) {
  const base::Result<cli::utl::InitMembers> members = cli::utl::parse_members({text});
  const base::Status valid = members.ok() ? cli::utl::check_distinct(*members) : members.status();
  if (!valid.ok()) return "error: " + std::string(valid.text());
  std::string all;
  for (const cli::utl::InitMember& member : *members) all += (all.empty() ? "" : " ") + member.text();
  return all;
}

using InitRow = std::pair<const char*, const char*>;

}  // namespace

TEST_CASE("init members: hosts and ports as people write them") {
  for (const InitRow& row : {
           InitRow{"M1=Etcd-1.Example.", "M1=etcd-1.example:2379:2380:2381"},
           InitRow{"a=h:4001,b=h:5001:7001\r\nc=h:1:3:2", "a=h:4001:4002:4003 b=h:5001:7001:7002 c=h:1:3:2"},
           InitRow{"a=FD00:0::1", "a=[fd00::1]:2379:2380:2381"},
           InitRow{"a=fd00:1:2:3:4:5:6:2379", "a=[fd00:1:2:3:4:5:6:2379]:2379:2380:2381"},
           InitRow{"a=[::1]", "a=[::1]:2379:2380:2381"},
           InitRow{"a=[::1]:65533", "a=[::1]:65533:65534:65535"},
           InitRow{"a=::ffff:10.0.0.1", "a=10.0.0.1:2379:2380:2381"},
       }) {
    CHECK(read_init_members(row.first) == row.second);
  }
}

TEST_CASE("init members: a refusal names the cause") {
  for (const InitRow& row : {
           InitRow{"10.0.0.1", "expected NAME=HOST"},
           InitRow{"=h", "a name has"},
           InitRow{"..=h", "a name has"},
           InitRow{"a'b=h", "a name has"},
           InitRow{"a=", "neither a host name"},
           InitRow{"a=https://h:2380", "not a URL"},
           InitRow{"a=10.0.0.256", "neither a host name"},
           InitRow{"a=010.0.0.1", "neither a host name"},
           InitRow{"a=*.example", "neither a host name"},
           InitRow{"a=a..b", "neither a host name"},
           InitRow{"a=b\xc3\xbc.example", "xn--"},
           InitRow{"a=0.0.0.0", "not the address of one machine"},
           InitRow{"a=::", "not the address of one machine"},
           InitRow{"a=fe80::1%eth0", "without a zone"},
           InitRow{"a=::1:22379", "[ADDRESS]:PORT"},
           InitRow{"a=[::1", "[ADDRESS]:PORT"},
           InitRow{"a=h:", "is not a port"},
           InitRow{"a=h:-1", "is not a port"},
           InitRow{"a=h:0", "port 0 is not between"},
           InitRow{"a=h:65535", "port 65536 is not between"},
           InitRow{"a=h:1:2:3:4", "three ports"},
           InitRow{"a=h:1:1", "h:1 is used twice"},
           InitRow{"a=h A=i", "two members are named A"},
           InitRow{"a=h b=H.", "h:2379 is used twice"},
           InitRow{"a=::1 b=[0::1]", "[::1]:2379 is used twice"},
           InitRow{"a=localhost:2379 b=127.0.0.1:2380", "127.0.0.1:2380 is used twice"},
       }) {
    const std::string result = read_init_members(row.first);
    CAPTURE(result);
    CHECK(result.find(row.second) != std::string::npos);
  }
}

TEST_CASE("init members: a name listens at all addresses, and metrics only on loopback") {
  const cli::utl::InitMembers members = *cli::utl::parse_members({"a=host", "b=fd00::1", "c=127.0.0.2"});
  CHECK(members[0].listen_peer_url() == "https://0.0.0.0:2380");
  CHECK(members[1].listen_client_url() == "https://[fd00::1]:2379");
  CHECK(members[1].listen_metrics_url() == "http://127.0.0.1:2381");
  CHECK(members[2].listen_metrics_url() == "http://127.0.0.2:2381");
}
