#include "client/undo/guarded_writer.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <numeric>
#include <utility>

#include "client/retry.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "wire/etcd_errors.h"

namespace client {

using base::Result;
using base::Status;
namespace etcd_errors = wire::etcd_errors;

namespace {

constexpr size_t kTransactionsInFlightMax = 8;
constexpr size_t kTransactionBytesMax = 1 << 20;
constexpr auto kThrottlePause = std::chrono::milliseconds(100);
// A quota's write rate admits any transaction after a second, unless other clients use it up. Then a smaller one may fit.
constexpr int kThrottlePausesBeforeSplit = 20;

size_t request_bytes(const KeyRevert& revert) { return 2 * revert.key.size() + (revert.value ? revert.value->size() : 0); }

etcdserverpb::TxnRequest guarded_request(const GuardedWriter::Batch& batch) {
  etcdserverpb::TxnRequest request;
  for (const KeyRevert& revert : batch) {
    etcdserverpb::Compare& compare = *request.add_compare();
    compare.set_key(revert.key);
    compare.set_target(etcdserverpb::Compare::MOD);
    compare.set_mod_revision(revert.expected_revision);
    if (!revert.value) {
      request.add_success()->mutable_request_delete_range()->set_key(revert.key);
      continue;
    }
    etcdserverpb::PutRequest& put = *request.add_success()->mutable_request_put();
    put.set_key(revert.key);
    put.set_value(*revert.value);
    put.set_lease(revert.lease);
  }
  return request;
}

bool has_old_state(const KeyRevert& revert, const std::optional<mvccpb::KeyValue>& now) {
  return now ? revert.value == now->value() && revert.lease == now->lease() : !revert.value;
}

bool is_throttled(const Status& status) {
  return etcd_errors::kWriteRateExceeded.matches(status) || etcd_errors::kTooManyRequests.matches(status);
}

// Why the only key of a transaction was not written; nullopt: an error ends the work. `refusal` is ok if a comparison failed.
std::optional<SkipReason> skip_reason(const Status& refusal) {
  if (refusal.ok()) return SkipReason::kWrittenSince;
  if (etcd_errors::kLeaseNotFound.matches(refusal)) return SkipReason::kLeased;
  if (etcd_errors::kPermissionDenied.matches(refusal)) return SkipReason::kDenied;
  if (exceeds_request_limits(refusal)) return SkipReason::kTooLarge;
  return std::nullopt;
}

// Whether the transaction had no effect, and might succeed without some of its keys.
bool depends_on_keys(const Status& refusal) {
  return skip_reason(refusal) || is_throttled(refusal) || etcd_errors::kPrefixQuotaExceeded.matches(refusal) ||
         etcd_errors::kNoSpace.matches(refusal);
}

}  // namespace

uint64_t RevertCounts::total() const { return std::accumulate(skips.begin(), skips.end(), restored + removed + unchanged); }

GuardedWriter::GuardedWriter(const asio::any_io_executor& executor, ClusterApi& cluster, const WriteOptions& options,
                             RevertObserver& observer, OnApplied on_applied)
    : executor_(executor),
      cluster_(cluster),
      is_dry_run_(options.dry_run),
      observer_(observer),
      on_applied_(std::move(on_applied)),
      live_(cluster),
      reader_(live_, options.txn_ops_max),
      keys_max_(options.txn_ops_max),
      bytes_max_(kTransactionBytesMax),
      one_ended_(executor) {}

asio::awaitable<Status> GuardedWriter::compare(Batch& batch, Announce announce) {
  std::vector<KeyAt> keys;
  for (const KeyRevert& revert : batch) keys.push_back({revert.key});
  Batch kept;
  for (size_t at = 0; at < batch.size();) {
    const Result<KeyReader::Pairs> pairs = co_await reader_.read_some(std::span(keys).subspan(at));
    if (!pairs.ok()) co_return pairs.status();
    for (const std::optional<mvccpb::KeyValue>& now : *pairs) {
      KeyRevert& revert = batch[at++];
      if (has_old_state(revert, now)) {
        ++observer_.counts.unchanged;
      } else if (revert.expected_revision != (now ? now->mod_revision() : 0)) {
        observer_.skip(revert.key, SkipReason::kWrittenSince);
      } else if (revert.lease_skip) {
        observer_.skip(revert.key, *revert.lease_skip);
      } else {
        if (announce == Announce::kYes) {
          observer_.on_planned(revert.key, now ? &now->value() : nullptr, revert.value ? &*revert.value : nullptr);
        }
        kept.push_back(std::move(revert));
      }
    }
  }
  batch = std::move(kept);
  co_return Status();
}

bool GuardedWriter::is_full_for(const KeyRevert& revert) const {
  return !added_.empty() && (added_.size() >= keys_max_ || added_bytes_ + request_bytes(revert) > bytes_max_);
}

void GuardedWriter::add(KeyRevert revert) {
  added_bytes_ += request_bytes(revert);
  added_.push_back(std::move(revert));
}

asio::awaitable<Status> GuardedWriter::flush() {
  while (in_flight_ >= kTransactionsInFlightMax) co_await one_ended_.wait();
  added_bytes_ = 0;
  ++in_flight_;
  net::spawn(executor_, "guarded write", send(std::exchange(added_, Batch())));
  co_return failure_;
}

asio::awaitable<Status> GuardedWriter::drain() {
  while (in_flight_ > 0) co_await one_ended_.wait();
  co_return failure_;
}

asio::awaitable<Status> GuardedWriter::finish() {
  (void)co_await flush();
  co_return co_await drain();
}

asio::awaitable<void> GuardedWriter::send(Batch batch) {
  std::vector<Attempt> pending(1);  // a stack
  pending.back().batch = std::move(batch);
  while (!pending.empty() && failure_.ok()) {
    Attempt attempt = std::move(pending.back());
    pending.pop_back();
    if (attempt.batch.empty()) continue;
    const Status status = co_await try_once(std::move(attempt), pending);
    if (failure_.ok()) failure_ = status;
  }
  --in_flight_;
  one_ended_.notify();
}

// Pushes what is left to do onto `pending`.
asio::awaitable<Status> GuardedWriter::try_once(Attempt attempt, std::vector<Attempt>& pending) {
  if (Status allowed = observer_.before_transaction(); !allowed.ok()) co_return allowed;
  if (is_dry_run_) {
    count_applied(attempt.batch);
    co_return Status();
  }
  const Result<etcdserverpb::TxnResponse> response = co_await cluster_.write(guarded_request(attempt.batch));
  if (response.ok() && response->succeeded()) {
    count_applied(attempt.batch);
    if (on_applied_) on_applied_(attempt.batch, response->header().revision());
    co_return Status();
  }
  const Status& refusal = response.status();
  if (!depends_on_keys(refusal)) co_return refusal;

  // A member refuses a transaction before it evaluates the comparisons, so the refusal may be for keys that need no write.
  if (response.ok() || !attempt.is_compared) {
    const size_t keys = attempt.batch.size();
    const Status compared = co_await compare(attempt.batch, Announce::kNo);
    if (!compared.ok()) co_return compared;
    attempt.is_compared = true;
    if (attempt.batch.size() < keys) {
      pending.push_back(std::move(attempt));
      co_return Status();
    }
  }
  if (is_throttled(refusal) && (++attempt.pauses < kThrottlePausesBeforeSplit || attempt.batch.size() == 1)) {
    asio::steady_timer timer(executor_, kThrottlePause);
    co_await net::await_expiry(timer);
    pending.push_back(std::move(attempt));
    co_return Status();
  }
  co_return narrow_down(std::move(attempt), refusal, pending);
}

// The cluster does not say which key is the cause, so this bisects. The first half stays first.
Status GuardedWriter::narrow_down(Attempt attempt, const Status& refusal, std::vector<Attempt>& pending) {
  Batch& batch = attempt.batch;
  if (batch.size() == 1) {
    const std::optional<SkipReason> reason = skip_reason(refusal);
    if (reason) observer_.skip(batch[0].key, *reason);
    return reason ? Status() : refusal;
  }
  if (etcd_errors::kTooManyOperations.matches(refusal)) {
    keys_max_ = std::min(keys_max_, batch.size() / 2);
  } else if (exceeds_request_limits(refusal)) {
    size_t bytes = 0;
    for (const KeyRevert& revert : batch) bytes += request_bytes(revert);
    bytes_max_ = std::min(bytes_max_, bytes / 2);
  }
  const auto middle = batch.begin() + std::ssize(batch) / 2;
  pending.push_back({Batch(std::make_move_iterator(middle), std::make_move_iterator(batch.end())), true});
  batch.erase(middle, batch.end());
  pending.push_back({std::move(batch), true});
  return {};
}

void GuardedWriter::count_applied(const Batch& batch) {
  for (const KeyRevert& revert : batch) ++(revert.value ? observer_.counts.restored : observer_.counts.removed);
}

}  // namespace client
