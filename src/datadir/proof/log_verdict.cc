#include "datadir/proof/log_verdict.h"

#include "storage/recovery_advice.h"

namespace datadir {

LogVerdict judge_log(const LogChecks& checks, const std::string& wal_dir) {
  if (!checks.names_member) {
    const base::Status nameless(base::Code::kDataLoss, "wal: the metadata record in " + wal_dir + " does not name a member; " +
                                                           std::string(storage::kRecoveryAdvice));
    return {nameless, checks.fit.ok() ? nameless : checks.fit};
  }
  if (checks.is_cut_short) {
    return {{base::Code::kDataLoss, "the last file of the log in " + wal_dir + " ends inside a record"}, checks.fit};
  }
  if (!checks.remains.ok()) return {checks.remains, checks.remains};
  return {checks.store_is_within_log ? checks.fit : base::Status(), checks.fit};
}

}  // namespace datadir
