// Checks a stopped member's data directory more thoroughly than a start does: every WAL record, table block and value record,
// the consistency of the rows, the saved index against the rows, and whether log, store, members and snapshot files agree.
// Changes nothing. Handles our directories and Go etcd's. Blocking. Memory: the log after its newest snapshot, and two key
// indexes.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "datadir/progress.h"
#include "io/disk.h"

namespace offline {

struct DataDirReport {
  std::vector<std::string> facts;     // what was checked, one line each
  std::vector<std::string> problems;  // each names the file, and the offset where there is one
};

// Further problems are not reported.
inline constexpr size_t kProblemsMax = 100;

// An empty `wal_dir` means the default. `wait` is as in StoppedMember::open. An error means that the check could not run.
base::Result<DataDirReport> check_data_dir(io::Disk& disk, const std::string& data_dir, const std::string& wal_dir,
                                           const std::function<bool()>& wait, const datadir::Progress& progress = nullptr);

}  // namespace offline
