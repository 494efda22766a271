// Versioned keys on one ordered engine. Owner: the core loop; only what a task or a reader says may run elsewhere does. Asks no
// clock, starts no thread, opens no socket. Semantics: etcd server/storage/mvcc; wire-and-disk 5.4, 6.2, 6.3, 6.6.
//
// Rows live in a storage::Backend next to everything else (storage/keyspace.h): bucket `key` as in revision.h, and in bucket
// `meta` scheduledCompactRev and finishedCompactRev. Whoever applies an entry puts consistent_index into the same Backend
// before or after, and commits only between entries: so an entry's effects and its index are in one batch.
//
// Invariants: the index holds exactly the versions whose rows are in the backend, but for those a running compaction has
// decided about and not erased yet; revisions only grow; same entries, same rows, revisions, hashes and errors on every member.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "mvcc/cold_rows.h"
#include "mvcc/hash_cache.h"
#include "mvcc/hot_values.h"
#include "mvcc/index/key_index.h"
#include "mvcc/index/store_image.h"
#include "mvcc/revision.h"
#include "mvcc/stamps/stamps.h"

namespace storage {
class Backend;
}

namespace mvcc {

class CompactionTask;
class DroppedVersions;
class RangeReader;

// Bytes of an encoded KeyValue, shared by everybody who needs them.
using PairBytes = std::shared_ptr<const std::string>;

struct Options {
  size_t hot_bytes_max = 32u << 20;  // newest values kept in memory; 0: none
  size_t compaction_batch_rows = 0;  // --compaction-batch-limit; 0: as many as take about a millisecond
  size_t sorted_value_bytes_max = 32u << 20;  // of each RangeSorter, and of all ReadAheads together
};

// What the store needs of the lessor. Called from the core loop, in log order.
class LeaseRegistry {
 public:
  virtual ~LeaseRegistry() = default;
  virtual bool exists(base::LeaseId id) const = 0;
  virtual void attach(base::LeaseId id, std::string_view key) = 0;
  virtual void detach(base::LeaseId id, std::string_view key) = 0;
};

struct Event {
  bool is_delete = false;
  std::string_view key;         // valid during the call; also inside `pair`
  PairBytes pair;               // KeyValue as a watcher gets it: of a delete, key and mod_revision
  int64_t create_revision = 0;  // of the pair put; 0 for a delete
  // What the event replaced; main 0: nothing. Readable with Store::try_load_pair while the revision before is not compacted.
  Revision prev;
  PairBytes prev_pair;  // may be null although there is one: not at hand
};

// Told what happened, in order, once each transaction is complete.
class Observer {
 public:
  virtual ~Observer() = default;
  // `events` empty: there are more than Store::kEventsMax; who wants them reads the rows of the revision.
  virtual void on_commit(int64_t main, std::span<const Event> events) = 0;
  virtual void on_compact(int64_t revision) = 0;
};

// Counters since the start, for metrics.
struct Statistics {
  uint64_t ranges = 0;  // reads of pairs, those of compares and of prev_kv included
  uint64_t puts = 0;
  uint64_t deletes = 0;             // of ranges, whatever they found
  uint64_t txns = 0;                // what did more than one of these at a time
  uint64_t rows = 0;                // put, tombstones included
  uint64_t put_bytes = 0;           // keys and values
  uint64_t compacted_versions = 0;  // rows erased by compactions
  uint64_t hot_hits = 0;
  uint64_t hot_misses = 0;
  uint64_t waits = 0;  // of fibers, for the disk
};

// Counts one transaction, from its making to its end, if it did more than one operation.
class CountedTxn {
 public:
  explicit CountedTxn(Statistics& statistics) : statistics_(statistics), before_(operations()) {}
  ~CountedTxn() {
    if (operations() - before_ > 1) ++statistics_.txns;
  }
  CountedTxn(const CountedTxn&) = delete;
  CountedTxn& operator=(const CountedTxn&) = delete;

 private:
  uint64_t operations() const { return statistics_.ranges + statistics_.puts + statistics_.deletes; }
  Statistics& statistics_;
  const uint64_t before_;
};

class Store {
 public:
  // `backend` and what else is given outlive this.
  explicit Store(storage::Backend& backend, const Options& options = {});
  ~Store();
  Store(const Store&) = delete;
  Store& operator=(const Store&) = delete;

  // Of one transaction that are told one by one.
  static constexpr size_t kEventsMax = 10'000;

