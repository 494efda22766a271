// Times and authors: their rows, how long they live, and the search for a time.
#include <doctest/doctest.h>

#include <format>
#include <map>
#include <set>

#include "base/rng.h"
#include "member/stamp_reader.h"
#include "unit/mvcc/fixture.h"

namespace mvcc_test {
namespace {

using wire::AuthorKind;

constexpr int64_t kNoon = 1'800'000'000'000, kSecond = 1000, kHour = 3'600'000;

std::string stamp_text(const wire::Stamp& stamp) {
  return stamp == wire::Stamp() ? "" : std::format("{} {} {}", stamp.unix_ms, static_cast<int>(stamp.kind), stamp.author);
}

class Stamped : public Fixture {
 public:
  using Fixture::Fixture;

  int64_t put_at(int64_t unix_ms, std::string_view key = "key", std::string_view author = "ann") {
    store->set_stamp(unix_ms == 0 ? wire::Stamp() : wire::Stamp{unix_ms, AuthorKind::kUser, author});
    const int64_t revision = put(key, "v");
    store->set_stamp({});
    return revision;
  }
  void restart() {
    store->stamps().flush();
    reopen();
  }
  std::map<int64_t, std::string> stamps() {
    std::map<int64_t, std::string> all;
    member::StampReader reader(store->stamps().view());
    for (int64_t revision = 1; revision <= store->current_revision() + 1; ++revision) {
      if (std::string text = stamp_text(reader.get(revision).value()); !text.empty()) all[revision] = std::move(text);
    }
    return all;
  }
  std::map<std::string, std::string> stamp_rows() {
    store->stamps().flush();
    std::map<std::string, std::string> all;
    const auto keep = [&all](std::string_view key, std::string_view value) { all.emplace(key, value); };
    REQUIRE(storage::for_each_row(*backend, storage::Bucket::kStamps, keep).ok());
    return all;
  }
  std::set<int64_t> revisions_with_versions() const {
    std::set<int64_t> revisions;
    for (const std::string& row : rows()) revisions.insert(std::stoll(row));
    return revisions;
  }
  // "BEFORE-AFTER" or "conflict".
  std::string place(int64_t unix_ms, int64_t now_ms = kNoon + 24 * kHour) {
    const member::StampReader::Search search{unix_ms, now_ms, std::max<int64_t>(1, store->compact_revision()),
                                             store->current_revision()};
    const stamppb::FindTimeResponse found = member::StampReader(store->stamps().view()).find(search).value();
    return found.has_conflict() ? "conflict" : std::format("{}-{}", found.before(), found.after());
  }
};

// One store compacts at once, and the other in small steps between later writes and restarts.
class StampModel {
 public:
  explicit StampModel(uint64_t seed) : rng_(seed) {}

  void step() {
    const uint64_t choice = rng_.below(100);
    if (choice < 2) return compact();
    if (choice < 4) {
      task_.reset();
      return late_.restart();
    }
    if (choice < 30) return step_compaction();
    write();
  }

  void check() {
    while (task_ != nullptr) step_compaction();
    late_.run_compactions();
    const std::set<int64_t> kept = prompt_.revisions_with_versions();
    std::erase_if(expected_, [&kept](const auto& stamp) { return !kept.contains(stamp.first); });
    CHECK(prompt_.stamps() == expected_);
    CHECK(late_.stamp_rows() == prompt_.stamp_rows());
    const int64_t time = kNoon + static_cast<int64_t>(rng_.below(static_cast<uint64_t>(now_ms_ - kNoon) + 2));
    int64_t before = 0, after = 0;
    for (const auto& [revision, text] : expected_) {
      if (revision < prompt_.store->compact_revision() || std::stoll(text) == 0) continue;
      if (std::stoll(text) <= time) before = revision;
      if (std::stoll(text) > time && after == 0) after = revision;
    }
    CHECK(prompt_.place(time) == std::format("{}-{}", before, after));
  }

 private:
  void write() {
    const std::string key = std::format("k{}", rng_.below(rng_.one_in(20) ? 1000 : 5));
    const std::string author(rng_.below(4) * rng_.below(100), 'a');
    now_ms_ += static_cast<int64_t>(rng_.below(3));
    if (rng_.one_in(150)) is_go_ = !is_go_;
    wire::Stamp stamp{is_go_ ? 0 : now_ms_, static_cast<AuthorKind>(1 + rng_.below(2)), author};
    if (is_go_ && rng_.one_in(2)) stamp = {};
    const bool deletes = rng_.one_in(5);
    const int64_t before = prompt_.store->current_revision();
    for (Stamped* one : {&prompt_, &late_}) {
      one->store->set_stamp(stamp);
      deletes ? one->erase(key) : one->put(key, "v");
      one->store->set_stamp({});
    }
    if (prompt_.store->current_revision() > before && stamp != wire::Stamp()) expected_[before + 1] = stamp_text(stamp);
  }

