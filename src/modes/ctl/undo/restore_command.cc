#include <absl/strings/match.h>

#include <algorithm>
#include <ostream>

#include "backup/time_text.h"
#include "base/json/writer.h"
#include "base/text/trimmed.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/print/readable.h"
#include "modes/ctl/undo/revert_printer.h"

namespace ctl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;
using client::KeySpan;
using client::SkipReason;

constexpr const char* kRestoreDetails =
    R"(Returns one key, or all that begin with --prefix, to their state at a revision or a time. Changed and deleted keys come
back, and keys created since are deleted. To revert one mistake and keep all later writes, use `etcdctl undo` instead.

The values come from the history or, if that is compacted, from the backup that members keep with --backup-url.
Changes are printed and then applied in transactions; --dry-run only prints. A key that a client writes meanwhile is skipped,
and the command fails after it has restored the others. Keys that had or have a lease are skipped, because the lease's holder
is gone or still manages them. --leased includes them, and writes them without a lease.)";

struct RestoreOptions {
  std::string prefix;
  BackupFlags backup;
  bool dry_run = false, leased = false;
  bool is_one_key = false;  // `prefix` is the whole key
  uint64_t txn_ops_max = 128;
};

class RestorePrinter final : public RevertPrinter {
 public:
  RestorePrinter(const PastSession& session, Terminal& terminal, bool is_dry_run)
      : RevertPrinter(session, terminal, is_dry_run ? "comparing" : "restoring"), is_dry_run_(is_dry_run) {}

  void on_planned(std::string_view key, const std::string* now, const std::string* old) override {
    if (!session_.is_json() || is_dry_run_) print_change(key, now, old);
  }
  void on_skipped(std::string_view key, SkipReason reason) override {
    err() << skip_line(key, reason, "it had or has a lease");
  }

 private:
  const bool is_dry_run_;
};

void report_restore(const PastSession& session, const client::RestoreRequest& request, const client::RevertCounts& counts,
                    int64_t unix_ms, std::ostream& out) {
  const uint64_t changed = counts.restored + counts.removed, leased = counts.skipped(SkipReason::kLeased);
  const uint64_t written = counts.skipped(SkipReason::kWrittenSince);
  if (session.is_json()) {
    if (request.write.dry_run) return;  // the printed changes are the whole output
    out << base::flat_json({{"restored", changed},
                            {"unchanged", counts.unchanged},
                            {"left_out", leased},
                            {"written_meanwhile", written},
                            {"revision", request.revision}})
        << "\n";
    return;
  }
  out << (request.write.dry_run ? "would change " : "changed ") << changed << " keys to what they were at revision "
      << request.revision;
  if (unix_ms != 0) out << " (" << backup::time_text(unix_ms) << ")";
  if (counts.unchanged > 0) out << ", " << counts.unchanged << " are the same";
  if (leased > 0) out << ", " << leased << " with a lease left alone";
  if (written > 0) out << ", " << written << " written meanwhile and left alone";
  out << "\n";
}

// A prefix of a key in `state` that differs from `prefix` only in letter case, leading slashes, or blanks, quotes, slashes
// and wildcards at its ends. Empty if there is none. Reads all keys in that case.
std::string similar_prefix(PastSession& session, const PastState& state, std::string_view prefix) {
  const std::string_view wanted = base::trimmed(prefix, " \t\r\n\"'/*");
  std::string found;
  if (wanted.empty()) return found;
  const bool is_folder = base::trimmed(prefix, " \t\r\n\"'*").ends_with('/');
  for (client::SpanReader all(*state.history, KeySpan(), state.revision, client::SpanReader::Values::kOmit);; all.pop()) {
    if (all.needs_page() && (session.is_interrupted() || !session.run(all.read_page()).ok())) return found;
    if (all.front() == nullptr) return found;
    const std::string& key = all.front()->key();
    const size_t start = std::min(key.find_first_not_of('/'), key.size()), end = start + wanted.size();
    if (!absl::EqualsIgnoreCase(key.substr(start, wanted.size()), std::string(wanted))) continue;
    const bool has_slash = is_folder && end < key.size() && key[end] == '/';
    if (found.empty() || has_slash) found = key.substr(0, end + (has_slash ? 1 : 0));
    if (has_slash || !is_folder) return found;
  }
}

