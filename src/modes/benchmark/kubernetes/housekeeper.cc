#include "modes/benchmark/kubernetes/housekeeper.h"

#include <memory>
#include <optional>
#include <utility>

#include "base/text/prefix.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "net/wake.h"
#include "rpc.pb.h"
#include "wire/codec.h"
#include "wire/reader.h"

namespace cli::benchmark::kubernetes {
namespace {

constexpr std::string_view kLeaseGrant = "/etcdserverpb.Lease/LeaseGrant";
// An API server keeps events for an hour, and reuses a lease for a minute or for 1000 events.
constexpr int64_t kEventTtlSeconds = 3600;
constexpr base::Duration kLeaseReuseMax = std::chrono::seconds(60);
constexpr uint64_t kLeaseUsersMax = 1000;
constexpr base::Duration kLeaseCheckInterval = std::chrono::milliseconds(100);

std::string lease_request() {
  etcdserverpb::LeaseGrantRequest request;
  request.set_ttl(kEventTtlSeconds);
  return request.SerializeAsString();
}

// The first key of the page that follows this RangeResponse; empty after the last page. Values are not copied.
std::string next_page_key(std::string_view response) {
  wire::Reader in(response, wire::kDepthMax);
  std::string_view last;
  bool more = false;
  for (uint32_t tag = 0; in.next(&tag);) {
    if (tag == wire::bytes_tag(etcdserverpb::RangeResponse::kKvsFieldNumber)) {
      last = in.take_bytes();
    } else if (tag == wire::varint_tag(etcdserverpb::RangeResponse::kMoreFieldNumber)) {
      more = in.take_bool();
    } else {
      in.skip(tag);
    }
  }
  wire::KeyValue pair;
  return more && wire::parse(last, pair) && !pair.key.empty() ? std::string(pair.key) + '\0' : std::string();
}

struct PendingCall {
  explicit PendingCall(asio::io_context& loop) : wake(loop) {}
  net::Wake wake;
  std::optional<base::Result<std::string>> response;
};

}  // namespace

base::Status Housekeeper::prepare() {
  return use_granted_lease(
      client_.call(kLeaseGrant, lease_request(), client::Retry::kWrite, run_.clock.now() + run_.options.timeout));
}

void Housekeeper::start() {
  compact_next_ = run_.revision;
  const std::pair<base::Duration, Task> schedules[] = {{run_.options.list_interval, &Housekeeper::list},
                                                       {run_.options.compact_interval, &Housekeeper::compact},
                                                       {kLeaseCheckInterval, &Housekeeper::replace_lease}};
  for (const auto& [interval, task] : schedules) {
    if (interval.count() == 0 || interval >= run_.options.duration) continue;
    ++schedules_running_;
    net::spawn(run_.loop.get_executor(), "kubernetes housekeeper", repeat(interval, task));
  }
}

asio::awaitable<void> Housekeeper::repeat(base::Duration interval, Task task) {
  asio::steady_timer timer(run_.loop);
  const base::Instant end = run_.began + run_.options.duration;
  for (base::Instant due = run_.began + interval; due < end; due += interval) {
    timer.expires_at(due);
    co_await net::await_expiry(timer);
    co_await (this->*task)(due);
    if (run_.clock.now() >= end) break;
  }
  --schedules_running_;
}

asio::awaitable<void> Housekeeper::list(base::Instant due) {
  const uint64_t namespaces = (pods_.objects + kPodsPerNamespace - 1) / kPodsPerNamespace;
  std::string key = pods_.namespace_prefix(lists_++ % namespaces * kPodsPerNamespace);
  const std::string end = base::end_of_prefix(key);
  wire::RangeRequest page;
  page.range_end = end;
  page.limit = run_.options.page_size;
  page.revision = run_.revision;
  while (!key.empty()) {
    page.key = key;
    std::string request = wire::encode(page);
    const base::Result<std::string> response = co_await call("/etcdserverpb.KV/Range", std::move(request), due, list_pages);
    key = response.ok() ? next_page_key(*response) : std::string();
    due = run_.clock.now();
  }
}

// Compacts up to the revision that was current one interval ago.
asio::awaitable<void> Housekeeper::compact(base::Instant due) {
  wire::CompactionRequest compaction;
  compaction.revision = std::exchange(compact_next_, run_.revision);
  if (compaction.revision <= compacted_) co_return;
  compacted_ = compaction.revision;
  std::string request = wire::encode(compaction);
  (void)co_await call("/etcdserverpb.KV/Compact", std::move(request), due, compactions);
}

asio::awaitable<void> Housekeeper::replace_lease(base::Instant due) {
  if (run_.lease_users < kLeaseUsersMax && due - lease_granted_ < kLeaseReuseMax) co_return;
  std::string request = lease_request();
  const base::Result<std::string> response = co_await call(kLeaseGrant, std::move(request), due, lease_grants);
  (void)use_granted_lease(response);  // After a failure, events keep the previous lease.
}

base::Status Housekeeper::use_granted_lease(const base::Result<std::string>& response) {
  if (!response.ok()) return response.status();
  etcdserverpb::LeaseGrantResponse lease;
  if (!lease.ParseFromString(*response)) return base::Status(base::Code::kInternal, "malformed LeaseGrant response");
  run_.event_lease = lease.id();
  run_.lease_users = 0;
  lease_granted_ = run_.clock.now();
  return {};
}

asio::awaitable<base::Result<std::string>> Housekeeper::call(std::string_view method, std::string request, base::Instant due,
                                                             Report& report) {
  const auto pending = std::make_shared<PendingCall>(run_.loop);
  client_.unary(method, std::move(request), client::Retry::kWrite, due + run_.options.timeout,
                [pending](base::Result<std::string> response) {
                  pending->response = std::move(response);
                  pending->wake.notify();
                });
  while (!pending->response) co_await pending->wake.wait();
  if (pending->response->ok()) {
    run_.record(report, due);
  } else {
    report.add_error(std::string(pending->response->status().text()));
  }
  co_return std::move(*pending->response);
}

}  // namespace cli::benchmark::kubernetes
