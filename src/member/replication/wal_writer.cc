#include "member/replication/wal_writer.h"

#include <algorithm>
#include <iterator>

#include "base/log.h"
#include "base/verify.h"
#include "datadir/data_dir.h"
#include "datadir/received_database.h"
#include "member/metrics.h"
#include "member/replication/timed_snap_save.h"

namespace member {
namespace {

using base::Index;
using base::Status;
using base::Term;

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

// Several requests that share one write and one sync.
struct WalWriter::Job {
  storage::WalBatch batch;
  TimedSnapSave snap_save;
  std::vector<storage::WalEntry> entries;
  std::vector<raft::Message> responses;
  std::optional<storage::WalSnapshot> record;
  raft::SnapshotPtr received;  // set if `record` is that of a received snapshot
  Status result;
  bool wants_preallocation = false;
  base::Duration write_took{0}, sync_took{0};
};

WalWriter::WalWriter(Parts parts, std::unique_ptr<storage::Wal> wal, const storage::HardState& state, Index last)
    : parts_(std::move(parts)),
      wal_(std::move(wal)),
      snap_dir_(parts_.environment.files, parts_.config.snap_dir()),
      job_(std::make_unique<Job>()),
      state_(state),
      saved_(last) {}

WalWriter::~WalWriter() = default;

void WalWriter::enqueue(raft::Message request) {
  // The new entries may replace some that are on disk.
  if (!request.entries.empty()) saved_ = std::min(saved_, Index(request.entries.front().index - 1));
  queue_.push_back(std::move(request));
}

std::optional<std::vector<raft::Message>> WalWriter::take_commit_only() {
  if (busy_ || queue_.empty()) return std::nullopt;
  raft::Message& front = queue_.front();
  const bool same_vote = front.term == Term(0) || (front.term == state_.term && front.vote == state_.vote);
  if (!same_vote || !front.entries.empty() || front.snapshot != nullptr) return std::nullopt;
  if (front.term != Term(0)) {
    state_.commit = front.commit;
    state_unsaved_ = true;
  }
  std::vector<raft::Message> responses = std::move(front.responses);
  queue_.pop_front();
  return responses;
}

void WalWriter::start_batch() {
  if (busy_ || (queue_.empty() && !record_ && !save_commit_)) return;
  Job& job = *job_;
  fill(job);
  wal_->encode(job.entries, state_unsaved_ ? state_ : storage::HardState(), &job.batch, job.record ? &*job.record : nullptr);
  state_unsaved_ = save_commit_ = false;
  busy_ = true;
  batch_began_ = parts_.environment.loop.clock().now();
  parts_.environment.disk.submit([this] { write(*job_); }, [this] { finish_batch(); });
}

// A received snapshot is a batch of its own, because it is installed between the entries before and after it:
//
//   queue_   [entries 5 6] [entries 7] [snapshot 90] [entries 91]
//             batch 1 --------------->  batch 2 -->   batch 3
void WalWriter::fill(Job& job) {
  job.record = std::exchange(record_, std::nullopt);
  job.entries.clear();
  job.responses.clear();
  job.received.reset();
  for (bool first = true; !queue_.empty() && job.received == nullptr; first = false) {
    raft::Message& request = queue_.front();
    if (request.snapshot != nullptr) {
      if (!first || job.record) break;
      job.received = request.snapshot;
      job.record = storage::WalSnapshot{job.received->index, job.received->term, job.received->conf_state};
    }
    for (const raft::Entry& entry : request.entries) {
      job.entries.push_back({entry.term, entry.index, static_cast<uint32_t>(entry.type), entry.data});
    }
    if (request.term != Term(0)) {
      state_ = {request.term, request.vote, request.commit};
      state_unsaved_ = true;
    }
    std::ranges::move(request.responses, std::back_inserter(job.responses));
    queue_.pop_front();
  }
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
  update_saved(job);
  if (job.record) release_segments(job);
  if (job.received != nullptr) return parts_.on_snapshot_saved(std::move(job.received), std::exchange(job.responses, {}));
  busy_ = false;
  parts_.on_batch_saved(std::exchange(job.responses, {}));
  if (!busy_ && job.wants_preallocation) preallocate();
}

void WalWriter::resume() {
  VERIFY(busy_);
  busy_ = false;
}

// Queued entries may replace some that were just written:
//
//   on disk   1 2 3 4 5 6      queued   [4 5]      saved_ = 3
void WalWriter::update_saved(const Job& job) {
  if (job.received != nullptr) saved_ = job.received->index;
  if (!job.entries.empty()) saved_ = job.entries.back().index;
  for (const raft::Message& queued : queue_) {
    if (!queued.entries.empty()) saved_ = std::min(saved_, Index(queued.entries.front().index - 1));
  }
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
      [this, first_locked] {
        first_locked_ = *first_locked;
        purge();
      });
}

// On the helper thread, because removing a segment takes as long as many syncs.
void WalWriter::purge() {
  if (parts_.config.max_wals == 0) return;
  const size_t held_max = storage::wal_segments_held_max(parts_.store_bytes());
  const auto remove = [this, first_locked = first_locked_, needed = parts_.wal_needed_from(), held_max] {
    const std::string dir = parts_.config.effective_wal_dir();
    const base::Result<uint64_t> room = parts_.environment.files.free_bytes(dir);
    const bool is_short =
        room.ok() && *room < storage::kWalShortDiskSegments * datadir::wal_options(parts_.config).segment_bytes;
    const size_t keep_count = is_short ? 1 : parts_.config.max_wals;
    Status purged = storage::Wal::purge(parts_.environment.files, dir, keep_count, first_locked, needed, held_max).status();
    if (purged.ok() && is_short) purged = storage::Wal::drop_surplus_spare(parts_.environment.files, dir);
    if (!purged.ok()) base::log::warn("failed to purge WAL files", {{"error", purged}});
  };
  parts_.environment.helper.submit(remove, [] {});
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
