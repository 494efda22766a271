// Requests on long values: those that need no value read none, and the others read a bounded number of bytes per turn.
#include "base/fiber.h"
#include "mvcc/range_stream.h"
#include "unit/mvcc/fixture.h"

namespace long_values_test {
namespace {

using namespace mvcc_test;
using etcdserverpb::RangeRequest;
using wire::Op;

constexpr size_t kValueBytes = 256u << 10;
constexpr size_t kPairs = 40;
constexpr int64_t kLease = 5;

// Counts the bytes that it returns. Like the real engine, it leaves the values out of outlines.
class CountingEngine final : public storage::Engine {
 public:
  Result<bool> get(std::string_view key, std::string* value, const storage::EngineSnapshot* snapshot) const override {
    const Result<bool> found = rows_.get(key, value, snapshot);
    bytes_read += value->size();
    return found;
  }
  std::unique_ptr<storage::EngineIterator> iterate(const storage::EngineSnapshot* snapshot) const override {
    return rows_.iterate(snapshot);  // only for recovery
  }
  std::unique_ptr<storage::EngineIterator> iterate_outlines(const storage::EngineSnapshot* snapshot) const override {
    return std::make_unique<Outlines>(rows_.iterate(snapshot), bytes_read);
  }
  std::shared_ptr<const storage::EngineSnapshot> snapshot() const override { return rows_.snapshot(); }
  Status write(const storage::Changes& changes, bool sync) override { return rows_.write(changes, sync); }
  uint64_t size_bytes() const override { return 0; }
  uint64_t range_bytes(std::string_view, std::string_view) const override { return 0; }
  Status compact(std::string_view, std::string_view) override { return {}; }

  mutable size_t bytes_read = 0;

 private:
  class Outlines final : public storage::EngineIterator {
   public:
    Outlines(std::unique_ptr<EngineIterator> rows, size_t& bytes_read) : rows_(std::move(rows)), bytes_read_(bytes_read) {}
    void seek(std::string_view key) override { rows_->seek(key); }
    void seek_to_last_before(std::string_view limit) override { rows_->seek_to_last_before(limit); }
    bool valid() const override { return rows_->valid(); }
    void next() override { rows_->next(); }
    std::string_view key() const override { return rows_->key(); }
    std::string_view value() const override {
      wire::KeyValue pair;
      if (value_bytes() < kValueBytes || !wire::parse(rows_->value(), pair)) return rows_->value();
      pair.value = {};
      return outline_ = wire::encode(pair);
    }
    size_t value_bytes() const override { return rows_->value().size(); }
    Status copy_value(char* to) const override {
      bytes_read_ += value_bytes();
      return rows_->copy_value(to);
    }
    Status status() const override { return rows_->status(); }

   private:
    const std::unique_ptr<EngineIterator> rows_;
    size_t& bytes_read_;
    mutable std::string outline_;
  };

