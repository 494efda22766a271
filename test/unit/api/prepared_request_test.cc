#include "api/prepared_request.h"

#include <doctest/doctest.h>

#include "rpc.pb.h"

namespace api {
namespace {

std::string put_bytes(const std::string& key, const std::string& value) {
  etcdserverpb::PutRequest put;
  put.set_key(key);
  put.set_value(value);
  return put.SerializeAsString();
}

TEST_CASE("prepared request: a write is encoded for the log as Go would encode it") {
  const KvRequest canonical = read_kv_request(wire::Op::kPut, put_bytes("k", "v"), 128);
  CHECK(canonical.is_encoded);
  CHECK(canonical.reencoded.empty());
  const KvRequest value_first = read_kv_request(wire::Op::kPut, put_bytes("", "v") + put_bytes("k", ""), 128);
  CHECK(value_first.is_encoded);
  CHECK(value_first.reencoded == put_bytes("k", "v"));
}

TEST_CASE("prepared request: long writes and unknown fields are left to the core loop") {
  const std::string unknown_field = "\x78\x01";
  for (const std::string& body :
       {put_bytes("", std::string(2000, 'v')) + put_bytes("k", ""), put_bytes("k", "v") + unknown_field}) {
    const KvRequest request = read_kv_request(wire::Op::kPut, body, 128);
    CHECK(request.status.ok());
    CHECK(!request.is_encoded);
  }
}

TEST_CASE("prepared request: an invalid request has etcd's error") {
  CHECK(read_kv_request(wire::Op::kPut, put_bytes("", "v"), 128).status.text() == "etcdserver: key is not provided");
  etcdserverpb::TxnRequest txn;
  for (const char* key : {"a", "b", "c"}) txn.add_success()->mutable_request_range()->set_key(key);
  CHECK(read_kv_request(wire::Op::kTxn, txn.SerializeAsString(), 3).checked.read_only);
  CHECK(read_kv_request(wire::Op::kTxn, txn.SerializeAsString(), 2).status.text() ==
        "etcdserver: too many operations in txn request");
}

}  // namespace
}  // namespace api
