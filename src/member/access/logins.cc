#include "member/access/logins.h"

#include <openssl/crypto.h>
#include <openssl/sha.h>

#include "auth/errors.h"
#include "auth/mac.h"
#include "base/bytes.h"
#include "base/log.h"
#include "member/access/side_work.h"
#include "member/access/tokens.h"
#include "member/errors.h"
#include "rpc.pb.h"
#include "rpc/server.h"
#include "rpc/snapshot_login.h"

namespace member {

using base::Result;
using base::Status;

namespace {

int bcrypt_cost(const cluster::Config& config) {
  const uint64_t cost = config.bcrypt_cost;
  if (cost >= auth::kBcryptCostMin && cost <= auth::kBcryptCostMax) return static_cast<int>(cost);
  base::log::warn("use default bcrypt cost instead of the invalid given cost", {{"min-cost", auth::kBcryptCostMin},
                                                                                {"max-cost", auth::kBcryptCostMax},
                                                                                {"default-cost", auth::kBcryptCostDefault},
                                                                                {"given-cost", cost}});
  return auth::kBcryptCostDefault;
}

}  // namespace

Logins::Logins(const AccessParts& parts, const auth::Store& store, SideWork& side_work, Tokens& tokens, std::string secret)
    : parts_(parts),
      store_(store),
      side_work_(side_work),
      tokens_(tokens),
      secret_(std::move(secret)),
      cost_(bcrypt_cost(parts.config)),
      remembered_(auth::mac(secret_, {"passwords"})) {}

std::string Logins::new_salt() {
  std::string number;
  base::append_be64(number, ++salts_);
  return auth::mac(secret_, {"salt", number}).substr(0, auth::kSaltBytes);
}

// The members that wrote such entries accepted a password of any length and hashed its first 72 bytes.
Result<std::string> Logins::hash_now(std::string_view password) {
  return auth::hash_password(password.substr(0, auth::kPasswordBytesMax), cost_, new_salt());
}

void Logins::hash(std::string_view user, std::string password, std::function<void(Result<std::string>)> done) {
  if (Status valid = auth::check_password(password); !valid.ok()) return done(valid);
  std::string previous(store_.credentials(user).value_or(auth::Store::Credentials()).password);
  auto hashed = std::make_shared<Result<std::string>>(std::string());
  side_work_.run(
      SideWork::Kind::kLong, {}, parts_.environment.loop.clock().now() + parts_.consensus.request_timeout(),
      [hashed, password = std::move(password), cost = cost_, salt = new_salt(), previous = std::move(previous)] {
        *hashed = auth::hash_password(password, cost, salt, previous);
      },
      [hashed, done = std::move(done)](const Status& status) {
        if (!status.ok()) return done(status);
        if (!hashed->ok()) return done(hashed->status());
        done(base::base64_encode(**hashed));
      });
}

// --- logins ---

void Logins::log_in(std::string user, std::string password, const rpc::CallContext& context, Done done) {
  auto login = std::make_shared<Login>(Login{std::move(user), std::move(password), std::string(context.peer), std::move(done)});
  const bool for_snapshot = context.metadata != nullptr && !context.metadata->find(rpc::kSnapshotLoginField).empty();
  // A client's dial timeout is shorter than the wait for an election.
  const auto may_be_local = [this, for_snapshot] { return for_snapshot && parts_.consensus.leader() == base::kNoNode; };
  login->is_local = may_be_local() && !parts_.consensus.stopping();
  if (login->is_local) return check(login);
  // A lagging member may not know the user yet, or may still have the old password.
  const auto on_read = [this, login = std::move(login), may_be_local](const Status& read) {
    login->is_local = may_be_local();
    read.ok() ? check(login) : login->done({read, 0, {}});
  };
  for_snapshot ? parts_.consensus.catch_up(on_read) : parts_.consensus.linearizable_barrier(on_read);
}

// Checks against the current state. Runs again if the credentials change during the login.
void Logins::check(const LoginPtr& login) {
  if (!store_.enabled()) return login->done({auth::errors::not_enabled(), 0, {}});
  const std::optional<auth::Store::Credentials> credentials = store_.credentials(login->user);
  if (credentials && credentials->no_password) return refuse(login, auth::errors::no_password_user());
  std::string hashed(credentials ? credentials->password : std::string_view());
  if (!hashed.empty() && remembered_.contains(login->user, login->password, hashed)) return issue(login, std::move(hashed));
  compare(login, std::move(hashed));
}

// An unknown user has no hash, but takes as long and gets the same error as a wrong password.
void Logins::compare(const LoginPtr& login, std::string hashed) {
  if (waiting_ >= kWaitingMax) return login->done({errors::too_many_requests(), 0, {}});
  const std::string key = auth::mac(secret_, {login->user, login->password, hashed});
  std::vector<LoginPtr>& identical = comparing_[key];
  identical.push_back(login);
  ++waiting_;
  if (identical.size() > 1) return;
  auto matches = std::make_shared<bool>(false);
  side_work_.run(
      SideWork::Kind::kLong, login->peer, parts_.environment.loop.clock().now() + parts_.consensus.request_timeout(),
      [matches, password = login->password, hashed, cost = cost_] {
        *matches = auth::password_matches(password, hashed, cost);
      },
      [this, key, hashed, matches](const Status& status) {
        on_compared(key, hashed, status.ok() ? Result<bool>(*matches) : Result<bool>(status));
      });
}

void Logins::on_compared(const std::string& key, const std::string& hashed, const Result<bool>& matched) {
  const auto found = comparing_.find(key);
  const std::vector<LoginPtr> logins = std::move(found->second);
  comparing_.erase(found);
  waiting_ -= logins.size();
  for (const LoginPtr& login : logins) {
    if (!matched.ok()) {
      login->done({matched.status(), 0, {}});
    } else if (!*matched) {
      if (!hashed.empty()) base::log::info("invalid password", {{"user-name", login->user}});
      refuse(login, auth::errors::login_failed());
    } else {
      remembered_.insert(login->user, login->password, hashed);
      check(login);
    }
  }
}

void Logins::issue(const LoginPtr& login, std::string hashed) {
  if (login->is_local) {
    etcdserverpb::AuthenticateResponse response;
    response.set_token(snapshot_token(login->user, hashed, unix_s() + kSnapshotTokenSeconds));
    return login->done({Status(), parts_.current_revision(), response.SerializeAsString()});
  }
  tokens_.issue(login->user, login->peer, [this, login, hashed = std::move(hashed)](Outcome outcome) {
    const std::optional<auth::Store::Credentials> current = store_.credentials(login->user);
    // The password changed meanwhile, and the token would be valid for the new one.
    if (outcome.status.ok() && (!current || current->password != hashed)) return check(login);
    login->done(std::move(outcome));
  });
}

void Logins::refuse(const LoginPtr& login, const Status& why) const {
  base::log::warn("invalid authentication was requested", {{"user", login->user}, {"error", why}});
  login->done({why, 0, {}});
}

// --- snapshot tokens ---

uint64_t Logins::unix_s() const { return static_cast<uint64_t>(parts_.environment.loop.clock().unix_ns() / 1'000'000'000); }

// The prefix, then in base64: the expiry (8 bytes), a MAC that also covers the password's hash, and the user.
std::string Logins::snapshot_token(std::string_view user, std::string_view hashed, uint64_t expires_s) const {
  std::string bytes;
  base::append_be64(bytes, expires_s);
  bytes += auth::mac(secret_, {"snapshot token", bytes, user, hashed});
  bytes += user;
  return std::string(kSnapshotTokenPrefix) + base::base64_encode(bytes);
}

Status Logins::find_snapshot_token(std::string_view token, std::string_view path, auth::Identity* who) const {
  constexpr size_t kUserOffset = sizeof(uint64_t) + SHA256_DIGEST_LENGTH;
  const std::string bytes = base::base64_decode(token.substr(kSnapshotTokenPrefix.size())).value_or("");
  if (path != "/etcdserverpb.Maintenance/Snapshot" || bytes.size() < kUserOffset) return auth::errors::bad_token();
  const uint64_t expires_s = base::load_be64(bytes.data());
  const std::string user = bytes.substr(kUserOffset);
  const std::optional<auth::Store::Credentials> credentials = store_.credentials(user);
  if (!credentials || unix_s() >= expires_s) return auth::errors::bad_token();
  const std::string expected = snapshot_token(user, credentials->password, expires_s);
  if (token.size() != expected.size() || CRYPTO_memcmp(token.data(), expected.data(), token.size()) != 0) {
    return auth::errors::bad_token();
  }
  *who = auth::Identity{user, store_.revision()};
  return {};
}

}  // namespace member
