// etcdserverpb.Lease: LeaseGrant, LeaseRevoke, LeaseKeepAlive, LeaseTimeToLive, LeaseLeases. Grants and revokes go through the
// log; the other calls are answered by the leader. Source: feature map 3.8; etcd v3rpc/lease.go.
#include <algorithm>
#include <list>
#include <set>

#include "api/long_read.h"
#include "api/proto_call.h"
#include "api/range_source.h"
#include "api/request_spans.h"
#include "api/services.h"
#include "api/stale_refusal.h"
#include "base/log.h"
#include "base/varint.h"
#include "member/errors.h"
#include "member/leases.h"
#include "member/metrics.h"
#include "member/observe/traffic.h"
#include "net/wake.h"

namespace api {
namespace {

using base::Code;
using base::LeaseId;
using base::Result;
using base::Status;

// A longer list of leases or keys is encoded off the core loop.
constexpr size_t kInlineListSizeMax = 2000;
// A list of keys that takes more memory waits for a slot before it is collected.
constexpr size_t kUnreservedListBytesMax = 64 << 10;

constexpr auth::KeyRange kAllKeys{{"\0", 1}, {"\0", 1}};

// Records the client in the lease, for `etcd ctl lease list`.
void note_lease_use(const Components& parts, const rpc::CallContext& context, const std::string& user, LeaseId id,
                    bool is_renewal) {
  member::Traffic* const traffic = parts.environment.traffic;
  if (traffic == nullptr) return;
  if (is_renewal) traffic->count_renewal(context, user);
  parts.leases.note_use(id, {traffic->clients().holder_of(context, user), parts.environment.loop.clock().now(), is_renewal});
}

class LeaseWaiter final : public CallWaiter {
 public:
  // `granted`: the lease that the call of `user` grants, if it does.
  LeaseWaiter(const Components& parts, rpc::UnaryCall call, LeaseId granted = LeaseId(), std::string user = {})
      : CallWaiter(std::move(call)), parts_(parts), granted_(granted), user_(std::move(user)) {}
  void done(member::Outcome outcome) override {
    if (!outcome.status.ok()) return call_.finish(std::move(outcome.status));
    if (granted_ != LeaseId()) note_lease_use(parts_, call_.context(), user_, granted_, /*is_renewal=*/false);
    call_.finish(with_header(parts_.consensus.header(outcome.revision), outcome.fields));
  }

