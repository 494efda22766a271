#include "member/read_pool.h"

#include <algorithm>
#include <span>
#include <utility>

#include "member/metrics.h"

namespace member {
namespace {

// Whether the rows are short and lie close together. One sequential read gets those, and more threads would only repeat it.
bool share_blocks(std::span<const mvcc::ColdRows::Row> rows) {
  constexpr int64_t kRevisionsPerRowMax = 16;
  constexpr size_t kShortRowBytesMax = 1000;
  return !rows.empty() && rows.back().version.main - rows.front().version.main <= kRevisionsPerRowMax * std::ssize(rows) &&
         std::ranges::all_of(rows, [](const auto& row) { return row.version.size <= kShortRowBytesMax; });
}

}  // namespace

void ReadPool::submit(ClientKey client, std::function<void()> work, std::function<void()> done, std::function<bool()> wanted) {
  auto job = std::make_unique<Job>();
  job->work = std::move(work);
  job->done = std::move(done);
  job->wanted = std::move(wanted);
  queue_.push_turn(client.path(), std::move(job));
  dispatch();
}

void ReadPool::fetch(ClientKey client, const std::shared_ptr<mvcc::ColdRows>& cold, const std::function<void()>& done,
                     const std::function<bool()>& wanted) {
  const std::span<mvcc::ColdRows::Row> rows = cold->rows;
  environment_.metrics.cold_reads.add(rows.size());
  // Only the jobs hold the view: they are destroyed before the engine, and the stack of a paused fiber is not.
  const std::shared_ptr<const storage::View> view = std::exchange(cold->view, nullptr);
  const size_t parts = share_blocks(rows) ? 1 : std::clamp<size_t>(rows.size(), 1, kThreadsPerFetchMax);
  const auto parts_left = std::make_shared<size_t>(parts);
  const auto finish_part = [cold, parts_left, done] {
    if (--*parts_left > 0) return;
    cold->is_fetched = true;
    done();
  };
  for (size_t i = 0; i < parts; ++i) {
    const size_t begin = rows.size() * i / parts, end = rows.size() * (i + 1) / parts;
    const auto read = [cold, view, part = rows.subspan(begin, end - begin)] { mvcc::ColdRows::read(*view, part); };
    submit(client, read, finish_part, wanted);
  }
}

// Null: all are busy.
base::Worker* ReadPool::take_worker() {
  if (idle_.empty() && can_grow_) {
    base::Worker* const added = environment_.add_read_worker ? environment_.add_read_worker() : nullptr;
    can_grow_ = added != nullptr && ++threads_ < kThreadsMax;
    if (added != nullptr) return added;
    if (threads_ == 0) return &environment_.helper;
  }
  if (idle_.empty()) return nullptr;
  base::Worker* const worker = idle_.back();
  idle_.pop_back();
  return worker;
}

void ReadPool::dispatch() {
  while (queue_.size() > 0) {
    base::Worker* const worker = take_worker();
    if (worker == nullptr) return;
    const std::unique_ptr<FairQueue::Item> item = queue_.take();
    Job& job = static_cast<Job&>(*item);
    if (job.wanted && !job.wanted()) job.work = [] {};
    worker->submit(std::move(job.work), [this, worker, done = std::move(job.done)] {
      idle_.push_back(worker);
      dispatch();
      done();
    });
  }
}

}  // namespace member
