// A snapshot that cannot be received completely never reaches Raft, and the leader's next attempt succeeds.
#include "member/replication/snapshot_receiver.h"

#include <doctest/doctest.h>

#include <optional>

#include "base/bytes.h"
#include "datadir/received_database.h"
#include "member/maintenance/database_export.h"
#include "peer/raft_codec.h"
#include "storage/keyspace.h"
#include "storage/memory_engine.h"
#include "unit/member/replication_world.h"
#include "unit/quiet_log.h"

namespace snapshot_receiver_test {
namespace {

using base::Result;
using base::Status;

constexpr uint64_t kSnapshotIndex = 50;

std::string database_at(uint64_t index) {
  storage::MemoryEngine engine;
  storage::Backend backend(engine);
  std::string number;
  base::append_be64(number, index);
  storage::put_row(backend, storage::Bucket::kMeta, "consistent_index", number);
  member::DatabaseExport database(backend.view());
  while (database.more() && database.status().ok()) database.step();
  return database.buffer();
}

class Upload final : public rpc::HttpCall {
 public:
  Upload(std::string body, bool is_complete) : body_(std::move(body)), is_complete_(is_complete) {}
  const rpc::HttpRequest& request() const override { return request_; }
  void finish(rpc::HttpResponse sent) override { response = std::move(sent); }
  void begin(int, rpc::Metadata) override {}
  asio::awaitable<Status> write(std::string) override { co_return Status(); }
  bool try_write(std::string) override { return false; }
  void end() override {}
  void upgrade(rpc::Metadata) override {}
  asio::awaitable<std::optional<std::string>> read() override { co_return std::exchange(body_, std::nullopt); }
  bool body_complete() const override { return is_complete_; }
  bool closed() const override { return false; }
  void on_closed(std::function<void()>) override {}

  std::optional<rpc::HttpResponse> response;

 private:
  rpc::HttpRequest request_;
  std::optional<std::string> body_;
  const bool is_complete_;
};

class NoDialer final : public peer::Dialer {
 public:
  asio::awaitable<Result<std::unique_ptr<net::Stream>>> dial(peer::PeerUrl, base::Instant) override {
    co_return Status(base::Code::kUnavailable, "no network");
  }
};

struct IgnoredEvents final : peer::Events {
  void on_messages(std::vector<raft::Message>) override {}
  void on_unreachable(base::NodeId) override {}
  void on_snapshot_sent(base::NodeId, bool) override {}
  void on_gone(base::NodeId) override {}
  void on_self_removed() override {}
};

struct Follower {
  Follower() { transport.start(events); }
  std::shared_ptr<Upload> begin(const std::string& bytes, bool is_complete = true) {
    auto snapshot = std::make_shared<raft::Snapshot>();
    snapshot->index = base::Index(kSnapshotIndex);
    snapshot->term = base::Term(2);
    raft::Message message;
    message.type = raft::MessageType::kSnap;
    message.from = base::NodeId(2);
    message.to = base::NodeId(1);
    message.snapshot = std::move(snapshot);
    std::string body;
    base::append_be64(body, peer::serialized_size(message));
    peer::append_message(message, body);
    auto upload = std::make_shared<Upload>(body + bytes, is_complete);
    receiver.receive(upload, {});
    return upload;
  }
  void run() {
    do {
      loop.restart();
      loop.poll();
    } while (time.loop.step());
  }
  rpc::HttpResponse receive(const std::string& bytes, bool is_complete = true) {
    const std::shared_ptr<Upload> upload = begin(bytes, is_complete);
    run();
    REQUIRE(upload->response.has_value());
    return *upload->response;
  }
  std::vector<std::string> files() { return *machine.disk.list(machine.config.snap_dir()); }
  void check_has_database() {
    machine.disk.power_cut([] { return false; });
    const std::string path = datadir::received_database_path(machine.config.snap_dir(), base::Index(kSnapshotIndex));
    REQUIRE(files() == std::vector{io::base_name(path)});
    CHECK((*io::read_file(machine.disk, path, 1 << 20) == database));
  }
  Result<bool> step() {
    ++steps;
    return verdict;
  }

