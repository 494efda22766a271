// From the arguments of `undo` to a set of changes, and to the history that has them.
#include <absl/strings/str_split.h>

#include <algorithm>
#include <format>
#include <ostream>

#include "backup/time_text.h"
#include "modes/ctl/print/readable.h"
#include "modes/ctl/undo/undo_options.h"
#include "wire/stamp.h"

namespace ctl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using cli::fail;
using cli::kExitBadArguments;

constexpr int64_t kLastMsOfSecond = 999;

// "335" or "335-340".
std::optional<client::ChangeSet::Range> parse_revisions(std::string_view text) {
  const size_t dash = text.find('-');
  const Result<int64_t> first = cli::parse_int(text.substr(0, dash), 10);
  const Result<int64_t> last = dash == std::string_view::npos ? first : cli::parse_int(text.substr(dash + 1), 10);
  if (!first.ok() || !last.ok() || *first <= 0 || *last < *first) return std::nullopt;
  return client::ChangeSet::Range{*first, *last};
}

Status needs_backup(int64_t compacted, const Status& error) {
  return Status(error.code(),
                std::format("nothing was changed: revisions up to {} are compacted, and {}", compacted, error.text()));
}

// A revision in the backup before all writes since `unix_ms`.
Result<int64_t> revision_in_backup_before(PastSession& session, const BackupFlags& flags, int64_t compacted, int64_t unix_ms) {
  Result<backup::Moment> moment = moment_of(flags);
  if (!moment.ok()) return moment.status();
  moment->revision = compacted;
  const Result<backup::Span> span = session.backup_span(flags, *moment);
  if (!span.ok()) return span.status();
  const int64_t earliest_ms = unix_ms - wire::kClockToleranceMs;
  if (earliest_ms <= span->start_ms && (unix_ms >= span->start_ms || span->first_revision == 1)) return span->first_revision;
  const Result<BackupHistory*> replayed = session.replay_backup(flags, {.unix_ms = earliest_ms, .timeline = span->id});
  if (!replayed.ok()) return replayed.status();
  const int64_t revision = (*replayed)->reached().revision;
  session.drop_backup(**replayed);
  return revision;
}

}  // namespace

Exit read_changes(const Invocation& invocation, const UndoOptions& options, client::ChangeSet& changes) {
  std::vector<client::ChangeSet::Range> ranges;
  for (const std::string& argument : invocation.arguments) {
    for (const std::string& text : std::vector<std::string>(absl::StrSplit(argument, ','))) {
      const std::optional<client::ChangeSet::Range> range = parse_revisions(text);
      if (!range) {
        return fail(kExitBadArguments,
                    "\"" + escape_name(text) + "\" is neither a revision nor an ascending range like 335-340");
      }
      ranges.push_back(*range);
    }
  }
  changes.set_revisions(std::move(ranges));
  changes.only_deletes = options.deleted;
  const FlagSet& flags = invocation.command.flags();
  if (flags.changed("by") && options.by.empty()) return fail(kExitBadArguments, "--by needs a user, a name or an address");
  if (flags.changed("by")) changes.author = options.by;
  const int64_t now_ms = backup::unix_ms(base::RealClock());
  for (const auto& [name, text, time] :
       {std::tuple{"since", &options.since, &changes.since_ms}, {"until", &options.until, &changes.until_ms}}) {
    if (!flags.changed(name)) continue;
    const Result<int64_t> parsed = backup::parse_time_flag(name, *text, now_ms);
    if (!parsed.ok()) return fail(kExitBadArguments, escape_line(parsed.status().text()));
    *time = *parsed;
  }
  // The list shows whole seconds, and a change that it shows at that second is meant too.
  if (changes.until_ms && options.until.contains(':') && !options.until.contains('.')) *changes.until_ms += kLastMsOfSecond;
  if (changes.since_ms > changes.until_ms.value_or(INT64_MAX)) return fail(kExitBadArguments, "--since is after --until");
  if (changes.since_ms > now_ms + wire::kClockToleranceMs) {
    return fail(kExitBadArguments, "--since is in the future; a time without a date is of today");
  }
  return Exit();
}

// The times of neighbouring revisions may be out of order by the tolerance, so the range is that much wider. Each change is
// chosen by its own time.
Status find_revisions(PastSession& session, const BackupFlags& flags, client::ChangeSet& changes, std::ostream& err) {
  const int64_t now_ms = backup::unix_ms(base::RealClock());
  const bool has_time = changes.since_ms || changes.until_ms;
  const auto end = session.find_time(changes.until_ms.value_or(now_ms) + wire::kClockToleranceMs);
  if (!end.ok()) return end.status();
  if (has_time && end->has_conflict()) return clock_conflict(end->conflict());
  const int64_t last = has_time && end->after() != 0 ? end->after() - 1 : end->current();
  Result<int64_t> before = end->oldest();
  if (changes.since_ms) {
    const Result<stamppb::FindTimeResponse> begin = session.find_time(*changes.since_ms - 1);
    const auto earliest = begin.ok() ? session.find_time(*changes.since_ms - wire::kClockToleranceMs) : begin;
    if (!earliest.ok()) return earliest.status();
    if (earliest->has_conflict()) return clock_conflict(earliest->conflict());
    if (begin->has_conflict()) return clock_conflict(begin->conflict());
    before = std::max(earliest->before(), earliest->oldest());
    if (begin->before() == 0 && begin->oldest() > 1) {
      before = revision_in_backup_before(session, flags, begin->oldest(), *changes.since_ms);
      if (!before.ok()) {
        const Status error = needs_backup(begin->oldest(), before.status());
        if (last <= begin->oldest()) return error;
        return Status(error.code(), std::format("{}. To choose only among the later changes, add the revisions {}-{}",
                                                error.text(), begin->oldest() + 1, last));
      }
    }
  } else if (end->oldest() > 1) {
    err << "note: revisions up to " << end->oldest() << " are compacted; --since reads the backup too\n";
  }
  changes.set_revisions({{*before + 1, last}});
  return {};
}

Result<client::History*> history_from(PastSession& session, const client::KeySpan& readable, const BackupFlags& flags,
                                      const client::ChangeSet& changes) {
  const Result<client::History::Bounds> bounds = session.bounds(readable);
  Result<backup::Moment> moment = bounds.ok() ? moment_of(flags) : bounds.status();
  if (!moment.ok()) return moment.status();
  if (!changes.empty() && changes.last() > bounds->current) {
    return Status(Code::kOutOfRange,
                  std::format("there is no revision {} yet: the cluster is at revision {}", changes.last(), bounds->current));
  }
  if (changes.empty() || changes.first() > bounds->oldest) return &session.live();
  moment->revision = bounds->oldest;
  moment->history_from = changes.first() - 1;
  const Result<BackupHistory*> replayed = session.replay_backup(flags, *moment);
  if (!replayed.ok()) return needs_backup(bounds->oldest, replayed.status());
  return *replayed;
}

}  // namespace ctl
