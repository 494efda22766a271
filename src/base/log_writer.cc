#include "base/log_writer.h"

#include <pthread.h>

#include <csignal>

#include "base/debug/thread_stacks.h"

namespace base::log {
namespace {

// Signals are for the threads that wait for them. With SIGPIPE blocked, a pipe without a reader only fails the write.
void block_signals() {
  sigset_t all;
  sigfillset(&all);
  sigdelset(&all, stack_signal());
  (void)pthread_sigmask(SIG_BLOCK, &all, nullptr);
}

}  // namespace

Writer::Writer(SinkGroup sinks, size_t queue_lines_max)
    : sinks_(std::move(sinks)), queue_lines_max_(queue_lines_max), thread_(&Writer::run, this) {}

Writer::~Writer() {
  {
    const std::scoped_lock lock(mutex_);
    is_stopping_ = true;
  }
  line_queued_.notify_one();
  thread_.join();
}

void Writer::write(Level level, std::string_view line) {
  std::string text(line.size() + 1, '\n');
  line.copy(text.data(), line.size());
  {
    const std::scoped_lock lock(mutex_);
    if (queue_.size() == queue_lines_max_) {
      queue_.pop_front();
      ++dropped_;
    }
    queue_.push_back({++last_queued_, level, std::move(text)});
  }
  line_queued_.notify_one();
}

bool Writer::flush(std::chrono::steady_clock::time_point deadline) {
  std::unique_lock lock(mutex_);
  return line_written_.wait_until(lock, deadline, [this, awaited = last_queued_] { return last_written_ >= awaited; });
}

void Writer::run() {
  block_signals();
  std::unique_lock lock(mutex_);
  for (;;) {
    line_queued_.wait(lock, [this] { return !queue_.empty() || is_stopping_; });
    if (queue_.empty()) return;
    const QueuedLine line = std::move(queue_.front());
    queue_.pop_front();
    lock.unlock();
    for (const auto& sink : sinks_) (void)sink->write(line.level, line.text);
    lock.lock();
    last_written_ = line.number;
    line_written_.notify_all();
  }
}

}  // namespace base::log
