#include "cli/password.h"

#include <signal.h>
#include <termios.h>
#include <unistd.h>

#include <array>
#include <istream>
#include <ostream>

#include "base/text/trimmed.h"
#include "cli/line_reader.h"

namespace cli {
namespace {

termios before_asking;  // for the signal handler

// Whoever interrupts the question wants to see again what he types.
void show_echo_and_die(int signal_number) {
  ::tcsetattr(STDIN_FILENO, TCSANOW, &before_asking);
  ::signal(signal_number, SIG_DFL);
  ::raise(signal_number);
}

class EchoOff {
 public:
  EchoOff() {
    known_ = ::tcgetattr(STDIN_FILENO, &before_asking) == 0;
    if (!known_) return;
    struct sigaction action{};
    action.sa_handler = show_echo_and_die;
    for (size_t i = 0; i < kSignals.size(); ++i) ::sigaction(kSignals[i], &action, &former_[i]);
    termios silent = before_asking;
    silent.c_lflag &= ~static_cast<tcflag_t>(ECHO);
    ::tcsetattr(STDIN_FILENO, TCSADRAIN, &silent);  // What was typed ahead stays.
  }
  ~EchoOff() {
    if (!known_) return;
    ::tcsetattr(STDIN_FILENO, TCSADRAIN, &before_asking);
    for (size_t i = 0; i < kSignals.size(); ++i) ::sigaction(kSignals[i], &former_[i], nullptr);
  }
  EchoOff(const EchoOff&) = delete;
  EchoOff& operator=(const EchoOff&) = delete;

 private:
  static constexpr std::array kSignals = {SIGHUP, SIGINT, SIGQUIT, SIGTERM};
  std::array<struct sigaction, kSignals.size()> former_{};
  bool known_ = false;
};

}  // namespace

std::string ask_password(Terminal& terminal, const std::string& question) {
  terminal.out << question << std::flush;
  std::string line;
  {
    const EchoOff echo_off;
    (void)get_line(terminal.in, line);
  }
  terminal.out << "\n" << std::flush;
  return std::string(base::trimmed(line));
}

Exit ask_new_password(Terminal& terminal, const std::string& user, std::string& password) {
  password = ask_password(terminal, "Password of " + user + ": ");
  if (password.empty()) return fail(kExitBadArguments, "empty password");
  const bool same = ask_password(terminal, "Type password of " + user + " again for confirmation: ") == password;
  return same ? Exit() : fail(kExitBadArguments, "given passwords are different");
}

std::optional<std::string> read_password_line(std::istream& in) {
  std::string line;
  if (!get_line(in, line)) return std::nullopt;
  return std::string(base::trimmed(line));
}

}  // namespace cli
