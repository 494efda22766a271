// Garbage collection of value files. It reclaims the space of long values that compactions erased, by calling
// storage::Engine::collect_value_garbage in short steps on the commit thread while requests continue. Under heavy writes it
// tolerates more garbage than when idle. storage/leveldb/value_files.h states the invariants. Owner: core loop.
#pragma once

#include <cstdint>
#include <functional>

#include "base/clock.h"
#include "member/environment.h"
#include "member/maintenance/pacer.h"
#include "storage/engine.h"

namespace member {

class ValueLogGc {
 public:
  // `put_bytes` returns the total size of all puts so far. `environment` and `engine` outlive this object.
  ValueLogGc(const Environment& environment, storage::Engine& engine, std::function<uint64_t()> put_bytes);

  // Starts a collection unless one is running.
  void start();
  // Erased rows become garbage only once they are committed, so the next commits start a collection.
  void on_rows_erased();
  void on_commit();
  void stop() { stopped_ = true; }

 private:
  void step_after(base::Duration pause);
  void step();
  bool is_idle();

  const Environment& environment_;
  storage::Engine& engine_;
  const std::function<uint64_t()> put_bytes_;
  Pacer pacer_;
  int commits_awaited_ = 0;
  base::Instant sampled_at_{};
  uint64_t sampled_put_bytes_ = 0;
  bool idle_ = false;
  bool running_ = false;
  bool stopped_ = false;
};

// A member counts as idle if it puts at most this many bytes per second.
inline constexpr uint64_t kValueGcIdleBytes = 4u << 20;
void set_value_gc_idle_bytes_for_test(uint64_t bytes);

}  // namespace member
