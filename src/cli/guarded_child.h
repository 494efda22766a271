// Runs a program that must outlive neither this process nor a deadline. A forked guard process stands between the two, so both
// limits hold even if this process is killed or stopped. Owner: the loop's thread.
//
//   this process --- orders (a pipe; its end means that we have died) ---> guard ---> program ---> its subprocesses
//                <-- one report (a pipe) ---------------------------------
//
// The guard adopts orphans, so it can signal subprocesses that have left their parent. Those that remain when the program exits
// are left alone, unless it got SIGKILL. The program stays in our process group and keeps the terminal; the guard leaves both.
#pragma once

#include <sys/types.h>

#include <asio.hpp>
#include <optional>
#include <string>

#include "base/clock.h"
#include "cli/child_process.h"
#include "net/lifetime.h"

namespace cli {

class GuardedChild {
 public:
  // When the program and its subprocesses get SIGTERM, and SIGKILL.
  struct Deadlines {
    base::Instant terminate_at, kill_at;
  };

  // Starts the program with an empty standard input and our output. Destroying this object kills it.
  GuardedChild(asio::io_context& loop, Program program, Deadlines deadlines);
  ~GuardedChild();
  GuardedChild(const GuardedChild&) = delete;
  GuardedChild& operator=(const GuardedChild&) = delete;

  // Replaces the deadlines. Once SIGTERM has been sent, SIGKILL can only be brought forward.
  void set_deadlines(Deadlines deadlines);
  // Signals the program, but not its subprocesses.
  void send_signal(int number);

  // Set by the loop when the program has ended; after a deadline, when its subprocesses have too.
  const std::optional<ProgramEnd>& end() const { return end_; }
  // Whether a deadline ended it. REQUIRES: end().
  bool was_terminated() const { return was_terminated_; }

 private:
  void read_report();

  const std::string path_;
  pid_t guard_ = -1;
  int orders_[2] = {-1, -1};  // The read end stays open, so that a write cannot raise SIGPIPE.
  asio::posix::stream_descriptor report_;
  std::optional<ProgramEnd> end_;
  bool was_terminated_ = false;
  net::Lifetime lifetime_;
};

}  // namespace cli
