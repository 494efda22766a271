// Work that takes CPU time and must not hold up the core loop: passwords (60 ms each) and signatures of tokens (up to 1 ms). A
// few threads take it from two queues, the short work first. Sources take turns, so that a crowd from one address keeps nobody
// else waiting. Bounded: what finds its queue full, or waits until its deadline, never runs and is told so. Owner: core loop.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/loop.h"
#include "base/status.h"

namespace member {

class SideWork {
 public:
  static constexpr size_t kWaitingMax = 10'000;    // of each kind
  static constexpr size_t kOfOneSourceMax = 1000;  // of each kind

  enum class Kind : uint8_t { kShort, kLong };
  // Hears ok when the work has run; else why it never will.
  using Done = std::function<void(const base::Status&)>;

  // REQUIRES: `workers` is not empty; they outlive this. The first one that is free gets the next work.
  explicit SideWork(std::vector<base::Worker*> workers);

  // `work` runs on another thread, then `done` on this one. Long work leaves one of several threads free for short work.
  // `peer`: where it comes from, as rpc::CallContext has it; empty: from this member.
  void run(Kind kind, std::string_view peer, base::Instant deadline, std::function<void()> work, Done done);
  // Ends the waits that are over.
  void expire(base::Instant now);
  void stop();
  size_t waiting() const { return short_.size + long_.size; }

 private:
  struct Job {
    base::Instant deadline;
    std::function<void()> work;
    Done done;
  };
  struct Queue {
    std::map<std::string, std::deque<Job>, std::less<>> of_source;  // none is empty
    std::string last;                                               // whose turn it was
    size_t size = 0;
    bool has_room(std::string_view source) const;
    void add(std::string_view source, Job job);
    Job take();  // REQUIRES: size > 0
  };
  void start_some();
  void start(Kind kind);
  static void fail(Queue& queue, base::Instant until, const base::Status& why);

  const std::vector<base::Worker*> workers_;
  std::set<size_t> free_;  // of workers_
  const size_t long_max_;  // at work at once
  size_t long_running_ = 0;
  Queue short_, long_;
  bool stopped_ = false;
};

}  // namespace member
