#include "sim/programs/programs.h"

#include <algorithm>
#include <csignal>
#include <memory>
#include <sstream>
#include <utility>

#include "client/key_requests.h"
#include "client/watch_client.h"
#include "modes/ctl/commands/contender.h"
#include "modes/ctl/commands/mirror.h"
#include "net/run_until.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "proxy/grpc/proxy.h"
#include "rpc/memory_budget.h"

namespace sim {

using base::Duration;
using base::Status;
using namespace std::chrono_literals;

namespace {

constexpr uint64_t kDataKeys = 8;
constexpr Duration kCallTimeout = 5s;
constexpr Duration kForever = Duration::max();
constexpr int64_t kLockTtlSeconds = 3;
constexpr size_t kWatchesPerStreamMax = 4;
constexpr uint64_t kWatchBacklogMax = 60;  // revisions
constexpr size_t kLargeValueBytes = 750'000;
constexpr int kLargeValues = 3;  // Together they exceed a member's largest message.

std::string proxy_name(uint64_t number) { return "proxy" + std::to_string(number); }
std::vector<std::string> proxy_endpoint(uint64_t number) { return {proxy_name(number) + ":2379"}; }

// The members, or one of the proxies.
std::vector<std::string> any_endpoints(base::Rng& rng) {
  return rng.one_in(3) ? Deployment::source_endpoints() : proxy_endpoint(rng.below(2));
}

// Counts a running program.
class Counted {
 public:
  explicit Counted(size_t& count) : count_(count) { ++count_; }
  ~Counted() { --count_; }
  Counted(const Counted&) = delete;
  Counted& operator=(const Counted&) = delete;

 private:
  size_t& count_;
};

// --- the proxy ---

asio::awaitable<void> stop_proxy(proxy::grpc::Proxy* proxy, rpc::Server* server, bool* has_stopped) {
  proxy->stop();
  co_await server->stop(1s);
  co_await proxy->wait_for_leases(1s);
  *has_stopped = true;
}

// --- keys ---

struct KeyRequest {
  wire::Op op;
  std::string_view method;
  std::string bytes;
  bool is_linearizable = true;
};

KeyRequest choose_request(Deployment& deployment, const Workload& workload) {
  base::Rng& rng = deployment.world().rng();
  const std::string key = kDataPrefix + std::to_string(rng.below(kDataKeys));
  const uint64_t kind = rng.below(10);
  if (kind < 5) {
    etcdserverpb::RangeRequest range;
    range.set_key(key);
    if (kind == 0 && workload.value_bytes == 0) client::set_prefix(kDataPrefix, range);
    range.set_serializable(rng.one_in(4));
    return {wire::Op::kRange, "/etcdserverpb.KV/Range", range.SerializeAsString(), !range.serializable()};
  }
  if (kind == 5) {
    etcdserverpb::DeleteRangeRequest deletion;
    deletion.set_key(key);
    return {wire::Op::kDeleteRange, "/etcdserverpb.KV/DeleteRange", deletion.SerializeAsString()};
  }
  etcdserverpb::PutRequest put;
  put.set_key(key);
  put.set_value(deployment.new_value(workload.value_bytes));
  if (kind < 9) return {wire::Op::kPut, "/etcdserverpb.KV/Put", put.SerializeAsString()};
  etcdserverpb::TxnRequest txn;
  ctl::require_mod_revision(key, etcdserverpb::Compare::GREATER, 0, txn);
  *txn.add_success()->mutable_request_put() = put;
  txn.add_success()->mutable_request_delete_range()->set_key(key + "x");
  put.set_key(key + "x");
  *txn.add_failure()->mutable_request_put() = put;
  return {wire::Op::kTxn, "/etcdserverpb.KV/Txn", txn.SerializeAsString()};
}

void record_outcome(const base::Result<std::string>& response, Operation& operation) {
  if (!response.ok()) {
    operation.outcome = certainly_refused(response.status()) ? Operation::kRefused : Operation::kUnknown;
    operation.error = response.status().to_string();
    return;
  }
  etcdserverpb::AuthEnableResponse head;  // has only the header, whose field number is the same in all responses
  VERIFY(head.ParseFromString(*response));
  operation.outcome = Operation::kOk;
  operation.revision = head.header().revision();
  operation.response = *response;
}

// Writes to the members for the sake of watchers and the mirror. The outcomes do not matter.
class UnrecordedWriter {
 public:
  UnrecordedWriter(Process& process, Workload& workload)
      : process_(process), counted_(workload.writers), client_(process.open_client(Deployment::source_endpoints())) {}
  ~UnrecordedWriter() { process_.close_client(*client_); }

