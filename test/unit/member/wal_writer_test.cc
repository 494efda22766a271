#include "member/replication/wal_writer.h"

#include "unit/member/replication_world.h"
#include "unit/quiet_log.h"

namespace replication_test {
namespace {

// A follower's Raft and its writer.
struct Writer {
  static constexpr base::NodeId kSelf{1}, kLeader{2};

  void on_batch_saved() {
    batches.push_back(raft.saved().value());
    writer.start_batch();
  }
  void receive(raft::Message message) {
    message.from = kLeader;
    message.to = kSelf;
    raft.receive(std::move(message));
    writer.start_batch();
  }
  // The entry before it is of term 1.
  void append(uint64_t term, uint64_t index, size_t bytes = 1) {
    receive({.type = raft::MessageType::kApp,
             .term = base::Term(term),
             .log_term = base::Term(index > 1 ? 1 : 0),
             .index = base::Index(index - 1),
             .entries = {entry_at(term, index, bytes)}});
  }
  storage::WalContents after_power_cut() {
    machine.disk.power_cut([] { return false; });
    auto opened = storage::Wal::open_newest(machine.disk, machine.config.effective_wal_dir(), {kSegmentBytes, false});
    REQUIRE(opened.ok());
    return std::move(opened->second);
  }
  void settle() { time.run_for(std::chrono::seconds(1)); }

  QuietLog quiet;
  Time time;
  Machine machine{time};
  raft::Raft raft{{.id = kSelf, .on_event = [](const raft::Event&) {}}, {.members = {{kSelf, kLeader}}}};
  member::WalWriter writer{{.config = machine.config,
                            .environment = machine.environment,
                            .raft = raft,
                            .on_batch_saved = std::bind_front(&Writer::on_batch_saved, this),
                            .on_snapshot_saved = [this](const raft::Snapshot& snapshot) { received = snapshot.index; },
                            .wal_needed_from = [this] { return needed_from; },
                            .store_bytes = [this] { return store_bytes; },
                            .on_purged = [] {}},
                           machine.create_wal(),
                           {},
                           {}};
  std::vector<uint64_t> batches;  // what was saved after each
  base::Index received;
  base::Index needed_from{UINT64_MAX};
  uint64_t store_bytes = 0;
};

TEST_CASE("wal writer: entries that arrive during a write share the next one, and are durable when reported") {
  Writer w;
  for (uint64_t index = 1; index <= 3; ++index) w.append(1, index);
  CHECK(w.raft.saved() == base::Index(0));
  REQUIRE(w.time.run_until([&] { return w.batches.size() == 2; }));
  CHECK(w.batches == std::vector<uint64_t>{1, 3});
  CHECK(w.raft.saved() == base::Index(3));
  CHECK(w.after_power_cut().entries.size() == 3);
}

TEST_CASE("wal writer: entries that are replaced during their write do not count as saved") {
  Writer w;
  w.append(1, 1);
  w.settle();
  w.append(1, 2);
  w.append(2, 2);
  REQUIRE(w.time.run_until([&] { return w.batches.size() == 2; }));
  CHECK(w.raft.saved() == base::Index(1));
  w.settle();
  CHECK(w.raft.saved() == base::Index(2));
}

TEST_CASE("wal writer: a new commit index causes no write until that is requested, a new vote does") {
  Writer w;
  w.append(1, 1);
  w.settle();
  w.receive({.type = raft::MessageType::kHeartbeat, .term = base::Term(1), .commit = base::Index(1)});
  CHECK_FALSE(w.writer.busy());
  CHECK_FALSE(w.writer.idle());
  w.writer.save_commit_soon();
  w.writer.start_batch();
  w.settle();
  CHECK(w.writer.idle());
  w.raft.forget_leader();
  w.receive({.type = raft::MessageType::kVote, .term = base::Term(1), .log_term = base::Term(1), .index = base::Index(1)});
  w.settle();
  CHECK(w.after_power_cut().state == base::HardState{base::Term(1), Writer::kLeader, base::Index(1)});
}

TEST_CASE("wal writer: nothing is written between a received snapshot and its install") {
  Writer w;
  w.append(1, 1);
  const raft::Snapshot snapshot{"{}", w.raft.members(), base::Index(90), base::Term(1)};
  w.receive({.type = raft::MessageType::kSnap, .term = base::Term(1), .snapshot = std::make_shared<raft::Snapshot>(snapshot)});
  w.settle();
  CHECK(w.received == snapshot.index);
  w.append(2, 91);
  w.settle();
  CHECK(w.batches == std::vector<uint64_t>{1});
  w.writer.on_snapshot_installed();
  CHECK(w.raft.saved() == base::Index(90));
  w.append(2, 91);
  w.settle();
  const storage::WalContents contents = w.after_power_cut();
  CHECK(contents.start.index == base::Index(90));
  CHECK(contents.entries.size() == 1);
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
