// What `undo` and `restore` print alike: the progress line, changes, skipped keys and errors.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "cli/progress_line.h"
#include "client/undo/undo.h"
#include "modes/ctl/past/past_session.h"

namespace ctl {

// The exit after an error, with what has been changed and how to go on. `again` names the command that finishes the job.
Exit revert_failure(const PastSession& session, const base::Status& status, const client::RevertCounts& counts = {},
                    const std::string& again = "the same command");

// Prints the planned changes, and shows the progress.
class RevertPrinter : public client::RevertObserver {
 public:
  RevertPrinter(const PastSession& session, Terminal& terminal, const char* activity);

  base::Status on_progress() override;
  // A change is applied only after all that was printed has been written.
  base::Status before_transaction() override;

 protected:
  // The key, with the difference of its values.
  void print_change(std::string_view key, const std::string* now, const std::string* old);
  // These erase the progress line, of which a shorter line would leave the end.
  std::ostream& out();
  std::ostream& err();

  const PastSession& session_;

 private:
  Terminal& terminal_;
  const char* const activity_;
  const bool colours_, is_out_terminal_;
  std::optional<cli::ProgressLine> line_;
};

// "skipped KEY: REASON", as a line. `leased` words that reason.
std::string skip_line(std::string_view key, client::SkipReason reason, std::string_view leased);
// An error if keys were skipped that the user has to write back in another way.
Exit check_nothing_refused(const client::RevertCounts& counts);
// Also an error if a client has written keys meanwhile: unlike an undo, a restore promises the state of all keys.
Exit check_all_restored(const client::RevertCounts& counts);

}  // namespace ctl
