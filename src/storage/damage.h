// Which errors of the storage engine mean that its files are damaged. A full disk, a lack of file descriptors and missing
// permissions do not: a new copy of the data would not cure them.
#pragma once

#include <chrono>

#include "base/clock.h"
#include "base/status.h"

namespace storage {

// A checksum that fails twice is damage. An I/O error counts as damage only after this time, because storage often comes back.
inline constexpr base::Duration kIoErrorPatience = std::chrono::seconds(15);

enum class Evidence {
  kFailedRead,  // a checksum, a missing file or an I/O error; reading again shows whether it lasts
  kWrongRow,    // a row that passes its checksum is missing or malformed, which only its reader can see
};

// A file is corrupt or missing.
inline bool is_damage(const base::Status& error) {
  return error.code() == base::Code::kDataLoss || error.cause() == base::Cause::kNoSuchFile;
}

// An I/O error that is not yet known to last.
inline bool may_pass(const base::Status& error) { return error.cause() == base::Cause::kIoError && !is_damage(error); }

// For the error of a read, where an unreadable sector counts too.
inline bool is_unreadable(const base::Status& error) { return is_damage(error) || error.cause() == base::Cause::kIoError; }

}  // namespace storage
