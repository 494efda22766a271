#include <doctest/doctest.h>

#include <algorithm>
#include <vector>

#include "base/bytes.h"
#include "member/read_queue.h"
#include "member/request_id.h"
#include "member/stall_detector.h"
#include "member/waiters.h"
#include "sim/harness/sim_loop.h"

namespace {

using base::Code;
using base::Duration;
using base::Index;
using base::Instant;
using base::Status;
using namespace std::chrono_literals;

const Instant kWaitStart{Duration(5'000'000'000)};

struct Log {
  std::vector<std::string> lines;
};

class LoggingWaiter final : public member::Waiter {
 public:
  LoggingWaiter(Log& log, std::string name) : log_(log), name_(std::move(name)) {}
  void done(member::Outcome outcome) override { log_.lines.push_back(name_ + ":" + std::string(outcome.status.text())); }

 private:
  Log& log_;
  const std::string name_;
};

class LoggingReader final : public member::Reader {
 public:
  LoggingReader(Log& log, std::string name) : log_(log), name_(std::move(name)) {}
  void read(const Status& status) override { log_.lines.push_back(name_ + ":" + std::string(status.text())); }

 private:
  Log& log_;
  const std::string name_;
};

}  // namespace

TEST_CASE("waiters: each completes once, by its outcome, its deadline or shutdown") {
  Log log;
  member::Waiters waiters;
  for (uint64_t id = 1; id <= 4; ++id) {
    waiters.add(id, std::make_unique<LoggingWaiter>(log, std::to_string(id)), kWaitStart + id * 1s);
  }
  waiters.take(2)->done({});
  CHECK(waiters.take(2) == nullptr);
  CHECK(waiters.take(99) == nullptr);
  CHECK(waiters.ids() == std::vector<uint64_t>{1, 3, 4});
  waiters.expire(kWaitStart + 2s, [](Instant) { return Status(Code::kUnavailable, "late"); });
  waiters.fail_all(Status(Code::kUnavailable, "end"));
  std::sort(log.lines.begin(), log.lines.end());
  CHECK(log.lines == std::vector<std::string>{"1:late", "2:", "3:end", "4:end"});
  CHECK(waiters.size() == 0);
}

TEST_CASE("reads: waiting reads share one round, and a response confirms only the reads before its request") {
  Log log;
  member::RequestIds ids(1000);
  member::ReadQueue reads(ids);
  const auto ask = [&](const char* name) {
    reads.add(std::make_unique<LoggingReader>(log, name), kWaitStart + 7s);
    return reads.take_request(kWaitStart);
  };
  CHECK(reads.take_request(kWaitStart).empty());
  reads.add(std::make_unique<LoggingReader>(log, "a"), kWaitStart + 7s);
  const std::string first = ask("b"), second = ask("c"), third = ask("d");
  CHECK(first.size() == 8);
  CHECK(reads.take_request(kWaitStart + 499ms).empty());
  const std::string again = reads.take_request(kWaitStart + 500ms);
  CHECK(again > third);
  reads.confirm(second, Index(10));
  reads.run(Index(9));
  CHECK(log.lines.empty());
  reads.confirm(first, Index(9));  // overtaken
  reads.run(Index(100));
  CHECK(log.lines == std::vector<std::string>{"a:", "b:", "c:"});
  reads.confirm(third, Index(10));  // on slow links it arrives before the response to the retry
  reads.confirm(again, Index(11));
  reads.run(Index(10));
  CHECK(log.lines.back() == "d:");
  CHECK(reads.size() == 0);
  CHECK(reads.slow() == 0);
}

TEST_CASE("reads: the rounds in flight are bounded, and a response or a retry takes the waiting reads along") {
  Log log;
  member::RequestIds ids(1000);
  member::ReadQueue reads(ids);
  const auto ask = [&] {
    reads.add(std::make_unique<LoggingReader>(log, "a"), kWaitStart + 7s);
    return reads.take_request(kWaitStart);
  };
  const std::string first = ask();
  for (size_t i = 1; i < member::ReadQueue::kRoundsInFlightMax; ++i) REQUIRE_FALSE(ask().empty());
  CHECK(ask().empty());
  reads.confirm(first, Index(1));
  CHECK_FALSE(reads.take_request(kWaitStart).empty());
  CHECK(ask().empty());
  reads.confirm(reads.take_request(kWaitStart + 500ms), Index(1));
  reads.run(Index(1));
  CHECK(log.lines.size() == member::ReadQueue::kRoundsInFlightMax + 2);
}

TEST_CASE("reads: a response to a request that was never sent confirms nothing") {
  Log log;
  member::RequestIds ids(1000);
  member::ReadQueue reads(ids);
  reads.add(std::make_unique<LoggingReader>(log, "a"), kWaitStart + 7s);
  std::string foreign;
  base::append_be64(foreign, base::load_be64(reads.take_request(kWaitStart).data()) + 1);
  reads.confirm(foreign, Index(1));
  reads.run(Index(1));
  CHECK(log.lines.empty());
}

TEST_CASE("reads: a member that stays behind the latest round still answers the earlier ones") {
  Log log;
  member::RequestIds ids(1000);
  member::ReadQueue reads(ids);
  for (uint64_t round = 1; round <= 10; ++round) {
    reads.add(std::make_unique<LoggingReader>(log, "a"), kWaitStart + 7s);
    reads.confirm(reads.take_request(kWaitStart), Index(100 * round));
    reads.run(Index(100 * round - 1));
    CHECK(log.lines.size() == round - 1);
  }
  CHECK(reads.size() == 1);
}

TEST_CASE("reads: responses to earlier rounds are ignored and counted") {
  Log log;
  member::RequestIds ids(1000);
  member::ReadQueue reads(ids);
  reads.add(std::make_unique<LoggingReader>(log, "a"), kWaitStart + 7s);
  const std::string lost = reads.take_request(kWaitStart);
  reads.expire(kWaitStart + 7s, Status(Code::kUnavailable, "late"));
  reads.add(std::make_unique<LoggingReader>(log, "b"), kWaitStart + 14s);
  const std::string next = reads.take_request(kWaitStart);
  reads.confirm(lost, Index(1));
  reads.run(Index(100));
  CHECK(log.lines == std::vector<std::string>{"a:late"});
  CHECK(reads.slow() == 2);
  CHECK(reads.failed() == 0);
  reads.confirm(next, Index(2));
  reads.run(Index(100));
  CHECK(log.lines.back() == "b:");
}

TEST_CASE("reads: a round is retried at once when the leader becomes able to answer") {
  Log log;
  member::RequestIds ids(1000);
  member::ReadQueue reads(ids);
  reads.ask_again();
  CHECK(reads.take_request(kWaitStart).empty());
  reads.add(std::make_unique<LoggingReader>(log, "a"), kWaitStart + 7s);
  CHECK_FALSE(reads.take_request(kWaitStart).empty());
  CHECK(reads.take_request(kWaitStart + 1ms).empty());
  reads.ask_again();
  CHECK_FALSE(reads.take_request(kWaitStart + 1ms).empty());
  CHECK(reads.take_request(kWaitStart + 2ms).empty());
  reads.expire(kWaitStart + 8s, Status(Code::kUnavailable, "late"));
  CHECK(log.lines == std::vector<std::string>{"a:late"});
  CHECK(reads.slow() == 1);
}

TEST_CASE("reads: deadlines and shutdown fail reads, both in a round and queued") {
  Log log;
  member::RequestIds ids(1000);
  member::ReadQueue reads(ids);
  reads.add(std::make_unique<LoggingReader>(log, "a"), kWaitStart + 1s);
  CHECK_FALSE(reads.take_request(kWaitStart).empty());
  reads.add(std::make_unique<LoggingReader>(log, "b"), kWaitStart + 1s);
  reads.add(std::make_unique<LoggingReader>(log, "c"), kWaitStart + 2s);
  reads.expire(kWaitStart + 1s, Status(Code::kUnavailable, "late"));
  reads.fail_all(Status(Code::kUnavailable, "end"));
  CHECK(log.lines == std::vector<std::string>{"a:late", "b:late", "c:end"});
}

TEST_CASE("request ids: consecutive, and far from those of any other process") {
  std::vector<uint64_t> firsts;
  for (uint64_t seed = 0; seed < 1000; ++seed) {
    member::RequestIds ids(seed);
    firsts.push_back(ids.next());
    REQUIRE(ids.next() == firsts.back() + 1);
  }
  std::sort(firsts.begin(), firsts.end());
  for (size_t i = 1; i < firsts.size(); ++i) CHECK(firsts[i] - firsts[i - 1] > uint64_t{1} << 32);
}

TEST_CASE("stall detector: a long wait is reported once, and work between waits does not count") {
  sim::SimClock clock;
  sim::SimLoop loop(clock);
  int stalls = 0;
  const auto watch = member::StallDetector::watch(loop, [&stalls] { ++stalls; });
  loop.run_for(100s);  // No request is waiting.
  watch->begin_wait();
  loop.run_for(29s);
  watch->end_wait();
  watch->begin_wait();
  loop.run_for(29s);
  CHECK(stalls == 0);
  loop.run_for(1s);
  CHECK(stalls == 1);
  loop.run_for(741s);
  CHECK(stalls == 1);
  const auto other = member::StallDetector::watch(loop, [&stalls] { ++stalls; });
  other->begin_wait();
  other->stop();
  CHECK_FALSE(loop.step());
}
