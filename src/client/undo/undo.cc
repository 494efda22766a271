// An undo works on one window of keys at a time: the lowest touched keys that fit in `window_bytes`.
//
//   revision   first-1 | first ... last | ... checked | ... our transactions
//                        1. which keys    2. deletes    3. writes that compare; 4. deletes again
//
// A comparison detects any later write to a key, except one that leaves an absent key absent: a put followed by a delete. So
// step 2 looks for deletes in the history. Step 4 finds those that raced with step 3, and deletes such a key again.
//
// A watch costs the member all events of its revisions, whatever its keys, so later windows avoid it. If all changes from the
// first to the last revision were in the set, their step 1 compares the keys of two revisions. Their step 2 begins where an
// earlier one has left off.
#include "client/undo/undo.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>

namespace client {

using base::Result;
using base::Status;

namespace {

constexpr size_t kWindowEntryBytes = 144;  // besides the key
constexpr size_t kKnownLeasesMax = 10'000;

// The part of a span that the windows so far have left.
struct Rest {
  KeySpan keys;
  bool is_first_window = true;
  bool are_all_chosen = false;  // known after the first window: each change of the keys is in the set
  int64_t deletes_from = 0;     // none of the keys was deleted after the last revision of the undo and before this one
};

class UndoWindow {
 public:
  UndoWindow(const asio::any_io_executor& executor, ClusterApi& cluster, History& history, const UndoRequest& request,
             RevertObserver& observer, Rest rest)
      : executor_(executor),
        cluster_(cluster),
        history_(history),
        live_(cluster),
        request_(request),
        observer_(observer),
        rest_(std::move(rest)),
        keys_(rest_.keys),
        old_values_(history, request.write.txn_ops_max),
        writer_(executor, cluster, request.write, observer, std::bind_front(&UndoWindow::on_applied, this)) {}

  asio::awaitable<Status> run() {
    Status status = co_await find_keys();
    if (status.ok()) status = co_await find_later_deletes();
    if (status.ok()) status = co_await revert_all();
    const Status drained = co_await writer_.drain();
    const Status withdrawn = co_await withdraw_raced_puts();
    co_return !status.ok() ? status : !drained.ok() ? drained : withdrawn;
  }

  // What is left after run(), if anything.
  std::optional<Rest> rest() const {
    if (!is_full_) return std::nullopt;
    return Rest{{keys_.end, rest_.keys.end}, false, rest_.are_all_chosen, rest_.deletes_from};
  }

 private:
  struct Touched {
    int64_t expected_revision = 0;  // as in KeyRevert
    int64_t recreated_at = 0;       // by this undo
    int64_t old_revision = 0;       // just before its newest run of changes in the set
    bool existed_before = false;    // at that revision
    bool is_overwritten = false;    // by a change that is not in the set
    bool has_earlier_run = false;
    bool was_deleted = false;  // in the newest run; it may have been created again, as a lock by its next holder
  };

  // --- 1 ---

  asio::awaitable<Status> find_keys() {
    asio::awaitable<Status> search = rest_.are_all_chosen ? find_keys_in_states() : find_keys_in_events();
    const Status status = co_await std::move(search);
    for (auto at = touched_.begin(); at != touched_.end() && status.ok();) {
      auto& [key, touched] = *at;
      if (touched.has_earlier_run) observer_.skip(key, SkipReason::kEarlierChange);
      const bool cancels_out = touched.expected_revision == 0 && !touched.existed_before;
      if (touched.is_overwritten) touched.expected_revision = KeyRevert::kDeletedSince;
      at = cancels_out ? touched_.erase(at) : std::next(at);
    }
    co_return status;
  }

  asio::awaitable<Status> find_keys_in_events() {
    const ChangeSet& changes = request_.changes;
    std::string highest;
    bool are_all_chosen = true;
    EventQuery query{keys_, changes.first(), changes.last(), false, changes.needs_stamps()};
    History::Visit visit = [&](const KeyEvent& event) {
      const ChangeSet::Match match = changes.match(event);
      if (match == ChangeSet::Match::kUnknown && rest_.is_first_window) ++observer_.counts.unstamped;
      if (match != ChangeSet::Match::kYes) {
        are_all_chosen = false;
        if (const auto found = touched_.find(event.key); found != touched_.end()) found->second.is_overwritten = true;
        return observer_.on_progress();
      }
      if (event.key > highest) highest = event.key;
      const int64_t revision = event.kind == KeyEvent::Kind::kDeleted ? 0 : event.revision;
      if (!is_full_ || event.key < keys_.end) {
        touch(event.key, revision, event.revision - 1, event.kind != KeyEvent::Kind::kCreated);
      }
      return observer_.on_progress();
    };
    const Status status = co_await history_.events(std::move(query), std::move(visit));
    rest_.keys.end = highest + '\0';
    rest_.are_all_chosen = are_all_chosen;
    co_return status;
  }

