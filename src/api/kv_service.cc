// etcdserverpb.KV: Range, RangeStream, Put, DeleteRange, Txn, Compact. The hot path: a call costs one waiter or reader, no
// coroutine; requests are read in place and answers spliced from stored bytes. Source: etcd v3rpc/key.go, v3_server.go.
#include <memory>
#include <optional>

#include "api/long_read.h"
#include "api/prepared_request.h"
#include "api/proto_call.h"
#include "api/range_source.h"
#include "api/request_spans.h"
#include "api/services.h"
#include "base/no_wait.h"
#include "member/applier.h"
#include "member/decide_again.h"
#include "member/errors.h"
#include "member/maintenance/maintainer.h"
#include "member/metrics.h"
#include "member/observe/request_log.h"
#include "mvcc/request.h"

namespace api {
namespace {

using base::Code;
using base::Status;
using wire::Op;

// Answers with the header and the fields that the store returned.
void answer(const KvParts& parts, rpc::UnaryCall& call, int64_t revision, const std::string& fields) {
  call.finish(with_header(parts.consensus.header(revision), fields));
}

class WriteWaiter final : public CallWaiter {
 public:
  WriteWaiter(const KvParts& parts, member::ClientKey client, rpc::UnaryCall call)
      : CallWaiter(std::move(call)), parts_(parts), client_(client) {}
  bool accepts_deferred() const override { return true; }
  bool has_response_room() const override { return answer_mode(call_.context()) == mvcc::Answer::kDeferrable; }
  void done(member::Outcome outcome) override {
    if (!outcome.status.ok()) return call_.finish(std::move(outcome.status));
    if (outcome.deferred == nullptr) return answer(parts_, call_, outcome.revision, outcome.fields);
    answer_deferred_write(parts_, client_, std::move(call_), outcome.revision, std::move(outcome.deferred));
  }

 private:
  const KvParts& parts_;
  const member::ClientKey client_;
};

// A read-only Txn in progress.
class ReadTxn : public std::enable_shared_from_this<ReadTxn> {
 public:
  // `began`: when the call arrived.
  ReadTxn(const KvParts& parts, member::Caller caller, rpc::UnaryCall call, base::Instant began)
      : parts_(parts),
        caller_(std::move(caller)),
        call_(std::move(call)),
        request_(call_.request()),
        arrived_(began),
        began_(parts.environment.loop.clock().now()) {}

  void run() {
    if (!check_permission()) return finish();
    if (!mvcc::long_read(parts_.store, request_)) {
      execute();
      return finish();
    }
    const std::shared_ptr<ReadTxn> self = shared_from_this();
    const auto still_needed = [self] { return !self->parts_.consensus.stopping() && !self->call_.cancelled(); };
    const auto done = [self](Status status, const ReadPermit&) {
      if (!status.ok()) self->reply_ = std::move(status);
      self->finish();
    };
    run_long_read(parts_, {client_of(caller_), mvcc::SortSize::kSmall, still_needed, [this] { return execute_long(); }, done});
  }

 private:
  void execute() { reply_ = mvcc::execute_read(parts_.store, Op::kTxn, request_, answer_mode(call_.context())); }
  bool check_permission() {
    Status status = parts_.access.check_request(caller_, Op::kTxn, request_);
    if (status.ok()) return true;
    reply_ = std::move(status);
    return false;
  }
  Status execute_long() {
    if (!check_permission()) return reply_.status();  // The permission may have been revoked while the read was queued.
    hold_.emplace(parts_.store, mvcc::long_read(parts_.store, request_).value_or(parts_.store.compact_revision()));
    execute();
    return {};
  }
  void finish() {
    hold_.reset();
    if (!reply_.ok()) {
      record(reply_.status(), {});
      return call_.finish(reply_.status());
    }
    if (reply_->deferred == nullptr) {
      record(Status(), reply_->fields);
      return answer(parts_, call_, reply_->revision, reply_->fields);
    }
    answer_deferred_read(
        parts_, client_of(caller_), std::move(call_), reply_->revision, std::move(reply_->deferred),
        [self = shared_from_this()](const Status& status, std::string_view fields) { self->record(status, fields); });
  }
  // REQUIRES: the call is not finished yet.
  void record(const Status& status, std::string_view fields) {
    const base::Duration took = parts_.environment.loop.clock().now() - began_;
    parts_.environment.metrics.record_request("ReadonlyTxn", status.ok(), took);
    if (!member::is_slow(parts_.config, took) && began_ - arrived_ + took <= member::kTraceThreshold) return;
    member::log_slow_read_txn(parts_.config, parts_.environment,
                              {request_, status, fields, status.ok() ? reply_->revision : 0, began_ - arrived_, took});
  }

