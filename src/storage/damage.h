// Which errors of the storage engine mean that its files are damaged. A full disk, a lack of file descriptors and missing
// permissions do not: a new copy of the data would not cure them.
#pragma once

#include "base/status.h"

namespace storage {

// A file is corrupt or missing. LevelDB passes on only the text of a disk error.
inline bool is_damage(const base::Status& error) {
  return error.code() == base::Code::kDataLoss || error.text().find("no such file or directory") != std::string_view::npos;
}

// For the error of a read, where an unreadable sector counts too.
inline bool is_unreadable(const base::Status& error) {
  return is_damage(error) || error.text().find("input/output error") != std::string_view::npos;
}

}  // namespace storage
