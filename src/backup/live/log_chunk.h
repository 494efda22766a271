// One chunk on its way from the member's log to the store. The core loop fills it and then hands it to an IoWorker.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "backup/archive.h"
#include "backup/live/wal_range.h"
#include "backup/records.h"

namespace backup {

// A chunk that is read from the WAL ends at the first mark after this many bytes.
inline constexpr uint64_t kWalChunkBytes = 32u << 20;

struct LogChunk {
  // Follows the file with the header `previous` and this digest. REQUIRES: at least one mark, all after previous.last.
  LogChunk(const Header& previous, const std::string& digest, base::Term writer_term, std::vector<Mark> chunk_marks);

  // --- blocking ---
  // Finds the entries in the WAL, from where write() then streams them. It may end the chunk at an earlier mark.
  // REQUIRES: the last mark has a term.
  void find_in_wal(const WalLocation& wal);
  // Writes the file and reads it back. Returns its digest. REQUIRES: `entries` or `in_wal`.
  base::Result<std::string> write(Archive& archive);

  const Header before;
  Header header;
  std::vector<Mark> marks;
  std::vector<raft::Entry> entries;  // if they come from memory
  std::optional<WalRange> in_wal;
  base::Status wal_error;  // why find_in_wal() or write() could not read the WAL
  uint64_t bytes = 0;      // before compression; set by write()

 private:
  void end_at_last_mark();
};

}  // namespace backup
