#include "cluster/v2_store.h"

#include <doctest/doctest.h>

#include <map>

#include "etcdserver.pb.h"
#include "storage/keyspace.h"
#include "storage/memory_engine.h"

namespace {

using cluster::V2Response;
using cluster::V2Store;
using etcdserverpb::Request;

constexpr int64_t kNow = 1'700'000'000'000'000'000, kSecond = 1'000'000'000;

struct V2Fixture {
  storage::MemoryEngine engine;
  storage::Backend backend{engine};
  V2Store store{backend};

  V2Response apply(const char* method, const char* path, const std::function<void(Request&)>& fill = nullptr) {
    Request request;
    request.set_method(method);
    request.set_path(std::string("/1") + path);
    if (fill) fill(request);
    return store.apply(request, kNow);
  }
  V2Response set(const char* path, const char* value) {
    return apply("PUT", path, [value](Request& request) { request.set_val(value); });
  }
};

}  // namespace

TEST_CASE("v2 store: responses match etcd's byte for byte") {
  V2Fixture f;
  CHECK(
      f.set("/a", "<1>").body ==
      "{\"action\":\"set\",\"node\":{\"key\":\"/a\",\"value\":\"\\u003c1\\u003e\",\"modifiedIndex\":1,\"createdIndex\":1}}\n");
  const V2Response again = f.set("/a", "2");
  CHECK(again.status == 200);
  CHECK(again.index == 2);
  CHECK(again.body ==
        "{\"action\":\"set\",\"node\":{\"key\":\"/a\",\"value\":\"2\",\"modifiedIndex\":2,\"createdIndex\":2},"
        "\"prevNode\":{\"key\":\"/a\",\"value\":\"\\u003c1\\u003e\",\"modifiedIndex\":1,\"createdIndex\":1}}\n");
  CHECK(f.set("/d/e/f", "x").status == 201);
  CHECK(f.set("/d/_hidden", "x").status == 201);
  CHECK(
      f.store.get("/d", false, kNow).body ==
      "{\"action\":\"get\",\"node\":{\"key\":\"/d\",\"dir\":true,\"nodes\":[{\"key\":\"/d/e\",\"dir\":true,\"modifiedIndex\":3,"
      "\"createdIndex\":3}],\"modifiedIndex\":3,\"createdIndex\":3}}\n");
  CHECK(f.store.get("/d/e", true, kNow).body.find("\"value\":\"x\"") != std::string::npos);
  CHECK(
      f.store.get("/", false, kNow).body.starts_with("{\"action\":\"get\",\"node\":{\"dir\":true,\"nodes\":[{\"key\":\"/a\""));
  CHECK(f.apply("DELETE", "/a").body ==
        "{\"action\":\"delete\",\"node\":{\"key\":\"/a\",\"modifiedIndex\":5,\"createdIndex\":2},"
        "\"prevNode\":{\"key\":\"/a\",\"value\":\"2\",\"modifiedIndex\":2,\"createdIndex\":2}}\n");
}

TEST_CASE("v2 store: a directory next to names that sort before the slash") {
  V2Fixture f;
  for (const char* path : {"/d/a/1", "/d/a-b", "/d/a", "/d/a.c/2"}) f.set(path, "v");
  const std::string list = f.store.get("/d", false, kNow).body;
  for (const char* key : {"\"/d/a\"", "\"/d/a-b\"", "\"/d/a.c\""}) CHECK(list.find(key) != std::string::npos);
  CHECK(list.find("/d/a/1") == std::string::npos);
  f.apply("DELETE", "/d/a", [](Request& request) { request.set_recursive(true); });
  CHECK(f.store.get("/d/a", false, kNow).status == 404);
  CHECK(f.store.get("/d/a-b", false, kNow).status == 200);
}

