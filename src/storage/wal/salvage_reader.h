// Salvages the records of a corrupt WAL. A record is accepted if its checksum continues that of the previous record, even a
// corrupt one, so a corrupt record loses only itself and sometimes the next. A single changed byte in a short record is
// corrected. For offline tools only: a member never starts from such a log. Takes no lock, changes nothing, holds one segment
// in memory.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "io/disk.h"
#include "storage/raft_state.h"

namespace storage::wal {

struct SalvagedWal {
  std::vector<WalEntry> entries;  // without a gap
  HardState state;                // the last one
  base::Index last;               // of all entries, even after a gap; 0: there are none
  // The last corrupt position, if no entry follows it: "/data/member/wal/….wal at offset 4711".
  std::optional<std::string> damaged_end;
};

// The entries from `first` on. Errors: those of listing and reading files.
base::Result<SalvagedWal> read_salvaged(io::Disk& disk, const std::string& dir, base::Index first);

// Visits all salvaged records in the order in which they were written.
struct RecordVisitor {
  std::function<void(const WalEntry&)> entry;
  std::function<void(const HardState&)> state = nullptr;
  std::function<void(const WalSnapshot&)> snapshot = nullptr;
};
base::Status visit_salvaged(io::Disk& disk, const std::string& dir, const RecordVisitor& visitor);

}  // namespace storage::wal