  void put(const std::string& key, size_t value_bytes) {
    etcdserverpb::PutRequest request;
    request.set_key(key);
    request.set_value(process_.deployment().new_value(value_bytes));
    call("/etcdserverpb.KV/Put", request);
  }
  void erase_prefix(const std::string& prefix) {
    etcdserverpb::DeleteRangeRequest request;
    request.set_key(prefix);
    request.set_range_end(client::prefix_range_end(prefix));
    call("/etcdserverpb.KV/DeleteRange", request);
  }

 private:
  void call(std::string_view method, const google::protobuf::MessageLite& request) {
    const base::Instant deadline = process_.deployment().world().now() + kCallTimeout;
    (void)client_->call(method, request.SerializeAsString(), client::Retry::kWrite, deadline);
  }

  Process& process_;
  const Counted counted_;
  const std::unique_ptr<client::Client> client_;
};

// --- watches ---

class WatchProgram {
 public:
  WatchProgram(Process& process, const Workload& workload, Era& era, std::vector<std::string> endpoints)
      : process_(process),
        world_(process.deployment().world()),
        workload_(workload),
        era_(era),
        client_(process.open_client(std::move(endpoints))),
        watcher_(*client_, process.loop(), client::WatchClient::OnNoLeader::kResume) {}

  void run() {
    base::Rng& rng = world_.rng();
    const base::Instant end = world_.now() + 2s + world_.random(10s);
    if (workload_.stalls_watchers && rng.one_in(3)) reads_from_ = end;
    add_watch();
    while (process_.run_for(world_.random(1s)) && (workload_.final_revision == 0 ? world_.now() < end : !has_finished())) {
      if (!is_in_its_era()) continue;
      if (workload_.final_revision != 0 || rng.one_in(2)) request_progress();
      if (workload_.final_revision == 0 && records_.size() < kWatchesPerStreamMax && rng.one_in(2)) add_watch();
    }
    close();
  }

  void run_steady(bool lags) {
    if (lags) reads_from_ = base::Instant::max();
    start_watch(new_record());
    while (process_.run_for(500ms) && (workload_.final_revision == 0 || !has_finished())) {
      if (workload_.final_revision != 0) request_progress();
    }
    close();
  }

 private:
  void close() {
    is_closing_ = true;
    process_.close_client(*client_);
  }

  bool is_in_its_era() const { return process_.deployment().era() == &era_; }

  bool has_finished() const {
    return !is_in_its_era() || std::ranges::all_of(records_, [this](const WatchRecord* record) {
      if (record->responses.empty()) return false;
      return record->responses.back().canceled || record->responses.back().revision >= workload_.final_revision;
    });
  }

  WatchRecord* new_record() {
    WatchRecord* record = era_.history.watches.emplace_back(std::make_unique<WatchRecord>()).get();
    records_.push_back(record);
    client::set_prefix(kDataPrefix, record->request);
    record->request.set_fragment(workload_.value_bytes > 0 || workload_.has_large_revisions);
    record->request.set_prev_kv(workload_.has_large_revisions);
    return record;
  }

  void add_watch() {
    base::Rng& rng = world_.rng();
    WatchRecord* record = new_record();
    if (rng.one_in(4)) record->request.add_filters(etcdserverpb::WatchCreateRequest::NOPUT);
    record->request.set_progress_notify(rng.one_in(2));
    const int64_t past = era_.cluster.oracle().revision() - static_cast<int64_t>(rng.below(kWatchBacklogMax));
    if (rng.one_in(2)) record->request.set_start_revision(std::max<int64_t>(1, past));
    start_watch(record);
  }

  void start_watch(WatchRecord* record) {
    const auto handler = [this, record](std::optional<client::WatchUpdate> update) { return take(record, std::move(update)); };
    watcher_.watch(record->request, handler, client::WatchClient::OnCreate::kNotify);
  }

  // Returns when the request is on its way, so that a new watch follows it at once.
  void request_progress() {
    if (!std::exchange(is_asking_, true)) net::spawn(process_.loop().get_executor(), "progress request", ask());
    (void)net::run_until(process_.loop(), [this] { return !is_asking_; }, 100ms);
  }

  asio::awaitable<void> ask() {
    co_await watcher_.request_progress();
    is_asking_ = false;
  }

  asio::awaitable<void> take(WatchRecord* record, std::optional<client::WatchUpdate> update) {
    if (update && !is_closing_ && is_in_its_era()) note(*update, *record);
    asio::steady_timer timer(process_.loop());
    while (world_.now() < reads_from_ && !workload_.is_calm && !is_closing_) {
      timer.expires_after(100ms);
      co_await net::await_expiry(timer);
    }
  }