  asio::awaitable<Status> find_keys_in_states() {
    constexpr auto kOmit = SpanReader::Values::kOmit;
    const int64_t before = request_.changes.first() - 1;
    SpanMerger states(SpanReader(history_, keys_, before, kOmit), SpanReader(history_, keys_, request_.changes.last(), kOmit));
    while (!is_full_) {
      Status status = observer_.on_progress();
      if (status.ok() && states.needs_pages()) status = co_await states.read_pages();
      if (!status.ok()) co_return status;
      const std::optional<SpanMerger::Pairs> pairs = states.take();
      if (!pairs) break;
      const int64_t revision = pairs->now != nullptr ? pairs->now->mod_revision() : 0;
      if (revision != 0 && revision <= before) continue;
      if (revision != 0 && pairs->old != nullptr && pairs->now->create_revision() > before)
        touch(pairs->key(), 0, before, true);
      touch(pairs->key(), revision, before, pairs->old != nullptr);
    }
    co_return Status();
  }

  // `revision` 0: the key is deleted. The next two count only if this begins a run. A full window drops its highest keys.
  void touch(std::string_view key, int64_t revision, int64_t old_revision, bool existed) {
    const size_t known = touched_.size();
    Touched& touched = touched_.try_emplace(touched_.end(), std::string(key))->second;
    touched.expected_revision = revision;
    if (touched_.size() > known) bytes_ += key.size() + kWindowEntryBytes;
    if (touched_.size() > known || touched.is_overwritten) {
      touched.has_earlier_run = std::exchange(touched.is_overwritten, false);
      touched.old_revision = old_revision;
      touched.existed_before = existed;
      touched.was_deleted = false;
    }
    touched.was_deleted = touched.was_deleted || revision == 0;
    while (bytes_ > request_.window_bytes && touched_.size() > 1) {
      is_full_ = true;
      keys_.end = std::move(touched_.extract(std::prev(touched_.end())).key());
      bytes_ -= keys_.end.size() + kWindowEntryBytes;
    }
  }

  // --- 2 ---

  asio::awaitable<Status> find_later_deletes() {
    const auto is_deleted = [](const auto& entry) { return entry.second.expected_revision == 0; };
    const auto lowest = std::find_if(touched_.begin(), touched_.end(), is_deleted);
    if (lowest == touched_.end()) co_return Status();
    deleted_ = {lowest->first, std::find_if(touched_.rbegin(), touched_.rend(), is_deleted)->first + '\0'};
    const Result<int64_t> current = co_await live_.current_revision(deleted_);
    if (!current.ok()) co_return current.status();
    checked_revision_ = *current;
    EventQuery query{deleted_, std::exchange(rest_.deletes_from, checked_revision_ + 1), checked_revision_, true};
    if (is_full_) query.keys.end = rest_.keys.end;
    History::Visit visit = [this](const KeyEvent& event) {
      if (is_full_ && event.key >= keys_.end) rest_.deletes_from = std::min(rest_.deletes_from, event.revision);
      if (const auto found = touched_.find(event.key); found != touched_.end()) {
        found->second.expected_revision = KeyRevert::kDeletedSince;
      }
      return observer_.on_progress();
    };
    co_return co_await history_.events(std::move(query), std::move(visit));
  }

  // --- 3 ---

  // Created keys are deleted first, because the others may need their room in a quota.
  asio::awaitable<Status> revert_all() {
    std::vector<KeyAt> created, existing;
    for (const auto& [key, touched] : touched_)
      (touched.existed_before ? existing : created).push_back({key, touched.old_revision});
    Status status = co_await revert(created);
    if (status.ok()) status = co_await writer_.drain();
    if (status.ok()) status = co_await revert(existing);
    if (status.ok()) status = co_await writer_.finish();
    co_return status;
  }

  asio::awaitable<Status> revert(std::span<const KeyAt> keys) {
    while (!keys.empty()) {
      Result<KeyReader::Pairs> old = co_await old_values_.read_some(keys);
      if (!old.ok()) co_return old.status();
      GuardedWriter::Batch batch = reverts_of(keys, *old);
      keys = keys.subspan(batch.size());
      Status status = co_await check(batch);
      for (KeyRevert& next : batch) {
        if (status.ok() && writer_.is_full_for(next)) status = co_await writer_.flush();
        if (status.ok()) writer_.add(std::move(next));
      }
      if (status.ok()) status = observer_.on_progress();
      if (!status.ok()) co_return status;
    }
    co_return Status();
  }

  GuardedWriter::Batch reverts_of(std::span<const KeyAt> keys, KeyReader::Pairs& old) const {
    GuardedWriter::Batch batch(old.size());
    auto touched = touched_.find(keys[0].key);
    for (size_t i = 0; i < batch.size(); ++i) {
      while (touched->first != keys[i].key) ++touched;
      batch[i].key = touched->first;
      batch[i].expected_revision = touched->second.expected_revision;
      std::optional<mvccpb::KeyValue>& pair = old[i];
      if (!pair) continue;
      batch[i].value = std::move(*pair->mutable_value());
      batch[i].lease = pair->lease();
    }
    return batch;
  }

