// The durable verdict that a store has diverged and must be replaced: the file member/store/DAMAGED, whose text is the cause.
// It lies inside the store, so the rename that sets the store aside also withdraws the verdict. Earlier releases also wrote it
// for damage; such a file is only a reason to check the store. Blocking; any thread.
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

struct DamageMark {
  std::string cause;
  bool is_divergence = false;  // the store is readable, but its data differs from the majority
  bool has_no_donor = false;   // a running member has asked its peers already; never stored
};

// The cause for a store that differs from the majority. The file holds only text, so read_damage_mark() recognizes this one.
std::string divergence_cause(base::Index index);

// One attempt. Neither this nor the next creates the store's directory.
base::Status write_damage_mark(io::Disk& disk, const std::string& member_dir, std::string_view cause);
// Writes the mark, and retries for as long as the result exists. Only on `loop`.
std::unique_ptr<Verdict> hold_damage_mark(io::Disk& disk, base::Loop& loop, const std::string& member_dir,
                                          std::string_view cause);
// nullopt: there is no mark. A mark that cannot be read still counts.
std::optional<DamageMark> read_damage_mark(io::Disk& disk, const std::string& member_dir);
// nullopt also if the mark is about damage.
std::optional<DamageMark> read_divergence_mark(io::Disk& disk, const std::string& member_dir);
base::Status remove_damage_mark(io::Disk& disk, const std::string& member_dir);
// What a member of an earlier release left when its directory was deleted while it ran.
bool holds_only_damage_mark(io::Disk& disk, const std::string& member_dir);

// The text of an error about damage, without its advice for a manual recovery.
std::string cause_of(const base::Status& damage);

}  // namespace datadir
