#include "modes/ctl/undo/revert_printer.h"

#include <unistd.h>

#include <ostream>

#include "base/text/plural.h"
#include "modes/ctl/print/changes.h"
#include "modes/ctl/print/readable.h"
#include "wire/etcd_errors.h"

namespace ctl {

using base::Code;
using base::Status;
using client::SkipReason;

Exit revert_failure(const PastSession& session, const Status& status, const client::RevertCounts& counts,
                    const std::string& again) {
  namespace errors = wire::etcd_errors;
  std::string text = session.is_interrupted() ? "interrupted" : std::string(status.text());
  const auto changed = static_cast<int64_t>(counts.restored + counts.removed);
  if (changed > 0) text += "; " + base::pluralize(changed, "key is", "keys are") + " back already";
  if (errors::kPrefixQuotaExceeded.matches(status) || errors::kNoSpace.matches(status)) {
    text += "; raise the quota and run " + again + " again";
    if (!session.has_read_backup()) text += ". Do not compact, which would erase the old values";
  } else if (errors::kCompacted.matches(status)) {
    text += "; the history was compacted meanwhile, so " + again + " now needs the backup";
  } else if (changed > 0) {
    text += "; " + again + " finishes the job";
  }
  return cli::fail(session.is_interrupted() ? cli::kExitInterrupted : cli::kExitError, Status(status.code(), std::move(text)));
}

RevertPrinter::RevertPrinter(const PastSession& session, Terminal& terminal, const char* activity)
    : session_(session),
      terminal_(terminal),
      activity_(activity),
      colours_(wants_colours(terminal)),
      is_out_terminal_(::isatty(STDOUT_FILENO) != 0),
      line_(std::in_place, terminal.err, activity) {}

std::ostream& RevertPrinter::out() {
  if (is_out_terminal_) line_.reset();
  return terminal_.out;
}

std::ostream& RevertPrinter::err() {
  line_.reset();
  return terminal_.err;
}

Status RevertPrinter::on_progress() {
  if (!line_) line_.emplace(terminal_.err, activity_);
  line_->count(counts.total(), "keys");
  return session_.is_interrupted() ? Status(Code::kCancelled, "interrupted") : Status();
}

Status RevertPrinter::before_transaction() {
  return terminal_.out.flush() ? on_progress() : Status(Code::kUnknown, "cannot write to standard output");
}

void RevertPrinter::print_change(std::string_view key, const std::string* now, const std::string* old) {
  out() << (session_.is_json() ? change_json(key, now, old) : change_text(escape_name(key), now, old, colours_));
}

std::string skip_line(std::string_view key, SkipReason reason, std::string_view leased) {
  if (reason == SkipReason::kEarlierChange) {
    return "skipped an earlier change of " + escape_name(key) + ": a write that was not chosen followed it\n";
  }
  const std::string_view why = reason == SkipReason::kWrittenSince ? "it was written since"
                               : reason == SkipReason::kLeased     ? leased
                               : reason == SkipReason::kLeaseAlive ? "it was deleted, and had a lease that still lives"
                               : reason == SkipReason::kDenied     ? "permission denied"
                                                                   : "with a comparison, it exceeds the size of a request";
  return "skipped " + escape_name(key) + ": " + std::string(why) + "\n";
}

Exit check_nothing_refused(const client::RevertCounts& counts) {
  const auto refused = static_cast<int64_t>(counts.skipped(SkipReason::kDenied) + counts.skipped(SkipReason::kTooLarge));
  return refused == 0 ? Exit() : cli::fail(cli::kExitError, "the cluster refused to write " + base::pluralize(refused, "key"));
}

Exit check_all_restored(const client::RevertCounts& counts) {
  const auto busy = static_cast<int64_t>(counts.skipped(SkipReason::kWrittenSince));
  if (busy == 0) return check_nothing_refused(counts);
  return cli::fail(cli::kExitError, "a client has changed " + base::pluralize(busy, "key") +
                                        " meanwhile; run the command again to overwrite that too");
}

}  // namespace ctl
