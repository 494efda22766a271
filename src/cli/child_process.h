// Runs a program and waits for it without holding up the loop.
#pragma once

#include <asio.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"

namespace cli {

// What execve() needs.
struct Program {
  std::string path;
  std::vector<std::string> words, environment;
};
// Looks `words[0]` up in PATH, and puts `variables` on top of this process's environment. Errors have the texts of Go's
// os/exec. REQUIRES: `words` is not empty.
base::Result<Program> find_program(std::vector<std::string> words,
                                   const std::vector<std::pair<std::string, std::string>>& variables);
// A null-terminated array that points into `texts`.
std::vector<char*> c_strings(std::vector<std::string>& texts);

// How a program ended.
struct ProgramEnd {
  static ProgramEnd from_wait_status(int status);
  static ProgramEnd from_start_error(const std::string& path, int error_number);

  std::string failure;           // empty after exit code 0, else as Go's os/exec says it: "exit status 3", "signal: killed"
  std::optional<int> exit_code;  // nullopt: it did not start; -1: it died of a signal
};

// Runs the program that find_program() gives; its standard input is empty, its output ours. Returns ProgramEnd::failure, or why
// the program was not found.
asio::awaitable<std::string> run_child(asio::io_context& loop, std::vector<std::string> words,
                                       std::vector<std::pair<std::string, std::string>> variables);

}  // namespace cli
