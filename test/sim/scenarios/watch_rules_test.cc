// Watch sessions of a member: the memory that their streams may take together, and watches whose permission changes.
#include <doctest/doctest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "member/node_wiring.h"
#include "member/watch/watch_session.h"
#include "sim/harness/three.h"
#include "sim/harness/users.h"

namespace {

using base::Duration;
using base::Status;
using sim::Machine;
using wire::Op;
using namespace std::chrono_literals;

constexpr size_t kValueBytes = 200'000;

// A watch stream whose responses stay queued until the test calls read_all().
class Unread final : public rpc::ServerStream {
 public:
  explicit Unread(std::string user = {}) { context_.tls_common_name = std::move(user); }
  const rpc::CallContext& context() const override { return context_; }
  asio::awaitable<base::Result<std::optional<std::string>>> read() override { co_return std::nullopt; }
  asio::awaitable<Status> write(std::string) override { co_return Status(); }
  bool try_write(std::string prefix, std::shared_ptr<const std::string> shared) override {
    const size_t bytes = prefix.size() + (shared == nullptr ? 0 : shared->size());
    queued_ += bytes;
    bodies_.push_back(std::move(shared));
    values_ += bytes / kValueBytes;
    return true;
  }
  bool try_write_long(std::string, std::unique_ptr<rpc::Source>) override { return false; }
  size_t queued_bytes() const override { return queued_; }
  void on_drained(std::function<void()>) override {}
  void on_closed(std::function<void()>) override {}
  bool closed() const override { return false; }
  void end(Status) override {}

  // True: there was so much that the stream says that it has drained.
  bool read_all() {
    bodies_.clear();
    return std::exchange(queued_, 0) > rpc::kChunkBytesMin;
  }
  size_t values() const { return values_; }

 private:
  rpc::CallContext context_;
  size_t queued_ = 0, values_ = 0;
  std::vector<std::shared_ptr<const std::string>> bodies_;
};

struct Crowd : sim::Three {
  struct One {
    std::shared_ptr<Unread> stream;
    std::shared_ptr<member::WatchSession> session;
  };
  explicit Crowd(size_t count, size_t members = 3) : Three(7, members), leader(*cluster.leader()) {
    etcdserverpb::WatchRequest request;
    request.mutable_create_request()->set_key("key");
    at(leader, [&](member::Node& node) {
      for (size_t i = 0; i < count; ++i) watch(node, std::make_shared<Unread>(), request);
    });
  }
  ~Crowd() {
    for (const One& one : all) one.session->close();
  }
  void watch(member::Node& node, const std::shared_ptr<Unread>& stream, const etcdserverpb::WatchRequest& request) {
    const auto session = std::make_shared<member::WatchSession>(member::watch_session_parts(node), stream,
                                                                member::Caller{&stream->context(), {}});
    REQUIRE(session->handle(request.SerializeAsString()).ok());
    all.push_back({stream, session});
  }
  void put(int count) {
    etcdserverpb::PutRequest put;
    put.set_key("key");
    put.set_value(std::string(kValueBytes, 'v'));
    for (int i = 0; i < count; ++i) REQUIRE(propose(Op::kPut, put).empty());
  }
  // Everybody reads what there is, again and again.
  void read_for(Duration span) {
    for (Duration spent{}; spent < span; spent += 50ms) {
      at(leader, [this](member::Node&) {
        for (const One& one : all) {
          if (one.stream->read_all()) one.session->drained();
        }
      });
    }
  }
  std::shared_ptr<const rpc::MemoryBudget> budget() {
    std::shared_ptr<const rpc::MemoryBudget> found;
    at(leader, [&found](member::Node& node) { found = node.components().watchers.budget(); });
    return found;
  }
  size_t queued() const {
    size_t bytes = 0;
    for (const One& one : all) bytes += one.stream->queued_bytes();
    return bytes;
  }
  bool everybody_has(size_t values) const {
    return std::ranges::all_of(all, [values](const One& one) { return one.stream->values() == values; });
  }

  Machine& leader;
  std::vector<One> all;
};

// Applies a change of users or roles on this member alone, without a turn of its loop.
void apply_as_root(member::Node& node, Op op, const google::protobuf::Message& request) {
  const std::string bytes = request.SerializeAsString();
  wire::InternalRequest entry;
  entry.header.username = "root";
  entry.header.auth_revision = node.components().access.store().revision();
  entry.op = op;
  entry.body = bytes;
  REQUIRE(node.components().access.apply(node.requests().applied_index(), entry).status.ok());
}

std::string bytes_or_code_of(rpc::Source& source) {
  std::string read;
  source.next(SIZE_MAX, [&read](base::Result<rpc::Chunk> part) {
    read = part.ok() ? **part : std::string(base::code_name(part.status().code()));
  });
  return read;
}

}  // namespace

TEST_CASE("watch rules: streams nobody reads share what room there is; who reads again gets all, then as much as before") {
  constexpr int kMany = 12;
  constexpr size_t kCount = 100;
  Crowd crowd(kCount);
  const std::shared_ptr<const rpc::MemoryBudget> budget = crowd.budget();
  rpc::Reservation others(budget, rpc::Use::kWatch);
  others.resize(budget->watch_room().capacity - kMany * kValueBytes);
  crowd.put(kMany);
  crowd.cluster.world().run_for(2s);
  CHECK(crowd.queued() < kCount * 2 * kValueBytes);
  crowd.read_for(10s);
  CHECK(crowd.everybody_has(kMany));
  // With free memory all is queued, and counted once.
  others.resize(0);
  crowd.put(kMany);
  crowd.cluster.world().run_for(100ms);
  CHECK(crowd.everybody_has(2 * kMany));
  CHECK(budget->bytes(rpc::Use::kWatch) / kValueBytes == kMany);
}

