#include "member/access/access.h"

#include "auth/errors.h"
#include "auth/mac.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/text/utf8.h"
#include "member/errors.h"
#include "member/leases.h"
#include "raft_internal.pb.h"
#include "rpc/unnamed_certificate.h"

namespace member {

using auth::Identity;
using auth::Right;
using base::Status;
using wire::Op;

namespace {

constexpr std::string_view kBearer = "Bearer ";
// A Go gateway sends this header to mark that the certificate is its own and not its client's.
constexpr std::string_view kGatewayField = "grpcgateway-accept";

std::vector<base::Worker*> side_workers(const Environment& environment) {
  const std::span<base::Worker* const> own = environment.side_workers;
  return own.empty() ? std::vector<base::Worker*>{&environment.helper} : std::vector<base::Worker*>(own.begin(), own.end());
}

std::string secret(const Environment& environment) {
  if (!environment.secret.empty()) return environment.secret;
  std::string seed;
  base::append_be64(seed, environment.seed);
  return seed;
}

// Identifies a token across logs without revealing it.
std::string fingerprint(std::string_view token) { return base::hex(base::load_be64(auth::mac("token", {token}).data())); }

}  // namespace

std::string_view token_of(const rpc::CallContext& context) {
  if (context.metadata == nullptr) return {};
  std::string_view token = context.metadata->find("token");
  if (token.data() == nullptr) token = context.metadata->find("authorization");
  if (token.starts_with(kBearer)) token.remove_prefix(kBearer.size());
  return token;
}

Access::Access(AccessParts parts)
    : parts_(std::move(parts)),
      side_work_(side_workers(parts_.environment)),
      logins_(parts_, store_, side_work_, tokens_, secret(parts_.environment)),
      store_(parts_.backend, [this](std::string_view password) { return logins_.hash_now(password); }),
      tokens_(parts_, store_, side_work_, secret(parts_.environment)) {}

Access::~Access() = default;

Status Access::recover(base::Index applied) {
  if (Status opened = tokens_.open(); !opened.ok()) return opened;
  if (Status recovered = store_.recover(); !recovered.ok()) return recovered;
  return tokens_.on_recover(applied);
}

base::Result<std::unique_ptr<auth::Image>> Access::restart(std::unique_ptr<auth::Image> image, base::Index index) {
  const bool was_enabled = enabled();
  std::unique_ptr<auth::Image> old = store_.restart(std::move(image));
  if (Status status = tokens_.on_snapshot(was_enabled, index); !status.ok()) return status;
  schedule_rechecks();
  return old;
}

void Access::tick(base::Instant now) {
  side_work_.expire(now);
  tokens_.tick(now);
}

void Access::stop() {
  rechecks_.clear();
  side_work_.stop();
}

// --- authentication ---

std::optional<Status> Access::identify(const rpc::CallContext& context, Identity* who) {
  if (!enabled()) return Status();
  const std::string_view token = token_of(context);
  if (Logins::is_snapshot_token(token)) return logins_.find_snapshot_token(token, context.path, who);
  if (token.data() != nullptr) {
    std::optional<Status> status = tokens_.find(token, who);
    if (status && !status->ok()) base::log::warn("invalid auth token", {{"token-fingerprint", fingerprint(token)}});
    return status;
  }
  const bool by_certificate = parts_.config.client_tls.client_cert_auth && !context.tls_common_name.empty() &&
                              (context.metadata == nullptr || context.metadata->find(kGatewayField).data() == nullptr);
  if (!by_certificate) return Status();
  // As in etcd, a certificate without a name is a login without permissions. It gets `permission denied`, which
  // `etcdctl endpoint health` accepts. An invalid name must not get into an entry, where it would stop Go members.
  if (context.tls_common_name == rpc::kUnnamedCertificate) {
    *who = Identity{std::string(), store_.revision()};
  } else if (base::valid_utf8(context.tls_common_name)) {
    *who = Identity{std::string(context.tls_common_name), store_.revision()};
  }
  return Status();
}

void Access::identify_later(const rpc::CallContext& context, std::function<void(IdentityResult)> done) {
  tokens_.find_later(std::string(token_of(context)), context.peer, std::move(done));
}

void Access::log_out(std::string_view token) {
  tokens_.log_out(token);
  schedule_rechecks();
}

Identity Access::own_identity() const { return enabled() ? Identity{std::string(auth::kRoot), store_.revision()} : Identity(); }

// --- authorization ---

Status Access::refresh(Caller& caller) {
  Identity& who = caller.who;
  if (!enabled()) return {};
  if (tokens_.is_logged_out(who)) return auth::errors::bad_token();
  if (who.revision == store_.revision()) return {};
  if (who.revision != 0 && !who.user.empty()) {
    const std::optional<auth::Store::Credentials> credentials = store_.credentials(who.user);
    if (!credentials) return auth::errors::denied();
    if (credentials->unchanged_since <= who.revision) {
      who.revision = store_.revision();
      return {};
    }
  }
  // Auth was enabled after the call began, or the user's credentials have changed.
  Identity current;
  const std::optional<Status> status = identify(*caller.context, &current);
  if (!status) return who.revision == 0 ? auth::errors::bad_token() : auth::errors::old_revision();
  if (status->ok()) who = std::move(current);
  return *status;
}

Status Access::check_login(Caller& caller) {
  if (Status status = refresh(caller); !status.ok()) return status;
  return store_.check_login(caller.who);
}

Status Access::check_user(Caller& caller) {
  if (Status status = check_login(caller); !status.ok()) return status;
  return !enabled() || store_.credentials(caller.who.user) ? Status() : auth::errors::denied();
}

Status Access::check_token(const Caller& caller) const {
  constexpr int64_t kNsPerSecond = 1'000'000'000;
  const bool expired = enabled() && parts_.environment.loop.clock().unix_ns() / kNsPerSecond >= caller.who.expires_s;
  return expired ? auth::errors::bad_token() : Status();
}

Status Access::check_admin(Caller& caller) {
  if (Status status = refresh(caller); !status.ok()) return status;
  return store_.check_admin(caller.who);
}

Status Access::check_keys(Caller& caller, Right right, const auth::KeyRange& range) {
  if (!enabled()) return {};
  if (caller.who.revision != store_.revision() || tokens_.is_logged_out(caller.who)) {
    if (Status status = refresh(caller); !status.ok()) return status;
  }
  return store_.check_keys(caller.who, right, range);
}

base::Result<std::optional<auth::KeyRanges::Part>> Access::readable_from(Caller& caller, std::string_view key) {
  if (Status status = refresh(caller); !status.ok()) return status;
  return store_.readable_from(caller.who, key);
}

Status Access::check_request(Caller& caller, Op op, std::string_view body) {
  if (!enabled()) return {};
  if (Status status = refresh(caller); !status.ok()) return status;
  return auth::check_request(store_, caller.who, op, body, parts_.lease_keys);
}

Outcome Access::query(Caller& caller, Op op, std::string_view body) {
  if (op != Op::kAuthStatus) {
    if (Status status = refresh(caller); !status.ok()) return {status, 0, {}};
  }
  base::Result<std::string> fields = store_.apply(caller.who, op, body);
  if (!fields.ok()) return {fields.status(), 0, {}};
  return {Status(), parts_.current_revision(), std::move(*fields)};
}

bool Access::has_right_on_all_keys(const Identity& who, Right right) const {
  static constexpr std::string_view kZero("\0", 1);
  return store_.check_keys(who, right, {kZero, kZero}).ok();
}

Status Access::check_lease(Caller& caller, Right right, base::LeaseId lease) {
  if (!enabled()) return {};
  if (Status status = check_login(caller); !status.ok()) return status;
  if (has_right_on_all_keys(caller.who, right)) return {};
  return auth::check_lease(store_, caller.who, right, lease, parts_.lease_keys);
}

void Access::check_admin_after_barrier(Caller caller, std::move_only_function<void(const Status&, Caller)> done) {
  if (!enabled()) return done(Status(), std::move(caller));
  parts_.consensus.catch_up([this, caller = std::move(caller), done = std::move(done)](const Status& read) mutable {
    const Status allowed = read.ok() ? check_admin(caller) : read;
    done(allowed, std::move(caller));
  });
}

void Access::check_admin_after_barrier(const rpc::CallContext& context, std::function<void(const Status&)> done) {
  if (!enabled()) return done(Status());
  const auto on_identified = [this, &context, done](IdentityResult who) {
    if (!who.ok()) return done(who.status());
    Caller caller{&context, std::move(*who)};
    done(check_admin(caller));
  };
  parts_.consensus.catch_up([this, &context, done = std::move(done), on_identified](const Status& read) {
    if (!read.ok()) return done(read);
    Identity who;
    const std::optional<Status> status = identify(context, &who);
    if (!status) return identify_later(context, on_identified);
    on_identified(status->ok() ? IdentityResult(std::move(who)) : IdentityResult(*status));
  });
}

void Access::token_for_members(const Caller& caller, std::function<void(const base::Result<std::string>&)> done) {
  const std::string_view own_token = token_of(*caller.context);
  if (!enabled() || !own_token.empty()) return done(std::string(own_token));
  tokens_.issue(caller.who.user, caller.context->peer, [done = std::move(done)](const Outcome& issued) {
    etcdserverpb::AuthenticateResponse response;
    if (!issued.status.ok()) return done(issued.status);
    if (!response.ParseFromString(issued.fields)) return done(errors::unmarshal());
    done(response.token());
  });
}

// --- open streams ---

bool Access::keeps_read_rights(Caller& caller, uint64_t* version) {
  const uint64_t before = std::exchange(*version, 0);
  if (!enabled()) return true;
  if (!check_login(caller).ok()) return false;
  *version = store_.permissions_version(caller.who.user);
  return *version == before || has_right_on_all_keys(caller.who, Right::kRead);
}

Access::Subscription Access::on_change(Recheck recheck) {
  rechecks_.emplace(++last_recheck_id_, std::move(recheck));
  return Subscription(*this, last_recheck_id_);
}

void Access::schedule_rechecks() {
  ++changes_;
  const bool idle = rechecks_left_ == 0;
  rechecks_left_ = rechecks_.size();
  if (idle && rechecks_left_ > 0) parts_.environment.loop.post([this] { run_rechecks(); });
}

// Runs the callbacks round-robin, a batch per loop turn, until all have run since the last change.
void Access::run_rechecks() {
  for (size_t checks = 0; rechecks_left_ > 0 && checks < kChecksPerTurn;) {
    if (rechecks_.empty()) rechecks_left_ = 0;
    if (rechecks_left_ == 0) return;
    auto next = rechecks_.upper_bound(rechecked_id_);
    if (next == rechecks_.end()) next = rechecks_.begin();
    --rechecks_left_;
    rechecked_id_ = next->first;
    const Recheck recheck = next->second;  // a copy, because it may unregister itself
    checks += 1 + recheck();
  }
  if (rechecks_left_ > 0) parts_.environment.loop.post([this] { run_rechecks(); });
}

// --- log entries ---

Status Access::check_entry(const wire::InternalRequest& request) const {
  if (!enabled()) return {};
  const Identity who{std::string(request.header.username), request.header.auth_revision};
  return auth::check_request(store_, who, request.op, request.body, parts_.lease_keys);
}

Outcome Access::apply(base::Index index, const wire::InternalRequest& request) {
  const Identity who{std::string(request.header.username), request.header.auth_revision};
  const bool was_enabled = enabled();
  const uint64_t revision = store_.revision();
  base::Result<std::string> answer = store_.apply(who, request.op, request.body);
  if (!answer.ok()) return {answer.status(), 0, {}};
  if (request.op == Op::kAuthenticate) {
    etcdserverpb::InternalAuthenticateRequest login;
    VERIFY(login.ParseFromArray(request.body.data(), static_cast<int>(request.body.size())));
    etcdserverpb::AuthenticateResponse response;
    response.set_token(tokens_.on_login(login.name(), login.simple_token(), index));
    *answer = response.SerializeAsString();
  }
  if (enabled() && !was_enabled) tokens_.on_enable(index);
  if (!enabled() && was_enabled) tokens_.on_disable();
  // A grant of a permission is not among these, because it may replace a wider one.
  const bool only_adds =
      request.op == Op::kAuthUserAdd || request.op == Op::kAuthRoleAdd || request.op == Op::kAuthUserGrantRole;
  if (enabled() != was_enabled || (store_.revision() != revision && !only_adds)) schedule_rechecks();
  return {Status(), parts_.current_revision(), std::move(*answer)};
}

std::optional<Identity> Access::identity_for_retry(const wire::RequestHeader& header) const {
  if (!enabled() || header.auth_revision == 0) return std::nullopt;
  const std::optional<auth::Store::Credentials> credentials = store_.credentials(header.username);
  if (!credentials || credentials->unchanged_since > header.auth_revision) return std::nullopt;
  return Identity{.user = std::string(header.username),
                  .revision = store_.revision(),
                  .author_kind = header.stamp.kind,
                  .author = std::string(header.stamp.author)};
}

}  // namespace member
