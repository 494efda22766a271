#include "api/response_producer.h"

#include <doctest/doctest.h>

#include "base/no_wait.h"
#include "member/engine_commits.h"
#include "mvcc/cold_rows.h"
#include "storage/memory_engine.h"
#include "unit/member/fake_consensus.h"
#include "unit/member/replication_world.h"

namespace response_producer_test {
namespace {

using api::ResponseProducer;
using base::Code;
using base::Result;
using base::Status;
using Trim = mvcc::ResponseReader::Trim;

constexpr member::ClientKey kClient{1, 0};

// Each read appends the next of `steps`, whatever its size. "!" is a damaged row, and "?" one that must be fetched first.
struct ScriptedReader final : mvcc::ResponseReader {
  mvcc::SortSize sort_size() const override { return sort; }
  bool measured() const override { return is_measured; }
  Status measure_all() override {
    is_measured = true;
    ++measurements;
    return {};
  }
  uint64_t size() const override { return 6; }
  Result<bool> read(std::string* out, size_t) override {
    CHECK(is_measured);
    const std::string& step = steps.at(next_step++);
    if (step == "!") return Status(Code::kDataLoss, "damaged");
    if (step == "?") return base::NoWait::error();
    CHECK((cold == nullptr || cold->is_fetched));
    *out += step;
    return next_step < steps.size();
  }
  std::shared_ptr<mvcc::ColdRows> cold_rows() override {
    cold = std::make_shared<mvcc::ColdRows>();
    cold->view = view;
    return cold;
  }
  bool is_compacted() const override { return compacted; }
  size_t held_bytes() const override { return held; }
  void trim(Trim level) override {
    if (level == frees_memory) held = 0;
    if (level == Trim::kOrder) is_measured = false;
  }

  std::vector<std::string> steps{"ab", "cd", "ef"};
  size_t next_step = 0, held = 0, measurements = 0;
  Trim frees_memory = Trim::kOrder;
  mvcc::SortSize sort = mvcc::SortSize::kSmall;
  bool is_measured = false, compacted = false;
  std::shared_ptr<const storage::View> view;
  std::shared_ptr<mvcc::ColdRows> cold;
};

struct ProducerRig {
  ProducerRig() { reader->view = backend.view(); }

  Status measure(bool is_needed = true) {
    std::optional<Status> measured;
    producer->measure([this] { return reader->measure_all(); }, [is_needed] { return is_needed; },
                      [&measured](const Status& status) { measured = status; });
    REQUIRE(time.run_until([&measured] { return measured.has_value(); }));
    return *measured;
  }
  void begin() {
    REQUIRE(measure().ok());
    REQUIRE(producer->begin("H:") == 8);
  }
  // The next `bytes` of the message, or the error that interrupts them.
  std::string take(size_t bytes, size_t chunk_bytes_max) {
    std::string taken;
    while (taken.size() < bytes) {
      std::optional<Result<std::string>> chunk;
      producer->next(chunk_bytes_max, [&chunk](const Result<rpc::Chunk>& made) {
        chunk = made.ok() ? Result<std::string>(**made) : made.status();
      });
      REQUIRE(time.run_until([&chunk] { return chunk.has_value(); }));
      if (!chunk->ok()) return chunk->status().to_string();
      REQUIRE_FALSE(chunk->value().empty());
      CHECK(chunk->value().size() <= chunk_bytes_max);
      taken += chunk->value();
    }
    return taken;
  }
  // Takes the client's other slots for sorted responses, and waits for one more.
  void want_slot() {
    while (member::SlotPool::Slot slot = slots.sorted_responses.try_take(kClient)) taken_slots.push_back(slot);
    slots.sorted_responses.take(kClient, [] { return true; }, [this](member::SlotPool::Slot) { is_slot_granted = true; });
  }

