#include "backup/restore/time_bounds.h"

#include <algorithm>
#include <map>
#include <set>
#include <span>

#include "backup/records.h"
#include "backup/time_text.h"

namespace backup {
namespace {

using base::Code;
using base::Index;
using base::Result;
using base::Status;

bool is_lost_file(const Status& status) { return is_unreadable(status) || status.code() == Code::kNotFound; }

// Reads enough of a timeline's marks to show each step back of the clock, and each place where the marks pass a time.
class MarkSampler {
 public:
  MarkSampler(Archive& archive, const Timeline& timeline) : archive_(archive), chunks_(timeline.chunks) {}

  // Ascending by index.
  Result<std::vector<Mark>> sample(int64_t unix_ms) {
    Status done;
    // A chunk whose header is lost leaves the list, and the search starts again with what it has read.
    for (size_t count = SIZE_MAX; count != chunks_.size() && !chunks_.empty();) {
      count = chunks_.size();
      done = sample_first();
      for (const int64_t time : {unix_ms, unix_ms + kClockSkewMs}) {
        if (done.ok()) done = bisect(0, count - 1, time);
      }
    }
    if (!done.ok() && !is_lost_file(done)) return done;
    std::vector<Mark> marks;
    for (const auto& [index, mark] : marks_) marks.push_back(mark);
    return marks;
  }

 private:
  Result<Header> header_of(size_t chunk) {
    const std::string name = chunks_[chunk].name;
    if (const auto known = headers_.find(name); known != headers_.end()) return known->second;
    Result<Header> header = archive_.peek(name);
    if (is_lost_file(header.status())) chunks_.erase(chunks_.begin() + static_cast<ptrdiff_t>(chunk));
    if (!header.ok()) return header;
    marks_[header->last] = {header->last, header->unix_ms, header->revision};
    return headers_[name] = *header;
  }

  // The replay reports damage if it gets there.
  Status read_marks(size_t chunk) {
    if (!read_chunks_.insert(chunks_[chunk].name).second) return {};
    const Result<std::unique_ptr<Reader>> file = archive_.read(chunks_[chunk].name);
    const auto visit = [this](Records::Kind kind, const Records& records) {
      if (kind == Records::Kind::kMark) marks_[records.mark().index] = records.mark();
      return Status();
    };
    const Status read = file.ok() ? read_to_end(**file, visit) : file.status();
    return is_lost_file(read) ? Status() : read;
  }

  Status sample_first() {
    const Result<Header> first = header_of(0);
    return first.ok() ? read_marks(0) : first.status();
  }

  // Looks at the chunks after `low`, up to `high`. Within one clock epoch the times ascend.
  Status bisect(size_t low, size_t high, int64_t unix_ms) {
    if (low == high) return {};
    const Result<Header> first = header_of(low);
    const Result<Header> last = first.ok() ? header_of(high) : first;
    if (!last.ok()) return last.status();
    const bool passes = first->unix_ms <= unix_ms && unix_ms < last->unix_ms;
    const bool steps = first->clock_epoch != last->clock_epoch || last->unix_ms < first->unix_ms;
    if (high == low + 1) return passes || steps ? read_marks(high) : Status();
    if (!passes && !steps) return {};
    const size_t middle = low + (high - low) / 2;
    const Status lower = bisect(low, middle, unix_ms);
    return lower.ok() ? bisect(middle, high, unix_ms) : lower;
  }

