#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <ostream>

#include "base/json/writer.h"
#include "base/os/signals.h"
#include "base/text/trimmed.h"
#include "base/text/utf8.h"
#include "cli/scratch_folder.h"
#include "io/real_disk.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/print/readable.h"
#include "modes/ctl/session.h"
#include "net/sys.h"

namespace ctl {
namespace {

using base::Code;
using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitError;
using cli::kExitInvalidInput;
using cli::kExitOk;

constexpr const char* kEditDetails =
    R"(Opens the value in $VISUAL, $EDITOR or vi, and saves it when the editor exits, unless another client has changed the key
in the meantime. A key that does not exist is created. The key keeps its lease.)";

constexpr size_t kValueBytesMax = 64 << 20;

// A private temporary file, deleted on destruction unless keep() was called.
class ScratchFile {
 public:
  Status write(const std::string& text, bool is_json) {
    if (Status created = folder_.make("etcdctl-edit"); !created.ok()) return created;
    path_ = folder_.path() + (is_json ? "/value.json" : "/value.txt");
    return io::write_file_durably(disk_, path_, text);
  }
  base::Result<std::string> read() { return io::read_file(disk_, path_, kValueBytesMax); }
  void keep() { folder_.keep(); }
  const std::string& path() const { return path_; }

 private:
  io::RealDisk disk_;
  cli::ScratchFolder folder_;
  std::string path_;
};

// A shell command, which may include arguments.
std::string editor_command() {
  for (const char* variable : {"VISUAL", "EDITOR"}) {
    const char* value = std::getenv(variable);
    if (value != nullptr && !base::trimmed(value).empty()) return value;
  }
  return "vi";
}

// Runs the editor on this terminal. While it runs, SIGINT and SIGQUIT affect only the editor.
Status run_editor(const std::string& path) {
  std::string command = editor_command() + " \"$1\"";
  std::string shell = "sh", option = "-c", file = path;
  char* const argv[] = {shell.data(), option.data(), command.data(), shell.data(), file.data(), nullptr};
  struct sigaction ignore = {}, interrupt = {}, quit = {};
  ignore.sa_handler = SIG_IGN;
  ::sigaction(SIGINT, &ignore, &interrupt);
  ::sigaction(SIGQUIT, &ignore, &quit);
  sigset_t to_default;
  ::sigemptyset(&to_default);
  ::sigaddset(&to_default, SIGINT);
  ::sigaddset(&to_default, SIGQUIT);
  posix_spawnattr_t attributes;
  ::posix_spawnattr_init(&attributes);
  ::posix_spawnattr_setsigdefault(&attributes, &to_default);
  ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGDEF);
  base::unblock_signals_in_child(attributes);
  pid_t pid = 0;
  const int failed = ::posix_spawn(&pid, "/bin/sh", nullptr, &attributes, argv, environ);
  ::posix_spawnattr_destroy(&attributes);
  int status = 0;
  while (failed == 0 && ::waitpid(pid, &status, 0) < 0 && errno == EINTR) continue;
  ::sigaction(SIGINT, &interrupt, nullptr);
  ::sigaction(SIGQUIT, &quit, nullptr);
  if (failed != 0) return Status(Code::kUnknown, "cannot run /bin/sh: " + net::errno_text(failed));
  if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return Status();
  return Status(Code::kAborted, "the editor failed; the key was not changed");
}

// Uses its own connection: the editor may be open for hours.
Status read_pair(const Setup& setup, const std::string& key, mvccpb::KeyValue& pair, Exit& exit) {
  Connection connection;
  exit = connect(setup.config, connection);
  if (exit.code != kExitOk) return Status();
  etcdserverpb::RangeRequest request;
  request.set_key(key);
  etcdserverpb::RangeResponse response;
  const Status status =
      connection.client->call("/etcdserverpb.KV/Range", request, client::Retry::kRead, connection.deadline(setup), response);
  if (status.ok() && !response.kvs().empty()) pair = response.kvs(0);
  return status;
}

Status put_if_unchanged(const Setup& setup, const mvccpb::KeyValue& pair, const std::string& value, int64_t& revision) {
  Connection connection;
  if (const Exit exit = connect(setup.config, connection); exit.code != kExitOk) {
    return Status(exit.timed_out ? Code::kDeadlineExceeded : Code::kUnavailable, exit.error);
  }
  etcdserverpb::TxnRequest request;
  etcdserverpb::Compare& unchanged = *request.add_compare();
  unchanged.set_key(pair.key());
  unchanged.set_target(etcdserverpb::Compare::MOD);
  unchanged.set_result(etcdserverpb::Compare::EQUAL);
  unchanged.set_mod_revision(pair.mod_revision());
  etcdserverpb::PutRequest& put = *request.add_success()->mutable_request_put();
  put.set_key(pair.key());
  put.set_value(value);
  put.set_ignore_lease(pair.mod_revision() != 0);
  etcdserverpb::TxnResponse response;
  const Status status =
      connection.client->call("/etcdserverpb.KV/Txn", request, client::Retry::kWrite, connection.deadline(setup), response);
  if (!status.ok()) return status;
  revision = response.header().revision();
  return response.succeeded() ? status : Status(Code::kAborted, "another client has changed the key meanwhile");
}

Exit run_edit(const Invocation& invocation) {
  if (invocation.arguments.size() != 1 || invocation.arguments[0].empty()) return fail(kExitBadArguments, "edit takes one key");
  Setup setup;
  Exit exit = prepare(invocation, setup, {Format::kSimple, Format::kJson});
  if (exit.code != kExitOk) return exit;
  const bool is_json = setup.printer->format() == Format::kJson;
  mvccpb::KeyValue pair;
  pair.set_key(invocation.arguments[0]);
  Status status = read_pair(setup, pair.key(), pair, exit);
  if (exit.code != kExitOk) return exit;
  if (!status.ok()) return failed(status);
  const std::string& before = pair.value();
  if (!base::valid_utf8(before)) return fail(kExitInvalidInput, "the value is not UTF-8 text, so an editor could corrupt it");
  ScratchFile file;
  const std::string_view start = base::trimmed(before).substr(0, 1);
  status = file.write(before, start == "{" || start == "[");
  if (!status.ok()) return failed(status);
  status = run_editor(file.path());
  base::Result<std::string> edited = file.read();
  if (status.ok()) status = edited.status();
  // An editor that crashed may have saved the user's work first.
  if (!status.ok() && (!edited.ok() || *edited == before)) return failed(status);
  std::string value = std::move(*edited);
  // Editors append a final newline (LF or CRLF), which most values do not have.
  if (!before.ends_with('\n') && value.ends_with('\n')) {
    value.pop_back();
    if (!before.ends_with('\r') && value.ends_with('\r')) value.pop_back();
  }
  int64_t revision = pair.mod_revision();
  const bool changed = status.ok() && value != before;
  if (changed) status = put_if_unchanged(setup, pair, value, revision);
  if (!status.ok()) {
    file.keep();
    return failed(Status(status.code(), std::string(status.text()) + "; your text is in " + file.path()));
  }
  if (is_json) {
    invocation.terminal.out << base::flat_json({{"changed", changed}, {"revision", revision}}) << "\n";
  } else {
    invocation.terminal.out << (changed ? "changed, revision " + std::to_string(revision) : "not changed") << "\n";
  }
  return exit;
}

}  // namespace

std::unique_ptr<Command> make_edit_command() {
  auto command = std::make_unique<Command>("edit <key>", "Opens the value of a key in an editor");
  command->details = kEditDetails;
  command->run = run_edit;
  return command;
}

}  // namespace ctl
