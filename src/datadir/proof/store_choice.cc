#include "datadir/proof/store_choice.h"

namespace datadir {
namespace {

using Comparison = RowFacts::Comparison;
using Origin = RowFacts::Origin;

bool was_served_later(const StoreFacts& facts) { return facts.database_is_ahead && !facts.store_has_diverged; }

// Otherwise the database may be an old copy of a damaged or diverged store, which a repair replaces better.
bool is_whole_replacement(const StoreFacts& facts) { return facts.database_is_complete && !facts.store_has_diverged; }

StoreChoice database_if(bool condition) { return condition ? StoreChoice::kDatabase : StoreChoice::kStore; }

StoreChoice choose_between_different_rows(const StoreFacts& facts, const RowFacts& rows) {
  // Go etcd has also applied entries that the store holds, with other results.
  if (was_served_later(facts) && rows.database_origin == Origin::kLog && rows.database_has_client_data) {
    return StoreChoice::kDatabase;
  }
  if (facts.store == StoreFacts::Store::kProven) return StoreChoice::kStore;
  if (rows.database_origin == Origin::kElsewhere) {
    return rows.store_origin == Origin::kLog ? StoreChoice::kStore : StoreChoice::kRefuseInDoubt;
  }
  return rows.store_origin == Origin::kElsewhere || rows.store_is_unused ? StoreChoice::kDatabase : StoreChoice::kRefuseInDoubt;
}

StoreChoice choose_by_rows(const StoreFacts& facts, const RowFacts& rows) {
  const bool is_foreign = rows.database_origin == Origin::kElsewhere;
  switch (rows.comparison) {
    case Comparison::kNone:
      return is_foreign ? StoreChoice::kRefuseBoth : StoreChoice::kDatabase;
    case Comparison::kAgree:
      return database_if(was_served_later(facts));
    case Comparison::kDiffer:
      return choose_between_different_rows(facts, rows);
    case Comparison::kStoreDamaged:
      return database_if(!is_foreign && (was_served_later(facts) || is_whole_replacement(facts)));
    case Comparison::kDatabaseDamaged:
      break;
  }
  return StoreChoice::kStore;
}

}  // namespace

StoreChoice choose_store(const StoreFacts& facts) {
  using Store = StoreFacts::Store;
  const bool database_fits = facts.database != StoreFacts::Database::kMisfit;
  if (facts.is_snapshot_file) return database_fits ? StoreChoice::kDatabase : StoreChoice::kRefuseSnapshotFile;
  if (!database_fits) return StoreChoice::kStore;
  if (facts.store == Store::kDamaged || facts.store == Store::kUnreadable || facts.store == Store::kAheadOfLog) {
    if (!is_whole_replacement(facts)) return StoreChoice::kStore;
    if (facts.store == Store::kUnreadable) return StoreChoice::kRefuseUnreadable;
  } else if (facts.store != Store::kMisfit && facts.database == StoreFacts::Database::kBeforeSnapshot &&
             !was_served_later(facts)) {
    return StoreChoice::kStore;
  }
  if (facts.store == Store::kProven && !was_served_later(facts)) return StoreChoice::kStore;
  return facts.rows ? choose_by_rows(facts, *facts.rows) : StoreChoice::kReadRows;
}

}  // namespace datadir