  // Before recover(). Null: no leases exist. Observers are called in their order.
  void set_leases(LeaseRegistry* leases) { leases_ = leases; }
  // Null: every read waits for the disk where it is.
  void set_fetcher(RowFetcher* fetcher) { fetcher_ = fetcher; }
  void set_observers(std::vector<Observer*> observers) { observers_ = std::move(observers); }
  // At any time. Null: none. restart() replaces the index without reporting any change.
  void set_index_observer(KeyIndex::Observer* observer) { index_.set_observer(observer); }

  // Reads all rows back into memory. REQUIRES: called once, before anything else. kDataLoss: a row that cannot be understood.
  base::Status recover();
  // Goes on from `image`, which is what the backend's rows make: instead of recover(), or when a received snapshot has replaced
  // the rows. Readers that have a view keep the old index and go on; watchers are the observer's. Gives back what is to
  // be freed, which takes a while: on another thread. REQUIRES: no compaction under way. See StoreImage::attach_keys.
  // recover_stamps() must follow.
  std::unique_ptr<StoreImage> restart(std::unique_ptr<StoreImage> image);
  base::Status recover_stamps() { return stamps_.recover(current_); }
  // Gives a view to each reader of a revision up to `revision` that has none, because the rows that it needs are about to go.
  void pin_readers(int64_t revision);

  // --- revisions ----------------------------------------------------------------------------------------------------------
  int64_t current_revision() const { return current_; }
  int64_t compact_revision() const { return compacted_; }          // reads below fail; -1: never compacted
  int64_t finished_compact_revision() const { return finished_; }  // rows below are gone; -1: none finished
  int64_t trimmed_revision() const { return trimmed_; }            // what exists at it and later is still whole
  size_t keys() const { return index_.live(); }                    // keys that exist now
  size_t versions() const { return index_.versions(); }            // rows in memory's view, tombstones included
  uint64_t row_bytes() const { return index_.row_bytes(); }        // bytes of their values
  const Statistics& statistics() const { return statistics_; }
  uint64_t index_bytes() const { return index_.memory_bytes(); }
  size_t hot_bytes() const { return hot_.bytes(); }

  // --- stamps ---
  // What the transactions from now on are stamped with. The author must stay valid until the next call.
  void set_stamp(const wire::Stamp& stamp) { stamp_ = stamp; }
  Stamps& stamps() { return stamps_; }

  // --- compaction ---------------------------------------------------------------------------------------------------------
  // Logical: reads below `revision` fail from now on, the scheduledCompactRev row is put. Errors: compacted, future.
  base::Status compact(int64_t revision);
  bool compaction_waiting() const { return scheduled_.has_value(); }
  // The physical part, to be run by whoever owns time (task.h); null: nothing to do, or one is under way. At most one waits:
  // what is scheduled while one runs is merged, the last revision wins.
  std::unique_ptr<CompactionTask> next_compaction();
  // Whether the next step of a compaction at `revision` takes nothing that somebody is still at: a transaction under way
  // (long ones pause, see base/fiber.h), or a Hold.
  bool may_step_compaction(int64_t revision) const;
  HashCache& hashes() { return hashes_; }
  const HashCache& hashes() const { return hashes_; }

  // --- below: for the request level of this module (request.h, range_reader.h) and the lessor's deletes ---------------------
  // The stored pair of a version. Errors: unreadable() of damaged_row.h, and base::NoWait::error() inside such a scope.
  base::Result<PairBytes> load(const KeyRecord& record, const Version& version) const;
  // As load(), inside a base::NoWait scope if there is a fetcher.
  base::Result<PairBytes> try_load(const KeyRecord& record, const Version& version) const;
  // The same for a revision that may have been compacted; then it is null. nullopt stands for any error.
  std::optional<PairBytes> try_load_pair(Revision revision) const;
  bool is_cold(const KeyRecord& record, const Version& version) const {
    return has_fetcher() && !has_hot(record, version) && !try_load(record, version).ok();
  }
  // As load(), but a fiber pauses instead of waiting for the disk. REQUIRES: a Hold or the applier keeps the version.
  base::Result<PairBytes> load_or_pause(const KeyRecord& record, const Version& version) const;
  // The same for versions that ascend, without the value cache.
  base::Result<std::vector<ColdRows::Row>> load_or_pause(std::span<const Version> versions) const;
  bool has_fetcher() const { return fetcher_ != nullptr; }
  // Pauses the fiber until the rows are fetched. It may be resumed earlier. REQUIRES: has_fetcher().
  void wait_for(const std::shared_ptr<ColdRows>& rows) const;
  // Whether load() needs no engine for it; then hot() is the same pair, which stays where it is until something is written.
  bool has_hot(const KeyRecord& record, const Version& version) const {
    return record.hot != 0 && record.is_newest(version);
  }
  const std::string& hot(const KeyRecord& record) const {
    ++statistics_.hot_hits;
    return *hot_.get(record);
  }
  // The pair was read, and is likely to be asked for again.
  void keep_hot(const KeyRecord& record, const Version& version, PairBytes pair) const;
  // Whether to keep the pairs that a read of this range misses; see HotValues::admits_list.
  bool admits_list(std::string_view key, std::string_view range_end, const KeyIndex::Totals& size) const;

