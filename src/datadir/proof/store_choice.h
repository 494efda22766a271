// The choice between our store and the database at member/snap/db: a pure function of what was read from both and from the log.
// Indexes, terms and ids only show that a candidate does not belong to the log, so the choice rests on content.
// 1. A database that is ahead of the store, and that the log explains, is what was served last. It is imported, because our
//    replay of Go's entries need not give Go's results.
// 2. Otherwise the store is used if the log has its last request, or if its rows agree with those of the database.
// 3. A database replaces a store that cannot be used, unless the log contradicts it. Beside a store that is damaged or ahead of
//    the log, which is also what a damaged log looks like, it must hold every committed entry.
// 4. In doubt, the operator chooses. A snapshot file at member/snap/db, which only an operator puts there, is such a choice: as
//    in Go etcd it replaces the data.
// An I/O error may pass, so it never counts for or against a candidate: the start fails, and changes nothing.
#pragma once

#include <optional>

namespace datadir {

// What reading all rows has shown.
struct RowFacts {
  enum class Comparison {
    kNone,   // the store cannot be used, so it was not read
    kAgree,  // the entries between the two candidates lead from one to the other
    kDiffer,
    kStoreDamaged,
    kDatabaseDamaged,
  };
  // Whether the log alone can have written a candidate's rows. Only a log that begins at the first entry shows that.
  enum class Origin { kUnknown, kLog, kElsewhere };

  Comparison comparison = Comparison::kNone;
  // The rest is not gathered after kAgree or kDatabaseDamaged.
  Origin store_origin = Origin::kUnknown, database_origin = Origin::kUnknown;
  bool store_is_unused = false;  // it has applied no entry of a leader, and has data of clients only if the database has too
  bool database_has_client_data = false;
};

struct StoreFacts {
  enum class Store {
    kDamaged,     // it cannot be opened
    kUnreadable,  // the same, by an I/O error
    kAheadOfLog,
    kMisfit,      // the log contradicts it, or begins after it
    kUnfinished,  // it is empty, or a snapshot was being installed
    kUnproven,    // it fits the log by index, term and members
    kProven,      // the log also has its last request, and that has an id
  };
  enum class Database {
    kMisfit,
    kBeforeSnapshot,  // it fits only together with a received snapshot, which completes the store as well
    kFits,
  };
  Store store = Store::kDamaged;
  Database database = Database::kMisfit;
  bool is_snapshot_file = false;
  bool database_is_ahead = false;     // of a store that can be opened; a copy of that store does not count
  bool database_is_complete = false;  // it holds every committed entry of a log that has not lost its end
  bool store_has_diverged = false;    // the database may then be a copy of diverged data
  std::optional<RowFacts> rows;       // nullopt: not read yet

  bool is_store_usable() const { return store == Store::kUnproven || store == Store::kProven; }
};

enum class StoreChoice {
  kStore,  // also one that cannot be used: the start reports that, and a repair may follow
  kDatabase,
  kReadRows,  // fill in StoreFacts::rows and choose again
  kRefuseSnapshotFile,
  kRefuseBoth,        // the store cannot be used, and the log did not write the database
  kRefuseUnreadable,  // the database would replace a store that may be readable again in a moment
  kRefuseInDoubt,
};

StoreChoice choose_store(const StoreFacts& facts);

}  // namespace datadir
