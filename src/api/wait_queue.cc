#include "api/wait_queue.h"

#include "api/consensus_wait.h"
#include "api/stale_refusal.h"
#include "base/bytes.h"
#include "member/errors.h"
#include "member/leases.h"
#include "member/watch/watchers.h"
#include "mvcc/index/creation_order.h"
#include "rpc.pb.h"

namespace api {
namespace {

using base::Code;
using base::LeaseId;
using base::Status;
using wire::Op;

constexpr base::Duration kRenewInterval = std::chrono::seconds(WaitQueueEntry::kImplicitLeaseSeconds) / 3;
// The pause between attempts to remove a key from the queue, and their number. Without a leader each attempt takes seconds.
constexpr base::Duration kLeaveRetryDelay = std::chrono::milliseconds(500);
constexpr int kLeaveAttemptsMax = 10;

// The entry may still have been applied, or be applied later.
bool is_in_doubt(const Status& status) {
  return status.code() == Code::kUnavailable || status.code() == Code::kDeadlineExceeded;
}

// A request that must succeed although no client waits for it. It is retried while there is no leader.
class RetriedProposal final : public member::Waiter {
 public:
  RetriedProposal(const Components& parts, auth::Identity who, Op op, std::string body, int attempts)
      : parts_(parts), who_(std::move(who)), op_(op), body_(std::move(body)), attempts_left_(attempts) {}

  static void propose(const Components& parts, auth::Identity who, Op op, std::string body, int attempts) {
    auto waiter = std::make_unique<RetriedProposal>(parts, who, op, body, attempts);
    parts.consensus.propose(who, op, body, std::move(waiter));
  }

  void done(member::Outcome outcome) override {
    const bool is_retryable = is_in_doubt(outcome.status) || outcome.status.code() == Code::kResourceExhausted;
    if (!is_retryable || attempts_left_ <= 1 || parts_.consensus.stopping()) return;
    parts_.environment.loop.after(kLeaveRetryDelay,
                                  [&parts = parts_, who = who_, op = op_, body = body_, left = attempts_left_ - 1] {
                                    if (!parts.consensus.stopping()) propose(parts, who, op, body, left);
                                  });
  }