void warn_of_no_match(PastSession& session, const PastState& state, const RestoreOptions& options, Terminal& terminal) {
  // A prefix would revert the keys with longer names, so it is advice for one key only if that looks like a folder.
  const bool may_mean_prefix = !options.is_one_key || options.prefix.ends_with('/');
  const std::string similar = may_mean_prefix ? similar_prefix(session, state, options.prefix) : "";
  terminal.err << "warning: no key " << (options.is_one_key ? "is named" : "starts with") << " \""
               << escape_name(options.prefix) << "\", either now or at revision " << state.revision << "; "
               << (similar.empty() ? "if the keys were already deleted by then, choose an earlier moment"
                                   : "did you mean --prefix \"" + escape_name(similar) + "\"?")
               << "\n";
}

Exit run_restore(const Invocation& invocation, RestoreOptions options) {
  options.is_one_key = !invocation.command.flags().changed("prefix");
  if (invocation.arguments.size() != (options.is_one_key ? 1U : 0U) ||
      (options.is_one_key && invocation.arguments[0].empty())) {
    return fail(kExitBadArguments, "restore needs either one key or --prefix PREFIX; --prefix '' takes all keys");
  }
  if (options.is_one_key) options.prefix = invocation.arguments[0];
  const Result<backup::Moment> moment = moment_of(options.backup);
  if (!moment.ok()) return fail(kExitBadArguments, std::string(moment.status().text()));
  if (!moment->revision && !moment->unix_ms) return fail(kExitBadArguments, "restore needs --at or --revision");
  PastSession session(invocation);
  if (Exit exit = session.open(); exit.code != kExitOk) return exit;
  session.catch_signals();
  const KeySpan keys = options.is_one_key ? KeySpan::of_key(options.prefix) : KeySpan::of_prefix(options.prefix);
  const Result<PastState> state = session.state_at(keys, options.backup);
  if (state.status().code() == Code::kInvalidArgument && !session.has_read_backup()) {
    return fail(kExitBadArguments, std::string(state.status().text()));
  }
  if (!state.ok()) return session.failure(state.status());
  // A wrong date must not delete all keys.
  if (moment->unix_ms && state->revision == 1 && state->backup == nullptr) {
    return fail(cli::kExitError, "that time is before the cluster's first write; to delete the keys, use --revision 1");
  }
  const client::RestoreRequest request{
      state->revision, keys, options.leased, {options.dry_run, std::max<uint64_t>(1, options.txn_ops_max)}};
  client::RevertCounts counts;
  Status status;
  {
    RestorePrinter printer(session, invocation.terminal, options.dry_run);
    status = session.run(client::restore(session.cluster(), *state->history, request, printer));
    counts = printer.counts;
  }
  if (!status.ok()) return revert_failure(session, status, options.dry_run ? client::RevertCounts() : counts);
  report_restore(session, request, counts, state->unix_ms, invocation.terminal.out);
  if (counts.total() == 0) warn_of_no_match(session, *state, options, invocation.terminal);
  return check_all_restored(counts);
}

}  // namespace

std::unique_ptr<Command> make_restore_command() {
  auto command = std::make_unique<Command>("restore --at {time} {key | --prefix prefix} [options]",
                                           "Returns keys to their values at a revision or a time");
  RestoreOptions& options = command->run_with(run_restore);
  FlagSet& flags = command->flags();
  flags.add("at", &options.backup.moment.at, kAtUsage);
  flags.add("revision", &options.backup.moment.revision, "as of this revision");
  flags.add("prefix", &options.prefix, "prefix of the keys to restore");
  flags.add("dry-run", &options.dry_run, "change nothing; show what would change");
  flags.add("leased", &options.leased, "include keys with a lease; they are written without it");
  flags.add("max-txn-ops", &options.txn_ops_max, "changes in one transaction");
  flags.add("cluster-id", &options.backup.cluster_id, "which cluster's backup (default: that of the connected cluster)");
  add_backup_flags(flags, options.backup);
  command->details = kRestoreDetails;
  return command;
}

}  // namespace ctl
