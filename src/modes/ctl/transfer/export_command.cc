#include <unistd.h>

#include <optional>
#include <ostream>

#include "cli/progress_line.h"
#include "client/transfer/records.h"
#include "modes/ctl/key_pages.h"
#include "modes/ctl/own_commands.h"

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
};

Exit run_export(const Invocation& invocation, const ExportOptions& options) {
  if (invocation.arguments.size() > 1) return fail(kExitBadArguments, "export takes one prefix");
  Setup setup;
  Connection connection;
  Exit exit = open_session(invocation, setup, connection, {Format::kSimple, Format::kJson});
  if (exit.code != kExitOk) return exit;
  KeyPages pages(connection, setup.command_timeout, invocation.arguments.empty() ? "" : invocation.arguments[0],
                 options.revision);
  uint64_t keys = 0;
  std::string lines;
  std::optional<ProgressLine> line;  // omitted on a terminal, where it would mix with the keys
  if (::isatty(STDOUT_FILENO) == 0) line.emplace(invocation.terminal.err, "exporting");
  for (;;) {
    etcdserverpb::RangeResponse page;
    if (const Status status = pages.next(page); !status.ok()) return failed(status);
    if (page.kvs().empty()) break;
    lines.clear();
    for (const mvccpb::KeyValue& pair : page.kvs()) client::append_record(lines, pair);
    keys += static_cast<uint64_t>(page.kvs_size());
    invocation.terminal.out << lines;
    if (line) line->count(keys, "keys");
    if (!invocation.terminal.out) return fail(kExitIo, "cannot write all keys to standard output");
  }
  line.reset();
  invocation.terminal.out.flush();
  if (!invocation.terminal.out) return fail(kExitIo, "cannot write all keys to standard output");
  invocation.terminal.err << "exported " << keys << " keys as of revision " << pages.revision() << "\n";
  return exit;
}

}  // namespace

std::unique_ptr<Command> make_export_command() {
  auto command = std::make_unique<Command>("export [options] [prefix]", "Writes keys and values as lines of JSON");
  ExportOptions& options = command->run_with(run_export);
  command->flags().add("rev", &options.revision, "export at this revision (0: the newest)");
  accept_prefix_flag(*command);
  command->details = kExportDetails;
  return command;
}

}  // namespace ctl
