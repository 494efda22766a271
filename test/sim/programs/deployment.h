// Simulated clusters together with the programs that use them: a source cluster of three members, which may be restored from a
// snapshot, a destination of one member for the mirror, and any number of processes. A process runs blocking production code on
// a fiber, with an Asio loop of its own, and reaches the others only through links.h.
//
// Each cluster has its own World, and the processes and links share another. All advance in steps of kLinkLatencyMin, so no
// message arrives before it was sent.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/fiber.h"
#include "client/client.h"
#include "modes/ctl/interrupts.h"
#include "modes/ctl/session.h"
#include "sim/harness/clients.h"
#include "sim/harness/cluster.h"
#include "sim/harness/nemesis.h"
#include "sim/programs/links.h"
#include "sim/programs/program_checks.h"
#include "sim/programs/virtual_time.h"

namespace sim {

inline constexpr char kLeasingPrefix[] = "owner/";

// The source cluster from its start or restore to the next restore, and what the programs saw of it.
struct Era {
  Era(uint64_t seed, uint32_t faults, bool varied);

  Cluster cluster;
  Nemesis nemesis;
  History history;
  std::vector<LockHold> lock_holds;
  base::Instant ended_at = base::Instant::max();
};

class Deployment;

class Process {
 public:
  using Main = std::function<void(Process&)>;

  Process(Deployment& deployment, Main main);
  ~Process();

  Deployment& deployment() { return deployment_; }
  // Events that are posted to it are dropped when the process exits.
  MachineLoop& clock() { return clock_; }
  asio::io_context& loop() { return connection_.loop; }
  ctl::Connection& connection() { return connection_; }
  ctl::Interrupts& interrupts() { return interrupts_; }
  Sockets& sockets() { return sockets_; }
  rpc::Dialer dialer();
  std::unique_ptr<client::Client> open_client(std::vector<std::string> endpoints);
  // Closes the client's connections, and lets its coroutines end.
  void close_client(client::Client& client);
  // Runs the loop for that long. Returns false as soon as the process is interrupted.
  bool run_for(base::Duration span);

 private:
  friend class Deployment;
  void run();

  Deployment& deployment_;
  const Main main_;
  MachineLoop clock_;
  ctl::Connection connection_;
  ctl::Interrupts interrupts_;
  Sockets sockets_;
  base::Fiber fiber_;
  bool has_input_ = true, has_exited_ = false, restarts_ = false;
};

class Deployment {
 public:
  // `faults`: the Fault bits for both clusters.
  Deployment(uint64_t seed, uint32_t faults);
  // Interrupts the processes until they have exited.
  ~Deployment();

  World& world() { return world_; }
  Links& links() { return links_; }
  // Null while the source is being restored.
  Era* era() { return eras_.back().ended_at == base::Instant::max() ? &eras_.back() : nullptr; }
  std::deque<Era>& eras() { return eras_; }
  Cluster& destination() { return destination_; }
  static std::vector<std::string> source_endpoints();
  static std::vector<std::string> destination_endpoints();
  // A value that nobody has written yet.
  std::string new_value(size_t bytes_min);

  // With kOnExit, `main` runs again in a new process whenever it has returned.
  enum class Restart { kNever, kOnExit };
  void start(Process::Main main, Restart restart = Restart::kNever);
  // Both return early once something has failed; the second then returns false, as it does after `limit`.
  void run_for(base::Duration span);
  bool run_until(base::Duration limit, const std::function<bool()>& condition);

  void start_faults(const LinkFaults& link_faults);
  void end_faults();
  // REQUIRES: no faults yet.
  void save_snapshot();
  // Replaces the source by one that is restored from that snapshot. A `bump` other than 0 is marked as compacted. REQUIRES:
  // faults have started.
  void restore_snapshot(int64_t bump);

  // The first failure counts.
  void fail(const std::string& what);
  const std::string& failure() const { return failure_; }
  uint64_t trace_hash();

 private:
  class MemberPort;
  void step();
  void step_cluster(Cluster& cluster, const std::string& name);
  void step_processes();

  const uint64_t seed_;
  const uint32_t faults_;
  World world_;
  MachineLoop clock_;
  VirtualTime virtual_time_;
  Links links_;
  std::map<Machine*, std::shared_ptr<MemberPort>> ports_;  // never iterated
  std::deque<Era> eras_;
  Cluster destination_;
  Nemesis destination_nemesis_;
  std::list<Process> processes_;
  std::string snapshot_, failure_;
  uint64_t steps_ = 0, values_ = 0;
};

}  // namespace sim
