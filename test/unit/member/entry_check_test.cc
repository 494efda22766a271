#include "member/entry_check.h"

#include <doctest/doctest.h>

#include "cluster/membership.h"
#include "etcdserver.pb.h"
#include "rpc.pb.h"
#include "wire/codec.h"

namespace {

std::string old_request(const std::string& method, const std::string& path, const std::string& value = "3.5.0") {
  etcdserverpb::Request request;
  request.set_id(7);
  request.set_method(method);
  request.set_path(path);
  request.set_val(value);
  return request.SerializeAsString();
}

std::string entry_of(wire::Op op, const std::string& body) {
  wire::RequestHeader header;
  header.id = 7;
  return wire::encode_internal_request(header, op, body);
}

}  // namespace

TEST_CASE("entries: which entries every member can apply") {
  using raft::EntryType;
  struct Row {
    const char* rule;
    std::string data;
    bool good;
    EntryType type = EntryType::kNormal;
  };
  etcdserverpb::PutRequest put;
  put.set_key("k");
  // Go rejects a message with a name that is not UTF-8.
  const std::string bad_name = "\x12\x03\x0a\x01\xff";
  cluster::Member member;
  member.id = base::NodeId(9);
  raft::ConfChange add{1, raft::ConfChangeType::kAddNode, base::NodeId(9), cluster::member_json(member)}, other = add,
                                                                                                          bare = add;
  other.node_id = base::NodeId(8);
  bare.context = "";
  for (const Row& row :
       {Row{"a new leader's first entry", "", true}, Row{"a put", entry_of(wire::Op::kPut, put.SerializeAsString()), true},
        Row{"a put whose body is truncated", entry_of(wire::Op::kPut, "\x0a\x05k"), false},
        Row{"a member's attributes, malformed", entry_of(wire::Op::kClusterMemberAttrSet, bad_name), false},
        Row{"an unknown request type", entry_of(static_cast<wire::Op>(4000), ""), false},
        Row{"no message at all", "\x12\x02\x50", false},
        Row{"the version, as members up to 3.5 propose it", old_request("PUT", "/0/version"), true},
        Row{"the attributes", old_request("PUT", "/0/members/8e9e05c52164694d/attributes", "{}"), true},
        Row{"a key of the old store", old_request("PUT", "/0/keys/foo"), false},
        Row{"deletes what may only be put", old_request("DELETE", "/0/version"), false},
        Row{"a version of a member", old_request("PUT", "/0/members/8e9e05c52164694d/version"), false},
        Row{"a time signal of the old store", old_request("SYNC", ""), false},
        Row{"adds a member", raft::encode(add), true, EntryType::kConfChange},
        Row{"adds another than it describes", raft::encode(other), false, EntryType::kConfChange},
        Row{"adds a member without a description", raft::encode(bare), false, EntryType::kConfChange},
        Row{"a joint change", "", false, EntryType::kConfChangeV2}}) {
    CAPTURE(row.rule);
    raft::Entry entry = raft::make_entry(row.data);
    entry.type = row.type;
    CHECK(member::can_apply(entry) == row.good);
  }
}

TEST_CASE("entries: decoding a v2 request") {
  const auto version = member::parse_legacy_request(old_request("PUT", "/0/version"));
  REQUIRE(version);
  CHECK_FALSE(version->member());
  CHECK(version->value == "3.5.0");
  CHECK(version->text() == R"(RequestV2{ID:7 Method:"PUT" Path:"/0/version"})");
  CHECK(member::parse_legacy_request(old_request("PUT", "/0/members/2a/attributes"))->member() == base::NodeId(0x2a));
  CHECK_FALSE(member::parse_legacy_request("\x10\x07"));  // a method that is a number
}

TEST_CASE("entries: a forwarded proposal is rewritten in the canonical encoding") {
  const auto entry_with = [](std::string_view body) {
    return raft::make_entry(wire::encode_internal_request({7, "user", 3}, wire::Op::kDeleteRange, body));
  };
  raft::Entry entry = entry_with(std::string("\x0a\x01k\x12\x00", 5));
  REQUIRE(member::canonicalize(entry, wire::UnknownFields::kKeep));
  CHECK(entry.payload() == entry_with("\x0a\x01k").payload());
  raft::Entry overflowing = entry_with("\x0a\x01k\x78" + std::string(9, '\xff') + "\x7f");  // Go cannot decode it.
  CHECK_FALSE(member::canonicalize(overflowing, wire::UnknownFields::kKeep));
  raft::Entry empty = raft::make_entry("");
  CHECK(member::canonicalize(empty, wire::UnknownFields::kKeep));
}
