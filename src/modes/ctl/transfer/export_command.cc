#include <unistd.h>

#include <optional>
#include <ostream>

#include "cli/progress_line.h"
#include "client/transfer/records.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/past/past_session.h"

namespace ctl {
namespace {

using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitIo;
using cli::kExitOk;
using cli::ProgressLine;

constexpr const char* kExportDetails =
    R"(Writes the keys that begin with a prefix, or all, to standard output: one JSON line per key, all at one revision.

{"key":"a","value":"b"}

Bytes that are not UTF-8 are in "key_base64" or "value_base64" instead. "lease" is present if the key has one.
`etcdctl import` reads these lines.)";

struct ExportOptions {
  int64_t revision = 0;
  BackupFlags past;
};

base::Result<PastState> state_to_export(PastSession& session, const client::KeySpan& keys, const ExportOptions& options) {
  if (!options.past.moment.at.empty()) return session.state_at(keys, options.past);
  const base::Result<int64_t> revision =
      options.revision > 0 ? options.revision : session.run(session.live().current_revision(keys));
  if (!revision.ok()) return revision.status();
  return PastState{&session.live(), *revision};
}

Exit run_export(const Invocation& invocation, const ExportOptions& options) {
  if (invocation.arguments.size() > 1) return fail(kExitBadArguments, "export takes one prefix");
  PastSession session(invocation);
  Exit exit = check_time_flag(invocation, options.past, options.revision);
  if (exit.code == kExitOk) exit = session.open();
  if (exit.code != kExitOk) return exit;
  const auto span = client::KeySpan::of_prefix(invocation.arguments.empty() ? "" : invocation.arguments[0]);
  const base::Result<PastState> state = state_to_export(session, span, options);
  if (!state.ok()) return session.failure(state.status());
  uint64_t keys = 0;
  std::string lines;
  std::optional<ProgressLine> line;  // omitted on a terminal, where it would mix with the keys
  if (::isatty(STDOUT_FILENO) == 0) line.emplace(invocation.terminal.err, "exporting");
  for (client::SpanReader pairs(*state->history, span, state->revision); pairs.needs_page();) {
    const Status read = session.run(pairs.read_page());
    if (!read.ok() || session.is_interrupted()) return session.failure(read);
    for (lines.clear(); !pairs.needs_page() && pairs.front() != nullptr; pairs.pop(), ++keys) {
      client::append_record(lines, *pairs.front());
    }
    invocation.terminal.out << lines;
    if (line) line->count(keys, "keys");
    if (!invocation.terminal.out) return fail(kExitIo, "cannot write all keys to standard output");
  }
  line.reset();
  invocation.terminal.out.flush();
  if (!invocation.terminal.out) return fail(kExitIo, "cannot write all keys to standard output");
  invocation.terminal.err << "exported " << keys << " keys as of revision " << state->revision << "\n";
  return exit;
}

}  // namespace

std::unique_ptr<Command> make_export_command() {
  auto command = std::make_unique<Command>("export [options] [prefix]", "Writes keys and values as lines of JSON");
  ExportOptions& options = command->run_with(run_export);
  command->flags().add("rev", &options.revision, "export at this revision (0: the newest)");
  add_time_flags(command->flags(), options.past);
  accept_prefix_flag(*command);
  command->details = kExportDetails;
  return command;
}

}  // namespace ctl
