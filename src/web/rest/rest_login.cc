#include "web/rest/rest_login.h"

#include "auth/errors.h"
#include "auth/mac.h"
#include "base/bytes.h"
#include "rpc.pb.h"

namespace web {

using base::Result;
using base::Status;

void BasicLogins::log_in(rpc::LocalCalls& calls, const base::Clock& clock, const rpc::HttpRequest& http,
                         std::function<void(Result<std::string>)> done) {
  const std::string_view authorization = http.headers.find("authorization");
  std::string digest = auth::mac(secret_, {authorization});
  const auto cached = cache_.find(digest);
  if (cached != cache_.end() && clock.now() < cached->second.expires_at) return done(cached->second.token);
  const std::optional<std::string> credentials = base::base64_decode(authorization.substr(authorization.find(' ') + 1));
  const size_t colon = credentials ? credentials->find(':') : std::string::npos;
  if (colon == std::string::npos) return done(auth::errors::login_failed());
  etcdserverpb::AuthenticateRequest request;
  request.set_name(credentials->substr(0, colon));
  request.set_password(credentials->substr(colon + 1));
  const auto logged_in = [this, &clock, digest = std::move(digest), done = std::move(done)](const rpc::LocalAnswer& answer) {
    if (!answer.status.ok()) return done(answer.status);
    etcdserverpb::AuthenticateResponse response;
    if (!response.ParseFromString(answer.message)) return done(auth::errors::login_failed());
    if (cache_.size() >= kCachedTokensMax) cache_.clear();
    cache_[digest] = {response.token(), clock.now() + cache_ttl_};
    done(response.token());
  };
  rpc::LocalCaller caller;
  caller.peer = http.peer;
  (void)calls.call("/etcdserverpb.Auth/Authenticate", std::move(caller), request.SerializeAsString(), logged_in);
}

void BasicLogins::forget(std::string_view token) {
  absl::erase_if(cache_, [token](const auto& entry) { return entry.second.token == token; });
}

}  // namespace web
