// Writes what is still readable of a stopped, corrupt member as a snapshot file. The member's directory is not changed.
//
// Invariant: an old value never passes for the newest one. A key whose newest value is unreadable is left out and reported. Its
// row becomes a tombstone, so that revisions do not go back and watchers see the deletion. If rows are lost along with their
// keys, every key that was not written since may be affected. Blocking. Memory: 16 bytes per key plus the names of lost keys;
// all keys if the keys of lost rows are unknown.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "datadir/locked_file.h"
#include "datadir/progress.h"
#include "io/disk.h"
#include "mvcc/revision.h"
#include "storage/salvage/salvage_engine.h"

namespace offline {

struct LostKey {
  std::string key;
  int64_t revision = 0;  // of the value that cannot be read; 0: unknown, the key is only suspect
  int64_t readable = 0;  // the newest revision of the key that can be read; 0: none
  storage::Damage damage;
};

struct SalvageReport {
  int64_t revision = 0;  // the newest
  uint64_t keys = 0;     // in the snapshot file
  std::vector<LostKey> lost;
  std::vector<std::string> other_losses;  // each with file and offset
  std::vector<std::string> harmless;      // corruption that lost no data
  bool is_complete() const { return lost.empty() && other_losses.empty(); }
};

class Salvage {
 public:
  // Errors: as StoppedMember::open(); kUnimplemented: it is the database of an etcd written in Go.
  static base::Result<std::unique_ptr<Salvage>> open(io::Disk& disk, const std::string& data_dir,
                                                     const datadir::WaitForLock& wait, const std::string& wal_dir = "");

  // Rows known from another source, such as a backup: all that existed up to `last`. They identify lost rows.
  struct KnownRows {
    std::map<std::string, std::string> rows;  // pairs without their values, by the key of the row
    mvcc::Revision last;
  };
  using FindRows = std::function<std::optional<KnownRows>(const storage::SalvageEngine& remains)>;
  // Reads the whole store once; call it first. `find_rows` is called if rows are lost.
  base::Status survey(const datadir::Progress& progress, const FindRows& find_rows = nullptr);
  // Looks for unreadable values in the Raft log, by their checksums. Call it after survey().
  void recover_values_from_log(const std::string& wal_dir);
  // The store as it was found. Values that cannot be read are empty in it.
  const storage::SalvageEngine& remains() const { return *remains_; }
  const std::string& store_dir() const { return store_dir_; }
  // Whether rows were lost whose keys are unknown.
  bool has_unidentified_rows() const { return !unidentified_.empty(); }
  bool has_losses() const { return has_unidentified_rows() || !unreadable_values_.empty() || !report_.other_losses.empty(); }
  bool is_value_unreadable(mvcc::Revision revision) const { return unreadable_values_.contains(revision); }
  // The keys of all rows with unreadable values, including older revisions.
  std::set<std::string> keys_without_value() const;
  // Continues with `store`, which holds the salvaged rows and later changes.
  void continue_with_store(std::unique_ptr<storage::Engine> store) { store_ = std::move(store); }
  // Continues with an intact copy of the store from another source. Null after continue_with_store(): it is no longer needed.
  void replace_with_intact_store(std::unique_ptr<storage::Engine> store);
  // Keys that were written, or may have been deleted, after the state in the store.
  struct Outdated {
    std::set<std::string, std::less<>> keys;
    std::vector<std::pair<std::string, std::string>> ranges;  // key and range_end, as in requests
    storage::Damage why;
    std::set<int64_t> leases{};  // revoked or expired, which deleted their keys
    bool empty() const { return keys.empty() && ranges.empty() && leases.empty(); }
    bool has(std::string_view key, int64_t lease) const;
  };
  void set_outdated(Outdated outdated) { outdated_ = std::move(outdated); }
  void add_loss(std::string what) { report_.other_losses.push_back(std::move(what)); }
  void add_harmless(std::string what) { report_.harmless.push_back(std::move(what)); }

  // Writes the snapshot file; call it last. `keep_older`: a key whose newest value is lost gets its newest readable value.
  base::Status save(const std::string& path, bool keep_older, const datadir::Progress& progress);
  const SalvageReport& report() const { return report_; }

 private:
  class Rows;
  // The state of a key while its rows are read in order.
  struct KeyState {
    mvcc::Revision newest, readable;
    bool live = false;
    int64_t lease = 0;
    const storage::Damage* damage = nullptr;  // of the newest value
    mvcc::Revision last_lost;                 // the newest row whose value cannot be read
  };
  struct Cutoff {  // a key's rows up to `last` are left out
    mvcc::Revision last;
    bool ends_in_tombstone = false;  // the last one is replaced by a tombstone
  };
  struct UnidentifiedRows {  // lost rows whose keys are unknown
    storage::Damage damage;
    int64_t last = 0;      // the newest revision that they may have
    std::string from, to;  // if set, the lost rows may have erased the rows in this range
  };

  Salvage(io::Disk& disk, std::string store_dir) : disk_(disk), store_dir_(std::move(store_dir)) {}
  bool try_recover_value(mvcc::Revision revision, std::string_view value);
  base::Status scan_row(storage::SalvageEngine::OutlineIterator& row, std::string& value);
  void track_revision(const mvcc::ParsedRowKey& row);
  void add_rows(const KnownRows& known);
  void assess_lost_rows();
  int64_t last_missing(const storage::LostRows& rows) const;
  void list_lost_keys(bool keep_older);
  void assess_key(const std::string& key, const KeyState& state, bool keep_older);
  void recreate_leases(const std::set<int64_t>& known);
  const storage::Engine& store() const { return store_ != nullptr ? *store_ : *remains_; }

  io::Disk& disk_;
  const std::string store_dir_;
  std::unique_ptr<io::File> lock_;
  std::unique_ptr<storage::SalvageEngine> remains_;
  std::unique_ptr<storage::Engine> store_;  // null: the remains

  int64_t scheduled_compact_ = -1, finished_compact_ = -1;
  mvcc::Revision newest_;           // of the rows scanned so far
  int64_t keys_known_through_ = 0;  // the keys of all lost rows are known up to this revision
  struct UnreadableValue {
    std::string key;
    storage::Damage damage;
    storage::ValueLocation place;
  };
  std::map<mvcc::Revision, UnreadableValue> unreadable_values_;  // rows whose value cannot be read
  std::set<std::string> unreadable_rows_;                        // of other buckets
  std::vector<std::pair<int64_t, int64_t>> missing_revisions_;   // ranges of revisions that lack rows
  std::vector<UnidentifiedRows> unidentified_;
  Outdated outdated_;
  bool has_lost_leases_ = false;
  uint64_t recovered_bytes_ = 0;  // of values recovered from the log

  std::map<std::string, Cutoff, std::less<>> cutoffs_;
  std::map<std::string, std::string> added_;  // new rows for the snapshot file
  SalvageReport report_;
};

}  // namespace offline
