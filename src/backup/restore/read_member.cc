#include "backup/restore/read_member.h"

#include "backup/restore/replay_member.h"
#include "base/log.h"
#include "member/entry_check.h"
#include "storage/recovery_advice.h"

namespace backup {
namespace {

base::Status apply_rest_of_log(offline::StoppedMember& member) {
  const auto entries = member.entries_not_applied();
  if (entries.status().code() == base::Code::kNotFound) {
    return {base::Code::kNotFound, std::string(entries.status().text()) +
                                       ", and the store may lack the last writes; --wal-dir names a separate log, and "
                                       "--without-log reads only the store"};
  }
  if (!entries.ok() || entries->empty()) return entries.status();
  for (const storage::WalEntry& entry : *entries) {
    if (member::can_apply({static_cast<raft::EntryType>(entry.type), entry.term, entry.index, entry.data})) continue;
    return {base::Code::kFailedPrecondition, "entry " + std::to_string(entry.index.value()) +
                                                 " of the log cannot be applied; --without-log reads only the store"};
  }
  base::log::info("including the entries that are only in the log", {{"entries", uint64_t{entries->size()}}});
  base::Result<std::unique_ptr<storage::Engine>> overlay = member.add_overlay();
  return overlay.ok() ? ReplayMember::apply_to(std::move(*overlay), *entries) : overlay.status();
}

}  // namespace

base::Result<std::unique_ptr<offline::StoppedMember>> read_member(io::Disk& disk, const MemberFiles& files,
                                                                  const datadir::WaitForLock& wait) {
  auto member = offline::StoppedMember::open_read_only(disk, files.data_dir, wait, files.wal_dir);
  if (!member.ok() || files.without_log) return member;
  const base::Status applied = apply_rest_of_log(**member);
  if (applied.ok()) return member;
  if (applied.code() != base::Code::kDataLoss) return applied;
  return base::Status(applied.code(), std::string(storage::without_recovery_advice(applied.text())) +
                                          "; `etcdutl salvage` saves what is readable, and --without-log reads only the store");
}

}  // namespace backup
