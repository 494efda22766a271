// Watches, promise by promise. watch_model_test.cc has what random histories say.
#include "unit/mvcc/watch_fixture.h"

#include <malloc.h>

#include "wire/watch.h"

using mvcc_test::Sink;
using mvcc_test::watch_of;
using mvcc_test::WatchFixture;
using Texts = std::vector<std::string>;

namespace {
const std::string kOpen("\0", 1);
}

TEST_CASE("watch: ranges and filters choose the events") {
  struct Row {
    const char* rule;
    std::string key, range_end;
    bool no_put, no_delete;
    Texts expected;
  };
  const Row rows[] = {
      {"one key", "b", "", false, false, {"0@3 PUT b=2/3", "0@5 DEL b=/5"}},
      {"a range is half-open", "a", "b", false, false, {"0@2 PUT a=1/2"}},
      {"to the end", "b", kOpen, false, false, {"0@3 PUT b=2/3", "0@4 PUT c=3/4", "0@5 DEL b=/5"}},
      {"no puts", "a", kOpen, true, false, {"0@5 DEL b=/5"}},
      {"no deletes", "b", "", false, true, {"0@3 PUT b=2/3"}},
      {"neither", "b", "", true, true, {}},
      {"a key that is only a prefix", "aa", "", false, false, {}},
  };
  for (const Row& row : rows) {
    CAPTURE(row.rule);
    WatchFixture world;
    Sink sink;
    mvcc::WatchStream* stream = world.hub.open(sink);
    mvcc::WatchRequest request = watch_of(row.key, row.range_end);
    request.no_put = row.no_put;
    request.no_delete = row.no_delete;
    world.watch(stream, request);
    world.db.put("a", "1");
    world.db.put("b", "2");
    world.db.put("c", "3");
    world.db.erase("b");
    CHECK(sink.take() == row.expected);
    // The same from the past, in one response.
    world.hub.cancel(stream, 0);
    request.start_revision = 1;
    world.watch(stream, request);
    CHECK(sink.take().empty());
    world.run();
    std::string events;
    for (const std::string& text : row.expected) events += text.substr(text.find(' '));
    CHECK(sink.take() == (events.empty() ? Texts() : Texts{"1@5" + events}));
    world.hub.close(stream);
  }
}

TEST_CASE("watch: where a watch begins") {
  WatchFixture world;
  for (int i = 2; i <= 6; ++i) world.db.put("k", std::to_string(i));
  Sink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  world.watch(stream, watch_of("k", "", 5));  // past
  world.watch(stream, watch_of("k", "", 6));  // present
  world.watch(stream, watch_of("k", "", 7));  // next
  world.watch(stream, watch_of("k", "", 9));  // future
  world.watch(stream, watch_of("k", "", 0));
  CHECK(world.hub.statistics().slow_watchers == 2);
  world.run();
  CHECK(sink.take() == Texts{"0@6 PUT k=5/5 PUT k=6/6", "1@6 PUT k=6/6"});
  CHECK(world.hub.statistics().slow_watchers == 0);
  world.db.put("k", "7");
  CHECK(sink.take() == Texts{"2@7 PUT k=7/7", "4@7 PUT k=7/7", "0@7 PUT k=7/7", "1@7 PUT k=7/7"});
  world.db.put("k", "8");
  world.db.put("k", "9");
  CHECK(sink.take().size() == 4 + 5);
  world.hub.close(stream);
}

TEST_CASE("watch: ids are chosen, given, taken and freed") {
  WatchFixture world;
  Sink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  mvcc::WatchRequest given = watch_of("k");
  given.watch_id = 1;
  CHECK(world.watch(stream, given) == 1);
  CHECK(world.watch(stream, watch_of("k")) == 0);
  CHECK(world.watch(stream, watch_of("k")) == 2);
  CHECK(world.hub.watch(stream, given).status().text() == "mvcc: duplicate watch ID provided on the WatchStream");
  CHECK(world.hub.watch(stream, watch_of("k", "k")).status().text() == "mvcc: watcher range is empty");
  CHECK(world.hub.watch(stream, watch_of("k", "a")).status().text() == "mvcc: watcher range is empty");
  CHECK_FALSE(world.hub.cancel(stream, 7));
  CHECK(world.hub.cancel(stream, 1));
  CHECK_FALSE(world.hub.cancel(stream, 1));
  CHECK(world.watch(stream, given) == 1);
  given.watch_id = -1;
  CHECK(world.watch(stream, given) == -1);
  world.hub.close(stream);
  CHECK(world.hub.statistics().bytes == 0);
  CHECK(world.hub.statistics().streams == 0);
}

TEST_CASE("watch: the bounds of watchers") {
  mvcc::WatchLimits limits;
  limits.bytes_max = 2400;
  WatchFixture world(limits);
  Sink sink;
  mvcc::WatchStream* first = world.hub.open(sink);
  mvcc::WatchStream* second = world.hub.open(sink);
  for (int i = 0; i < 10; ++i) world.watch(first, watch_of("k" + std::to_string(i)));
  int made = 0;
  while (made < 100 && world.hub.watch(second, watch_of("a" + std::to_string(made))).ok()) ++made;
  CHECK(made < 10);
  CHECK(world.hub.watch(first, watch_of("k")).status().code() == base::Code::kResourceExhausted);
  CHECK(world.hub.statistics().bytes <= 2400);
  world.hub.close(first);
  CHECK(world.hub.watch(second, watch_of("z")).ok());
  world.hub.close(second);
}