 private:
  const Components& parts_;
  const LeaseId granted_;
  const std::string user_;
};

void grant(const Components& parts, member::Caller caller, rpc::UnaryCall call) {
  etcdserverpb::LeaseGrantRequest request;
  if (!read_request(call, &request)) return;
  std::string body(call.request());
  if (request.id() == 0) {
    // The id is chosen before proposing, so that all members grant the same one. The last occurrence of a field wins.
    etcdserverpb::LeaseGrantRequest chosen;
    chosen.set_id(parts.consensus.new_lease_id().value());
    body += chosen.SerializeAsString();
    request.set_id(chosen.id());
  }
  propose_for(parts.consensus, caller, wire::Op::kLeaseGrant, body,
              std::make_unique<LeaseWaiter>(parts, std::move(call), LeaseId(request.id()), caller.who.user));
}

void revoke(const Components& parts, member::Caller caller, rpc::UnaryCall call) {
  etcdserverpb::LeaseRevokeRequest request;
  if (!read_request(call, &request)) return;
  const std::string body(call.request());
  propose_for(parts.consensus, caller, wire::Op::kLeaseRevoke, body, std::make_unique<LeaseWaiter>(parts, std::move(call)));
}

Status check_keys_readable(const Components& parts, member::Caller& caller, const std::vector<std::string>& keys) {
  if (parts.access.check_keys(caller, auth::Right::kRead, kAllKeys).ok()) return {};
  for (const std::string& key : keys) {
    if (Status allowed = parts.access.check_keys(caller, auth::Right::kRead, {key, {}}); !allowed.ok()) return allowed;
  }
  return {};
}

// Long lists are built whole, so only a few are built at a time.
void wait_for_list_slot(const Components& parts, const member::Caller& caller, rpc::UnaryCall call,
                        void (*answer)(const Components&, member::Caller, rpc::UnaryCall, ReadPermit)) {
  const auto waiting = std::make_shared<rpc::UnaryCall>(std::move(call));
  const auto still_needed = [&parts, waiting] { return !parts.consensus.stopping() && !waiting->cancelled(); };
  admit_read(parts.read_slots, client_of(caller), mvcc::SortSize::kLargeInput, still_needed,
             [&parts, caller, waiting, answer](ReadPermit granted) {
               if (!granted) return waiting->finish(read_aborted_error(parts.consensus));
               answer(parts, caller, std::move(*waiting), std::move(granted));
             });
}

bool has_long_key_list(const lease::Lessor& lessor, LeaseId id) {
  size_t bytes = 0;
  lessor.for_each_key(id, [&bytes](std::string_view key) {
    bytes += sizeof(std::string) + key.size();
    return bytes <= kUnreservedListBytesMax;
  });
  return bytes > kUnreservedListBytesMax;
}

void answer_with_keys(const Components& parts, const std::shared_ptr<rpc::UnaryCall>& call,
                      const etcdserverpb::LeaseTimeToLiveResponse& head, std::vector<std::string> keys, ReadPermit permit) {
  struct Job {
    etcdserverpb::LeaseTimeToLiveResponse response;
    std::vector<std::string> keys;
    std::string encoded;
    ReadPermit permit;
    void encode() {
      for (std::string& key : keys) response.add_keys(std::move(key));
      encoded = response.SerializeAsString();
    }
  };
  auto job = std::make_shared<Job>(Job{head, std::move(keys), {}, std::move(permit)});
  const auto finish = [call, job] {
    job->permit = {};  // here, because the helper thread may be the last to hold the job
    call->finish(std::move(job->encoded));
  };
  if (job->keys.size() > kInlineListSizeMax) return parts.environment.helper.submit([job] { job->encode(); }, finish);
  job->encode();
  finish();
}

// If `permit` is empty, a long list waits for one first.
void answer_time_to_live(const Components& parts, member::Caller caller, rpc::UnaryCall call, ReadPermit permit) {
  etcdserverpb::LeaseTimeToLiveRequest request;
  if (!read_request(call, &request)) return;
  if (request.keys() && !permit && has_long_key_list(parts.leases.lessor(), LeaseId(request.id()))) {
    return wait_for_list_slot(parts, caller, std::move(call), answer_time_to_live);
  }
  auto shared = std::make_shared<rpc::UnaryCall>(std::move(call));
  parts.leases.find(LeaseId(request.id()), request.keys(),
                    [&parts, caller, shared, permit, id = request.id()](Result<member::Leases::Found> found) mutable {
                      if (!found.ok() && found.status().code() != Code::kNotFound) return shared->finish(found.status());
                      // Check the keys that are about to be returned, also if the leader supplied the list.
                      if (found.ok()) {
                        if (Status readable = check_keys_readable(parts, caller, found->keys); !readable.ok())
                          return shared->finish(readable);
                      }
                      etcdserverpb::LeaseTimeToLiveResponse response;
                      fill_header(parts.consensus, parts.store.current_revision(), response.mutable_header());
                      response.set_id(id);
                      response.set_ttl(found.ok() ? found->remaining_s : -1);
                      if (!found.ok()) return shared->finish(response.SerializeAsString());
                      response.set_grantedttl(found->granted_ttl_s);
                      answer_with_keys(parts, shared, response, std::move(found->keys), std::move(permit));
                    });
}

void time_to_live(const Components& parts, member::Caller caller, rpc::UnaryCall call) {
  answer_time_to_live(parts, std::move(caller), std::move(call), {});
}

// Encodes a LeaseLeasesResponse.
std::string encode_list(const wire::ResponseHeader& header, const std::vector<lease::Info>& leases) {
  etcdserverpb::LeaseLeasesResponse response;
  for (const lease::Info& info : leases) response.add_leases()->set_id(info.id.value());
  return with_header(header, response.SerializeAsString());
}

// If `permit` is empty, a long list waits for one first.
void answer_lease_list(const Components& parts, member::Caller caller, rpc::UnaryCall call, ReadPermit permit) {
  const lease::Lessor& lessor = parts.leases.lessor();
  const base::Instant now = parts.environment.loop.clock().now();
  if (parts.access.enabled()) {
    for (const lease::Info& info : lessor.unsorted(now)) {
      const Status allowed = parts.access.check_lease(caller, auth::Right::kRead, info.id);
      if (!allowed.ok()) return call.finish(allowed);
    }
  }
  if (lessor.size() <= kInlineListSizeMax)
    return call.finish(encode_list(parts.consensus.header(parts.store.current_revision()), lessor.list(now)));
  struct Job {
    rpc::UnaryCall call;
    wire::ResponseHeader header;
    std::vector<lease::Info> leases;
    std::string encoded;
    ReadPermit permit;
  };
  if (!permit) return wait_for_list_slot(parts, caller, std::move(call), answer_lease_list);
  auto job = std::make_shared<Job>(Job{
      std::move(call), parts.consensus.header(parts.store.current_revision()), lessor.unsorted(now), {}, std::move(permit)});
  parts.environment.helper.submit(
      [job] {
        lease::sort_by_end(job->leases);
        job->encoded = encode_list(job->header, job->leases);
      },
      [job] {
        job->permit = {};  // here, because the helper thread may be the last to hold the job
        job->call.finish(std::move(job->encoded));
      });
}

void list(const Components& parts, member::Caller caller, rpc::UnaryCall call) {
  etcdserverpb::LeaseLeasesRequest request;
  if (!read_request(call, &request)) return;
  answer_lease_list(parts, std::move(caller), std::move(call), {});
}

// --- LeaseKeepAlive ---------------------------------------------------------------------------------------------------------

Status report_receive_failure(const Components& parts, const Status& status) {
  base::log::warn("failed to receive lease keepalive request from gRPC stream", {{"error", status}});
  parts.environment.metrics.stream_failures.with({"receive", "lease-keepalive"}).add();
  return status;
}

std::string encode_renewal(const wire::ResponseHeader& header, int64_t id, int64_t ttl) {
  std::string out;
  wire::append_range_head(header, out);
  const auto number = [&out](char tag, uint64_t value) {
    if (value == 0) return;
    out += tag;
    base::append_varint(out, value);
  };
  number(2 << 3, static_cast<uint64_t>(id));
  number(3 << 3, static_cast<uint64_t>(ttl));
  return out;
}

// The renewals of one stream that wait, usually for the leader. They run concurrently and are answered in the order of their
// requests, so a stream with many leases needs one round trip for all of them.
class RenewalPipeline : public std::enable_shared_from_this<RenewalPipeline> {
 public:
  static constexpr size_t kInFlightMax = 64;

