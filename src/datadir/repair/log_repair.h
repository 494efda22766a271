// Repairs a log without a peer, from a sound store or else a sound member/snap/db. Blocking.
//
// Let A be the last entry that it has applied. The records after the last damage (storage/wal/tail_reader.h) must include a
// hard state, and entries from A + 1 or earlier up to A or later. That state is the newest, so no vote is lost. An entry
// replaces all from its index on, so no entry after A is lost. Those up to A are committed, and the data stands for them.
//
// No other file may show that the member had applied a later entry than the log and that data have.
//
// The only voter has promised nothing to another, so it also goes on from a copy that was made while it ran: its log may end
// before A, and a store that the copy has torn may show later entries than a log which ends with a whole record.
//
// The log then goes on in one new segment, with a snapshot at A. A kill before that segment has its name changes nothing, and
// afterwards no start reads the older ones.
#pragma once

#include <string>

#include "base/clock.h"
#include "cluster/config.h"
#include "datadir/locked_file.h"
#include "datadir/survey.h"
#include "io/disk.h"

namespace datadir {

// REQUIRES: `found` has a log that is damaged or cannot be read. An error says why the log cannot be repaired.
// Once read errors have lasted, they count as damage.
base::Status repair_log(const cluster::Config& config, io::Disk& disk, const base::Clock& clock, const Survey& found,
                        const WaitForLock& wait, bool read_errors_have_lasted = false);
// Whether that error is of a read that may succeed later. The repair has then changed nothing.
inline bool is_failed_read(const base::Status& error) {
  return error.code() == base::Code::kUnavailable && error.cause() == base::Cause::kIoError;
}

// After Wal::encode_restart(): moves all segments but the last to `wal_dir`/damaged.set-aside-N. Failures are logged.
void set_old_segments_aside(io::Disk& disk, const std::string& wal_dir);

}  // namespace datadir
