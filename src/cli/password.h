// Passwords typed by people.
#pragma once

#include <iosfwd>
#include <optional>
#include <string>

#include "cli/command.h"

namespace cli {

// Shows the question and reads one line from standard input, without echo if that is a terminal. Empty at the end of input.
std::string ask_password(Terminal& terminal, const std::string& question = "Password: ");

// Asks twice for what `user` is to log in with from now on. Exit code 128 if nothing or two different ones were typed.
Exit ask_new_password(Terminal& terminal, const std::string& user, std::string& password);

// A password that a script writes to standard input: one line, without surrounding white space. nullopt if there is no line.
std::optional<std::string> read_password_line(std::istream& in);

}  // namespace cli
