#include "backup/live/housekeeper.h"

#include "backup/prune.h"
#include "backup/time_text.h"
#include "base/brief_log.h"
#include "base/log.h"

namespace backup {
namespace {

using base::Result;

// The listing of an append-only store is long, so merges are less frequent there.
constexpr size_t kAppendOnlyMergeAt = 16 * kMergedFiles;

}  // namespace

void Housekeeper::watch_clock() {
  const int64_t offset = unix_ms(member_.loop().clock()) - to_ms(member_.now().time_since_epoch());
  const int64_t step = offset - clock_offset_ms_.value_or(offset);
  if (!clock_offset_ms_) steady_since_ = member_.now();
  clock_offset_ms_ = offset;
  if (std::abs(step) < to_ms(kClockStep)) return;
  steady_since_ = member_.now();
  no_pruning_until_ = member_.now() + kNoPruningAfterStep;
  base::log::warn("the system clock jumped; times in the backup jump with it, and pruning is paused",
                  {{"step", base::log::duration_text(step * kNsPerMs)}, base::log::begins("backup clock")});
}

void Housekeeper::merge_if_due(const Header& last) {
  if (last_chunk_ != last.last) new_chunks_ += last_chunk_ ? 1 : kMergedFiles;
  last_chunk_ = last.last;
  if (new_chunks_ >= merge_at_ && !*merging_) merge(last.timeline);
}

void Housekeeper::cancel_merge() {
  *merging_ = false;
  last_chunk_.reset();
}

void Housekeeper::merge(const TimelineId& timeline) {
  new_chunks_ = 0;
  merging_ = std::make_shared<std::atomic<bool>>(true);
  const auto round = std::make_shared<Result<Merger::Round>>(Merger::Round());
  const auto is_append_only = std::make_shared<bool>(false);
  io_.submit(
      [round, is_append_only, merger = merger_, keep_running = merging_, id = member_.cluster_id(),
       timeline](Archive& archive) {
        const Result<Cluster> cluster = archive.list_cluster(id);
        *round = cluster.ok() ? merger->run(archive, *cluster, timeline, *keep_running) : cluster.status();
        *is_append_only = merger->append_only();
      },
      [this, round, is_append_only, keep_running = merging_] {
        *keep_running = false;
        merge_at_ = *is_append_only ? kAppendOnlyMergeAt : kMergedFiles;
        if (!round->ok())
          return base::log::warn("cannot merge log chunks of the backup",
                                 {{"error", round->status()}, base::log::begins("backup merge")});
        base::log::notice_end("backup merge", "log chunks of the backup are merged again");
        if (round->value().append_only) base::log::info("the backup storage refuses removals; merged chunks keep their inputs");
        if (round->value().damage.ok()) return;
        base::log::error("found damage while merging log chunks of the backup", {{"error", round->value().damage}});
        on_damage_();
      });
}

void Housekeeper::prune() {
  if (keep_ == base::Duration(0) || member_.now() < no_pruning_until_) return;
  base::log::notice_end("backup clock", "pruning of the backup has resumed");
  const Retention retention{unix_ms(member_.loop().clock()), to_ms(keep_), to_ms(member_.now() - steady_since_)};
  io_.submit(
      [retention, id = member_.cluster_id()](Archive& archive) {
        const Result<Cluster> cluster = archive.list_cluster(id);
        const Result<uint64_t> removed =
            cluster.ok() ? backup::prune(archive, *cluster, retention_start(archive, *cluster, retention), retention.now_ms)
                         : cluster.status();
        if (removed.ok()) base::log::notice_end("backup pruning", "old backups can be removed again");
        if (!removed.ok()) {
          base::log::warn("cannot remove old backups", {{"error", removed.status()}, base::log::begins("backup pruning")});
        } else if (*removed > 0) {
          base::log::info("removed old backups", {{"files", *removed}, base::log::shown()});
        }
      },
      [] {});
}

}  // namespace backup
