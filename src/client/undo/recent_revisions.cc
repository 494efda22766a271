#include "client/undo/recent_revisions.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "client/stamp_text.h"
#include "wire/etcd_errors.h"

namespace client {

using base::Result;
using base::Status;

namespace {

constexpr int64_t kSearchGrowth = 8;

using Summaries = std::map<int64_t, RevisionSummary>;

// Keeps only the `limit` newest revisions that match the search.
class Summarizer {
 public:
  Summarizer(const std::string& search, size_t limit) : search_(absl::AsciiStrToLower(search)), limit_(limit) {}

  Status add(const KeyEvent& event) {
    if (!summaries_.contains(event.revision)) {
      settle();
      unmatched_ = event.revision;
    }
    RevisionSummary& summary = summaries_[event.revision];
    std::string& prefix = summary.common_prefix;
    if (std::exchange(summary.revision, event.revision) == 0) prefix = summary.first_key = event.key;
    if (!event.key.starts_with(prefix)) prefix.erase(std::ranges::mismatch(prefix, event.key).in1, prefix.end());
    if (!summary.has_match && (matches(event.key) || matches(author_text(*event.stamp)))) {
      summary.has_match = true;
      if (unmatched_ == event.revision) unmatched_ = 0;
      // The key that was searched for must be among the names.
      if (summary.sample.names.size() == KeySample::kNamesMax) summary.sample.names.pop_back();
    }
    summary.sample.add(event.key);
    using enum KeyEvent::Kind;
    ++(event.kind == kDeleted ? summary.deleted : event.kind == kChanged ? summary.changed : summary.created);
    return {};
  }

  // Events that are added after this count for these revisions even if they do not match.
  Summaries take() {
    settle();
    for (const auto& [revision, summary] : summaries_) matched_.insert(revision);
    return std::exchange(summaries_, {});
  }

 private:
  bool matches(std::string_view text) const {
    return search_.empty() || absl::AsciiStrToLower(std::string(text)).contains(search_);
  }

  void settle() {
    if (!matched_.contains(unmatched_)) summaries_.erase(unmatched_);
    unmatched_ = 0;
    if (summaries_.size() > limit_) summaries_.erase(summaries_.begin());
  }

  const std::string search_;
  const size_t limit_;
  Summaries summaries_;
  std::set<int64_t> matched_;
  int64_t unmatched_ = 0;  // the revision that was begun last, until one of its events matches
};

asio::awaitable<Result<Summaries>> summarize_revisions(History& history, const RevisionQuery& query, int64_t first,
                                                       int64_t last, size_t limit) {
  Summarizer summarizer(query.search, limit);
  const History::Visit visit = std::bind_front(&Summarizer::add, &summarizer);
  Summaries summaries;
  // A revision may match only in a later span, when its events in the earlier ones are gone.
  for (int passes = !query.search.empty() && query.keys.size() > 1 ? 2 : 1; passes > 0; --passes) {
    for (const KeySpan& keys : query.keys) {
      EventQuery events{keys, first, last, query.only_deletes, /*with_stamps=*/!query.search.empty()};
      const Status status = co_await history.events(std::move(events), visit);
      if (!status.ok()) co_return status;
    }
    summaries = summarizer.take();
  }
  if (!query.with_stamps) co_return summaries;
  std::vector<KeyAt> keys;
  for (const auto& [revision, summary] : summaries) keys.push_back({summary.first_key, revision});
  const Result<stamppb::StampsResponse> found = co_await read_stamps(history, std::move(keys));
  if (!found.ok()) co_return found.status();
  for (int next = 0; auto& [revision, summary] : summaries) summary.stamp = found->stamps(next++);
  co_return summaries;
}

}  // namespace

// A watch only runs forwards, so this searches ever larger runs of revisions, each ending where the previous one began.
asio::awaitable<Result<RecentRevisions>> recent_revisions(History& history, RevisionQuery query) {
  Result<History::Bounds> bounds = co_await history.bounds(query.keys.front());
  if (!bounds.ok()) co_return bounds.status();
  RecentRevisions recent;
  recent.current = bounds->current;
  int64_t last = query.before > 0 ? std::min(query.before - 1, bounds->current) : bounds->current;
  const int64_t too_old = std::max(last - kRevisionsSearchedMax, query.after);
  auto run = static_cast<int64_t>(std::min<size_t>(query.limit, kRevisionsSearchedMax));
  while (recent.revisions.size() < query.limit && last > std::max(bounds->oldest, too_old)) {
    const int64_t first = std::max({last - run, bounds->oldest, too_old}) + 1;
    Result<Summaries> found = co_await summarize_revisions(history, query, first, last, query.limit - recent.revisions.size());
    if (wire::etcd_errors::kCompacted.matches(found.status())) {
      bounds = co_await history.bounds(query.keys.front());
      if (!bounds.ok()) co_return bounds.status();
      continue;
    }
    if (!found.ok()) co_return found.status();
    for (auto at = found->rbegin(); at != found->rend(); ++at) recent.revisions.push_back(std::move(at->second));
    last = (recent.revisions.size() == query.limit ? recent.revisions.back().revision : first) - 1;
    run *= kSearchGrowth;
  }
  if (last > std::max(bounds->oldest, query.after)) recent.continue_before = last + 1;
  if (bounds->oldest > 1) recent.compacted = bounds->oldest;
  co_return recent;
}

}  // namespace client
