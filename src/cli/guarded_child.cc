#include "cli/guarded_child.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <vector>

#include "cli/process_tree.h"

namespace cli {
namespace {

constexpr base::Duration kGuardKillInterval = std::chrono::milliseconds(20);  // for processes that fork while they are killed
constexpr int kGuardDescriptorsMax = 1024;

// Both are far below PIPE_BUF, so a pipe carries them whole.
struct GuardOrder {
  int64_t signal_number = 0;  // 0: new deadlines
  GuardedChild::Deadlines deadlines;
};
struct GuardReport {
  int start_error = 0;  // an errno
  int wait_status = 0;
  int was_terminated = 0;
};

template <class Message>
void write_to_pipe(int pipe, const Message& message) {
  [[maybe_unused]] const ssize_t written = ::write(pipe, &message, sizeof message);
}

// Returns whether there was any process to signal. `program` is 0 if it has been waited for.
bool signal_descendants(pid_t program, int number) {
  std::vector<pid_t> all = descendant_processes();
  if (program != 0 && std::ranges::count(all, program) == 0) all.push_back(program);
  for (const pid_t one : all) (void)::kill(one, number);
  return !all.empty();
}

// The guard process. It blocks all signals but SIGCHLD, so those that a terminal sends to the process group pass it by.
class Guard {
 public:
  Guard(int orders, int report, GuardedChild::Deadlines deadlines) : orders_(orders), report_(report), deadlines_(deadlines) {}

  [[noreturn]] void run(Program& program) {
    (void)::prctl(PR_SET_NAME, "lock-guard");  // `killall etcdctl` must not match it
    (void)::prctl(PR_SET_CHILD_SUBREAPER, 1);
    (void)std::signal(SIGCHLD, [](int) {});
    if (base::RealClock().now() >= deadlines_.terminate_at) {
      result_.was_terminated = 1;
      report_and_exit();
    }
    const pid_t guard = ::getpid();
    program_ = ::fork();
    if (program_ == 0) execute(program, guard);
    if (program_ < 0) exit_with_start_error();
    (void)::setsid();  // SIGKILL or SIGSTOP for the whole process group must spare the guard.
    for (int descriptor = 0; descriptor < kGuardDescriptorsMax; ++descriptor) {
      if (descriptor != orders_ && descriptor != report_) (void)::close(descriptor);
    }
    supervise();
    report_and_exit();
  }

 private:
  [[noreturn]] void report_and_exit() const {
    write_to_pipe(report_, result_);
    ::_exit(0);
  }

  [[noreturn]] void exit_with_start_error() {
    result_.start_error = errno;
    report_and_exit();
  }

  [[noreturn]] void execute(Program& program, pid_t guard) {
    (void)::prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (::getppid() != guard) ::_exit(1);
    const int nothing = ::open("/dev/null", O_RDONLY | O_CLOEXEC);
    if (nothing < 0 || ::dup2(nothing, STDIN_FILENO) < 0) exit_with_start_error();
    // A signal that is already pending must not run a handler of the process that we were forked from.
    for (const int number : {SIGINT, SIGTERM}) (void)std::signal(number, SIG_DFL);
    sigset_t none;
    sigemptyset(&none);
    (void)::pthread_sigmask(SIG_SETMASK, &none, nullptr);
    (void)::execve(program.path.c_str(), c_strings(program.words).data(), c_strings(program.environment).data());
    exit_with_start_error();
  }

  void supervise() {
    for (;;) {
      const bool has_children = reap();
      // A program that got SIGKILL could not end its subprocesses, and our parent may be dying of the same signal.
      const bool was_killed = program_ == 0 && WIFSIGNALED(result_.wait_status) && WTERMSIG(result_.wait_status) == SIGKILL;
      if (!has_children || (program_ == 0 && result_.was_terminated == 0 && !was_killed)) return;
      read_orders();
      const base::Instant now = base::RealClock().now();
      if (now >= deadlines_.kill_at || (was_killed && result_.was_terminated == 0)) {
        if (!was_killed) result_.was_terminated = 1;
        if (!signal_descendants(program_, SIGKILL)) return;
        wait(kGuardKillInterval);
      } else if (now >= deadlines_.terminate_at && result_.was_terminated == 0) {
        result_.was_terminated = 1;
        (void)signal_descendants(program_, SIGTERM);
      } else {
        wait((result_.was_terminated == 0 ? deadlines_.terminate_at : deadlines_.kill_at) - now);
      }
    }
  }

