#include "member/access/side_work.h"

#include <algorithm>
#include <utility>

#include "base/verify.h"
#include "member/errors.h"

namespace member {

SideWork::SideWork(std::vector<base::Worker*> workers)
    : workers_(std::move(workers)), long_max_(std::max<size_t>(workers_.size(), 2) - 1) {
  VERIFY(!workers_.empty());
  for (size_t i = 0; i < workers_.size(); ++i) free_.insert(i);
}

void SideWork::run(Kind kind, std::string_view peer, base::Instant deadline, std::function<void()> work, Done done) {
  if (stopped_) return done(errors::stopped());
  Queue& queue = kind == Kind::kShort ? short_ : long_;
  const std::string_view address = peer.substr(0, peer.rfind(':'));
  if (!queue.has_room(address)) return done(errors::too_many_requests());
  queue.add(address, {deadline, std::move(work), std::move(done)});
  start_queued();
}

bool SideWork::Queue::has_room(std::string_view source) const {
  if (size >= kWaitingMax) return false;
  const auto found = by_source.find(source);
  return found == by_source.end() || found->second.size() < kWaitingPerSourceMax;
}

void SideWork::Queue::add(std::string_view source, Job job) {
  auto found = by_source.find(source);
  if (found == by_source.end()) found = by_source.emplace(source, std::deque<Job>()).first;
  found->second.push_back(std::move(job));
  ++size;
}

SideWork::Job SideWork::Queue::take() {
  auto next = by_source.upper_bound(last_source);
  if (next == by_source.end()) next = by_source.begin();
  last_source = next->first;
  Job job = std::move(next->second.front());
  next->second.pop_front();
  if (next->second.empty()) by_source.erase(next);
  --size;
  return job;
}

void SideWork::start_queued() {
  while (!free_.empty() && short_.size > 0) start(Kind::kShort);
  while (!free_.empty() && long_.size > 0 && long_running_ < long_max_) start(Kind::kLong);
}

void SideWork::start(Kind kind) {
  Job job = (kind == Kind::kShort ? short_ : long_).take();
  const size_t worker = free_.extract(free_.begin()).value();
  if (kind == Kind::kLong) ++long_running_;
  workers_[worker]->submit(std::move(job.work), [this, kind, worker, done = std::move(job.done)] {
    free_.insert(worker);
    if (kind == Kind::kLong) --long_running_;
    if (!stopped_) start_queued();
    done(stopped_ ? errors::stopped() : base::Status());
  });
}

// A callback may queue a new job at once.
void SideWork::fail(Queue& queue, base::Instant until, const base::Status& why) {
  std::vector<Done> callbacks;
  for (auto source = queue.by_source.begin(); source != queue.by_source.end();) {
    std::deque<Job>& jobs = source->second;
    for (; !jobs.empty() && jobs.front().deadline <= until; jobs.pop_front(), --queue.size) {
      callbacks.push_back(std::move(jobs.front().done));
    }
    source = jobs.empty() ? queue.by_source.erase(source) : std::next(source);
  }
  for (const Done& done : callbacks) done(why);
}

void SideWork::expire(base::Instant now) {
  fail(short_, now, errors::timeout());
  fail(long_, now, errors::timeout());
}

void SideWork::stop() {
  stopped_ = true;
  fail(short_, base::Instant::max(), errors::stopped());
  fail(long_, base::Instant::max(), errors::stopped());
}

}  // namespace member
