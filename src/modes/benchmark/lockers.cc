#include "modes/benchmark/lockers.h"

#include "base/bytes.h"
#include "client/key_requests.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "rpc.pb.h"
#include "rpc/client/channel.h"
#include "v3lock.pb.h"

namespace cli::benchmark {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr int64_t kLockTtlSeconds = 60;
constexpr base::Duration kRenewInterval = std::chrono::seconds(kLockTtlSeconds) / 3;
const std::string kName = "stmlock";

class NoLock final : public Locker {
 public:
  asio::awaitable<Status> open() override { co_return Status(); }
  asio::awaitable<Status> lock() override { co_return Status(); }
  asio::awaitable<Status> unlock() override { co_return Status(); }
};

// A lease that is renewed as long as the program runs.
class Session {
 public:
  Session(Load& load, rpc::Channel& channel) : load_(load), channel_(channel) {}

  asio::awaitable<Status> open() {
    etcdserverpb::LeaseGrantRequest request;
    request.set_ttl(kLockTtlSeconds);
    etcdserverpb::LeaseGrantResponse response;
    const Status granted = co_await call("/etcdserverpb.Lease/LeaseGrant", request.SerializeAsString(), &response);
    if (!granted.ok()) co_return granted;
    lease_ = response.id();
    net::spawn(load_.loop().get_executor(), "lock session", renew(load_, channel_, lease_));
    co_return Status();
  }

  int64_t lease() const { return lease_; }
  Load& load() { return load_; }
  rpc::Channel& channel() { return channel_; }

  asio::awaitable<Status> call(std::string_view method, std::string request, google::protobuf::MessageLite* response) {
    rpc::CallOptions options = load_.call_options();
    const Result<std::string> answer = co_await channel_.unary(method, std::move(request), std::move(options));
    if (!answer.ok()) co_return answer.status();
    if (response->ParseFromString(*answer)) co_return Status();
    co_return Status(Code::kInternal, "grpc: failed to unmarshal the received message");
  }

 private:
  static asio::awaitable<void> renew(Load& load, rpc::Channel& channel, int64_t lease) {
    etcdserverpb::LeaseKeepAliveRequest request;
    request.set_id(lease);
    asio::steady_timer timer(load.loop());
    for (;;) {
      timer.expires_after(kRenewInterval);
      co_await net::await_expiry(timer);
      Result<std::unique_ptr<rpc::ClientStream>> stream =
          co_await channel.stream("/etcdserverpb.Lease/LeaseKeepAlive", load.call_options());
      if (!stream.ok()) continue;
      std::string bytes = request.SerializeAsString();
      const Status written = co_await (*stream)->write(std::move(bytes));
      if (written.ok()) (void)co_await (*stream)->read();
    }
  }

  Load& load_;
  rpc::Channel& channel_;
  int64_t lease_ = 0;
};

// Contenders queue as keys under a prefix, ordered by create revision. `etcdctl lock` and the Lock service share the queue.
class ClientLock final : public Locker {
 public:
  ClientLock(Load& load, rpc::Channel& channel) : session_(load, channel) {}
  asio::awaitable<Status> open() override { return session_.open(); }

  asio::awaitable<Status> lock() override {
    std::string request = client::queue_request(prefix_, key(), "", session_.lease()).SerializeAsString();
    etcdserverpb::TxnResponse queued;
    Status status = co_await session_.call("/etcdserverpb.KV/Txn", std::move(request), &queued);
    if (!status.ok()) co_return status;
    if (queued.responses_size() != 2) co_return malformed();
    if (starts_with_own_key(queued.responses(1).response_range())) co_return Status();
    const etcdserverpb::RangeResponse& existing = queued.responses(0).response_range();
    if (!queued.succeeded() && !starts_with_own_key(existing)) co_return malformed();

    // Selects our key and the one just ahead of it.
    etcdserverpb::RangeRequest look;
    client::select_by_age(prefix_, etcdserverpb::RangeRequest::DESCEND, look);
    look.set_max_create_revision(queued.succeeded() ? queued.header().revision() : existing.kvs(0).create_revision());
    look.set_limit(2);
    while (status.ok()) {
      etcdserverpb::RangeResponse line;
      status = co_await session_.call("/etcdserverpb.KV/Range", look.SerializeAsString(), &line);
      if (!status.ok()) break;
      if (!starts_with_own_key(line)) co_return Status(Code::kAborted, "the lock key was deleted during the wait");
      if (line.kvs_size() == 1) break;
      status = co_await await_change(line.kvs(1).key(), line.header().revision());
    }
    co_return status;
  }

