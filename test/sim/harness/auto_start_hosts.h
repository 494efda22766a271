// Hosts that run members with --initial-cluster-state auto, in virtual time: the production loop of a member's life,
// with the production Starter, repair, Node and AutoMember as its steps. Unlike a Machine of cluster.h, a host keeps its
// address while its volume and member id change.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "io/mem_disk.h"
#include "lifecycle/start/life.h"
#include "member/metrics.h"
#include "member/node.h"
#include "recovery/auto_member.h"
#include "recovery/starter.h"
#include "sim/harness/network.h"
#include "sim/harness/world.h"

namespace sim {

class Site;

struct Volume {
  std::unique_ptr<io::MemDisk> disk = std::make_unique<io::MemDisk>();
  base::NodeId id;           // of the member that last ran on it
  bool log_is_lost = false;  // that member must not run again
  uint64_t cluster_id = 0;
  bool is_foreign = false;  // of another cluster, which the site neither uses nor checks
  int incarnation = 0;      // how many restores and forced starts its cluster has had
};

struct Backup {
  std::string database;
  std::vector<std::string> keys;  // that were acknowledged, and are in it
};

class Host final : private lifecycle::Shell {
 public:
  Host(Site& site, cluster::Config config) : site_(site), config_(std::move(config)) {}
  ~Host() override { stop(); }

  // `changes_until_power_cut`: the power fails in that disk operation, unless the Starter has finished by then.
  void start(uint64_t changes_until_power_cut = io::MemDisk::kNever);
  void terminate();  // as SIGTERM
  void kill();
  void cut_power();
  // These cut the power first.
  Volume replace_volume(Volume volume = {});
  void delete_log();
  // A log with a folder of its own stays.
  void delete_data_dir();
  void corrupt_log();
  Volume copy_volume();
  // What an operator does. Each starts the member, and tells the site that writes may be lost by choice.
  void restore(const Backup& backup);
  // The address goes to a cluster of one that is restored from another cluster's backup. Returns the host's own volume.
  Volume become_stranger(const Backup& foreign);
  // Returns the error if the start refuses.
  std::string force();

  bool is_up() const { return process_ != nullptr; }
  bool is_waiting() const { return is_up() && process_->starter != nullptr; }
  bool is_repairing() const { return is_up() && process_->is_repairing; }
  bool is_voter() const;
  member::Node* node() const { return is_up() ? process_->node.get() : nullptr; }
  recovery::Starter& starter() const { return *process_->starter; }
  MachineLoop& loop() const { return process_->loop; }
  const Volume& volume() const { return volume_; }
  cluster::Config& config() { return config_; }  // may be changed while the host is down
  const std::string& url() const { return config_.advertise_peer_urls.front().text; }

  int partition = 0;              // hosts reach each other only if this is equal
  bool is_held = false;           // the supervisor does not start it
  base::Duration clock_error{0};  // of its wall clock, from its next start
  bool has_go_etcdutl = false;    // restores leave what Go's tool leaves
  // Runs at each start, when the node is open but has applied nothing.
  std::function<void()> before_replay;

 private:
  friend class Site;
  class Client;
  // What the steps from one survey to the next use, except that a wait for the others goes on.
  struct Process {
    explicit Process(Host& host);
    MachineLoop loop;
    MachineWorker disk_worker, helper_worker;
    member::Metrics metrics;
    std::unique_ptr<cluster::MemberClient> client;
    std::unique_ptr<recovery::Starter> starter;
    std::unique_ptr<SimTransport> transport;
    std::unique_ptr<recovery::AutoMember> auto_member;
    std::unique_ptr<member::Node> node;  // last: its waiters use the members above
    bool is_ready = false, is_closing = false, is_repairing = false;
  };