  RenewalPipeline(std::shared_ptr<rpc::ServerStream> stream, const asio::any_io_executor& executor)
      : stream_(std::move(stream)), changed_(executor) {}

  void start() {
    const auto notify = [weak = weak_from_this()] {
      if (const std::shared_ptr<RenewalPipeline> self = weak.lock()) self->changed_.notify();
    };
    stream_->on_closed(notify);
    stream_->on_drained(notify);
  }

  // `user`: see Leases::renew().
  void renew(const Components& parts, LeaseId id, std::optional<std::string> user) {
    // Take the revision first: a client must not see a keepalive succeed at a revision that already revoked its lease.
    Renewal& renewal = renewals_.emplace_back(id, parts.consensus.header(parts.store.current_revision()),
                                              trace_renewal(stream_->context(), id.value()));
    if (std::optional<Result<int64_t>> ttl = parts.leases.renew_now(id)) return finish(renewal, std::move(*ttl));
    const auto done = [weak = weak_from_this(), &renewal](Result<int64_t> ttl) {
      if (const std::shared_ptr<RenewalPipeline> self = weak.lock()) self->finish(renewal, std::move(ttl));
    };
    parts.leases.renew(id, done, std::move(user));
  }

  bool is_full() const { return renewals_.size() >= kInFlightMax || stream_->queued_bytes() > rpc::kStreamQueuedBytesMax; }
  asio::awaitable<void> wait_for_room() {
    while (is_full() && !stream_->closed()) co_await changed_.wait();
  }
  asio::awaitable<void> wait_until_answered() {
    while (!renewals_.empty() && !stream_->closed()) co_await changed_.wait();
  }
  // The error of the first renewal that failed, which has ended the stream.
  const Status& failure() const { return failure_; }

 private:
  struct Renewal {
    Renewal(LeaseId lease, const wire::ResponseHeader& head, std::optional<rpc::TraceSpan> traced)
        : id(lease), header(head), span(std::move(traced)) {}
    LeaseId id;
    wire::ResponseHeader header;
    std::optional<rpc::TraceSpan> span;
    std::optional<Result<int64_t>> ttl;
  };

  void finish(Renewal& renewal, Result<int64_t> ttl) {
    renewal.span.reset();
    renewal.ttl = std::move(ttl);
    for (; !renewals_.empty() && renewals_.front().ttl && !stream_->closed(); renewals_.pop_front()) {
      const Renewal& first = renewals_.front();
      const Result<int64_t>& result = *first.ttl;
      if (result.ok() || result.status().code() == Code::kNotFound) {
        (void)stream_->try_write(encode_renewal(first.header, first.id.value(), result.ok() ? *result : 0), nullptr);
      } else {
        failure_ = result.status();
        stream_->end(Status(Code::kAborted, "a renewal has failed"));  // The earlier responses are still sent.
      }
    }
    changed_.notify();
  }

