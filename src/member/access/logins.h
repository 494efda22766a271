// Turns a user name and password into a token. bcrypt runs on other threads and successes are cached; identical concurrent
// logins share one comparison. Owner: core loop. Source: etcd EtcdServer.Authenticate, UserAdd.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "auth/passwords.h"
#include "auth/store.h"
#include "auth/string_map.h"
#include "base/status.h"
#include "member/access/access_parts.h"
#include "member/waiters.h"

namespace rpc {
struct CallContext;
}

namespace member {

class SideWork;
class Tokens;

class Logins {
 public:
  static constexpr size_t kWaitingMax = 50'000;
  static constexpr std::string_view kSnapshotTokenPrefix = "snapshot:";
  static constexpr int64_t kSnapshotTokenSeconds = 60;

  // `secret` is random and private to this process.
  Logins(const AccessParts& parts, const auth::Store& store, SideWork& side_work, Tokens& tokens, std::string secret);

  // `done` receives the fields of an AuthenticateResponse, or etcd's error. If the call has rpc::kSnapshotLoginField and there
  // is no leader, the local state counts, as it does for tokens and certificates. The result is then a snapshot token.
  using Done = std::move_only_function<void(Outcome)>;
  void log_in(std::string user, std::string password, const rpc::CallContext& context, Done done);

  // A snapshot token is valid only in this process, only to begin Maintenance.Snapshot, and only briefly.
  static bool is_snapshot_token(std::string_view token) { return token.starts_with(kSnapshotTokenPrefix); }
  // `path` is the method of the call. kUnauthenticated: the token is not valid for it.
  base::Status find_snapshot_token(std::string_view token, std::string_view path, auth::Identity* who) const;

  // Computes an entry's `hashedPassword`. Errors: the password cannot be hashed, or the queue is full.
  void hash(std::string_view user, std::string password, std::function<void(base::Result<std::string>)> done);
  // Blocks. For entries from members before 3.5, which hold clear-text passwords.
  base::Result<std::string> hash_now(std::string_view password);

 private:
  struct Login {
    std::string user, password, peer;
    Done done;
    bool is_local = false;  // no quorum has confirmed the state
  };
  using LoginPtr = std::shared_ptr<Login>;
  void check(const LoginPtr& login);
  void compare(const LoginPtr& login, std::string hashed);
  void on_compared(const std::string& key, const std::string& hashed, const base::Result<bool>& matched);
  void issue(const LoginPtr& login, std::string hashed);
  void refuse(const LoginPtr& login, const base::Status& why) const;
  std::string snapshot_token(std::string_view user, std::string_view hashed, uint64_t expires_s) const;
  uint64_t unix_s() const;
  std::string new_salt();

  const AccessParts& parts_;
  const auth::Store& store_;
  SideWork& side_work_;
  Tokens& tokens_;
  const std::string secret_;
  const int cost_;
  auth::PasswordCache remembered_;
  auth::StringMap<std::vector<LoginPtr>> comparing_;  // by a digest of user, password and hash
  size_t waiting_ = 0;                                // in comparing_
  uint64_t salts_ = 0;
};

}  // namespace member
