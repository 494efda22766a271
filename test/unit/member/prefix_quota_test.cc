// Prefix quotas on a real store: the role format, usage against a recount of the rows, and admission.
#include <doctest/doctest.h>

#include <map>

#include "base/rng.h"
#include "member/quota/quota_check.h"
#include "member/quota/quota_table.h"
#include "sim/harness/sim_loop.h"
#include "unit/mvcc/fixture.h"
#include "unit/quiet_log.h"

namespace {
namespace prefix_quota_test {

using etcdserverpb::TxnRequest;
using member::QuotaDefinition;
using member::QuotaTable;
using Usage = mvcc::KeyIndex::Usage;

struct IgnoringWaiter final : member::Waiter {
  void done(member::Outcome /*outcome*/) override {}
};

struct QuotaWorld : mvcc_test::Fixture {
  // A request that was admitted and is not applied yet.
  struct Proposal {
    wire::Op op;
    std::string body;
    std::unique_ptr<member::Waiter> waiter;
  };

  void add_role(const QuotaDefinition& definition) {
    etcdserverpb::AuthRoleAddRequest request;
    request.set_name(member::quota_role_name(definition));
    storage::put_row(*backend, storage::Bucket::kAuthRoles, request.name(), "role");
    table.on_applied(wire::Op::kAuthRoleAdd, request.SerializeAsString());
  }
  void delete_role(const QuotaDefinition& definition) {
    etcdserverpb::AuthRoleDeleteRequest request;
    request.set_role(member::quota_role_name(definition));
    storage::erase_row(*backend, storage::Bucket::kAuthRoles, request.role());
    table.on_applied(wire::Op::kAuthRoleDelete, request.SerializeAsString());
  }
  void install_snapshot() {
    auto image = mvcc::StoreImage::read(*backend->view());
    REQUIRE(image.ok());
    store->restart(std::move(*image));
    REQUIRE(table.reload().ok());
  }

  // The text of the refusal; empty if the request is admitted.
  std::string propose(wire::Op op, const google::protobuf::Message& request, bool permitted = true) {
    Proposal proposal{op, request.SerializeAsString(), std::make_unique<IgnoringWaiter>()};
    const base::Status status =
        member::admit_to_quotas(table, op, proposal.body, [=] { return permitted; }, /*is_final=*/true, proposal.waiter);
    if (status.ok()) in_flight.push_back(std::move(proposal));
    return std::string(status.text());
  }
  std::string propose_put(const std::string& key, size_t value_bytes = 1, bool permitted = true) {
    etcdserverpb::PutRequest put;
    put.set_key(key);
    put.set_value(std::string(value_bytes, 'v'));
    return propose(wire::Op::kPut, put, permitted);
  }
  void apply_all() {
    for (const Proposal& proposal : std::exchange(in_flight, {})) {
      REQUIRE(mvcc::execute(*store, proposal.op, proposal.body).ok());
      proposal.waiter->done({});
    }
  }
  void fail_all() {
    for (const Proposal& proposal : std::exchange(in_flight, {})) proposal.waiter->done({});
  }
  void pass(base::Duration time) { clock.set(clock.now() + time); }

  // From the stored rows, without the index.
  std::map<std::string, Usage> usage_by_key() const {
    std::map<std::string, Usage> keys;
    const auto add = [&keys](std::string_view /*revision*/, std::string_view row) {
      wire::KeyValue pair;
      VERIFY(wire::parse(row, pair));
      const auto size = static_cast<int64_t>(row.size());
      Usage& usage = keys[std::string(pair.key)];
      usage = pair.version == 0 ? Usage{0, usage.bytes, 0} : Usage{1, usage.bytes + size, size};
    };
    REQUIRE(storage::for_each_row(*backend, storage::Bucket::kKey, add).ok());
    return keys;
  }
  Usage recount(const std::string& prefix) const {
    Usage sum;
    for (const auto& [key, usage] : usage_by_key()) {
      if (key.starts_with(prefix)) sum += usage;
    }
    return sum;
  }