 private:
  const Components& parts_;
  const auth::Identity who_;
  const Op op_;
  const std::string body_;
  const int attempts_left_;
};

}  // namespace

void compare_created(const std::string& key, etcdserverpb::Compare::CompareResult result, int64_t created,
                     etcdserverpb::TxnRequest& txn) {
  etcdserverpb::Compare& compare = *txn.add_compare();
  compare.set_key(key);
  compare.set_target(etcdserverpb::Compare::CREATE);
  compare.set_result(result);
  compare.set_create_revision(created);
}

asio::awaitable<Status> close_status(rpc::ServerStream& stream) {
  const base::Result<std::optional<std::string>> end = co_await stream.read();
  if (!end.ok()) co_return end.status();
  co_return Status(Code::kCancelled, "context canceled");
}

std::string queue_prefix(std::string_view name) { return std::string(name) + '/'; }
std::string queue_range_end(std::string_view name) { return std::string(name) + static_cast<char>('/' + 1); }

WaitQueueEntry::WaitQueueEntry(const Components& parts, const member::Caller& caller, std::shared_ptr<rpc::ServerStream> stream,
                               std::string_view name, const char* kind, asio::any_io_executor executor)
    : parts_(parts),
      caller_(caller),
      stream_(std::move(stream)),
      prefix_(queue_prefix(name)),
      end_(queue_range_end(name)),
      kind_(kind),
      executor_(std::move(executor)),
      wake_(std::make_shared<net::Wake>(executor_)),
      on_change_(parts.access.on_change([wake = wake_] {
        wake->notify();
        return size_t{1};
      })) {
  stream_->on_closed([wake = wake_] { wake->notify(); });
}

Status WaitQueueEntry::check_read_permission() {
  return parts_.access.check_keys(caller_, auth::Right::kRead, {prefix_, end_});
}

bool WaitQueueEntry::holds_key() const {
  const mvcc::KeyRecord* record = parts_.store.index().find(key_);
  return record != nullptr && record->live() && record->created == created_;
}

Status WaitQueueEntry::session_expired() const { return Status(Code::kUnknown, std::string(kind_) + ": session is expired"); }

// --- entering ---

asio::awaitable<Status> WaitQueueEntry::enter(int64_t lease, std::string value) {
  Status status = co_await try_enter(lease, value);
  if (!is_auth_refusal(status)) co_return status;
  leave();
  granted_lease_ = false;
  status = co_await catch_up(parts_.consensus);
  if (status.ok()) status = co_await try_enter(lease, std::move(value));
  co_return status;
}

asio::awaitable<Status> WaitQueueEntry::try_enter(int64_t lease, std::string value) {
  const int64_t id = lease != 0 ? lease : parts_.consensus.new_lease_id().value();
  key_ = prefix_ + base::signed_hex(id);
  Status allowed = check_read_permission();
  if (allowed.ok()) allowed = parts_.access.check_keys(caller_, auth::Right::kWrite, {key_, {}});
  if (!allowed.ok()) co_return allowed;
  lease_ = id;

  // The lease and the key are proposed together, so both take the time of one write.
  std::optional<Proposal> grant;
  if (lease == 0) {
    etcdserverpb::LeaseGrantRequest request;
    request.set_id(lease_);
    request.set_ttl(kImplicitLeaseSeconds);
    grant.emplace(parts_.consensus, caller_, Op::kLeaseGrant, request.SerializeAsString(), stream_, executor_);
    granted_lease_ = true;
  }
  etcdserverpb::TxnRequest request;
  compare_created(key_, etcdserverpb::Compare::EQUAL, 0, request);
  etcdserverpb::PutRequest& put = *request.add_success()->mutable_request_put();
  put.set_key(key_);
  put.set_value(value);
  put.set_lease(lease_);
  request.add_failure()->mutable_request_range()->set_key(key_);
  const std::string body = request.SerializeAsString();
  const int64_t revision_before = parts_.store.current_revision();
  Proposal entry(parts_.consensus, caller_, Op::kTxn, body, stream_, executor_);
  if (grant) {
    const member::Outcome granted = co_await grant->outcome();
    if (!granted.status.ok()) co_return granted.status;
  }
  member::Outcome entered = co_await entry.outcome();
  if (grant && entered.status.code() == Code::kNotFound) {
    // The two proposals reached a new leader in the wrong order.
    Proposal retry(parts_.consensus, caller_, Op::kTxn, body, stream_, executor_);
    entered = co_await retry.outcome();
  }
  if (!entered.status.ok()) {
    if (is_in_doubt(entered.status)) in_doubt_since_ = revision_before;
    co_return entered.status;
  }

  etcdserverpb::TxnResponse response;
  if (!response.ParseFromString(entered.fields) || response.responses_size() != 1) {
    co_return Status(Code::kInternal, "etcdserver: the lock or election transaction returned no response");
  }
  revision_ = entered.revision;
  created_ = entered.revision;
  created_key_ = response.succeeded();
  if (created_key_) {
    value_ = std::move(value);
  } else {
    const mvccpb::KeyValue& pair = response.responses(0).response_range().kvs(0);
    created_ = pair.create_revision();
    value_ = pair.value();
  }
  co_return Status();
}

// --- waiting ---

asio::awaitable<Status> WaitQueueEntry::wait_until_first() {
  const auto notify = [wake = wake_] { wake->notify(); };
  member::KeyWatch watch(parts_.watchers, notify);
  mvcc::WatchRequest deletion;
  deletion.no_put = true;
  mvcc::QueuePosition position(prefix_, created_);
  for (;;) {
    if (stream_->closed()) co_return co_await close_status(*stream_);
    if (Status allowed = check_read_permission(); !allowed.ok()) co_return allowed;
    if (!holds_key()) co_return session_expired();
    const mvcc::KeyRecord* blocker = position.step(parts_.store.index());
    if (position.at_front()) break;
    if (blocker == nullptr) {
      co_await asio::post(executor_, asio::use_awaitable);
      continue;
    }
    if (!waited_) {  // A caller whose key is deleted learns it at once, not when it reaches the front.
      deletion.range = {key_, {}};
      if (const base::Result<int64_t> own_watch = watch.add(deletion); !own_watch.ok()) co_return own_watch.status();
      waited_ = true;
    }
    deletion.range = {blocker->key(), {}};
    const base::Result<int64_t> id = watch.add(deletion);
    if (!id.ok()) co_return id.status();
    base::Loop& loop = parts_.environment.loop;
    const base::TimerId renewal = granted_lease_ ? loop.after(kRenewInterval, notify) : base::kNoTimer;
    co_await wake_->wait();
    loop.cancel(renewal);
    while (watch.take()) continue;
    watch.remove(*id);
    if (granted_lease_) parts_.leases.renew(LeaseId(lease_), [](const base::Result<int64_t>&) {});
  }
  if (created_key_ && !waited_) co_return Status();
  // This member may lag: the key may already be deleted on the others.
  Status read = co_await read_barrier(parts_.consensus);
  if (!read.ok()) co_return read;
  if (stream_->closed()) co_return co_await close_status(*stream_);
  if (!holds_key()) co_return session_expired();
  revision_ = parts_.store.current_revision();
  co_return Status();
}

// A key that was already at the front when this call found it is held by an earlier call, and stays.
void WaitQueueEntry::leave() {
  if (granted_lease_) {
    etcdserverpb::LeaseRevokeRequest request;
    request.set_id(lease_);
    // The caller never received it, so it is revoked regardless of the caller's current permissions.
    auth::Identity who = parts_.access.own_identity();
    who.author_kind = caller_.who.user.empty() ? caller_.who.author_kind : wire::AuthorKind::kUser;
    who.author = caller_.who.user.empty() ? caller_.who.author : caller_.who.user;
    return RetriedProposal::propose(parts_, std::move(who), Op::kLeaseRevoke, request.SerializeAsString(), kLeaveAttemptsMax);
  }
  etcdserverpb::TxnRequest request;
  if (in_doubt_since_) {
    compare_created(key_, etcdserverpb::Compare::GREATER, *in_doubt_since_, request);
  } else if (created_key_ || waited_) {
    compare_created(key_, etcdserverpb::Compare::EQUAL, created_, request);
  } else {
    return;
  }
  request.add_success()->mutable_request_delete_range()->set_key(key_);
  RetriedProposal::propose(parts_, caller_.who, Op::kTxn, request.SerializeAsString(), kLeaveAttemptsMax);
}

}  // namespace api