  const SilentLog silent;
  const std::string database = database_at(kSnapshotIndex);
  int steps = 0;
  Result<bool> verdict = true;
  replication_test::Time time;
  replication_test::Machine machine{time};
  asio::io_context loop{1};
  NoDialer dialer;
  IgnoredEvents events;
  base::metrics::Registry registry;
  peer::Metrics metrics{registry};
  peer::HttpTransport transport{loop, time.clock, dialer, metrics, {base::NodeId(1), 7, "3.7.0", {}}, {}};
  member::SnapshotReceiver receiver{loop,
                                    machine.environment,
                                    machine.config.snap_dir(),
                                    transport,
                                    [this](const raft::Message&) { return step(); },
                                    [] { return uint64_t{0}; }};
};

TEST_CASE("snapshot receiver: a truncated, corrupt or outdated database is refused and leaves no file") {
  Follower follower;
  const auto check_refused = [&follower](const rpc::HttpResponse& response, const std::string& reason) {
    CHECK(response.status == 500);
    CHECK_MESSAGE(response.body.starts_with("failed to save KV snapshot (" + reason), response.body);
    CHECK(follower.files().empty());
  };
  const std::string& complete = follower.database;
  check_refused(follower.receive(complete, /*is_complete=*/false), "unexpected EOF");
  check_refused(follower.receive(complete.substr(0, complete.size() - 4096)), "");
  check_refused(follower.receive(complete.substr(0, 8192) + std::string(complete.size() - 8192, 'x')), "");
  check_refused(follower.receive(""), "");
  check_refused(follower.receive(database_at(kSnapshotIndex - 1)), "the database ends at entry 49");
  CHECK(follower.steps == 0);
  CHECK(follower.receive(complete).status == 204);
  CHECK(follower.steps == 1);
  follower.check_has_database();
}

TEST_CASE("snapshot receiver: too little space is found from the first page") {
  Follower follower;
  const uint64_t used = io::MemDisk::kDefaultCapacityBytes - *follower.machine.disk.free_bytes("/");
  follower.machine.disk.set_capacity(used + follower.database.size() * 3 / 2);
  const rpc::HttpResponse refusal = follower.receive(follower.database.substr(0, 4096));
  CHECK_MESSAGE(refusal.body.find("no space left for the snapshot: it needs") != std::string::npos, refusal.body);
  CHECK(follower.files().empty());
  follower.machine.disk.set_capacity(used + 2 * follower.database.size());
  CHECK(follower.receive(follower.database).status == 204);
}

TEST_CASE("snapshot receiver: after a disk error at any step Raft gets nothing, and the retry succeeds") {
  for (uint64_t change = 0;; ++change) {
    CAPTURE(change);
    Follower follower;
    follower.machine.disk.fail_change_after(change);
    if (follower.receive(follower.database).status == 204) {
      CHECK(change >= 5);  // create, write, sync, rename, sync of the directory
      break;
    }
    CHECK(follower.steps == 0);
    REQUIRE(follower.receive(follower.database).status == 204);
    follower.check_has_database();
  }
}

TEST_CASE("snapshot receiver: a database that Raft does not need or refuses is removed") {
  Follower follower;
  follower.verdict = false;
  CHECK(follower.receive(follower.database).status == 204);
  CHECK(follower.files().empty());
  follower.verdict = Status(base::Code::kUnavailable, "stopped");
  CHECK(follower.receive(follower.database).body == "failed to process raft message (stopped)\n");
  CHECK(follower.files().empty());
}

TEST_CASE("snapshot receiver: a transfer beyond the limit is refused and does not disturb the others") {
  Follower follower;
  std::vector<std::shared_ptr<Upload>> uploads(member::kReceivesMax);
  for (std::shared_ptr<Upload>& upload : uploads) upload = follower.begin(follower.database);
  CHECK(follower.receive(follower.database).body == "failed to save KV snapshot (too many concurrent snapshots)\n");
  for (const std::shared_ptr<Upload>& upload : uploads) CHECK(upload->response.value().status == 204);
  follower.check_has_database();
}

}  // namespace
}  // namespace snapshot_receiver_test
