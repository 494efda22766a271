#include <deque>
#include <ostream>

#include "client/key_requests.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/commands/contender.h"
#include "net/run_until.h"

namespace ctl {
namespace {

using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitError;
using cli::kExitOk;
using client::select_by_age;
using client::set_prefix;
using etcdserverpb::RangeRequest;
using etcdserverpb::RangeResponse;

constexpr const char* kElectDetails =
    R"(With a proposal: campaigns until elected, prints the leader key, and remains the leader until interrupted.
With -l: prints the current leader, and every change of the leader or its proposal.)";

struct ElectOptions {
  bool listen = false;
};

// --- elect NAME PROPOSAL ----------------------------------------------------------------------------------------------------

Exit campaign(Setup& setup, Connection& connection, const std::string& name, const std::string& proposal, Terminal& terminal) {
  Interrupts interrupts(connection.loop);
  Contender candidate(setup, connection, interrupts, "election");
  const Status acquired = candidate.acquire(name, proposal, Contender::kTtlSecondsDefault);
  if (!acquired.ok()) return failed(acquired);
  Exit exit = setup.printer->range(candidate.pair());
  terminal.out << std::flush;
  if (exit.code == kExitOk && !candidate.hold_until_interrupted()) return fail(kExitError, "elect: session expired");
  const Status released = candidate.release();
  return exit.code != kExitOk || released.ok() ? exit : failed(released);
}

// --- elect -l NAME ----------------------------------------------------------------------------------------------------------

// Follows the oldest key under NAME/. One watch covers all candidates, so no change is missed between two leaders.
class LeaderObserver {
 public:
  LeaderObserver(Setup& setup, Connection& connection, const std::string& name, Terminal& terminal)
      : setup_(setup),
        connection_(connection),
        terminal_(terminal),
        prefix_(name + "/"),
        interrupts_(connection.loop),
        watcher_(*connection.client, connection.loop, client::WatchClient::OnNoLeader::kResume) {}

  Exit run() {
    Exit exit;
    while (exit.code == kExitOk && !interrupts_.interrupted()) {
      exit = read_leader();
      if (exit.code == kExitOk && !watching_) watch();
      while (exit.code == kExitOk && !must_reread_ && !interrupts_.interrupted()) {
        net::run_until(connection_.loop, [&] { return !updates_.empty() || interrupts_.interrupted(); });
        if (!interrupts_.interrupted()) exit = handle_next_update();
      }
    }
    return exit;
  }

 private:
  // Prints the current leader. If there is none, the next key that is created becomes the leader.
  Exit read_leader() {
    must_reread_ = false;
    RangeRequest request;
    select_by_age(prefix_, RangeRequest::ASCEND, request);
    RangeResponse response;
    const Status status = call_interruptible(connection_.loop, *connection_.client, interrupts_, "/etcdserverpb.KV/Range",
                                             request, client::Retry::kRead, response);
    if (interrupts_.interrupted()) return Exit();
    if (!status.ok()) return failed(status);
    read_revision_ = response.header().revision();
    leader_.clear();
    if (response.kvs_size() == 0) return Exit();
    leader_ = response.kvs(0).key();
    response.clear_more();  // it refers to the other candidates
    response.clear_count();
    return print(response);
  }

  void watch() {
    watching_ = true;
    etcdserverpb::WatchCreateRequest request;
    set_prefix(prefix_, request);
    request.set_start_revision(read_revision_ + 1);
    watcher_.watch(request, [this](std::optional<client::WatchUpdate> update) { return queue_update(std::move(update)); });
  }

  asio::awaitable<void> queue_update(std::optional<client::WatchUpdate> update) {
    updates_.push_back(std::move(update));
    co_return;
  }

  Exit handle_next_update() {
    const std::optional<client::WatchUpdate> update = std::move(updates_.front());
    updates_.pop_front();
    if (!update) {  // The watch has ended; an earlier update gave the reason.
      watching_ = false;
      must_reread_ = true;
      return Exit();
    }
    if (!update->error.empty() && update->response.compact_revision() == 0) return fail(kExitError, update->error);
    for (const mvccpb::Event& event : update->response.events()) {
      if (event.kv().mod_revision() <= read_revision_) continue;
      const bool leads = event.kv().key() == leader_;
      if (event.type() == mvccpb::Event::DELETE) {
        must_reread_ = must_reread_ || leads;
        continue;
      }
      if ((!leads && !leader_.empty()) || must_reread_) continue;
      leader_ = event.kv().key();
      RangeResponse response;
      *response.mutable_header() = update->response.header();
      response.mutable_header()->set_revision(event.kv().mod_revision());
      *response.add_kvs() = event.kv();
      if (Exit exit = print(response); exit.code != kExitOk) return exit;
    }
    return Exit();
  }

  Exit print(const RangeResponse& response) {
    Exit exit = setup_.printer->range(response);
    terminal_.out << std::flush;
    return exit;
  }

  Setup& setup_;
  Connection& connection_;
  Terminal& terminal_;
  const std::string prefix_;
  Interrupts interrupts_;
  client::WatchClient watcher_;
  std::deque<std::optional<client::WatchUpdate>> updates_;
  std::string leader_;         // empty if there is no leader
  int64_t read_revision_ = 0;  // the last read covers events up to this revision
  bool watching_ = false, must_reread_ = false;
};

Exit run_elect(const Invocation& invocation, const ElectOptions& options) {
  const std::vector<std::string>& arguments = invocation.arguments;
  if (arguments.size() != 1 && arguments.size() != 2) {
    return fail(kExitBadArguments, "elect takes one election name argument and an optional proposal argument");
  }
  Setup setup;
  Connection connection;
  Exit exit = open_session(invocation, setup, connection);
  if (exit.code != kExitOk) return exit;
  if (arguments.size() == 1 && !options.listen) return fail(kExitBadArguments, "no proposal argument but -l not set");
  if (arguments.size() == 2 && options.listen) return fail(kExitBadArguments, "proposal given but -l is set");
  if (options.listen) {
    LeaderObserver observer(setup, connection, arguments[0], invocation.terminal);
    exit = observer.run();
  } else {
    exit = campaign(setup, connection, arguments[0], arguments[1], invocation.terminal);
  }
  leave(invocation, exit);
}

}  // namespace

std::unique_ptr<Command> make_elect_command() {
  auto command =
      std::make_unique<Command>("elect <election-name> [proposal]", "Campaigns in an election, or follows who leads");
  ElectOptions& options = command->run_with(run_elect);
  command->flags().add("listen", &options.listen, "observation mode", 'l');
  command->details = kElectDetails;
  return command;
}

}  // namespace ctl
