#include <unistd.h>

#include <csignal>
#include <ostream>

#include "cli/child_process.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/contender.h"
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
    R"(Waits for a lock and holds it until it is interrupted, or until a program that runs meanwhile ends.

The program finds the lock's key in ETCD_LOCK_KEY and in ETCD_LOCK_REV a revision that is greater for each holder than for those
before it. A service that is told this number can refuse whoever comes with a lower one than it has seen: nobody who lost the
lock without noticing does harm then. The exit code is the program's.

$ etcdctl lock backup -- sh -c 'upload --fence $ETCD_LOCK_REV')";

struct LockOptions {
  int64_t ttl = 10;
};

asio::awaitable<void> run_lock_program(asio::io_context& loop, std::vector<std::string> words,
                                       std::vector<std::pair<std::string, std::string>> variables, Child& child,
                                       std::optional<std::string>& failure) {
  failure = co_await run_child(loop, std::move(words), std::move(variables), &child);
}

// The program has the lock for as long as it runs. What is sent to end us goes to it.
Exit hold_for_program(Connection& connection, Contender& lock, std::vector<std::string> words, std::ostream& err) {
  std::vector<std::pair<std::string, std::string>> variables;
  variables.emplace_back("ETCD_LOCK_KEY", lock.key());
  variables.emplace_back("ETCD_LOCK_REV", std::to_string(lock.revision()));
  Child child;
  std::optional<std::string> failure;
  // A terminal sends SIGINT to the program itself.
  lock.interrupts().on_signal([&child](int number) {
    if (number == SIGTERM && child.pid != 0) ::kill(child.pid, number);
  });
  net::spawn(connection.loop.get_executor(), "lock program",
             run_lock_program(connection.loop, std::move(words), std::move(variables), child, failure));
  run_loop(connection.loop, [&] { return failure || lock.lost(); });
  if (!failure) {
    err << "the lock is lost: somebody else may hold it while the program still runs\n" << std::flush;
    run_loop(connection.loop, [&] { return failure.has_value(); });
  }
  const Status given_up = lock.give_up();
  if (!failure->empty()) return fail(child.exit_code.value_or(kExitError) & 0xff, *failure);
  return given_up.ok() ? Exit() : failed(given_up);
}

Exit hold_until_signal(Setup& setup, Connection& connection, Contender& lock, Terminal& terminal) {
  Exit exit = setup.printer->range(lock.pair());
  terminal.out << std::flush;
  if (exit.code != kExitOk) {
    (void)lock.give_up();
    return exit;
  }
  if (::isatty(STDERR_FILENO) != 0) terminal.err << "locked, fencing revision " << lock.revision() << "\n" << std::flush;
  run_loop(connection.loop, [&] { return lock.interrupts().came() || lock.lost(); });
  if (!lock.interrupts().came()) return fail(kExitError, "session expired");
  const Status given_up = lock.give_up();
  return given_up.ok() ? Exit() : failed(given_up);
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
  const Status won = lock.win(invocation.arguments[0], "", options.ttl);
  if (!won.ok()) {
    exit = failed(won);
  } else if (invocation.arguments.size() > 1) {
    const std::vector<std::string> words(invocation.arguments.begin() + 1, invocation.arguments.end());
    exit = hold_for_program(connection, lock, words, invocation.terminal.err);
  } else {
    exit = hold_until_signal(setup, connection, lock, invocation.terminal);
  }
  leave(invocation, exit);
}

}  // namespace

std::unique_ptr<Command> make_lock_command() {
  auto command = std::make_unique<Command>("lock <lockname> [exec-command arg1 arg2 ...]", "Acquires a named lock");
  LockOptions& options = command->run_with(run_lock);
  command->flags().add("ttl", &options.ttl, "seconds after which the lock ends when this program is gone");
  command->details = kLockDetails;
  return command;
}

}  // namespace ctl
