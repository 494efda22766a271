#include <unistd.h>

#include <csignal>
#include <ostream>

#include "cli/child_process.h"
#include "cli/process_tree.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/contender.h"
#include "net/run_until.h"
#include "net/spawn.h"

namespace ctl {
namespace {

using base::Status;
using cli::Child;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitError;
using cli::kExitOk;
using cli::run_child;

constexpr const char* kLockDetails =
    R"(Acquires a lock and holds it until interrupted or, if a command is given, until the command exits.

The command gets the lock's key in ETCD_LOCK_KEY and a fencing token in ETCD_LOCK_REV: a revision that increases with each
holder. A service that rejects tokens lower than the highest it has seen is safe from a holder that has lost the lock.

The exit code is the command's. If the lock is lost, the command and its subprocesses get SIGTERM, and SIGKILL if the command
still runs 10 seconds later; the exit code is then never 0.

$ etcdctl lock backup -- sh -c 'upload --fence $ETCD_LOCK_REV')";

constexpr auto kLostLockGrace = std::chrono::seconds(10);

struct LockOptions {
  int64_t ttl = 10;
};

asio::awaitable<void> run_lock_program(asio::io_context& loop, std::vector<std::string> command_line,
                                       std::vector<std::pair<std::string, std::string>> variables, Child& child,
                                       std::optional<std::string>& failure) {
  failure = co_await run_child(loop, std::move(command_line), std::move(variables), &child);
}

// Holds the lock while the command runs, and forwards SIGTERM to it.
Exit hold_for_program(Connection& connection, Contender& lock, std::vector<std::string> command_line, std::ostream& err) {
  std::vector<std::pair<std::string, std::string>> variables;
  variables.emplace_back("ETCD_LOCK_KEY", lock.key());
  variables.emplace_back("ETCD_LOCK_REV", std::to_string(lock.revision()));
  Child child;
  std::optional<std::string> failure;
  // A terminal sends SIGINT to the command directly.
  lock.interrupts().on_signal([&child](int number) {
    if (number == SIGTERM && child.pid != 0) ::kill(child.pid, number);
  });
  net::spawn(connection.loop.get_executor(), "lock program",
             run_lock_program(connection.loop, std::move(command_line), std::move(variables), child, failure));
  lock.watch_own_key();
  const auto exited = [&] { return failure.has_value(); };
  net::run_until(connection.loop, [&] { return exited() || lock.lost(); });
  const bool interrupted = !exited();
  if (interrupted) {
    err << "the lock was lost; terminating the command\n" << std::flush;
    if (child.pid != 0) cli::signal_process_tree(child.pid, SIGTERM);
    if (!net::run_until(connection.loop, exited, kLostLockGrace) && child.pid != 0)
      cli::signal_process_tree(child.pid, SIGKILL);
    net::run_until(connection.loop, exited);
  }
  // The command may have exited before we noticed the loss.
  const base::Result<bool> held = interrupted ? base::Result<bool>(false) : lock.still_holds();
  const Status released = lock.release();
  if (!interrupted && !failure->empty()) return fail(child.exit_code.value_or(kExitError) & 0xff, *failure);
  if (!held.ok()) return failed(held.status());
  if (!*held) return fail(kExitError, "the lock was lost while the command ran");
  return released.ok() ? Exit() : failed(released);
}

Exit hold_until_signal(Setup& setup, Connection& connection, Contender& lock, Terminal& terminal) {
  Exit exit = setup.printer->range(lock.pair());
  terminal.out << std::flush;
  if (exit.code != kExitOk) {
    (void)lock.release();
    return exit;
  }
  if (::isatty(STDERR_FILENO) != 0) terminal.err << "locked, fencing revision " << lock.revision() << "\n" << std::flush;
  net::run_until(connection.loop, [&] { return lock.interrupts().interrupted() || lock.lost(); });
  if (!lock.interrupts().interrupted()) return fail(kExitError, "session expired");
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
  Contender lock(setup, connection, "mutex");
  const Status acquired = lock.acquire(invocation.arguments[0], "", options.ttl);
  if (!acquired.ok()) {
    exit = failed(acquired);
  } else if (invocation.arguments.size() > 1) {
    const std::vector<std::string> command_line(invocation.arguments.begin() + 1, invocation.arguments.end());
    exit = hold_for_program(connection, lock, command_line, invocation.terminal.err);
  } else {
    exit = hold_until_signal(setup, connection, lock, invocation.terminal);
  }
  leave(invocation, exit);
}

}  // namespace

std::unique_ptr<Command> make_lock_command() {
  auto command = std::make_unique<Command>("lock <lockname> [exec-command arg1 arg2 ...]", "Acquires a named lock");
  LockOptions& options = command->run_with(run_lock);
  command->flags().add("ttl", &options.ttl, "TTL of the lock in seconds: how long it outlives this process");
  command->details = kLockDetails;
  return command;
}

}  // namespace ctl
