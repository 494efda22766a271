// A cluster of members on one World: production nodes (raft driver, WAL, engine, MVCC, leases, watch hub, membership, the pages
// of the peer port) on machines with a disk that forgets, a clock of their own and a network that is cut. What any of them
// applies goes through the oracle.
#pragma once

#include <asio.hpp>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cluster/config.h"
#include "io/mem_disk.h"
#include "member/metrics.h"
#include "member/node.h"
#include "rpc/local_call.h"
#include "rpc/server.h"
#include "sim/checks/catch_up_check.h"
#include "sim/checks/oracle.h"
#include "sim/checks/raft_watch.h"
#include "sim/checks/read_check.h"
#include "sim/harness/go_behaviour.h"
#include "sim/harness/network.h"
#include "sim/harness/world.h"
#include "web/pages.h"

namespace sim {

class Cluster;

// How a call ended, on the member: the revision of the header, and the response.
using Reply = std::function<void(base::Status, int64_t revision, std::string response)>;

// What a client sees of a call.
struct Answer {
  enum Kind {
    kOk,
    kRefused,  // certainly without effect
    kUnknown,  // an error or no answer: it may have happened, or may still
  };
  Kind kind = kUnknown;
  std::string error;
  int64_t revision = 0;  // of the header
  std::string fields;    // the response
};

class Machine {
 public:
  Machine(Cluster& cluster, size_t number, std::string initial_cluster, bool joins, bool varied);
  ~Machine();

  // A process: from the disk as it is. False: it refused to start; `why` tells.
  bool start(std::string* why);
  // The same, with the directory that `open` gives.
  base::Status start(const std::function<base::Result<datadir::DataDir>(const discovery::PeerGetter&)>& open);
  // The process dies, what it gave to the system stays.
  void kill();
  // The machine dies: what was not synced is gone.
  void cut_power();
  // What disks do to what they were told to keep. REQUIRES: not up.
  enum class Damage {
    kFlippedBit,       // somewhere in some file
    kLostSector,       // the disk said that it had written it
    kMisplacedSector,  // written over another one
    kOlderState,       // the disk is what it was at keep_state(): what was acknowledged since is gone
    kNothingLeft,
  };
  void damage(Damage damage);
  void keep_state() { kept_ = disk_->clone(); }
  // REQUIRES: not up.
  void replace_disk(std::unique_ptr<io::MemDisk> disk) { disk_ = std::move(disk); }
  bool has_kept_state() const { return kept_ != nullptr; }
  // It may refuse to start, or stop itself, and is then gone; what it serves while it runs must be right.
  bool damaged() const { return damaged_; }

  // Fails the run if the state in memory differs from the rows. Does nothing while the state is changing, or on a damaged disk.
  void check_state(const std::string& when);
  bool received_snapshot() const { return received_ > 0; }

  bool up() const { return node_ != nullptr; }
  bool serves() const { return up() && ready_; }
  bool paused() const;
  void pause();
  void resume();

  size_t number() const { return number_; }
  const std::string& url() const { return url_; }
  base::NodeId id() const { return id_; }
  member::Node& node() { return *node_; }
  MachineLoop& loop() { return *loop_; }
  io::MemDisk& disk() { return *disk_; }
  const cluster::Config& config() const { return config_; }
  cluster::Config& next_config() { return config_; }  // from the next start on
  MachineWorker& disk_worker() { return *disk_worker_; }
  MachineWorker& commit_worker() { return *commit_worker_; }
  MachineWorker& helper_worker() { return *helper_worker_; }
  // How much longer the log's writes and the other work take, each; also after a restart.
  void set_slowness(int64_t disk, int64_t helper);
  double clock_rate() const { return clock_rate_; }
  uint64_t life() const { return life_; }
  // The next sync or some change fails, or there is no room left: the member must stop itself.
  void fail_next_sync();
  void fail_a_change();  // one of the next: a write, a rename, a new file
  void fill_disk();
  bool fault_planned() const { return fail_sync_ || fail_change_ || disk_full_; }
  bool disk_full() const { return disk_full_; }
  bool change_planned() const { return fail_change_; }
  // Removed from the cluster for ever: does not come back.
  bool gone = false;
  // Its rows may be unreadable, so its memory is not compared with them.
  bool has_bad_block = false;

  // A unary call of its services, by the same door as all. `path`: "/etcdserverpb.KV/Put".
  void serve(std::string_view path, std::string request, rpc::LocalCaller caller, Reply reply);
  // For streaming calls, whose coroutines run only when a test polls io().
  rpc::LocalCalls& calls() { return server_->local(); }
  rpc::Server& server() { return *server_; }
  asio::io_context& io() { return *io_; }
  // For a test that keeps connections to server(). `callback` runs before the process ends, and the next one gets a new io().
  void set_before_stop(std::function<void()> callback) { before_stop_ = std::move(callback); }
  // A question on its peer port.
  void ask(const rpc::HttpRequest& request, std::function<void(rpc::HttpResponse)> done);
  // A snapshot that has arrived from the leader.
  void take_snapshot(raft::Message message, std::string database, std::function<void(bool)> done);

