#include "datadir/store_replacement.h"

#include <memory>

#include "datadir/data_dir.h"
#include "datadir/repair/set_aside.h"
#include "io/tree.h"
#include "storage/bolt/buckets.h"
#include "storage/bolt/reader.h"
#include "storage/bolt/seal.h"

namespace datadir {
namespace {

using base::Result;
using base::Status;

Result<std::string> set_store_aside(const cluster::Paths& paths, io::Disk& disk, OldStore old) {
  if (old != OldStore::kPurged) return set_aside(disk, paths.store(), old == OldStore::kDamaged ? "" : paths.displaced_store());
  // The manual names this one, so an earlier one gets the number.
  Status moved = disk.stat(paths.purged_store()).ok() ? set_aside(disk, paths.purged_store()).status() : Status();
  if (moved.ok()) moved = disk.rename(paths.store(), paths.purged_store());
  return moved.ok() ? Result<std::string>(paths.purged_store()) : moved;
}

}  // namespace

Result<uint64_t> import_next_store(const cluster::Config& config, io::Disk& disk, const std::string& database,
                                   const std::function<Status(storage::Engine&)>& complete) {
  const std::string next = config.paths().next_store();
  const auto import_all = [&]() -> Result<uint64_t> {
    const Result<std::unique_ptr<storage::bolt::Reader>> rows = storage::bolt::open_verifying(disk, database);
    if (!rows.ok()) return rows.status();
    const auto engine = storage::LevelDbEngine::open(disk, next, store_options(config));
    if (!engine.ok()) return engine.status();
    const Result<storage::bolt::Imported> imported = storage::bolt::import_rows(**rows, **engine);
    const Status done = imported.ok() && complete ? complete(**engine) : imported.status();
    return done.ok() ? Result<uint64_t>(imported->rows) : done;
  };
  if (Status removed = io::remove_tree(disk, next); !removed.ok()) return removed;
  Result<uint64_t> count = import_all();
  if (!count.ok()) (void)io::remove_tree(disk, next);  // The disk may be full.
  return count;
}

Result<std::string> replace_store(const cluster::Config& config, io::Disk& disk, OldStore old, NewStore next) {
  const cluster::Paths paths = config.paths();
  const Result<bool> has_store = io::exists(disk, paths.store());
  if (!has_store.ok()) return has_store.status();
  Result<std::string> aside = *has_store ? set_store_aside(paths, disk, old) : std::string();
  Status done = aside.ok() && next == NewStore::kImported ? disk.rename(paths.next_store(), paths.store()) : aside.status();
  if (done.ok()) done = disk.sync_dir(paths.member);
  return done.ok() ? std::move(aside) : done;
}

}  // namespace datadir
