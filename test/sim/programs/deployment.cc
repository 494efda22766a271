#include "sim/programs/deployment.h"

#include <algorithm>
#include <csignal>
#include <utility>

#include "base/sanitizers.h"
#include "base/verify.h"
#include "datadir/snapshot_file.h"
#include "member/maintenance/database_export.h"
#include "member/maintenance/maintainer.h"
#include "net/run_until.h"
#include "recovery/restore.h"

#if defined(ETCD_ASAN)
// A stream that waits for consensus owns itself until the answer comes. A member that stops answers it, and a real process that
// is killed loses its memory. A simulated kill does neither.
extern "C" const char* __lsan_default_suppressions() { return "leak:api/consensus_wait.h"; }
extern "C" const char* __lsan_default_options() { return "print_suppressions=0"; }
#endif

namespace sim {

using base::Duration;
using namespace std::chrono_literals;

namespace {

constexpr size_t kSourceMembers = 3;
// Without input, a loop runs only every so many steps, for its timers and for what a member's other work has posted to it.
constexpr uint64_t kMemberPollSteps = 4, kProcessPollSteps = 10;
constexpr Duration kRestoreTime = kLinkDelayMax + 2s;  // Nothing from the old members is still on its way after it.
constexpr Duration kExitWithin = 60s, kInterruptInterval = 100ms;
constexpr int64_t kDateNs = 1'700'000'000'000'000'000;

void run_ready_handlers(asio::io_context& loop) {
  loop.restart();
  loop.poll();
}

}  // namespace

Era::Era(uint64_t seed, uint32_t faults, bool varied) : cluster(seed, kSourceMembers, varied), nemesis(cluster, faults) {
  cluster.oracle().allow_repeated_values(kLeasingPrefix);
}

// --- a process ---

Process::Process(Deployment& deployment, Main main)
    : deployment_(deployment),
      main_(std::move(main)),
      clock_(deployment.world(), 1, kDateNs + deployment.world().random(1s).count()),
      sockets_(deployment.links(), connection_.loop, [this] { has_input_ = true; }),
      fiber_([this] { main_(*this); }) {}

Process::~Process() { deployment_.world().drop(&clock_); }

void Process::run() {
  has_input_ = false;
  has_exited_ = fiber_.resume_unbounded();
  sockets_.flush();
}

rpc::Dialer Process::dialer() {
  return [this](const std::string& host) { return sockets_.dial(host); };
}

std::unique_ptr<client::Client> Process::open_client(std::vector<std::string> endpoints) {
  client::ClientConfig config;
  config.endpoints = std::move(endpoints);
  config.keepalive_time = 2s;  // as in etcdctl
  config.quiet = true;
  config.dialer = dialer();
  return client::Client::open(loop(), clock_, std::move(config)).value();
}

void Process::close_client(client::Client& client) {
  client.channel().close();
  run_ready_handlers(loop());
}

bool Process::run_for(Duration span) {
  return !net::run_until(loop(), [this] { return interrupts_.interrupted(); }, span);
}

// --- a member's client port, for one life of its process ---

class Deployment::MemberPort {
 public:
  MemberPort(Links& links, Machine& machine, std::string host)
      : machine_(machine), sockets_(links, machine.io(), [this] { has_input_ = true; }) {
    sockets_.listen(std::move(host),
                    [this](std::unique_ptr<net::Stream> stream) { machine_.server().serve(std::move(stream), {}); });
  }

  // The loop runs as an event of the machine, so not while that is paused.
  void schedule(bool is_due) {
    if (!(has_input_ || is_due) || std::exchange(is_scheduled_, true)) return;
    machine_.loop().post([this] {
      has_input_ = is_scheduled_ = false;
      run();
      sockets_.flush();
    });
  }

  // The handlers of the connections must end while the node still exists.
  void close() {
    sockets_.close();
    run();
  }

 private:
  void run() {
    const VirtualTime own_time(machine_.loop());
    run_ready_handlers(machine_.io());
  }

