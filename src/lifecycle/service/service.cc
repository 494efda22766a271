#include "lifecycle/service/service.h"

#include <absl/strings/str_join.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "backup/live/member_parts.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/os/cgroup.h"
#include "base/os/free_memory.h"
#include "base/os/scheduling.h"
#include "base/os/seccomp.h"
#include "cluster/memory_plan.h"
#include "datadir/force_new_cluster.h"
#include "datadir/member_database.h"
#include "lifecycle/probes.h"
#include "lifecycle/service/ready_notice.h"
#include "lifecycle/service/root_login.h"
#include "lifecycle/service/tracing.h"
#include "lifecycle/service/wiring.h"
#include "member/access/access.h"
#include "member/errors.h"
#include "member/integrity/corruption_checker.h"
#include "member/integrity/lineage_keeper.h"
#include "member/integrity/self_repair.h"
#include "member/maintenance/defragmenter.h"
#include "member/node_wiring.h"
#include "member/replication/raft_driver.h"
#include "net/spawn.h"
#include "net/tls/tls_policy.h"
#include "net/turn_meter.h"
#include "recovery/removal.h"
#include "web/browser_guard.h"

namespace lifecycle {
namespace {

using base::Status;

constexpr base::Duration kClientDrainTimeout = std::chrono::seconds(7);        // etcd's default
constexpr base::Duration kShortDrainTimeout = std::chrono::milliseconds(100);  // for streams to close and errors to leave
constexpr auto kMemoryReleaseInterval = std::chrono::seconds(10);              // how long the allocator keeps freed memory
constexpr auto kCatchUpReportInterval = std::chrono::seconds(1);
constexpr auto kStopTimeout = std::chrono::seconds(5);
// How long a backup job may take to notice that it was aborted. Giving up before a next step costs the process.
constexpr auto kStuckAfterStop = std::chrono::seconds(2), kStuckBeforeNextStep = std::chrono::seconds(60);
constexpr auto kReadStuckAfterStop = std::chrono::seconds(5);  // the same for a read, which cannot be aborted
constexpr auto kTraceFlushTimeout = std::chrono::seconds(2);   // for the last spans
constexpr unsigned kSideWorkersMax = 16;
constexpr int kSideNiceness = 10;
constexpr int kReadNiceness = 5;  // a third of the normal share each: there may be 32 of them, but writes can wait for one

// On Linux, niceness is per thread.
void set_niceness(int niceness) {
  if (!base::may_have_seccomp_filter()) (void)setpriority(PRIO_PROCESS, static_cast<id_t>(gettid()), niceness);
}
void lower_priority() { set_niceness(kSideNiceness); }

// One line, which `etcdctl doctor` prints.
web::Outage describe_wait_for_quorum(const member::Components& parts, const peer::HttpTransport& transport) {
  std::string reason = "etcdserver: this member is starting; it waits for a quorum, or is catching up";
  for (const auto& [id, listed] : parts.membership.members()) {
    const peer::StreamFailure failure = transport.stream_failure(id);
    if (failure.error.ok()) continue;
    reason +=
        "; " + (listed.name.empty() ? base::hex(id.value()) : listed.name) + " at " + absl::StrJoin(listed.peer_urls, ",");
    reason += failure.is_other_cluster
                  ? " has a cluster ID mismatch: it first started with another --initial-cluster or --initial-cluster-token"
                  : " is unreachable: " + std::string(failure.error.text());
  }
  if (net::TlsPolicy* const tls = parts.environment.peer_tls) {
    for (const std::string& refusal : tls->refusals().list(parts.environment.loop.clock().now())) {
      reason += "; this member refuses peer connections " + refusal;
    }
  }
  return {reason, std::nullopt};
}

void log_serving(const Ports::Group& group, const Ports::Port& port) {
  const std::string& address = port.socket->address();
  if (group.kind == web::Port::kPeer) return base::log::info("serving peer traffic", {{"address", address}});
  if (group.kind == web::Port::kMetrics) return base::log::info("serving metrics", {{"address", address}});
  const char* traffic = !group.options.serve_http ? "grpc" : group.options.serve_grpc ? "grpc+http" : "http";
  constexpr const char* kClearText = "serving client traffic insecurely; this is strongly discouraged!";
  if (port.clear_text) base::log::info(kClearText, {{"traffic", traffic}, {"address", address}});
  if (port.tls) base::log::info("serving client traffic securely", {{"traffic", traffic}, {"address", address}});
}

}  // namespace

Service::Service(const StepContext& context, member::ActivityLog& activity)
    : context_(context), activity_(activity), config_(context.config), runtime_(config_.net_threads, context.directories) {}

// Whatever holds a call goes before the servers, and whatever uses the node goes before the node.
Service::~Service() {
  fatal_handler_.reset();
  calls_.stop();
  runtime_.discard();
  for (Frontend& frontend : frontends_) frontend.site.reset();
  peer_guard_.reset();
  peer_port_.reset();
  receiver_.reset();
  backup_.reset();
  pages_.reset();
  runtime_.discard();
  node_.reset();
  runtime_.discard();
}

// --- opening ---

Event Service::open(datadir::Opening opening, datadir::SurveyedFiles files, const datadir::FailedRepairs& failed) {
  base::Result<std::unique_ptr<Audit>> audit =
      Audit::open(config_.audit, cluster::plan_memory(config_).audit_queue, runtime_.clock(), metrics_.registry);
  if (!audit.ok()) return Failure{audit.status()};
  audit_ = std::move(*audit);
  for (const Ports::Group& group : context_.ports.groups()) {
    if (Status listening = context_.ports.listen(group.kind); !listening.ok()) return Failure{listening};
  }
  if (Status opened = open_node(opening, std::move(files)); !opened.ok()) return event::OpenFailed{opened};
  if (opening.kind == datadir::Opening::Kind::kForce && !config_.is_auto()) {
    datadir::warn_of_running_members(node_->components().membership,
                                     discovery::make_peer_getter(context_.ports.dial_options()));
  }
  node_->components().repair.set_restart(std::bind_front(&Service::on_repair_due, this), failed);
  fatal_handler_.emplace([this] { return on_fatal_error(); });
  if (audit_ != nullptr) audit_->observe(node_->components().leases);
  if (Status opened = open_backup(); !opened.ok()) return Failure{opened, "cannot open the backup storage"};
  open_frontends();
  file_watch_.emplace(config_, runtime_.loop(), disk_worker_, context_.directories);
  const bool checks = had_log_ && config_.feature_gates.enabled(cluster::Feature::kInitialCorruptCheck);
  return checks ? check_initially() : event::Done();
}

Status Service::open_node(datadir::Opening opening, datadir::SurveyedFiles files) {
  had_log_ = files.log.has_value();
  cluster::log_start(config_, had_log_, configured_initial_members());
  peer::DialOptions dial_options = context_.ports.dial_options();
  // SRV records may be forged, so a peer's certificate must be for the requested domain.
  const bool by_srv = !had_log_ && !config_.discovery_srv.empty();
  if (by_srv && config_.peer_tls.trusted_ca_file.empty()) dial_options.server_name = config_.discovery_srv;
  discovery::PeerGetter query = discovery::make_peer_getter(dial_options);
  if (!had_log_ && opening.kind == datadir::Opening::Kind::kFound) query = refusing_peers_during(std::move(query));
  base::Result<datadir::DataDir> data = datadir::open_data_dir(config_, runtime_.disk(), query, opening, std::move(files));
  if (!data.ok()) return data.status();

  const uint64_t seed = random_seed();
  http_client_.set_dialling(dial_options);
  http_client_.set_client_tls(context_.ports.client_tls());
  proofs_.emplace(data->self, random_secret());
  http_client_.set_proofs(*proofs_);
  link_ = std::make_unique<PeerLink>(config_, runtime_, metrics_.registry, dial_options, data->self, data->cluster_id);
  start_side_workers();
  tracer_ = start_tracing(config_, runtime_.home(), runtime_.loop(), *side_workers_.back(), metrics_.registry, seed);
  member::Environment environment{runtime_.loop(), disk_worker_,        helper_worker_,  runtime_.disk(), seed,     metrics_,
                                  &member_client_, &link_->transport(), random_secret(), side_workers_,   &traffic_};
  environment.commit_worker = &commit_worker_;
  environment.add_read_worker = [this] { return add_read_worker(); };
  environment.client_tls = context_.ports.client_tls().get();
  environment.peer_tls = dial_options.tls.get();
  if (audit_ != nullptr) environment.recent_audit_drops = [this] { return audit_->log().recent_drops(); };
  base::Result<std::unique_ptr<member::Node>> node = member::Node::open(config_, environment, std::move(*data));
  if (node.ok()) node_ = std::move(*node);
  return node.status();
}

// The initial members, as far as the flags alone determine them.
net::UrlsMap Service::configured_initial_members() const {
  if (had_log_) return {};
  if (!config_.discovery.endpoints.empty()) return {{config_.name, config_.advertise_peer_urls}};
  base::Result<net::UrlsMap> members = net::parse_urls_map(config_.initial_cluster);
  return members.ok() ? std::move(*members) : net::UrlsMap();
}

// The initial members query each other, and none serves before it has the responses. Started simultaneously, all would wait
// for their timeouts, so each refuses peer connections during a query, as if it had not started.
discovery::PeerGetter Service::refusing_peers_during(discovery::PeerGetter query) {
  return
      [&ports = context_.ports, ask = std::move(query)](const net::Url& url, const std::string& path, base::Duration timeout) {
        ports.refuse(web::Port::kPeer);
        base::Result<peer::Answer> answer = ask(url, path, timeout);
        (void)ports.listen(web::Port::kPeer);  // A lasting error is reported when the port is served.
        return answer;
      };
}

// One worker per core, plus one for short jobs. The first has normal priority, so that a single login does not wait for other
// load on the machine; the others have low priority, so that a flood of logins gets only spare CPU time.
void Service::start_side_workers() {
  disk_worker_.submit(base::mark_latency_sensitive, [] {});
  // Commits and compactions do not preempt other threads but keep their full share of CPU time, because a starved commit would
  // block all writes. LevelDB's thread inherits this policy.
  helper_worker_.submit(base::mark_batch_thread, [] {});
  commit_worker_.submit(base::mark_batch_thread, [] {});
  const unsigned count = std::clamp(base::usable_cpus(), 1u, kSideWorkersMax) + 1;
  for (unsigned i = 0; i < count; ++i) {
    side_workers_.push_back(&runtime_.add_worker("etcd-side"));
    if (i > 0) side_workers_.back()->submit(lower_priority, [] {});
  }
}

base::Worker* Service::add_read_worker() {
  net::WorkerThread* const worker = runtime_.try_add_worker("etcd-read");
  if (worker == nullptr) return nullptr;
  // It would inherit the core loop's short slice, and preempt that loop and the WAL thread whenever a read ends.
  worker->submit(base::mark_batch_thread, [] {});
  worker->submit([] { set_niceness(kReadNiceness); }, [] {});
  read_workers_.push_back(worker);
  return worker;
}

Status Service::open_backup() {
  if (config_.backup_url.empty()) return {};
  backup::BackupScheduler::Workers workers;
  const cluster::MemoryPlan memory = cluster::plan_memory(config_);
  const backup::BucketBuffers buffers{memory.bucket_part, memory.bucket_read};
  // The suffix keeps the unfinished files of each thread apart.
  for (const auto& [io_worker, suffix] :
       {std::pair(&workers.chunks, ""), std::pair(&workers.bulk, "-rest"), std::pair(&workers.audit, "-audit")}) {
    const std::string writer = base::hex(node_->id().value()) + suffix;
    auto archive = backup::Archive::open(config_.backup_url, config_.backup_key_file, writer, buffers);
    if (!archive.ok()) return archive.status();
    base::Worker& worker = runtime_.add_worker("etcd-backup");
    worker.submit(lower_priority, [] {});
    *io_worker = std::make_unique<backup::IoWorker>(worker, std::move(*archive));
  }
  backup_ = backup::make_scheduler(backup_parts(*node_), std::move(workers));
  return {};
}

void Service::open_frontends() {
  const member::Components& all = node_->components();
  asio::io_context& home = runtime_.home();
  for (const Ports::Group& group : context_.ports.groups()) {
    // Peer connections run on the core loop with Raft: a thread hop per message would cost more than the I/O.
    const auto loops = group.kind == web::Port::kPeer ? std::vector<asio::io_context*>() : runtime_.net_loops();
    frontends_.push_back({group, std::make_unique<rpc::Server>(home, loops, runtime_.clock(), group.options), nullptr});
  }
  const auto step = [this](raft::Message message) { return node_->components().driver.step_snapshot(std::move(message)); };
  receiver_ = std::make_unique<member::SnapshotReceiver>(home, all.environment, config_.snap_dir(), link_->transport(), step,
                                                         [this] { return node_->db_size_in_use_bytes(); });
  receiver_->set_make_room([this] { return datadir::release_export(config_, runtime_.disk()); });
  receiver_->set_prepare(std::bind_front(&member::LineageKeeper::compare_before_snapshot, &all.lineage));
  if (config_.is_auto()) auto_member_ = make_auto_member(*node_);
  peer_port_ = std::make_unique<web::PeerPort>(runtime_.clock(), link_->transport(), receiver_.get(), auto_member_.get());
  peer_guard_ = std::make_unique<web::PeerGuard>(all);
  pages_ = make_pages(home, *node_);
  recorder_ = std::make_unique<member::ActivityRecorder>(recorder_parts(*node_), activity_);
  activity_pages_ = std::make_unique<web::ActivityPages>(web::ActivityPages::Parts{
      .environment = all.environment, .membership = all.membership, .access = all.access, .recorder = *recorder_});
  metrics_.registry.before_expose([this] {
    uint64_t tasks = calls_.calls_in_flight();
    for (const Frontend& frontend : frontends_) tasks += frontend.server->stats().connections;
    metrics_.tasks.set(static_cast<double>(tasks));
    auth_revision_.set(static_cast<double>(node_->components().access.store().revision()));
  });
}

// Nothing is served before the check ends.
Event Service::check_initially() {
  Status checked;
  runtime_.loop().post([this, &checked] {
    node_->components().corruption_checker.check_initially([this, &checked](const Status& status) {
      checked = status;
      if (!result_) runtime_.stop();  // Otherwise the member is closing, which ends the loop.
    });
  });
  runtime_.run();
  if (result_) return *result_;
  if (checked.ok()) return event::Done();
  base::log::error("checkInitialHashKV failed", {{"error", checked}});
  // A store that cannot be hashed is served like any other damaged one.
  return node_->components().repair.store_damage().empty() ? Event(Failure{checked}) : event::Done();
}

// --- serving ---

Event Service::serve(std::function<void()> on_ready, std::function<void()> on_catching_up) {
  on_ready_ = std::move(on_ready);
  on_catching_up_ = std::move(on_catching_up);
  base::mark_latency_sensitive();
  net::measure_turns(runtime_.home(), &turn_durations_, &turn_cpu_times_);
  start();
  {
    const std::stop_callback on_stop(context_.stop, [this] { runtime_.loop().post([this] { on_stop_request(); }); });
    runtime_.run();
  }
  net::stop_measuring_turns();
  const bool is_final = std::holds_alternative<event::Stopped>(*result_) || std::holds_alternative<event::Removed>(*result_);
  if (is_final) log_with_addresses("closed etcd server");
  return *result_;
}

void Service::start() {
  base::log::info("now serving peer/client/metrics", {{"local-member-id", base::hex(node_->id().value())},
                                                      {"initial-advertise-peer-urls", texts(config_.advertise_peer_urls)},
                                                      {"listen-peer-urls", texts(config_.listen_peer_urls)},
                                                      {"advertise-client-urls", texts(config_.advertise_client_urls)},
                                                      {"listen-client-urls", texts(config_.listen_client_urls)},
                                                      {"listen-metrics-urls", texts(config_.listen_metrics_urls)}});
  context_.probes.release(web::Port::kMetrics);
  context_.probes.set_outage(describe_wait_for_quorum(node_->components(), link_->transport()));
  if (auto_member_ != nullptr) auto_member_->set_start_over([this] { hand_over_and_close(event::Removed{true}); });
  for (Frontend& frontend : frontends_) {
    if (frontend.group.kind != web::Port::kClient) serve_ports(frontend);
  }
  recorder_->start();
  node_->set_on_removed([this] { on_removed(); });
  node_->start([this] {
    set_up_root_login(node_->components(), [this](const Status& status) {
      if (!status.ok()) return runtime_.loop().post([this, status] { hand_over_and_close(Failure{status}); });
      become_ready();
    });
  });
  if (!config_.client_tls.crl_file.empty() || !config_.peer_tls.crl_file.empty()) watch_revocations();
  report_catching_up();
  if (backup_ != nullptr) backup_->start();
  file_watch_->start([this](const Status& loss) {
    if (!result_) on_files_lost(loss);
  });
}

void Service::report_catching_up() {
  runtime_.loop().after(kCatchUpReportInterval, [this] {
    if (result_ || on_catching_up_ == nullptr) return;
    context_.probes.set_outage(describe_wait_for_quorum(node_->components(), link_->transport()));
    if (node_->requests().leader() != base::kNoNode || node_->requests().installing()) on_catching_up_();
    report_catching_up();
  });
}

void Service::become_ready() {
  on_catching_up_ = nullptr;
  if (result_) return;
  base::log::info("ready to serve client requests");
  recorder_->on_ready();
  schedule_traffic_window();
  schedule_memory_release();
  context_.probes.release(web::Port::kClient);
  for (Frontend& frontend : frontends_) serve_ports(frontend);
  log_ready_notice(node_->components(), context_.ports.urls());
  on_ready_();
}

void Service::serve_ports(Frontend& frontend) {
  if (std::exchange(frontend.is_serving, true)) return;
  const Ports::Group& group = frontend.group;
  if (group.kind == web::Port::kClient) {  // Also on HTTP-only ports: the JSON gateway calls the services.
    add_services(*frontend.server, *node_, audit_ == nullptr ? nullptr : &audit_->log(), tracer_.get());
    calls_.observe(*frontend.server, pages_->recent_requests());
  }
  if (group.options.serve_http) add_http_handler(frontend);
  for (const Ports::Port& port : group.ports) {
    const Status served = context_.ports.serve(group, port, runtime_.home(), *frontend.server, group.options);
    if (!served.ok()) return runtime_.loop().post([this, served] { hand_over_and_close(Failure{served, "listener failed"}); });
    log_serving(group, port);
  }
}

void Service::add_http_handler(Frontend& frontend) {
  asio::io_context& home = runtime_.home();
  rpc::Server& server = *frontend.server;
  const web::Port kind = frontend.group.kind;
  frontend.site = std::make_unique<web::ClientSite>();
  web::ClientSite& site = *frontend.site;
  if (kind == web::Port::kClient && (config_.enable_grpc_gateway || config_.enable_console)) {
    const size_t body_bytes_max = frontend.group.options.http_body_bytes_max;
    const auto gateway = std::make_shared<web::Gateway>(home.get_executor(), server.local(), body_bytes_max);
    if (config_.enable_grpc_gateway) site.gateway = gateway;
    if (config_.enable_console) {
      site.console =
          std::make_unique<web::Console>(home, gateway, server.local(), *activity_pages_, node_->components(), body_bytes_max);
    }
  }
  if (kind == web::Port::kClient && config_.enable_rest)
    site.rest = std::make_unique<web::Rest>(home, server.local(), node_->components());
  server.set_http_handler([this, kind, &site](std::shared_ptr<rpc::HttpCall> call) {
    if (kind == web::Port::kPeer) return serve_peer(site, call);
    if (kind == web::Port::kClient && audit_ != nullptr && config_.enable_v2) call = audit_->wrap_v2(std::move(call));
    pages_->serve(kind, site, std::move(call));
  });
}

void Service::serve_peer(const web::ClientSite& site, const std::shared_ptr<rpc::HttpCall>& call) {
  std::optional<rpc::HttpResponse> website = web::refuse_websites(call->request(), config_.listen_peer_urls);
  if (website) return call->finish(std::move(*website));
  if (peer_port_->serve(call) || web::serve_proof(*proofs_, *call)) return;
  const auto admit_member = std::bind_front(&web::PeerGuard::admit_member, peer_guard_.get());
  if (serve_repair_snapshot(runtime_.home(), *node_, admit_member, call)) return;
  const auto serve_page = [this, &site, call] {
    if (!activity_pages_->serve_peer(call)) pages_->serve(web::Port::kPeer, site, call);
  };
  peer_guard_->is_for_members(call->request()) ? admit_member(call, serve_page) : serve_page();
}

// Otherwise only a new connection would load a list that names an open one.
void Service::watch_revocations() {
  const member::Environment& environment = node_->components().environment;
  for (net::TlsPolicy* policy : {environment.client_tls, environment.peer_tls}) {
    if (policy != nullptr) (void)policy->current();
  }
  runtime_.loop().after(kFileCheckInterval, [this] { watch_revocations(); });
}

std::string Service::client_name(const rpc::CallContext& context) { return api::client_name(node_->components(), context); }

void Service::schedule_traffic_window() {
  runtime_.loop().after(member::Traffic::kWindow, [this] {
    traffic_.end_window();
    schedule_traffic_window();
  });
}

void Service::schedule_memory_release() {
  runtime_.loop().after(kMemoryReleaseInterval, [this] {
    side_workers_.back()->submit(base::release_free_memory, [] {});
    schedule_memory_release();
  });
}

// --- closing ---

void Service::log_with_addresses(std::string_view message) const {
  base::log::info(message, {{"name", config_.name},
                            {"data-dir", config_.data_dir},
                            {"advertise-peer-urls", texts(config_.advertise_peer_urls)},
                            {"advertise-client-urls", texts(config_.advertise_client_urls)}});
}

void Service::on_stop_request() {
  log_with_addresses("closing etcd server");
  hand_over_and_close(event::Stopped());
}

void Service::on_repair_due(const datadir::StoreFinding& cause) {
  if (result_) return;
  base::log::warn("restarting for a repair", {{"local-member-id", base::hex(node_->id().value())}});
  hand_over_and_close(event::Damaged{cause, /*can_serve=*/!cause.is_divergence});
}

// Runs in the middle of the task that failed, so the member is closed in a later turn.
bool Service::on_fatal_error() {
  if (is_halted_) return true;
  // A write into a deleted directory fails before the watch's next check.
  if (const Status loss = file_watch_ ? file_watch_->check() : Status(); !loss.ok()) {
    on_files_lost(loss);
    return true;
  }
  const std::optional<datadir::StoreFinding> cause = node_->components().repair.repair_cause();
  if (cause) halt_and_close(event::Damaged{*cause});
  return cause.has_value();
}

void Service::on_files_lost(const Status& loss) {
  base::log::error("the member's files are gone; it stops serving", {{"error", loss}});
  halt_and_close(event::FilesLost{loss, node_->components().membership.members().size() > 1});
}

void Service::on_removed() {
  if (result_) return;
  base::log::warn("server error",
                  {{"error", "the member has been permanently removed from the cluster"}, base::log::as_error()});
  result_ = event::Removed();
  const auto on_checked = [this](bool is_forced_out) {
    base::log::warn(is_forced_out ? "the cluster was forced without this member; it starts over"
                                  : "data-dir used by this member must be removed");
    result_ = event::Removed{is_forced_out};
    close();
  };
  auto_member_ != nullptr ? check_forced_out(removal_parts(*node_), on_checked) : on_checked(false);
}

// Clients are served during the handover; their requests go to the new leader.
void Service::hand_over_and_close(Event result) {
  if (result_) return;
  result_ = std::move(result);
  node_->components().reconfiguration.hand_over([this](const Status& done) {
    if (!done.ok()) {
      base::log::warn("leadership transfer failed", {{"local-member-id", base::hex(node_->id().value())}, {"error", done}});
    }
    close();
  });
}

// Leaves the cluster at once, and waits for no commit. The others elect a leader as soon as the peer port refuses.
void Service::halt_and_close(Event result) {
  is_halted_ = true;
  if (!result_) result_ = std::move(result);
  runtime_.loop().post([this] {
    node_->components().health.fail(member::errors::stopped());
    stop_transport([] {});
    node_->components().turns.add([] {});  // The aborted task may have been the one that schedules the next turn.
    end_after(kStopTimeout);               // An aborted task may never finish what the stop waits for.
    close();
  });
}

void Service::close() {
  context_.probes.release(web::Port::kClient);
  if (!std::exchange(is_closing_, true)) net::spawn(runtime_.home().get_executor(), "close", close_in_order());
}

// First the clients' calls finish or time out, then the member makes the applied state durable.
asio::awaitable<void> Service::close_in_order() {
  traffic_.stop();
  node_->components().defragmenter.stop();  // Its call would hold up the drain below.
  const auto* const damaged = std::get_if<event::Damaged>(&*result_);
  recorder_->stop(damaged != nullptr ? damaged->found.cause : std::string());
  context_.ports.refuse(web::Port::kClient);
  if (std::holds_alternative<event::Stopped>(*result_)) {
    context_.ports.refuse(web::Port::kMetrics);
  } else {
    const web::Outage outage{"etcdserver: this member is closing; see the log", std::nullopt};
    (void)context_.probes.answer(Probes::Clients::kRefuse, outage);  // The next step reports a lasting error.
  }
  for (Frontend& frontend : frontends_) {
    const base::Duration patience = is_halted_ ? kShortDrainTimeout : kClientDrainTimeout;
    if (frontend.group.kind != web::Port::kPeer) co_await frontend.server->stop(patience);
  }
  if (tracer_ != nullptr) tracer_->exporter().stop(kTraceFlushTimeout);  // The member stops meanwhile.
  link_->transport().end_streams();
  context_.ports.refuse(web::Port::kPeer);
  for (Frontend& frontend : frontends_) {
    if (frontend.group.kind == web::Port::kPeer) co_await frontend.server->stop(kShortDrainTimeout);
  }
  end_after(kStopTimeout);
  const auto stop_member = [this] { stop_transport([this] { stop_node(); }); };
  backup_ != nullptr ? backup_->stop(stop_member) : stop_member();
}

void Service::stop_transport(const std::function<void()>& done) {
  std::exchange(has_stopped_transport_, true) ? done() : link_->transport().stop(done);
}

void Service::stop_node() {
  if (node_->requests().stopping()) return;  // The stop has timed out meanwhile.
  const auto end = [this] {
    if (tracer_ == nullptr) return runtime_.stop();
    tracer_->exporter().when_stopped([this] { runtime_.stop(); });
  };
  node_->stop(end);
  member_client_.stop();
  if (is_halted_) end();
}

void Service::end_after(base::Duration timeout) {
  runtime_.loop().after(timeout, [this] {
    base::log::warn("timed out waiting for the final store commit; the remaining entries are in the WAL");
    runtime_.stop();
  });
}

bool Service::may_be_downgraded() const {
  const auto cluster = discovery::parse_minor_version(node_->components().membership.cluster_version());
  return !is_halted_ && cluster.has_value() && *cluster < *discovery::parse_minor_version(cluster::kVersion);
}

// The helper reads values for snapshots. Nothing that it writes is needed to recover the applied state.
bool Service::is_reading() const {
  return !helper_worker_.is_idle() || !std::ranges::all_of(read_workers_, &net::WorkerThread::is_idle);
}

bool Service::drain() {
  // After a timeout, these may not have been stopped yet.
  stop_transport([] {});
  if (!node_->requests().stopping()) node_->stop([] {});
  member_client_.stop();
  const auto is_stuck = [this] { return backup_ != nullptr && backup_->is_stuck(); };
  const auto may_wait = [this, began = runtime_.clock().now()](std::chrono::seconds after_stop) {
    return runtime_.clock().now() - began < (context_.stop.stop_requested() ? after_stop : kStuckBeforeNextStep);
  };
  do {
    runtime_.drain();
  } while ((is_stuck() && may_wait(kStuckAfterStop)) || (is_reading() && may_wait(kReadStuckAfterStop)));
  fatal_handler_.reset();
  if (!is_stuck() && !is_reading()) return true;
  base::log::warn(is_stuck() ? "a thread is blocked on the backup storage; the member's files stay open"
                             : "a thread is blocked on the disk; the member's files stay open");
  return false;
}

}  // namespace lifecycle
