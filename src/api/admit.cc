// Admission: the queue and the checks that every call passes before its handler runs, and the hooks of the audit log and the
// tracer.
#include <utility>

#include "api/consensus_wait.h"
#include "api/prepared_request.h"
#include "api/services.h"
#include "api/stale_refusal.h"
#include "base/text/utf8.h"
#include "member/admission/admission.h"
#include "member/decide_again.h"
#include "member/errors.h"
#include "member/metrics.h"
#include "member/observe/traffic.h"
#include "member/watch/leader_guard.h"
#include "mvcc/request.h"
#include "rpc/trace/tracer.h"
#include "rpc/unnamed_certificate.h"
#include "wire/method_kind.h"

namespace api {

base::Status admit(std::string_view kind, const Components& parts, const rpc::CallContext& context, OnLearner on_learner) {
  if (parts.consensus.stopping()) return member::errors::stopped();
  if (parts.membership.cluster_version().empty()) return member::errors::not_capable();
  if (on_learner == OnLearner::kRefused && refuses_as_learner(parts.config, parts.consensus)) {
    return member::errors::learner_unsupported();
  }
  const std::string_view version =
      context.metadata == nullptr ? std::string_view() : context.metadata->find("client-api-version");
  if (!version.empty() && !base::valid_utf8(version)) return member::errors::invalid_client_api_version();
  parts.environment.metrics.record_client_request(kind, version);
  if (member::needs_leader(context) && parts.consensus.leader() == base::kNoNode) return member::errors::no_leader();
  return {};
}

namespace {

using base::Status;
using member::Access;
using member::Admission;
using member::Caller;

// A member whose data cannot be trusted still serves the calls that are needed to diagnose and replace it.
bool is_diagnostic(std::string_view path) {
  if (path.starts_with("/etcdserverpb.Maintenance/")) return !path.ends_with("/Snapshot");
  return path.starts_with("/etcdserverpb.Cluster/") || path.starts_with("/grpc.health.v1.Health/") ||
         path == "/etcdserverpb.Auth/Authenticate" || path == "/etcdserverpb.Auth/AuthStatus" ||
         path == "/browsepb.Browse/Members" || path == "/browsepb.Browse/Fitness";
}

Status admit_method(std::string_view kind, const Components& parts, const rpc::CallContext& context, const Method& method) {
  const Status& failure = parts.health.failure();
  if (failure.ok() || is_diagnostic(method.path)) return admit(kind, parts, context, method.on_learner);
  return parts.alarms.any(member::AlarmType::kCorrupt) ? member::errors::corrupt() : failure;
}

void count_for_client(const Components& parts, const rpc::CallContext& context, const std::string& user) {
  if (parts.environment.traffic != nullptr) parts.environment.traffic->clients().count(context, user);
}

// --- unary calls ------------------------------------------------------------------------------------------------------------

void attach_audit(AuditLog* audit, rpc::UnaryCall& call, const std::string& user) {
  if (audit != nullptr) call = audit->wrap(std::move(call), user);
}

// One run of a call. The first run of a member with peers may end in a stale refusal (stale_refusal.h).
struct Attempt {
  const Components& parts;
  const Method& method;
  AuditLog* audit;
  bool is_final;
};

void serve_attempt(const Attempt& attempt, rpc::UnaryCall call);

// Keeps a stale refusal from the client and from the audit log. Owns itself until it is finished.
class UnconfirmedCall final : public rpc::detail::UnaryState {
 public:
  UnconfirmedCall(const Attempt& attempt, rpc::UnaryCall call, const std::string& user)
      : attempt_(attempt),
        call_(std::move(call)),
        user_(attempt.audit != nullptr ? user : std::string()),
        auth_changes_(attempt.parts.access.changes()),
        applied_(attempt.parts.consensus.applied_index()) {}

