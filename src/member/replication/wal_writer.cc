#include "member/replication/wal_writer.h"

#include <algorithm>
#include <vector>

#include "base/brief_log.h"
#include "base/log.h"
#include "base/verify.h"
#include "datadir/received_database.h"
#include "datadir/repair/log_repair.h"
#include "member/metrics.h"
#include "member/replication/timed_snap_save.h"

namespace member {
namespace {

using base::Status;

constexpr auto kSlowSync = std::chrono::seconds(1);

// Disk thread. Leaders from 3.8 on send no v2 store JSON, but etcd 3.6 does not start from a .snap file without it.
storage::SnapFile snap_file_of(io::Disk& disk, const std::string& dir_path, const raft::Snapshot& snapshot) {
  storage::SnapFile file{snapshot.index, snapshot.term, snapshot.conf_state, snapshot.data};
  if (file.data.empty()) {
    base::Result<std::string> json = datadir::v2_store_json_of(disk, datadir::received_database_path(dir_path, file.index));
    if (json.ok()) file.data = std::move(*json);  // An unreadable database is reported by the install that follows.
  }
  return file;
}

}  // namespace

// One write and one sync.
struct WalWriter::Job {
  storage::WalBatch batch;
  TimedSnapSave snap_save;
  std::vector<storage::WalEntry> entries;
  bool raft_waits = false;  // false: it has only a commit index or the record of a local snapshot
  std::optional<storage::WalSnapshot> record;
  raft::SnapshotPtr received;          // set if `record` is that of a received snapshot
  std::function<void()> on_restarted;  // set if the batch restarts the log
  Status result;
  bool wants_preallocation = false;
  base::Duration write_took{0}, sync_took{0};
};

WalWriter::WalWriter(Parts parts, std::unique_ptr<storage::Wal> wal, const storage::HardState& state,
                     storage::WalSnapshot snapshot)
    : parts_(std::move(parts)),
      wal_(std::move(wal)),
      snap_dir_(parts_.environment.files, parts_.config.snap_dir()),
      snapshot_(std::move(snapshot)),
      job_(std::make_unique<Job>()),
      state_(state) {}

WalWriter::~WalWriter() = default;

void WalWriter::start_batch() {
  if (busy_) return;
  std::optional<raft::Save> save = parts_.raft.take_save();
  const storage::HardState state = save ? save->state : parts_.raft.hard_state();
  const bool is_commit_due = std::exchange(save_commit_, false) && state != state_;
  const bool restarts = on_restarted_ && parts_.raft.pending_snapshot() == nullptr;
  if (!save && !record_ && !is_commit_due && !restarts) return;
  Job& job = *job_;
  job.raft_waits = save.has_value();
  job.on_restarted = restarts ? std::exchange(on_restarted_, nullptr) : nullptr;
  raft::Save content = std::move(save).value_or(raft::Save());
  const raft::Log& log = parts_.raft.log();
  if (restarts) content.entries = log.slice(log.first_index(), log.last_index() + 1);
  fill(job, std::move(content));
  if (job.record && job.record->index >= snapshot_.index) snapshot_ = *job.record;
  if (restarts) {
    job.record = snapshot_;
    wal_->encode_restart(job.entries, snapshot_, state, &job.batch);
  } else {
    wal_->encode(job.entries, state != state_ ? state : storage::HardState(), &job.batch, job.record ? &*job.record : nullptr);
  }
  state_ = state;
  busy_ = true;
  batch_began_ = parts_.environment.loop.clock().now();
  parts_.environment.disk.submit([this] { write(*job_); }, [this] { finish_batch(); });
}

void WalWriter::fill(Job& job, raft::Save save) {
  job.entries.clear();
  for (raft::Entry& entry : save.entries) {
    job.entries.push_back({entry.term, entry.index, static_cast<uint32_t>(entry.type), std::move(entry.data)});
  }
  job.record = std::exchange(record_, std::nullopt);
  job.received = std::move(save.snapshot);
  // A received snapshot is newer than any local one.
  if (job.received != nullptr) job.record = {job.received->index, job.received->term, job.received->conf_state};
}

// Disk thread. The .snap file is written before the record that refers to it.
void WalWriter::write(Job& job) {
  const base::Clock& clock = parts_.environment.loop.clock();
  const base::Instant before = clock.now();
  base::Instant written = before;
  job.result = Status();
  if (job.received != nullptr) {
    FAILPOINT(raftBeforeSaveSnap);
    const storage::SnapFile file = snap_file_of(parts_.environment.files, parts_.config.snap_dir(), *job.received);
    job.result = job.snap_save.save(snap_dir_, file, clock);
  }
  if (job.record) FAILPOINT(raftBeforeWALSaveSnaphot);
  if (job.result.ok()) job.result = wal_->write(job.batch, [&written, &clock] { written = clock.now(); });
  if (job.received != nullptr) FAILPOINT(raftAfterSaveSnap);
  if (job.result.ok() && job.on_restarted) {
    datadir::set_old_segments_aside(parts_.environment.files, parts_.config.effective_wal_dir());
  }
  job.write_took = written - before;
  job.sync_took = clock.now() - written;
  job.wants_preallocation = job.result.ok() && wal_->wants_preparing();
}

void WalWriter::finish_batch() {
  Job& job = *job_;
  batch_time_ = std::max(parts_.environment.loop.clock().now() - batch_began_, batch_time_ - batch_time_ / 8);
  if (!job.result.ok()) {
    base::fatal("raft log: the state of the disk is unknown after a failed write: " + job.result.to_string());
  }
  if (!FAILPOINT_PASS(raftAfterSave, after_save_, parts_.environment.loop, [this] { finish_batch(); })) return;
  record_metrics(job);
  if (job.record) release_segments(job);
  if (job.on_restarted) {
    job.batch = {};  // It was as large as the log.
    std::exchange(job.on_restarted, nullptr)();
  }
  if (job.received != nullptr) return parts_.on_snapshot_saved(*job.received);
  busy_ = false;
  if (job.raft_waits) parts_.raft.on_saved();
  parts_.on_batch_saved();
  if (!busy_ && job.wants_preallocation) preallocate();
}

void WalWriter::on_snapshot_installed() {
  VERIFY(busy_ && job_->received != nullptr);
  busy_ = false;
  parts_.raft.on_saved();
}

void WalWriter::record_metrics(const Job& job) {
  Metrics& metrics = parts_.environment.metrics;
  if (job.received != nullptr) job.snap_save.record(metrics);
  metrics.wal_write_duration.observe_ns(job.write_took.count());
  metrics.wal_write_bytes.add(static_cast<double>(job.batch.bytes()));
  if (!job.batch.must_sync()) return;
  metrics.wal_fsync_duration.observe_ns(job.sync_took.count());
  if (job.sync_took > kSlowSync) {
    base::log::warn("slow fdatasync", {base::log::Field::duration("took", job.sync_took.count()),
                                       base::log::Field::duration("expected-duration", base::Duration(kSlowSync).count())});
  }
}

// Releases only up to the record that is durable. A newer one may still be queued.
void WalWriter::release_segments(const Job& job) {
  auto first_locked = std::make_shared<uint64_t>(0);
  parts_.environment.disk.submit(
      [this, first_locked, index = job.record->index, received = job.received != nullptr] {
        const Status released = wal_->release_to(index);
        if (received) FAILPOINT(raftAfterWALRelease);
        if (!released.ok()) base::log::warn("failed to release WAL files", {{"error", released}});
        *first_locked = wal_->first_locked();
      },
      [this, first_locked, index = job.record->index] {
        released_ = {index, *first_locked};
        purge();
      });
}

// On the helper thread, because removing a segment takes as long as many syncs.
void WalWriter::purge() {
  if (parts_.config.max_wals == 0) return;
  const size_t held_max = storage::wal_segments_held_max(parts_.store_bytes());
  const auto is_short = std::make_shared<bool>(false);
  const auto remove = [this, first_locked = released_.first_locked, needed = parts_.wal_needed_from(), held_max, is_short] {
    const std::string dir = parts_.config.effective_wal_dir();
    const base::Result<uint64_t> room = parts_.environment.files.free_bytes(dir);
    *is_short = room.ok() && *room < storage::kWalShortDiskSegments * wal_->segment_bytes();
    const size_t keep_count = *is_short ? 1 : parts_.config.max_wals;
    Status purged = storage::Wal::purge(parts_.environment.files, dir, keep_count, first_locked, needed, held_max).status();
    if (purged.ok() && *is_short) purged = storage::Wal::drop_surplus_spare(parts_.environment.files, dir);
    if (purged.ok()) return base::log::notice_end("WAL purge", "WAL files are purged again");
    base::log::warn("failed to purge WAL files", {{"error", purged}, base::log::begins("WAL purge")});
  };
  parts_.environment.helper.submit(remove, [this, release = released_, is_short] {
    purged_ = release;
    is_disk_short_ = *is_short;
    parts_.on_purged();
  });
}

// Under a light load, the space is recycled long before the current segment is filled that far.
bool WalWriter::is_full() const {
  return is_disk_short_ && purged_.first_locked < wal_->sequence() && parts_.raft.committed() > purged_.snapshot &&
         wal_->bytes_left() < wal_->segment_bytes() - new_bytes_max();
}

bool WalWriter::is_behind() const {
  if (!is_disk_short_) return false;
  const raft::Log& log = parts_.raft.log();
  uint64_t bytes = 0;
  for (base::Index index = std::max(parts_.raft.saved() + 1, log.first_index()); index <= log.last_index(); ++index) {
    bytes += log.at(index).payload().size();
  }
  return bytes >= new_bytes_max();
}

// While no batch waits, the WAL is zero-filled ahead of the writer, one slice at a time.
void WalWriter::preallocate() {
  if (std::exchange(preallocating_, true)) return;
  auto more = std::make_shared<base::Result<bool>>(false);
  parts_.environment.disk.submit([this, more] { *more = wal_->prepare(); },
                                 [this, more] {
                                   preallocating_ = false;
                                   if (!more->ok())
                                     base::fatal("raft log: cannot prepare space: " + more->status().to_string());
                                   if (**more && !busy_) preallocate();
                                 });
}

}  // namespace member
