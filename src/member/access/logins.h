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
#include "member/access/access_host.h"
#include "member/waiters.h"

namespace member {

class SideWork;
class Tokens;

class Logins {
 public:
  static constexpr size_t kWaitingMax = 50'000;

  // `secret` is random and private to this process.
  Logins(const AccessParts& parts, const auth::Store& store, SideWork& side_work, Tokens& tokens, std::string secret);

  // `done` receives the fields of an AuthenticateResponse, or etcd's error. `peer` is the client's address.
  using Done = std::function<void(Outcome)>;
  void log_in(std::string user, std::string password, std::string_view peer, Done done);

  // Computes an entry's `hashedPassword`. Errors: the password cannot be hashed, or the queue is full.
  void hash(std::string password, std::function<void(base::Result<std::string>)> done);
  // Blocks. For entries from members before 3.5, which hold clear-text passwords.
  base::Result<std::string> hash_now(std::string_view password);

 private:
  struct Login {
    std::string user, password, peer;
    Done done;
  };
  using LoginPtr = std::shared_ptr<Login>;
  void check(const LoginPtr& login);
  void compare(const LoginPtr& login, std::string hashed);
  void on_compared(const std::string& key, const std::string& hashed, const base::Result<bool>& matched);
  void issue(const LoginPtr& login, std::string hashed);
  void refuse(const LoginPtr& login, const base::Status& why) const;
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