  void note(const client::WatchUpdate& update, WatchRecord& record) {
    const etcdserverpb::WatchResponse& response = update.response;
    if (response.created()) {
      if (record.created_at == 0) record.created_at = response.header().revision();
      return;
    }
    if (response.canceled() && response.compact_revision() == 0) {
      return process_.deployment().fail("a watch ended with an error: " + update.error);
    }
    // The library resumes after the last event, not after its header, so a compaction in between may cancel the watch.
    if (response.canceled() && !record.responses.empty() && !record.responses.back().events.empty()) {
      record.responses.back().revision = record.responses.back().events.back().kv().mod_revision();
    }
    WatchRecord::Response& noted = record.responses.emplace_back();
    noted.at = world_.now();
    noted.revision = response.header().revision();
    noted.canceled = response.canceled();
    noted.compact_revision = response.compact_revision();
    noted.events.assign(response.events().begin(), response.events().end());
  }

  Process& process_;
  World& world_;
  const Workload& workload_;
  Era& era_;
  const std::unique_ptr<client::Client> client_;
  client::WatchClient watcher_;
  std::vector<WatchRecord*> records_;
  base::Instant reads_from_{};
  bool is_asking_ = false, is_closing_ = false;
};

// --- locks ---

// Holds the lock as long as `etcdctl lock` lets a command run, and then releases it or not.
void hold_lock(Process& process, ctl::Contender& lock, Era& era) {
  World& world = process.deployment().world();
  const base::Instant from = world.now();
  const Duration work = world.random(world.rng().one_in(4) ? 6s : 500ms);
  (void)process.clock().after(work, [&process] { process.interrupts().interrupt(SIGTERM); });
  const bool releases = lock.hold_until_interrupted() && !world.rng().one_in(5);
  const base::Instant killed_at = lock.lease_ends() - lock.ttl() / 20;
  era.lock_holds.push_back({from, std::min({world.now(), killed_at, era.ended_at}), lock.revision()});
  LeaseRecord& lease = era.history.leases.emplace_back();
  lease.id = lock.pair().kvs(0).lease();
  lease.ttl_s = lock.ttl() / 1s;
  lease.key = lock.key();
  lease.renewed = std::min(lock.lease_ends() - lock.ttl(), era.ended_at);
  lease.revoked = releases;
  if (releases) (void)lock.release();
}

}  // namespace

void run_proxy(Process& process, const Workload& workload, int number) {
  proxy::grpc::Config config;
  config.members.endpoints = Deployment::source_endpoints();
  config.members.dialer = process.dialer();
  if (workload.has_leasing) config.leasing_prefix = kLeasingPrefix;
  proxy::grpc::Proxy proxy(process.loop(), process.clock(), std::move(config));
  rpc::Server server(process.loop(), {}, process.clock(), {});
  server.set_memory_budget(std::make_shared<rpc::MemoryBudget>(8 << 20));  // so small that feeds wait for their clients
  proxy.add_services(server);
  process.sockets().listen(proxy_name(static_cast<uint64_t>(number)),
                           [&server](std::unique_ptr<net::Stream> stream) { server.serve(std::move(stream), {}); });
  proxy.start();
  (void)process.run_for(workload.restarts_proxies ? 3s + process.deployment().world().random(20s) : kForever);
  if (workload.is_calm) (void)process.run_for(kForever);

  process.sockets().stop_listening();
  bool has_stopped = false;
  net::spawn(process.loop().get_executor(), "stop", stop_proxy(&proxy, &server, &has_stopped));
  (void)net::run_until(process.loop(), [&has_stopped] { return has_stopped; });
  // The real program exits here without destructors. These need the calls to the members to have ended.
  process.sockets().close();
  (void)net::run_until(process.loop(), [] { return false; }, 500ms);
}

void run_key_client(Process& process, Workload& workload, int number) {
  const Counted counted(workload.writers);
  Deployment& deployment = process.deployment();
  World& world = deployment.world();
  const bool is_direct = !workload.has_leasing && number % 3 == 2;
  const auto client = process.open_client(is_direct ? Deployment::source_endpoints() : proxy_endpoint(number % 2 == 0 ? 0 : 1));
  while (process.run_for(world.random(workload.pace)) && !workload.stops_writing) {
    Era* era = deployment.era();
    if (era == nullptr) continue;
    const KeyRequest request = choose_request(deployment, workload);
    Operation operation;
    operation.client = number;
    operation.op = request.op;
    operation.request = request.bytes;
    operation.linearizable = request.is_linearizable;
    operation.applied = era->cluster.oracle().revision();
    operation.call = world.now();
    const bool is_read = request.op == wire::Op::kRange;
    const client::Retry retry = is_read ? client::Retry::kRead : client::Retry::kWrite;
    const base::Result<std::string> response = client->call(request.method, request.bytes, retry, world.now() + kCallTimeout);
    operation.end = world.now();
    if (deployment.era() == era) record_outcome(response, operation);
    // The owner of a key answers with the header of its last change. The pair must still be right when the read begins.
    if (workload.has_leasing && is_read && request.is_linearizable) {
      operation.revision = std::max(operation.revision, operation.applied);
    }
    world.trace(static_cast<uint64_t>(operation.revision));
    era->history.operations.push_back(std::move(operation));
  }
  process.close_client(*client);
}

void run_compactor(Process& process, const Workload& workload) {
  World& world = process.deployment().world();
  Era& era = *process.deployment().era();
  const auto client = process.open_client(Deployment::source_endpoints());
  while (process.run_for(world.random(4s)) && !workload.stops_writing) {
    etcdserverpb::CompactionRequest request;
    request.set_revision(era.cluster.oracle().revision() - static_cast<int64_t>(world.rng().below(kWatchBacklogMax)));
    if (request.revision() <= era.history.compaction_asked) continue;
    era.history.compaction_asked = request.revision();
    etcdserverpb::CompactionResponse response;
    (void)client->call("/etcdserverpb.KV/Compact", request, client::Retry::kWrite, world.now() + kCallTimeout, response);
  }
  process.close_client(*client);
}

void run_watcher(Process& process, Workload& workload) {
  if (!process.run_for(workload.final_revision == 0 ? 100ms : kForever)) return;
  Era* era = process.deployment().era();
  if (era == nullptr || workload.final_revision != 0) return;
  const Counted counted(workload.watchers);
  base::Rng& rng = process.deployment().world().rng();
  WatchProgram(process, workload, *era, workload.stalls_watchers ? proxy_endpoint(0) : any_endpoints(rng)).run();
}

void run_steady_watcher(Process& process, Workload& workload, bool lags) {
  const Counted counted(workload.watchers);
  WatchProgram(process, workload, *process.deployment().era(), proxy_endpoint(0)).run_steady(lags);
}

void run_large_deletion(Process& process, Workload& workload) {
  UnrecordedWriter writer(process, workload);
  const std::string prefix = std::string(kDataPrefix) + "-large";
  for (int i = 0; i < kLargeValues && process.run_for(process.deployment().world().random(1s)); ++i) {
    writer.put(prefix + std::to_string(i), kLargeValueBytes);
  }
  writer.erase_prefix(prefix);
}

void run_short_lived_key(Process& process, Workload& workload) {
  UnrecordedWriter writer(process, workload);
  const std::string key = std::string(kDataPrefix) + "-short";
  while (process.run_for(process.deployment().world().random(workload.pace)) && !workload.stops_writing) {
    writer.put(key, 0);
    writer.erase_prefix(key);
  }
}

void run_lock_holder(Process& process, Workload& workload) {
  if (!process.run_for(workload.stops_writing ? kForever : 100ms)) return;
  Deployment& deployment = process.deployment();
  Era* era = deployment.era();
  if (era == nullptr || workload.stops_writing) return;
  const Counted counted(workload.writers);
  ctl::Setup setup;
  setup.command_timeout = kCallTimeout;
  process.connection().client = process.open_client(any_endpoints(deployment.world().rng()));
  ctl::Contender lock(setup, process.connection(), process.interrupts(), "mutex");
  const Status acquired = lock.acquire("lock", "", kLockTtlSeconds);
  if (acquired.ok() && deployment.era() == era) hold_lock(process, lock, *era);
  process.close_client(*process.connection().client);
}

void run_mirror(Process& process, Workload& workload, bool through_proxy) {
  const auto source = process.open_client(through_proxy ? proxy_endpoint(1) : Deployment::source_endpoints());
  const auto destination = process.open_client(Deployment::destination_endpoints());
  ctl::MirrorOptions options;
  options.prefix = kDataPrefix;
  options.resync = workload.resyncs_mirror;
  std::stringstream text;
  cli::Terminal terminal{text, text, text};
  ctl::Mirror mirror(process.loop(), *source, *destination, options, process.interrupts(), terminal);
  workload.mirror_exit = mirror.run();
  process.close_client(*source);
  process.close_client(*destination);
}

}  // namespace sim