  const rpc::CallContext& context() const override { return call_.context(); }
  std::string_view request() const override { return call_.request(); }
  bool cancelled() const override { return call_.cancelled(); }
  void finish(std::string message) override { take_audited().finish(std::move(message)); }
  void finish(std::unique_ptr<rpc::Source> source) override { take_audited().finish(std::move(source)); }
  void finish(Status status) override {
    if (!may_be_stale(status)) return take_audited().finish(std::move(status));
    using Owner = std::unique_ptr<UnconfirmedCall>;
    const auto decide = [status](Owner self) { self.release()->resume(status); };
    const auto fail = [](Owner& self, const Status& failure) { self.release()->take_audited().finish(failure); };
    member::decide_again(attempt_.parts.consensus, Owner(this), decide, fail);
  }

 private:
  // Destroys this object.
  void resume(const Status& refusal) {
    if (cancelled() || !has_changed(refusal)) return take_audited().finish(refusal);
    const std::unique_ptr<UnconfirmedCall> self(this);
    attempt_.is_final = refusal != member::errors::no_leader();  // A call that waited for a leader has not run yet.
    serve_attempt(attempt_, std::move(call_));
  }
  bool has_changed(const Status& refusal) const {
    const Components& parts = attempt_.parts;
    return is_auth_refusal(refusal) ? parts.access.changes() != auth_changes_ : parts.consensus.applied_index() != applied_;
  }
  // Destroys this object.
  rpc::UnaryCall take_audited() {
    const std::unique_ptr<UnconfirmedCall> self(this);
    attach_audit(attempt_.audit, call_, user_);
    return std::move(call_);
  }

  Attempt attempt_;
  rpc::UnaryCall call_;
  const std::string user_;
  const uint64_t auth_changes_;
  const base::Index applied_;
};

// Called once for each attempt, as soon as its user is known.
void attach_user(const Attempt& attempt, rpc::UnaryCall& call, const std::string& user) {
  count_for_client(attempt.parts, call.context(), user);
  if (attempt.is_final) return attach_audit(attempt.audit, call, user);
  call = rpc::UnaryCall(rpc::detail::UnaryHold(new UnconfirmedCall(attempt, std::move(call), user)));
}

// Names the author of the writes of a caller who has no user.
void name_author(const rpc::CallContext& context, auth::Identity& who) {
  if (!context.tls_common_name.empty() && context.tls_common_name != rpc::kUnnamedCertificate) {
    who.author_kind = wire::AuthorKind::kCertificate;
    who.author = context.tls_common_name;
  } else if (!context.peer.empty()) {
    const std::string_view host = context.peer.substr(0, context.peer.rfind(':'));  // Each run of a program has another port.
    who.author_kind = wire::AuthorKind::kAddress;
    who.author = host.starts_with('[') ? host.substr(1, host.size() - 2) : host;
  }
}

// `identified` is the result of identifying the caller.
void serve_identified(const Attempt& attempt, const Status& identified, Caller&& caller, rpc::UnaryCall&& call) {
  const Method& method = attempt.method;
  Access& access = attempt.parts.access;
  attach_user(attempt, call, caller.who.user);
  if (!identified.ok()) return call.finish(identified);
  if (method.needs == Needs::kRoot) return run_if_root(access, std::move(caller), std::move(call), method.unary);
  if (method.needs == Needs::kLogin) {
    if (Status logged_in = access.check_login(caller); !logged_in.ok()) return call.finish(std::move(logged_in));
  }
  method.unary(std::move(caller), std::move(call));
}

void serve_attempt(const Attempt& attempt, rpc::UnaryCall call) {
  const Method& method = attempt.method;
  if (Status admitted = admit_method("unary", attempt.parts, call.context(), method); !admitted.ok()) {
    attach_user(attempt, call, {});
    return call.finish(std::move(admitted));
  }
  Access& access = attempt.parts.access;
  Caller caller{&call.context(), {}};
  if (!access.enabled() || method.needs == Needs::kNothing) {
    attach_user(attempt, call, {});
    name_author(call.context(), caller.who);
    return method.unary(std::move(caller), std::move(call));
  }
  if (const std::optional<Status> identified = access.identify(call.context(), &caller.who)) {
    return serve_identified(attempt, *identified, std::move(caller), std::move(call));
  }
  const auto shared = std::make_shared<rpc::UnaryCall>(std::move(call));
  access.identify_later(shared->context(), [attempt, shared](Access::IdentityResult identity) {
    Caller late_caller{&shared->context(), identity.ok() ? std::move(*identity) : auth::Identity()};
    serve_identified(attempt, identity.status(), std::move(late_caller), std::move(*shared));
  });
}

void serve_unary(const Components& parts, const Method& method, AuditLog* audit, rpc::UnaryCall call) {
  serve_attempt({parts, method, audit, /*is_final=*/parts.membership.members().size() == 1}, std::move(call));
}

// --- the admission queue ---

// All checks are made when the call starts, so that they hold for the state that it runs in.
class QueuedCall final : public Admission::Job {
 public:
  QueuedCall(const Components& parts, const Method& method, AuditLog* audit, rpc::UnaryCall call)
      : parts_(parts), method_(method), audit_(audit), call_(std::move(call)) {}
  void start(Admission::Slot slot) override {
    serve_unary(parts_, method_, audit_, parts_.admission.attach(std::move(call_), std::move(slot)));
  }
  void refuse(Status reason) override {
    if (audit_ != nullptr)
      attach_audit(audit_, call_, parts_.access.enabled() ? client_name(parts_, call_.context()) : std::string());
    call_.finish(std::move(reason));
  }
  bool abandoned() const override { return call_.cancelled(); }
  bool needs_leader() const override { return member::needs_leader(call_.context()); }

