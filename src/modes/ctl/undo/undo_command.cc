
#include <algorithm>
#include <format>
#include <ostream>

#include "backup/time_text.h"
#include "base/json/writer.h"
#include "base/text/plural.h"
#include "client/undo/recent_revisions.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/print/readable.h"
#include "modes/ctl/status_summary.h"
#include "modes/ctl/undo/revert_session.h"

namespace ctl {
namespace {

using base::Result;
using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;
using client::SkipReason;

constexpr const char* kUndoDetails =
    R"(Reverts the puts and deletes of one revision, or of a range such as 335-340. Without a revision it changes nothing, and
lists the recent ones.

A key that was written since is skipped, and so is one whose lease has ended. The old values come from the history, or from
the backup if that is compacted. If the command is interrupted, run it again.)";

struct UndoOptions {
  std::string prefix;
  bool dry_run = false, deleted = false, leased = false, values = false;
  uint64_t txn_ops_max = 128;
  int64_t limit = 20, before = 0;
  BackupFlags backup;
};

// --- the list ---

std::string change_summary(const client::RevisionSummary& summary) {
  std::string text;
  for (const auto& [verb, count] :
       {std::pair{"deleted ", summary.deleted}, {"changed ", summary.changed}, {"created ", summary.created}}) {
    if (count > 0) text += (text.empty() ? "" : ", ") + (verb + base::pluralize(count, "key"));
  }
  return text;
}

void print_revision_table(const std::vector<client::RevisionSummary>& revisions, std::ostream& out) {
  std::vector<cli::Row> rows = {{"REVISION", "CHANGE", "KEYS"}};
  for (const client::RevisionSummary& summary : revisions) {
    rows.push_back({std::to_string(summary.revision), change_summary(summary),
                    escape_name(summary.common_prefix) + (summary.keys() > 1 ? "..." : "")});
  }
  print_columns(rows, out);
}

void print_revision_json(const client::RevisionSummary& summary, std::ostream& out) {
  base::JsonWriter json(base::kTerminalJson);
  json.begin_object().field("revision", summary.revision).field("deleted", summary.deleted);
  json.field("changed", summary.changed).field("created", summary.created).bytes_field("prefix", summary.common_prefix);
  out << json.end_object().take() << "\n";
}

Exit list_revisions(RevertSession& session, std::vector<client::KeySpan> keys, const UndoOptions& options, Terminal& terminal) {
  const client::RevisionQuery query{std::move(keys), options.deleted, options.before, static_cast<size_t>(options.limit)};
  const Result<client::RecentRevisions> recent = session.run(client::recent_revisions(session, query));
  if (!recent.ok()) return failed(recent.status());
  if (session.is_json()) {
    for (const client::RevisionSummary& summary : recent->revisions) print_revision_json(summary, terminal.out);
  } else if (recent->revisions.empty()) {
    terminal.out << "No such change was found.\n";
  } else {
    print_revision_table(recent->revisions, terminal.out);
  }
  if (recent->continue_before > 0) {
    terminal.err << "For older revisions, use --before " << recent->continue_before << "\n";
  } else if (recent->compacted > 0) {
    terminal.err << "Revisions up to " << recent->compacted << " are compacted, and can be undone only from a backup.\n";
  }
  return Exit();
}

// --- the undo ---

class UndoPrinter final : public RevertPrinter {
 public:
  UndoPrinter(const RevertSession& session, Terminal& terminal, const UndoOptions& options)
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

// Besides the revisions themselves, an undo needs all later ones, to see which keys were written since.
Status choose_history(RevertSession& session, const client::UndoRequest& request, const BackupFlags& flags,
                      backup::Moment moment) {
  const Result<client::LiveHistory::Bounds> bounds = session.bounds(request.keys.front());
  if (!bounds.ok()) return bounds.status();
  if (request.last > bounds->current) {
    return Status(base::Code::kOutOfRange,
                  std::format("there is no revision {} yet: the cluster is at revision {}", request.last, bounds->current));
  }
  if (request.first > bounds->oldest || request.first > request.last) return {};
  moment.revision = bounds->oldest;
  moment.history_from = request.first - 1;
  const Status opened = session.use_backup(flags, moment);
  if (opened.ok()) return opened;
  return Status(opened.code(), std::format("nothing was changed: revisions up to {} are compacted, and {}", bounds->oldest,
                                           std::string_view(opened.text())));
}

Exit undo_revisions(RevertSession& session, client::UndoRequest request, const UndoOptions& options,
                    const backup::Moment& moment, Terminal& terminal) {
  request.only_deleted = options.deleted;
  request.drops_ended_leases = options.leased;
  request.announces = options.values;
  request.write = {options.dry_run, std::max<uint64_t>(1, options.txn_ops_max)};
  session.catch_signals();
  if (Status chosen = choose_history(session, request, options.backup, moment); !chosen.ok()) return session.failure(chosen);
  client::RevertCounts counts;
  Status status;
  {
    UndoPrinter printer(session, terminal, options);
    status = session.run(client::undo(session, session.history(), std::move(request), printer));
    counts = printer.counts;
  }
  if (!status.ok()) return session.failure(status, options.dry_run ? client::RevertCounts() : counts);
  report_undo(counts, session.is_json(), options.dry_run, terminal.out);
  return check_nothing_refused(counts);
}

// "335" or "335-340".
Exit read_revisions(std::string_view text, client::UndoRequest& request) {
  const size_t dash = text.find('-');
  const Result<int64_t> first = cli::parse_int(text.substr(0, dash), 10);
  const Result<int64_t> last = dash == std::string_view::npos ? first : cli::parse_int(text.substr(dash + 1), 10);
  if (!first.ok() || !last.ok() || *first <= 0 || *last < *first) {
    return fail(kExitBadArguments, "\"" + escape_name(text) + "\" is neither a revision nor an ascending range like 335-340");
  }
  request.first = std::max<int64_t>(*first, 2);  // Revision 1 is the empty store.
  request.last = *last;
  return Exit();
}

Exit check_undo_arguments(const Invocation& invocation, const UndoOptions& options) {
  if (invocation.arguments.size() > 1) return fail(kExitBadArguments, "undo takes one revision, or one range like 335-340");
  if (options.limit <= 0 || options.before < 0) return fail(kExitBadArguments, "--limit and --before must be positive");
  const FlagSet& flags = invocation.command.flags();
  if (!invocation.arguments.empty() && (flags.changed("limit") || flags.changed("before"))) {
    return fail(kExitBadArguments, "--limit and --before are for the list, which undo prints without a revision");
  }
  // As in `undo 335 --prefix --dry-run`, where the user expects no change.
  if (options.prefix.starts_with("--") && flags.all().contains(std::string_view(options.prefix).substr(2))) {
    return fail(kExitBadArguments, "--prefix needs a value");
  }
  return Exit();
}

Exit run_undo(const Invocation& invocation, const UndoOptions& options) {
  client::UndoRequest request;
  Exit exit = check_undo_arguments(invocation, options);
  const bool is_list = invocation.arguments.empty();
  if (exit.code == kExitOk && !is_list) exit = read_revisions(invocation.arguments[0], request);
  if (exit.code != kExitOk) return exit;
  const Result<backup::Moment> moment = backup::Moment::parse(options.backup.moment, backup::unix_ms(base::RealClock()));
  if (!moment.ok()) return fail(kExitBadArguments, std::string(moment.status().text()));
  RevertSession session(invocation);
  exit = session.open();
  if (exit.code != kExitOk) return exit;
  Result<std::vector<client::KeySpan>> keys = session.readable_parts(client::KeySpan::of_prefix(options.prefix));
  if (!keys.ok()) return failed(keys.status());
  if (is_list) return list_revisions(session, std::move(*keys), options, invocation.terminal);
  request.keys = std::move(*keys);
  return undo_revisions(session, std::move(request), options, *moment, invocation.terminal);
}

}  // namespace

std::unique_ptr<Command> make_undo_command() {
  auto command =
      std::make_unique<Command>("undo [options] [revision[-revision]]", "Reverts what a revision did, or lists recent ones");
  UndoOptions& options = command->run_with(run_undo);
  FlagSet& flags = command->flags();
  flags.add("prefix", &options.prefix, "only keys with this prefix");
  flags.add("deleted", &options.deleted, "only keys that were deleted");
  flags.add("dry-run", &options.dry_run, "change nothing; name the keys that would change");
  flags.add("values", &options.values, "print each change with its values");
  flags.add("leased", &options.leased, "include keys whose lease has ended; they are written without it");
  flags.add("max-txn-ops", &options.txn_ops_max, "changes in one transaction");
  flags.add("limit", &options.limit, "revisions in the list");
  flags.add("before", &options.before, "list only revisions below this one");
  add_backup_flags(flags, options.backup);
  command->details = kUndoDetails;
  return command;
}

}  // namespace ctl
