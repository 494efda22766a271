#include "proxy/grpc/registration.h"

#include <unistd.h>

#include "base/json/document.h"
#include "base/json/writer.h"
#include "base/log.h"
#include "client/key_requests.h"
#include "rpc.pb.h"

namespace proxy::grpc {

namespace pb = etcdserverpb;
using base::Code;
using base::Result;
using base::Status;
using nlohmann::json;

namespace {

constexpr base::Duration kAskTimeout = std::chrono::seconds(5);
constexpr base::Duration kRetryPause = std::chrono::seconds(1);
constexpr base::Duration kRefreshTimeout = std::chrono::seconds(1);
constexpr int64_t kProxiesMax = 1000;  // in a MemberList response

std::string host_name() {
  char name[256] = "";
  (void)gethostname(name, sizeof name - 1);
  return name;
}

// {"Op":0,"Addr":"127.0.0.1:23790","Metadata":"{\"name\":\"host\"}"}
std::string entry_text(const std::string& address) {
  return base::flat_json({{"Op", 0}, {"Addr", address}, {"Metadata", base::flat_json({{"name", host_name()}})}});
}

// False if the value is not a proxy's registration.
bool read_entry(const std::string& text, pb::Member& member) {
  const json entry = base::parse_json(text);
  if (!entry.is_object() || !entry.contains("Addr") || !entry["Addr"].is_string()) return false;
  member.add_clienturls(entry["Addr"].get<std::string>());
  if (!entry.contains("Metadata") || !entry["Metadata"].is_string()) return true;
  const json metadata = base::parse_json(entry["Metadata"].get<std::string>());
  if (metadata.is_object() && metadata.contains("name") && metadata["name"].is_string()) {
    member.set_name(metadata["name"].get<std::string>());
  }
  return true;
}

}  // namespace

asio::awaitable<void> Registration::run() {
  while (!members_.stopped()) {
    int64_t lease = 0;
    Status status = co_await register_once(&lease);
    if (status.ok()) {
      base::log::info("registered session with lease", {{"addr", config_.advertise_url}, {"lease-ttl", config_.resolver_ttl}});
      status = co_await keep_alive(lease);
      if (!members_.stopped()) {
        base::log::warn("session expired; possible network partition or server restart", {{"error", status}});
        base::log::warn("creating a new session to rejoin");
      }
    } else {
      base::log::warn("failed to create a session", {{"error", status}});
      if (lease != 0) (void)co_await revoke(lease);
    }
    (void)co_await members_.pause(kRetryPause);
  }
}

asio::awaitable<Status> Registration::register_once(int64_t* lease) {
  pb::LeaseGrantRequest grant;
  grant.set_ttl(config_.resolver_ttl);
  pb::LeaseGrantResponse granted;
  const Status asked = co_await members_.ask("/etcdserverpb.Lease/LeaseGrant", grant, granted, kAskTimeout);
  if (!asked.ok()) co_return asked;
  *lease = granted.id();
  pb::PutRequest put;
  put.set_key(config_.key_prefix + config_.resolver_prefix + "/" + config_.advertise_url);
  put.set_value(entry_text(config_.advertise_url));
  put.set_lease(*lease);
  pb::PutResponse done;
  co_return co_await members_.ask("/etcdserverpb.KV/Put", put, done, kAskTimeout);
}

// Renews the lease until it is lost or the proxy stops.
asio::awaitable<Status> Registration::keep_alive(int64_t lease) {
  const base::Duration interval = std::chrono::seconds(config_.resolver_ttl) / 3;
  while (co_await members_.pause(interval)) {
    rpc::CallOptions options;
    options.wait_for_ready = true;
    const Result<int64_t> ttl = co_await members_.renew(lease, std::move(options));
    if (!ttl.ok()) co_return ttl.status();
    if (*ttl <= 0) co_return Status(Code::kNotFound, "the lease has expired");
    rpc::CallOptions anonymous;
    co_await refresh(std::move(anonymous));
  }
  co_return co_await revoke(lease);
}

asio::awaitable<Status> Registration::revoke(int64_t lease) {
  pb::LeaseRevokeRequest request;
  request.set_id(lease);
  pb::LeaseRevokeResponse revoked;
  constexpr base::Duration kRevokeTimeout = std::chrono::seconds(1);
  co_return co_await members_.ask("/etcdserverpb.Lease/LeaseRevoke", request, revoked, kRevokeTimeout);
}

// A failed read leaves the list as it is. With authentication on, only a client's token can read the registrations.
asio::awaitable<void> Registration::refresh(rpc::CallOptions options) {
  pb::RangeRequest range;
  client::set_prefix(config_.key_prefix + config_.resolver_prefix + "/", range);
  range.set_limit(kProxiesMax);
  range.set_serializable(true);
  std::string bytes = range.SerializeAsString();
  options.deadline = base::RealClock().now() + kRefreshTimeout;
  const Result<std::string> answer =
      co_await members_.channel().unary("/etcdserverpb.KV/Range", std::move(bytes), std::move(options));
  pb::RangeResponse found;
  if (!answer.ok() || !found.ParseFromString(*answer)) co_return;
  known_.Clear();
  for (const mvccpb::KeyValue& pair : found.kvs()) {
    if (!read_entry(pair.value(), *known_.add_members())) known_.mutable_members()->RemoveLast();
  }
}

asio::awaitable<Status> Registration::list(std::shared_ptr<rpc::ServerStream> client) {
  const Result<std::optional<std::string>> request = co_await client->read();
  if (!request.ok()) co_return request.status();
  rpc::CallOptions options = Members::options_for(client->context());
  if (!config_.resolver_prefix.empty()) co_await refresh(std::move(options));
  pb::MemberListResponse response = known_;
  if (response.members().empty()) {
    pb::Member& self = *response.add_members();
    self.set_name(host_name());
    self.add_clienturls(config_.advertise_url);
  }
  std::string bytes = response.SerializeAsString();
  co_return co_await client->write(std::move(bytes));
}

}  // namespace proxy::grpc
