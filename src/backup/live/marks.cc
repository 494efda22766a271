#include "backup/live/marks.h"

#include <algorithm>

#include "backup/time_text.h"

namespace backup {
namespace {

// One hour. Beyond that, every second mark is dropped, and its entries get the time of the next mark.
constexpr size_t kMarksMax = 36'000;
constexpr auto kSaveInterval = std::chrono::seconds(1), kCatchUpRetry = std::chrono::seconds(1);
constexpr size_t kMarksBeforeRewrite = 3600;

}  // namespace

void Marks::load() {
  loaded_ = file_->read();
  marks_in_file_ = loaded_.size();
}

void Marks::adopt_loaded() {
  std::vector<Mark> loaded = std::exchange(loaded_, {});
  std::erase_if(loaded, [applied = member_.state().applied](const Mark& mark) { return mark.index > applied; });
  if (loaded.empty()) return;
  // A restart applies the last entries again; the earlier times are the true ones.
  std::erase_if(marks_, [last = loaded.back().index](const Mark& mark) { return mark.index <= last; });
  marks_.insert(marks_.begin(), loaded.begin(), loaded.end());
}

bool Marks::is_disconnected() const { return member_.now() > connected_at_ + kDisconnectedAfter; }

void Marks::check_connectivity() {
  const LocalMemberState state = member_.state();
  is_catching_up_ = is_catching_up_ || state.installing || is_disconnected();
  const bool has_leader = state.leader != base::kNoNode;
  if (has_leader) connected_at_ = member_.now();
  // The first attempt waits for a leader, so that it ends before this member serves its first client.
  const bool is_first = next_catch_up_ == base::Instant();
  if (!is_catching_up_ || member_.now() < next_catch_up_ || (!has_leader && !is_first)) return;
  next_catch_up_ = base::Instant::max();
  member_.catch_up([this](const base::Status& caught_up) {
    next_catch_up_ = member_.now() + kCatchUpRetry;
    if (!caught_up.ok()) return;
    record();
    is_catching_up_ = false;
    connected_at_ = member_.now();
  });
}

void Marks::record() {
  const LocalMemberState state = member_.state();
  if (state.installing || (!marks_.empty() && marks_.back().index >= state.applied)) return;
  const base::Term term = state.mid_entry ? base::Term(0) : state.applied_term;
  marks_.push_back(
      {state.applied, unix_ms(member_.loop().clock()), state.revision, term, is_catching_up_ || is_disconnected()});
  if (marks_.size() <= kMarksMax) return;
  size_t remaining = marks_.size();
  std::erase_if(marks_, [&remaining](const Mark& mark) { return --remaining % 2 == 1 && !mark.is_late; });  // keeps the newest
}

void Marks::save() {
  if (member_.now() < next_save_ || marks_.empty() || marks_.back().index <= saved_) return;
  // The file cannot hold late marks. Their entries get a late mark again after a restart, unless a newer mark was saved.
  if (marks_.back().is_late) return;
  next_save_ = member_.now() + kSaveInterval;
  saved_ = marks_.back().index;
  std::vector<Mark> marks{marks_.back()};
  const bool rewrite = ++marks_in_file_ > kMarksBeforeRewrite + 2 * (marks_.size() + loaded_.size());
  if (rewrite) {
    marks = loaded_;
    std::ranges::copy(after(loaded_.empty() ? base::Index(0) : loaded_.back().index), std::back_inserter(marks));
    marks_in_file_ = marks.size();
  }
  worker_.submit([file = file_, marks = std::move(marks), rewrite] { (void)file->write(marks, rewrite); }, [] {});
}

void Marks::trim(base::Index reach, bool keep_spare) {
  const int64_t spare_since = unix_ms(member_.loop().clock()) - to_ms(kSpareMarkRetention);
  while (marks_.size() > 1 && marks_.front().index <= reach && (!keep_spare || marks_.front().unix_ms < spare_since)) {
    marks_.pop_front();
  }
}

std::vector<Mark> Marks::after(base::Index index) const {
  return {std::ranges::upper_bound(marks_, index, {}, &Mark::index), marks_.end()};
}

int64_t Marks::age_ms_after(base::Index index) const {
  const auto oldest = std::ranges::upper_bound(marks_, index, {}, &Mark::index);
  return oldest == marks_.end() ? 0 : std::max<int64_t>(unix_ms(member_.loop().clock()) - oldest->unix_ms, 1);
}

}  // namespace backup
