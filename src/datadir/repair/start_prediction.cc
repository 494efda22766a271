#include "datadir/repair/start_prediction.h"

#include "datadir/directory_state.h"
#include "datadir/found_store.h"
#include "datadir/repair/log_repair.h"
#include "datadir/repair/store_finding.h"
#include "datadir/repair/store_from_log.h"
#include "datadir/upgrade.h"
#include "io/overlay_disk.h"

namespace datadir {

std::string predict_start(const cluster::Config& config, io::Disk& disk) {
  io::OverlayDisk trial(disk);
  if (!upgrade_directory(trial, config).ok()) return {};
  const base::Result<FoundStore> store = find_store(trial, config, nullptr);
  const base::Result<DirectoryState> state = classify_directory(config, trial, nullptr);
  if ((store.ok() && store->kind == FoundStore::Kind::kDatabase) || !state.ok()) return {};
  if (state->log != DirectoryState::Log::kSound) {
    const base::Status repairable = check_log_repair(config, trial);
    if (repairable.ok()) return "it repairs the log from the store, and nothing is lost";
    return "it cannot use this log, or repair it: " + cause_of(repairable);
  }
  if (state->store_damage) return "the store has diverged, and only another member can replace it";
  const base::Status repaired = repair_store_in_place(config, trial).status();
  if (repaired.code() == base::Code::kFailedPrecondition) return "it needs none of the damaged parts";
  const base::Status usable = repaired.ok() ? repaired : check_whole_log_replay(config, trial, state->last_index);
  if (usable.ok()) return "it repairs the store from its own log if no other member can, and nothing is lost";
  return "it needs another member with a sound store: " + cause_of(usable);
}

}  // namespace datadir
