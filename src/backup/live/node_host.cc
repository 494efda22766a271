#include "backup/live/node_host.h"

#include "cluster/member_client.h"
#include "member/maintenance/maintainer.h"
#include "member/metrics.h"
#include "member/node.h"
#include "member/replication/raft_driver.h"
#include "member/replication/snapshot_sender.h"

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
  explicit RunningMember(member::Node& node) : node_(node) {}

  base::Loop& loop() override { return node_.environment().loop; }
  NodeId id() const override { return node_.id(); }
  uint64_t cluster_id() const override { return node_.membership().cluster_id(); }
  void attach(member::BackupService* service) override { node_.maintainer().set_backup(service); }

  LocalMemberState state() const override {
    const member::RaftDriver& driver = node_.driver();
    LocalMemberState state;
    state.term = node_.term();
    state.leader = node_.leader();
    state.installing = node_.installing();
    state.leads = driver.leads() && driver.applied_term() == state.term && !state.installing;
    state.members = node_.membership().members().size();
    state.alone = driver.alone();
    state.mid_entry = node_.is_mid_entry();
    state.committed = node_.committed_index();
    state.applied = node_.applied_index();
    state.saved = driver.saved();
    state.applied_term = driver.applied_term();
    state.revision = state.installing ? 0 : node_.store().current_revision();
    return state;
  }

  const raft::MemoryLog& log() const override { return node_.driver().log(); }
  void keep_log_after(base::Index index) override { node_.driver().retain_log_after(index); }
  void catch_up(std::function<void(const Status&)> done) override { node_.linearizable_barrier(std::move(done)); }
  Result<std::unique_ptr<peer::SnapshotBody>> open_snapshot(base::Worker& worker) override {
    return member::open_snapshot_body(node_.maintainer(), node_.divergence(), worker);
  }

  std::vector<NodeId> peers() const override {
    const member::Environment& environment = node_.environment();
    std::vector<NodeId> ids;
    if (environment.members == nullptr || environment.peers == nullptr) return ids;
    for (const auto& [id, member] : node_.membership().members()) {
      if (id != node_.id() && environment.peers->reaches(id)) ids.push_back(id);
    }
    return ids;
  }

  void send_request(NodeId id, std::string message, base::Duration timeout, Reply done) override {
    const cluster::Member* member = node_.membership().find(id);
    if (member == nullptr) {
      return loop().post([done = std::move(done)] { done(Status(Code::kUnimplemented, "the member has been removed")); });
    }
    peer::Question question;
    question.method = "POST";
    question.target = member::kBackupPage;
    question.body = std::move(message);
    question.answer_bytes_max = kReplyBytesMax;
    node_.environment().members->ask(*member, std::move(question), timeout,
                                     [done = std::move(done)](const Result<peer::Answer>& answer) {
                                       if (!answer.ok()) return done(answer.status());
                                       if (answer->status == kHttpOk) return done(answer->body);
                                       done(Status(Code::kUnimplemented, "HTTP status " + std::to_string(answer->status)));
                                     });
  }

 private:
  member::Node& node_;
};

}  // namespace

std::unique_ptr<BackupScheduler> make_scheduler(member::Node& node, BackupScheduler::Workers workers) {
  const cluster::Config& config = node.config();
  const BackupScheduler::Setup setup{node.environment().files,
                                     node.environment().helper,
                                     node.metrics().registry,
                                     config.effective_wal_dir(),
                                     config.member_dir() + "/backup-marks",
                                     config.backup_keep,
                                     std::chrono::milliseconds(config.election_ms)};
  return std::make_unique<BackupScheduler>(std::make_unique<RunningMember>(node), std::move(workers), setup);
}

}  // namespace backup
