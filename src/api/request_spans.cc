#include "api/request_spans.h"

#include "rpc.pb.h"

namespace api {
namespace {

using base::Instant;
using rpc::TraceSpan;
using wire::Op;
using RequestOps = google::protobuf::RepeatedPtrField<etcdserverpb::RequestOp>;

template <class Request>
Request parse(std::string_view body) {
  Request request;
  (void)request.ParseFromArray(body.data(), static_cast<int>(body.size()));  // A malformed request is rejected elsewhere.
  return request;
}

const std::string& key_of(const etcdserverpb::RequestOp& op) {
  if (op.has_request_put()) return op.request_put().key();
  if (op.has_request_delete_range()) return op.request_delete_range().key();
  return op.request_range().key();  // "" for other operations
}

const char* type_of(const RequestOps& ops) {
  if (ops.empty()) return "";
  if (ops[0].has_request_put()) return "put";
  if (ops[0].has_request_range()) return "range";
  return ops[0].has_request_delete_range() ? "delete_range" : "txn";
}

template <class Items, class Key>
std::string_view first_key(const Items& items, const Key& key) {
  for (const auto& item : items) {
    if (!key(item).empty()) return key(item);
  }
  return {};
}

void describe_txn(TraceSpan& span, const etcdserverpb::TxnRequest& request, bool read_only) {
  const RequestOps& ops = request.success();
  int64_t lease = -1;
  for (const etcdserverpb::RequestOp& op : ops) {
    if (!op.has_request_put()) continue;
    lease = op.request_put().lease();
    break;
  }
  const auto compared = [](const etcdserverpb::Compare& compare) -> const std::string& { return compare.key(); };
  span.set_string("compare_first_key", first_key(request.compare(), compared));
  span.set_string("success_first_key", first_key(ops, key_of));
  span.set_string("success_first_type", type_of(ops));
  span.set_int("success_first_lease", lease);
  span.set_int("compare_len", request.compare_size());
  span.set_int("success_len", ops.size());
  span.set_int("failure_len", request.failure_size());
  span.set_bool("read_only", read_only);
}

// nullopt: etcd has no span for this operation.
std::optional<TraceSpan> begin_write(const TraceSpan& call, Op op, std::string_view body) {
  std::optional<TraceSpan> span;
  const auto begin = [&](const char* name) { span.emplace(call.begin(name)); };
  if (op == Op::kPut) {
    begin("put");
    span->set_string("key", parse<etcdserverpb::PutRequest>(body).key());
  } else if (op == Op::kDeleteRange) {
    const auto request = parse<etcdserverpb::DeleteRangeRequest>(body);
    begin("delete_range");
    span->set_string("range_begin", request.key());
    span->set_string("range_end", request.range_end());
  } else if (op == Op::kTxn) {
    begin("txn");
    describe_txn(*span, parse<etcdserverpb::TxnRequest>(body), false);
  } else if (op == Op::kCompaction) {
    const auto request = parse<etcdserverpb::CompactionRequest>(body);
    begin("compact");
    span->set_bool("is_physical", request.physical());
    span->set_int("rev", request.revision());
  } else if (op == Op::kLeaseGrant) {
    const auto request = parse<etcdserverpb::LeaseGrantRequest>(body);
    begin("lease_grant");
    span->set_int("id", request.id());
    span->set_int("ttl", request.ttl());
  } else if (op == Op::kLeaseRevoke) {
    begin("lease_revoke");
    span->set_int("id", parse<etcdserverpb::LeaseRevokeRequest>(body).id());
  }
  return span;
}

class TracedWaiter final : public member::Waiter {
 public:
  // `call` is used only without `own_span`, when the inner waiter owns the call. `proposing` is true until the proposal is
  // submitted.
  TracedWaiter(const base::Clock& clock, TraceSpan& call, std::optional<TraceSpan> own_span, bool ends_with_call,
               std::shared_ptr<const bool> proposing, std::unique_ptr<Waiter> waiter)
      : clock_(clock),
        call_(call),
        own_span_(std::move(own_span)),
        ends_with_call_(ends_with_call),
        proposing_(std::move(proposing)),
        waiter_(std::move(waiter)),
        sent_(clock.now()) {}