  // Drops the keys that need no write or must not get one. Deleted keys without a lease, the usual case, are not read first:
  // the writer does that if their transaction fails.
  asio::awaitable<Status> check(GuardedWriter::Batch& batch) {
    const bool announces = request_.announces || request_.write.dry_run;
    bool must_compare = announces;
    if (lease_lives_.size() > kKnownLeasesMax) lease_lives_.clear();
    for (KeyRevert& next : batch) {
      must_compare = must_compare || next.expected_revision != 0 || next.lease != 0;
      if (next.lease == 0) continue;
      if (!lease_lives_.contains(next.lease)) {
        const Result<etcdserverpb::LeaseTimeToLiveResponse> lease = co_await cluster_.time_to_live(next.lease);
        if (!lease.ok()) co_return lease.status();
        lease_lives_[next.lease] = lease->ttl() >= 0;
      }
      if (lease_lives_[next.lease]) {
        if (request_.spares_deleted_leased && touched_.at(next.key).was_deleted) next.lease_skip = SkipReason::kLeaseAlive;
      } else if (request_.drops_ended_leases) {
        next.lease = 0;
      } else {
        next.lease_skip = SkipReason::kLeased;
      }
    }
    if (!must_compare) co_return Status();
    const auto announce = announces ? GuardedWriter::Announce::kYes : GuardedWriter::Announce::kNo;
    co_return co_await writer_.compare(batch, announce);
  }

  void on_applied(const GuardedWriter::Batch& batch, int64_t revision) {
    ++transactions_;
    written_revision_ = std::max(written_revision_, revision);
    auto touched = touched_.end();
    for (const KeyRevert& applied : batch) {
      if (touched == touched_.end() || touched->first != applied.key) touched = touched_.find(applied.key);
      if (applied.expected_revision == 0) touched->second.recreated_at = revision;
      ++touched;
    }
  }

  // --- 4 ---

  asio::awaitable<Status> withdraw_raced_puts() {
    const bool have_others_written = checked_revision_ > 0 && written_revision_ - checked_revision_ > transactions_;
    if (!have_others_written) co_return Status();
    EventQuery query{deleted_, checked_revision_ + 1, written_revision_, true};
    History::Visit visit = [this](const KeyEvent& event) {
      const auto found = touched_.find(event.key);
      if (found != touched_.end() && event.revision < found->second.recreated_at) {
        found->second.expected_revision = KeyRevert::kDeletedSince;
      }
      return Status();
    };
    // An interrupted undo must get through this step too, so the observer is not asked.
    const Status status = co_await live_.events(std::move(query), std::move(visit));
    RevertObserver unobserved;
    GuardedWriter writer(executor_, cluster_, request_.write, unobserved);
    for (const auto& [key, touched] : touched_) {
      if (touched.recreated_at == 0 || touched.expected_revision != KeyRevert::kDeletedSince) continue;
      KeyRevert withdrawal{key, touched.recreated_at, std::nullopt};
      if (writer.is_full_for(withdrawal)) (void)co_await writer.flush();
      writer.add(std::move(withdrawal));
      --observer_.counts.restored;
      observer_.skip(key, SkipReason::kWrittenSince);
    }
    const Status written = co_await writer.finish();
    co_return status.ok() ? written : status;
  }

  const asio::any_io_executor executor_;
  ClusterApi& cluster_;
  History& history_;
  LiveHistory live_;
  const UndoRequest& request_;
  RevertObserver& observer_;
  Rest rest_;
  KeySpan keys_;
  bool is_full_ = false;  // touched keys begin again at the end of keys_
  std::map<std::string, Touched, std::less<>> touched_;
  size_t bytes_ = 0;
  KeySpan deleted_;  // covers the keys that are absent at the last revision
  int64_t checked_revision_ = 0, written_revision_ = 0, transactions_ = 0;
  std::map<int64_t, bool> lease_lives_;
  KeyReader old_values_;
  GuardedWriter writer_;
};

}  // namespace

asio::awaitable<Status> undo(ClusterApi& cluster, History& history, UndoRequest request, RevertObserver& observer) {
  const asio::any_io_executor executor = co_await asio::this_coro::executor;
  if (request.changes.empty()) co_return Status();
  for (const KeySpan& keys : request.keys) {
    for (std::optional<Rest> rest = Rest{keys, true, false, request.changes.last() + 1}; rest;) {
      UndoWindow window(executor, cluster, history, request, observer, std::move(*rest));
      const Status status = co_await window.run();
      if (!status.ok()) co_return status;
      rest = window.rest();
    }
  }
  co_return Status();
}

}  // namespace client
