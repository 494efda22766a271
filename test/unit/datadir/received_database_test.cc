// Reading a database received from another member, before it replaces the store.
#include "datadir/received_database.h"

#include <doctest/doctest.h>

#include "cluster/membership.h"
#include "cluster/v2_store_json.h"
#include "unit/stopped_data.h"

using namespace datadir::stopped_data;

TEST_CASE("received database: its members become the .snap data that older versions need") {
  cluster::Member member;
  member.id = base::NodeId(0x2a);
  member.name = "m1";
  member.peer_urls = {"http://10.0.0.1:2380"};
  member.client_urls = {"http://10.0.0.1:2379"};
  Content rows = content();
  rows[{"members", "2a"}] = cluster::member_json(member);
  rows[{"members_removed", "2b"}] = "removed";
  rows[{"cluster", "clusterVersion"}] = "3.7.0";
  io::MemDisk disk;
  write_file(disk, "/snap/received", database_of(rows));
  const base::Result<std::string> json = datadir::v2_store_json_of(disk, "/snap/received");
  REQUIRE_MESSAGE(json.ok(), json.status().to_string());
  CHECK(json->find("\"version\":{\"Path\":\"/0/version\"") != std::string::npos);
  const base::Result<cluster::V2Snapshot> store = cluster::parse_v2_store_json(*json);
  REQUIRE_MESSAGE(store.ok(), store.status().to_string());
  REQUIRE(store->members.size() == 1);
  CHECK(store->members[0] == member);
  CHECK(store->removed == std::vector<base::NodeId>{base::NodeId(0x2b)});
  CHECK_FALSE(store->had_writes);
  CHECK(datadir::v2_store_json_of(disk, "/snap/none").status().code() == base::Code::kNotFound);
}
