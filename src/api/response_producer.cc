#include "api/response_producer.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/no_wait.h"
#include "base/verify.h"
#include "member/admission/admission.h"

namespace api {

using base::Result;
using base::Status;
using Trim = mvcc::ResponseReader::Trim;

ResponseProducer::ResponseProducer(const KvParts& parts, member::ClientKey client, const rpc::MemoryAccount* connection,
                                   std::shared_ptr<mvcc::ResponseReader> reader)
    : parts_(parts),
      loop_(parts.environment.loop),
      client_(client),
      connection_(connection != nullptr ? connection->shared_from_this() : nullptr),
      reader_(std::move(reader)),
      cache_(parts.admission.budget(), rpc::Use::kCache) {
  ++parts_.read_slots.open_responses;
}

ResponseProducer::~ResponseProducer() {
  --parts_.read_slots.open_responses;
  if (trim_timer_ != base::kNoTimer) loop_.cancel(trim_timer_);
}

void ResponseProducer::measure(std::function<Status()> work, std::function<bool()> still_needed,
                               std::function<void(Status)> done) {
  const auto finish = [self = shared_from_this(), done = std::move(done)](Status status, ReadPermit permit) {
    self->adopt(std::move(permit));
    done(std::move(status));
  };
  is_busy_ = true;
  run_long_read(parts_, {client_, reader_->sort_size(), std::move(still_needed), std::move(work), finish});
}

void ResponseProducer::adopt(ReadPermit permit) {
  if (permit.sorted_response != nullptr) {
    sorted_slot_ = std::move(permit.sorted_response);
    sorted_at_ = loop_.clock().now();
  }
  become_idle();
}

uint64_t ResponseProducer::begin(std::string head) {
  buffer_ = std::move(head);
  has_more_ = true;
  undelivered_bytes_ = buffer_.size() + reader_->size();
  return undelivered_bytes_;
}

bool ResponseProducer::repeat() {
  if (reader_ == nullptr || !reader_->prepare_rewind()) return false;
  repeated_head_ = buffer_;
  return true;
}

void ResponseProducer::next(size_t max, rpc::Source::Done done) {
  if (reader_ == nullptr) return done(read_aborted_error(parts_.consensus));
  if (undelivered_bytes_ == 0 && !has_more_) {
    VERIFY(repeated_head_.has_value());
    reader_->rewind();
    (void)begin(*std::exchange(repeated_head_, std::nullopt));
  }
  is_busy_ = true;
  if (!has_more_ || reader_->measured()) {
    return parts_.turns.add(client_, [self = shared_from_this(), max, done = std::move(done)] { self->produce(max, done); });
  }
  measure([this] { return reader_->measure_all(); }, [this] { return !parts_.consensus.stopping(); },
          [this, max, done = std::move(done)](const Status& sorted) { sorted.ok() ? next(max, done) : done(sorted); });
}

// One step of the reader. Steps that find nothing are repeated, one per loop turn.
void ResponseProducer::produce(size_t max, const rpc::Source::Done& done) {
  constexpr size_t kHeadroomBytes = mvcc::RangeReader::kShortPairBytesMax + 96;  // by which a reader may overshoot
  if (has_more_ && buffer_.size() < max) {
    std::string chunk;
    chunk.reserve(std::min<uint64_t>(max, undelivered_bytes_));
    chunk.append(buffer_);
    // Leaving headroom spares most chunks a remainder. Nothing can overshoot in the last chunk.
    const size_t room = max - chunk.size();
    const bool leaves_headroom = undelivered_bytes_ > max && room > 4 * kHeadroomBytes;
    const Result<bool> more = reader_->read(&chunk, leaves_headroom ? room - kHeadroomBytes : room);
    if (!more.ok() && more.status() == base::NoWait::error()) {
      buffer_.assign(chunk);
      return parts_.read_pool.fetch(client_, reader_->cold_rows(),
                                    [self = shared_from_this(), max, done] { self->produce(max, done); });
    }
    if (!more.ok()) return done(more.status());
    has_more_ = *more;
    buffer_.swap(chunk);
    if (buffer_.empty()) return next(max, done);
  }
  std::string chunk = std::exchange(buffer_, buffer_.size() > max ? buffer_.substr(max) : std::string());
  chunk.resize(std::min(chunk.size(), max));
  undelivered_bytes_ -= chunk.size();
  become_idle();
  done(rpc::make_chunk(std::move(chunk)));
}

// False: the caches are too large, so the reader should release what it can.
bool ResponseProducer::reserve_held() {
  cache_.resize(reader_->held_bytes() + buffer_.size());
  return parts_.admission.budget()->may_keep_cache(cache_.bytes());
}

void ResponseProducer::become_idle() {
  is_busy_ = false;
  idle_since_ = loop_.clock().now();
  stalled_time_ = {};
  if (!reserve_held()) {
    reader_->trim(Trim::kBuffers);
    (void)reserve_held();
  }
  if (trim_timer_ == base::kNoTimer) trim_timer_ = loop_.after(kTrimInterval, [this] { trim(); });
}

// A slow client may take many seconds to drain its socket's buffer, and asks for no chunk meanwhile.
bool ResponseProducer::is_being_read(base::Instant now) const {
  return connection_ != nullptr && connection_->read_at() > now - 2 * kTrimInterval && now - idle_since_ < kUnreadTimeMax;
}

void ResponseProducer::trim() {
  trim_timer_ = base::kNoTimer;
  if (is_busy_) return;
  const base::Instant now = loop_.clock().now();
  stalled_time_ = reader_->is_compacted() && !is_being_read(now) ? stalled_time_ + kTrimInterval : base::Duration();
  if (stalled_time_ > rpc::kStallTime) {
    base::log::info("ended a stalled read of a compacted revision", {{"unread-bytes", undelivered_bytes_}});
    reader_.reset();
    sorted_slot_.reset();
    return cache_.resize(buffer_.size());
  }
  reader_->trim(Trim::kView);
  const bool is_stalled = now - idle_since_ >= kTrimInterval;
  const bool is_slot_wanted = sorted_slot_ != nullptr && parts_.read_slots.sorted_responses.is_wanted_from(client_);
  const bool fits = reserve_held();
  if (is_stalled ? is_slot_wanted || !fits : is_slot_wanted && now - sorted_at_ >= kSortedSlotTime) {
    reader_->trim(Trim::kOrder);
    sorted_slot_.reset();
    (void)reserve_held();
  }
  trim_timer_ = loop_.after(kTrimInterval, [this] { trim(); });
}

}  // namespace api