  const std::shared_ptr<rpc::ServerStream> stream_;
  std::list<Renewal> renewals_;  // a renewal stays in place until it has its result
  net::Wake changed_;
  Status failure_;
};

// Ends the stream as soon as its caller loses the permission to renew one of its leases, without waiting for the next renewal.
// Leases beyond the first kLeasesMax are checked only at their next renewal.
class RenewalGuard {
 public:
  static constexpr size_t kLeasesMax = 1000;

  RenewalGuard(member::Access& access, const member::Caller& caller, const std::shared_ptr<rpc::ServerStream>& stream)
      : on_change_(access.on_change([&access, leases = leases_, caller = member::Caller(caller),
                                     weak = std::weak_ptr<rpc::ServerStream>(stream)]() mutable -> size_t {
          const std::shared_ptr<rpc::ServerStream> open = weak.lock();
          if (open == nullptr) return 0;
          for (const LeaseId lease : *leases) {
            Status allowed = access.check_lease(caller, auth::Right::kWrite, lease);
            if (allowed.ok()) continue;
            open->end(std::move(allowed));
            break;
          }
          return leases->size();
        })) {}

  void renewed(LeaseId lease) {
    if (leases_->size() < kLeasesMax) leases_->insert(lease);
  }

 private:
  const std::shared_ptr<std::set<LeaseId>> leases_ = std::make_shared<std::set<LeaseId>>();
  const member::Access::Subscription on_change_;
};

// Starts the stream's renewals until it has no more requests, or one is refused.
asio::awaitable<Status> start_renewals(const Components& parts, member::Caller& caller, rpc::ServerStream& stream,
                                       RenewalPipeline& pipeline, RenewalGuard& guard) {
  for (;;) {
    if (pipeline.is_full()) co_await pipeline.wait_for_room();
    Result<std::optional<std::string>> message = co_await stream.read();
    if (!pipeline.failure().ok()) co_return pipeline.failure();
    if (!message.ok()) {
      if (message.status().code() == Code::kCancelled || message.status().code() == Code::kDeadlineExceeded) {
        co_return message.status();
      }
      co_return report_receive_failure(parts, message.status());
    }
    if (!message->has_value()) co_return Status();
    etcdserverpb::LeaseKeepAliveRequest request;
    if (!request.ParseFromString(**message)) co_return report_receive_failure(parts, member::errors::unmarshal());
    const LeaseId id(request.id());
    std::optional<std::string> user;
    if (member::Access& access = parts.access; access.enabled()) {
      Status allowed = access.check_token(caller);
      if (!allowed.ok()) co_return allowed;
      const auto check = [&access, &caller, id] { return access.check_lease(caller, auth::Right::kWrite, id); };
      if (!check().ok()) allowed = co_await confirm(parts.consensus, check);
      if (!allowed.ok()) co_return allowed;
      guard.renewed(id);
      user = caller.who.user;
    }
    note_lease_use(parts, stream.context(), caller.who.user, id, /*is_renewal=*/true);
    pipeline.renew(parts, id, std::move(user));
  }
}

asio::awaitable<Status> keep_alive(const Components& parts, member::Caller caller, std::shared_ptr<rpc::ServerStream> stream) {
  const asio::any_io_executor executor = co_await asio::this_coro::executor;
  const auto pipeline = std::make_shared<RenewalPipeline>(stream, executor);
  pipeline->start();
  RenewalGuard guard(parts.access, caller, stream);
  Status ended = co_await start_renewals(parts, caller, *stream, *pipeline, guard);
  co_await pipeline->wait_until_answered();
  if (!pipeline->failure().ok()) co_return pipeline->failure();
  if (!ended.ok() || !stream->closed()) co_return ended;
  // The stream was ended while its last renewals were in flight. A read reports why.
  const Result<std::optional<std::string>> last = co_await stream->read();
  co_return last.status();
}

}  // namespace

void add_lease_service(Service<Components> service) {
  service.unary("/etcdserverpb.Lease/LeaseGrant", Needs::kLogin, grant);
  service.unary("/etcdserverpb.Lease/LeaseRevoke", Needs::kLogin, revoke);
  service.unary("/etcdserverpb.Lease/LeaseTimeToLive", Needs::kLogin, time_to_live);
  service.unary("/etcdserverpb.Lease/LeaseLeases", Needs::kLogin, list);
  service.stream("/etcdserverpb.Lease/LeaseKeepAlive", Needs::kLogin, keep_alive);
}

}  // namespace api
