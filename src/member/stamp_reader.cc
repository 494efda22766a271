#include "member/stamp_reader.h"

#include <algorithm>
#include <bit>
#include <ranges>
#include <utility>

#include "mvcc/stamps/stamps.h"

namespace member {

std::vector<int64_t> revisions_of(const mvcc::KeyIndex& index, const stamppb::StampsRequest& request) {
  std::vector<int64_t> revisions;
  for (int i = 0; i < request.keys_size(); ++i) {
    const mvcc::KeyRecord* const record = index.find(request.keys(i));
    const auto mains = std::views::iota(uint32_t{0}, static_cast<uint32_t>(record != nullptr ? record->versions() : 0)) |
                       std::views::transform([record](uint32_t position) { return record->version(position).main; });
    const auto later = std::ranges::upper_bound(mains, request.revisions(i));
    revisions.push_back(later == mains.begin() ? 0 : *(later - 1));
  }
  return revisions;
}

base::Status StampReader::read_tail() {
  if (tail_) return {};
  base::Result<mvcc::StampTail> tail = mvcc::read_stamp_tail(*view_);
  if (tail.ok()) tail_ = std::move(*tail);
  return tail.status();
}

base::Result<bool> StampReader::load_from(int64_t number) {
  if (asked_ <= number && number <= number_) return true;
  if (const base::Status read = read_tail(); !read.ok()) return read;
  const mvcc::StampTail& tail = tail_.value();
  if (number > tail.number) return false;
  int64_t found = -1;
  if (number < tail.number) {
    if (rows_ == nullptr) rows_ = view_->iterate();
    rows_->seek(mvcc::stamp_row_key(number));
    if (!rows_->status().ok()) return rows_->status();
    if (rows_->valid()) found = mvcc::stamp_row_number(rows_->key());
  }
  const bool is_tail = found < 0 || found >= tail.number;
  asked_ = number;
  number_ = is_tail ? tail.number : found;
  row_ = is_tail ? std::string_view(tail.row.bytes()) : rows_->value();
  stamps_ = mvcc::parse_stamp_row(row_);
  return true;
}

base::Result<wire::Stamp> StampReader::get(int64_t revision) {
  const base::Result<bool> loaded = load_from(revision / mvcc::kStampsPerRow);
  if (!loaded.ok()) return loaded.status();
  if (!*loaded || number_ != revision / mvcc::kStampsPerRow) return wire::Stamp();
  const auto found = std::ranges::lower_bound(stamps_, revision % mvcc::kStampsPerRow, {}, &mvcc::PlacedStamp::offset);
  return found != stamps_.end() && found->offset == revision % mvcc::kStampsPerRow ? found->stamp : wire::Stamp();
}

base::Result<stamppb::StampsResponse> StampReader::get_all(std::span<const int64_t> revisions) {
  stamppb::StampsResponse response;
  std::vector<std::pair<int64_t, stamppb::Stamp*>> ascending;  // so that each row is read once
  for (const int64_t revision : revisions) ascending.emplace_back(revision, response.add_stamps());
  std::ranges::sort(ascending, {}, &std::pair<int64_t, stamppb::Stamp*>::first);
  for (const auto& [revision, out] : ascending) {
    const base::Result<wire::Stamp> stamp = revision != 0 ? get(revision) : wire::Stamp();
    if (!stamp.ok()) return stamp.status();
    wire::copy_stamp(*stamp, *out);
    out->set_revision(revision);
  }
  return response;
}

base::Result<StampReader::Timed> StampReader::first_timed(int64_t first, int64_t last) {
  for (int64_t number = first / mvcc::kStampsPerRow; first <= last && number <= last / mvcc::kStampsPerRow;
       number = number_ + 1) {
    const base::Result<bool> loaded = load_from(number);
    if (!loaded.ok()) return loaded.status();
    if (!*loaded) break;
    for (const auto& [offset, stamp] : stamps_) {
      const int64_t revision = number_ * mvcc::kStampsPerRow + offset;
      if (revision > last) return Timed();
      if (revision >= first && stamp.unix_ms > 0) return Timed{revision, stamp.unix_ms};
    }
  }
  return Timed();
}

base::Result<stamppb::FindTimeResponse> StampReader::find(const Search& search) {
  if (const base::Status read = read_tail(); !read.ok()) return read;
  // The probes are multiples of powers of two, whatever the current revision. So where concurrent writes have times that
  // are slightly out of order, all members choose the same of the possible answers.
  Timed before, after;
  int64_t low = 0;
  for (auto step = static_cast<int64_t>(std::bit_floor(static_cast<uint64_t>(search.current))); step > 0; step /= 2) {
    const int64_t middle = low + step;
    const base::Result<Timed> probe =
        first_timed(std::max(middle, search.oldest), std::min(middle + (step - 1), search.current));
    if (!probe.ok()) return probe.status();
    const bool is_before = probe->revision != 0 && probe->unix_ms <= search.unix_ms;
    if (probe->revision != 0) (is_before ? before : after) = *probe;
    if (is_before || middle + (step - 1) < search.oldest) low = middle;
  }
  stamppb::FindTimeResponse place;
  place.set_oldest(search.oldest);
  place.set_current(search.current);
  place.set_before(before.revision);
  place.set_before_ms(before.unix_ms);
  place.set_after(after.revision);
  // A wrong clock also makes the gap next to its stamps wrong, so it is the neighbours that must be clear of conflicts.
  const int64_t from = before.revision != 0 ? before.unix_ms : search.unix_ms;
  const int64_t to = after.revision != 0 ? after.unix_ms : search.unix_ms;
  std::vector<mvcc::ClockConflict> conflicts = tail_.value().conflicts;
  if (const int64_t latest = tail_.value().latest_ms; search.now_ms < latest - wire::kClockToleranceMs) {
    conflicts.push_back({search.now_ms, latest, 0});
  }
  for (const mvcc::ClockConflict& conflict : conflicts) {
    if (conflict.earlier_ms > to || from > conflict.later_ms) continue;
    place.mutable_conflict()->set_revision(conflict.revision);
    place.mutable_conflict()->set_earlier_ms(conflict.earlier_ms);
    place.mutable_conflict()->set_later_ms(conflict.later_ms);
  }
  return place;
}

}  // namespace member
