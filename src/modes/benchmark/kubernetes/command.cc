// benchmark kubernetes: checks the flags, prepares the cluster, runs the measurement and prints the report.

#include <algorithm>
#include <deque>
#include <format>
#include <functional>
#include <ostream>

#include "base/log.h"
#include "base/text/size_text.h"
#include "modes/benchmark/commands.h"
#include "modes/benchmark/kubernetes/housekeeper.h"
#include "modes/benchmark/kubernetes/watcher.h"
#include "modes/benchmark/kubernetes/writer.h"
#include "net/run_until.h"
#include "rpc.pb.h"

namespace cli::benchmark {
namespace kubernetes {
namespace {

constexpr int64_t kNodesMax = 1'000'000;
constexpr int64_t kPodsPerNodeMax = 110;      // the kubelet's default
constexpr uint64_t kWritesMax = 100'000'000;  // The reports keep 40 bytes for each.
constexpr base::Duration kTimeMax = std::chrono::hours(24);
constexpr base::Duration kIntervalMin = std::chrono::milliseconds(1);
// The writer and each watcher have their own connection. The housekeeper has one more.
constexpr size_t kConnectionsPerResource = 1 + kWatchersPerResource;

constexpr const char* kDetails =
    "Generates the open-loop load of a Kubernetes cluster's API servers. Reports latency from the time a request was due, and\n"
    "watch delay. It compacts the history and leaves its keys behind: do not run it against a cluster that is in use.";

// Returns the error text, or empty if the flags are valid.
std::string check_options(const Options& options) {
  if (options.nodes < 1 || options.nodes > kNodesMax) return "expected --nodes from 1 to " + std::to_string(kNodesMax);
  if (options.pods_per_node < 1 || options.pods_per_node > kPodsPerNodeMax) {
    return "expected --pods-per-node from 1 to " + std::to_string(kPodsPerNodeMax);
  }
  if (options.page_size < 1) return "expected --page-size of at least 1";
  const auto in_range = [](base::Duration time) { return time >= kIntervalMin && time <= kTimeMax; };
  if (!in_range(options.duration)) return "expected --duration from 1ms to 24h";
  if (!in_range(options.timeout)) return "expected --timeout from 1ms to 24h";
  if (options.list_interval.count() != 0 && !in_range(options.list_interval)) {
    return "expected --list-interval of 0, or from 1ms to 24h";
  }
  if (options.compact_interval.count() != 0 && !in_range(options.compact_interval)) {
    return "expected --compact-interval of 0, or from 1ms to 24h";
  }
  uint64_t writes = 0;
  for (const Resource& resource : resources(options)) writes += resource.writes_within(options.duration);
  return writes > kWritesMax ? "expected --nodes and --duration to make at most " + std::to_string(kWritesMax) + " writes" : "";
}

base::Status with_context(const std::string& step, const base::Status& cause) {
  return base::Status(cause.code(), step + ": " + std::string(cause.text()));
}

uint64_t error_count(const Report& report) {
  uint64_t errors = 0;
  for (const auto& [text, count] : report.errors()) errors += count;
  return errors;
}

class Benchmark {
 public:
  Benchmark(const Options& options, Load& load) : load_(load), run_(options, load) {}
  ~Benchmark() { run_.closing = true; }
  Benchmark(const Benchmark&) = delete;
  Benchmark& operator=(const Benchmark&) = delete;

  // Connects, creates the objects and starts the watchers.
  base::Status prepare();
  void start();
  // Runs until every request has been answered and every event has arrived, or has timed out.
  void finish();
  void print(const Invocation& invocation);
  Exit outcome() const { return exit_for({&run_.writes}, /*is_go_command=*/false); }

 private:
  base::Status refuse_real_cluster();
  base::Status populate();
  base::Status start_watchers();
  // Runs the loop until `condition` holds or `deadline` has passed.
  client::Client& take_client() { return *clients_.at(clients_taken_++); }