 private:
  const Components& parts_;
  const Method& method_;
  AuditLog* const audit_;
  rpc::UnaryCall call_;
};

void serve_or_enqueue(const Components& parts, const Method& method, std::optional<member::RequestForm> form, AuditLog* audit,
                      rpc::UnaryCall call) {
  if (!form) return serve_unary(parts, method, audit, std::move(call));
  Admission& admission = parts.admission;
  const PreparedRequest* prepared = prepared_request(call.context());
  member::Demand demand = prepared != nullptr ? prepared->demand : member::demand_of(*form, call.context(), call.request());
  if (demand.has_ranges && demand.lane == member::Lane::kWrite) {
    const wire::Op op = form == member::RequestForm::kTxn ? wire::Op::kTxn : wire::Op::kDeleteRange;
    const mvcc::ApplyWork work = mvcc::apply_work(parts.store, op, call.request());
    demand.apply_cost = work.rows * member::kRowCost + work.bytes;
  }
  const auto start = [&](Admission::Slot slot) {
    serve_unary(parts, method, audit, admission.attach(std::move(call), std::move(slot)));
  };
  if (admission.try_start(demand, start)) return;
  const std::string name = client_name(parts, call.context());
  admission.enqueue(demand, name, std::make_unique<QueuedCall>(parts, method, audit, std::move(call)));
}

// --- commit promises ---

// A leader shows every write that a follower has acknowledged, so its calls wait for an open promise. Those that are ordered
// after it anyway would only lose a round trip: writes, linearizable reads, and lease lookups (Leases::when_primary()).
bool waits_for_promise(const Components& parts, std::optional<member::RequestForm> form, wire::Op op,
                       const rpc::UnaryCall& call) {
  if (!parts.consensus.is_leader() || !parts.consensus.has_open_promise()) return false;
  if (op != wire::Op::kRange && op != wire::Op::kTxn) return !form || form == member::RequestForm::kScan;
  const PreparedRequest* prepared = prepared_request(call.context());
  if (prepared != nullptr && prepared->kv) return prepared->kv->status.ok() && prepared->kv->checked.serializable;
  mvcc::Checked checked;
  return mvcc::check_request(op, call.request(), parts.config.max_txn_ops, &checked).ok() && checked.serializable;
}

// --- streams ----------------------------------------------------------------------------------------------------------------

template <class Token>
auto identify_async(Access& access, std::shared_ptr<rpc::ServerStream> stream,
                    std::shared_ptr<std::optional<Access::IdentityResult>> who, Token&& token) {
  return asio::async_initiate<Token, void()>(
      [&access](auto handler, std::shared_ptr<rpc::ServerStream> owned_stream,
                std::shared_ptr<std::optional<Access::IdentityResult>> result) {
        const rpc::CallContext& context = owned_stream->context();
        auto shared = std::make_shared<decltype(handler)>(std::move(handler));
        access.identify_later(context, [owned_stream, result, shared](Access::IdentityResult identified) {
          *result = std::move(identified);
          std::move (*shared)();
        });
      },
      token, std::move(stream), std::move(who));
}

Status check_requirement(Access& access, Needs needs, Caller& caller) {
  if (needs == Needs::kLogin) return access.check_login(caller);
  if (needs == Needs::kRoot) return access.check_admin(caller);
  return {};
}

// The checks before a stream's handler runs. Sets `caller.who`.
asio::awaitable<Status> admit_stream(const Components& parts, const Method& method, std::shared_ptr<rpc::ServerStream> stream,
                                     Caller& caller) {
  Access& access = parts.access;
  Status status = admit_method("stream", parts, stream->context(), method);
  if (!status.ok() || method.needs == Needs::kNothing) co_return status;
  // A lagging member may have missed the revocation of the root role, or the `auth enable` after which the token was issued.
  if (access.enabled() ? method.needs == Needs::kRoot : !member::token_of(stream->context()).empty()) {
    status = co_await catch_up(parts.consensus);
  }
  if (!access.enabled()) name_author(stream->context(), caller.who);
  if (!status.ok() || !access.enabled()) co_return status;
  std::optional<Status> identified = access.identify(stream->context(), &caller.who);
  if (!identified) {
    const auto who = std::make_shared<std::optional<Access::IdentityResult>>();
    co_await identify_async(access, stream, who, asio::use_awaitable);
    identified = (*who)->status();
    if (identified->ok()) caller.who = std::move(***who);
  }
  // With kPermission the handler reports the error itself; Watch does so in a response.
  if (!identified->ok() && method.needs != Needs::kPermission) co_return *identified;
  co_return check_requirement(access, method.needs, caller);
}

// Stores the caller's name in `user`, unless that is null.
asio::awaitable<Status> serve_stream(const Components& parts, std::shared_ptr<const Method> method,
                                     std::shared_ptr<rpc::ServerStream> stream, std::string* user) {
  Access& access = parts.access;
  Caller caller{&stream->context(), {}};
  Status admitted = co_await admit_stream(parts, *method, stream, caller);
  if (may_be_stale(admitted)) {
    admitted = co_await catch_up(parts.consensus);
    if (admitted.ok()) admitted = co_await admit_stream(parts, *method, stream, caller);
  }
  if (user != nullptr) *user = caller.who.user;
  count_for_client(parts, stream->context(), caller.who.user);
  if (!admitted.ok()) co_return admitted;
  if (!is_diagnostic(method->path)) parts.health.end_on_failure(stream);
  if (member::needs_leader(stream->context())) parts.leader_guard.add(stream);
  Access::Subscription guard;
  if (method->needs == Needs::kLogin || method->needs == Needs::kRoot) {
    const std::function<Status()> check = [&access, needs = method->needs, owned_caller = Caller(caller)]() mutable {
      return check_requirement(access, needs, owned_caller);
    };
    guard = end_when_denied(access, stream, check);
  }
  Status done = co_await method->stream(std::move(caller), stream);
  co_return done;
}

asio::awaitable<Status> serve_audited(const Components& parts, std::shared_ptr<const Method> method,
                                      std::shared_ptr<AuditLog::Stream> stream) {
  Status ended = co_await serve_stream(parts, method, stream, &stream->user);
  stream->record_end(ended);
  co_return ended;
}

asio::awaitable<Status> serve_traced(std::shared_ptr<rpc::ServerStream> stream, std::shared_ptr<rpc::TraceSpan> span,
                                     asio::awaitable<Status> serving) {
  Status ended;
  {
    const rpc::CallSpanRegistration registration(stream->context(), *span);
    ended = co_await std::move(serving);
  }
  span->end_call(ended);
  co_return ended;
}

}  // namespace

std::string client_name(const Components& parts, const rpc::CallContext& context) {
  auth::Identity who;
  const std::optional<Status> identified = parts.access.enabled() ? parts.access.identify(context, &who) : std::nullopt;
  if (identified && identified->ok() && !who.user.empty()) return std::move(who.user);
  return std::string(context.tls_common_name == rpc::kUnnamedCertificate ? std::string_view() : context.tls_common_name);
}

void run_if_root(Access& access, Caller caller, rpc::UnaryCall call, const UnaryHandler& handler) {
  if (!access.enabled()) return handler(std::move(caller), std::move(call));
  auto done = [call = std::move(call), handler](const Status& allowed, Caller checked) mutable {
    if (!allowed.ok()) return call.finish(allowed);
    handler(std::move(checked), std::move(call));
  };
  access.check_admin_after_barrier(std::move(caller), std::move(done));
}

Access::Subscription end_when_denied(Access& access, const std::shared_ptr<rpc::ServerStream>& stream,
                                     std::function<Status()> check) {
  return access.on_change([check = std::move(check), weak = std::weak_ptr<rpc::ServerStream>(stream)]() -> size_t {
    const std::shared_ptr<rpc::ServerStream> open = weak.lock();
    if (open == nullptr) return 0;
    if (Status allowed = check(); !allowed.ok()) open->end(std::move(allowed));
    return 1;
  });
}

asio::awaitable<Status> read_barrier(member::Consensus& consensus) {
  return await_barrier(consensus, &member::Consensus::linearizable_barrier);
}

Services::Services(rpc::Server& server, const Components& parts, AuditLog* audit, rpc::Tracer* tracer)
    : server_(server), parts_(std::make_shared<const Components>(parts)), audit_(audit), tracer_(tracer) {
  server_.set_memory_budget(parts.admission.budget());
}

void Services::unary(std::string path, Needs needs, UnaryHandler handler, OnLearner on_learner, rpc::Pace pace,
                     wire::Op kv_op) {
  const auto method = std::make_shared<const Method>(Method{std::move(path), needs, on_learner, std::move(handler), nullptr});
  const std::optional<member::RequestForm> form = member::request_form(method->path);
  const auto serve = [parts = parts_, method, form, kv_op, audit = audit_, tracer = tracer_](rpc::UnaryCall call) {
    if (tracer != nullptr) call = tracer->trace(std::move(call));
    if (!waits_for_promise(*parts, form, kv_op, call)) {
      return serve_or_enqueue(*parts, *method, form, audit, std::move(call));
    }
    parts->consensus.after_promise([parts, method, form, audit, call = std::move(call)] mutable {
      serve_or_enqueue(*parts, *method, form, audit, std::move(call));
    });
  };
  const wire::MethodKind kind = wire::method_kind(method->path);
  const bool prepares = form && kind != wire::MethodKind::kWholeRead;
  server_.add_unary(method->path, serve, pace, prepares ? make_preparer(*form, kv_op, parts_->config.max_txn_ops) : nullptr,
                    kind);
}

void Services::stream(std::string path, Needs needs, StreamHandler handler, OnLearner on_learner) {
  const auto method = std::make_shared<const Method>(Method{std::move(path), needs, on_learner, nullptr, std::move(handler)});
  const auto serve = [parts = parts_, method, audit = audit_](std::shared_ptr<rpc::ServerStream> stream) {
    if (audit != nullptr) return serve_audited(*parts, method, audit->wrap(std::move(stream)));
    return serve_stream(*parts, method, std::move(stream), nullptr);
  };
  if (tracer_ == nullptr) return server_.add_stream(method->path, serve);
  server_.add_stream(method->path, [serve, tracer = tracer_](std::shared_ptr<rpc::ServerStream> stream) {
    std::optional<rpc::TraceSpan> span = tracer->begin(stream->context());
    if (!span) return serve(std::move(stream));
    return serve_traced(stream, std::make_shared<rpc::TraceSpan>(std::move(*span)), serve(stream));
  });
}

}  // namespace api
