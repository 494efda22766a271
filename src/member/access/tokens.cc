#include "member/access/tokens.h"

#include <algorithm>

#include "auth/errors.h"
#include "base/brief_log.h"
#include "base/bytes.h"
#include "base/key_file.h"
#include "base/log.h"
#include "member/access/side_work.h"
#include "member/errors.h"
#include "raft_internal.pb.h"
#include "storage/keyspace.h"

namespace member {

using base::Index;
using base::Result;
using base::Status;

namespace {

// The row in bucket meta that holds the index of the entry that enabled auth. Go members do not write it and leave it alone.
constexpr std::string_view kEnabledAtRow = "authEnabledIndex";

// 0: unknown.
Result<Index> read_enabled_at(const storage::Backend& backend) {
  const Result<std::optional<std::string>> row = storage::read_row(backend, storage::Bucket::kMeta, kEnabledAtRow);
  if (!row.ok()) return row.status();
  return Index(row->has_value() && (*row)->size() == sizeof(uint64_t) ? base::load_be64((*row)->data()) : 0);
}

Outcome token_outcome(const AccessParts& parts, const std::string& token) {
  etcdserverpb::AuthenticateResponse response;
  response.set_token(token);
  return {Status(), parts.current_revision(), response.SerializeAsString()};
}

std::chrono::seconds simple_token_ttl(const cluster::Config& config) {
  return std::chrono::seconds(std::min<uint64_t>(config.auth_token_ttl_s, uint64_t{1} << 30));
}

// Unlike a PEM key, the first bytes of an HMAC secret are a valid key. Other members would refuse its tokens, and anyone could
// guess a very short one and sign a token for root.
Status check_secret_not_cut_off(const auth::JwtOptions& options, std::string_view in_use, std::string_view fresh) {
  constexpr size_t kStrongSecretBytesMin = 32;  // RFC 7518, 3.2
  if (!options.sign_method.starts_with("HS") || fresh.size() >= in_use.size()) return {};
  if (fresh.size() >= kStrongSecretBytesMin && !in_use.starts_with(fresh)) return {};
  return Status(base::Code::kInvalidArgument,
                "the secret in " + options.private_key_path + " may be cut off; if it is complete, restart the member");
}

class IssueWaiter final : public Waiter {
 public:
  explicit IssueWaiter(std::function<void(Outcome)> done) : done_(std::move(done)) {}
  void done(Outcome outcome) override { done_(std::move(outcome)); }