TEST_CASE("watch: events of a revision come together, encoded once for all who get the same") {
  WatchFixture world;
  Sink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  for (int i = 0; i < 3; ++i) world.watch(stream, watch_of("a", "z"));
  world.watch(stream, watch_of("b"));
  mvcc::Store::WriteTxn write(*world.db.store);
  for (const char* key : {"a", "b", "c"}) write.put(key, "1", base::LeaseId());
  write.commit();
  REQUIRE(sink.queue.size() == 4);
  CHECK(sink.queue[0].body == sink.queue[1].body);
  CHECK(sink.queue[0].body == sink.queue[2].body);
  CHECK(sink.take() == Texts{"0@2 PUT a=1/2 PUT b=1/2 PUT c=1/2", "1@2 PUT a=1/2 PUT b=1/2 PUT c=1/2",
                             "2@2 PUT a=1/2 PUT b=1/2 PUT c=1/2", "3@2 PUT b=1/2"});
  world.hub.close(stream);
}

TEST_CASE("watch: the pair before") {
  for (const size_t hot : {size_t{0}, size_t{1} << 20}) {
    mvcc::Options options;
    options.hot_bytes_max = hot;
    WatchFixture world({}, options);
    Sink sink;
    mvcc::WatchStream* stream = world.hub.open(sink);
    mvcc::WatchRequest request = watch_of("k");
    request.prev_kv = true;
    world.watch(stream, request);
    world.db.put("k", "a");
    world.db.put("k", "b");
    world.db.erase("k");
    world.db.put("k", "c");
    world.db.put("k", "d");
    CHECK(sink.take() == Texts{"0@2 PUT k=a/2", "0@3 PUT k=b/3(a)", "0@4 DEL k=/4(b)", "0@5 PUT k=c/5", "0@6 PUT k=d/6(c)"});
    request.start_revision = 2;
    world.watch(stream, request);
    world.run();
    CHECK(sink.take() == Texts{"1@6 PUT k=a/2 PUT k=b/3(a) DEL k=/4(b) PUT k=c/5 PUT k=d/6(c)"});
    // Below a compaction it is gone; at the revision of it there is the pair, but not the one before.
    world.db.compact(6);
    request.start_revision = 6;
    world.watch(stream, request);
    world.run();
    CHECK(sink.take() == Texts{"2@6 PUT k=d/6"});
    world.hub.close(stream);
  }
}

TEST_CASE("watch: compacted watchers end, keep their id and silence progress") {
  WatchFixture world;
  for (int i = 2; i <= 9; ++i) world.db.put("k", std::to_string(i));
  REQUIRE(world.db.store->compact(5).ok());
  Sink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  world.watch(stream, watch_of("k", "", 4));
  world.watch(stream, watch_of("k", "", 5));
  world.run();
  CHECK(sink.take() == Texts{"0@0 compacted 5", "1@9 PUT k=5/5 PUT k=6/6 PUT k=7/7 PUT k=8/8 PUT k=9/9"});
  world.hub.request_progress(stream);
  CHECK(sink.take().empty());
  mvcc::WatchRequest given = watch_of("k");
  given.watch_id = 1;
  CHECK_FALSE(world.hub.watch(stream, given).ok());
  CHECK(world.hub.cancel(stream, 0));
  world.hub.request_progress(stream);
  CHECK(sink.take() == Texts{"-1@9 progress"});
  world.db.run_compactions();
  world.hub.close(stream);
}

namespace {

// Runs the pending compaction as the member does. False: it has to wait.
bool try_compaction(WatchFixture& world) {
  if (!world.db.store->may_step_compaction(world.db.store->compact_revision())) return false;
  world.db.run_compactions();
  return true;
}

mvcc::WatchRequest watch_with_prev(int64_t start_revision = 0) {
  mvcc::WatchRequest request = watch_of("a", "z", start_revision);
  request.prev_kv = true;
  return request;
}

}  // namespace

TEST_CASE("watch: a compaction waits for a watcher that fell behind, and not for one that begins after it") {
  mvcc::WatchLimits limits;
  SUBCASE("a previous pair is not at hand") { limits.live_prev_loads_max = 0; }
  SUBCASE("too many watchers") { limits.live_sends_max = 0; }
  SUBCASE("too many events") { limits.live_matches_max = 1; }
  SUBCASE("a long revision") { limits.live_matches_max = limits.long_rows = 1; }
  WatchFixture world(limits, {0, 0});
  Sink sink, late;
  mvcc::WatchStream *stream = world.hub.open(sink), *late_stream = world.hub.open(late);
  for (const char* key : {"a", "b"}) world.db.put(key, "old");
  world.watch(stream, watch_with_prev());
  world.db.erase("a", "z");
  REQUIRE(sink.queue.empty());
  REQUIRE(world.db.store->compact(world.db.put("z", "unwatched")).ok());
  world.watch(late_stream, watch_with_prev(4));
  CHECK_FALSE(try_compaction(world));
  while (world.step()) {
    if (!sink.queue.empty()) (void)try_compaction(world);
  }
  REQUIRE(sink.queue.size() == 1);
  CHECK(sink.take()[0].ends_with(" DEL a=/4(old) DEL b=/4(old)"));
  CHECK(late.take() == Texts{"0@0 compacted 5"});
  CHECK(try_compaction(world));
  CHECK(world.db.rows().size() == 1);
  world.hub.close(stream);
  world.hub.close(late_stream);
}

