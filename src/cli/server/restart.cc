#include "cli/server/restart.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "base/log.h"
#include "cli/stop_signal.h"

namespace cli {
namespace {

constexpr const char* kOwnProgram = "/proc/self/exe";

// Files are opened with O_CLOEXEC, but Asio's sockets are not.
void close_sockets_on_exec() {
  std::error_code error;
  for (std::filesystem::directory_iterator entry("/proc/self/fd", error), end; !error && entry != end; entry.increment(error)) {
    const auto fd = static_cast<int>(std::strtol(entry->path().filename().c_str(), nullptr, 10));
    struct stat info{};
    if (fd > STDERR_FILENO && ::fstat(fd, &info) == 0 && S_ISSOCK(info.st_mode)) (void)::fcntl(fd, F_SETFD, FD_CLOEXEC);
  }
}

}  // namespace

void restart_process() {
  std::vector<std::string> arguments;
  std::ifstream command_line("/proc/self/cmdline");
  for (std::string argument; std::getline(command_line, argument, '\0');) arguments.push_back(argument);
  command_line.close();
  std::vector<char*> argv;
  argv.reserve(arguments.size() + 1);
  for (std::string& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);

  // The timer of a CPU profile and this thread's signal mask would survive.
  const itimerval off{};
  (void)::setitimer(ITIMER_PROF, &off, nullptr);
  sigset_t none;
  sigemptyset(&none);
  (void)::pthread_sigmask(SIG_SETMASK, &none, nullptr);
  base::log::flush();
  close_sockets_on_exec();

  // The real path keeps the process's name. It does not exist if an upgrade has replaced the file.
  std::error_code error;
  const std::filesystem::path program = std::filesystem::read_symlink(kOwnProgram, error);
  if (!arguments.empty()) {
    if (!error) ::execv(program.c_str(), argv.data());
    ::execv(kOwnProgram, argv.data());
  }
  base::log::write(base::log::Level::kFatal, "cannot restart for the repair; start this member again",
                   {{"error", std::strerror(errno)}});
  end_process(0, 1);
}

}  // namespace cli
