#include "proxy/grpc/open_access.h"

#include <utility>

#include "rpc.pb.h"

namespace proxy::grpc {

namespace {
constexpr base::Duration kAskInterval = std::chrono::seconds(1);
constexpr base::Duration kAccessPollTimeout = std::chrono::seconds(1);

// A missing user name is an invalid argument.
bool is_auth_refusal(const base::Status& status) {
  return status.code() == base::Code::kInvalidArgument || status.code() == base::Code::kPermissionDenied ||
         status.code() == base::Code::kUnauthenticated;
}
}  // namespace

bool OpenAccess::covers(const rpc::CallContext& client) {
  const auto shows = [&client](std::string_view name) { return client.metadata->find(name).data() != nullptr; };
  if (shows("token") || shows("authorization")) return false;
  has_anonymous_client_ = true;
  return state_ == AuthState::kDisabled;
}

void OpenAccess::close() {
  state_ = AuthState::kUnknown;
  for (const auto& forget : forgets_) forget();
}

// Sends an anonymous read in the branch of a transaction that is not taken, so that only its permission is checked. AuthStatus
// would add an entry to the log of a Go member.
asio::awaitable<OpenAccess::AuthState> OpenAccess::ask_members() {
  etcdserverpb::TxnRequest request;
  request.add_failure()->mutable_request_range()->set_key("grpc-proxy");
  etcdserverpb::TxnResponse response;
  const base::Status status = co_await members_.ask("/etcdserverpb.KV/Txn", request, response, kAccessPollTimeout);
  if (status.ok()) co_return AuthState::kDisabled;
  co_return is_auth_refusal(status) ? AuthState::kEnabled : AuthState::kUnknown;
}

asio::awaitable<bool> OpenAccess::confirm_enabled() {
  if (state_ != AuthState::kEnabled) co_return false;
  const AuthState current = co_await ask_members();
  co_return current == AuthState::kEnabled;
}

asio::awaitable<void> OpenAccess::follow() {
  for (bool running = true; running;) {
    // Members count and audit refused reads, so those are repeated only for clients that would be refused too.
    if (std::exchange(has_anonymous_client_, false) || state_ != AuthState::kEnabled) {
      const AuthState current = co_await ask_members();
      if (state_ == AuthState::kDisabled && current == AuthState::kEnabled) close();
      if (current != AuthState::kUnknown) state_ = current;
    }
    running = co_await members_.pause(kAskInterval);
  }
}

}  // namespace proxy::grpc
