// A restore merges the old keys of a span with the present ones, both in key order.
#include <optional>
#include <utility>

#include "client/undo/undo.h"

namespace client {

using base::Status;

namespace {

// What makes `now` equal to `old`, if anything is to be written. At most one of the two is null.
std::optional<KeyRevert> plan_restore(const mvccpb::KeyValue* now, mvccpb::KeyValue* old, const RestoreRequest& request,
                                      RevertObserver& observer) {
  const std::string& key = now != nullptr ? now->key() : old->key();
  const bool loses_lease =
      request.includes_leased && now != nullptr && now->lease() != 0 && old != nullptr && old->lease() != now->lease();
  if (now != nullptr && old != nullptr && now->value() == old->value() && !loses_lease) {
    ++observer.counts.unchanged;
    return std::nullopt;
  }
  // Unlike an undo, this also meets the locks and sessions that their holders have taken or released on purpose.
  if (!request.includes_leased && ((now != nullptr && now->lease() != 0) || (old != nullptr && old->lease() != 0))) {
    observer.skip(key, SkipReason::kLeased);
    return std::nullopt;
  }
  observer.on_planned(key, now != nullptr ? &now->value() : nullptr, old != nullptr ? &old->value() : nullptr);
  KeyRevert revert{key, now != nullptr ? now->mod_revision() : 0, std::nullopt};
  if (old != nullptr) revert.value = std::move(*old->mutable_value());
  return revert;
}

asio::awaitable<Status> merge_spans(SpanMerger& states, const RestoreRequest& request, GuardedWriter& writer,
                                    RevertObserver& observer) {
  for (;;) {
    Status status = observer.on_progress();
    if (status.ok() && states.needs_pages()) status = co_await states.read_pages();
    if (!status.ok()) co_return status;
    const std::optional<SpanMerger::Pairs> pairs = states.take();
    if (!pairs) co_return co_await writer.finish();
    std::optional<KeyRevert> revert = plan_restore(pairs->now, pairs->old, request, observer);
    if (!revert) continue;
    if (writer.is_full_for(*revert)) status = co_await writer.flush();
    if (!status.ok()) co_return status;
    writer.add(std::move(*revert));
  }
}

}  // namespace

asio::awaitable<Status> restore(ClusterApi& cluster, History& history, RestoreRequest request, RevertObserver& observer) {
  const asio::any_io_executor executor = co_await asio::this_coro::executor;
  LiveHistory live(cluster);
  SpanMerger states(SpanReader(history, request.keys, request.revision),
                    SpanReader(live, request.keys, request.present_revision));
  GuardedWriter writer(executor, cluster, request.write, observer,
                       [&observer](const GuardedWriter::Batch&, int64_t revision) { observer.on_written(revision); });
  const Status merged = co_await merge_spans(states, request, writer, observer);
  const Status drained = co_await writer.drain();
  co_return merged.ok() ? drained : merged;
}

}  // namespace client
