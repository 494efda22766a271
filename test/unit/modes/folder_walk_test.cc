#include "modes/ctl/browse/folder_walk.h"

#include <doctest/doctest.h>

#include <map>

using ctl::FolderEntry;

namespace {

// A fake server that counts its requests.
struct FakeServer {
  std::map<std::string, std::string> pairs;
  size_t requests = 0;
  int64_t counted = 0, largest_limit = 0;

  base::Status range(const etcdserverpb::RangeRequest& request, etcdserverpb::RangeResponse& response) {
    ++requests;
    largest_limit = std::max(largest_limit, request.limit());
    const bool open_end = request.range_end() == std::string(1, '\0');
    int64_t count = 0;
    for (auto at = pairs.lower_bound(request.key()); at != pairs.end() && (open_end || at->first < request.range_end()); ++at) {
      if (++count > request.limit() || request.count_only()) continue;
      mvccpb::KeyValue& pair = *response.add_kvs();
      pair.set_key(at->first);
      if (!request.keys_only()) pair.set_value(at->second);
    }
    counted += count;
    response.set_count(count);
    response.set_more(!request.count_only() && count > request.limit());
    return base::Status();
  }
};

std::string walked(FakeServer& keys, const std::string& prefix, uint64_t depth, bool sizes = false) {
  std::string out;
  const auto send_range = [&](const auto& request, auto& response) { return keys.range(request, response); };
  CHECK(ctl::walk_folders({prefix, depth, sizes}, send_range, [&](const FolderEntry& entry) {
          out += entry.name + ":" + std::to_string(entry.keys) + (sizes ? ":" + std::to_string(entry.bytes) : "") + " ";
          return base::Status();
        }).ok());
  return out;
}

}  // namespace

TEST_CASE("folder walk: which prefixes are folders") {
  struct Row {
    const char* rule;
    const char* prefix;
    uint64_t depth;
    const char* entries;
  };
  FakeServer keys;
  for (const char* key : {"/r/pods/a", "/r/pods/b", "/r2/x", "a", "a-b", "a/", "a//b", "a/b/c/d", "a/b/e"})
    keys.pairs[key] = "12";
  for (const Row& row :
       {Row{"a slash in front belongs to the first name", "", 1, "/r/:2 /r2/:1 a:1 a-b:1 a/:4 "},
        Row{"with the slash at the end", "/r/", 1, "/r/pods/:2 "}, Row{"without it", "/r", 1, "/r/pods/:2 /r2/:1 "},
        Row{"a key that ends like a folder", "a/", 1, "a/:1 a//b:1 a/b/:2 "},
        Row{"two levels", "a", 2, "a:1 a-b:1 a/:1 a//b:1 a/b/c/:1 a/b/e:1 "}, Row{"nothing", "z", 1, ""}}) {
    CAPTURE(row.rule);
    CHECK(walked(keys, row.prefix, row.depth) == row.entries);
  }
  CHECK(walked(keys, "/r", 1, true) == "/r/pods/:2:22 /r2/:1:7 ");
}

TEST_CASE("folder walk: a folder's cost is independent of its size, and no key is lost between pages") {
  FakeServer keys;
  for (int i = 0; i < 20000; ++i) keys.pairs["big/" + std::to_string(i)] = "";
  for (int i = 0; i < 3000; ++i) keys.pairs["c" + std::to_string(i)] = "";
  keys.pairs["a"] = keys.pairs["big0"] = keys.pairs["d/e"] = "";
  CHECK(walked(keys, "", 1).starts_with("a:1 big/:20000 big0:1 c0:1 "));
  CHECK(keys.requests < 15);
  keys.requests = 0;
  CHECK(walked(keys, "b", 1) == "big/:20000 big0:1 ");
  CHECK(keys.requests == 3);
  CHECK(walked(keys, "b", 1, true) == "big/:20000:168890 big0:1:4 ");
}

TEST_CASE("folder walk: a server that counts the rest for each page does linear work") {
  constexpr int kKeys = 100'000;
  FakeServer keys;
  for (int i = 0; i < kKeys; ++i) keys.pairs[std::to_string(i)] = "";
  CHECK(walked(keys, "", 1).ends_with(" 99999:1 "));
  CHECK(keys.counted < 50 * kKeys);
  keys.counted = keys.largest_limit = 0;
  CHECK(walked(keys, "", 1, true).ends_with(" 99999:1:5 "));
  CHECK(keys.counted < 50 * kKeys);
  CHECK(keys.largest_limit <= 512);  // Any value may be large, and Go etcd builds a page whole.
}
