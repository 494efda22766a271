// The Raft log on disk, in etcd's own file format (etcd server/storage/wal; layout in README.md here). A folder of segments
// "<sequence>-<first index>.wal", each preallocated, zero-filled ahead of the writer, and locked while it may be needed.
//
// Two threads share a Wal, each its own half:
//   home thread   encode(): turns entries into a WalBatch; cheap, no disk. It runs ahead of the disk.
//   disk thread   write() the batches in the order in which they were encoded; prepare(), release_to(). Blocking.
// No locks: a batch carries all the disk half needs.
//
// Invariants: a batch holds at most one hard state, at its end, and is synced before the next is written, unless only the
// commit index changed. So a record with entries and a hard state and still more behind it was certainly synced.
// After an error of write() the state on disk is unknown: the caller must stop (base::fatal).
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "io/disk.h"
#include "storage/raft_state.h"
#include "storage/wal/record.h"

namespace storage {

inline constexpr uint64_t kWalSegmentBytes = 64'000'000;
// The writer keeps this much zero-filled ahead of itself when there is time, one slice a step.
inline constexpr uint64_t kWalZeroAheadBytes = 4u << 20;
inline constexpr uint64_t kWalZeroSliceBytes = 1u << 20;
// A batch of so many bytes takes longer to write than to make room for: zeros ahead of it would double what goes to disk.
inline constexpr uint64_t kWalBigBatchBytes = 64u << 10;
// How far behind the last good record the reader looks for proof that more was synced.
inline constexpr uint64_t kWalProofBytes = 4u << 20;
// Most bytes of one record; a frame that claims more is damage. (etcd has no other bound than the file.)
inline constexpr uint64_t kWalRecordBytesMax = 1u << 30;
// Most segments that are kept for the backup or a lagging follower, beside a small store. They also never take more than the
// disk has free.
inline constexpr size_t kWalSegmentsHeldMax = 64;
// The same for any store. What is written while it is copied grows with its size.
constexpr size_t wal_segments_held_max(uint64_t store_bytes) {
  return std::max(kWalSegmentsHeldMax, static_cast<size_t>(2 * store_bytes / kWalSegmentBytes));
}

// A disk with less free space than this many segments is short: the WAL then takes no more space than it must.
inline constexpr uint64_t kWalShortDiskSegments = 4;

// The folders in the log's own that hold the segments which a repair has replaced begin with this name.
inline constexpr const char* kWalDamagedName = "damaged";

struct WalOptions {
  uint64_t segment_bytes = kWalSegmentBytes;  // smaller in tests
  bool no_sync = false;                       // --unsafe-no-fsync
  bool is_read_only = false;                  // for a Read that is never opened: it takes no lock
};

// Encoded records on their way to the disk. Reuse it (encode clears it, its memory stays).
class WalBatch {
 public:
  size_t bytes() const { return bytes_.size(); }
  bool empty() const { return bytes_.empty() && !cut_; }
  bool must_sync() const { return must_sync_; }

 private:
  friend class Wal;
  std::string bytes_;
  uint64_t sequence_ = 0;  // of the segment, to catch batches out of order
  uint64_t offset_ = 0;    // in the segment
  bool must_sync_ = false;
  bool cut_ = false;              // the segment ends behind this batch
  base::Index next_first_index_;  // and the next one begins with this index
  std::string next_head_;         // and these records
};

// What a log holds from a snapshot on.
struct WalContents {
  std::string metadata;
  WalSnapshot start;  // what the entries go on from
  HardState state;
  std::vector<WalEntry> entries;  // indexes start+1, start+2, ... without a gap
  uint64_t cut_bytes = 0;         // of a torn last record; 0: the log ended cleanly
  // The last segment ends inside that record, before the end of the space that is reserved ahead of all records. An unfinished
  // copy is so, and more that was synced may have stood behind it; no power cut and no full disk does that to a log of ours. An
  // etcd written in Go leaves such files when it has repaired one.
  bool is_shortened = false;
};

// Where a read by Wal::entries_from() ended, so that the next one need not scan the segment from its start.
struct WalCursor {
  base::Index next;       // the entry after the last one read; 0: no position
  uint64_t sequence = 0;  // of the segment
  uint64_t offset = 0;
  uint32_t crc = 0;
};

// The last segment of a log, and the running checksum after its last record.
struct WalEnd {
  uint64_t sequence = 0;
  uint32_t crc = 0;
};

class Wal {
 public:
  struct Segment {
    uint64_t sequence;
    base::Index first_index;
    std::string path;
    std::unique_ptr<io::File> file;
  };
  // A log that is read and locked, but not changed yet. Only `contents` is for the caller.
  struct Read {
    WalContents contents;
    std::vector<Segment> segments;
    base::Index last_index;
    uint32_t crc = 0;
    uint64_t synced_offset = 0, end_offset = 0;  // in the last segment
  };
  using Opened = std::pair<std::unique_ptr<Wal>, WalContents>;
  // The two halves of open() and open_newest() below.
  static base::Result<Read> read_after(io::Disk& disk, const std::string& dir, const WalSnapshot& start,
                                       const WalOptions& options);
  static base::Result<Read> read_newest(io::Disk& disk, const std::string& dir, const WalOptions& options);
  static base::Result<Opened> open(io::Disk& disk, const std::string& dir, Read read, const WalOptions& options);

