// `undo` without a choice of changes lists the recent revisions.
#include <algorithm>
#include <iterator>
#include <ostream>

#include "base/json/writer.h"
#include "base/text/plural.h"
#include "client/stamp_text.h"
#include "client/undo/recent_revisions.h"
#include "modes/ctl/print/readable.h"
#include "modes/ctl/print/stamps.h"
#include "modes/ctl/status_summary.h"
#include "modes/ctl/undo/undo_options.h"

namespace ctl {
namespace {

using base::Result;
using base::Status;

std::string change_summary(const client::RevisionSummary& summary) {
  std::string text;
  for (const auto& [verb, count] :
       {std::pair{"deleted ", summary.deleted}, {"changed ", summary.changed}, {"created ", summary.created}}) {
    if (count > 0) text += (text.empty() ? "" : ", ") + (verb + base::pluralize(count, "key"));
  }
  return text;
}

void print_revision_table(const std::vector<client::RevisionSummary>& revisions, std::ostream& out) {
  std::vector<cli::Row> rows = {{"REVISION", "TIME", "AUTHOR", "CHANGE", "KEYS"}};
  for (const client::RevisionSummary& summary : revisions) {
    rows.push_back({std::to_string(summary.revision), readable_time(summary.stamp), readable_author(summary.stamp),
                    change_summary(summary), escape_name(summary.common_prefix) + (summary.keys() > 1 ? "..." : "")});
  }
  print_columns(rows, out);
}

void print_revision_json(const client::RevisionSummary& summary, std::ostream& out) {
  base::JsonWriter json(base::kTerminalJson);
  json.begin_object().field("revision", summary.revision).field("deleted", summary.deleted);
  json.field("changed", summary.changed).field("created", summary.created).bytes_field("prefix", summary.common_prefix);
  client::write_stamp(summary.stamp, json);
  out << json.end_object().take() << "\n";
}

// Continues `recent`, which has reached the compaction, with one search of the backup.
Status continue_in_backup(PastSession& session, client::RevisionQuery query, const BackupFlags& flags,
                          client::RecentRevisions& recent) {
  Result<backup::Moment> moment = moment_of(flags);
  if (!moment.ok()) return moment.status();
  query.before = std::min(query.before > 0 ? query.before : INT64_MAX, recent.compacted + 1);
  query.limit -= recent.revisions.size();
  const int64_t last = query.before - 1;
  moment->revision = last;
  const Result<backup::Span> span = session.backup_span(flags, *moment);
  if (!span.ok()) return span.status();
  moment->history_from = std::min(last, std::max(span->first_revision, last - client::kRevisionsSearchedMax));
  const Result<BackupHistory*> history = session.replay_backup(flags, *moment);
  Result<client::RecentRevisions> older =
      history.ok() ? session.run(client::recent_revisions(**history, std::move(query))) : history.status();
  if (!older.ok()) return older.status();
  std::ranges::move(older->revisions, std::back_inserter(recent.revisions));
  const bool has_more = older->compacted > span->first_revision;
  recent.continue_before = older->continue_before == 0 && has_more ? older->compacted + 1 : older->continue_before;
  recent.compacted = older->compacted;
  return {};
}

}  // namespace

Exit list_revisions(PastSession& session, std::vector<client::KeySpan> keys, const UndoOptions& options, Terminal& terminal) {
  const client::RevisionQuery query{.keys = std::move(keys),
                                    .only_deletes = options.deleted,
                                    .before = options.before,
                                    .limit = static_cast<size_t>(options.limit),
                                    .with_stamps = true};
  Result<client::RecentRevisions> recent = session.run(client::recent_revisions(session.live(), query));
  if (!recent.ok()) return failed(recent.status());
  // A replay takes a while, so a plain list that has something to show does without it.
  const bool is_cut = recent->continue_before == 0 && recent->compacted > 0 && recent->revisions.size() < query.limit;
  const bool is_search =
      options.deleted || !options.prefix.empty() || !options.backup.from.empty() || recent->revisions.empty();
  const bool reads_backup = is_cut && is_search && session.knows_backup(options.backup) && options.before != 1;
  const Status continued = reads_backup ? continue_in_backup(session, query, options.backup, *recent) : Status();
  if (!continued.ok() && (!options.backup.from.empty() || session.is_interrupted())) return session.failure(continued);
  if (session.is_json()) {
    for (const client::RevisionSummary& summary : recent->revisions) print_revision_json(summary, terminal.out);
  } else if (recent->revisions.empty()) {
    terminal.out << "No such change was found.\n";
  } else {
    print_revision_table(recent->revisions, terminal.out);
  }
  if (!continued.ok()) terminal.err << "warning: cannot search the backup: " << escape_line(continued.text()) << "\n";
  if (recent->continue_before > 0) {
    terminal.err << "For older revisions, use --before " << recent->continue_before << "\n";
  } else if (recent->compacted > 0 && reads_backup && continued.ok()) {
    terminal.err << "The backup begins at revision " << recent->compacted << ".\n";
  } else if (recent->compacted > 0) {
    terminal.err << "Revisions up to " << recent->compacted << " are compacted, and can be undone only from a backup.\n";
    if (!reads_backup && session.knows_backup(options.backup)) {
      terminal.err << "To list them, use --before " << recent->compacted + 1 << "\n";
    }
  }
  return Exit();
}

}  // namespace ctl
