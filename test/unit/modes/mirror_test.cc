#include "modes/ctl/commands/mirror.h"

#include <doctest/doctest.h>

using ctl::MirrorBatch;
using ctl::mirrored_key;
using ctl::MirrorOptions;

TEST_CASE("mirror: the name of a key at the destination") {
  struct Row {
    const char* rule;
    const char* prefix;
    const char* dest_prefix;
    bool no_dest_prefix;
    const char* key;
    const char* expected;
  };
  for (const Row& row : {Row{"everything keeps its name", "", "", false, "a/b", "a/b"},
                         Row{"a prefix stays without another", "a/", "", false, "a/a/b", "a/a/b"},
                         Row{"only the leading occurrence is replaced", "a/", "c/", false, "a/a/b", "c/a/b"},
                         Row{"everything below a prefix", "", "c/", false, "a/b", "c/a/b"},
                         Row{"to the root", "a/", "", true, "a/b", "b"}, Row{"the prefix itself", "a/", "", true, "a/", ""}}) {
    CAPTURE(row.rule);
    MirrorOptions options;
    options.prefix = row.prefix;
    options.dest_prefix = row.dest_prefix;
    options.no_dest_prefix = row.no_dest_prefix;
    CHECK(mirrored_key(options, row.key) == row.expected);
  }
}

TEST_CASE("mirror: a batch is bounded and holds each key once") {
  MirrorBatch batch(3);
  CHECK(batch.can_add("a", 10 << 20));  // a single write of any size is left to the destination to refuse
  batch.put("a", "1");
  CHECK(!batch.can_add("a", 1));
  CHECK(batch.can_add("b", 1));
  CHECK(!batch.can_add("b", MirrorBatch::kBytesMax));
  batch.erase("b");
  CHECK(!batch.can_add("b", 1));
  batch.put("c", "2");
  CHECK(!batch.can_add("d", 1));
  CHECK(batch.request().success_size() == 3);
  CHECK(batch.request().success(1).request_delete_range().key() == "b");
  batch.clear();
  CHECK(batch.empty());
  CHECK(batch.can_add("a", 1));
}

TEST_CASE("mirror: a refused batch is split between revisions first, and within one only if necessary") {
  for (const bool by_count : {false, true}) {
    CAPTURE(by_count);
    MirrorBatch batch(128);
    int key = 100;
    for (const int64_t revision : {5, 5, 5, 6, 6, 7, 7, 7, 7, 7, 7, 8, 9, 9, 9, 9})
      batch.put(std::to_string(++key), "v", revision);
    std::vector<size_t> sent;
    while (!batch.empty()) {
      if (batch.request().success_size() > 4) {  // the destination's limit
        REQUIRE(batch.shrink(by_count));
      } else {
        sent.push_back(batch.pop());
      }
    }
    CHECK(sent == std::vector<size_t>{3, 2, 2, 2, 2, 1, 4});
    batch.put("alone", "v");
    CHECK(!batch.shrink(by_count));
    CHECK(batch.only_key() == "alone");
  }
}