  Load& load_;
  Run run_;
  std::deque<Writer> writers_;
  std::deque<Watcher> watchers_;
  std::optional<Housekeeper> housekeeper_;
  base::Duration elapsed_{0};
  size_t clients_taken_ = 0;
  std::vector<std::unique_ptr<client::Client>> clients_;  // last: closing them calls back into the members above
};

base::Status Benchmark::prepare() {
  if (base::Status status = refuse_real_cluster(); !status.ok()) return status;
  const std::vector<Resource> all = resources(run_.options);
  while (clients_.size() < all.size() * kConnectionsPerResource + 1) {
    base::Result<std::unique_ptr<client::Client>> client = load_.open_client();
    if (!client.ok()) return with_context("dial error", client.status());
    clients_.push_back(std::move(*client));
  }
  for (const Resource& resource : all) writers_.emplace_back(run_, resource, take_client());
  if (base::Status status = populate(); !status.ok()) return with_context("cannot create the objects", status);
  housekeeper_.emplace(run_, all[static_cast<size_t>(Kind::kPod)], take_client());
  if (base::Status status = housekeeper_->prepare(); !status.ok()) return with_context("cannot grant a lease", status);
  const base::Status status = start_watchers();
  return status.ok() ? status : with_context("cannot watch", status);
}

// An API server cannot list a resource that has a value it cannot decode, so our values would break a real cluster.
base::Status Benchmark::refuse_real_cluster() {
  etcdserverpb::RangeRequest request;
  request.set_key(run_.options.prefix + "/namespaces/kube-system");
  request.set_count_only(true);
  etcdserverpb::RangeResponse response;
  const base::Status status = load_.first_client().call("/etcdserverpb.KV/Range", request, client::Retry::kRead,
                                                        run_.clock.now() + run_.options.timeout, response);
  if (!status.ok()) return with_context("cannot read from the cluster", status);
  if (response.count() == 0) return {};
  return base::Status(base::Code::kFailedPrecondition,
                      "refusing to write into the data of a Kubernetes cluster: " + request.key() + " exists");
}

base::Status Benchmark::populate() {
  for (Writer& writer : writers_) {
    writer.populate();
    net::run_until(run_.loop, [&writer] { return writer.done(); });
    if (!writer.failure().ok()) return writer.failure();
  }
  return {};
}

base::Status Benchmark::start_watchers() {
  for (const Writer& writer : writers_) {
    for (int i = 0; i < kWatchersPerResource; ++i) {
      const Watcher& watcher = watchers_.emplace_back(run_, writer, take_client());
      net::run_until(
          run_.loop, [&watcher] { return watcher.created() || !watcher.failure().ok(); },
          run_.clock.now() + run_.options.timeout);
      if (!watcher.failure().ok()) return watcher.failure();
      if (!watcher.created()) return base::Status(base::Code::kDeadlineExceeded, "context deadline exceeded");
    }
  }
  return {};
}

void Benchmark::start() {
  run_.began = run_.clock.now();
  for (Writer& writer : writers_) writer.start();
  housekeeper_->start();
}

void Benchmark::finish() {
  net::run_until(run_.loop, [this] { return std::ranges::all_of(writers_, &Writer::done); });
  elapsed_ = std::max(run_.options.duration, run_.clock.now() - run_.began);
  net::run_until(run_.loop, [this] { return housekeeper_->done(); });
  const auto settled = [](const Watcher& watcher) { return watcher.missing() == 0 || !watcher.failure().ok(); };
  net::run_until(
      run_.loop, [&] { return std::ranges::all_of(watchers_, settled); },
      run_.began + run_.options.duration + run_.options.timeout);
  for (const Watcher& watcher : watchers_) {
    if (!watcher.failure().ok()) run_.watch_delays.add_error(std::string(watcher.failure().text()));
    for (uint64_t i = 0; i < watcher.missing(); ++i) run_.watch_delays.add_error("an event did not arrive");
  }
}

void Benchmark::print(const Invocation& invocation) {
  std::vector<std::pair<std::string, Report*>> rows = {{"write", &run_.writes}};
  for (Writer& writer : writers_) rows.emplace_back("write " + writer.resource().name, &writer.report());
  rows.emplace_back("watch delay", &run_.watch_delays);
  const std::pair<std::string, Report*> periodic[] = {{"list page", &housekeeper_->list_pages},
                                                      {"compaction", &housekeeper_->compactions},
                                                      {"lease grant", &housekeeper_->lease_grants}};
  rows.insert(rows.end(), std::begin(periodic), std::end(periodic));

  std::ostream& out = invocation.terminal.out;
  const bool units = load_.report_options().units;
  const auto cell = [units](std::chrono::duration<double, std::milli> time) {
    return units ? time_with_unit(time.count() / 1000) : std::format("{:.2f}", time.count());
  };
  static constexpr std::string_view kRow = "{:<14} {:>10} {:>10} {:>10} {:>10} {:>10}\n";
  const std::string unit = units ? "" : " ms";
  out << "\n" << std::format(kRow, "Operation", "Count", "Errors", "p50" + unit, "p99" + unit, "Max" + unit);
  for (const auto& [name, report] : rows) {
    out << std::format(kRow, name, report->count(), error_count(*report), cell(report->percentile(50)),
                       cell(report->percentile(99)), cell(report->percentile(100)));
  }
  for (const auto& [name, report] : periodic) {
    for (const auto& [text, count] : report->errors()) out << "  [" << count << "]\t" << name << ": " << text << "\n";
  }
  print_report(invocation, load_, run_.writes, "kubernetes-write", elapsed_,
               "\nWrite latency, from the time a write was due:\n");
  print_report(invocation, load_, run_.watch_delays, "kubernetes-watch", elapsed_, "\nWatch delay, from the same time:\n");
}

Exit run_kubernetes(const Invocation& invocation, Options options) {
  if (!invocation.arguments.empty()) return fail(kExitError, "expected no arguments; the number of nodes is given by --nodes");
  if (std::string error = check_options(options); !error.empty()) return fail(kExitError, std::move(error));
  while (options.prefix.ends_with('/')) options.prefix.pop_back();
  Load load(invocation, LoadFlags());
  if (Exit exit = load.connect(); exit.code != kExitOk) return exit;

  uint64_t bytes = 0;
  double rate = 0;
  for (const Resource& resource : resources(options)) {
    bytes += resource.objects * resource.value_bytes;
    rate += resource.writes_per_second;
  }
  std::ostream& out = invocation.terminal.out;
  out << "Creating the objects of " << options.nodes << " nodes (" << base::size_text(bytes) << ")\n" << std::flush;
  Benchmark benchmark(options, load);
  if (const base::Status status = benchmark.prepare(); !status.ok()) return fail(kExitError, std::string(status.text()));
  benchmark.start();
  out << "Measuring " << std::format("{:.1f}", rate) << " writes per second for "
      << base::log::duration_text(options.duration.count()) << "\n"
      << std::flush;
  benchmark.finish();
  benchmark.print(invocation);
  return benchmark.outcome();
}

}  // namespace
}  // namespace kubernetes

std::unique_ptr<Command> make_kubernetes_command() {
  auto command = std::make_unique<Command>("kubernetes", "Generates the load of a Kubernetes cluster");
  kubernetes::Options& options = command->run_with(kubernetes::run_kubernetes);
  FlagSet& flags = command->flags();
  flags.add("nodes", &options.nodes, "number of Kubernetes nodes");
  flags.add("pods-per-node", &options.pods_per_node, "pods stored for each node");
  flags.add("duration", &options.duration, "length of the measurement");
  flags.add("list-interval", &options.list_interval, "interval between paged lists of one namespace's pods (0: none)");
  flags.add("page-size", &options.page_size, "keys in a page of a list");
  flags.add("compact-interval", &options.compact_interval, "interval between compactions (0: none)");
  flags.add("timeout", &options.timeout, "time after which a request that was due, or its event, counts as an error");
  flags.add("prefix", &options.prefix, "prefix of all keys");
  command->details = kubernetes::kDetails;
  return command;
}

}  // namespace cli::benchmark
