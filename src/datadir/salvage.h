// What can still be read of a damaged member that does not run, as a snapshot file. Its directory is not changed.
//
// Nobody may take an old value for the newest one: a key whose newest value cannot be read is left out whole, and named. Its
// row becomes that of a deletion, so that revisions do not go back and watchers hear that it is gone. Where rows are lost of
// which not even the keys are known, each key may be meant that was not written since. Blocking. Memory: 16 bytes a key, and
// the names of what is lost; all keys where lost rows have no names.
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

namespace datadir {

struct LostKey {
  std::string key;
  int64_t revision = 0;  // of the value that cannot be read; 0: there may be none, see above
  int64_t readable = 0;  // the newest revision of the key that can be read; 0: none
  storage::Damage damage;
};

struct SalvageReport {
  int64_t revision = 0;  // the newest
  uint64_t keys = 0;     // that came out
  std::vector<LostKey> lost;
  std::vector<std::string> other_losses;  // each with file and offset
  std::vector<std::string> harmless;      // damage that costs nothing
  bool is_complete() const { return lost.empty() && other_losses.empty(); }
};

class Salvage {
 public:
  // Errors: as StoppedMember::open(); kUnimplemented: it is the database of an etcd written in Go.
  static base::Result<std::unique_ptr<Salvage>> open(io::Disk& disk, const std::string& data_dir, const WaitForLock& wait);

  // Rows that may be among those that cannot be read, as they are known from elsewhere: all that there were up to `last`.
  struct KnownRows {
    std::map<std::string, std::string> rows;  // pairs without their values, by the key of the row
    mvcc::Revision last;
  };
  using FindRows = std::function<std::optional<KnownRows>(const storage::SalvageEngine& remains)>;
  // Reads all there is, once. First. `find_rows`: asked if rows are lost.
  base::Status survey(const Progress& progress, const FindRows& find_rows = nullptr);
  // Values that cannot be read may still be in the Raft log: their checksums tell. After survey().
  void find_values(const std::string& wal_dir);
  // The store as it was found. Values that cannot be read are empty in it.
  const storage::SalvageEngine& remains() const { return *remains_; }
  // Whether there were rows of which the keys are not known.
  bool lacks_names() const { return !nameless_.empty(); }
  bool lacks_anything() const { return lacks_names() || !unreadable_.empty() || !report_.other_losses.empty(); }
  bool lacks_value(mvcc::Revision revision) const { return unreadable_.contains(revision); }
  // The keys of rows whose values cannot be read, be they the newest or not.
  std::set<std::string> keys_without_value() const;
  // Goes on from `store`: what was found, and what was done to it since.
  void go_on_from(std::unique_ptr<storage::Engine> store) { store_ = std::move(store); }
  // The same store, whole: it was found elsewhere. Null with go_on_from(): it is not needed any more.
  void take_instead(std::unique_ptr<storage::Engine> store);
  // Keys that were written, or may have been deleted, later than the store tells.
  struct Outdated {
    std::set<std::string, std::less<>> keys;
    std::vector<std::pair<std::string, std::string>> ranges;  // as requests write them
    storage::Damage why;
    std::set<int64_t> leases{};  // whose end deleted what was attached to them
    bool empty() const { return keys.empty() && ranges.empty() && leases.empty(); }
    bool has(std::string_view key, int64_t lease) const;
  };
  void set_outdated(Outdated outdated) { outdated_ = std::move(outdated); }
  void add_loss(std::string what) { report_.other_losses.push_back(std::move(what)); }
  void add_harmless(std::string what) { report_.harmless.push_back(std::move(what)); }

  // Writes the snapshot file; last. `with_older`: a key whose newest value is lost comes out with the newest that can be read.
  base::Status save(const std::string& path, bool with_older, const Progress& progress);
  const SalvageReport& report() const { return report_; }

 private:
  class Rows;
  // Of a key, in the order of its rows.
  struct KeyState {
    mvcc::Revision newest, readable;
    bool live = false;
    int64_t lease = 0;
    const storage::Damage* damage = nullptr;  // of the newest value
    mvcc::Revision last_lost;                 // the newest row whose value cannot be read
  };
  struct Cut {  // rows up to it are left out
    mvcc::Revision last;
    bool buries = false;  // in the place of the last one comes a deletion
  };
  struct Nameless {  // rows
    storage::Damage damage;
    int64_t last = 0;      // none of them is of a later revision
    std::string from, to;  // not empty: rows between these may have been erased by them
  };

  Salvage(io::Disk& disk, std::string store_dir) : disk_(disk), store_dir_(std::move(store_dir)) {}
  bool has_value(mvcc::Revision revision, std::string_view value);
  base::Status see_row(storage::SalvageEngine::Walk& row, std::string& value);
  void see_revision(const mvcc::ParsedRowKey& row);
  void add_rows(const KnownRows& known);
  void judge_lost_rows();
  int64_t last_missing(const storage::LostRows& rows) const;
  void name_losses(bool with_older);
  void name_loss(const std::string& key, const KeyState& state, bool with_older);
  void add_leases(const std::set<int64_t>& known);
  const storage::Engine& store() const { return store_ != nullptr ? *store_ : *remains_; }

  io::Disk& disk_;
  const std::string store_dir_;
  std::unique_ptr<io::File> lock_;
  std::unique_ptr<storage::SalvageEngine> remains_;
  std::unique_ptr<storage::Engine> store_;  // null: the remains

  int64_t scheduled_compact_ = -1, finished_compact_ = -1;
  mvcc::Revision newest_;  // of rows
  int64_t known_to_ = 0;   // revision up to which no key of a lost row is unknown
  struct Unreadable {
    std::string key;
    storage::Damage damage;
    storage::ValuePlace place;
  };
  std::map<mvcc::Revision, Unreadable> unreadable_;   // rows, without their values
  std::set<std::string> unreadable_rows_;             // of other buckets
  std::vector<std::pair<int64_t, int64_t>> missing_;  // revisions of which not all rows are there
  std::vector<Nameless> nameless_;
  Outdated outdated_;
  bool lacks_leases_ = false;
  uint64_t found_bytes_ = 0;  // of values, in the log

  std::map<std::string, Cut, std::less<>> cuts_;
  std::map<std::string, std::string> added_;  // rows
  SalvageReport report_;
};

}  // namespace datadir
