#include "member/watch/key_watch.h"

#include <algorithm>
#include <utility>

#include "member/errors.h"
#include "member/watch/watchers.h"

namespace member {

KeyWatch::KeyWatch(Watchers& watchers, std::function<void()> on_events)
    : watchers_(watchers),
      on_events_(std::move(on_events)),
      stream_(watchers.stopped() ? nullptr : watchers.hub().open(*this)) {
  if (stream_ != nullptr) watchers_.add(this);
}

KeyWatch::~KeyWatch() { close(); }

void KeyWatch::close() {
  if (stream_ == nullptr) return;
  watchers_.remove(this);
  watchers_.hub().close(std::exchange(stream_, nullptr));
}

base::Result<int64_t> KeyWatch::add(const mvcc::WatchRequest& request) {
  if (stream_ == nullptr) return errors::stopped();
  return watchers_.hub().watch(stream_, request);
}

void KeyWatch::remove(int64_t watch_id) {
  if (stream_ != nullptr) (void)watchers_.hub().cancel(stream_, watch_id);
  const bool was_full = full();
  std::erase_if(events_, [watch_id](const Events& events) { return events.watch_id == watch_id; });
  if (was_full && stream_ != nullptr) watchers_.hub().drained(stream_);
}

bool KeyWatch::full() const {
  size_t bytes = 0;
  for (const Events& queued : events_) bytes += queued.body != nullptr ? queued.body->size() : 0;
  return events_.size() >= kQueuedEventsMax || bytes >= kQueuedBytesMax;
}

bool KeyWatch::accepts(const mvcc::WatchBody& body) {
  if (is_awaited_ || body->size() <= rpc::kStreamWholeBytesMax) return true;
  has_declined_ = true;
  on_events_();
  return false;
}

std::optional<KeyWatch::Events> KeyWatch::take() {
  is_awaited_ = events_.empty();
  if (is_awaited_ && std::exchange(has_declined_, false) && stream_ != nullptr) watchers_.hub().drained(stream_);
  if (events_.empty()) return std::nullopt;
  const bool was_full = full();
  Events first = std::move(events_.front());
  events_.pop_front();
  if (was_full && stream_ != nullptr) watchers_.hub().drained(stream_);
  return first;
}

void KeyWatch::events(const mvcc::WatchEvents& events) { enqueue({events.watch_id, events.revision, events.body}); }

void KeyWatch::compacted(int64_t watch_id, int64_t) { enqueue({watch_id, 0, nullptr}); }

void KeyWatch::enqueue(Events events) {
  events_.push_back(std::move(events));
  on_events_();
}

}  // namespace member
