// One chunk on its way from the member's log to the store. The core loop fills it and then hands it to an IoWorker.
#pragma once

#include <string>
#include <vector>

#include "backup/archive.h"
#include "backup/records.h"
#include "io/disk.h"

namespace backup {

// A chunk that is read from the WAL ends at the first mark after kWalReadBytes. It fails if there is no mark within
// kWalReadBytesMax, as can happen when a member restarts during an outage of the store.
inline constexpr uint64_t kWalReadBytes = 32u << 20, kWalReadBytesMax = 512u << 20;

struct WalLocation {
  io::Disk* disk = nullptr;
  std::string dir;
};

struct LogChunk {
  // Follows the file with the header `previous` and this digest. REQUIRES: at least one mark, all after previous.last.
  LogChunk(const Header& previous, const std::string& digest, base::Term writer_term, std::vector<Mark> chunk_marks);

  // --- blocking ---
  // Takes the entries from the WAL, and may end the chunk at an earlier mark. REQUIRES: all marks have a term.
  base::Status read_wal(const WalLocation& wal);
  // Writes the file and reads it back. Returns its digest.
  base::Result<std::string> write(Archive& archive);

  const Header before;
  Header header;
  std::vector<Mark> marks;
  std::vector<raft::Entry> entries;
  uint64_t bytes = 0;  // before compression; set by write()

 private:
  void end_at_last_mark();
};

}  // namespace backup
