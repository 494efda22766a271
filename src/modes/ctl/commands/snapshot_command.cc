#include <absl/strings/str_join.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <unistd.h>

#include <functional>
#include <ostream>

#include "base/log.h"
#include "base/os/owner.h"
#include "base/text/size_text.h"
#include "cli/progress_line.h"
#include "cli/stop_signal.h"
#include "io/real_disk.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/endpoint_connection.h"
#include "modes/ctl/interrupts.h"
#include "modes/ctl/session.h"
#include "modes/utl/commands.h"
#include "net/run_until.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "rpc/client/channel.h"
#include "wire/etcd_errors.h"

namespace ctl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitBadConnection;
using cli::kExitInterrupted;
using cli::kExitOk;
using cli::ProgressLine;

constexpr size_t kHashBytes = 32;
constexpr std::chrono::milliseconds kRetryPause(25);
constexpr std::string_view kClientLogger = "client";

constexpr const char* kExamples =
    "  # Save to a file\n"
    "  etcdctl snapshot save /backup/etcd.db\n"
    "  \n"
    "  # Save from a remote member over TLS\n"
    "  etcdctl --endpoints=https://10.0.0.1:2379 --cacert=ca.crt --cert=client.crt --key=client.key snapshot save etcd.db\n"
    "  \n"
    "  # Write to standard output\n"
    "  etcdctl snapshot save - | gzip > etcd.db.gz\n"
    "  \n"
    "  # Save with authentication and a time limit\n"
    "  etcdctl --user=root:secret --command-timeout=10m snapshot save etcd.db";

// The end of a snapshot is the SHA-256 of all before it; what comes in is hashed but for its last 32 bytes.
class Digest {
 public:
  Digest() { (void)EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr); }
  void add(std::string_view bytes) {
    tail_.append(bytes);
    if (tail_.size() <= kHashBytes) return;
    (void)EVP_DigestUpdate(context_.get(), tail_.data(), tail_.size() - kHashBytes);
    tail_.erase(0, tail_.size() - kHashBytes);
  }
  bool matches() {
    unsigned char hash[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    (void)EVP_DigestFinal_ex(context_.get(), hash, &size);
    return tail_ == std::string_view(reinterpret_cast<const char*>(hash), size);
  }

 private:
  struct Free {
    void operator()(EVP_MD_CTX* context) const { EVP_MD_CTX_free(context); }
  };
  std::unique_ptr<EVP_MD_CTX, Free> context_{EVP_MD_CTX_new()};
  std::string tail_;
};

// Receives the bytes of the snapshot in order.
using WriteAt = std::function<Status(uint64_t offset, std::string_view bytes)>;

// One download. Errors are worded as the Go client words them.
class Download {
 public:
  Download(Connection& connection, const std::string& endpoint, const WriteAt& write, client::Client::Deadline deadline,
           ProgressLine& line)
      : connection_(connection), endpoint_(endpoint), write_(write), deadline_(deadline), line_(line) {}

  // Runs the loop until all is in the file. kCancelled: interrupted, and the loop must not run again.
  Status run(const Interrupts& interrupts) {
    net::spawn(connection_.loop.get_executor(), "snapshot", receive());
    net::run_until(connection_.loop, [&] { return done_ || interrupts.interrupted(); });
    return done_ ? status_ : Status(Code::kCancelled, "interrupted");
  }
  uint64_t size_bytes() const { return size_; }
  const std::string& version() const { return version_; }
  Status verify() {
    if (size_ % io::kSectorBytes != kHashBytes) {
      return Status(Code::kDataLoss, "sha256 checksum not found [bytes: " + std::to_string(size_) + "]");
    }
    // More than etcdctl looks at, which leaves it to the restore.
    return digest_.matches() ? Status() : Status(Code::kDataLoss, "sha256 checksum does not match the snapshot's content");
  }

 private:
  asio::awaitable<void> receive() {
    Status status = co_await read_stream();
    if (!began_ && connection_.client->wants_new_token(status)) {
      const Status renewed = co_await connection_.client->renew_token();
      if (renewed.ok()) status = co_await read_stream();
    }
    // While nothing has come it is safe to ask again.
    while (status.code() == Code::kUnavailable && !began_) {
      base::log::write_named(kClientLogger, base::log::Level::kWarn, "retrying RecvMsg",
                             {{"error", client::rpc_error_text(status)}});
      asio::steady_timer pause(connection_.loop, kRetryPause);
      co_await net::await_expiry(pause);
      status = co_await read_stream();
    }
    status_ = std::move(status);
    done_ = true;
  }

