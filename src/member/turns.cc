#include "member/turns.h"

#include <algorithm>
#include <utility>

namespace member {

void Turns::add(ClientKey client, std::function<void()> piece) {
  std::deque<std::function<void()>>& queue = queues_[client];
  if (queue.empty()) rotation_.push_back(client);
  queue.push_back(std::move(piece));
  ++pieces_;
  schedule();
}

void Turns::schedule() {
  if (std::exchange(scheduled_, true)) return;
  loop_.post([this, alive = alive_] {
    if (*alive) turn();
  });
}

std::function<void()> Turns::take_next() {
  const auto queue = queues_.find(rotation_.front());
  rotation_.pop_front();
  std::function<void()> piece = std::move(queue->second.front());
  queue->second.pop_front();
  --pieces_;
  if (queue->second.empty()) {
    queues_.erase(queue);
  } else {
    rotation_.push_back(queue->first);
  }
  return piece;
}

void Turns::turn() {
  scheduled_ = false;
  if (pieces_ == 0) return;
  const base::Instant end = loop_.clock().now() + kTurnMax;
  // Pieces that are added during this turn do not lengthen it.
  size_t left = std::min(pieces_, kPiecesMax);
  do {
    take_next()();
  } while (--left > 0 && loop_.clock().now() < end);
  if (pieces_ > 0) schedule();
}

void Turns::add_long(std::function<void()> work, std::function<bool()> wanted, std::function<void()> done, ClientKey client) {
  resume_later(client, long_.emplace(long_.end(), std::move(work), std::move(wanted), std::move(done)));
}

void Turns::resume_later(ClientKey client, Position at) {
  add(client, [this, client, at, generation = generation_] {
    if (generation != generation_) return;
    if (!at->wanted()) at->fiber.cancel();
    at->fiber.resume() ? finish(at) : resume_later(client, at);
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
