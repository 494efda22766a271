// A Range answer too big to hold: its exact size first, then its bytes in pieces. Reads at the revision it was opened at
// whatever is written or compacted meanwhile: values come from a pinned Backend::View, revisions from the index; what a
// compaction drops from the index and a reader still needs is saved (dropped_versions.h). Memory: a cursor, but for sorted
// answers (range_sorter.h, then 24 bytes a pair) and what trim() releases. Owner: core loop; each call does work
// that is bounded in records and bytes (read_cost.h), but for the sort itself, which pauses on a fiber (base/fiber.h).
//
//   while (!reader.measure()) yield;                    // size() is known from now on
//   write the length prefix;
//   for (;;) { Result<bool> more = reader.read(&out, 32 << 10); send out; if (!*more) break; }
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "mvcc/dropped_versions.h"
#include "mvcc/index/key_index.h"
#include "mvcc/pair_reader.h"
#include "mvcc/range_sorter.h"
#include "mvcc/read_ahead.h"
#include "mvcc/read_cost.h"
#include "mvcc/response_reader.h"
#include "wire/codec.h"

namespace storage {
class View;
}  // namespace storage

namespace mvcc {

class Store;
using PairBytes = std::shared_ptr<const std::string>;

// [key, end) as requests write it: `range_end` empty is the one key, "\0" everything from `key` on.
struct KeyRange {
  std::string_view begin;
  std::string_view end;
  bool single = false;
  bool open_end = false;

  static KeyRange of(std::string_view key, std::string_view range_end);
  bool contains(std::string_view key) const;
};

// The keys that exist now in a range of more than one key, and their bytes. O(log n).
KeyIndex::Totals totals_of(const KeyIndex& index, const KeyRange& range);

// An estimate from the keys that exist now. `is_present` false: the range is read at an older revision, which may have more.
SortSize sort_size(const Store& store, const wire::RangeRequest& request, bool is_present);

class RangeReader final : public ResponseReader {
 public:
  // Records of the index walked in one call of measure(), and of read(). A call that reads rows may end earlier.
  static constexpr size_t kMeasureStep = 4096;
  static constexpr size_t kReadStep = 512;
  // read() never splits a pair up to this size.
  static constexpr size_t kShortPairBytesMax = 4000;

  // Reads at `revision`, which the caller checked, and first from the store as it is: the reader ends, or is pinned, before
  // anything else happens to the store. kPairs: count() is not asked for; a limit then ends the walk.
  enum class Count { kRange, kPairs };
  RangeReader(const Store& store, const wire::RangeRequest& request, int64_t revision, Count count = Count::kRange);
  ~RangeReader() override;
  RangeReader(const RangeReader&) = delete;
  RangeReader& operator=(const RangeReader&) = delete;

  // Reads the state in the middle of a transaction, just before the row `next`. REQUIRES: before anything else; `next` belongs
  // to the reader's revision.
  void read_before(Revision next);
  // What read() encodes the pairs as. Only kRange has `more` and `count`. REQUIRES: before anything else.
  enum class Layout { kRange, kRangePairs, kPutPrevKv, kDeletePrevKvs };
  void set_layout(Layout layout) { layout_ = layout; }

  // From now on reads from a View, and lives as long as it likes, but not longer than the store.
  void pin();
  // The same for a reader that will wait before it reads. It gets a view, which holds memory, only when it is used or a
  // compaction comes.
  void retain();
  // For a chunk of a stream in key order: takes over what the previous chunk has read ahead, and may itself read up to
  // `pairs_max` pairs ahead, beyond its limit. REQUIRES: just after pin().
  void follow(RangeReader& previous, uint64_t pairs_max);

  // A step that needs the disk then fails with base::NoWait::error(), after which the reader is unusable. Otherwise such a
  // step pauses a fiber; outside of one, a pinned reader does as ResponseReader::read() says, and any other blocks.
  void fail_if_cold(bool fails) { fails_if_cold_ = fails; }
  enum class Overflow : uint8_t { kDeferred, kRead };  // what a step does with a long pair that exceeds its bytes
  // Makes cold_rows() return the rows of the next step, which reads up to `bytes_max`.
  void plan_fetch(size_t bytes_max, Overflow overflow = Overflow::kDeferred);
  std::shared_ptr<ColdRows> cold_rows() override;

