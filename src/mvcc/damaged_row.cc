#include "mvcc/damaged_row.h"

#include <string>

#include "base/no_wait.h"
#include "base/text/quote.h"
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

base::Status unreadable(const base::Status& cause, std::string_view key) {
  constexpr size_t kShownKeyBytesMax = 512;
  if (cause.ok() || cause == base::NoWait::error()) return cause;
  const std::string what = key.empty() ? "its store" : "key " + base::flags::quote(key.substr(0, kShownKeyBytesMax));
  return {base::Code::kUnavailable,
          "etcdserver: this member cannot read " + what + ": " + std::string(storage::without_recovery_advice(cause.text()))};
}

void stop_applying(const base::Status& error) {
  base::fatal("cannot apply an entry: " + std::string(error.text()) + "; if that lasts, " +
              std::string(storage::kRecoveryAdvice));
}

}  // namespace mvcc