  // Starts a log in `dir` (made when missing, 0700): metadata, and the record of the empty snapshot at index 0.
  // kAlreadyExists when the folder holds a log.
  static base::Result<std::unique_ptr<Wal>> create(io::Disk& disk, const std::string& dir, std::string_view metadata,
                                                   const WalOptions& options = {});
  // A log that is not read, for encode_restart() alone. Touches no file.
  static std::unique_ptr<Wal> after(io::Disk& disk, const std::string& dir, std::string_view metadata, WalEnd end,
                                    const WalOptions& options);
  using Judge = std::function<base::Status(const WalContents& read)>;
  // Reads everything behind the snapshot (index, term), which the log must have a record of, and opens for appending.
  // A torn last record is cut off and logged; before that, and before anything else is changed, `judge` may refuse what was
  // read. Errors:
  //   kDataLoss            damage before a record that was certainly synced, a missing segment or entry, a commit index past
  //                        the last entry: the text names file and offset and says what to do
  //   kNotFound            no log, or no record of that snapshot
  //   kFailedPrecondition  a segment is locked by another process
  static base::Result<std::pair<std::unique_ptr<Wal>, WalContents>> open(io::Disk& disk, const std::string& dir,
                                                                         base::Index snapshot_index, base::Term snapshot_term,
                                                                         const WalOptions& options = {},
                                                                         const Judge& judge = nullptr);
  // The same behind newest_snapshot(), mostly with each segment read once.
  static base::Result<std::pair<std::unique_ptr<Wal>, WalContents>> open_newest(io::Disk& disk, const std::string& dir,
                                                                                const WalOptions& options = {},
                                                                                const Judge& judge = nullptr);
  // The snapshots with a record in the log whose index is committed, lowest index first. Reads all segments; takes no lock,
  // changes nothing. Errors as open().
  static base::Result<std::vector<WalSnapshot>> valid_snapshots(io::Disk& disk, const std::string& dir);
  // The last of these; the empty snapshot if there is none. Reads no older segments than it takes to know.
  static base::Result<WalSnapshot> newest_snapshot(io::Disk& disk, const std::string& dir);
  // Entries from `first` on, each as it was last written, until `enough` says so of those read; another thread may write to the
  // log meanwhile. Takes no lock, changes nothing. Errors: kNotFound: it begins or ends before that; as open().
  // `cursor` is used if it stands at `first` or before it in that segment, and is moved past the returned entries.
  using Enough = std::function<bool(std::span<const WalEntry> read)>;
  static base::Result<std::vector<WalEntry>> entries_from(io::Disk& disk, const std::string& dir, base::Index first,
                                                          const Enough& enough, WalCursor* cursor = nullptr);
  // The same without collecting: visits the records as they were written, also entries before `first` and replaced ones.
  struct Visitor {
    std::function<base::Result<bool>(WalEntry entry)> on_entry;  // true: that is enough
    std::function<void(const WalSnapshot& snapshot)> on_snapshot;
  };
  static base::Status scan(io::Disk& disk, const std::string& dir, base::Index first, const Visitor& visitor,
                           WalCursor* cursor = nullptr);
  // Oldest first.
  static base::Result<std::vector<wal::SegmentName>> segments(io::Disk& disk, const std::string& dir);
  // Whether the folder holds at least one segment.
  static base::Result<bool> exists(io::Disk& disk, const std::string& dir);

  ~Wal();
  Wal(const Wal&) = delete;
  Wal& operator=(const Wal&) = delete;

