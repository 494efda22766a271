#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <ostream>

#include "base/log.h"
#include "cli/guarded_child.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/commands/contender.h"
#include "net/run_until.h"

namespace ctl {
namespace {

using base::Status;
using cli::fail;
using cli::GuardedChild;
using cli::kExitBadArguments;
using cli::kExitError;
using cli::kExitOk;

constexpr const char* kLockDetails =
    R"(Acquires a lock and holds it until interrupted or, if a command is given, until the command exits.

The command gets the lock's key in ETCD_LOCK_KEY and a fencing token in ETCD_LOCK_REV: a revision that increases with each
holder. A service that rejects tokens lower than the highest it has seen is safe from a holder that has lost the lock.

The exit code is the command's. If the lock is lost or cannot be renewed, the command and its subprocesses get SIGTERM, and
SIGKILL after at most 10 seconds and before the lock can expire; the exit code is then never 0. They are killed if `lock` dies.

$ etcdctl lock backup -- sh -c 'upload --fence $ETCD_LOCK_REV')";

struct LockOptions {
  int64_t ttl = 10;
};

void explain_late_renewal(const Contender& lock, std::ostream& err) {
  const base::Duration round_trip = std::chrono::ceil<std::chrono::milliseconds>(lock.round_trip());
  err << "no renewal was answered in time for the TTL of " << base::log::duration_text(lock.ttl().count())
      << " (the last answered one took " << base::log::duration_text(round_trip.count())
      << "); use a longer --ttl for a slow link or to outlast an outage\n";
}

// Extends the command's deadlines with each renewal, until the command has ended. Returns whether it had to be terminated.
bool supervise_command(Connection& connection, const Contender& lock, GuardedChild& child, std::ostream& err) {
  const auto has_ended = [&child] { return child.end().has_value(); };
  GuardedChild::Deadlines deadlines = lock.command_deadlines();
  while (!has_ended() && !lock.lost() && connection.clock.now() < deadlines.terminate_at) {
    const auto has_news = [&, known = lock.lease_ends()] { return has_ended() || lock.lost() || lock.lease_ends() != known; };
    net::run_until(connection.loop, has_news, deadlines.terminate_at);
    deadlines = lock.command_deadlines();
    child.set_deadlines(deadlines);
  }
  if (has_ended() && !child.was_terminated()) return false;
  const base::Instant now = connection.clock.now();
  child.set_deadlines({now, std::min(deadlines.kill_at, now + Contender::kGraceMax)});
  if (!lock.lost()) explain_late_renewal(lock, err);
  err << "the lock was lost; terminating the command\n" << std::flush;
  net::run_until(connection.loop, has_ended);
  return true;
}

// Holds the lock while the command runs, and forwards SIGTERM to it.
Exit hold_for_program(Connection& connection, Contender& lock, std::vector<std::string> command_line, std::ostream& err) {
  base::Result<cli::Program> program = cli::find_program(
      std::move(command_line), {{"ETCD_LOCK_KEY", lock.key()}, {"ETCD_LOCK_REV", std::to_string(lock.revision())}});
  if (!program.ok()) {
    lock.abandon();
    return failed(program.status());
  }
  GuardedChild child(connection.loop, std::move(*program), lock.command_deadlines());
  // A terminal sends SIGINT to the command directly.
  lock.interrupts().on_signal([&child](int number) {
    if (number == SIGTERM) child.send_signal(number);
  });
  lock.watch_own_key();
  const bool terminated = supervise_command(connection, lock, child, err);
  lock.interrupts().on_signal(nullptr);
  // The command may have exited before we noticed the loss.
  const base::Result<bool> held = terminated ? base::Result<bool>(false) : lock.has_held_until_now();
  Status released;
  if (held.ok() && *held) {
    released = lock.release();
  } else {
    lock.abandon();
  }
  const cli::ProgramEnd end = child.end().value_or(cli::ProgramEnd());
  if (!terminated && !end.failure.empty()) return fail(end.exit_code.value_or(kExitError) & 0xff, end.failure);
  if (!held.ok()) return failed(held.status());
  if (!*held) return fail(kExitError, "the lock was lost while the command ran");
  return released.ok() ? Exit() : failed(released);
}

Exit hold_until_signal(Setup& setup, Contender& lock, Terminal& terminal) {
  Exit exit = setup.printer->range(lock.pair());
  terminal.out << std::flush;
  if (exit.code != kExitOk) {
    lock.abandon();
    return exit;
  }
  if (::isatty(STDERR_FILENO) != 0) terminal.err << "locked, fencing revision " << lock.revision() << "\n" << std::flush;
  if (!lock.hold_until_interrupted()) return fail(kExitError, "session expired");
  const Status released = lock.release();
  return released.ok() ? Exit() : failed(released);
}

Exit run_lock(const Invocation& invocation, const LockOptions& options) {
  if (invocation.arguments.empty()) {
    return fail(kExitBadArguments, "lock takes a lock name argument and an optional command to execute");
  }
  Setup setup;
  Connection connection;
  Exit exit = open_session(invocation, setup, connection);
  if (exit.code != kExitOk) return exit;
  Interrupts interrupts(connection.loop);
  Contender lock(setup, connection, interrupts, "mutex");
  const Status acquired = lock.acquire(invocation.arguments[0], "", options.ttl);
  if (!acquired.ok()) {
    exit = failed(acquired);
  } else if (invocation.arguments.size() > 1) {
    const std::vector<std::string> command_line(invocation.arguments.begin() + 1, invocation.arguments.end());
    exit = hold_for_program(connection, lock, command_line, invocation.terminal.err);
  } else {
    exit = hold_until_signal(setup, lock, invocation.terminal);
  }
  leave(invocation, exit);
}

}  // namespace

std::unique_ptr<Command> make_lock_command() {
  auto command = std::make_unique<Command>("lock <lockname> [exec-command arg1 arg2 ...]", "Waits for a lock and holds it");
  LockOptions& options = command->run_with(run_lock);
  command->flags().add("ttl", &options.ttl, "TTL of the lock in seconds: how long it outlives this process");
  command->details = kLockDetails;
  return command;
}

}  // namespace ctl
