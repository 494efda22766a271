#include "proxy/grpc/open_access.h"

#include "rpc.pb.h"

namespace proxy::grpc {

namespace {
constexpr base::Duration kAskInterval = std::chrono::seconds(1);
constexpr base::Duration kAuthStatusTimeout = std::chrono::seconds(1);

// With authentication on, a member may refuse AuthStatus itself. A missing user name is an invalid argument.
bool is_auth_refusal(const base::Status& status) {
  return status.code() == base::Code::kInvalidArgument || status.code() == base::Code::kPermissionDenied ||
         status.code() == base::Code::kUnauthenticated;
}
}  // namespace

bool OpenAccess::covers(const rpc::CallContext& client) const {
  const auto shows = [&client](std::string_view name) { return client.metadata->find(name).data() != nullptr; };
  return state_ == AuthState::kDisabled && !shows("token") && !shows("authorization");
}

void OpenAccess::close() {
  state_ = AuthState::kUnknown;
  for (const auto& forget : forgets_) forget();
}

asio::awaitable<OpenAccess::AuthState> OpenAccess::ask_members() {
  const etcdserverpb::AuthStatusRequest request;
  etcdserverpb::AuthStatusResponse response;
  const base::Status status = co_await members_.ask("/etcdserverpb.Auth/AuthStatus", request, response, kAuthStatusTimeout);
  if (status.ok()) co_return response.enabled() ? AuthState::kEnabled : AuthState::kDisabled;
  co_return is_auth_refusal(status) ? AuthState::kEnabled : AuthState::kUnknown;
}

asio::awaitable<bool> OpenAccess::confirm_enabled() {
  if (state_ != AuthState::kEnabled) co_return false;
  const AuthState current = co_await ask_members();
  co_return current == AuthState::kEnabled;
}

asio::awaitable<void> OpenAccess::follow() {
  do {
    const AuthState current = co_await ask_members();
    if (state_ == AuthState::kDisabled && current != AuthState::kDisabled) close();
    state_ = current;
  } while (co_await members_.pause(kAskInterval));
}

}  // namespace proxy::grpc
