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
  return open_ && !shows("token") && !shows("authorization");
}

void OpenAccess::close() {
  open_ = false;
  for (const auto& forget : forgets_) forget();
}

asio::awaitable<void> OpenAccess::follow() {
  do {
    const etcdserverpb::AuthStatusRequest request;
    etcdserverpb::AuthStatusResponse response;
    const base::Status asked = co_await members_.ask("/etcdserverpb.Auth/AuthStatus", request, response, kAuthStatusTimeout);
    if (asked.ok() ? response.enabled() : is_auth_refusal(asked)) known_closed_ = true;
    if (asked.ok() && !response.enabled()) {
      open_ = true;
      known_closed_ = false;
    } else if (open_) {
      close();
    }
  } while (co_await members_.pause(kAskInterval));
}

}  // namespace proxy::grpc
