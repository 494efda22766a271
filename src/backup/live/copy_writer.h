// Writes this member's current store as a full copy. One part at a time is read and written on an IoWorker, with a throttle, so
// that neither clients nor memory are affected. Owner: core loop.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "backup/live/io_worker.h"
#include "backup/live/local_member.h"

namespace backup {

inline constexpr uint64_t kCopyBytesPerSecond = 64u << 20;

class CopyWriter {
 public:
  struct Request {
    TimelineId timeline;
    bool urgent = false;  // nothing can be restored without it, so it is not throttled
    // Set if another member ordered the copy. It is then refused unless this member encrypts with that key and finds the
    // timeline at its own URL.
    std::optional<uint32_t> ordered_key_id;
  };
  // The entry of the copy. A file of that name exists, but it has not been read back.
  using Done = std::function<void(const base::Result<base::Index>&)>;

  CopyWriter(LocalMember& member, IoWorker& io) : member_(member), io_(io) {}

  // `done` runs once, later, unless cancel() is called first. REQUIRES: !running().
  void begin(const Request& request, Done done);
  bool running() const { return job_ != nullptr; }
  // The bytes read so far. REQUIRES: running().
  uint64_t bytes() const;
  // Leaves no file behind.
  void cancel();

 private:
  struct Job;
  void open_snapshot(const std::shared_ptr<Job>& job);
  void next(const std::shared_ptr<Job>& job);
  void throttle(const std::shared_ptr<Job>& job);
  void finish(const std::shared_ptr<Job>& job, const base::Status& done);

  LocalMember& member_;
  IoWorker& io_;
  std::shared_ptr<Job> job_;
};

}  // namespace backup
