// The flags of the commands that read a stopped member together with its log.
#pragma once

#include "backup/restore/read_member.h"
#include "cli/flag_set.h"

namespace cli::utl {

inline void add_log_flags(FlagSet& flags, backup::MemberFiles& files) {
  flags.add("wal-dir", &files.wal_dir, "WAL directory (default: inside the data directory)");
  flags.add("without-log", &files.without_log, "leave out the writes that are only in the WAL");
}

}  // namespace cli::utl