TEST_CASE("watch rules: a history that takes several catch-ups arrives once") {
  const mvcc::WatchLimits limits;
  const size_t count = (limits.chunks_max + 2) * (limits.chunk_bytes / kValueBytes + 1);
  Crowd crowd(0, /*members=*/1);
  crowd.put(static_cast<int>(count));
  const auto stream = std::make_shared<Unread>();
  etcdserverpb::WatchRequest request;
  request.mutable_create_request()->set_key("key");
  request.mutable_create_request()->set_start_revision(1);
  crowd.cluster.at_once(crowd.leader, [&](member::Node& node) { crowd.watch(node, stream, request); });
  // The client reads after every step, so its stream is never full.
  crowd.cluster.world().run_while_not(sim::kPatience, [&] {
    stream->read_all();
    return stream->values() > count;
  });
  CHECK(stream->values() == count);
}

TEST_CASE("watch rules: full queues share one copy of a long body, and build it again after it was aborted") {
  const auto budget = std::make_shared<rpc::MemoryBudget>();
  const auto account = std::make_shared<rpc::MemoryAccount>(budget);
  std::string text;
  for (int number = 0; number < 50'000; ++number) text += std::to_string(number);
  const mvcc::WatchBody body = std::make_shared<const std::string>(text);
  Crowd crowd(0);
  rpc::Reservation others(crowd.budget(), rpc::Use::kWatch);
  others.resize(crowd.budget()->watch_room().capacity);
  crowd.at(crowd.leader, [&](member::Node& node) {
    member::Watchers& watchers = node.components().watchers;
    const auto first = watchers.share(account.get(), body);
    const auto second = watchers.share(account.get(), body);
    REQUIRE(first != nullptr);
    CHECK(budget->response_bytes() < 2 * text.size());
    CHECK(bytes_or_code_of(*first) == text);

    while (!budget->whole().responses.empty()) budget->whole().responses.front()->abort();
    CHECK(bytes_or_code_of(*second) == "Unavailable");
    CHECK(bytes_or_code_of(*watchers.share(account.get(), body)) == text);
  });
}

TEST_CASE("watch rules: a watch that reuses the id of one that was denied an event is not cancelled for it") {
  constexpr int64_t kId = 7;
  sim::Three group;
  REQUIRE(sim::enable_users(group.cluster));
  const auto stream = std::make_shared<Unread>("ann");
  std::shared_ptr<member::WatchSession> session;
  // Returns the reason if the watch is refused.
  const auto create = [&session](const std::string& key) {
    etcdserverpb::WatchRequest request;
    request.mutable_create_request()->set_key(key);
    request.mutable_create_request()->set_watch_id(kId);
    const base::Result<std::string> answer = session->handle(request.SerializeAsString());
    etcdserverpb::WatchResponse response;
    REQUIRE((answer.ok() && response.ParseFromString(*answer) && response.created()));
    return response.cancel_reason();
  };
  const mvcc::WatchBody event = std::make_shared<const std::string>(kValueBytes, 'v');
  group.at(*group.cluster.leader(), [&](member::Node& node) {
    etcdserverpb::AuthRoleAddRequest role;
    role.set_name("r");
    apply_as_root(node, Op::kAuthRoleAdd, role);
    for (const char* key : {"lost", "kept"}) {
      etcdserverpb::AuthRoleGrantPermissionRequest permission;
      permission.set_name("r");
      permission.mutable_perm()->set_key(key);
      apply_as_root(node, Op::kAuthRoleGrantPermission, permission);
    }
    etcdserverpb::AuthUserAddRequest user;
    user.set_name("ann");
    user.mutable_options()->set_no_password(true);
    apply_as_root(node, Op::kAuthUserAdd, user);
    etcdserverpb::AuthUserGrantRoleRequest grant;
    grant.set_user("ann");
    grant.set_role("r");
    apply_as_root(node, Op::kAuthUserGrantRole, grant);
    member::Caller ann{&stream->context(), {"ann", node.components().access.store().revision()}};
    session = std::make_shared<member::WatchSession>(member::watch_session_parts(node), stream, std::move(ann));
    REQUIRE(create("lost") == "");

    // All of this happens before the session's next permission check.
    etcdserverpb::AuthRoleRevokePermissionRequest revoke;
    revoke.set_role("r");
    revoke.set_key("lost");
    apply_as_root(node, Op::kAuthRoleRevokePermission, revoke);
    session->events({kId, 2, event, 1, false});
    etcdserverpb::WatchRequest cancel;
    cancel.mutable_cancel_request()->set_watch_id(kId);
    REQUIRE(session->handle(cancel.SerializeAsString()).ok());
    REQUIRE(create("kept") == "");
  });
  CHECK(stream->queued_bytes() == 0);  // neither the forbidden event nor a cancellation
  group.at(*group.cluster.leader(), [&](member::Node&) {
    CHECK(create("kept") == "mvcc: duplicate watch ID provided on the WatchStream");  // it is still open
    session->close();
  });
}