  asio::awaitable<Status> unlock() override {
    etcdserverpb::DeleteRangeRequest request;
    request.set_key(key());
    etcdserverpb::DeleteRangeResponse response;
    const Status status = co_await session_.call("/etcdserverpb.KV/DeleteRange", request.SerializeAsString(), &response);
    co_return status;
  }

 private:
  static Status malformed() { return Status(Code::kInternal, "malformed response while acquiring the lock"); }
  std::string key() const { return prefix_ + base::hex(static_cast<uint64_t>(session_.lease())); }
  bool starts_with_own_key(const etcdserverpb::RangeResponse& range) const {
    return !range.kvs().empty() && range.kvs(0).key() == key();
  }

  // Returns once `contender` may have changed after `revision`.
  asio::awaitable<Status> await_change(std::string contender, int64_t revision) {
    etcdserverpb::WatchRequest request;
    request.mutable_create_request()->set_key(std::move(contender));
    request.mutable_create_request()->set_start_revision(revision + 1);
    rpc::CallOptions options = session_.load().call_options();
    const auto stream = co_await session_.channel().stream("/etcdserverpb.Watch/Watch", std::move(options));
    if (!stream.ok()) co_return stream.status();
    Status status = co_await (*stream)->write(request.SerializeAsString());
    etcdserverpb::WatchResponse response;
    while (status.ok() && response.events().empty() && response.compact_revision() == 0) {
      const Result<std::optional<std::string>> message = co_await (*stream)->read();
      if (!message.ok()) {
        status = message.status();
      } else if (*message && !response.ParseFromString(**message)) {
        status = malformed();
      } else if (!*message || (response.canceled() && response.compact_revision() == 0)) {
        status = Status(Code::kUnavailable, "the watch on the lock ended early");
      }
    }
    co_return status;
  }

  const std::string prefix_ = kName + "/";
  Session session_;
};

class ServiceLock final : public Locker {
 public:
  ServiceLock(Load& load, rpc::Channel& channel) : session_(load, channel) {}
  asio::awaitable<Status> open() override {
    const Status opened = co_await session_.open();
    co_return opened;
  }
  asio::awaitable<Status> lock() override {
    v3lockpb::LockRequest request;
    request.set_name(kName);
    request.set_lease(session_.lease());
    v3lockpb::LockResponse response;
    const Status status = co_await session_.call("/v3lockpb.Lock/Lock", request.SerializeAsString(), &response);
    key_ = response.key();
    co_return status;
  }
  asio::awaitable<Status> unlock() override {
    v3lockpb::UnlockRequest request;
    request.set_key(key_);
    v3lockpb::UnlockResponse response;
    const Status status = co_await session_.call("/v3lockpb.Lock/Unlock", request.SerializeAsString(), &response);
    co_return status;
  }

 private:
  Session session_;
  std::string key_;
};

}  // namespace

std::unique_ptr<Locker> make_locker(std::string_view name, Load& load, rpc::Channel& channel) {
  if (name == "stm") return std::make_unique<NoLock>();
  if (name == "lock-client") return std::make_unique<ClientLock>(load, channel);
  if (name == "lock-rpc") return std::make_unique<ServiceLock>(load, channel);
  return nullptr;
}

}  // namespace cli::benchmark