TEST_CASE("watch: a compaction waits for a full stream until it is released") {
  const mvcc::WatchLimits limits;
  WatchFixture world(limits, {0, 0});
  Sink sink(1);
  mvcc::WatchStream* stream = world.hub.open(sink);
  world.db.put("a", "1");
  world.watch(stream, watch_with_prev());
  world.db.put("a", "2");
  world.run();
  world.db.put("b", "1");
  REQUIRE(world.db.store->compact(3).ok());
  REQUIRE(world.db.store->compact(world.db.put("b", "2")).ok());
  world.hub.release_compaction(3);
  CHECK(world.hub.delays_compaction());
  CHECK_FALSE(try_compaction(world));
  Texts rest{"0@0 compacted 5"};
  SUBCASE("the client reads in time") { rest = {"0@5 PUT b=1/4 PUT b=2/5(1)"}; }
  SUBCASE("it does not") {
    world.hub.release_compaction(5);
    CHECK(try_compaction(world));
  }
  SUBCASE("the compaction came with a snapshot") {
    world.hub.on_restart(5);
    CHECK(try_compaction(world));
  }
  CHECK(sink.take() == Texts{"0@3 PUT a=2/3(1)"});
  world.hub.drained(stream);
  world.run();
  CHECK(sink.take() == rest);
  CHECK(try_compaction(world));
  CHECK_FALSE(world.hub.delays_compaction());
  world.hub.close(stream);
}

TEST_CASE("watch: a compaction does not cancel a watcher whose events wait for the member's memory") {
  WatchFixture world;
  Sink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  world.watch(stream, watch_of("k"));
  sink.lacks_memory = true;
  SUBCASE("for its own event") { sink.has_declined = false; }
  SUBCASE("behind another watcher of the stream") { sink.has_declined = true; }
  world.db.put("k", "1");
  REQUIRE(world.db.store->compact(world.db.put("k", "2")).ok());
  CHECK_FALSE(try_compaction(world));
  sink.lacks_memory = sink.has_declined = false;
  world.hub.drained(stream);
  world.run();
  CHECK(sink.take() == Texts{"0@3 PUT k=1/2 PUT k=2/3"});
  CHECK(try_compaction(world));
  world.hub.close(stream);
}

TEST_CASE("watch: a compaction does not wait forever for a watcher that the member cannot catch up") {
  mvcc::WatchLimits limits;
  limits.live_sends_max = 0;
  limits.chunks_max = limits.chunk_rows = 1;
  WatchFixture world(limits);
  Sink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  world.watch(stream, watch_of("k"));
  for (int i = 2; i <= 9; ++i) world.db.put("k", std::to_string(i));
  REQUIRE(world.db.store->compact(9).ok());
  world.hub.release_compaction(9);
  world.run();
  CHECK(sink.take() == Texts{"0@0 compacted 9"});
  CHECK(try_compaction(world));
  world.hub.close(stream);
}

TEST_CASE("watch: a catch-up joins revisions only up to the size of a response, previous pairs included") {
  mvcc::WatchLimits limits;
  limits.response_bytes = 2500;
  WatchFixture world(limits);
  for (const char* key : {"a", "b", "c", "d", "e", "f"}) world.db.put(key, std::string(1000, 'v'));
  const int64_t first = world.db.store->current_revision() + 1;
  for (const char* key : {"a", "b", "c"}) world.db.erase(key, "");
  world.db.erase("d", "z");
  Sink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  world.watch(stream, watch_with_prev(first));
  world.run();
  std::vector<std::pair<size_t, int64_t>> responses;
  for (const Sink::Response& response : sink.queue) responses.emplace_back(response.events.size(), response.revision - first);
  CHECK(responses == std::vector<std::pair<size_t, int64_t>>{{2, 1}, {1, 2}, {3, 3}});
  world.hub.close(stream);
}

