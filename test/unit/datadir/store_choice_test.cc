// The invariants of the choice, over all combinations of facts. found_store_test.cc has the cases, with real files.
#include "datadir/proof/store_choice.h"

#include <doctest/doctest.h>

#include <vector>

namespace store_choice_test {
namespace {

using datadir::RowFacts;
using datadir::StoreChoice;
using datadir::StoreFacts;
using Comparison = RowFacts::Comparison;
using Database = StoreFacts::Database;
using Origin = RowFacts::Origin;
using Store = StoreFacts::Store;

std::vector<StoreFacts> all_facts() {
  std::vector<StoreFacts> all;
  for (const Store store : {Store::kDamaged, Store::kUnreadable, Store::kAheadOfLog, Store::kMisfit, Store::kUnfinished,
                            Store::kUnproven, Store::kProven}) {
    for (const Database database : {Database::kMisfit, Database::kBeforeSnapshot, Database::kFits}) {
      for (unsigned bits = 0; bits < 8; ++bits) {
        all.push_back({.store = store,
                       .database = database,
                       .database_is_ahead = (bits & 1) != 0,
                       .database_is_complete = (bits & 2) != 0,
                       .store_has_diverged = (bits & 4) != 0});
      }
    }
  }
  return all;
}

std::vector<RowFacts> all_rows(const StoreFacts& facts) {
  std::vector<RowFacts> all{{.comparison = Comparison::kDatabaseDamaged}};
  if (facts.is_store_usable()) all.push_back({.comparison = Comparison::kAgree});
  const std::vector<Comparison> comparisons =
      facts.is_store_usable() ? std::vector{Comparison::kDiffer, Comparison::kStoreDamaged} : std::vector{Comparison::kNone};
  for (const Comparison comparison : comparisons) {
    for (const Origin store : {Origin::kUnknown, Origin::kLog, Origin::kElsewhere}) {
      for (const Origin database : {Origin::kUnknown, Origin::kLog, Origin::kElsewhere}) {
        for (unsigned bits = 0; bits < 4; ++bits)
          all.push_back({comparison, store, database, (bits & 1) != 0, (bits & 2) != 0});
      }
    }
  }
  return all;
}

TEST_CASE("store choice: a database is imported only after its rows were read, and never if they speak against it") {
  for (StoreFacts facts : all_facts()) {
    REQUIRE(choose_store(facts) != StoreChoice::kDatabase);
    for (const RowFacts& rows : all_rows(facts)) {
      facts.rows = rows;
      const StoreChoice choice = choose_store(facts);
      REQUIRE(choice != StoreChoice::kReadRows);
      if (choice != StoreChoice::kDatabase) continue;
      REQUIRE(facts.database != Database::kMisfit);
      REQUIRE(facts.store != Store::kUnreadable);
      REQUIRE(rows.comparison != Comparison::kDatabaseDamaged);
      REQUIRE(rows.database_origin != Origin::kElsewhere);
    }
  }
}

TEST_CASE("store choice: a proven store is never refused, and costs no reading of rows unless the database is ahead") {
  for (StoreFacts facts : all_facts()) {
    if (facts.store != Store::kProven) continue;
    if (!facts.database_is_ahead) REQUIRE(choose_store(facts) == StoreChoice::kStore);
    for (const RowFacts& rows : all_rows(facts)) {
      facts.rows = rows;
      const StoreChoice choice = choose_store(facts);
      REQUIRE((choice == StoreChoice::kStore || choice == StoreChoice::kDatabase));
    }
  }
}

}  // namespace
}  // namespace store_choice_test
