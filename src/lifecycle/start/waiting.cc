// The waiting step of steps.h.
#include <algorithm>
#include <memory>

#include "backup/archive.h"
#include "base/log.h"
#include "cluster/member_client.h"
#include "lifecycle/ports.h"
#include "lifecycle/probes.h"
#include "lifecycle/service/audit.h"
#include "lifecycle/start/directory_claim.h"
#include "lifecycle/start/standby.h"
#include "lifecycle/start/steps.h"
#include "member/access/tokens.h"
#include "peer/handshake.h"
#include "recovery/starter.h"
#include "web/http_access.h"

namespace lifecycle {
namespace {

using base::Result;
using base::Status;
using recovery::BackedUpCluster;
using recovery::BackupListing;
using recovery::Starter;

BackedUpCluster describe_backed_up(const cluster::Config& config, backup::Archive& archive, const backup::Cluster& cluster) {
  if (cluster.timelines.empty()) return {cluster.id};
  const Result<std::optional<backup::Provenance>> read = archive.provenance(cluster.timelines.back());
  if (!read.ok()) return {cluster.id, read.status().code() != base::Code::kPermissionDenied};  // denied: another user's cluster
  const std::optional<backup::Provenance>& provenance = *read;
  if (!provenance) return {cluster.id};
  const backup::ClusterIdentity& writer = provenance->writer;
  const bool is_here = writer.has_any_url(backup::founder_url_digests(config.initial_cluster));
  return {cluster.id, writer.is_restored && is_here};
}

// Blocking.
BackupListing list_backup(const cluster::Config& config) {
  constexpr std::string_view kFileUrl = "file://";
  const auto archive = backup::Archive::open(config.backup_url, config.backup_key_file);
  if (!archive.ok()) return archive.status();
  // A missing directory is listed as empty. That is true only if it can be created, and is not behind a broken path.
  if (config.backup_url.starts_with(kFileUrl)) {
    io::RealDisk disk;
    if (Status created = io::make_dirs(disk, config.backup_url.substr(kFileUrl.size())); !created.ok()) return created;
  }
  const Result<std::vector<backup::Cluster>> clusters = (*archive)->clusters();
  if (!clusters.ok()) return clusters.status();
  std::vector<BackedUpCluster> listed;
  for (const backup::Cluster& cluster : *clusters) listed.push_back(describe_backed_up(config, **archive, cluster));
  return listed;
}

// What a member opens only once it has a log. One that joined and then failed on it would keep the seat of the only learner.
Status check_files_before_joining(const cluster::Config& config) {
  if (!config.backup_url.empty()) {
    const auto archive = backup::Archive::open(config.backup_url, config.backup_key_file);
    if (!archive.ok()) return archive.status();
  }
  if (const Status keys = member::Tokens::check_keys(config.auth_token); !keys.ok()) return keys.with_context("--auth-token");
  const base::RealClock clock;
  base::metrics::Registry unexposed;
  return Audit::open(config.audit, base::log::SideLog::kQueueBytesMax, clock, unexposed).status();
}

web::Outage waiting_outage(const std::string& reason) { return {"waiting to start: " + reason, std::nullopt}; }

class Waiting final : public ConsultStep {
 public:
  explicit Waiting(const StepContext& context)
      : context_(context),
        standby_(context),
        starter_(context.config,
                 {runtime_.loop(), runtime_.disk(), members_, backup_reader(), random_seed(),
                  std::bind_front(&Waiting::show_reason, this), [&context] { return context.claim.take(nullptr); },
                  [&context] { context.claim.release(); }}) {}
  ~Waiting() override { standby_.close(); }
  Event run(const action::Consult& consult, const datadir::Survey& survey) override;

 private:
  Status begin(const datadir::Survey& survey, bool draws_cluster_id);
  std::function<void(Starter::Listed)> backup_reader();
  void show_reason(const std::string& reason, bool meets_other_lineage);
  rpc::HttpResponse handle_peer_request(const rpc::HttpRequest& http);

  const StepContext& context_;
  Standby standby_;
  Runtime& runtime_ = standby_.runtime();
  cluster::HttpMemberClient members_{runtime_.home(), runtime_.clock()};
  Starter starter_;
  bool has_begun_ = false;
};

std::function<void(Starter::Listed)> Waiting::backup_reader() {
  const cluster::Config& config = context_.config;
  if (config.backup_url.empty()) return nullptr;
  return [&config, &worker = runtime_.add_worker("etcd-backup")](Starter::Listed done) {
    const auto result = std::make_shared<BackupListing>(Status(base::Code::kUnavailable, "not read"));
    worker.submit([&config, result] { *result = list_backup(config); },
                  [result, report = std::move(done)] { report(*result); });
  };
}

// `etcdctl doctor` knows only the client port.
void Waiting::show_reason(const std::string& reason, bool meets_other_lineage) {
  const Probes::Clients clients = meets_other_lineage ? Probes::Clients::kReject : Probes::Clients::kRefuse;
  const Status answered = context_.probes.answer(clients, waiting_outage(reason));
  if (!answered.ok()) base::log::warn("listener failed", {{"error", answered}});
}

rpc::HttpResponse Waiting::handle_peer_request(const rpc::HttpRequest& http) {
  const std::string path = web::parse_target(http.target).path;
  peer::Request request;
  request.header = [&http](std::string_view name) { return http.headers.find(name); };
  starter_.on_peer_request(peer::sender_of(request).urls);
  if (path == recovery::kReportPath) {
    if (http.method != "GET") return web::method_not_allowed("GET");
    return web::with_body("application/json", recovery::to_json(starter_.report()));
  }
  return web::plain_error(503, "the member has not started yet");
}

Status Waiting::begin(const datadir::Survey& survey, bool draws_cluster_id) {
  members_.set_dialling(context_.ports.dial_options());
  Status status = survey.log.exists ? Status() : check_files_before_joining(context_.config);
  if (status.ok()) status = starter_.open(survey, draws_cluster_id);
  const auto handler = [this](const std::shared_ptr<rpc::HttpCall>& call) {
    call->finish(handle_peer_request(call->request()));
  };
  return status.ok() ? standby_.serve_peers(handler) : status;
}

Event Waiting::run(const action::Consult& consult, const datadir::Survey& survey) {
  const Starter::Done finish = [this](const Result<Starter::Progress>& progress) {
    standby_.finish(event_of(starter_, progress));
  };
  return standby_.run_once([&] {
    if (consult.decision) return starter_.follow(*consult.decision, finish);
    const bool draws = consult.draws_cluster_id;
    const Status opened = std::exchange(has_begun_, true) ? starter_.open(survey, draws) : begin(survey, draws);
    opened.ok() ? starter_.ask(finish) : finish(opened);
  });
}

}  // namespace

std::unique_ptr<ConsultStep> begin_consulting(const StepContext& context) { return std::make_unique<Waiting>(context); }

Status refuse_clients_while_waiting(const StepContext& context, const std::string& reason) {
  return context.probes.answer(Probes::Clients::kRefuse, waiting_outage(reason));
}

}  // namespace lifecycle
