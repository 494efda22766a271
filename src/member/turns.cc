#include "member/turns.h"

#include <algorithm>
#include <utility>

namespace member {

void Turns::add(std::function<void()> piece) {
  pieces_.push_back(std::move(piece));
  schedule();
}

void Turns::schedule() {
  if (std::exchange(scheduled_, true)) return;
  loop_.post([this, alive = alive_] {
    if (*alive) turn();
  });
}

void Turns::turn() {
  scheduled_ = false;
  const base::Instant end = loop_.clock().now() + kTurnMax;
  // Pieces that are added during this turn run in the next one.
  size_t left = std::min(pieces_.size(), kPiecesMax);
  do {
    const std::function<void()> piece = std::move(pieces_.front());
    pieces_.pop_front();
    piece();
  } while (--left > 0 && loop_.clock().now() < end);
  if (!pieces_.empty()) schedule();
}

void Turns::add_long(std::function<void()> work, std::function<bool()> wanted, std::function<void()> done) {
  const Position at = long_.emplace(long_.end(), std::move(work), std::move(wanted), std::move(done));
  add([this, at, generation = generation_] {
    if (generation == generation_) resume(at);
  });
}

void Turns::resume(Position at) {
  if (!at->wanted()) at->fiber.cancel();
  if (at->fiber.resume()) return finish(at);
  add([this, at, generation = generation_] {
    if (generation == generation_) resume(at);
  });
}

void Turns::finish(Position at) {
  const std::function<void()> done = std::move(at->done);
  long_.erase(at);
  done();
}

void Turns::end_long() {
  while (!long_.empty()) {
    const Position at = long_.begin();
    at->fiber.cancel();
    while (!at->fiber.hurry()) {
    }
    finish(at);
  }
  ++generation_;  // Last, because a `done` callback may have added work, which was ended too.
}

}  // namespace member