 private:
  class Tap;
  class Members;
  void stop_process();
  void check_state_once_installed(base::Index snapshot);

  Cluster& cluster_;
  const size_t number_;
  const std::string url_;
  cluster::Config config_;
  void damage_files(Damage damage);
  std::unique_ptr<io::MemDisk> disk_ = std::make_unique<io::MemDisk>(), kept_;
  bool damaged_ = false;
  base::NodeId id_;
  uint64_t life_ = 0;
  double clock_rate_ = 1;
  bool ready_ = false;
  bool fail_sync_ = false, fail_change_ = false, disk_full_ = false;
  uint64_t received_ = 0;
  std::optional<asio::io_context> io_{std::in_place, 1};
  std::function<void()> before_stop_;
  std::unique_ptr<MachineLoop> loop_;
  std::unique_ptr<MachineWorker> disk_worker_, helper_worker_, commit_worker_;
  std::vector<std::unique_ptr<MachineWorker>> read_workers_;
  int64_t disk_slowness_ = 1, helper_slowness_ = 1;
  std::unique_ptr<member::Metrics> metrics_;
  std::unique_ptr<SimTransport> transport_;
  std::unique_ptr<Members> members_;
  std::unique_ptr<member::Node> node_;
  std::unique_ptr<Tap> tap_;
  std::unique_ptr<web::Pages> pages_;
  std::unique_ptr<rpc::Server> server_;
};

class Cluster {
 public:
  // `varied`: members with flags that are not the defaults, and not the same. `keeps_log`: no snapshots, the log has
  // everything.
  Cluster(uint64_t seed, size_t members, bool varied = false, bool keeps_log = false);
  ~Cluster();

  bool keeps_log() const { return keeps_log_; }
  // For the founders and for all that join later. REQUIRES: no member has started.
  void set_quota_bytes(int64_t bytes);
  World& world() { return world_; }
  Network& network() { return network_; }
  GoBehaviour& go_behaviour() { return go_behaviour_; }
  Oracle& oracle() { return oracle_; }
  std::vector<std::unique_ptr<Machine>>& machines() { return machines_; }
  Machine& machine(size_t number) { return *machines_[number]; }
  Machine* leader();  // the one with the highest term that thinks so; null: none
  Machine* by_id(base::NodeId id);
  Machine* by_url(const std::string& url);
  // Machines that belong to the cluster, up or not.
  std::vector<Machine*> members();
  size_t up_count();

  void start_all();
  // A machine that will join what runs; it is not started.
  Machine& add_machine(const std::string& initial_cluster);
  void start(Machine& machine);

  // A client's call: to the machine, there on its loop, and back. `done` once; after `timeout` kUnknown.
  using Reply = sim::Reply;
  using Done = std::function<void(Answer)>;
  void call(Machine& machine, std::function<void(member::Node&, Reply)> what, base::Duration timeout, Done done);

  // On the machine's own loop, as everything of its node, when the world goes on.
  void at_once(Machine& machine, std::function<void(member::Node&)> what);

  // Told of each message between members, after the checks.
  void set_on_sent(Network::OnSent callback) { on_sent_ = std::move(callback); }
  // What a member hears from another's pages may be altered on its way.
  void set_on_answer(std::function<void(peer::Answer&)> callback) { on_answer_ = std::move(callback); }
  void alter(peer::Answer& answer) const {
    if (on_answer_) on_answer_(answer);
  }

  // Something that must not be; the run ends as failed. The first counts.
  void fail(const std::string& what);
  const std::string& failure() const { return failure_; }
  bool failed() const { return !failure_.empty(); }
  // From now on, leaders also get the reads of checks/read_check.h.
  void check_reads() { read_check_ = std::make_unique<ReadCheck>(); }
  RaftWatch& raft_watch() { return raft_watch_; }
  // The story, for who reads a failure.
  void tell(const std::string& what);
  const std::vector<std::string>& story() const { return story_; }

 private:
  void check_snapshot_transfers();
  void check_raft_invariants(World::Owner owner);
  void on_stopped(World::Owner owner, const MemberStopped& stopped);
  void sent(base::NodeId from, const raft::Message& message);

  const bool varied_, keeps_log_;
  World world_;
  Network network_;
  GoBehaviour go_behaviour_;
  Oracle oracle_;
  RaftWatch raft_watch_;
  CatchUpCheck catch_up_check_;
  std::unique_ptr<ReadCheck> read_check_;
  int64_t quota_bytes_ = 0;
  Network::OnSent on_sent_;
  std::function<void(peer::Answer&)> on_answer_;
  std::vector<std::unique_ptr<Machine>> machines_;
  std::string failure_;
  std::vector<std::string> story_;
};

class ReplyWaiter final : public member::Waiter {
 public:
  explicit ReplyWaiter(Cluster::Reply reply) : reply_(std::move(reply)) {}
  void done(member::Outcome outcome) override { reply_(outcome.status, outcome.revision, std::move(outcome.fields)); }

 private:
  const Cluster::Reply reply_;
};

// Answers that tell for certain that nothing happened.
bool certainly_refused(const base::Status& status);

}  // namespace sim