  const KeyIndex& index() const { return index_; }
  Statistics& counters() const { return statistics_; }
  storage::Backend& backend() const { return backend_; }
  const Options& options() const { return options_; }
  bool lease_exists(base::LeaseId id) const { return leases_ != nullptr && leases_->exists(id); }
  // Whether what is newest is what exists at `revision`; not so at the current one while a transaction is under way.
  bool is_present(int64_t revision) const { return revision >= newest_; }

  // While it lives, what exists at `revision` and later can be read from the index and the backend, without a view.
  class Hold {
   public:
    Hold(const Store& store, int64_t revision) : store_(store), at_(store.held_.insert(revision)) {}
    ~Hold() { store_.held_.erase(at_); }
    Hold(const Hold&) = delete;
    Hold& operator=(const Hold&) = delete;

   private:
    const Store& store_;
    const std::multiset<int64_t>::const_iterator at_;
  };

  class WriteTxn;

 private:
  friend class CompactionTask;
  friend class RangeReader;

  base::Result<PairBytes> load_pair(Revision revision) const;
  base::Result<PairBytes> load_checked(const Version& version, std::string_view key) const;
  void adopt(StoreImage& image);
  void save_dropped(const KeyRecord& record, Revision last_dropped);
  bool sweep_dropped();

  storage::Backend& backend_;
  const Options options_;
  LeaseRegistry* leases_ = nullptr;
  RowFetcher* fetcher_ = nullptr;
  std::vector<Observer*> observers_;
  KeyIndex index_;
  mutable HotValues hot_;
  HashCache hashes_;
  Stamps stamps_{backend_};
  wire::Stamp stamp_;
  mutable Statistics statistics_;

  int64_t current_ = 1;
  int64_t compacted_ = -1;
  int64_t trimmed_ = -1;
  int64_t finished_ = -1;
  bool recovered_ = false;
  bool in_write_ = false;

  struct Scheduled {
    int64_t revision;
    int64_t previous;         // compact revision before
    bool previous_completed;  // its rows were gone when this one was scheduled
  };
  std::optional<Scheduled> scheduled_;
  int64_t scheduled_revision_ = -1;  // as in the row
  bool compaction_running_ = false;
  int64_t newest_ = 1;                   // main of the newest version in the index: current_, or that of the open transaction
  mutable std::multiset<int64_t> held_;  // by Holds
  mutable size_t read_ahead_bytes_ = 0;      // reserved by all readers
  mutable std::list<RangeReader*> readers_;  // those that walk the index at a fixed revision
  mutable std::shared_ptr<DroppedVersions> dropped_;  // for readers_; null: none
};

// One write transaction: main = current + 1, a sub per row. The writes are visible at once to who reads through the store; the
// revision moves at commit(), if a row was written. REQUIRES: one at a time, commit() before the end.
// On a fiber, delete_range() pauses: who reads meanwhile does so at the current revision, which is the one before.
class Store::WriteTxn {
 public:
  explicit WriteTxn(Store& store);
  ~WriteTxn();
  WriteTxn(const WriteTxn&) = delete;
  WriteTxn& operator=(const WriteTxn&) = delete;

  // REQUIRES: `lease` is 0 or exists.
  void put(std::string_view key, std::string_view value, base::LeaseId lease);
  // Deletes the keys in the range (request.h: KeyRange), in byte order; how many.
  int64_t delete_range(std::string_view key, std::string_view range_end);
  // What a read in this transaction sees: main once a row was written, else the revision before.
  int64_t revision() const { return sub_ == 0 ? main_ - 1 : main_; }
  bool wrote() const { return sub_ != 0; }
  // The row that the next write will get.
  Revision next_row() const { return {main_, sub_}; }
  void commit();

 private:
  void erase(KeyRecord& record);
  Revision next_revision();
  bool tells_events();

  Store& store_;
  const CountedTxn counted_{store_.statistics_};
  const int64_t main_;
  int64_t sub_ = 0;
  bool committed_ = false;
  std::vector<Event> events_;
  bool too_many_events_ = false;
  std::string row_;  // scratch of erase()
};

}  // namespace mvcc