  asio::awaitable<Status> read_stream() {
    rpc::CallOptions options = connection_.client->stream_options(false);
    options.deadline = deadline_;
    Result<std::unique_ptr<rpc::ClientStream>> stream =
        co_await connection_.client->channel().stream("/etcdserverpb.Maintenance/Snapshot", std::move(options));
    if (!stream.ok()) {
      base::log::write_named(kClientLogger, base::log::Level::kError, "streamer failed to create ClientStream",
                             {{"error", client::rpc_error_text(stream.status())}});
      co_return client::in_words(stream.status(), deadline_.has_value());
    }
    const Status sent = co_await (*stream)->write(std::string());  // a SnapshotRequest has no fields
    (*stream)->half_close();
    if (!began_ && sent.ok()) {
      base::log::write_named(kClientLogger, base::log::Level::kInfo, "opened snapshot stream; downloading");
    }
    for (;;) {
      Result<std::optional<std::string>> message = co_await (*stream)->read();
      if (!message.ok()) {
        if (!began_ && message.status().code() == Code::kUnavailable) co_return message.status();
        base::log::write_named(kClientLogger, base::log::Level::kWarn, "failed to receive from snapshot stream; closing",
                               {{"error", client::rpc_error_text(message.status())}});
        if (!began_) co_return Status(message.status().code(), client::rpc_error_text(message.status()));
        const Status worded = client::in_words(message.status(), deadline_.has_value());
        co_return Status(worded.code(), "could not write snapshot: " + std::string(worded.text()));
      }
      if (!message->has_value()) break;
      const Status taken = take(**message);
      if (!taken.ok()) co_return taken;
    }
    base::log::write_named(kClientLogger, base::log::Level::kInfo, "completed snapshot read; closing");
    co_return began_ ? Status() : Status(Code::kUnknown, "EOF");
  }

  Status take(const std::string& message) {
    etcdserverpb::SnapshotResponse response;
    if (!response.ParseFromString(message)) {
      return Status(Code::kDataLoss, "rpc error: code = Internal desc = grpc: failed to unmarshal the received message");
    }
    if (!began_) {
      began_ = true;
      version_ = response.version();
      base::log::info("fetching snapshot", {{"endpoint", endpoint_}});
    }
    const Status written = write_(size_, response.blob());
    if (!written.ok()) return Status(Code::kDataLoss, "could not write snapshot: " + std::string(written.text()));
    size_ += response.blob().size();
    line_.show(size_, size_ + response.remaining_bytes());
    digest_.add(response.blob());
    return Status();
  }

  Connection& connection_;
  const std::string& endpoint_;
  const WriteAt& write_;
  const client::Client::Deadline deadline_;
  ProgressLine& line_;
  Digest digest_;
  std::string version_;
  uint64_t size_ = 0;
  bool began_ = false, done_ = false;
  Status status_;
};

// Emptied, and ours alone: two that write one file would both say that it is saved. kAlreadyExists: another has it.
Result<std::unique_ptr<io::File>> open_part(io::Disk& disk, const std::string& part) {
  const io::OpenMode mode = base::is_foreign_file(AT_FDCWD, part) ? io::OpenMode::kTruncate : io::OpenMode::kCreate;
  Result<std::unique_ptr<io::File>> file = disk.open(part, mode);
  if (!file.ok()) {
    return Status(Code::kInternal, "could not open " + part + " (" + std::string(file.status().text()) + ")");
  }
  if ((*file)->lock().code() == Code::kFailedPrecondition) {  // Where a file system has no locks we do without.
    return Status(Code::kAlreadyExists, "another command is writing " + part);
  }
  if (const Status emptied = (*file)->truncate(0); !emptied.ok()) return emptied;
  return file;
}

