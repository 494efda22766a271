#include "proxy/grpc/key_space.h"

#include <doctest/doctest.h>

#include "rpc.pb.h"
#include "v3lock.pb.h"

namespace proxy::grpc {
namespace {

namespace pb = etcdserverpb;
using namespace std::string_literals;

TEST_CASE("proxy: ranges stay within the namespace") {
  struct Row {
    std::string prefix, key, end, outer_key, outer_end;
  };
  for (const Row& row : {Row{"p/", "a", "", "p/a", ""},
                         {"p/", "a", "b", "p/a", "p/b"},
                         {"p/", "a", "\0"s, "p/a", "p0"},
                         {"p\xff", "a", "\0"s, "p\xff"s + "a", "q"},
                         {"\xff\xff", "a", "\0"s, "\xff\xff"s + "a", "\0"s},
                         {"p/", "\0"s, "\0"s, "p/\0"s, "p0"}}) {
    CAPTURE(row.prefix);
    const KeySpace space(row.prefix);
    pb::RangeRequest request;
    request.set_key(row.key);
    request.set_range_end(row.end);
    std::string bytes = request.SerializeAsString();
    REQUIRE(space.to_members("/etcdserverpb.KV/Range", bytes));
    REQUIRE(request.ParseFromString(bytes));
    CHECK(request.key() == row.outer_key);
    CHECK(request.range_end() == row.outer_end);
  }
}

TEST_CASE("proxy: keys are translated everywhere in a transaction") {
  const KeySpace space("p/");
  pb::TxnRequest request;
  request.add_compare()->set_key("a");
  pb::TxnRequest& inner = *request.add_failure()->mutable_request_txn();
  inner.add_success()->mutable_request_put()->set_key("b");
  request.add_success()->mutable_request_delete_range()->set_key("");  // the member rejects this
  std::string bytes = request.SerializeAsString();
  REQUIRE(space.to_members("/etcdserverpb.KV/Txn", bytes));
  REQUIRE(request.ParseFromString(bytes));
  CHECK(request.compare(0).key() == "p/a");
  CHECK(request.failure(0).request_txn().success(0).request_put().key() == "p/b");
  CHECK(request.success(0).request_delete_range().key().empty());

  pb::TxnResponse response;
  pb::ResponseOp& operation = *response.add_responses()->mutable_response_txn()->add_responses();
  operation.mutable_response_range()->add_kvs()->set_key("p/a");
  bytes = response.SerializeAsString();
  REQUIRE(space.to_client("/etcdserverpb.KV/Txn", bytes));
  REQUIRE(response.ParseFromString(bytes));
  CHECK(response.responses(0).response_txn().responses(0).response_range().kvs(0).key() == "a");
}

TEST_CASE("proxy: lease keys and lock keys are confined to the namespace") {
  const KeySpace space("p/");
  pb::LeaseTimeToLiveResponse lease;
  for (const char* key : {"p/a", "q/b", "p/c"}) lease.add_keys(key);
  std::string bytes = lease.SerializeAsString();
  REQUIRE(space.to_client("/etcdserverpb.Lease/LeaseTimeToLive", bytes));
  REQUIRE(lease.ParseFromString(bytes));
  CHECK(std::vector<std::string>(lease.keys().begin(), lease.keys().end()) == std::vector<std::string>{"a", "c"});

  v3lockpb::LockRequest lock;
  lock.set_name("l");
  bytes = lock.SerializeAsString();
  REQUIRE(space.to_members("/v3lockpb.Lock/Lock", bytes));
  REQUIRE(lock.ParseFromString(bytes));
  CHECK(lock.name() == "p/l");
}

TEST_CASE("proxy: without a namespace nothing is translated") {
  const KeySpace space("");
  std::string bytes = "no message";
  CHECK(space.to_members("/etcdserverpb.KV/Range", bytes));
  CHECK(space.to_client("/etcdserverpb.KV/Range", bytes));
  CHECK(bytes == "no message");
  CHECK_FALSE(KeySpace("p/").to_members("/etcdserverpb.KV/Range", bytes));
}

}  // namespace
}  // namespace proxy::grpc
