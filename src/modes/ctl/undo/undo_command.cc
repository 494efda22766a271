#include <algorithm>
#include <ostream>

#include "backup/time_text.h"
#include "base/json/writer.h"
#include "base/text/plural.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/print/readable.h"
#include "modes/ctl/undo/revert_printer.h"
#include "modes/ctl/undo/undo_options.h"

namespace ctl {
namespace {

using base::Result;
using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;
using client::SkipReason;

constexpr const char* kUndoDetails =
    R"(Reverts a set of puts and deletes. Revisions, such as 335 or 335-340 352, choose the set, and so do --by, --since and
--until; --prefix and --deleted narrow it. With --by, --since or --until it only shows what it would do, unless you add --apply.
Without a choice it changes nothing, and lists the recent revisions.

A key goes back through its newest changes for as long as they are in the set. It is named if its newest change is not in the
set, if an earlier one of the set is not reverted, or if its lease has ended. An undo of several revisions also names deleted
keys with a lease, such as released locks, and leaves them alone.

The old values come from the history, or from the backup if that is compacted. If the command is interrupted, run it again,
with the times that it prints.)";

class UndoPrinter final : public RevertPrinter {
 public:
  UndoPrinter(const PastSession& session, Terminal& terminal, const UndoOptions& options)
      : RevertPrinter(session, terminal, options.dry_run ? "comparing" : "undoing"), prints_values_(options.values) {}

  void on_planned(std::string_view key, const std::string* now, const std::string* old) override {
    if (prints_values_) return print_change(key, now, old);
    if (session_.is_json()) return print_json(key, "action", now == nullptr ? "create" : old == nullptr ? "delete" : "change");
    out() << (now == nullptr ? "+ " : old == nullptr ? "- " : "~ ") << escape_name(key) << "\n";
  }

  void on_skipped(std::string_view key, SkipReason reason) override {
    if (session_.is_json()) return print_json(key, "skipped", client::kUndoSkipNames.at(static_cast<size_t>(reason)));
    out() << skip_line(key, reason, "its lease has ended");
  }

 private:
  void print_json(std::string_view key, const char* name, const char* value) {
    base::JsonWriter json(base::kTerminalJson);
    out() << json.begin_object().bytes_field("key", key).field(name, value).end_object().take() << "\n";
  }