  void compact() {
    const int64_t revision = prompt_.store->current_revision() - static_cast<int64_t>(rng_.below(100));
    if (revision <= std::max<int64_t>(prompt_.store->compact_revision(), 0)) return;
    prompt_.compact(revision);
    REQUIRE(late_.store->compact(revision).ok());
  }

  void step_compaction() {
    if (task_ == nullptr) task_ = late_.store->next_compaction();
    if (task_ == nullptr) return;
    if (task_->wants_read()) task_->read();
    if (task_->step()) task_.reset();
  }

  base::Rng rng_;
  Stamped prompt_, late_{nullptr, nullptr, {.compaction_batch_rows = 7}};
  std::unique_ptr<mvcc::CompactionTask> task_;
  std::map<int64_t, std::string> expected_;
  int64_t now_ms_ = kNoon;
  bool is_go_ = false;
};

TEST_CASE("stamps: a stamp lives as long as a version of its revision, in the same rows on every member") {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    StampModel model(seed);
    for (int step = 1; step <= 1200; ++step) {
      model.step();
      if (step % 300 == 0) model.check();
    }
  }
}

TEST_CASE_FIXTURE(Stamped, "stamps: a revision of a known author takes a few bytes") {
  constexpr int kWrites = 6400;
  for (int i = 0; i < kWrites; ++i) put_at(kNoon + i * kSecond, "key", i % 2 == 0 ? "kube-apiserver" : "10.200.100.17");
  size_t bytes = 0;
  for (const auto& [key, value] : stamp_rows()) bytes += key.size() + value.size();
  CHECK(bytes / kWrites <= 5);
}

TEST_CASE_FIXTURE(Stamped, "stamps: a name that is too long is unknown, not cut") {
  const int64_t revision = put_at(kNoon, "key", std::string(mvcc::kAuthorBytesMax + 1, 'a'));
  CHECK(stamps()[revision] == stamp_text({kNoon}));
}

TEST_CASE_FIXTURE(Stamped, "stamps: the stamps of revisions that a store has lost are not given to later writes") {
  put_at(kNoon);
  const int64_t lost = put_at(kNoon + 1);
  backend->erase(mvcc::RowKey({lost, 0}, false).view());
  restart();
  REQUIRE(put_at(0) == lost);
  CHECK_FALSE(stamps().contains(lost));
}

TEST_CASE_FIXTURE(Stamped, "stamps: a time next to the writes of a wrong clock is refused") {
  int64_t error = 0;
  SUBCASE("an hour ahead") { error = kHour; }
  SUBCASE("an hour behind") { error = -kHour; }
  put_at(kNoon - 3 * kHour);
  put_at(kNoon - 2 * kHour);
  put_at(kNoon);
  put_at(kNoon + 10 * kSecond + error);
  CHECK(place(kNoon + 15 * kSecond, /*now_ms=*/kNoon + 16 * kSecond) == "conflict");
  put_at(kNoon + 20 * kSecond);
  restart();
  CHECK(place(kNoon + 5 * kSecond) == "conflict");
  CHECK(place(kNoon + 15 * kSecond) == "conflict");
  put_at(kNoon + 2 * kHour);
  put_at(kNoon + 3 * kHour);
  CHECK(place(kNoon - 3 * kHour) == "2-3");
  CHECK(place(kNoon + 2 * kHour) == "7-8");
}

TEST_CASE_FIXTURE(Stamped, "stamps: a small step back is no conflict, and a compaction ends a large one") {
  put_at(kNoon);
  put_at(kNoon - wire::kClockToleranceMs);
  CHECK(place(kNoon) == "3-0");
  put_at(kNoon + 1000 * kHour);
  put_at(kNoon + kSecond);
  const int64_t sound = put_at(kNoon + 2 * kSecond);
  CHECK(place(kNoon + 2 * kSecond) == "conflict");
  compact(sound);
  CHECK(place(kNoon + 2 * kSecond) == std::format("{}-0", sound));
}

TEST_CASE_FIXTURE(Stamped, "stamps: many conflicts take bounded space, and none is forgotten") {
  for (int64_t i = 0; i < 100; ++i) {
    put_at(kNoon + i * kHour);
    put_at(kNoon + i * kHour - 60 * kSecond);
  }
  for (int64_t i = 0; i < 100; ++i) CHECK(place(kNoon + i * kHour - kSecond, kNoon + 100 * kHour) == "conflict");
  CHECK(mvcc::read_stamp_tail(*store->stamps().view())->conflicts.size() <= 16);
}

}  // namespace
}  // namespace mvcc_test