  QuietLog quiet;
  sim::SimClock clock;
  sim::SimLoop loop{clock};
  QuotaTable table{*store, loop};
  std::vector<Proposal> in_flight;
};

bool mentions(const std::string& text, std::string_view part) { return text.find(part) != std::string::npos; }

void add_put(etcdserverpb::RequestOp* op, const std::string& key) { op->mutable_request_put()->set_key(key); }

std::string random_name(base::Rng& rng, uint64_t bytes_max) {
  std::string name;
  for (uint64_t left = 1 + rng.below(bytes_max); left > 0; --left) name += "\0a\xff"[rng.below(3)];
  return name;
}

TEST_CASE("prefix quota: the highest version is in force, in whatever order the roles arrive") {
  QuotaWorld world;
  const QuotaDefinition older{"a", 0, 5, 0, false, 9}, newer{"a", 0, 1, 0, false, 10}, rival{"a", 0, 2, 0, false, 10};
  for (const QuotaDefinition& definition : {rival, older, newer}) world.add_role(definition);
  CHECK(world.table.find("a")->definition() == rival);
  world.install_snapshot();
  CHECK(world.table.find("a")->definition() == rival);
  world.delete_role(older);
  world.delete_role(rival);
  CHECK(world.table.find("a")->definition() == newer);
  world.delete_role(newer);
  CHECK(world.table.all().empty());
}

TEST_CASE("prefix quota: it is full while a refused write would not fit, and not after the limit was raised") {
  QuotaWorld world;
  const auto is_full = [&world] { return world.table.find("a")->is_full(world.clock.now()); };
  world.add_role({"a", 1000, 0, 0, false, 1});
  world.put("a1", std::string(600, 'v'));
  CHECK_FALSE(is_full());
  CHECK_FALSE(world.propose_put("a2", 600).empty());
  CHECK(is_full());
  world.add_role({"a", 2000, 0, 0, false, 2});
  CHECK_FALSE(is_full());
  world.add_role({"a", 0, 1, 0, false, 3});
  CHECK(is_full());
  world.add_role({"a", 0, 1, 0, true, 4});
  CHECK_FALSE(is_full());
}

TEST_CASE("prefix quota: a snapshot replaces the definitions and the usage, while a proposal is in flight") {
  QuotaWorld world;
  const QuotaDefinition kept{"kept/", 0, 2, 0, false, 1}, gone{"gone/", 0, 1, 0, false, 2}, added{"added/", 1, 0, 0, false, 3};
  world.add_role(kept);
  world.add_role(gone);
  CHECK(world.propose_put("kept/1").empty());
  CHECK(world.propose_put("gone/1").empty());
  storage::erase_row(*world.backend, storage::Bucket::kAuthRoles, member::quota_role_name(gone));
  storage::put_row(*world.backend, storage::Bucket::kAuthRoles, member::quota_role_name(added), "role");
  world.store->set_index_observer(nullptr);
  world.put("kept/2", "only in the snapshot");
  world.install_snapshot();
  CHECK_FALSE(world.propose_put("kept/3").empty());
  CHECK_FALSE(world.propose_put("added/1").empty());
  CHECK(world.propose_put("gone/2").empty());
  world.apply_all();
  CHECK(world.table.find("kept/")->usage() == world.recount("kept/"));
}

TEST_CASE("prefix quota: usage equals a recount after random writes, compactions, definitions and snapshots") {
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    CAPTURE(seed);
    base::Rng rng(seed);
    QuotaWorld world;
    for (int step = 1; step <= 400; ++step) {
      const uint64_t choice = rng.below(100);
      const std::string key = random_name(rng, 4);
      if (choice < 60) {
        world.put(key, std::string(rng.below(200), 'v'));
      } else if (choice < 75) {
        world.erase(key, choice < 72 ? "" : random_name(rng, 2));
      } else if (choice < 93) {
        const QuotaDefinition definition{random_name(rng, 3), 0, 0, 0, true, 1};
        world.table.find(definition.prefix) == nullptr ? world.add_role(definition) : world.delete_role(definition);
      } else if (choice < 98) {
        const int64_t revision = world.store->current_revision() - static_cast<int64_t>(rng.below(10));
        if (revision > std::max<int64_t>(world.store->compact_revision(), 0)) world.compact(revision);
      } else {
        world.install_snapshot();
      }
      if (step % 50 != 0) continue;
      for (const auto& [prefix, quota] : world.table.all()) REQUIRE(quota->usage() == world.recount(prefix));
    }
  }
}

TEST_CASE("prefix quota: the first count takes several steps and includes the changes between them") {
  QuotaWorld world;
  const size_t keys = 2 * QuotaTable::kVersionsPerStep + 100;
  const auto key = [](size_t number) { return "k" + std::to_string(100'000 + number); };
  for (size_t i = 0; i < keys; ++i) world.put(key(i), "v");
  world.add_role({"k", 0, 0, 0, true, 1});
  std::optional<base::Status> counted;
  world.table.when_counted([&counted](const base::Status& status) { counted = status; });
  REQUIRE_FALSE(counted.has_value());
  const auto passed = static_cast<size_t>(world.table.find("k")->usage().keys);
  CHECK(passed == QuotaTable::kVersionsPerStep);

  SUBCASE("to the end") {
    for (const size_t number : {size_t{0}, passed - 1, passed, passed + 1, keys - 1}) {
      world.put(key(number), "longer");
      world.put(key(number) + "new", "v");
    }
    world.erase(key(passed - 5), key(passed + 5));
    world.compact(world.store->current_revision());
    while (world.loop.step()) world.put(key(keys - 2), "again");
    CHECK(counted == base::Status());
    CHECK(world.table.find("k")->usage() == world.recount("k"));
  }
  SUBCASE("until the member stops") {
    world.table.stop();
    CHECK(counted.value().code() == base::Code::kUnavailable);
    CHECK_FALSE(world.loop.step());
  }
}

TEST_CASE("prefix quota: proposals in flight hold their room until they are applied or fail") {
  QuotaWorld world;
  world.add_role({"a/", 1000, 0, 0, false, 1});
  CHECK(world.propose_put("a/1", 600).empty());
  CHECK(mentions(world.propose_put("a/2", 600), "quota exceeded for prefix \"a/\""));
  CHECK(world.propose_put("b/1", 6000).empty());
  world.fail_all();
  CHECK(world.propose_put("a/2", 600).empty());
  world.apply_all();
  CHECK_FALSE(world.propose_put("a/2", 600).empty());
  CHECK(world.propose_put("a/3", 300).empty());

  etcdserverpb::PutRequest touch;  // stores the old value again
  touch.set_key("a/2");
  touch.set_ignore_value(true);
  world.fail_all();
  CHECK_FALSE(world.propose(wire::Op::kPut, touch).empty());
}

TEST_CASE("prefix quota: a request takes room once if it is proposed again, and none without permission") {
  QuotaWorld world;
  world.add_role({"a/", 1000, 0, 0, false, 1});
  CHECK(world.propose_put("a/1", 900, /*permitted=*/false).empty());
  CHECK(world.propose_put("a/1", 900).empty());
  QuotaWorld::Proposal& again = world.in_flight.back();
  CHECK(member::admit_to_quotas(world.table, again.op, again.body, [] { return true; }, /*is_final=*/true, again.waiter).ok());
  world.delete_role({"a/", 1000, 0, 0, false, 1});
  world.apply_all();
}

TEST_CASE("prefix quota: a key counts once, however many puts create or overwrite it") {
  QuotaWorld world;
  world.add_role({"a/", 0, 2, 0, false, 1});
  for (const char* key : {"a/1", "a/1", "a/2", "a/1", "a/2"}) CHECK(world.propose_put(key).empty());
  CHECK(mentions(world.propose_put("a/3"), "2 keys"));
  world.apply_all();
  CHECK(world.propose_put("a/1").empty());
  CHECK_FALSE(world.propose_put("a/3").empty());
  world.erase("a/2");
  CHECK(world.propose_put("a/3").empty());
}

TEST_CASE("prefix quota: a transaction needs room for its larger branch, at any depth") {
  QuotaWorld world;
  world.add_role({"a/", 0, 2, 0, false, 1});
  TxnRequest txn;
  add_put(txn.add_success(), "a/1");
  add_put(txn.add_failure(), "a/2");
  TxnRequest& nested = *txn.add_failure()->mutable_request_txn();
  add_put(nested.add_success(), "a/3");
  add_put(nested.add_failure(), "a/4");
  CHECK(world.propose(wire::Op::kTxn, txn).empty());
  world.fail_all();
  add_put(nested.add_failure(), "a/5");
  CHECK_FALSE(world.propose(wire::Op::kTxn, txn).empty());
}

TEST_CASE("prefix quota: the write rate refills with time, and a large write is paid off afterwards") {
  using std::chrono::milliseconds;
  QuotaWorld world;
  world.add_role({"a/", 0, 0, 1000, false, 1});
  CHECK(world.propose_put("a/1", 900).empty());
  CHECK(mentions(world.propose_put("a/1", 900), "1000 bytes per second"));
  world.apply_all();
  world.pass(milliseconds(500));
  CHECK_FALSE(world.propose_put("a/1", 900).empty());
  world.pass(milliseconds(500));
  CHECK(world.propose_put("a/1", 10'000).empty());
  world.apply_all();
  world.pass(milliseconds(8900));
  CHECK_FALSE(world.propose_put("a/1").empty());
  world.pass(milliseconds(200));
  CHECK(world.propose_put("a/1").empty());
  world.fail_all();

  // Writes through other members count, but a replayed backlog leaves at most a second of debt.
  for (int i = 0; i < 100; ++i) world.put("a/1", std::string(1000, 'v'));
  CHECK_FALSE(world.propose_put("a/1").empty());
  world.pass(milliseconds(1100));
  CHECK(world.propose_put("a/1").empty());
}

}  // namespace prefix_quota_test
}  // namespace
