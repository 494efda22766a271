#include "net/asio_loop.h"

#include <pthread.h>

#include <utility>

#include "base/verify.h"
#include "net/turn.h"

namespace net {

AsioLoop::AsioLoop(asio::io_context& context, const base::Clock& clock) : context_(context), clock_(clock), timer_(context) {}

void AsioLoop::post(std::function<void()> task) { post_behind_sockets(context_, std::move(task)); }

base::TimerId AsioLoop::at(base::Instant when, std::function<void()> task) {
  const base::TimerId id = ++last_id_;
  due_.emplace(std::pair(when, id), std::move(task));
  when_.emplace(id, when);
  if (when < armed_for_) arm();
  return id;
}

void AsioLoop::cancel(base::TimerId id) {
  const auto found = when_.find(id);
  if (found == when_.end()) return;
  due_.erase({found->second, id});
  when_.erase(found);
}

size_t AsioLoop::cancel_all() {
  when_.clear();
  return std::exchange(due_, {}).size();  // Destroying a task may set or cancel a timer.
}

void AsioLoop::arm() {
  armed_for_ = due_.empty() ? base::Instant::max() : due_.begin()->first.first;
  if (due_.empty()) return;
  timer_.expires_at(armed_for_);
  timer_.async_wait(lifetime_.guard([this](const asio::error_code& error) {
    if (!error) run_turn(context_, [this] { fire(); });  // A cancelled wait was replaced by an earlier one.
  }));
}

void AsioLoop::fire() {
  armed_for_ = base::Instant::max();
  const base::Instant now = clock_.now();
  while (!due_.empty() && due_.begin()->first.first <= now) {
    auto node = due_.extract(due_.begin());
    when_.erase(node.key().second);
    node.mapped()();
  }
  if (armed_for_ == base::Instant::max()) arm();
}

LoopThread::LoopThread(const char* name) : guard_(context_.get_executor()), thread_([this] { context_.run(); }) {
  pthread_setname_np(thread_.native_handle(), name);
}

LoopThread::~LoopThread() { stop(); }

void LoopThread::stop() {
  if (!thread_.joinable()) return;
  context_.stop();
  thread_.join();
}

WorkerThread::WorkerThread(asio::io_context& home, const char* name) : home_(home) {
  VERIFY(::sem_init(&waiting_, 0, 0) == 0);
  thread_ = std::thread([this] { run(); });
  pthread_setname_np(thread_.native_handle(), name);
}

WorkerThread::~WorkerThread() {
  put({});
  thread_.join();
  (void)::sem_destroy(&waiting_);
}

void WorkerThread::put(Job job) {
  {
    const std::lock_guard lock(mutex_);
    jobs_.push_back(std::move(job));
  }
  VERIFY(::sem_post(&waiting_) == 0);
}

void WorkerThread::submit(std::function<void()> work, std::function<void()> done) {
  ++unfinished_;
  put({std::move(work), std::move(done)});
}

void WorkerThread::run() {
  for (;;) {
    while (::sem_wait(&waiting_) != 0) VERIFY(errno == EINTR);
    Job job;
    {
      const std::lock_guard lock(mutex_);
      job = std::move(jobs_.front());
      jobs_.pop_front();
    }
    if (!job.work) return;
    job.work();
    job.work = nullptr;  // What it holds goes on this thread, as it did the work.
    post_input(home_, std::move(job.done));
    --unfinished_;
  }
}

}  // namespace net