  const KvParts& parts_;
  member::Caller caller_;
  rpc::UnaryCall call_;
  const std::string_view request_;
  const base::Instant arrived_, began_;
  std::optional<mvcc::Store::Hold> hold_;
  base::Result<mvcc::Reply> reply_ = Status(Code::kInternal, "not executed");
};

// A Range, or a Txn that only reads: executed locally, without a log entry.
class KvReader final : public member::Reader {
 public:
  KvReader(const KvParts& parts, Op op, member::Caller caller, rpc::UnaryCall call)
      : parts_(parts), op_(op), caller_(std::move(caller)), call_(std::move(call)), began_(clock().now()) {}
  void read(const Status& status) override {
    if (!status.ok()) {
      if (op_ == Op::kRange) record_failure(status);
      return call_.finish(status);
    }
    if (call_.cancelled()) return call_.finish(Status(Code::kCancelled, "context canceled"));
    if (op_ == Op::kRange) return answer_range(parts_, std::move(caller_), std::move(call_), began_);
    std::make_shared<ReadTxn>(parts_, std::move(caller_), std::move(call_), began_)->run();
  }

 private:
  const base::Clock& clock() const { return parts_.environment.loop.clock(); }
  void record_failure(const Status& status) {
    const base::Duration took = clock().now() - began_;
    parts_.environment.metrics.record_request("Range", false, took);
    if (!member::is_slow(parts_.config, took)) return;
    member::FinishedRange finished;
    finished.request = call_.request();
    finished.status = status;
    finished.waited = finished.took = took;
    member::log_slow_range(parts_.config, parts_.environment, finished);
  }

  const KvParts& parts_;
  const Op op_;
  member::Caller caller_;
  rpc::UnaryCall call_;
  const base::Instant began_;
};

class CompactWaiter final : public CallWaiter {
 public:
  CompactWaiter(const KvParts& parts, bool physical, rpc::UnaryCall call)
      : CallWaiter(std::move(call)), parts_(parts), physical_(physical) {}
  void done(member::Outcome outcome) override {
    // As in etcd, a repeated request waits too: its client takes `compacted` to mean that the work is done.
    const bool waits = physical_ && (outcome.status.ok() || outcome.status == mvcc::errors::compacted());
    if (!waits && !outcome.status.ok()) return call_.finish(std::move(outcome.status));
    if (!waits) return answer(parts_, call_, outcome.revision, outcome.fields);
    auto call = std::make_shared<rpc::UnaryCall>(std::move(call_));
    parts_.maintainer.when_compacted([&parts = parts_, call, outcome](const Status& status) {
      if (!status.ok()) return call->finish(status);
      if (!outcome.status.ok()) return call->finish(outcome.status);
      answer(parts, *call, outcome.revision, outcome.fields);
    });
  }