 private:
  std::function<void(Outcome)> done_;
};

}  // namespace

Tokens::Tokens(const AccessParts& parts, const auth::Store& store, SideWork& side_work, std::string secret)
    : parts_(parts), store_(store), side_work_(side_work), simple_(store, std::move(secret), simple_token_ttl(parts.config)) {}

base::Duration Tokens::ttl() const { return kind_ == Kind::kJwt ? jwt_options_.ttl : simple_token_ttl(parts_.config); }

std::string Tokens::description() const {
  if (kind_ != Kind::kJwt) return kind_ == Kind::kSimple ? "simple" : "none";
  return "jwt with the " + jwt_options_.sign_method + " key " + jwt_->fingerprint(base::hex(parts_.cluster_id));
}

Result<Tokens::Keys> Tokens::read_keys(const auth::JwtOptions& options) {
  Keys keys;
  for (const auto& [path, into] :
       {std::pair(&options.public_key_path, &keys.public_key), {&options.private_key_path, &keys.private_key}}) {
    if (path->empty()) continue;
    Result<std::string> read = base::read_key_bytes(*path);  // unchanged, because an HMAC secret is binary
    if (!read.ok()) return read.status();
    *into = std::move(*read);
  }
  return keys;
}

Status Tokens::check_keys(const std::string& flag) {
  if (!flag.starts_with("jwt,")) return {};
  const Result<auth::JwtOptions> options = auth::parse_jwt_options(flag);
  if (!options.ok()) return options.status();
  const Result<Keys> keys = read_keys(*options);
  return keys.ok() ? auth::Jwt::make(*options, keys->public_key, keys->private_key).status() : keys.status();
}

Status Tokens::open() {
  const std::string& flag = parts_.config.auth_token;
  if (flag.empty()) kind_ = Kind::kNone;
  if (!flag.starts_with("jwt,")) return {};
  kind_ = Kind::kJwt;
  Result<auth::JwtOptions> options = auth::parse_jwt_options(flag);
  if (!options.ok()) return options.status();
  jwt_options_ = std::move(*options);
  Result<Keys> keys = read_keys(jwt_options_);
  if (!keys.ok()) {
    base::log::error("problem loading JWT options", {{"error", keys.status()}});
    return Status(base::Code::kInvalidArgument, "auth: invalid auth options");
  }
  keys_ = std::move(*keys);
  Result<std::shared_ptr<const auth::Jwt>> jwt = auth::Jwt::make(jwt_options_, keys_.public_key, keys_.private_key);
  if (!jwt.ok()) return jwt.status();
  jwt_ = std::move(*jwt);
  return {};
}

Status Tokens::on_recover(Index applied) {
  tick_time_ = parts_.environment.loop.clock().now();
  tick_unix_s_ = unix_s();
  oldest_revision_ = store_.revision();
  const Result<Index> stored = read_enabled_at(parts_.backend);
  if (!stored.ok()) return stored.status();
  if (*stored <= applied) {
    enabled_at_ = *stored;
  } else {  // A restore started a new log.
    storage::erase_row(parts_.backend, storage::Bucket::kMeta, kEnabledAtRow);
  }
  return {};
}

void Tokens::set_enabled_at(Index index) {
  oldest_revision_ = store_.revision();
  enabled_at_ = index;
  simple_.clear();
}

void Tokens::on_enable(Index index) {
  std::string row;
  base::append_be64(row, index.value());
  storage::put_row(parts_.backend, storage::Bucket::kMeta, kEnabledAtRow, row);
  set_enabled_at(index);
}

// Auth may have been disabled and enabled again in the entries that this member missed.
Status Tokens::on_snapshot(bool was_enabled, Index index) {
  const Result<Index> stored = read_enabled_at(parts_.backend);
  if (!stored.ok()) return stored.status();
  if (!store_.enabled()) {
    simple_.clear();
  } else if (*stored > Index(0) && *stored != enabled_at_) {
    set_enabled_at(*stored);
  } else if (*stored == Index(0) && !was_enabled) {  // A Go member sent the snapshot.
    set_enabled_at(index);
  }
  return {};
}

void Tokens::on_caught_up() {
  has_caught_up_ = true;
  had_leader_at_ = parts_.environment.loop.clock().now();
}

// A member that was paused or cut off for longer than the TTL may be sent logins whose tokens have expired.
bool Tokens::is_out_of_touch(base::Instant now) const {
  return now - had_leader_at_ > std::max<base::Duration>(ttl(), std::chrono::milliseconds(parts_.config.election_ms));
}

void Tokens::catch_up_after_outage(base::Instant now) {
  if (!has_caught_up_ || is_catching_up_ || parts_.consensus.leader() == base::kNoNode) return;
  if (!is_out_of_touch(now)) return on_caught_up();
  is_catching_up_ = true;
  parts_.consensus.linearizable_barrier([this](const Status& read) {
    is_catching_up_ = false;
    if (read.ok()) on_caught_up();
  });
}

void Tokens::tick(base::Instant now) {
  catch_up_after_outage(now);
  tick_time_ = now;
  tick_unix_s_ = unix_s();
  if (kind_ != Kind::kJwt || reloading_keys_ || now < reload_keys_at_) return;
  reload_keys_at_ = now + kKeyReloadInterval;
  reload_keys();
}

void Tokens::reload_keys() {
  struct Reload {
    Keys keys;
    Status status;
    std::shared_ptr<const auth::Jwt> jwt;  // null: nothing has changed
  };
  auto reload = std::make_shared<Reload>();
  reloading_keys_ = true;
  side_work_.run(
      SideWork::Kind::kShort, {}, deadline(),
      [reload, options = jwt_options_, current = keys_] {
        Result<Keys> keys = read_keys(options);
        reload->status = keys.status();
        if (!keys.ok() || *keys == current) return;
        Result<std::shared_ptr<const auth::Jwt>> jwt = auth::Jwt::make(options, keys->public_key, keys->private_key);
        reload->status = jwt.ok() ? check_secret_not_cut_off(options, current.private_key, keys->private_key) : jwt.status();
        if (!reload->status.ok()) return;
        reload->keys = std::move(*keys);
        reload->jwt = std::move(*jwt);
      },
      [this, reload](const Status& job_status) {
        reloading_keys_ = false;
        if (!job_status.ok()) return;
        reload_error_ = reload->status;
        if (!reload->status.ok()) {
          return base::log::warn("failed to reload the JWT keys; the previous keys stay in use",
                                 {{"error", reload->status}, base::log::begins("JWT keys")});
        }
        base::log::notice_end("JWT keys", "the JWT key files are valid again");
        if (reload->jwt == nullptr) return;
        base::log::info("reloaded the JWT keys");
        jwt_ = reload->jwt;
        keys_ = std::move(reload->keys);
        jwt_cache_.clear();
      });
}

int64_t Tokens::unix_s() const { return parts_.environment.loop.clock().unix_ns() / 1'000'000'000; }

base::Instant Tokens::deadline() const { return parts_.environment.loop.clock().now() + parts_.consensus.request_timeout(); }

// --- verification ---

std::optional<Status> Tokens::find(std::string_view token, auth::Identity* who) {
  if (kind_ == Kind::kNone) return auth::errors::bad_token();
  if (kind_ == Kind::kJwt) {
    const auto cached = jwt_cache_.find(token);
    if (cached == jwt_cache_.end()) return std::nullopt;
    if (tick_unix_s_ < cached->second.expires_s) {
      IdentityResult found = identity_from_claims(cached->second);
      if (found.ok()) *who = std::move(*found);
      return found.status();
    }
    jwt_cache_.erase(cached);
    return auth::errors::bad_token();
  }
  const auth::SimpleTokens::Lookup found = simple_.find(token, parts_.consensus.applied_index(), tick_time_);
  if (found.state == auth::SimpleTokens::State::kNotApplied) return std::nullopt;
  if (found.state == auth::SimpleTokens::State::kInvalid) return auth::errors::bad_token();
  who->user = found.user;
  who->login = found.login;
  who->revision = store_.revision();
  return Status();
}

// etcd refuses a JWT once any user or role has changed. Here it is valid until its own user changes.
Tokens::IdentityResult Tokens::identity_from_claims(const auth::JwtClaims& claims) const {
  const std::optional<auth::Store::Credentials> credentials = store_.credentials(claims.user);
  if (!credentials) return auth::errors::bad_token();
  if (claims.revision < credentials->since) return auth::errors::old_revision();
  if (claims.revision < oldest_revision_ && jwt_->can_sign()) return auth::errors::old_revision();
  return auth::Identity{claims.user, store_.revision(), claims.expires_s};
}

void Tokens::find_later(std::string token, std::string_view peer, std::function<void(IdentityResult)> done) {
  if (kind_ == Kind::kSimple) {
    // If the token is real, its entry is committed, and the barrier waits until it is applied.
    return parts_.consensus.linearizable_barrier([this, token = std::move(token), done = std::move(done)](const Status& read) {
      auth::Identity who;
      const Status status = read.ok() ? find(token, &who).value_or(auth::errors::bad_token()) : read;
      done(status.ok() ? IdentityResult(std::move(who)) : IdentityResult(status));
    });
  }
  auto claims = std::make_shared<Result<auth::JwtClaims>>(auth::errors::bad_token());
  auto text = std::make_shared<const std::string>(std::move(token));
  side_work_.run(
      SideWork::Kind::kShort, peer, deadline(),
      [claims, text, jwt = jwt_, now_s = unix_s()] { *claims = jwt->read(*text, now_s); },
      [this, claims, text, jwt = jwt_, done = std::move(done)](const Status& job_status) {
        if (!job_status.ok()) return done(job_status);
        if (!claims->ok()) {
          base::log::debug("rejected a JWT", {{"error", claims->status()}});
          return done(auth::errors::bad_token());
        }
        if (jwt == jwt_) {
          if (jwt_cache_.size() >= kCachedJwtsMax) jwt_cache_.erase(jwt_cache_.begin());
          jwt_cache_.insert_or_assign(*text, **claims);
        }
        done(identity_from_claims(**claims));
      });
}

// --- issuing ---

void Tokens::issue(const std::string& user, std::string_view peer, std::function<void(Outcome)> done) {
  if (kind_ == Kind::kNone) return done({auth::errors::login_failed(), 0, {}});
  if (kind_ == Kind::kSimple) {
    etcdserverpb::InternalAuthenticateRequest request;
    request.set_name(user);
    request.set_simple_token(simple_.make_prefix());
    return parts_.consensus.propose_own(wire::Op::kAuthenticate, request.SerializeAsString(),
                                        std::make_unique<IssueWaiter>(std::move(done)));
  }
  const std::chrono::seconds ttl = std::chrono::duration_cast<std::chrono::seconds>(jwt_options_.ttl);
  const auth::JwtClaims claims{user, store_.revision(), unix_s() + ttl.count()};
  auto token = std::make_shared<Result<std::string>>(std::string());
  side_work_.run(
      SideWork::Kind::kShort, peer, deadline(), [claims, token, jwt = jwt_] { *token = jwt->sign(claims); },
      [this, token, done = std::move(done)](const Status& job_status) {
        const Status result = job_status.ok() ? token->status() : job_status;
        if (!result.ok()) return done({result, 0, {}});
        done(token_outcome(parts_, **token));
      });
}

std::string Tokens::on_login(std::string_view user, std::string_view token_prefix, Index index) {
  if (kind_ != Kind::kSimple) return {};
  const base::Instant now = parts_.environment.loop.clock().now();
  std::string token = auth::simple_token(token_prefix, index);
  if (has_caught_up_ && !is_out_of_touch(now)) simple_.record(token, user, now);
  return token;
}

}  // namespace member
