#include "cli/child_process.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <string_view>

#include "base/os/signals.h"
#include "base/text/quote.h"
#include "base/verify.h"
#include "net/sys.h"

namespace cli {
namespace {

bool is_program(const std::string& path) {
  std::error_code error;
  return std::filesystem::is_regular_file(path, error) && ::access(path.c_str(), X_OK) == 0;
}

// Empty if PATH has no such program.
std::string look_up(const std::string& name) {
  if (name.find('/') != std::string::npos) return name;
  const char* path = std::getenv("PATH");
  std::string_view folders = path == nullptr ? "" : path;
  while (!folders.empty()) {
    const size_t colon = folders.find(':');
    const std::string_view folder = folders.substr(0, colon);
    if (const std::string file = std::string(folder.empty() ? "." : folder) + "/" + name; is_program(file)) return file;
    folders = colon == std::string_view::npos ? std::string_view() : folders.substr(colon + 1);
  }
  return {};
}

std::vector<std::string> with_variables(const std::vector<std::pair<std::string, std::string>>& variables) {
  std::vector<std::string> all;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    const std::string_view name = text.substr(0, text.find('='));
    const bool replaced = std::any_of(variables.begin(), variables.end(), [&](const auto& pair) { return pair.first == name; });
    if (!replaced) all.emplace_back(text);
  }
  for (const auto& [name, value] : variables) all.push_back(name + "=" + value);
  return all;
}

std::string signal_text(int number) {
  std::string text = ::strsignal(number);
  if (!text.empty()) text[0] = static_cast<char>(std::tolower(static_cast<unsigned char>(text[0])));
  return "signal: " + text;
}

}  // namespace

base::Result<Program> find_program(std::vector<std::string> words,
                                   const std::vector<std::pair<std::string, std::string>>& variables) {
  VERIFY(!words.empty());
  std::string path = look_up(words[0]);
  if (path.empty()) {
    return base::Status(base::Code::kNotFound,
                        "exec: " + base::flags::quote(words[0]) + ": executable file not found in $PATH");
  }
  return Program{std::move(path), std::move(words), with_variables(variables)};
}

std::vector<char*> c_strings(std::vector<std::string>& texts) {
  std::vector<char*> out;
  for (std::string& text : texts) out.push_back(text.data());
  out.push_back(nullptr);
  return out;
}

ProgramEnd ProgramEnd::from_wait_status(int status) {
  if (WIFSIGNALED(status)) return {signal_text(WTERMSIG(status)), -1};
  const int code = WEXITSTATUS(status);
  return {code == 0 ? std::string() : "exit status " + std::to_string(code), code};
}

ProgramEnd ProgramEnd::from_start_error(const std::string& path, int error_number) {
  return {"fork/exec " + path + ": " + net::errno_text(error_number), std::nullopt};
}

asio::awaitable<std::string> run_child(asio::io_context& loop, std::vector<std::string> words,
                                       std::vector<std::pair<std::string, std::string>> variables) {
  base::Result<Program> program = find_program(std::move(words), variables);
  if (!program.ok()) co_return std::string(program.status().text());
  asio::signal_set children(loop, SIGCHLD);  // before there is a child, so that no signal is missed
  posix_spawn_file_actions_t actions;
  ::posix_spawn_file_actions_init(&actions);
  ::posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  posix_spawnattr_t attributes;
  ::posix_spawnattr_init(&attributes);
  base::unblock_signals_in_child(attributes);
  pid_t pid = 0;
  const int failed = ::posix_spawn(&pid, program->path.c_str(), &actions, &attributes, c_strings(program->words).data(),
                                   c_strings(program->environment).data());
  ::posix_spawnattr_destroy(&attributes);
  ::posix_spawn_file_actions_destroy(&actions);
  if (failed != 0) co_return ProgramEnd::from_start_error(program->path, failed).failure;
  int status = 0;
  while (::waitpid(pid, &status, WNOHANG) == 0) co_await children.async_wait(asio::use_awaitable);
  co_return ProgramEnd::from_wait_status(status).failure;
}

}  // namespace cli