  SortSize sort_size() const override;
  // Tries to measure in one short step, which may be done outside a fiber.
  base::Result<bool> measure_briefly();
  bool measured() const override { return measured_; }
  // The cost of all steps so far, in the units of Fiber::worked().
  size_t units() const { return units_; }

  // Goes on finding out the size; true: known. At the current revision in key order without filters that is at once.
  // kDataLoss from the engine (only a sort by value reads).
  base::Result<bool> measure();
  // Of all fields but the header, in bytes. REQUIRES: measured, as for the three below.
  uint64_t size() const override { return size_; }
  int64_t count() const { return count_; }
  bool more() const { return more_; }
  uint64_t pairs() const { return pairs_; }

  base::Result<bool> read(std::string* out, size_t bytes_max) override;
  bool prepare_rewind() override { return will_rewind_ = true; }
  void rewind() override;
  bool is_compacted() const override;
  size_t held_bytes() const override;
  void trim(Trim level) override;

  // Makes read() end behind the first pair that passes `bytes_max`, until the next section is begun. It may pause on a fiber.
  // REQUIRES: measured, Layout::kRangePairs, and the previous section was read.
  struct Section {
    uint64_t pairs = 0, bytes = 0;
  };
  base::Result<Section> begin_section(size_t bytes_max);
  // Of the last pair that was read. REQUIRES: a range of several keys in key order.
  const std::string& last_key() const { return place_.key; }

  // The next pairs alone, up to the first that passes `bytes_max`; maybe none. False: those were all. REQUIRES: measured.
  base::Result<bool> read_pairs(std::vector<PairBytes>* pairs, size_t bytes_max);

  // measure() and read_pairs() to the end. On a fiber they pause, and end with kCancelled when it is cancelled.
  base::Status measure_all() override;
  base::Status read_all(std::vector<PairBytes>* pairs);

 private:
  friend class Store;
  enum class Mode { kAscending, kDescending, kSorted };
  class LastKey;
  struct Place {
    std::string key;  // walked last
    bool started = false;
  };
  // What a store that has been replaced leaves to its readers.
  struct ReplacedIndex {
    KeyIndex index;
    std::shared_ptr<const DroppedVersions> dropped;
  };
  // A pair that did not fit into a call of read().
  struct SplitPair {
    std::string key;  // empty: unknown
    Version version;
    size_t offset = 0;  // so many of its bytes were read
    PairBytes bytes;    // a cache
  };
  // What a step changes.
  struct Progress {
    Place place;
    std::optional<SplitPair> split;
    int64_t count;
    uint64_t pairs, field_bytes, sort_inputs, produced;
    bool more;
  };
  // A pair on the way: `record` is null if the index no longer has it.
  struct Pair {
    std::string_view key;
    const KeyRecord* record;
    Located at;
  };

  static const Version& version_of(const Pair& pair) { return pair.at.version; }
  static const Version& version_of(const SortedPair& pair) { return pair.version; }
  const KeyIndex& index() const;
  const DroppedVersions::Keys& dropped_keys() const;
  const KeyRecord* usable(const KeyRecord* record) const { return replaced_ == nullptr ? record : nullptr; }
  bool may_visit(std::string_view key) const { return !done_ && range_.contains(key); }
  void detach(std::shared_ptr<const ReplacedIndex> replaced);
  base::Status resume();
  void rest();
  void use_view(std::shared_ptr<const storage::View> view);
  bool at_present() const;
  std::optional<Located> find(const KeyRecord& record) const;
  bool measure_by_counts();
  bool passes_filters(const Pair& pair) const;
  base::Result<size_t> pair_bytes(const Pair& pair) const;
  base::Result<size_t> pair_bytes(const SortedPair& pair) const;
  void begin_step() { step_end_ = units_ + kStepUnits; }
  bool step_has_room() const { return units_ < step_end_; }
  template <class Visit>
  bool walk(Place* place, size_t records_max, const Visit& visit) const;
  template <class Visit>
  bool walk_ascending(Place* place, size_t records_max, const Visit& visit) const;
  template <class Visit>
  bool walk_descending(Place* place, size_t records_max, const Visit& visit) const;
  Progress progress() const;
  void roll_back(Progress to);
  template <class Step>
  base::Result<bool> run_step(size_t bytes_max, Overflow overflow, const Step& step);
  PairBytes fetched(const Version& version) const;
  bool keeps(const KeyRecord* record, const Version& version);
  void keep_copy(const PairReader::Slot& pair, const char* bytes);
  bool reads_values() const;
  bool reads_outline(const Version& version) const;
  base::Result<bool> read_ahead();
  bool is_reading_ahead() const { return ahead_ != nullptr && !ahead_->is_ready(); }
  void begin_read_ahead(uint64_t position);
  void plan_read_ahead();
  std::string_view read_earlier(const Version& version) const;
  bool sorter_has_all() const;
  base::Result<bool> measure_step(bool count_on);
  base::Status collect(const Pair& pair);
  base::Result<bool> finish_sort();
  void finish_measure();
  base::Result<PairBytes> fetch(const KeyRecord* record, const Version& version) const;
  PairReader& stored() const;
  // The pair without its value. nullopt: that takes its row.
  static std::optional<wire::KeyValue> known_key(const Pair& pair);
  std::optional<wire::KeyValue> known_key(const SortedPair& pair) const;
  template <class From>
  base::Result<PairBytes> encode(const From& pair) const;
  // Hands the pairs from here on to `visit`, a Pair or a SortedPair each, until it returns false. True: none are left.
  template <class Visit>
  bool advance(size_t records_max, const Visit& visit);
  // The same with their bytes.
  template <class Sink>
  base::Result<bool> produce(const Sink& sink);
  base::Result<bool> read_keys(std::string* out, size_t bytes_max);
  base::Result<bool> read_rows(std::string* out, size_t bytes_max);
  base::Status read_stored(std::string* out);
  static const KeyRecord* record_of(const Pair& pair) { return pair.record; }
  const KeyRecord* record_of(const SortedPair& pair) const;
  const KeyRecord* record_of(const SplitPair& pair) const;
  base::Status load(SplitPair& pair);
  base::Result<bool> read_split(std::string* out, size_t bytes_max);