TEST_CASE("watch: progress is told when nothing is outstanding") {
  WatchFixture world;
  Sink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  world.hub.request_progress(stream);
  CHECK(sink.take().empty());  // Nobody watches.
  world.db.put("k", "1");
  mvcc::WatchRequest request = watch_of("k");
  request.progress_notify = true;
  world.watch(stream, request);
  world.hub.request_progress(stream);
  CHECK(sink.take() == Texts{"-1@2 progress"});
  world.watch(stream, watch_of("k", "", 4));
  world.hub.request_progress(stream);
  CHECK(sink.take().empty());  // One waits for the future.
  world.db.put("x", "1");
  world.db.put("x", "1");
  world.hub.request_progress(stream);
  CHECK(sink.take() == Texts{"-1@4 progress"});
  world.watch(stream, watch_of("k", "", 100));
  CHECK(world.hub.cancel(stream, 2));
  world.watch(stream, watch_of("k", "", 2));
  world.hub.request_progress(stream);
  CHECK(sink.take().empty());  // One is behind.
  world.run();
  CHECK(sink.take() == Texts{"3@4 PUT k=1/2"});
  // By time: not to who got an event since the last tick, and only to who asked.
  world.hub.tick_progress(stream);
  CHECK(sink.take() == Texts{"0@4 progress"});
  world.db.put("k", "2");
  CHECK(sink.take().size() == 3);
  world.hub.tick_progress(stream);
  CHECK(sink.take().empty());
  world.hub.tick_progress(stream);
  CHECK(sink.take() == Texts{"0@5 progress"});
  CHECK(world.hub.wants_ticks(stream));
  CHECK(world.hub.cancel(stream, 0));
  CHECK_FALSE(world.hub.wants_ticks(stream));
  // Who was cancelled before its time came keeps nobody waiting.
  world.hub.request_progress(stream);
  CHECK(sink.take() == Texts{"-1@5 progress"});
  // Not to who waits for the future, until it is there.
  request.start_revision = 7;
  world.watch(stream, request);
  world.hub.tick_progress(stream);
  world.hub.tick_progress(stream);
  CHECK(sink.take().empty());
  world.db.put("x", "1");
  world.db.put("x", "1");
  world.hub.tick_progress(stream);
  CHECK(sink.take() == Texts{"4@7 progress"});
  world.hub.close(stream);
}

TEST_CASE("watch: a full stream holds up nobody, and gets the rest later") {
  WatchFixture world;
  Sink slow(2), quick;
  mvcc::WatchStream* slow_stream = world.hub.open(slow);
  mvcc::WatchStream* quick_stream = world.hub.open(quick);
  world.watch(slow_stream, watch_of("k"));
  world.watch(quick_stream, watch_of("k"));
  for (int i = 0; i < 5; ++i) world.db.put("k", "v");
  world.run();
  CHECK(quick.take().size() == 5);
  CHECK(slow.take() == Texts{"0@2 PUT k=v/2", "0@3 PUT k=v/3"});
  CHECK(world.hub.statistics().slow_watchers == 1);
  world.hub.request_progress(slow_stream);
  CHECK(slow.take().empty());
  world.hub.drained(slow_stream);
  world.run();
  CHECK(slow.take() == Texts{"0@6 PUT k=v/4 PUT k=v/5 PUT k=v/6"});
  CHECK(world.hub.statistics().slow_watchers == 0);
  world.hub.request_progress(slow_stream);
  CHECK(slow.take() == Texts{"-1@6 progress"});
  world.db.put("k", "w");
  CHECK(slow.take() == Texts{"0@7 PUT k=w/7"});
  world.hub.close(slow_stream);
  world.hub.close(quick_stream);
}

TEST_CASE("watch: once a full stream has drained, each of its watchers goes on") {
  WatchFixture world;
  Sink sink(3);
  mvcc::WatchStream* stream = world.hub.open(sink);
  for (const char* key : {"a", "b", "c"}) world.watch(stream, watch_of(key));
  for (const char* key : {"a", "b", "c", "a", "b", "c"}) world.db.put(key, "v");
  CHECK(sink.take() == Texts{"0@2 PUT a=v/2", "1@3 PUT b=v/3", "2@4 PUT c=v/4"});
  CHECK(world.hub.statistics().slow_watchers == 3);
  world.hub.drained(stream);
  world.run();
  CHECK(sink.take() == Texts{"0@7 PUT a=v/5", "1@7 PUT b=v/6", "2@7 PUT c=v/7"});
  world.hub.close(stream);
}

TEST_CASE("watch: neither a long history nor a crowd of late comers makes the others wait for long") {
  mvcc::WatchLimits limits;
  limits.near_revisions = 3;
  limits.watchers_max = 1;
  limits.chunk_rows = 4;
  limits.chunks_max = 1;
  WatchFixture world(limits);
  for (int i = 0; i < 40; ++i) world.db.put("old", "v");
  Sink old, late;
  mvcc::WatchStream* old_stream = world.hub.open(old);
  mvcc::WatchStream* late_stream = world.hub.open(late);
  world.watch(old_stream, watch_of("old", "", 1));
  for (int round = 0; round < 4; ++round) {
    for (int i = 0; i < 2; ++i) world.watch(late_stream, watch_of("old", "", world.db.store->current_revision()));
    for (int catch_ups = 0; catch_ups < 2; ++catch_ups) {
      REQUIRE(world.step());
      while (world.catch_up != nullptr) REQUIRE(world.step());
    }
  }
  CHECK(old.queue.size() >= 2);
  CHECK(late.queue.size() >= 2);
  world.run();
  world.hub.close(old_stream);
  world.hub.close(late_stream);
}

TEST_CASE("watch: a compaction over what a catch-up could not keep ends the watch; nothing is left out unsaid") {
  mvcc::WatchLimits limits;
  limits.tail_events_max = 2;
  WatchFixture world(limits);
  for (int i = 2; i <= 5; ++i) world.db.put("k", std::to_string(i));
  Sink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  world.watch(stream, watch_of("k", "", 4));
  REQUIRE(world.step());  // It has its view now.
  for (int i = 6; i <= 9; ++i) world.db.put("k", std::to_string(i));
  world.db.compact(9);
  world.run();
  CHECK(sink.take() == Texts{"0@5 PUT k=4/4 PUT k=5/5", "0@0 compacted 9"});
  world.hub.close(stream);
}