  Machine& machine_;
  Sockets sockets_;
  bool has_input_ = false, is_scheduled_ = false;
};

// --- the deployment ---

Deployment::Deployment(uint64_t seed, uint32_t faults)
    : seed_(seed),
      faults_(faults),
      world_(seed),
      clock_(world_, 1, kDateNs),
      virtual_time_(clock_),
      links_(world_),
      destination_(~seed, 1),
      // The mirror exits when a full disk makes the destination refuse writes.
      destination_nemesis_(destination_, faults & ~static_cast<uint32_t>(Fault::kBrokenDisk)) {
  destination_.oracle().allow_repeated_values("");
  eras_.emplace_back(seed, faults, /*varied=*/true).cluster.start_all();
  destination_.start_all();
}

Deployment::~Deployment() {
  for (const base::Instant end = world_.now() + kExitWithin; !processes_.empty();) {
    VERIFY(world_.now() < end);
    for (Process& process : processes_) {
      process.restarts_ = false;
      process.interrupts_.interrupt(SIGTERM);
    }
    for (const base::Instant next = world_.now() + kInterruptInterval; world_.now() < next;) step();
  }
}

std::vector<std::string> Deployment::source_endpoints() {
  std::vector<std::string> endpoints;
  while (endpoints.size() < kSourceMembers) endpoints.push_back("source" + std::to_string(endpoints.size()) + ":2379");
  return endpoints;
}

std::vector<std::string> Deployment::destination_endpoints() { return {"destination0:2379"}; }

std::string Deployment::new_value(size_t bytes_min) {
  std::string value = "v" + std::to_string(++values_);
  value.resize(std::max(value.size(), bytes_min), '.');
  return value;
}

void Deployment::start(Process::Main main, Restart restart) {
  processes_.emplace_back(*this, std::move(main)).restarts_ = restart == Restart::kOnExit;
}

void Deployment::step() {
  const base::Instant next = world_.now() + kLinkLatencyMin;
  ++steps_;
  if (era() != nullptr) step_cluster(era()->cluster, "source");
  step_cluster(destination_, "destination");
  world_.run_until(next);
  step_processes();
}

void Deployment::step_cluster(Cluster& cluster, const std::string& name) {
  for (const auto& owned : cluster.machines()) {
    Machine* machine = owned.get();
    if (!machine->serves()) continue;
    std::shared_ptr<MemberPort>& port = ports_[machine];
    if (port == nullptr) {
      port = std::make_shared<MemberPort>(links_, *machine, name + std::to_string(machine->number()));
      machine->set_before_stop([this, machine] { ports_.extract(machine).mapped()->close(); });
    }
    port->schedule(steps_ % kMemberPollSteps == 0);
  }
  cluster.world().run_until(world_.now() + kLinkLatencyMin);
  if (cluster.failed()) fail(name + ": " + cluster.failure());
}

void Deployment::step_processes() {
  for (auto process = processes_.begin(); process != processes_.end();) {
    if (process->has_input_ || steps_ % kProcessPollSteps == 0) process->run();
    if (!process->has_exited_) {
      ++process;
      continue;
    }
    if (process->restarts_) start(process->main_, Restart::kOnExit);
    process = processes_.erase(process);
  }
}

void Deployment::run_for(Duration span) {
  (void)run_until(span, [] { return false; });
}

bool Deployment::run_until(Duration limit, const std::function<bool()>& condition) {
  for (const base::Instant end = world_.now() + limit; failure_.empty() && world_.now() < end; step()) {
    if (steps_ % kProcessPollSteps == 0 && condition()) return true;
  }
  return false;
}

void Deployment::start_faults(const LinkFaults& link_faults) {
  links_.start_faults(link_faults);
  era()->nemesis.start();
  destination_nemesis_.start();
}

void Deployment::end_faults() {
  links_.end_faults();
  if (era() != nullptr) era()->nemesis.end();
  destination_nemesis_.end();
}

void Deployment::save_snapshot() {
  member::Node& node = era()->cluster.machine(0).node();
  (void)run_until(1s, [&node] { return !node.requests().is_mid_entry(); });
  const std::shared_ptr<member::DatabaseExport> database = node.components().maintainer.open_export().value();
  while (database->more() && database->status().ok()) database->step();
  VERIFY(database->status().ok());
  snapshot_ = database->buffer();
}

void Deployment::restore_snapshot(int64_t bump) {
  Era& old = *era();
  old.ended_at = world_.now();
  for (const auto& machine : old.cluster.machines()) {
    if (machine->up()) machine->kill();
  }
  run_for(kRestoreTime);

  Era& restored = eras_.emplace_back(seed_ + (uint64_t{1} << 32), faults_, /*varied=*/false);
  restored.cluster.world().run_until(world_.now());
  recovery::RestoreOptions options;
  options.snapshot_path = "/saved.db";
  options.skip_hash_check = true;
  options.bump_revision = static_cast<uint64_t>(bump);
  options.mark_compacted = bump > 0;
  for (const auto& machine : restored.cluster.machines()) {
    const cluster::Config& config = machine->config();
    options.name = config.name;
    options.data_dir = config.data_dir;
    options.wal_dir = config.effective_wal_dir();
    options.peer_urls = {machine->url()};
    options.initial_cluster = config.initial_cluster;
    options.initial_cluster_token = config.initial_cluster_token;
    base::Status status = io::write_file_durably(machine->disk(), options.snapshot_path, snapshot_);
    if (status.ok()) status = recovery::restore_snapshot(machine->disk(), options);
    if (!status.ok()) return fail("the restore failed: " + status.to_string());
  }

  // The new history begins with the old one up to the snapshot.
  const int64_t saved = datadir::snapshot_file_status(restored.cluster.machine(0).disk(), options.snapshot_path)->revision;
  for (int64_t revision = 2; revision <= saved + bump; ++revision) {
    const Transaction transaction = revision <= saved ? *old.cluster.oracle().at(revision) : Transaction();
    const std::string wrong = restored.cluster.oracle().record(revision, transaction.changes, transaction.first_applied);
    VERIFY(wrong.empty());
  }
  if (bump > 0) restored.history.compaction_asked = saved + bump;
  restored.cluster.start_all();
  restored.nemesis.start();
}

void Deployment::fail(const std::string& what) {
  if (failure_.empty()) failure_ = what;
}

uint64_t Deployment::trace_hash() {
  return world_.trace_hash() ^ eras_.back().cluster.world().trace_hash() ^ destination_.world().trace_hash();
}

}  // namespace sim