  const Store& store_;
  Revision before_;  // the reader sees the rows below this
  const Count count_what_;
  std::shared_ptr<const storage::View> view_;  // null: not pinned
  std::optional<std::list<RangeReader*>::iterator> registered_;  // in the store, once pinned or retained
  const std::string key_, range_end_;
  KeyRange range_;
  wire::RangeRequest request_;  // its views: key_, range_end_
  Mode mode_ = Mode::kAscending;
  Layout layout_ = Layout::kRange;
  bool keys_only_ = false;    // answered from the index, except for the lease of a replaced version
  bool strip_value_ = false;  // keys only, sorted by value: the pair is read for that
  bool filtered_ = false;
  uint64_t limit_ = UINT64_MAX;
  uint64_t sort_inputs_ = 0;  // pairs given to the sorter in this pass

  std::optional<bool> is_admitted_;  // to the value cache; asked at the first miss
  bool fails_if_cold_ = false;
  std::shared_ptr<ColdRows> cold_;  // of the next step; null: it tries without waiting

  bool measured_ = false;
  bool counted_ = false;  // count_ is known
  bool done_ = false;  // its versions need not outlive a compaction any more
  bool will_rewind_ = false;
  std::shared_ptr<const ReplacedIndex> replaced_;  // null: the store is still the one that it was opened on
  uint64_t size_ = 0;
  uint64_t field_bytes_ = 0;
  int64_t count_ = 0;
  bool more_ = false;
  uint64_t pairs_ = 0;
  mutable size_t units_ = 0;
  size_t step_end_ = 0;  // of units_

  mutable std::unique_ptr<PairReader> stored_;  // from the view; null: at rest
  std::vector<PairReader::Slot> wanted_;        // of one call of read(); records are null if the index no longer has them

  std::unique_ptr<ReadAhead> ahead_;
  size_t scattered_fetches_ = 0;                   // rows that lay far from the one before, other than stored_'s
  Place ahead_place_;                              // of its last pair
  uint64_t ahead_end_ = 0;                         // of produced_, or of the pairs seen while the answer is measured
  uint64_t ahead_end_max_ = 0;                     // where its plan ends at the latest
  size_t ahead_pairs_max_ = ReadAhead::kPairsMax;  // shrinks while the client is too slow to use them
  uint64_t stream_pairs_max_ = 0;

  Place place_;
  uint64_t produced_ = 0;
  uint64_t section_end_ = UINT64_MAX;  // of produced_
  std::unique_ptr<SplitPair> split_;   // counted in produced_
  std::unique_ptr<RangeSorter> sorter_;  // while a sorted answer is measured
  std::vector<SortedPair> sorted_;  // what it will hold
};

}  // namespace mvcc
