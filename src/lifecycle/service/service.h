// The action Run of life.h: one Node, with its threads, its transport and the servers on its ports. A
// member that is opened again gets a new Service. Owner: core loop.
#pragma once

#include <asio.hpp>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "backup/live/scheduler.h"
#include "base/fatal_handler.h"
#include "lifecycle/peer_link.h"
#include "lifecycle/ports.h"
#include "lifecycle/runtime.h"
#include "lifecycle/service/audit.h"
#include "lifecycle/service/call_observer.h"
#include "lifecycle/service/file_watch.h"
#include "lifecycle/start/steps.h"
#include "lifecycle/stoppable_client.h"
#include "member/activity/recorder.h"
#include "member/node.h"
#include "member/replication/snapshot_receiver.h"
#include "recovery/auto_member.h"
#include "rpc/trace/tracer.h"
#include "web/peer_guard.h"
#include "web/peer_port.h"

namespace lifecycle {

class Service {
 public:
  // `history` outlives this.
  Service(const StepContext& context, member::ActivityLog& activity);
  ~Service();
  Service(const Service&) = delete;
  Service& operator=(const Service&) = delete;

  Event open(datadir::Opening opening, datadir::SurveyedFiles files, const datadir::FailedRepairs& failed);
  // Returns when the member has stopped. REQUIRES: open() returned Done.
  Event serve(std::function<void()> on_ready, std::function<void()> on_catching_up);
  // After serve(): the data is sound, and the cluster has older members or is being downgraded.
  bool may_be_downgraded() const;
  // After serve(): finishes what the stop has set off. False: a thread is stuck, so this must never be destroyed.
  bool drain();

 private:
  // A server, and the ports that it serves once the member is ready.
  struct Frontend {
    const Ports::Group& group;
    std::unique_ptr<rpc::Server> server;
    std::unique_ptr<web::ClientSite> site;  // filled in for client ports that serve HTTP
    bool is_serving = false;
  };

  // --- opening ---
  base::Status open_node(datadir::Opening opening, datadir::SurveyedFiles files);
  net::UrlsMap configured_initial_members() const;
  discovery::PeerGetter refusing_peers_during(discovery::PeerGetter query);
  void start_side_workers();
  base::Worker* add_read_worker();
  base::Status open_backup();
  void open_frontends();
  Event check_initially();

  // --- serving ---
  void start();
  void report_catching_up();
  void become_ready();
  void serve_ports(Frontend& frontend);
  void add_http_handler(Frontend& frontend);
  void schedule_traffic_window();
  void serve_peer(const web::ClientSite& site, const std::shared_ptr<rpc::HttpCall>& call);
  std::string client_name(const rpc::CallContext& context);
  void watch_revocations();
  void schedule_memory_release();

  // --- closing ---
  void on_stop_request();
  void on_repair_due(const datadir::StoreFinding& cause);
  bool on_fatal_error();
  void on_files_lost(const base::Status& loss);
  void on_removed();
  void hand_over_and_close(Event result);
  void halt_and_close(Event result);
  void close();
  asio::awaitable<void> close_in_order();
  void stop_transport(const std::function<void()>& done);
  void stop_node();
  void end_after(base::Duration timeout);
  bool is_reading() const;
  void log_with_addresses(std::string_view message) const;

  const StepContext& context_;
  member::ActivityLog& activity_;
  const cluster::Config config_;
  Runtime runtime_;  // first: everything below uses it
  base::Worker& disk_worker_ = runtime_.add_worker("etcd-disk");
  net::WorkerThread& helper_worker_ = runtime_.add_worker("etcd-helper");
  base::Worker& commit_worker_ = runtime_.add_worker("etcd-commit");
  std::vector<base::Worker*> side_workers_;
  std::vector<const net::WorkerThread*> read_workers_;

  member::Metrics metrics_{config_};
  member::Metrics::Gauge auth_revision_{metrics_.registry, "etcd_debugging_auth_revision", "Revision of users and roles."};
  const base::metrics::Buckets turn_bounds_ = base::metrics::exponential(0.000078125, 2, 14);  // 5 ms is a bound
  member::Metrics::Histogram turn_durations_{metrics_.registry, "etcd_debugging_core_loop_turn_duration_seconds",
                                             "Time that input waited for the core loop to poll again.", turn_bounds_};
  member::Metrics::Histogram turn_cpu_times_{metrics_.registry, "etcd_debugging_core_loop_turn_cpu_seconds",
                                             "The same, excluding time in which the loop's thread was descheduled.",
                                             turn_bounds_};
  member::Traffic traffic_{runtime_.clock(), std::bind_front(&Service::client_name, this)};
  CallObserver calls_{config_, runtime_.clock(), metrics_, traffic_};
  std::unique_ptr<Audit> audit_;         // null: none
  std::shared_ptr<rpc::Tracer> tracer_;  // null: none
  cluster::HttpMemberClient http_client_{runtime_.home(), runtime_.clock()};
  StoppableClient member_client_{runtime_.loop(), http_client_};
  std::optional<cluster::MemberProofs> proofs_;
  std::unique_ptr<PeerLink> link_;
  std::vector<Frontend> frontends_;
  std::unique_ptr<recovery::AutoMember> auto_member_;  // null: not --initial-cluster-state auto
  std::unique_ptr<member::Node> node_;
  std::unique_ptr<backup::BackupScheduler> backup_;  // null: no backup
  std::unique_ptr<member::SnapshotReceiver> receiver_;
  std::unique_ptr<web::PeerPort> peer_port_;
  std::unique_ptr<web::PeerGuard> peer_guard_;
  std::unique_ptr<web::Pages> pages_;
  std::unique_ptr<member::ActivityRecorder> recorder_;
  std::unique_ptr<web::ActivityPages> activity_pages_;
  std::optional<FileWatch> file_watch_;
  std::optional<base::FatalHandler> fatal_handler_;

  bool had_log_ = false;  // before it was opened
  std::function<void()> on_ready_;
  std::function<void()> on_catching_up_;  // null once the member is ready
  std::optional<Event> result_;           // set once the member is to close
  bool is_halted_ = false, is_closing_ = false, has_stopped_transport_ = false;
};

}  // namespace lifecycle