TEST_CASE("watch: after a snapshot took the store's place, nobody misses what it brought, or hears again what it heard") {
  // What a snapshot brings is not told by commits: the hub hears of none from 4 to 7.
  WatchFixture world;
  Sink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  for (int i = 2; i <= 3; ++i) world.db.put("k", std::to_string(i));
  world.watch(stream, watch_of("k"));
  world.watch(stream, watch_of("k", "", 6));
  world.watch(stream, watch_of("k", "", 8));
  const int64_t before = world.db.store->current_revision();
  world.forward.hub = nullptr;
  for (int i = 4; i <= 7; ++i) world.db.put("k", std::to_string(i));
  world.forward.hub = &world.hub;
  world.hub.on_restart(before);
  world.run();
  CHECK(sink.take() == Texts{"0@7 PUT k=4/4 PUT k=5/5 PUT k=6/6 PUT k=7/7", "1@7 PUT k=6/6 PUT k=7/7"});
  world.db.put("k", "8");
  CHECK(sink.take().size() == 3);
  world.hub.close(stream);
}

TEST_CASE("watch: what is committed during a catch-up comes behind it, also when it is too much to keep") {
  for (const size_t tail : {size_t{2}, size_t{1000}}) {
    CAPTURE(tail);
    mvcc::WatchLimits limits;
    limits.tail_events_max = tail;
    WatchFixture world(limits);
    for (int i = 2; i <= 5; ++i) world.db.put("k", std::to_string(i));
    Sink sink;
    mvcc::WatchStream* stream = world.hub.open(sink);
    world.watch(stream, watch_of("k", "", 4));
    REQUIRE(world.step());  // It has its view now.
    for (int i = 6; i <= 9; ++i) world.db.put("k", std::to_string(i));
    world.run();
    std::string all;
    for (const std::string& text : sink.take()) all += text.substr(text.find(' '));
    CHECK(all == " PUT k=4/4 PUT k=5/5 PUT k=6/6 PUT k=7/7 PUT k=8/8 PUT k=9/9");
    world.db.put("k", "10");
    CHECK(sink.take() == Texts{"0@10 PUT k=10/10"});
    world.hub.close(stream);
  }
}

// Each of many watchers would else get a copy of all of it, whether its stream can take that or not.
TEST_CASE("watch: what is committed during a catch-up is handed out in parts") {
  mvcc::WatchLimits limits;
  limits.chunk_bytes = 1000;
  WatchFixture world(limits);
  world.db.put("k", "v");
  Sink sink, slow(1);
  mvcc::WatchStream *stream = world.hub.open(sink), *slow_stream = world.hub.open(slow);
  world.watch(stream, watch_of("k", "", 2));
  world.watch(slow_stream, watch_of("k", "l", 2));
  REQUIRE(world.step());  // It has its view now.
  for (int i = 0; i < 20; ++i) world.db.put("k", std::string(300, 'v'));
  world.run();
  size_t events = 0;
  for (const Sink::Response& response : sink.queue) {
    CHECK(response.body->size() < 2000);
    events += response.events.size();
  }
  CHECK(events == 21);
  CHECK(slow.queue.size() == 1);
  CHECK(world.hub.statistics().slow_watchers == 1);
  world.hub.close(stream);
  world.hub.close(slow_stream);
}

TEST_CASE("watch: a response has the revision up to which the watcher's events are complete") {
  struct Row {
    const char* rule;
    size_t chunk_bytes, chunks_max;
    Texts expected;
  };
  for (const Row& row : {
           Row{"a short history comes whole", 1000, 64, {"0@23 PUT a=1/2 PUT a=2/13"}},
           Row{"cut by size, before the next event", 1, 64, {"0@12 PUT a=1/2", "0@23 PUT a=2/13"}},
           Row{"cut for other watchers' turn", 1000, 2, {"0@9 PUT a=1/2", "0@17 PUT a=2/13"}},
       }) {
    CAPTURE(row.rule);
    mvcc::WatchLimits limits;
    limits.chunk_rows = 4;
    limits.chunk_bytes = row.chunk_bytes;
    limits.chunks_max = row.chunks_max;
    WatchFixture world(limits);
    for (const char* value : {"1", "2"}) {
      world.db.put("a", value);
      for (int i = 0; i < 10; ++i) world.db.put("other", "v");
    }
    Sink sink;
    mvcc::WatchStream* stream = world.hub.open(sink);
    world.watch(stream, watch_of("a", "", 1));
    world.run();
    CHECK(sink.take() == row.expected);
    world.hub.close(stream);
  }
}

