// Mends a fault of LevelDB 1.23, the last release: https://github.com/google/leveldb/issues/887, mended there in commit
// 13e3c4e. Two versions of one key, kept for a snapshot, may stand in two tables of a level: the erasure at the end of one,
// what it erases at the beginning of the next. A merge into that level which takes the first table alone loses the erasure, and
// the erased row is there again. So tables that share a key are merged together.
//
// And it cuts tables behind the revisions. Each commit writes a new one, and rows of the buckets behind them. A table with both
// would be in the way of all revisions to come: LevelDB would merge them with it on each level, where now it moves them down.
//
//   level 1   [.. f 9] [f 10 .. f 19] [j ..]     a merge of new rows, f 20 .. f 29 and j, takes the last table alone
//
// And it begins a new manifest now and then. LevelDB does so only when it opens, and a start would have to read what a member
// wrote in months: 6 s and 800 MB of memory for each TB of rows.
//
// On a disk that is nearly full it merges less at once.
//
// The linker leads LevelDB's own calls here (--wrap in the Makefile). What its objects look like is private to it: the layout
// below is that of 1.23, and others are left alone.
#include "storage/leveldb/leveldb_inputs.h"

#include <leveldb/db.h>
#include <leveldb/env.h>
#include <leveldb/slice.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "storage/keyspace.h"

namespace storage::leveldb_inputs {

constexpr bool kIsKnown = leveldb::kMajorVersion == 1 && leveldb::kMinorVersion == 23;
constexpr size_t kKeyTailBytes = 8;  // sequence and kind
constexpr size_t kLevels = 7;

struct Table {
  int references, seeks;
  uint64_t number, bytes;
  std::string first, last;  // keys

  std::string_view first_key() const { return std::string_view(first).substr(0, first.size() - kKeyTailBytes); }
  std::string_view last_key() const { return std::string_view(last).substr(0, last.size() - kKeyTailBytes); }
};

struct Version {
  void* set;
  Version *next, *previous;
  int references;
  std::vector<Table*> levels[kLevels];
};

struct Edit {
  std::string order;
  uint64_t numbers[4];
  bool has[5];
  std::vector<std::pair<int, std::string>> pointers;
  std::set<std::pair<int, uint64_t>> removed;
  std::vector<std::pair<int, Table>> added;
};

struct Merge {
  int level;  // of inputs[0]; the result goes to the one below, where inputs[1] are
  uint64_t table_bytes;
  Version* version;
  Edit edit;
  std::vector<Table*> inputs[2];
};

struct Set {
  void* environment;
  std::string path;
  void *options, *tables, *order[2];
  uint64_t next_number, manifest_number, last_sequence, log_number, previous_log_number;
  leveldb::WritableFile* manifest;
  void* manifest_writer;  // has nothing to destroy
};

static std::atomic<int> g_merges_of_manifest = 1000;  // about 1 MB
void set_merges_of_manifest_for_test(int merges) { g_merges_of_manifest = merges; }

// The next change begins a new manifest with all that is there. Until that one is synced and has become CURRENT, the old one is
// in force: LevelDB removes files, manifests among them, only behind a change that succeeded. For its own thread, between two
// merges.
static void end_manifest(Set& set) {
  if (!kIsKnown || set.manifest == nullptr) return;
  ::operator delete(std::exchange(set.manifest_writer, nullptr));
  delete std::exchange(set.manifest, nullptr);
  set.manifest_number = set.next_number++;
}

static thread_local bool t_merges_little = false;
void merge_little(bool yes) { t_merges_little = yes; }

// The first of the tables, and those that share a key with it. LevelDB adds up to 50 MB of neighbours to what it has to merge,
// where that takes no more tables of the level below, and all of it is there twice until the merge has ended.
static void leave_neighbours_out(std::vector<Table*>& inputs) {
  size_t count = 1;
  while (count < inputs.size() && inputs[count]->first_key() == inputs[count - 1]->last_key()) ++count;
  inputs.resize(count);
}

static Merge* whole(Merge* merge) {
  if (!kIsKnown || merge == nullptr) return merge;
  if (t_merges_little && merge->level > 0) leave_neighbours_out(merge->inputs[0]);
  if (merge->inputs[1].empty()) return merge;
  std::vector<Table*>& inputs = merge->inputs[1];
  const std::vector<Table*>& level = merge->version->levels[merge->level + 1];
  for (auto at = std::find(level.begin(), level.end(), inputs.back()); at != level.end(); ++at) {
    const auto next = at + 1;
    if (next == level.end() || (*next)->first_key() != (*at)->last_key()) break;
    inputs.push_back(*next);
  }
  return merge;
}

// leveldb::VersionSet::PickCompaction() and CompactRange(int, const InternalKey*, const InternalKey*). Weak: builds with
// sanitizers have a shared LevelDB, which calls its own.
[[gnu::weak]] Merge* real_pick(Set* set) asm("__real__ZN7leveldb10VersionSet14PickCompactionEv");
[[gnu::weak]] Merge* real_range(void* set, int level, const void* begin,
                                const void* end) asm("__real__ZN7leveldb10VersionSet12CompactRangeEiPKNS_11InternalKeyES3_");

Merge* pick_merge(Set* set) asm("__wrap__ZN7leveldb10VersionSet14PickCompactionEv");
Merge* pick_merge(Set* set) {
  static thread_local int merges = 0;  // since the last one
  if (++merges >= g_merges_of_manifest) {
    merges = 0;
    end_manifest(*set);
  }
  return whole(real_pick(set));
}

Merge* merge_of_range(void* set, int level, const void* begin,
                      const void* end) asm("__wrap__ZN7leveldb10VersionSet12CompactRangeEiPKNS_11InternalKeyES3_");
Merge* merge_of_range(void* set, int level, const void* begin, const void* end) {
  return whole(real_range(set, level, begin, end));
}

// leveldb::Compaction::ShouldStopBefore(const Slice&): whether the table that a merge writes ends before `key`. Asked for each.
[[gnu::weak]] bool real_stop(void* merge,
                             const leveldb::Slice* key) asm("__real__ZN7leveldb10Compaction16ShouldStopBeforeERKNS_5SliceE");

bool stop_before(void* merge, const leveldb::Slice* key) asm("__wrap__ZN7leveldb10Compaction16ShouldStopBeforeERKNS_5SliceE");
bool stop_before(void* merge, const leveldb::Slice* key) {
  static thread_local bool is_revision = false;  // the one before; of another merge it matters not, a table is begun anyway
  const bool was_revision = std::exchange(is_revision, (*key)[0] == static_cast<char>(Bucket::kKey));
  return real_stop(merge, key) || (was_revision && !is_revision);
}

}  // namespace storage::leveldb_inputs