TEST_CASE("v2 store: a rejected request changes nothing") {
  V2Fixture f;
  f.set("/f", "v");
  f.set("/d/x", "v");
  const auto compare = [](const char* value, uint64_t index) {
    return [=](Request& request) {
      request.set_prevvalue(value);
      request.set_previndex(index);
      request.set_val("new");
    };
  };
  const auto exists = [](bool yes) { return [yes](Request& request) { request.set_prevexist(yes); }; };
  struct Row {
    const char* method;
    const char* path;
    std::function<void(Request&)> fill;
    int status, code;
    const char* cause;
  };
  const Row rows[] = {
      {"PUT", "/f/below", nullptr, 400, 104, "/f"},
      {"PUT", "/d", nullptr, 403, 102, "/d"},
      {"PUT", "/", nullptr, 400, 107, "/"},
      {"PUT", "/f", exists(false), 412, 105, "/f"},
      {"PUT", "/none/x", exists(true), 404, 100, "/none"},
      {"PUT", "/f", compare("w", 0), 412, 101, "[w != v]"},
      {"PUT", "/f", compare("", 9), 412, 101, "[9 != 1]"},
      {"PUT", "/f", compare("w", 9), 412, 101, "[w != v] [9 != 1]"},
      {"DELETE", "/d", nullptr, 403, 102, "/d"},
      {"DELETE", "/d", [](Request& request) { request.set_dir(true); }, 403, 108, "/d"},
      {"DELETE", "/f", compare("w", 0), 412, 101, "[w != v]"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.method);
    CAPTURE(row.path);
    const V2Response answer = f.apply(row.method, row.path, row.fill);
    CHECK(answer.status == row.status);
    CHECK(answer.body.starts_with("{\"errorCode\":" + std::to_string(row.code)));
    CHECK(answer.body.find("\"cause\":\"" + std::string(row.cause) + "\",\"index\":2}") != std::string::npos);
  }
  CHECK(f.store.index() == 2);
  CHECK(f.apply("PUT", "/f", compare("v", 1)).body.starts_with("{\"action\":\"compareAndSwap\""));
}

TEST_CASE("v2 store: keys with a TTL expire through the log, and a restart changes nothing") {
  V2Fixture f;
  const V2Response with_ttl = f.apply("PUT", "/t", [](Request& request) { request.set_expiration(kNow + 5 * kSecond / 2); });
  CHECK(with_ttl.body.find("\"expiration\":\"2023-11-14T22:13:22.5Z\",\"ttl\":3") != std::string::npos);
  f.apply("POST", "/queue", [](Request& request) { request.set_val("job"); });
  V2Store restarted(f.backend);
  REQUIRE(restarted.recover().ok());
  for (V2Store* store : {&f.store, &restarted}) {
    CHECK(store->next_expiration() == kNow + 5 * kSecond / 2);
    CHECK(store->get("/queue/00000000000000000002", false, kNow).status == 200);
  }
  Request sync;
  sync.set_method("SYNC");
  sync.set_time(kNow + 2 * kSecond);
  restarted.apply(sync, kNow);
  CHECK(restarted.get("/t", false, kNow).status == 200);
  sync.set_time(kNow + 3 * kSecond);
  restarted.apply(sync, kNow);
  CHECK(restarted.get("/t", false, kNow).status == 404);
  CHECK(restarted.next_expiration() == 0);
  CHECK((*restarted.find_event({"/t", false, 3}))->action() == "expire");
}

TEST_CASE("v2 store: a received store replaces an older one, and not a newer") {
  using storage::Bucket;
  const auto rows = [](V2Fixture& f) {
    std::map<std::string, std::string> out;
    const auto keep = [&out](std::string_view key, std::string_view value) { out.emplace(key, value); };
    REQUIRE(storage::for_each_row(f.backend, Bucket::kMeta, keep).ok());
    return out;
  };
  for (const bool sender_is_newer : {false, true}) {
    CAPTURE(sender_is_newer);
    V2Fixture ours, sender;
    ours.set("/old", "1");
    sender.set("/old", "1");
    sender.set("/sent", "2");
    for (const char* value : {"2", "3"}) {
      if (!sender_is_newer) ours.set("/new", value);
    }
    for (const auto& [key, value] : rows(ours)) storage::erase_row(ours.backend, Bucket::kMeta, key);
    for (const auto& [key, value] : rows(sender)) storage::put_row(ours.backend, Bucket::kMeta, key, value);
    REQUIRE(ours.store.recover().ok());
    V2Store reopened(ours.backend);
    REQUIRE(reopened.recover().ok());
    for (const V2Store* store : {&ours.store, &reopened}) {
      CHECK(store->index() == (sender_is_newer ? 2 : 3));
      CHECK(store->get("/old", false, kNow).status == 200);
      CHECK(store->get("/sent", false, kNow).status == (sender_is_newer ? 200 : 404));
      CHECK(store->get("/new", false, kNow).status == (sender_is_newer ? 404 : 200));
    }
  }
}