  void done(member::Outcome outcome) override {
    TraceSpan& span = own_span_ ? *own_span_ : call_;
    const Instant now = clock_.now();
    if (!*proposing_) span.add_event("Send raft proposal", sent_);
    if (*proposing_ || outcome.status.code() == base::Code::kUnavailable) {  // No entry was applied.
      span.record_error(outcome.status, now);
    } else {
      span.add_event("Receive raft result", now);
    }
    if (ends_with_call_) call_.hold(std::move(*own_span_));
    own_span_.reset();
    waiter_->done(std::move(outcome));
  }
  bool abandoned() const override { return waiter_->abandoned(); }
  bool accepts_deferred() const override { return waiter_->accepts_deferred(); }
  bool has_response_room() const override { return waiter_->has_response_room(); }

 private:
  const base::Clock& clock_;
  TraceSpan& call_;
  std::optional<TraceSpan> own_span_;
  const bool ends_with_call_;
  const std::shared_ptr<const bool> proposing_;
  const std::unique_ptr<Waiter> waiter_;
  const Instant sent_;
};

}  // namespace

void propose_traced(member::Consensus& consensus, const member::Caller& caller, Op op, std::string_view body,
                    std::unique_ptr<member::Waiter> waiter) {
  TraceSpan& call = *rpc::span_of(*caller.context);
  const auto proposing = std::make_shared<bool>(true);
  const bool ends_with_call = op == Op::kCompaction;  // A physical compaction continues after its entry is applied.
  consensus.propose(caller.who, op, body,
                    std::make_unique<TracedWaiter>(call.clock(), call, begin_write(call, op, body), ends_with_call, proposing,
                                                   std::move(waiter)));
  *proposing = false;
}

void trace_read(TraceSpan& call, Op op, std::string_view body, bool streamed) {
  TraceSpan span = call.begin(op == Op::kTxn ? "txn" : streamed ? "range_streaming" : "range");
  if (op == Op::kTxn) {
    describe_txn(span, parse<etcdserverpb::TxnRequest>(body), true);
  } else {
    const auto request = parse<etcdserverpb::RangeRequest>(body);
    span.set_string("range_begin", request.key());
    span.set_string("range_end", request.range_end());
    span.set_int("rev", request.revision());
    span.set_int("limit", request.limit());
    span.set_bool("count_only", request.count_only());
    if (!streamed) span.set_bool("keys_only", request.keys_only());
  }
  call.hold(std::move(span));
}

std::optional<TraceSpan> trace_renewal(const rpc::CallContext& context, int64_t lease) {
  const TraceSpan* const call = rpc::span_of(context);
  if (call == nullptr) return std::nullopt;
  TraceSpan span = call->begin("lease_renew");
  span.set_int("id", lease);
  return span;
}

void WatchSpans::update(std::string_view request, std::string_view response) {
  const auto parsed_request = parse<etcdserverpb::WatchRequest>(request);
  const auto parsed_response = parse<etcdserverpb::WatchResponse>(response);
  if (parsed_request.has_cancel_request()) open_.erase(parsed_request.cancel_request().watch_id());
  if (!parsed_request.has_create_request() || !parsed_response.created() || parsed_response.canceled() ||
      open_.size() >= kOpenMax)
    return;
  const etcdserverpb::WatchCreateRequest& create = parsed_request.create_request();
  TraceSpan span = call_->begin("watch");
  span.set_string("key", create.key());
  span.set_string("range_end", create.range_end());
  span.set_int("start_rev", create.start_revision());
  span.set_bool("progress_notify", create.progress_notify());
  span.set_bool("prev_kv", create.prev_kv());
  span.set_bool("fragment", create.fragment());
  open_.emplace(parsed_response.watch_id(), std::move(span));
}

}  // namespace api
