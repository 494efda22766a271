#include "cluster/v2_store_json.h"

#include <doctest/doctest.h>

namespace cluster {

// The field names are those of the struct `node` in etcd's v2store package.
TEST_CASE("v2 store json: keys keep their paths, indexes and expiration") {
  const V2Snapshot store = parse_v2_store_json(R"({"CurrentIndex":9,"Root":{"Children":{"1":{"Children":{
      "d":{"ExpireTime":"0001-01-01T00:00:00Z","Children":{
        "a~b":{"Value":"v","CreatedIndex":4,"ModifiedIndex":7,"ExpireTime":"1970-01-01T01:00:01.5+01:00",
               "Children":null}}}}}}}})")
                               .value();
  REQUIRE(store.nodes.size() == 2);
  CHECK(store.nodes[0].dir());
  CHECK(store.nodes[0].expiration() == 0);
  const v2storepb::Node& key = store.nodes[1];
  CHECK(key.path() == "/1/d/a~b");
  CHECK_FALSE(key.dir());
  CHECK(key.value() == "v");
  CHECK(key.created_index() == 4);
  CHECK(key.modified_index() == 7);
  CHECK(key.expiration() == 1'500'000'000);
  CHECK(store.index == 9);
  CHECK(store.had_writes);
}

TEST_CASE("v2 store json: members, and writes of keys that were deleted since") {
  const V2Snapshot store = parse_v2_store_json(R"({"Root":{"Children":{"0":{"Children":{"version":{"Value":"3.5.0"},
      "removed_members":{"Children":{"2b":{}}},
      "members":{"Children":{"1a":{"Children":{"attributes":{"Value":"{\"name\":\"m1\",\"clientURLs\":[\"http://a:1\"]}"},
        "raftAttributes":{"Value":"{\"peerURLs\":[\"http://a:2\"],\"isLearner\":true}"}}}}}}}}},
      "WatcherHub":{"EventHistory":{"Queue":{"Events":[null,{"node":{"key":"/1/gone"}}]}}}})")
                               .value();
  CHECK(store.members == std::vector<Member>{{base::NodeId(0x1a), "m1", {"http://a:2"}, {"http://a:1"}, true}});
  CHECK(store.removed == std::vector{base::NodeId(0x2b)});
  CHECK(store.cluster_version == "3.5.0");
  CHECK(store.nodes.empty());
  CHECK(store.had_writes);
}

TEST_CASE("v2 store json: other texts are data loss") {
  for (const char* text : {"", "[]", R"({"Root":7})", R"({"Root":{"Children":{"1":{"Children":{"a":{"ExpireTime":"soon"}}}}}})",
                           R"({"Root":{"Children":{"0":{"Children":{"members":{"Children":{"xy":{}}}}}}}})"}) {
    CHECK_MESSAGE(parse_v2_store_json(text).status().code() == base::Code::kDataLoss, text);
  }
}

}  // namespace cluster