TEST_CASE("watch: watchers that resume from different revisions on a full stream share one read of the history") {
  WatchFixture world;
  for (int i = 2; i <= 7; ++i) world.db.put("other", "v");
  world.db.put("k", "v");
  world.db.put("other", "v");
  Sink sink(2);
  mvcc::WatchStream* stream = world.hub.open(sink);
  for (int start = 2; start <= 7; ++start) world.watch(stream, watch_of("k", "l", start));
  world.run();
  const mvcc::WatchBody body = sink.queue.front().body;
  CHECK(sink.take() == Texts{"0@9 PUT k=v/8", "1@9 PUT k=v/8"});
  CHECK(world.hub.cancel(stream, 2));
  world.hub.drained(stream);
  CHECK_FALSE(world.hub.has_work());
  CHECK(sink.queue.front().body == body);
  CHECK(sink.take() == Texts{"3@9 PUT k=v/8", "4@9 PUT k=v/8"});
  // The last one gets the kept response, and then what was written meanwhile.
  world.db.put("k", "w");
  for (int i = 0; i < 2; ++i) {
    CHECK(sink.take().size() == 2);
    world.hub.drained(stream);
    world.run();
  }
  CHECK(world.hub.statistics().slow_watchers == 0);
  CHECK(world.hub.statistics().events == 10);
  sink.queue.clear();
  CHECK(body.use_count() == 1);
  world.hub.close(stream);
}

TEST_CASE("watch: one step encodes a bounded number of bytes for watchers with different events") {
  mvcc::WatchLimits limits;
  limits.delivery_bytes = 1500;
  WatchFixture world(limits);
  for (int i = 2; i <= 7; ++i) world.db.put("k", "v");
  world.db.put("k", std::string(1000, 'v'));
  Sink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  for (int start = 2; start <= 7; ++start) world.watch(stream, watch_of("k", "", start));
  for (size_t before = 0; world.step(); before = sink.queue.size()) CHECK(sink.queue.size() <= before + 2);
  REQUIRE(sink.queue.size() == 6);
  for (const Sink::Response& response : sink.queue) CHECK(std::ssize(response.events) == 7 - response.watch_id);
  world.hub.close(stream);
}

TEST_CASE("watch: prev_kv of a key that is written twice in a revision is the pair before that revision") {
  enum class Path { kLive, kHistory, kDuringCatchUp, kLongRevision };
  for (const Path path : {Path::kLive, Path::kHistory, Path::kDuringCatchUp, Path::kLongRevision}) {
    CAPTURE(static_cast<int>(path));
    mvcc::WatchLimits limits;
    if (path == Path::kLongRevision) limits.long_rows = 1;
    WatchFixture world(limits);
    world.db.put("a", "old");
    world.db.put("c", "old");
    world.db.put("z", "other");
    Sink sink;
    mvcc::WatchStream* stream = world.hub.open(sink);
    mvcc::WatchRequest request = watch_of("a", "d", path == Path::kLive ? 0 : 4);
    request.prev_kv = true;
    world.watch(stream, request);
    if (path == Path::kDuringCatchUp) REQUIRE(world.step());
    mvcc::Store::WriteTxn write(*world.db.store);
    write.put("a", "new", base::LeaseId());
    write.put("b", "new", base::LeaseId());
    CHECK(write.delete_range("a", "d") == 3);
    write.put("c", "new", base::LeaseId());
    write.commit();
    world.run();
    CHECK(sink.take() == Texts{"0@5 PUT a=new/5(old) PUT b=new/5 DEL a=/5(old) DEL b=/5 DEL c=/5(old) PUT c=new/5"});
    world.hub.close(stream);
  }
}

namespace {

// Keeps the pages of long revisions, and reads them when the test says so.
struct PagedSink final : mvcc::WatchSink {
  bool full() const override { return false; }
  void events(const mvcc::WatchEvents&) override { ++whole; }
  void long_events(const mvcc::LongWatchEvents& events) override { pages.push_back(events.pages); }
  void progress(int64_t, int64_t) override {}
  void compacted(int64_t, int64_t) override {}
  void failed(int64_t, const base::Status& error) override { FAIL(error.to_string()); }
  int whole = 0;
  std::vector<std::shared_ptr<const mvcc::WatchPages>> pages;
};

// All that `reader` still gives; an error as its text.
std::string read_on(mvcc::PageReader& reader, int pages = 1 << 30) {
  std::string all;
  while (pages > 0 && !reader.at_end()) {
    const base::Result<mvcc::WatchBody> page = reader.next();
    if (!page.ok()) return std::string(page.status().text());
    if (*page == nullptr) continue;
    all += **page;
    --pages;
  }
  return all;
}

}  // namespace

