// Sizes of entries, and the encoding of membership changes (raft.proto).
#include "unit/raft/support.h"

namespace raft::test {
namespace {

TEST_CASE("raft: entries compare by content, and no data equals empty data") {
  CHECK(make_entry("a") == make_entry("a"));
  CHECK(make_entry("") == Entry{});
  for (const Entry& other :
       {make_entry("a"), Entry{.type = EntryType::kConfChange}, Entry{.term = Term(1)}, Entry{.index = Index(1)}}) {
    CHECK(other != Entry{});
  }
}

TEST_CASE("raft: the encoded size of an entry") {
  struct Row {
    std::string rule;
    uint64_t term, index;
    size_t data_bytes, size;
  };
  for (const Row& row : {
           Row{"a small number takes a tag and one byte", 127, 127, 0, 6},
           Row{"numbers are varints", 128, 1 << 14, 0, 9},
           Row{"data has a tag and a length", 1, 1, 127, 135},
           Row{"the length is a varint", 1, 1, 128, 137},
       }) {
    CAPTURE(row.rule);
    const Data data = row.data_bytes == 0 ? nullptr : make_entry(std::string(row.data_bytes, 'x')).data;
    CHECK(encoded_size({EntryType::kConfChange, Term(row.term), Index(row.index), data}) == row.size);
  }
}

TEST_CASE("raft: the payload size counts only data") {
  CHECK(payload_size(std::vector{make_entry("abc"), Entry{}, make_entry("de")}) == 5);
}

TEST_CASE("raft: a membership change is encoded as protobuf") {
  const ConfChange small{7, kAddLearnerNode, NodeId(9), "{}"};
  CHECK(encode(small) == "\x08\x07\x10\x03\x18\x09\x22\x02{}");
  for (const ConfChange& original :
       {ConfChange{}, small, ConfChange{kNoLimit, kRemoveNode, NodeId(kNoLimit), std::string(300, '\0')}}) {
    const Entry entry = make_entry(original);
    CHECK(entry.type == EntryType::kConfChange);
    CHECK(*decode_conf_change(entry.payload()) == original);
  }
}

TEST_CASE("raft: decoding a change skips unknown fields, and fails on truncated ones") {
  CHECK(*decode_conf_change("") == ConfChange{});
  CHECK(*decode_conf_change("\x28\x01\x32\x02zz\x3dwxyz\x41stuvwxyz\x18\x09") == change(kAddNode, 9));
  for (const char* bytes : {"\x80", "\x18", "\x18\x80", "\x22\x03zz", "\x3dzz"}) {
    CHECK(decode_conf_change(bytes).status().code() == base::Code::kInvalidArgument);
  }
}

}  // namespace
}  // namespace raft::test
