// The durable verdict that a store differs from the majority and must be replaced: the file member/store/DIVERGED. Its text is
// the cause, for the operator. It lies inside the store, so the rename that sets the store aside also withdraws the verdict.
// Blocking; any thread.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "base/status.h"
#include "datadir/verdict.h"
#include "io/disk.h"

namespace datadir {

std::string divergence_mark_path(const std::string& member_dir);
std::string divergence_cause(base::Index index);

// One attempt. Neither this nor the next creates the store's directory.
base::Status write_divergence_mark(io::Disk& disk, const std::string& member_dir, std::string_view cause);
// Writes the mark, and retries for as long as the result exists. Only on `loop`.
std::unique_ptr<Verdict> hold_divergence_mark(io::Disk& disk, base::Loop& loop, const std::string& member_dir,
                                              std::string_view cause);
// The cause; nullopt: there is no mark. A mark that cannot be read still counts.
std::optional<std::string> read_divergence_mark(io::Disk& disk, const std::string& member_dir);
base::Status remove_divergence_mark(io::Disk& disk, const std::string& member_dir);

}  // namespace datadir