TEST_CASE("watch: the events of a revision with very many are made as they are taken, once for all who take them together") {
  constexpr int kManyKeys = 12'000;  // more than the store tells one by one
  WatchFixture world;
  std::string expected;
  for (int i = 0; i < kManyKeys; ++i) {
    const std::string key = "k" + std::to_string(100'000 + i);
    // Put in another order than that of the keys, and some with values that are kept apart.
    world.db.put(key, i % 1000 == 7 ? std::string(3000, 'v') : std::to_string(i));
  }
  PagedSink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  mvcc::WatchRequest request = watch_of("k", "l");
  request.prev_kv = true;
  world.watch(stream, request);
  world.watch(stream, request);
  request.prev_kv = false;
  world.watch(stream, request);
  request.no_delete = true;
  world.watch(stream, request);
  const int64_t main = world.db.store->current_revision() + 1;
  for (int i = 0; i < kManyKeys; ++i) {
    const std::string key = "k" + std::to_string(100'000 + i),
                      value = i % 1000 == 7 ? std::string(3000, 'v') : std::to_string(i);
    const std::string prev = wire::encode(wire::KeyValue{key, i + 2, i + 2, 1, value, 0});
    const std::string_view prev_view = prev;
    wire::append_watch_event(true, wire::encode(wire::KeyValue{key, 0, main, 0, {}, 0}), &prev_view, expected);
  }
  mvcc::Store::WriteTxn all(*world.db.store);
  CHECK(all.delete_range("k", "l") == kManyKeys);
  all.commit();
  world.run();
  CHECK(sink.whole == 0);
  REQUIRE(sink.pages.size() == 3);
  CHECK(sink.pages[0] == sink.pages[1]);
  const std::shared_ptr<const mvcc::WatchPages> with_prev = sink.pages[0], without = sink.pages[2];
  CHECK(with_prev->count() == kManyKeys);
  CHECK(with_prev->bytes() == expected.size());
  CHECK(without->count() == kManyKeys);
  REQUIRE(with_prev->pages() >= 5);
  mvcc::PageReader quick(with_prev, 0, with_prev->pages()), slow(with_prev, 0, with_prev->pages());
  CHECK(quick.bytes() == expected.size());
  const std::string first = read_on(slow, 2);
  CHECK(expected.starts_with(first));
  CHECK(read_on(quick) == expected);
  CHECK(world.hub.rest_long_revisions());
  CHECK(world.hub.rest_long_revisions());  // Nobody took anything: the view is given back, and taken anew.
  const std::string second = read_on(slow, 2);
  CHECK(expected.compare(first.size(), second.size(), second) == 0);
  mvcc::PageReader other(without, 0, without->pages());
  const std::string part = read_on(other, 1);
  SUBCASE("a compaction leaves what is being read") {
    world.db.compact(main);
    CHECK(first + second + read_on(slow) == expected);
    CHECK(part.size() + read_on(other).size() == without->bytes());
  }
  SUBCASE("and what a paused client has still to read") {
    for (int i = 0; i < 2; ++i) CHECK(world.hub.rest_long_revisions());
    world.db.compact(main);
    for (int i = 0; i < 2; ++i) CHECK(world.hub.rest_long_revisions());
    CHECK(first + second + read_on(slow) == expected);
  }
  world.db.put("k", "next");
  CHECK(sink.whole == 4);
  world.hub.close(stream);
  sink.pages.clear();
}

TEST_CASE("watch: streams of any pace get all of a long revision, however little room there is for its pages") {
  constexpr int kManyKeys = 12'000;
  mvcc::WatchLimits limits;
  limits.page_bytes = 4'000;
  limits.pages_bytes = 200'000;
  WatchFixture world(limits);
  for (int i = 0; i < kManyKeys; ++i) world.db.put("k" + std::to_string(i * 7 % kManyKeys), std::string(20, 'v'));
  PagedSink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  mvcc::WatchRequest request = watch_of("k", "l");
  request.prev_kv = true;
  world.watch(stream, request);
  mvcc::Store::WriteTxn all(*world.db.store);
  CHECK(all.delete_range("k", "l") == kManyKeys);
  all.commit();
  world.run();
  REQUIRE(sink.pages.size() == 1);
  const std::shared_ptr<const mvcc::WatchPages> pages = sink.pages[0];
  REQUIRE(pages->pages() > 150);
  mvcc::PageReader alone(pages, 0, pages->pages());
  const std::string expected = read_on(alone);
  CHECK(expected.size() == pages->bytes());
  struct Stream {
    mvcc::PageReader reader;
    size_t pace;
    std::string got;
  };
  std::deque<Stream> streams;
  for (const size_t pace : {1, 1, 1, 2, 3, 50, 400}) streams.push_back({mvcc::PageReader(pages, 0, pages->pages()), pace, {}});
  // One begins in the middle, and one goes before it has all.
  streams.push_back({mvcc::PageReader(pages, 100, pages->pages()), 1, {}});
  std::optional<mvcc::PageReader> leaves(std::in_place, pages, 0, pages->pages());
  bool more = true;
  for (size_t turn = 0; more; ++turn) {
    more = false;
    for (Stream& one : streams) {
      if (one.reader.at_end()) continue;
      more = true;
      if (turn % one.pace == 0) one.got += read_on(one.reader, 1);
    }
    if (turn < 50) (void)leaves->next();
    if (turn == 50) leaves.reset();
  }
  for (const Stream& one : streams) CHECK(expected.ends_with(one.got));
  for (size_t i = 0; i + 1 < streams.size(); ++i) CHECK(streams[i].got.size() == expected.size());
  world.hub.close(stream);
}

TEST_CASE("watch: long pairs before are not held for all events at once") {
  mvcc::WatchLimits limits;
  limits.prev_bytes = 10'000;
  limits.live_prev_loads_max = 0;
  mvcc::Options options;
  options.hot_bytes_max = 0;
  WatchFixture world(limits, options);
  PagedSink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  for (const char* key : {"a", "b", "c", "d", "e"}) world.db.put(key, std::string(4000, 'v'));
  mvcc::WatchRequest request = watch_of("a", "z");
  request.prev_kv = true;
  world.watch(stream, request);
  world.db.erase("a");
  world.db.erase("b");
  mvcc::Store::WriteTxn rest(*world.db.store);
  CHECK(rest.delete_range("a", "z") == 3);
  rest.commit();
  world.run();
  // The first two fit together; the third is a revision with more than that.
  CHECK(sink.whole == 1);
  REQUIRE(sink.pages.size() == 1);
  CHECK(sink.pages[0]->count() == 3);
  world.hub.close(stream);
}

TEST_CASE("watch: a commit reads a bounded number of bytes of previous pairs") {
  mvcc::WatchLimits limits;
  limits.prev_bytes = 10'000;
  mvcc::Options options;
  options.hot_bytes_max = 0;
  WatchFixture world(limits, options);
  PagedSink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  for (const char* key : {"a", "b", "c", "d", "e"}) world.db.put(key, std::string(4000, 'v'));
  mvcc::WatchRequest request = watch_of("a", "z");
  request.prev_kv = true;
  world.watch(stream, request);
  mvcc::Store::WriteTxn all(*world.db.store);
  CHECK(all.delete_range("a", "z") == 5);
  all.commit();
  CHECK(sink.whole == 0);
  world.run();
  REQUIRE(sink.pages.size() == 1);
  CHECK(sink.pages[0]->count() == 5);
  world.hub.close(stream);
}

TEST_CASE("watch: a stream of many watchers is taken apart in steps") {
  mvcc::WatchLimits limits;
  limits.close_step = 8;
  WatchFixture world(limits);
  Sink sink, other;
  mvcc::WatchStream* stream = world.hub.open(sink);
  mvcc::WatchStream* stays = world.hub.open(other);
  for (int i = 0; i < 50; ++i) world.watch(stream, watch_of("k"));
  world.watch(stays, watch_of("k"));
  world.hub.close(stream);
  CHECK(world.hub.statistics().watchers > 1);
  world.db.put("k", "v");  // Reaches nobody who is gone.
  CHECK(sink.queue.empty());
  CHECK(other.take() == Texts{"0@2 PUT k=v/2"});
  world.run();
  CHECK(world.hub.statistics().watchers == 1);
  world.hub.close(stays);
}

TEST_CASE("watch: a watcher costs 200 bytes at most") {
  // 100 streams of 1,000 watchers, each of a key of its own, or of ranges.
  for (const bool ranges : {false, true}) {
    WatchFixture world;
    Sink sink;
    std::vector<mvcc::WatchStream*> streams;
    for (int i = 0; i < 100; ++i) streams.push_back(world.hub.open(sink));
    const size_t before = mallinfo2().uordblks;
    int n = 0;
    for (mvcc::WatchStream* stream : streams) {
      for (int i = 0; i < 1000; ++i) {
        const std::string key = "/registry/pods/" + std::to_string(1000000 + n++);
        world.watch(stream, watch_of(key, ranges ? key + "0" : ""));
      }
    }
    const double each = static_cast<double>(mallinfo2().uordblks - before) / n;
    MESSAGE((ranges ? "range of two 23-byte keys: " : "23-byte key: ") << each << " bytes a watcher");
    MESSAGE("counted as " << static_cast<double>(world.hub.statistics().bytes) / n);
    CHECK(each <= (ranges ? 260 : 200));
    for (mvcc::WatchStream* stream : streams) world.hub.close(stream);
    world.run();
    CHECK(world.hub.statistics().bytes == 0);
  }
}

TEST_CASE("watch: what a transaction of very many events did is read from the rows") {
  WatchFixture world;
  Sink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  world.watch(stream, watch_of("k7"));
  world.watch(stream, watch_of("z"));
  mvcc::Store::WriteTxn write(*world.db.store);
  for (size_t i = 0; i <= mvcc::Store::kEventsMax; ++i) write.put("k" + std::to_string(i), std::to_string(i), base::LeaseId());
  write.commit();
  CHECK(sink.take().empty());
  world.run();
  CHECK(sink.take() == Texts{"0@2 PUT k7=7/2"});
  world.db.put("z", "1");
  CHECK(sink.take() == Texts{"1@3 PUT z=1/3"});
  world.hub.close(stream);
}

TEST_CASE("watch: a catch-up that rereads its last chunk for fewer previous pairs still sends the rest") {
  mvcc::WatchLimits limits;
  limits.chunk_rows = 2;
  limits.chunks_max = 4;  // enough to read the history once, but not twice
  limits.prev_bytes = 200;
  WatchFixture world(limits);
  for (const char* key : {"a", "b"}) world.db.put(key, std::string(80, 'v'));
  world.db.put("b", std::string(120, 'v'));
  world.db.erase("a");
  for (int i = 0; i < 5; ++i) world.db.put("unwatched", "");
  world.db.erase("b");
  Sink sink;
  mvcc::WatchStream* stream = world.hub.open(sink);
  mvcc::WatchRequest request = watch_of("a", "c");
  request.start_revision = 5;
  request.prev_kv = true;
  world.watch(stream, request);
  world.run();
  std::vector<int64_t> revisions;
  for (const Sink::Response& response : sink.queue) {
    for (const mvccpb::Event& event : response.events) revisions.push_back(event.kv().mod_revision());
  }
  CHECK(revisions == std::vector<int64_t>{5, 11});
  world.hub.close(stream);
}
