#include "member/turns.h"

#include <algorithm>
#include <utility>

namespace member {

void Turns::add(ClientKey client, std::function<void()> task) {
  queue_.push_turn(client.path(), std::make_unique<Task>(std::move(task)));
  schedule();
}

void Turns::schedule() {
  if (std::exchange(scheduled_, true)) return;
  loop_.post(lifetime_.guard([this] { turn(); }));
}

void Turns::turn() {
  scheduled_ = false;
  if (queue_.size() == 0) return;
  const base::Instant end = loop_.clock().now() + kTurnMax;
  // Tasks that are added during this turn do not lengthen it.
  size_t left = std::min(queue_.size(), kTasksPerTurnMax);
  do {
    static_cast<Task&>(*queue_.take()).run();
  } while (--left > 0 && loop_.clock().now() < end);
  if (queue_.size() > 0) schedule();
}

void Turns::add_long(std::function<void()> work, std::function<bool()> wanted, std::function<void()> done, ClientKey client) {
  resume_later(client, long_tasks_.emplace(long_tasks_.end(), std::move(work), std::move(wanted), std::move(done)));
}

void Turns::resume_later(ClientKey client, LongTaskIterator task_it) {
  add(client, [this, client, task_it, generation = generation_] {
    if (generation == generation_) resume(client, task_it);
  });
}

void Turns::resume(ClientKey client, LongTaskIterator task_it) {
  if (!task_it->wanted()) task_it->fiber.cancel();
  running_client_ = client;
  running_.splice(running_.end(), long_tasks_, task_it);
  const bool has_ended = task_it->fiber.resume();
  long_tasks_.splice(long_tasks_.end(), running_, task_it);
  running_client_ = kNoClient;
  if (has_ended) return finish(task_it);
  // After a wait it continues at once, so that fetched rows do not pile up in the queue.
  if (!task_it->fiber.notify_when_ready([this, client, task_it] { resume(client, task_it); })) resume_later(client, task_it);
}

void Turns::finish(LongTaskIterator task_it) {
  const std::function<void()> done = std::move(task_it->done);
  long_tasks_.erase(task_it);
  done();
}

void Turns::cancel_long() {
  while (!long_tasks_.empty()) {
    const LongTaskIterator task_it = long_tasks_.begin();
    task_it->fiber.cancel();
    while (!task_it->fiber.resume_unbounded()) {
    }
    finish(task_it);
  }
  ++generation_;  // Last, because a `done` callback may have added work, which was ended too.
}

}  // namespace member