TEST_CASE("v2 store: limits are checked before proposing") {
  V2Fixture f;
  f.set("/a", "1234");
  const auto status_of = [&f](const char* method, const std::string& path, const char* value, uint64_t bytes_max) {
    Request request;
    request.set_method(method);
    request.set_path(path);
    request.set_val(value);
    return f.store.check_limits(request, bytes_max).value_or(V2Response()).status;
  };
  CHECK(status_of("PUT", "/b", "12", 10) == 200);
  CHECK(status_of("PUT", "/b", "123", 10) == 500);
  CHECK(status_of("PUT", "/a", "12345678", 10) == 200);
  CHECK(status_of("PUT", "/a", "123", 1) == 200);
  CHECK(status_of("DELETE", "/b", "", 1) == 200);
  CHECK(status_of("PUT", "/" + std::string(cluster::kV2PathBytesMax, 'k'), "", UINT64_MAX) == 400);
  std::string deep;
  for (size_t i = 0; i <= cluster::kV2DepthMax; ++i) deep += "/d";
  CHECK(status_of("PUT", deep, "", UINT64_MAX) == 400);
}

TEST_CASE("v2 store: an entry that an earlier release refused is refused again when it is replayed") {
  V2Fixture f;
  const std::string long_path = "/" + std::string(5000, 'k');
  CHECK(f.set(long_path.c_str(), "v").status == 400);
  CHECK(f.apply("PUT", "/big", [](Request& request) { request.set_val(std::string(17u << 20, 'v')); }).status == 500);
  CHECK(f.store.index() == 0);
  CHECK(f.apply("PUT", long_path.c_str(), [](Request& request) { request.set_limitschecked(true); }).status == 201);
}

TEST_CASE("v2 store: each expiration is announced while it is in the history") {
  V2Fixture f;
  for (size_t i = 0; i <= cluster::kV2EventsMax; ++i) {
    f.apply("PUT", ("/" + std::to_string(i)).c_str(), [](Request& request) { request.set_expiration(kNow); });
  }
  const V2Store::Wait wait{"/0", false, f.store.index() + 1};
  bool seen = false;
  f.store.set_on_change([&] { seen = seen || (f.store.find_event(wait).ok() && *f.store.find_event(wait) != nullptr); });
  f.apply("SYNC", "", [](Request& request) { request.set_time(kNow); });
  CHECK(seen);
}

TEST_CASE("v2 store: a wait ends with the first event that concerns it") {
  V2Fixture f;
  f.set("/d/a", "1");                                                              // 1
  f.set("/d/_secret", "2");                                                        // 2
  f.set("/other", "3");                                                            // 3
  f.set("/d/b", "4");                                                              // 4
  f.apply("DELETE", "/d", [](Request& request) { request.set_recursive(true); });  // 5
  const auto first = [&](V2Store::Wait wait) -> uint64_t {
    const auto found = f.store.find_event(wait);
    return found.ok() && *found != nullptr ? (*found)->node().modified_index() : 0;
  };
  CHECK(first({"/d", true, 1}) == 1);
  CHECK(first({"/d", true, 2}) == 4);
  CHECK(first({"/d", false, 1}) == 5);
  CHECK(first({"/d/_secret", false, 1}) == 2);
  CHECK(first({"/d/b", false, 5}) == 5);
  CHECK(first({"/", true, 2}) == 3);
  CHECK(first({"/", true, 6}) == 0);
  for (size_t i = 0; i < cluster::kV2EventsMax; ++i) f.set("/n", "v");
  CHECK(f.store.find_event({"/n", false, 1}).status().text() == "the requested history has been cleared [6/1]");
  CHECK(first({"/n", false, 6}) == 6);
}