// Downloads into `part`, which is whole and durable when the answer is ok.
Status download(Connection& connection, const Interrupts& interrupts, const std::string& endpoint,
                client::Client::Deadline deadline, io::Disk& disk, const std::string& part, std::ostream& err,
                std::string& version) {
  const Result<std::unique_ptr<io::File>> file = open_part(disk, part);
  if (!file.ok()) return file.status();
  base::log::info("created temporary db file", {{"path", part}});
  const base::Instant began = connection.clock.now();
  std::optional<ProgressLine> line(std::in_place, err, "saving");
  const WriteAt write = [&file](uint64_t offset, std::string_view bytes) { return (*file)->write_at(offset, bytes); };
  Download download(connection, endpoint, write, deadline, *line);
  if (Status status = download.run(interrupts); !status.ok()) return status;
  line.reset();
  version = download.version();
  if (Status verified = download.verify(); !verified.ok()) return verified;
  if (const Status synced = (*file)->sync(); !synced.ok()) {
    return Status(Code::kInternal, "could not fsync snapshot: " + std::string(synced.text()));
  }
  base::log::info("fetched snapshot", {{"endpoint", endpoint},
                                       {"size", base::size_text(download.size_bytes())},
                                       base::log::Field::duration("took", (connection.clock.now() - began).count()),
                                       {"etcd-version", version}});
  return Status();
}

Status save(Connection& connection, const Interrupts& interrupts, const std::string& endpoint,
            client::Client::Deadline deadline, const std::string& path, std::ostream& err, std::string& version) {
  io::RealDisk disk;
  const std::string part = path + ".part";
  Status status = download(connection, interrupts, endpoint, deadline, disk, part, err, version);
  if (status.ok()) {
    const Status renamed = disk.rename(part, path);
    if (renamed.ok()) {
      const size_t slash = path.rfind('/');
      const std::string folder = slash == std::string::npos ? "." : path.substr(0, std::max<size_t>(slash, 1));
      status = disk.sync_dir(folder);
      base::log::info("saved", {{"path", path}});
      return status;
    }
    status = Status(Code::kInternal, "could not rename " + part + " to " + path + " (" + std::string(renamed.text()) + ")");
  }
  if (status.code() == Code::kAlreadyExists) return status;  // It is not ours to remove.
  const Status removed = disk.unlink(part);
  if (!removed.ok() && removed.code() != Code::kNotFound) {
    base::log::error("Failed to cleanup .part file", {{"error", removed}});
  }
  return status;
}

// The digest is held back until it is verified, so that a restore refuses the output of a failed download.
Status save_to_output(Connection& connection, const Interrupts& interrupts, const std::string& endpoint,
                      client::Client::Deadline deadline, Terminal& terminal) {
  std::string held;
  const auto release = [&](size_t count) {
    terminal.out.write(held.data(), static_cast<std::streamsize>(count)).flush();
    held.erase(0, count);
    return terminal.out.good() ? Status() : Status(Code::kUnknown, "cannot write to standard output");
  };
  const WriteAt write = [&](uint64_t /*offset*/, std::string_view bytes) {
    held += bytes;
    return release(held.size() - std::min(held.size(), kHashBytes));
  };
  ProgressLine line(terminal.err, "saving");
  Download download(connection, endpoint, write, deadline, line);
  Status status = download.run(interrupts);
  if (status.ok()) status = download.verify();
  return status.ok() ? release(held.size()) : status;
}

// Why a snapshot of this member may be stale or wrong; empty: it is sound. A full store is no reason.
std::string flaw_of(const etcdserverpb::StatusResponse& status) {
  using Kind = wire::StatusProblem::Kind;
  if (status.leader() == 0) return "it has no leader";
  if (status.islearner()) return "it is a learner";
  for (const std::string& error : status.errors()) {
    const wire::StatusProblem problem = wire::parse_status_problem(error);
    const bool is_corrupt = problem.kind == Kind::kAlarm && problem.detail == "CORRUPT";
    if (is_corrupt || problem.kind == Kind::kDiverged || problem.kind == Kind::kDisputed) return error;
  }
  return "";
}

