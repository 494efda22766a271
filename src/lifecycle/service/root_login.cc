#include "lifecycle/service/root_login.h"

#include <chrono>
#include <cstdlib>
#include <memory>
#include <string>
#include <utility>

#include "auth/errors.h"
#include "auth/passwords.h"
#include "base/key_file.h"
#include "base/log.h"
#include "cluster/config.h"
#include "cluster/leftover_settings.h"
#include "cluster/v2_store.h"
#include "member/access/access.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/versions/release_monitor.h"
#include "mvcc/store.h"
#include "rpc.pb.h"

namespace lifecycle {
namespace {

constexpr auto kRootLoginRetry = std::chrono::seconds(1);

// The file takes precedence, and its final line breaks do not count, as in Bitnami's scripts.
std::string root_password_variable(const cluster::Config& config) {
  std::string found;
  for (const std::string& name : config.ignored_settings) {
    if (cluster::is_root_password(name) && !found.ends_with("_FILE")) found = name;
  }
  return found;
}

base::Result<std::string> read_root_password(const std::string& variable) {
  const char* const value = std::getenv(variable.c_str());
  std::string password = value == nullptr ? "" : value;
  if (variable.ends_with("_FILE")) {
    const base::Result<std::string> text = base::read_key_file(password);
    if (!text.ok()) return text.status();
    password = text->substr(0, text->find_last_not_of("\r\n") + 1);
  }
  if (password.empty()) return base::Status(base::Code::kInvalidArgument, "the password is empty");
  if (base::Status valid = auth::check_password(password); !valid.ok()) return valid;
  return password;
}

class RootLogin : public std::enable_shared_from_this<RootLogin> {
 public:
  RootLogin(const member::Components& parts, std::string password, std::function<void(const base::Status&)> done)
      : parts_(parts), password_(std::move(password)), done_(std::move(done)) {}

  void advance() {
    if (parts_.consensus.stopping()) return;
    const auth::Store& users = parts_.access.store();
    if (users.enabled()) return done_({});
    users.role_bytes(auth::kRoot) == 0 ? add_role() : hash_password();
  }

 private:
  void add_role() {
    etcdserverpb::AuthRoleAddRequest request;
    request.set_name(std::string(auth::kRoot));
    parts_.consensus.propose_message(wire::Op::kAuthRoleAdd, request, then(&RootLogin::advance));
  }

  void hash_password() {
    parts_.access.logins().hash(auth::kRoot, password_, [self = shared_from_this()](const base::Result<std::string>& hashed) {
      if (!hashed.ok()) return self->on_error(hashed.status());
      // Another member has finished meanwhile. This one's entries would now count as root's.
      if (self->parts_.access.enabled()) return self->advance();
      const std::optional<auth::Store::Credentials> root = self->parts_.access.store().credentials(auth::kRoot);
      if (!root) return self->add_user(*hashed);
      root->no_password ? self->delete_user() : self->change_password(*hashed);
    });
  }

  void add_user(const std::string& hashed) {
    etcdserverpb::AuthUserAddRequest request;
    request.set_name(std::string(auth::kRoot));
    request.set_hashedpassword(hashed);
    request.mutable_options()->set_no_password(false);
    parts_.consensus.propose_message(wire::Op::kAuthUserAdd, request, then(&RootLogin::grant_role));
  }

  // A user that was created without a password can never get one.
  void delete_user() {
    etcdserverpb::AuthUserDeleteRequest request;
    request.set_name(std::string(auth::kRoot));
    parts_.consensus.propose_message(wire::Op::kAuthUserDelete, request, then(&RootLogin::advance));
  }

  // Anyone may have created the user while the cluster was open.
  void change_password(const std::string& hashed) {
    etcdserverpb::AuthUserChangePasswordRequest request;
    request.set_name(std::string(auth::kRoot));
    request.set_hashedpassword(hashed);
    parts_.consensus.propose_message(wire::Op::kAuthUserChangePassword, request, then(&RootLogin::grant_role));
  }

  void grant_role() {
    etcdserverpb::AuthUserGrantRoleRequest request;
    request.set_user(std::string(auth::kRoot));
    request.set_role(std::string(auth::kRoot));
    parts_.consensus.propose_message(wire::Op::kAuthUserGrantRole, request, then(&RootLogin::check_releases));
  }

  void check_releases() { parts_.releases.check_auth_enable(then(&RootLogin::enable)); }

  void enable() {
    parts_.consensus.propose_message(wire::Op::kAuthEnable, etcdserverpb::AuthEnableRequest(), then(&RootLogin::advance));
  }

  member::Consensus::Done then(void (RootLogin::*next)()) {
    return [self = shared_from_this(), next](const base::Status& status) {
      status.ok() ? ((*self).*next)() : self->on_error(status);
    };
  }

  void on_error(const base::Status& error) {
    const bool another_was_first =
        error == auth::errors::role_exists() || error == auth::errors::user_exists() || parts_.access.enabled();
    if (another_was_first || parts_.consensus.stopping()) return advance();
    base::log::warn("cannot enable authentication yet, so no client is served", {{"error", error}});
    parts_.environment.loop.after(kRootLoginRetry, [self = shared_from_this()] { self->advance(); });
  }

  const member::Components& parts_;
  const std::string password_;
  const std::function<void(const base::Status&)> done_;
};

}  // namespace

base::Status check_root_password(const cluster::Config& config) {
  const std::string variable = root_password_variable(config);
  const base::Status read = variable.empty() ? base::Status() : read_root_password(variable).status();
  return read.ok() ? read : read.with_context(variable);
}

void set_up_root_login(const member::Components& parts, std::function<void(const base::Status&)> done) {
  const std::string variable = root_password_variable(parts.config);
  const bool is_new = parts.store.current_revision() == 1 && parts.v2_store.index() == 0;
  if (variable.empty() || parts.access.enabled() || !is_new) return done({});
  base::Result<std::string> password = read_root_password(variable);
  if (!password.ok()) return done({password.status().code(), variable + ": " + std::string(password.status().text())});
  base::log::info("enabling authentication in the new cluster", {{"variable-name", variable}});
  std::make_shared<RootLogin>(parts, std::move(*password), std::move(done))->advance();
}

}  // namespace lifecycle
