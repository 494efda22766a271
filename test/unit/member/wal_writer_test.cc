#include "member/replication/wal_writer.h"

#include "unit/member/replication_world.h"
#include "unit/quiet_log.h"

namespace replication_test {
namespace {

struct Writer {
  void on_batch_saved(std::vector<raft::Message> responses) {
    batches.emplace_back();
    for (const raft::Message& message : responses) batches.back().push_back(message.index.value());
    writer.start_batch();
  }

  void append(uint64_t term, uint64_t index, size_t bytes = 1) {
    raft::Message request;
    request.term = base::Term(term);
    request.entries = {entry_at(term, index, bytes)};
    request.responses = {response(index)};
    writer.enqueue(std::move(request));
    writer.start_batch();
  }
  void settle() { time.run_for(std::chrono::seconds(1)); }

  QuietLog quiet;
  Time time;
  Machine machine{time};
  member::WalWriter writer{
      {.config = machine.config,
       .environment = machine.environment,
       .on_batch_saved = std::bind_front(&Writer::on_batch_saved, this),
       .on_snapshot_saved = [this](raft::SnapshotPtr snapshot, std::vector<raft::Message>) { received = std::move(snapshot); },
       .wal_needed_from = [this] { return needed_from; },
       .store_bytes = [this] { return store_bytes; }},
      machine.create_wal(),
      {},
      base::Index(0)};
  std::vector<std::vector<uint64_t>> batches;
  raft::SnapshotPtr received;
  base::Index needed_from{UINT64_MAX};
  uint64_t store_bytes = 0;
};

TEST_CASE("wal writer: requests that arrive during a write share the next one, and are durable when answered") {
  Writer w;
  for (uint64_t index = 1; index <= 3; ++index) w.append(1, index);
  CHECK(w.writer.saved() == base::Index(0));
  REQUIRE(w.time.run_until([&] { return w.batches.size() == 2; }));
  CHECK(w.batches == std::vector<std::vector<uint64_t>>{{1}, {2, 3}});
  CHECK(w.writer.saved() == base::Index(3));
  w.machine.disk.power_cut([] { return false; });
  const auto opened = storage::Wal::open_newest(w.machine.disk, w.machine.config.effective_wal_dir(), {kSegmentBytes, false});
  REQUIRE(opened.ok());
  CHECK(opened->second.entries.size() == 3);
}

TEST_CASE("wal writer: entries that a queued request replaces do not count as saved") {
  Writer w;
  w.append(1, 1);
  w.settle();
  w.append(1, 2);
  w.append(2, 2);
  REQUIRE(w.time.run_until([&] { return w.batches.size() == 2; }));
  CHECK(w.writer.saved() == base::Index(1));
  w.settle();
  CHECK(w.writer.saved() == base::Index(2));
}

TEST_CASE("wal writer: a new commit index is answered without a write, a new vote is not") {
  Writer w;
  w.append(1, 1);
  w.settle();
  raft::Message request;
  request.term = base::Term(1);
  request.commit = base::Index(1);
  w.writer.enqueue(request);
  CHECK(w.writer.take_commit_only().has_value());
  CHECK_FALSE(w.writer.idle());
  w.writer.save_commit_soon();
  w.writer.start_batch();
  w.settle();
  CHECK(w.writer.idle());
  request.vote = base::NodeId(2);
  w.writer.enqueue(request);
  CHECK_FALSE(w.writer.take_commit_only().has_value());
}

TEST_CASE("wal writer: nothing is written between a received snapshot and its install") {
  Writer w;
  w.append(1, 1);
  raft::Message request;
  request.snapshot = std::make_shared<raft::Snapshot>(raft::Snapshot{"{}", {}, base::Index(90), base::Term(1)});
  w.writer.enqueue(request);
  w.append(1, 91);
  w.settle();
  CHECK(w.received == request.snapshot);
  w.writer.start_batch();
  w.settle();
  CHECK(w.writer.saved() == base::Index(90));
  w.writer.resume();
  w.writer.start_batch();
  w.settle();
  CHECK(w.writer.saved() == base::Index(91));
}

TEST_CASE("wal writer: segments are kept while the owner needs them, up to the bound") {
  Writer w;
  w.machine.config.max_wals = 1;
  w.needed_from = base::Index(1);
  uint64_t last = 0;
  const auto write_segments = [&](size_t count) {
    for (size_t i = 0; i < count; ++i) {
      w.append(1, ++last, kSegmentBytes);
      w.settle();
    }
    w.writer.add_snapshot_record({base::Index(last), base::Term(1), {}});
    w.writer.start_batch();
    w.settle();
  };
  write_segments(10);
  CHECK(w.machine.wal_segments() == 11);
  write_segments(storage::kWalSegmentsHeldMax);
  CHECK(w.machine.wal_segments() == storage::kWalSegmentsHeldMax);
  w.store_bytes = 35 * storage::kWalSegmentBytes;
  write_segments(10);
  CHECK(w.machine.wal_segments() == 70);
  w.needed_from = base::Index(UINT64_MAX);
  w.writer.purge();
  w.settle();
  CHECK(w.machine.wal_segments() <= 3);
}

}  // namespace
}  // namespace replication_test