  void restore_as_one_of(const std::string& initial_cluster, const Backup& backup);
  void write_restored_volume(const std::string& initial_cluster, const Backup& backup);
  // --- the shell, as in lifecycle/embedding/runner.cc ---
  lifecycle::Event enter_directory(bool is_waiting) override;
  io::Disk& disk() override { return *volume_.disk; }
  const base::Clock& clock() override { return loop().clock(); }
  void announce(const lifecycle::Action& action) override;
  void pause(base::Duration time, const Done& done) override;
  void consult(const lifecycle::action::Consult& consult, const datadir::Survey& survey, const Done& done) override;
  void record_divergence(const lifecycle::action::RecordDivergence& record, const Done& done) override;
  void replace_store(const lifecycle::action::ReplaceStore& replace, const Done& done) override;
  void run(datadir::Opening opening, datadir::SurveyedFiles files, const datadir::FailedRepairs& failed,
           const Done& done) override;
  void await_deletion(const lifecycle::action::AwaitDeletion& /*await*/, const Done& /*done*/) override { kill(); }
  void halt(const lifecycle::action::Halt& /*halt*/, const Done& /*done*/) override { kill(); }
  void finish_step(lifecycle::Event result);
  lifecycle::Event open(datadir::Opening opening, datadir::SurveyedFiles files);
  void serve(const datadir::FailedRepairs& failed);
  void close(const lifecycle::Event& result);
  recovery::RepairResult fetch(const recovery::SnapshotRequest& request);
  void on_failed(const base::Status& error);

  bool serves_peers() const { return is_waiting() || (node() != nullptr && !process_->is_closing); }
  void take_snapshot(const raft::Message& message, const std::string& database, const std::function<void(bool)>& done);
  void answer(const peer::Question& question, const std::function<void(peer::Answer)>& done);
  void stop();

  Site& site_;
  cluster::Config config_;
  Volume volume_;
  std::optional<lifecycle::Life> life_;
  Done done_;  // of the action that is under way
  uint64_t actions_ = 0;
  std::unique_ptr<Process> process_;
  std::string refusal_;  // of the last forced start
};

// The hosts, their network and backup, a supervisor that restarts processes, a client, and the checks that hold in every run.
class Site {
 public:
  Site(uint64_t seed, size_t founders, bool has_backup);
  ~Site();

  World& world() { return world_; }
  const std::vector<std::unique_ptr<Host>>& hosts() const { return hosts_; }
  Host& random_host() { return *hosts_[world_.rng().below(hosts_.size())]; }
  Host& add_host(const std::string& name);
  // --initial-cluster with all hosts.
  std::string all_hosts() const;
  // Call after changing Host::partition.
  void apply_partitions();

  // Every host is a voter of the one cluster, and it has no other members.
  bool is_complete() const;
  bool has_cluster() const { return cluster_id_ != 0; }
  // Fails the run unless `host` has every acknowledged write.
  void check_data(Host& host);
  // Stops the client and lets its last write finish.
  void stop_writing();
  void resume_writing() { is_writing_ = true; }
  size_t acknowledged() const { return acknowledged_.size(); }
  Backup save_backup(Host& host);
  // Restores the backup on every host, as one cluster. The supervisor starts them.
  void restore_on_all(const Backup& backup);
  // Restores the backup on each of `some` as a cluster of one, as `etcdutl restore` does.
  void restore_on_each(const std::vector<Host*>& some, const Backup& backup);
  Host* leader() const;

  bool has_slow_answers = true;
  bool tolerates_old_members = false;  // volumes of an earlier incarnation may start, because the new one is out of reach

  void fail(const std::string& what);
  const std::string& failure() const { return failure_; }

 private:
  friend class Host;
  Host* find(const std::string& url) const;
  void tick();
  void write();
  void read_backup(Host& host, recovery::Starter::Listed done);
  static bool has_key(Host& host, const std::string& key);
  void check_start(Host& host, const datadir::DataDir& data);

  World world_;
  Network network_{world_};
  const bool has_backup_;
  std::vector<std::unique_ptr<Host>> hosts_;
  uint64_t cluster_id_ = 0;  // of the cluster that has acknowledged a write
  int incarnation_ = 0;
  std::map<base::NodeId, base::Instant> first_started_;
  std::map<base::NodeId, bool> must_catch_up_;  // true: it has joined as a learner
  std::vector<std::string> acknowledged_;
  uint64_t writes_ = 0;
  bool is_writing_ = true;
  std::string failure_;
};

}  // namespace sim