  replication_test::Time time;
  replication_test::Machine machine{time};
  member::FakeConsensus consensus;
  storage::MemoryEngine engine;
  storage::Backend backend{engine};
  cluster::Membership membership{backend, base::NodeId(1), 7, 1};
  mvcc::Store store{backend};
  member::Access access{{machine.config, machine.environment, backend, consensus}};
  member::Admission admission{{time.loop, machine.metrics}, cluster::plan_memory(256 << 20), std::chrono::seconds(5)};
  member::Turns turns{time.loop};
  member::ReadSlots slots{turns};
  member::ReadPool pool{machine.environment, turns};
  member::EngineCommits commits{{backend, machine.environment}};
  member::Maintainer maintainer{{machine.config, machine.environment, store, commits, consensus}};
  const api::KvParts parts{machine.config, machine.environment, consensus, membership, store, access, admission, turns, slots,
                           pool,           maintainer};
  const std::shared_ptr<ScriptedReader> reader = std::make_shared<ScriptedReader>();
  const std::shared_ptr<rpc::MemoryAccount> connection = std::make_shared<rpc::MemoryAccount>(admission.budget());
  std::shared_ptr<ResponseProducer> producer = std::make_shared<ResponseProducer>(parts, kClient, connection.get(), reader);
  std::vector<member::SlotPool::Slot> taken_slots;
  bool is_slot_granted = false;
};

TEST_CASE("response producer: the head and the reader's bytes come in chunks that are neither empty nor too large") {
  struct Row {
    const char* rule;
    std::vector<std::string> steps;
    const char* message;
  };
  for (const Row& row : {Row{"one step that overshoots", {"abcdef"}, "H:abcdef"},
                         Row{"steps that find nothing", {"", "abc", "", "", "def"}, "H:abcdef"},
                         Row{"rows that must be fetched", {"?", "abc", "?", "def"}, "H:abcdef"},
                         Row{"an error", {"abc", "!"}, "DataLoss: damaged"}}) {
    for (const size_t chunk_bytes_max : {1u, 3u, 100u}) {
      CAPTURE(row.rule);
      CAPTURE(chunk_bytes_max);
      ProducerRig rig;
      rig.reader->steps = row.steps;
      rig.begin();
      CHECK(rig.take(8, chunk_bytes_max) == row.message);
    }
  }
}

TEST_CASE("response producer: a read that is no longer needed is aborted") {
  ProducerRig rig;
  CHECK(rig.measure(/*is_needed=*/false) == api::read_aborted_error(rig.consensus));
  CHECK(rig.reader->measurements == 0);
  CHECK(rig.slots.reads.used() == 0);
}

TEST_CASE("response producer: an idle response holds its memory and its sorted slot until it is destroyed") {
  ProducerRig rig;
  rig.reader->sort = mvcc::SortSize::kLargeOutput;
  rig.reader->held = 1000;
  rig.begin();
  rig.time.run_for(2 * ResponseProducer::kSortedSlotTime);
  CHECK(rig.slots.reads.used() + rig.slots.sorts.used() == 0);
  CHECK(rig.slots.sorted_responses.used() == 1);
  CHECK(rig.slots.open_responses == 1);
  CHECK(rig.admission.budget()->response_bytes() == 1002);
  rig.producer.reset();
  CHECK(rig.slots.sorted_responses.used() == 0);
  CHECK(rig.slots.open_responses == 0);
  CHECK(rig.admission.budget()->response_bytes() == 0);
  CHECK_FALSE(rig.time.loop.step());  // Its timer is cancelled.
}

TEST_CASE("response producer: a stalled response gives up a wanted slot, and is sorted again when its client goes on") {
  ProducerRig rig;
  rig.reader->sort = mvcc::SortSize::kLargeOutput;
  rig.begin();
  CHECK(rig.take(4, 4) == "H:ab");
  rig.want_slot();
  CHECK(rig.time.run_until([&rig] { return rig.is_slot_granted; }, 2 * ResponseProducer::kTrimInterval));
  CHECK(rig.take(4, 4) == "cdef");
  CHECK(rig.reader->measurements == 2);
}

TEST_CASE("response producer: a client that reads slowly keeps a wanted slot for a limited time") {
  ProducerRig rig;
  rig.reader->sort = mvcc::SortSize::kLargeOutput;
  REQUIRE(rig.measure().ok());
  const base::Instant sorted_at = rig.time.clock.now();
  (void)rig.producer->begin(std::string(100, 'H'));
  rig.want_slot();
  while (!rig.is_slot_granted) {
    REQUIRE(rig.take(1, 1) == "H");
    rig.time.run_for(ResponseProducer::kTrimInterval * 3 / 10);
  }
  const base::Duration kept = rig.time.clock.now() - sorted_at;
  CHECK((kept >= ResponseProducer::kSortedSlotTime));
  CHECK((kept <= ResponseProducer::kSortedSlotTime + ResponseProducer::kTrimInterval));
}

TEST_CASE("response producer: a response ends only if it has stalled and its revision is compacted") {
  struct Row {
    const char* rule;
    bool is_compacted, connection_reads;
    base::Duration pause;
    bool ends;
  };
  constexpr base::Duration kLong = 2 * rpc::kStallTime;
  for (const Row& row :
       {Row{"stalled and compacted", true, false, kLong, true}, Row{"only stalled", false, false, kLong, false},
        Row{"just compacted", true, false, rpc::kStallTime / 2, false}, Row{"its socket drains", true, true, kLong, false},
        Row{"only other streams are read", true, true, ResponseProducer::kUnreadTimeMax, true}}) {
    CAPTURE(row.rule);
    ProducerRig rig;
    rig.begin();
    CHECK(rig.take(4, 4) == "H:ab");
    rig.time.run_for(kLong);
    rig.reader->compacted = row.is_compacted;
    for (base::Duration paused{}; paused < row.pause; paused += ResponseProducer::kTrimInterval) {
      if (row.connection_reads) rig.connection->note_read(rig.time.clock.now());
      rig.time.run_for(ResponseProducer::kTrimInterval);
    }
    CHECK((rig.reader.use_count() == 1) == row.ends);
    CHECK(rig.take(4, 4) == (row.ends ? api::read_aborted_error(rig.consensus).to_string() : "cdef"));
  }
}

TEST_CASE("response producer: when the caches are full, buffers are released at once and the order after a stall") {
  for (const Trim level : {Trim::kBuffers, Trim::kOrder}) {
    ProducerRig rig;
    rpc::Reservation others(rig.admission.budget(), rpc::Use::kCache);
    others.resize(rig.admission.budget()->response_bytes_max());
    rig.reader->held = 1000;
    rig.reader->frees_memory = level;
    rig.begin();
    CHECK(rig.reader->held == (level == Trim::kBuffers ? 0 : 1000));
    rig.time.run_for(2 * ResponseProducer::kTrimInterval);
    CHECK(rig.reader->held == 0);
    CHECK(rig.take(8, 100) == "H:abcdef");
  }
}

}  // namespace
}  // namespace response_producer_test