  Archive& archive_;
  std::vector<ArchiveFile> chunks_;
  std::map<std::string, Header> headers_;
  std::set<std::string> read_chunks_;
  std::map<Index, Mark> marks_;
};

// The marks on both sides of a step back that contradict the other side.
struct ClockStep {
  std::span<const Mark> late, early;  // in this order in the log; neither is empty
  const Mark* agreed_before = nullptr;
  const Mark* agreed_after = nullptr;
};

ClockStep step_before(std::span<const Mark> marks, size_t at) {
  size_t begin = at - 1, end = at + 1;
  while (begin > 0 && marks[begin - 1].unix_ms > marks[at].unix_ms) --begin;
  while (end < marks.size() && marks[end].unix_ms < marks[at - 1].unix_ms) ++end;
  return {marks.subspan(begin, at - begin), marks.subspan(at, end - at), begin > 0 ? &marks[begin - 1] : nullptr,
          end < marks.size() ? &marks[end] : nullptr};
}

Status ambiguous_time_error(const ClockStep& step) {
  const auto text = [](const Mark& mark) { return revision_text(mark.revision, mark.unix_ms); };
  const Mark& first = step.agreed_before != nullptr ? *step.agreed_before : step.late.front();
  const Mark& last = step.agreed_after != nullptr ? *step.agreed_after : step.early.back();
  return Status(Code::kOutOfRange, "that time is ambiguous: the clock went back between " + text(step.late.back()) + " and " +
                                       text(step.early.front()) + ", so it may mean any state from " + text(first) + " to " +
                                       text(last) + "; use --revision");
}

Status narrow(const ClockStep& step, int64_t unix_ms, TimeBounds* bounds) {
  if (step.agreed_after != nullptr && step.agreed_after->unix_ms <= unix_ms) return {};
  if (step.agreed_before != nullptr && step.agreed_before->unix_ms > unix_ms) return {};
  const int64_t error_ms = to_ms(kClockErrorMin);
  const bool was_ahead = std::ranges::all_of(step.late, [&](const Mark& mark) { return mark.unix_ms > unix_ms + error_ms; });
  const bool was_behind = std::ranges::all_of(step.early, [&](const Mark& mark) { return mark.unix_ms < unix_ms - error_ms; });
  // The entries of the wrong clock were applied at some time between their neighbours.
  if (was_ahead && !was_behind && step.early.front().unix_ms <= unix_ms) {
    bounds->certain = std::max(bounds->certain, step.late.back().index);
  } else if (was_behind && !was_ahead && step.late.back().unix_ms > unix_ms) {
    bounds->too_late = std::min(bounds->too_late, step.late.back().index + 1);
  } else {
    return ambiguous_time_error(step);
  }
  return bounds->certain < bounds->too_late ? Status() : ambiguous_time_error(step);
}

}  // namespace

Result<TimeBounds> find_time_bounds(Archive& archive, const Timeline& timeline, int64_t unix_ms, int64_t previous_end_ms) {
  Result<std::vector<Mark>> marks = MarkSampler(archive, timeline).sample(unix_ms);
  if (!marks.ok()) return marks.status();
  // Before the first chunk, the first full copy and the previous timeline show what time it was.
  const Result<Header> copy =
      timeline.copies.empty() ? Status(Code::kNotFound, "") : archive.peek(timeline.copies.front().name);
  if (!copy.ok() && !is_lost_file(copy.status())) return copy.status();
  if (copy.ok() && (marks->empty() || copy->last < marks->front().index)) {
    marks->insert(marks->begin(), {copy->last, copy->unix_ms, copy->revision});
  }
  if (previous_end_ms != 0 && !marks->empty())
    marks->insert(marks->begin(), {Index(0), previous_end_ms, marks->front().revision});

  TimeBounds bounds;
  for (size_t at = 1; at < marks->size(); ++at) {
    if ((*marks)[at].unix_ms + kClockSkewMs >= (*marks)[at - 1].unix_ms) continue;
    if (Status narrowed = narrow(step_before(*marks, at), unix_ms, &bounds); !narrowed.ok()) return narrowed;
  }
  const auto later = std::ranges::find_if(
      *marks, [&](const Mark& mark) { return mark.index > bounds.certain && mark.unix_ms > unix_ms + kClockSkewMs; });
  if (later != marks->end()) bounds.too_late = std::min(bounds.too_late, later->index);
  return bounds;
}

}  // namespace backup