 private:
  const KvParts& parts_;
  const bool physical_;
};

// The request as a network thread has checked it. If none has, checks it now and stores the result in `local`.
const KvRequest& kv_request(const KvParts& parts, const rpc::UnaryCall& call, Op op, KvRequest& local) {
  const PreparedRequest* prepared = prepared_request(call.context());
  if (prepared != nullptr && prepared->kv) return *prepared->kv;
  local = read_kv_request(op, call.request(), parts.config.max_txn_ops);
  return local;
}

void range(const KvParts& parts, member::Caller caller, rpc::UnaryCall call) {
  KvRequest local;
  const KvRequest& request = kv_request(parts, call, Op::kRange, local);
  if (!request.status.ok()) return call.finish(request.status);
  trace_read(call.context(), Op::kRange, call.request());
  if (request.checked.serializable) return answer_range(parts, std::move(caller), std::move(call), std::nullopt);
  if (refuses_as_learner(parts.config, parts.consensus)) return call.finish(member::errors::learner_unsupported());
  parts.consensus.linearizable_read(std::make_unique<KvReader>(parts, Op::kRange, std::move(caller), std::move(call)));
}

// Runs `propose` once this member has read the values that it will need to apply the request. If it cannot, the request fails:
// an entry that a member cannot apply stops it.
void read_values_on_fiber(const KvParts& parts, Op op, member::Caller caller, rpc::UnaryCall call,
                          void (*propose)(const KvParts&, member::Caller, rpc::UnaryCall)) {
  const auto waiting = std::make_shared<rpc::UnaryCall>(std::move(call));
  const auto still_needed = [&parts, waiting] { return !parts.consensus.stopping() && !waiting->cancelled(); };
  const auto work = [&parts, op, waiting] {
    const mvcc::Store::Hold hold(parts.store, parts.store.current_revision());
    return mvcc::check_needed_values(parts.store, op, waiting->request());
  };
  const auto done = [&parts, caller, waiting, propose](Status read, const ReadPermit&) {
    read.ok() ? propose(parts, caller, std::move(*waiting)) : waiting->finish(std::move(read));
  };
  run_long_read(parts, {client_of(caller), mvcc::SortSize::kSmall, still_needed, work, done});
}

template <Op op, bool is_final = false, bool has_read_values = false>
void write(const KvParts& parts, member::Caller caller, rpc::UnaryCall call) {
  KvRequest local;
  const KvRequest& request = kv_request(parts, call, op, local);
  if (!request.status.ok()) return call.finish(request.status);
  const mvcc::Checked checked = request.checked;
  if (op == Op::kTxn && checked.read_only) {
    trace_read(call.context(), op, call.request());
    auto reader = std::make_unique<KvReader>(parts, op, std::move(caller), std::move(call));
    if (checked.serializable) return reader->read(Status());
    return parts.consensus.linearizable_read(std::move(reader));
  }
  const std::string_view body = call.request();
  if (op == Op::kTxn && member::rules_of(parts.membership) == mvcc::Rules::kUpTo36) {
    Status status = mvcc::check_ranges(parts.store, body);
    if (!status.ok() && is_final) return call.finish(std::move(status));
    if (!status.ok()) {  // A revision may be in the future only for this member.
      const auto decide = [&parts, caller](rpc::UnaryCall held) { write<Op::kTxn, true>(parts, caller, std::move(held)); };
      const auto fail = [](rpc::UnaryCall& held, const Status& failure) { held.finish(failure); };
      return member::decide_again(parts.consensus, std::move(call), decide, fail);
    }
  }
  // Without permission the entry reads nothing, and the error must not name a key.
  if (checked.needs_values && !has_read_values && parts.access.check_request(caller, op, body).ok()) {
    Status read = mvcc::check_needed_values(parts.store, op, body);
    if (read == base::NoWait::error()) {
      return read_values_on_fiber(parts, op, std::move(caller), std::move(call), write<op, is_final, true>);
    }
    if (!read.ok()) return call.finish(std::move(read));
  }
  std::unique_ptr<member::Waiter> waiter;
  if (op == Op::kCompaction) {
    waiter = std::make_unique<CompactWaiter>(parts, checked.physical, std::move(call));
  } else {
    waiter = std::make_unique<WriteWaiter>(parts, client_of(caller), std::move(call));
  }
  if (is_traced(caller)) return propose_traced(parts.consensus, caller, op, body, std::move(waiter));
  if (!request.is_encoded) return parts.consensus.propose(caller.who, op, body, std::move(waiter));
  const std::string_view encoded = request.reencoded.empty() ? body : std::string_view(request.reencoded);
  parts.consensus.propose_encoded(caller.who, op, encoded, checked.cost, std::move(waiter));
}

}  // namespace

void add_kv_service(Service<KvParts> service) {
  service.unary("/etcdserverpb.KV/Range", Needs::kPermission, range, OnLearner::kServed, rpc::Pace::kPrompt, Op::kRange);
  service.stream("/etcdserverpb.KV/RangeStream", Needs::kPermission, serve_range_stream);
  const auto add_write = [&service](const char* path, Op op, Service<KvParts>::Unary handler) {
    service.unary(path, Needs::kPermission, handler, OnLearner::kRefused, rpc::Pace::kPatient, op);
  };
  add_write("/etcdserverpb.KV/Put", Op::kPut, write<Op::kPut>);
  add_write("/etcdserverpb.KV/DeleteRange", Op::kDeleteRange, write<Op::kDeleteRange>);
  add_write("/etcdserverpb.KV/Txn", Op::kTxn, write<Op::kTxn>);
  service.unary("/etcdserverpb.KV/Compact", Needs::kRoot, write<Op::kCompaction>);
}

}  // namespace api
