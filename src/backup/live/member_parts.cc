#include "backup/live/member_parts.h"

#include "cluster/member_client.h"
#include "cluster/membership.h"
#include "cluster/memory_plan.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/maintenance/maintainer.h"
#include "member/metrics.h"
#include "member/replication/raft_driver.h"
#include "member/replication/snapshot_sender.h"
#include "mvcc/store.h"

namespace backup {
namespace {

using base::Code;
using base::NodeId;
using base::Result;
using base::Status;

constexpr size_t kReplyBytesMax = 16u << 10;
constexpr int kHttpOk = 200;

class RunningMember final : public LocalMember {
 public:
  explicit RunningMember(const MemberParts& parts) : parts_(parts) {}

  base::Loop& loop() override { return parts_.environment.loop; }
  NodeId id() const override { return parts_.consensus.id(); }
  uint64_t cluster_id() const override { return parts_.membership.cluster_id(); }
  void attach(member::BackupService* service) override { parts_.maintainer.set_backup(service); }

  ClusterIdentity identity() const override {
    const datadir::Lineage& lineage = parts_.lineage;
    ClusterIdentity identity;
    if (lineage.has_begun()) identity.incarnation = lineage.id();
    // Only with `auto` has a forced start checked that no other member has more data.
    identity.is_restored = lineage.is_restored() || (lineage.is_forced() && parts_.config.is_auto()) ||
                           parts_.consensus.term() >= kRestoredTermMin;
    for (const auto& [id, member] : parts_.membership.members()) {
      for (const std::string& url : member.peer_urls) identity.member_urls.push_back(url_digest(url));
    }
    identity.founder_urls = founder_url_digests(parts_.config.initial_cluster);
    return identity;
  }

  LocalMemberState state() const override {
    const member::RaftDriver& driver = parts_.driver;
    LocalMemberState state;
    state.term = parts_.consensus.term();
    state.leader = parts_.consensus.leader();
    state.installing = parts_.consensus.installing();
    // The first full copy must name the lineage.
    state.leads = driver.leads() && driver.applied_term() == state.term && !state.installing && !parts_.lineage.is_pending;
    state.members = parts_.membership.members().size();
    state.alone = driver.alone();
    state.mid_entry = parts_.consensus.is_mid_entry();
    state.committed = parts_.consensus.committed_index();
    state.applied = parts_.consensus.applied_index();
    state.saved = driver.saved();
    state.applied_term = driver.applied_term();
    state.revision = state.installing ? 0 : parts_.store.current_revision();
    return state;
  }

  const raft::Log& log() const override { return parts_.driver.log(); }
  void keep_wal_after(base::Index index) override { parts_.driver.retain_wal_after(index); }
  void on_wal_unreadable() override { parts_.driver.on_wal_unreadable(); }
  void catch_up(std::function<void(const Status&)> done) override { parts_.consensus.linearizable_barrier(std::move(done)); }
  Result<std::unique_ptr<peer::SnapshotBody>> open_snapshot(base::Worker& worker) override {
    return member::open_snapshot_body(parts_.maintainer, parts_.divergence, worker);
  }

  std::vector<NodeId> peers() const override {
    const member::Environment& environment = parts_.environment;
    std::vector<NodeId> ids;
    if (environment.members == nullptr || environment.peers == nullptr) return ids;
    for (const auto& [id, member] : parts_.membership.members()) {
      if (id != parts_.consensus.id() && environment.peers->reaches(id)) ids.push_back(id);
    }
    return ids;
  }

  void send_request(NodeId id, std::string message, base::Duration timeout, Reply done) override {
    const cluster::Member* member = parts_.membership.find(id);
    if (member == nullptr) {
      return loop().post([done = std::move(done)] { done(Status(Code::kUnimplemented, "the member has been removed")); });
    }
    peer::Question question;
    question.method = "POST";
    question.target = member::kBackupPage;
    question.body = std::move(message);
    question.answer_bytes_max = kReplyBytesMax;
    parts_.environment.members->ask(*member, std::move(question), timeout,
                                    [done = std::move(done)](const Result<peer::Answer>& answer) {
                                      if (!answer.ok()) return done(answer.status());
                                      if (answer->status == kHttpOk) return done(answer->body);
                                      done(Status(Code::kUnimplemented, "HTTP status " + std::to_string(answer->status)));
                                    });
  }

 private:
  const MemberParts parts_;
};

}  // namespace

std::unique_ptr<BackupScheduler> make_scheduler(const MemberParts& parts, BackupScheduler::Workers workers) {
  const cluster::Config& config = parts.config;
  const BackupScheduler::Setup setup{parts.environment.files,
                                     parts.environment.helper,
                                     parts.environment.metrics.registry,
                                     config.effective_wal_dir(),
                                     config.member_dir() + "/backup-marks",
                                     config.backup_keep,
                                     std::chrono::milliseconds(config.election_ms),
                                     cluster::plan_memory(config).backup_chunk};
  return std::make_unique<BackupScheduler>(std::make_unique<RunningMember>(parts), std::move(workers), setup);
}

}  // namespace backup
