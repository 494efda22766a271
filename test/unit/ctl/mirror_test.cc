#include "ctl/commands/mirror.h"

#include <doctest/doctest.h>

using ctl::MirrorBatch;
using ctl::mirrored_key;
using ctl::MirrorOptions;

TEST_CASE("mirror: what a key is called at the destination") {
  struct Row {
    const char* rule;
    const char* prefix;
    const char* dest_prefix;
    bool no_dest_prefix;
    const char* key;
    const char* there;
  };
  for (const Row& row : {Row{"everything keeps its name", "", "", false, "a/b", "a/b"},
                         Row{"a prefix stays without another", "a/", "", false, "a/a/b", "a/a/b"},
                         Row{"only the first place is replaced", "a/", "c/", false, "a/a/b", "c/a/b"},
                         Row{"everything below a prefix", "", "c/", false, "a/b", "c/a/b"},
                         Row{"to the root", "a/", "", true, "a/b", "b"}, Row{"the prefix itself", "a/", "", true, "a/", ""}}) {
    CAPTURE(row.rule);
    MirrorOptions options;
    options.prefix = row.prefix;
    options.dest_prefix = row.dest_prefix;
    options.no_dest_prefix = row.no_dest_prefix;
    CHECK(mirrored_key(options, row.key) == row.there);
  }
}

TEST_CASE("mirror: a transaction takes no key twice, and neither too many nor too much") {
  MirrorBatch batch(3);
  CHECK(batch.takes("a", 10 << 20));  // alone, anything: the destination judges it
  batch.put("a", "1");
  CHECK(!batch.takes("a", 1));
  CHECK(batch.takes("b", 1));
  CHECK(!batch.takes("b", MirrorBatch::kBytesMax));
  batch.erase("b");
  CHECK(!batch.takes("b", 1));
  batch.put("c", "2");
  CHECK(!batch.takes("d", 1));
  CHECK(batch.request().success_size() == 3);
  CHECK(batch.request().success(1).request_delete_range().key() == "b");
  batch.clear();
  CHECK(batch.empty());
  CHECK(batch.takes("a", 1));
}
