// Handling of signals that the program does not use.
#pragma once

namespace base {

// Signals that a Go program survives when another process sends them do not terminate this one either: SIGUSR1, SIGUSR2,
// SIGPIPE, SIGALRM, SIGPOLL, SIGPWR and similar. Writing to a closed pipe still does. Signals that are already ignored stay
// ignored; child processes get the defaults. Call from main() before any thread starts.
void survive_stray_signals();

}  // namespace base