  storage::MemoryEngine rows_;
};

// Leased pairs with long values, none of them in memory.
struct ColdStore {
  ColdStore() {
    f.store.reset();
    f.backend = std::make_unique<storage::Backend>(engine);
    f.open();
    leases.keys[kLease];
    for (size_t i = 0; i < kPairs; ++i) f.put("k" + std::to_string(i), std::string(kValueBytes, 'v'), kLease);
    REQUIRE(f.backend->commit_now().ok());
    engine.bytes_read = 0;
    all.set_key("k");
    all.set_range_end("l");
  }
  CountingEngine engine;
  FakeLeases leases;
  Fixture f{&leases, nullptr, {0, 0}};
  RangeRequest all;
};

TEST_CASE("long values: deleting or replacing leased keys reads no value") {
  ColdStore cold;
  cold.f.put("k0", "short");
  CHECK(cold.f.erase("k1") == 1);
  CHECK(cold.leases.keys[kLease].size() == kPairs - 2);
  CHECK(cold.f.erase("k", "l") == kPairs - 1);
  CHECK(cold.leases.keys[kLease].empty());
  CHECK(cold.engine.bytes_read == 0);
}

TEST_CASE("long values: keys-only ranges, counts and lease compares read no value") {
  ColdStore cold;
  cold.all.set_keys_only(true);
  for (const auto target : {RangeRequest::KEY, RangeRequest::MOD}) {
    cold.all.set_sort_target(target);
    const etcdserverpb::RangeResponse response = *cold.f.range(cold.all);
    REQUIRE(response.kvs_size() == kPairs);
    for (const mvccpb::KeyValue& pair : response.kvs()) CHECK((pair.lease() == kLease && pair.value().empty()));
  }
  cold.all.set_sort_target(RangeRequest::VALUE);
  cold.all.set_count_only(true);
  CHECK(cold.f.range(cold.all)->count() == kPairs);
  etcdserverpb::TxnRequest txn;
  etcdserverpb::Compare& compare = *txn.add_compare();
  compare.set_key("k");
  compare.set_range_end("l");
  compare.set_target(etcdserverpb::Compare::LEASE);
  compare.set_lease(kLease);
  CHECK(cold.f.execute<etcdserverpb::TxnResponse>(Op::kTxn, txn)->succeeded());
  CHECK(cold.engine.bytes_read == 0);
}

TEST_CASE("long values: a keys-only range at an old revision reads the leases of deleted keys without their values") {
  ColdStore cold;
  cold.all.set_keys_only(true);
  cold.all.set_revision(cold.f.store->current_revision());
  cold.f.erase("k", "l");
  const etcdserverpb::RangeResponse response = *cold.f.range(cold.all);
  REQUIRE(response.kvs_size() == kPairs);
  for (const mvccpb::KeyValue& pair : response.kvs()) CHECK((pair.lease() == kLease && pair.value().empty()));
  CHECK(cold.engine.bytes_read == 0);
}

TEST_CASE("long values: sorts and compares read a bounded number of bytes per turn") {
  ColdStore cold;
  etcdserverpb::TxnRequest sort, compare_range, compare_each;
  cold.all.set_sort_target(RangeRequest::VALUE);
  cold.all.set_sort_order(RangeRequest::ASCEND);
  cold.all.set_limit(1);
  *sort.add_success()->mutable_request_range() = cold.all;
  for (size_t i = 0; i <= kPairs; ++i) {
    etcdserverpb::Compare& compare = *(i == kPairs ? compare_range : compare_each).add_compare();
    compare.set_key(i == kPairs ? "k" : "k" + std::to_string(i));
    if (i == kPairs) compare.set_range_end("l");
    compare.set_target(etcdserverpb::Compare::VALUE);
    compare.set_result(etcdserverpb::Compare::GREATER);
  }
  CHECK(mvcc::long_read(*cold.f.store, compare_range.SerializeAsString()).has_value());
  CHECK(mvcc::long_read(*cold.f.store, compare_each.SerializeAsString()).has_value());
  for (const etcdserverpb::TxnRequest* txn : {&sort, &compare_range, &compare_each}) {
    const std::string body = txn->SerializeAsString();
    bool is_ok = false;
    base::Fiber fiber([&] { is_ok = mvcc::execute(*cold.f.store, Op::kTxn, body).ok(); });
    size_t total = 0;
    for (bool ended = false; !ended; total += std::exchange(cold.engine.bytes_read, 0)) {
      ended = fiber.resume();
      CHECK(cold.engine.bytes_read <= 8 * kValueBytes);
    }
    CHECK(is_ok);
    CHECK(total >= kPairs * kValueBytes);
  }
}

TEST_CASE("long values: a chunk of RangeStream is bounded in bytes, also after many short pairs") {
  ColdStore cold;
  for (int i = 0; i < 100; ++i) cold.f.put("j" + std::to_string(i), "short");
  for (const int64_t limit : {0, -1, 130}) {
    CAPTURE(limit);
    wire::RangeRequest request{"j", "l", limit};
    mvcc::RangeStream stream(*cold.f.store, request, 1u << 20);
    std::vector<std::string> keys;
    etcdserverpb::RangeStreamResponse chunk;
    for (bool more = true; more;) {
      std::string bytes;
      more = *next_chunk(stream, {}, &bytes);
      CHECK(bytes.size() < 5u << 20);
      REQUIRE(chunk.ParseFromString(bytes));
      for (const mvccpb::KeyValue& pair : chunk.range_response().kvs()) keys.push_back(pair.key());
    }
    CHECK(keys.size() == (limit > 0 ? 130 : 100 + kPairs));
    CHECK(std::ranges::adjacent_find(keys, std::greater_equal()) == keys.end());
    CHECK(chunk.range_response().count() == 100 + kPairs);
    CHECK(chunk.range_response().more() == (limit > 0));
  }
}

}  // namespace
}  // namespace long_values_test