  // --- home thread ---
  // Fills `batch` (cleared first) with the snapshot record, then the entries, then the hard state (empty: none). Each part may
  // be missing. Entries may go back to an index that was written before (a new leader overwrites). 0.1 us an entry + copy.
  void encode(std::span<const WalEntry> entries, const HardState& state, WalBatch* batch,
              const WalSnapshot* snapshot = nullptr);
  // Fills `batch` with a new segment that needs none before it, and gives those up. `entries` have no gap, and include all
  // after `snapshot`, which `state` has committed.
  void encode_restart(std::span<const WalEntry> entries, const WalSnapshot& snapshot, const HardState& state, WalBatch* batch);
  base::Index last_index() const { return last_index_; }
  // The segment that the next batch goes to, and how much more fits into it.
  uint64_t sequence() const { return encode_sequence_; }
  uint64_t bytes_left() const { return options_.segment_bytes - std::min(options_.segment_bytes, encode_offset_); }
  uint64_t segment_bytes() const { return options_.segment_bytes; }  // any thread

  // --- disk thread ---
  // Writes the batch and syncs it if it must be; goes on to a new segment when this one is full. `written` is called between
  // the two, for who measures.
  base::Status write(const WalBatch& batch, const std::function<void()>& written = nullptr);
  // Does one bounded step of work ahead (zero-fills a slice, prepares the next segment); false: nothing to do. Call it when no
  // batch waits. On a short disk, new space for the next segment is taken only when this one is full.
  base::Result<bool> prepare();
  // Whether prepare() would do anything.
  bool wants_preparing() const;
  // Unlocks the segments that hold only entries below `index`, except the newest of those.
  base::Status release_to(base::Index index);
  size_t locked_segments() const { return segments_.size(); }
  // The sequence of the oldest of them.
  uint64_t first_locked() const { return segments_.front().sequence; }

  // --- any thread, one at a time ---
  // Removes the oldest segments of those before `first_locked`, until `keep_count` segments are left; how many. Those with
  // entries from `unread` on stay, within `held_max`. The space of one becomes, as zeros, the writer's next segment:
  // to free and to reserve it holds up every sync on the disk.
  //
  //   ...03-....wal  ->  old.tmp  -(zeros, synced)->  spare.tmp  -(prepare)->  0.tmp  ->  ...09-....wal
  static base::Result<size_t> purge(io::Disk& disk, const std::string& dir, size_t keep_count, uint64_t first_locked,
                                    base::Index unread = base::Index(UINT64_MAX), size_t held_max = kWalSegmentsHeldMax);
  // Removes the recycled segment if the writer has prepared its next one already.
  static base::Status drop_surplus_spare(io::Disk& disk, const std::string& dir);
  // Whether the folder holds the space for the next segment: prepared, in any step of recycling or, if `purges`, as an old
  // segment.
  static bool has_space_for_next(io::Disk& disk, const std::string& dir, bool purges);

 private:
  Wal(io::Disk& disk, std::string dir, const WalOptions& options);

  static base::Result<Read> read(io::Disk& disk, const std::string& dir, std::span<const wal::SegmentName> names,
                                 const std::optional<WalSnapshot>& start, const WalOptions& options);

  // Home thread.
  void add_head(std::string& out);
  void add_record(uint32_t type, std::string_view data, std::string& out);
  void add_entry(const WalEntry& entry, std::string& out);
  // Disk thread.
  base::Status start(std::string_view metadata);
  base::Status take_over(uint64_t synced_offset, uint64_t end_offset);
  static base::Status rewrite(io::File& file, uint64_t from, uint64_t to);
  base::Status cut(const WalBatch& batch);
  base::Status prepare_next();
  bool wants_next() const;
  bool may_take_space_early();
  uint64_t zero_fill_to() const;  // the end of what prepare() would fill next
  base::Status zero_fill(io::File& file, uint64_t from, uint64_t to);
  base::Status sync(io::File& file);

  io::Disk& disk_;
  const std::string dir_;
  const WalOptions options_;

  // Home thread: where the next record goes.
  uint32_t crc_ = 0;
  std::string metadata_;
  HardState state_;
  base::Index last_index_;
  uint64_t encode_sequence_ = 0;
  uint64_t encode_offset_ = 0;

  // Disk thread.
  std::vector<Segment> segments_;  // locked ones, oldest first; the last is written to
  uint64_t write_offset_ = 0;      // behind the last batch written
  uint64_t zero_end_ = 0;          // the last segment is zero-filled up to here
  bool batches_are_big_ = false;   // the last one was
  std::unique_ptr<io::File> next_file_;
  std::string next_path_;
  uint64_t next_zero_end_ = 0;
  bool lacks_room_ = false;  // for the next segment, when it was tried
};

}  // namespace storage
