#include "mvcc/damaged_row.h"

#include <string>

#include "base/verify.h"
#include "mvcc/store.h"
#include "storage/backend.h"
#include "storage/recovery_advice.h"

namespace mvcc {

base::Status report_damaged_row(const Store& store, int64_t main) {
  base::Status damage(base::Code::kDataLoss, "a row needed for revision " + std::to_string(main) +
                                                 " is missing or malformed; " + std::string(storage::kRecoveryAdvice));
  store.backend().engine().report_damage(damage);
  return damage;
}

base::Result<wire::KeyValue> parse_stored_pair(const Store& store, int64_t main, std::string_view bytes) {
  wire::KeyValue pair;
  if (!wire::parse(bytes, pair)) return report_damaged_row(store, main);
  return pair;
}

wire::KeyValue parse_stored_pair_or_stop(const Store& store, int64_t main, std::string_view bytes) {
  const base::Result<wire::KeyValue> pair = parse_stored_pair(store, main, bytes);
  if (!pair.ok()) base::fatal("cannot read the store: " + pair.status().to_string());
  return *pair;
}

}  // namespace mvcc