  // Returns whether children remain.
  bool reap() {
    for (;;) {
      int status = 0;
      const pid_t ended = ::waitpid(-1, &status, WNOHANG);
      if (ended <= 0) return ended == 0;
      if (ended != program_) continue;
      result_.wait_status = status;
      program_ = 0;
    }
  }

  void read_orders() {
    while (orders_ >= 0) {
      GuardOrder order;
      const ssize_t size = ::read(orders_, &order, sizeof order);
      if (size < 0) return;
      if (size == 0) {
        orders_ = -1;
        deadlines_ = {};
      } else if (order.signal_number != 0) {
        if (program_ != 0) (void)::kill(program_, static_cast<int>(order.signal_number));
      } else if (result_.was_terminated == 0 || order.deadlines.kill_at < deadlines_.kill_at) {
        deadlines_ = order.deadlines;
      }
    }
  }

  // Returns early for an order, or when a child has ended.
  void wait(base::Duration time) const {
    sigset_t blocked;
    sigfillset(&blocked);
    sigdelset(&blocked, SIGCHLD);
    timespec timeout{};
    timeout.tv_sec = std::chrono::duration_cast<std::chrono::seconds>(time).count();
    timeout.tv_nsec = (time % std::chrono::seconds(1)).count();
    pollfd orders{orders_, POLLIN, 0};
    (void)::ppoll(&orders, 1, &timeout, &blocked);
  }

  int orders_;  // -1 once our parent has died
  const int report_;
  GuardedChild::Deadlines deadlines_;
  pid_t program_ = 0;  // 0 once it has been waited for
  GuardReport result_;
};

}  // namespace

GuardedChild::GuardedChild(asio::io_context& loop, Program program, Deadlines deadlines) : path_(program.path), report_(loop) {
  int report[2] = {-1, -1};
  if (::pipe2(orders_, O_CLOEXEC | O_NONBLOCK) != 0 || ::pipe2(report, O_CLOEXEC) != 0) {
    end_ = ProgramEnd::from_start_error(path_, errno);
    return;
  }
  (void)::prctl(PR_SET_CHILD_SUBREAPER, 1);  // in case the guard is killed
  sigset_t all, before;
  sigfillset(&all);
  (void)::pthread_sigmask(SIG_SETMASK, &all, &before);
  guard_ = ::fork();
  if (guard_ == 0) {
    (void)::close(orders_[1]);
    Guard(orders_[0], report[1], deadlines).run(program);
  }
  if (guard_ < 0) end_ = ProgramEnd::from_start_error(path_, errno);
  (void)::pthread_sigmask(SIG_SETMASK, &before, nullptr);
  (void)::close(report[1]);
  report_.assign(report[0]);
  if (end_) return;
  report_.async_wait(asio::posix::descriptor_base::wait_read,
                     lifetime_.guard([this](const std::error_code&) { read_report(); }));
}

GuardedChild::~GuardedChild() {
  for (const int descriptor : orders_) {
    if (descriptor >= 0) (void)::close(descriptor);
  }
}

void GuardedChild::set_deadlines(Deadlines deadlines) { write_to_pipe(orders_[1], GuardOrder{0, deadlines}); }

void GuardedChild::send_signal(int number) { write_to_pipe(orders_[1], GuardOrder{number, {}}); }

// The guard exits right after its report, so waiting for it does not hold up the loop.
void GuardedChild::read_report() {
  GuardReport report;
  const bool has_report = ::read(report_.native_handle(), &report, sizeof report) > 0;
  int guard_status = 0;
  while (::waitpid(guard_, &guard_status, 0) < 0 && errno == EINTR) continue;
  if (!has_report) {  // The guard was killed, and the program with it.
    (void)signal_descendants(0, SIGKILL);
    report.wait_status = SIGKILL;
  }
  was_terminated_ = report.was_terminated != 0;
  end_ = report.start_error != 0 ? ProgramEnd::from_start_error(path_, report.start_error)
                                 : ProgramEnd::from_wait_status(report.wait_status);
}

}  // namespace cli