  const bool prints_values_;
};

std::string undo_summary(const client::RevertCounts& counts, bool is_dry_run) {
  if (counts.total() == 0) return "No key to undo.";
  const auto counted = [](uint64_t count, const char* one, const char* many) {
    return base::pluralize(static_cast<int64_t>(count), one, many);
  };
  std::string text;
  const auto add = [&](const char* done, const char* planned, uint64_t count, const char* one, const char* many) {
    if (count > 0) text += std::string(" ") + (is_dry_run ? planned : done) + counted(count, one, many) + ".";
  };
  if (counts.restored + counts.removed == 0) text = " Nothing to change.";
  add("Restored ", "Would restore ", counts.restored, "key", "keys");
  add("Removed ", "Would remove ", counts.removed, "key that had been created", "keys that had been created");
  add("", "", counts.unchanged, "key is as before already", "keys are as before already");
  add("Skipped ", "Would skip ", counts.skipped(SkipReason::kWrittenSince), "that was written since",
      "that were written since");
  add("Skipped ", "Would skip ", counts.skipped(SkipReason::kLeased), "whose lease has ended; --leased restores it without one",
      "whose leases have ended; --leased restores them without one");
  add("Skipped ", "Would skip ", counts.skipped(SkipReason::kLeaseAlive),
      "deleted key with a lease, which may be a lock; --leased restores it",
      "deleted keys with a lease, which may be locks; --leased restores them");
  add("Skipped earlier changes of ", "Would skip earlier changes of ", counts.skipped(SkipReason::kEarlierChange), "key",
      "keys");
  return text.substr(1);
}

void report_undo(const client::RevertCounts& counts, bool is_json, bool is_dry_run, std::ostream& out) {
  if (!is_json) {
    out << undo_summary(counts, is_dry_run) << "\n";
    return;
  }
  out << base::flat_json({{"restored", counts.restored},
                          {"removed", counts.removed},
                          {"unchanged", counts.unchanged},
                          {"skipped", counts.total() - counts.restored - counts.removed - counts.unchanged}})
      << "\n";
}

// A period like --since 10m moves. Run again later, it could hold only the undo's own writes, and revert those.
std::string fixed_period(const client::ChangeSet& changes) {
  if (!changes.since_ms && !changes.until_ms) return "";
  const std::string since = changes.since_ms ? " --since " + backup::time_text(*changes.since_ms) : "";
  return since + " --until " + backup::time_text(changes.until_ms.value_or(backup::unix_ms(base::RealClock())));
}

Exit undo_changes(PastSession& session, client::UndoRequest request, UndoOptions options, const Invocation& invocation) {
  Terminal& terminal = invocation.terminal;
  const bool is_preview = request.changes.needs_stamps() && !options.apply && !options.dry_run;
  options.dry_run = options.dry_run || is_preview;
  request.drops_ended_leases = options.leased;
  request.spares_deleted_leased =
      !options.leased && (request.changes.empty() || request.changes.first() != request.changes.last());
  request.announces = options.values;
  request.write = {options.dry_run, std::max<uint64_t>(1, options.txn_ops_max)};
  session.catch_signals();
  const std::string period = fixed_period(request.changes);
  const std::string again = period.empty() ? "the same command" : "the command with" + period;
  Status status;
  if (invocation.arguments.empty()) status = find_revisions(session, options.backup, request.changes, terminal.err);
  const Result<client::History*> history =
      status.ok() ? history_from(session, request.keys.front(), options.backup, request.changes) : status;
  if (!history.ok()) return revert_failure(session, history.status());
  client::RevertCounts counts;
  {
    UndoPrinter printer(session, terminal, options);
    status = session.run(client::undo(session.cluster(), **history, std::move(request), printer));
    counts = printer.counts;
  }
  if (!status.ok()) return revert_failure(session, status, options.dry_run ? client::RevertCounts() : counts, again);
  report_undo(counts, session.is_json(), options.dry_run, terminal.out);
  if (counts.unstamped > 0) {
    terminal.err << "note: " << base::pluralize(static_cast<int64_t>(counts.unstamped), "change was", "changes were")
                 << " left out because the time or author is unknown or hidden; choose such changes by their revisions\n";
  }
  if (is_preview && counts.restored + counts.removed > 0) {
    terminal.err << "Nothing was changed. To do this, add --apply" << period << "\n";
  }
  return check_nothing_refused(counts);
}

Exit check_undo_arguments(const FlagSet& flags, const UndoOptions& options, bool is_list) {
  if (options.limit <= 0 || options.before < 0) return fail(kExitBadArguments, "--limit and --before must be positive");
  if (!is_list && (flags.changed("limit") || flags.changed("before"))) {
    return fail(kExitBadArguments, "--limit and --before are for the list, which undo prints without a revision");
  }
  if (options.apply && is_list) return fail(kExitBadArguments, "--apply needs revisions, --by, --since or --until");
  if (options.apply && options.dry_run) return fail(kExitBadArguments, "--apply and --dry-run exclude each other");
  // As in `undo 335 --prefix --dry-run`, where the user expects no change.
  for (const auto& [name, value] : {std::pair{"--prefix", &options.prefix}, {"--by", &options.by}}) {
    if (value->starts_with("--") && flags.all().contains(std::string_view(*value).substr(2))) {
      return fail(kExitBadArguments, std::string(name) + " needs a value");
    }
  }
  const Result<backup::Moment> moment = moment_of(options.backup);
  return moment.ok() ? Exit() : fail(kExitBadArguments, std::string(moment.status().text()));
}

Exit run_undo(const Invocation& invocation, const UndoOptions& options) {
  client::UndoRequest request;
  Exit exit = read_changes(invocation, options, request.changes);
  const bool is_list = invocation.arguments.empty() && !request.changes.needs_stamps();
  if (exit.code == kExitOk) exit = check_undo_arguments(invocation.command.flags(), options, is_list);
  PastSession session(invocation);
  if (exit.code == kExitOk) exit = session.open();
  if (exit.code != kExitOk) return exit;
  Result<std::vector<client::KeySpan>> keys = session.readable_parts(client::KeySpan::of_prefix(options.prefix));
  if (!keys.ok()) return failed(keys.status());
  if (is_list) return list_revisions(session, std::move(*keys), options, invocation.terminal);
  request.keys = std::move(*keys);
  return undo_changes(session, std::move(request), options, invocation);
}

}  // namespace

std::unique_ptr<Command> make_undo_command() {
  auto command =
      std::make_unique<Command>("undo [options] [revision[-revision]]...", "Reverts chosen changes, or lists recent ones");
  UndoOptions& options = command->run_with(run_undo);
  FlagSet& flags = command->flags();
  flags.add("prefix", &options.prefix, "only keys with this prefix");
  flags.add("deleted", &options.deleted, "only deletes");
  flags.add("by", &options.by, "only changes by this author, as `history` shows it");
  flags.add("since", &options.since, "only changes from this time on, like 14:05, 10m (ago) or 2026-12-18T03:00:00Z");
  flags.add("until", &options.until, "only changes up to this time");
  flags.add("apply", &options.apply, "carry out an undo with --by, --since or --until");
  flags.add("dry-run", &options.dry_run, "change nothing; name the keys that would change");
  flags.add("values", &options.values, "print each change with its values");
  flags.add("leased", &options.leased, "include all keys with a lease; if that has ended, they are written without it");
  flags.add("max-txn-ops", &options.txn_ops_max, "changes in one transaction");
  flags.add("limit", &options.limit, "revisions in the list");
  flags.add("before", &options.before, "list only revisions below this one");
  add_backup_flags(flags, options.backup);
  command->details = kUndoDetails;
  return command;
}

}  // namespace ctl
