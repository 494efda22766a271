#include "member/read_queue.h"

#include <algorithm>
#include <iterator>

#include "base/bytes.h"
#include "base/log.h"

namespace member {

void ReadQueue::add(std::unique_ptr<Reader> reader, base::Instant deadline) { next_.push_back({std::move(reader), deadline}); }

std::string ReadQueue::take_request(base::Instant now) {
  if (requested_.empty()) rounds_.clear();
  if (next_.empty() || rounds_.size() >= kRoundsInFlightMax) {
    if (requested_.empty() || (!ask_now_ && now - asked_at_ < kRetryAfter)) return {};
    if (ask_now_) {
      base::log::info("first commit in current term: resending ReadIndex request");
    } else {
      base::log::warn("waiting for ReadIndex response took too long, retrying",
                      {{"sent-request-id", last_sent_id_},
                       base::log::Field::duration("retry-timeout", kRetryAfter.count()),
                       base::log::hidden()});
    }
    rounds_.pop_back();  // The retry takes its place.
  }
  last_sent_id_ = ids_.next();
  rounds_.push_back(last_sent_id_);
  for (Waiting& waiting : next_) {
    waiting.round = last_sent_id_;
    requested_.push_back(std::move(waiting));
  }
  next_.clear();
  asked_at_ = now;
  ask_now_ = false;
  std::string context;
  base::append_be64(context, last_sent_id_);
  return context;
}

void ReadQueue::ask_again() { ask_now_ = !requested_.empty(); }

void ReadQueue::confirm(std::string_view context, base::Index index) {
  if (context.size() != 8) return;
  const uint64_t id = base::load_be64(context.data());
  // An id that we have not sent yet is from an earlier process of this member.
  if (requested_.empty() || id < requested_.front().round || id > last_sent_id_) {
    if (id <= last_confirmed_id_) return;  // A duplicate, or overtaken by the response to a later round.
    base::log::warn(
        "ignored out-of-date read index response; local node read indexes queueing up and waiting to be in sync with leader",
        {{"received-request-id", id}});
    ++slow_;
    return;
  }
  for (; !requested_.empty() && requested_.front().round <= id; requested_.pop_front()) {
    Waiting& waiting = requested_.front();
    if (waiting.reader->needs_state()) {
      confirmed_.emplace_back(std::move(waiting)).index = index;
    } else {
      confirmed_.push_front(std::move(waiting));
    }
  }
  // All rounds before that of the first unconfirmed read are of no use any more, also the retries of this one.
  last_confirmed_id_ = requested_.empty() ? last_sent_id_ : requested_.front().round - 1;
  while (!rounds_.empty() && rounds_.front() <= last_confirmed_id_) rounds_.pop_front();
}

// A read waits for its own round only. A member that is always a little behind never reaches the index of the latest one.
void ReadQueue::run(base::Index applied) {
  if (confirmed_.empty()) return;
  const auto end = std::ranges::find_if(confirmed_, [applied](const Waiting& waiting) { return waiting.index > applied; });
  const std::vector<Waiting> ready(std::make_move_iterator(confirmed_.begin()), std::make_move_iterator(end));
  confirmed_.erase(confirmed_.begin(), end);
  for (const Waiting& waiting : ready) waiting.reader->read(base::Status());
}

void ReadQueue::finish(const Reads& all, const base::Status& status) {
  for (const Waiting& waiting : all) waiting.reader->read(status);
}

void ReadQueue::fail_all(const base::Status& status) {
  if (!requested_.empty()) ++failed_;
  finish(std::exchange(requested_, {}), status);
  finish(std::exchange(confirmed_, {}), status);
  finish(std::exchange(next_, {}), status);
}

ReadQueue::Reads ReadQueue::take_if(Reads& some, const std::function<bool(const Waiting&)>& is_taken) {
  Reads taken;
  const auto first = std::stable_partition(some.begin(), some.end(), std::not_fn(is_taken));
  std::move(first, some.end(), std::back_inserter(taken));
  some.erase(first, some.end());
  return taken;
}

void ReadQueue::expire(base::Instant now, const base::Status& status) {
  const auto is_due = [now](const Waiting& waiting) { return waiting.deadline <= now; };
  if (const Reads unconfirmed = take_if(requested_, is_due); !unconfirmed.empty()) {
    finish(unconfirmed, status);
    base::log::warn("timed out waiting for read index response (local node might have slow network)");
    ++slow_;
  }
  finish(take_if(confirmed_, is_due), status);
  finish(take_if(next_, is_due), status);
}

void ReadQueue::run_without_quorum() {
  const auto needs_no_quorum = [](const Waiting& waiting) { return !waiting.reader->needs_quorum(); };
  finish(take_if(requested_, needs_no_quorum), base::Status());
  finish(take_if(next_, needs_no_quorum), base::Status());
}

}  // namespace member
