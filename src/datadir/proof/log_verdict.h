// Whether a log that can be read has lost entries: it is cut short, or the store or its remains are ahead of it, or the store
// contradicts it. A member with such a log must not vote again. Pure.
#pragma once

#include <string>

#include "base/status.h"

namespace datadir {

struct LogChecks {
  bool names_member = true;
  bool is_cut_short = false;
  base::Status remains;              // whether it reaches what a damaged store had applied (repair/reached_index.h)
  base::Status fit;                  // check_log_of_store(); ok without a store
  bool store_is_within_log = false;  // otherwise a misfit is the fault of the store
};

// As in Survey::Log.
struct LogVerdict {
  base::Status damage, misfit;
};

LogVerdict judge_log(const LogChecks& checks, const std::string& wal_dir);

}  // namespace datadir
