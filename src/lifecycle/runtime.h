// The event loops and threads of one step. Owner: the thread that runs it.
//
// Work that is queued on a loop points into the step's objects, and destroying those objects uses the loop. So a step ends in
// this order:
//   1. it stops its objects, and run() returns
//   2. drain() runs what that has set off
//   3. discard() destroys what is still queued, while all objects exist
//   4. the objects are destroyed, and the Runtime last
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "io/real_disk.h"
#include "net/asio_loop.h"

namespace lifecycle {

class Runtime {
 public:
  // disk() reaches `directories` through their descriptors.
  explicit Runtime(uint32_t net_threads = 0, std::shared_ptr<io::HeldDirectories> directories = nullptr);
  ~Runtime();
  Runtime(const Runtime&) = delete;
  Runtime& operator=(const Runtime&) = delete;

  asio::io_context& home() { return home_; }
  base::Loop& loop() { return loop_; }
  const base::Clock& clock() const { return clock_; }
  io::Disk& disk() { return disk_; }
  // Empty: the core loop owns the connections.
  std::vector<asio::io_context*> net_loops();
  // A thread that lives as long as this.
  net::WorkerThread& add_worker(const char* name);
  // The same; null if the process may start no more threads.
  net::WorkerThread* try_add_worker(const char* name);

  // Runs the core loop until stop(). A task that is unwound by base::TaskAborted does not end it.
  void run();
  void stop() { home_.stop(); }
  // Cancels the timers and runs all other work, until none is left or a short time has passed. Waits for no socket.
  void drain();
  // Waits for the workers' jobs, and destroys all queued work without running it. The loops cannot run afterwards.
  void discard();

 private:
  // Asio destroys the queued handlers of a context in shutdown(), which it leaves to derived classes.
  struct Context : asio::io_context {
    using asio::io_context::io_context;
    using asio::io_context::shutdown;
  };

  bool are_workers_idle() const;

  base::RealClock clock_;
  io::RealDisk disk_;
  Context home_{1};
  net::AsioLoop loop_{home_, clock_};
  std::vector<std::unique_ptr<net::LoopThread>> net_threads_;
  std::vector<std::unique_ptr<net::WorkerThread>> workers_;
};

// From the system's source of entropy.
uint64_t random_seed();
std::string random_secret();

}  // namespace lifecycle
