#include "modes/ctl/commands/contender.h"

#include "base/bytes.h"
#include "base/log.h"
#include "client/key_requests.h"
#include "net/run_until.h"
#include "net/timeout.h"
#include "wire/etcd_errors.h"

namespace ctl {

using base::Code;
using base::Status;
using client::queue_request;
using client::Retry;
using client::select_by_age;
using etcdserverpb::RangeRequest;

namespace {

constexpr std::string_view kTxn = "/etcdserverpb.KV/Txn", kRange = "/etcdserverpb.KV/Range";

constexpr int64_t kReliedTtlSecondsMax = 4'000'000'000;  // above a third of etcd's maximum; deadlines cannot overflow
constexpr base::Duration kKillMarginMax = std::chrono::seconds(1);
constexpr base::Duration kPredecessorCheckInterval = std::chrono::seconds(30);
constexpr base::Duration kSilenceReportDelay = std::chrono::seconds(5);  // after the channel has reported failures to connect

Status interrupted() { return Status(Code::kCancelled, "context canceled"); }

// The outcome of watching one key.
struct DeletionWatch {
  bool done = false;
  std::string error;
};

asio::awaitable<void> record_deletion(std::shared_ptr<DeletionWatch> deletion, std::optional<client::WatchUpdate> update) {
  if (update && !update->error.empty() && update->response.compact_revision() == 0) deletion->error = update->error;
  if (!update || !update->response.events().empty()) deletion->done = true;
  co_return;
}

}  // namespace

Status Contender::call(std::string_view method, const google::protobuf::MessageLite& request, Retry retry,
                       google::protobuf::MessageLite& response) {
  // No request waits for the holder, so a late response means an outage.
  const net::Timeout silence(connection_.loop, connection_.clock.now() + kSilenceReportDelay, [&config = setup_.config] {
    if (!config.on_waiting) return;
    for (const std::string& endpoint : config.endpoints) config.on_waiting(endpoint, Status());
  });
  return call_interruptible(connection_.loop, *connection_.client, interrupts_, method, request, retry, response);
}

Status Contender::acquire(const std::string& name, const std::string& value, int64_t ttl_seconds) {
  Status status = enqueue(name, value, ttl_seconds);
  if (status.ok() && !is_first_) status = wait_until_first();
  if (status.ok()) {
    // The lease may have expired meanwhile, which deletes the key.
    RangeRequest request;
    request.set_key(key_);
    status = call(kRange, request, Retry::kRead, pair_);
    const bool is_ours = pair_.kvs_size() == 1 && pair_.kvs(0).create_revision() == create_revision_;
    if (status.ok() && !is_ours) status = Status(Code::kUnknown, kind_ + ": session is expired");
    if (!is_first_) revision_ = pair_.header().revision();
  }
  if (status.ok()) status = wait_for_fresh_lease();
  if (!status.ok()) abandon();
  return status;
}

// After an outage the key may be ours although no renewal has succeeded for long.
Status Contender::wait_for_fresh_lease() {
  const base::Instant fresh_until = connection_.clock.now() + ttl_ / 2;
  net::run_until(connection_.loop, [&] { return lease_ends() > fresh_until || interrupts_.interrupted() || lost(); });
  if (interrupts_.interrupted()) return interrupted();
  return lost() ? Status(Code::kUnknown, kind_ + ": session is expired") : Status();
}

// The command must be gone before its lease can end. With a TTL of 10 s:
//
//   0 ............ 3.3 ............ 8 ....... 9.5 ....... 10
//   renewal sent   next one due     SIGTERM   SIGKILL     the lease can end
//
// A slow link shortens the time to the next renewal and the grace period, but never the margin after SIGKILL.
cli::GuardedChild::Deadlines Contender::command_deadlines() const {
  const base::Instant kill_at = lease_ends() - std::min(ttl_ / 20, kKillMarginMax);
  return {kill_at - std::min(client::usable_ttl(ttl_, round_trip()) / 20 * 3, kGraceMax), kill_at};
}

bool Contender::hold_until_interrupted() {
  const auto is_over = [this] { return interrupts_.interrupted() || lost(); };
  while (!is_over() && connection_.clock.now() < lease_ends()) net::run_until(connection_.loop, is_over, lease_ends());
  return interrupts_.interrupted();
}

Status Contender::enqueue(const std::string& name, const std::string& value, int64_t ttl_seconds) {
  if (ttl_seconds <= 0) {
    base::log::write_named("etcd-client", base::log::Level::kWarn, "WithTTL(): TTL should be > 0, preserving current TTL",
                           {{"current-session-ttl", kTtlSecondsDefault}});
  }
  etcdserverpb::LeaseGrantRequest grant;
  grant.set_ttl(ttl_seconds > 0 ? ttl_seconds : kTtlSecondsDefault);
  etcdserverpb::LeaseGrantResponse granted;
  granted_at_ = connection_.clock.now();
  if (Status status = call("/etcdserverpb.Lease/LeaseGrant", grant, Retry::kRead, granted); !status.ok()) return status;
  lease_ = granted.id();
  ttl_ = std::chrono::seconds(std::min(granted.ttl(), kReliedTtlSecondsMax));
  keeper_ = std::make_unique<client::LeaseKeeper>(*connection_.client, connection_.loop, connection_.clock, lease_);
  keeper_->start(std::nullopt, [](const etcdserverpb::LeaseKeepAliveResponse&) { return true; });

  prefix_ = name + "/";
  key_ = prefix_ + base::hex(static_cast<uint64_t>(lease_));
  const etcdserverpb::TxnRequest request = queue_request(prefix_, key_, value, lease_);
  etcdserverpb::TxnResponse response;
  // Safe to retry: the lease is new, so an existing key can only come from an earlier attempt of ours.
  if (Status status = call(kTxn, request, Retry::kRead, response); !status.ok()) return status;
  if (response.responses_size() != 2) return Status(Code::kInternal, "invalid response to a transaction");
  revision_ = create_revision_ = response.header().revision();
  if (!response.succeeded()) {
    const etcdserverpb::RangeResponse& found = response.responses(0).response_range();
    if (found.kvs_size() == 0) return Status(Code::kInternal, "invalid response to a transaction");
    create_revision_ = found.kvs(0).create_revision();
  }
  const etcdserverpb::RangeResponse& owner = response.responses(1).response_range();
  is_first_ = owner.kvs_size() == 0 || owner.kvs(0).create_revision() == create_revision_;
  return Status();
}

// Each contender waits only for its direct predecessor, so a release wakes one waiter.
Status Contender::wait_until_first() {
  for (;;) {
    RangeRequest request;
    select_by_age(prefix_, RangeRequest::DESCEND, request);
    request.set_max_create_revision(create_revision_ - 1);
    etcdserverpb::RangeResponse response;
    Status status = call(kRange, request, Retry::kRead, response);
    if (!status.ok() || response.kvs_size() == 0) return status;
    status = wait_for_deletion(response.kvs(0), response.header().revision());
    if (!status.ok()) return status;
  }
}

// Also returns when the watch ends, as it does after a compaction. The caller then reads the queue again.
Status Contender::wait_for_deletion(const mvccpb::KeyValue& pair, int64_t revision) {
  etcdserverpb::WatchCreateRequest request;
  request.set_key(pair.key());
  request.set_start_revision(revision + 1);
  request.add_filters(etcdserverpb::WatchCreateRequest::NOPUT);
  const auto deletion = std::make_shared<DeletionWatch>();
  watcher_.watch(
      request, [deletion](std::optional<client::WatchUpdate> update) { return record_deletion(deletion, std::move(update)); });
  const std::function<bool()> is_over = [&] { return deletion->done || interrupts_.interrupted() || lost(); };
  // After a restore to a lower revision the watch misses the deletion, and this contender would block the queue for ever.
  RangeRequest recheck;
  recheck.set_key(pair.key());
  recheck.set_keys_only(true);
  for (;;) {
    net::run_until(connection_.loop, is_over, connection_.clock.now() + kPredecessorCheckInterval);
    if (is_over()) break;
    etcdserverpb::RangeResponse found;
    const Status read = call_patiently(connection_.loop, *connection_.client, is_over, kRange, recheck, Retry::kRead, found);
    if (read.ok() && (found.kvs_size() == 0 || found.kvs(0).create_revision() != pair.create_revision())) break;
  }
  if (interrupts_.interrupted()) return interrupted();
  if (lost()) return Status(Code::kUnknown, kind_ + ": session is expired");
  return deletion->error.empty() ? Status() : Status(Code::kUnknown, deletion->error);
}

void Contender::watch_own_key() {
  etcdserverpb::WatchCreateRequest request;
  request.set_key(key_);
  request.set_start_revision(pair_.header().revision() + 1);
  request.add_filters(etcdserverpb::WatchCreateRequest::NOPUT);
  watcher_.watch(request, [this](std::optional<client::WatchUpdate> update) { return on_own_key(std::move(update)); });
}

// If the watch ends first, the lease's renewals and has_held_until_now() remain.
asio::awaitable<void> Contender::on_own_key(std::optional<client::WatchUpdate> update) {
  if (update && !update->response.events().empty()) key_deleted_ = true;
  co_return;
}

std::function<bool()> Contender::until_next_interrupt() const {
  return [this, before = interrupts_.count()] { return interrupts_.count() > before; };
}

base::Result<bool> Contender::has_held_until_now() {
  const base::Instant asked_at = connection_.clock.now(), safe_until = lease_ends();
  RangeRequest request;
  request.set_key(key_);
  etcdserverpb::RangeResponse response;
  const Status status =
      call_patiently(connection_.loop, *connection_.client, until_next_interrupt(), kRange, request, Retry::kRead, response);
  if (!status.ok()) return status;
  if (response.kvs_size() == 1 && response.kvs(0).create_revision() == create_revision_) return true;
  return asked_at < safe_until && connection_.clock.now() >= safe_until;  // The lease expired while we waited for the answer.
}

Status Contender::release() { return revoke(until_next_interrupt()); }

void Contender::abandon() {
  bool is_late = false;
  const net::Timeout timeout(connection_.loop, connection_.clock.now() + setup_.command_timeout,
                             [&is_late] { is_late = true; });
  (void)revoke([&is_late] { return is_late; });
}

Status Contender::revoke(const std::function<bool()>& gives_up) {
  if (keeper_ != nullptr) keeper_->stop();
  if (lease_ == 0) return Status();
  etcdserverpb::LeaseRevokeRequest request;
  request.set_id(std::exchange(lease_, 0));
  etcdserverpb::LeaseRevokeResponse response;
  const Status status = call_patiently(connection_.loop, *connection_.client, gives_up, "/etcdserverpb.Lease/LeaseRevoke",
                                       request, Retry::kRead, response);
  return wire::etcd_errors::kLeaseNotFound.matches(status) ? Status() : status;
}

}  // namespace ctl