// The sound endpoint that has applied the most. Shortens `setup.command_timeout`, which is meant for the download.
Result<std::string> choose_source(Setup& setup) {
  setup.command_timeout = std::min(setup.command_timeout, GlobalFlags().command_timeout);
  const std::string refusal =
      "snapshot must be requested to one selected node, not multiple [" + absl::StrJoin(setup.config.endpoints, " ") + "]";
  std::string chosen, flaws;
  uint64_t cluster_id = 0, applied_max = 0;
  for (const std::string& endpoint : setup.config.endpoints) {
    EndpointConnection connection;
    etcdserverpb::StatusResponse status;
    Exit asked = connection.open(setup, endpoint);
    if (asked.code == kExitOk) {
      const Status called =
          connection.call("/etcdserverpb.Maintenance/Status", etcdserverpb::StatusRequest(), client::Retry::kRead, status);
      if (!called.ok()) asked = failed(called);
    }
    if (asked.code == kExitOk) {
      const uint64_t before = std::exchange(cluster_id, status.header().cluster_id());
      if (before != 0 && before != cluster_id)
        return Status(Code::kInvalidArgument, refusal + ": they are of different clusters");
    }
    const std::string flaw = asked.code == kExitOk ? flaw_of(status) : asked.error;
    if (asked.code != kExitOk || !flaw.empty()) {
      flaws += "\n  " + endpoint + ": " + flaw;
    } else if (chosen.empty() || status.raftappliedindex() > applied_max) {
      chosen = endpoint;
      applied_max = status.raftappliedindex();
    }
  }
  if (!chosen.empty()) return chosen;
  return Status(Code::kUnavailable, refusal + "\nnone is healthy, so choose one with --endpoints" + flaws);
}

Exit run_save(const Invocation& invocation) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "snapshot save expects one argument <filename>");
  const bool to_output = invocation.arguments[0] == "-";
  if (to_output && ::isatty(STDOUT_FILENO) == 1) {
    return fail(kExitBadArguments,
                "standard output is a terminal; redirect it, and use kubectl exec or docker exec without -t");
  }
  Setup setup;
  Connection connection;
  Terminal prompts{invocation.terminal.in, to_output ? invocation.terminal.err : invocation.terminal.out,
                   invocation.terminal.err};
  Exit exit = prepare({invocation.command, invocation.arguments, prompts, invocation.raw}, setup);
  if (exit.code != kExitOk) return exit;
  if (setup.config.quiet) base::log::set_level(base::log::Level::kFatal);  // The log would only repeat the error.
  // Without --command-timeout there is no limit: a snapshot may be large.
  const FlagSet& global = const_cast<Command&>(invocation.command.root()).handed_down();
  client::Client::Deadline deadline;
  if (global.changed("command-timeout")) deadline = connection.deadline(setup);
  const std::vector<std::string>& endpoints = setup.config.endpoints;
  if (endpoints.size() != 1) {
    const Result<std::string> chosen = choose_source(setup);
    if (!chosen.ok()) return fail(kExitInterrupted, chosen.status());
    invocation.terminal.err << "Saving the snapshot of " << *chosen << "\n";
    setup.config = config_for(setup, *chosen);
  }
  setup.config.only_for_snapshot = true;
  exit = connect(setup.config, connection);
  if (exit.code != kExitOk) return exit.code == kExitBadConnection ? Exit{kExitInterrupted, exit.error, exit.timed_out} : exit;
  std::string version;
  int signal = 0;
  Interrupts interrupts(connection.loop);
  interrupts.on_signal([&signal](int number) { signal = number; });
  const Status status = to_output ? save_to_output(connection, interrupts, endpoints[0], deadline, invocation.terminal)
                                  : save(connection, interrupts, endpoints[0], deadline, invocation.arguments[0],
                                         invocation.terminal.err, version);
  if (interrupts.interrupted() && !status.ok()) {
    cli::terminate_by_signal(signal);
    leave(invocation, fail(kExitInterrupted, "interrupted"));
  }
  if (!status.ok()) return fail(kExitInterrupted, status);
  if (to_output) return Exit();
  invocation.terminal.out << "Snapshot saved at " << invocation.arguments[0] << "\n";
  if (!version.empty()) invocation.terminal.out << "Server version " << version << "\n";
  return Exit();
}

}  // namespace

std::unique_ptr<Command> make_snapshot_command() {
  auto command = std::make_unique<Command>("snapshot <subcommand>", "Manages snapshots");
  command->examples = kExamples;
  auto save = std::make_unique<Command>("save <filename>",
                                        "Saves a snapshot of a member's data to a file, or with - to standard output");
  save->examples = kExamples;
  save->run = run_save;
  command->add(std::move(save));
  // etcdctl had these before there was an etcdutl; scripts of then go on.
  for (auto make : {cli::utl::make_snapshot_restore_command, cli::utl::make_snapshot_status_command}) {
    std::unique_ptr<Command> file_command = make();
    file_command->hidden = true;
    command->add(std::move(file_command));
  }
  return command;
}

}  // namespace ctl
