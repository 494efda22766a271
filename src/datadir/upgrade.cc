#include "datadir/upgrade.h"

#include <absl/strings/str_split.h>

#include <algorithm>
#include <array>

#include "base/bytes.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "datadir/data_dir.h"
#include "datadir/markers.h"
#include "datadir/member_database.h"
#include "datadir/repair/set_aside.h"
#include "datadir/verdict.h"
#include "io/overlay_disk.h"
#include "io/tree.h"
#include "storage/damage.h"
#include "storage/leveldb/leveldb_engine.h"
#include "storage/recovery_advice.h"

namespace datadir {
namespace {

using base::Code;
using base::Result;
using base::Status;

struct OldFile {
  io::Disk& disk;
  const cluster::Config& config;
  std::string path;
  std::string text;  // empty if it is a directory, or too long for a marker
};

Status delete_old_file(const OldFile& file) {
  const Status removed = io::remove_tree(file.disk, file.path);
  return removed.ok() ? file.disk.sync_dir(io::parent(file.path)) : removed;
}

// Release 8 wrote store/DAMAGED for divergence. Earlier ones also wrote it for damage, which is found again if it is still
// there, and when the whole directory was deleted under them. Such a member must not begin as a new one; with `auto`, the empty
// store directory shows that it is none.
Status upgrade_damage_mark(const OldFile& mark) {
  const cluster::Config& config = mark.config;
  Result<bool> has_data = has_log(config, mark.disk);
  for (const std::string& path : {config.paths().store_current(), config.paths().database()}) {
    if (has_data.ok() && !*has_data) has_data = io::exists(mark.disk, path);
  }
  if (!has_data.ok()) return has_data.status();
  if (!*has_data && !config.is_auto()) {
    return Status(Code::kDataLoss, "no log in " + config.effective_wal_dir() + " though " + config.paths().store() +
                                       " is marked as damaged: this member has lost its files; mount its disk, or " +
                                       std::string(storage::kRecoveryAdvice));
  }
  if (!mark.text.starts_with("data diverged from the majority")) return delete_old_file(mark);
  const Status renamed = mark.disk.rename(mark.path, config.paths().diverged());
  return renamed.ok() ? mark.disk.sync_dir(config.paths().store()) : renamed;
}

// Up to release 8, a copy and a rolled-back log were both called "damaged". Release 7 stored a removal after any HTTP 403, and
// named nobody who had reported it.
bool is_old_exclusion(std::string_view text) {
  const std::vector<std::string> lines = base::split(text, '\n');
  const Exclusion read = parse_exclusion(text);
  return (lines.size() > 1 && base::trimmed(lines[0]) == "damaged") ||
         (read.kind == Exclusion::Kind::kRemoved && read.addresses.empty());
}

Status upgrade_exclusion(const OldFile& file) {
  if (parse_exclusion(file.text).kind == Exclusion::Kind::kRemoved) return delete_old_file(file);
  Exclusion exclusion = parse_exclusion("copy" + file.text.substr(file.text.find('\n')));
  if (exclusion.reason.ends_with("lacks entries that it has acknowledged")) exclusion.kind = Exclusion::Kind::kRolledBack;
  return Markers(file.disk, file.config.member_dir()).set_exclusion(exclusion);
}

// Releases 5 and 6 copied entries to member/snap/db that the store had not committed yet, which looks as if Go etcd had run
// since. They listed each copy as INDEX or INDEX-HASH, and their stores have no record of the last request.
Result<bool> is_own_copy_ahead(const OldFile& list) {
  const Result<StoreHead> copy = MemberDatabase(list.disk, list.config.member_dir()).head();
  if (!copy.ok()) return copy.status();
  const std::vector<std::string> words = absl::StrSplit(list.text, absl::ByAnyChar(" -\n"));
  if (std::ranges::count(words, base::hex(copy->index.value())) == 0) return false;
  io::OverlayDisk unchanged(list.disk);  // LevelDB writes when it opens.
  const auto engine = storage::LevelDbEngine::open(unchanged, list.config.paths().store());
  const Result<StoreHead> store = engine.ok() ? read_store_head(**engine) : engine.status();
  if (!store.ok()) return store.status();
  return store->holds_data() && !store->is_installing && !store->last_request && store->index < copy->index;
}

Status upgrade_list_of_copies(const OldFile& list) {
  const Result<bool> is_ahead = is_own_copy_ahead(list);
  // If one of the two is missing or damaged, the start needs the other.
  if (!is_ahead.ok() && is_ahead.status().code() != Code::kNotFound && !storage::is_damage(is_ahead.status())) {
    return is_ahead.status();
  }
  const MemberDatabase database(list.disk, list.config.member_dir());
  const Status moved = is_ahead.ok() && *is_ahead ? database.set_aside() : Status();
  return moved.ok() ? delete_old_file(list) : moved;
}

// Up to release 8, a start renamed member/snap/db to this, whatever it held.
Status upgrade_outdated_database(const OldFile& file) {
  io::OverlayDisk unchanged(file.disk);
  const auto store = storage::LevelDbEngine::open(unchanged, file.config.paths().store());
  const Result<bool> is_own = store.ok() ? is_earlier_state(file.disk, file.path, **store) : store.status();
  if (is_own.ok() && *is_own) return delete_old_file(file);
  return set_aside(file.disk, file.path, file.config.paths().database()).status();
}

struct UpgradeStep {
  const char* name;  // below `member`
  Status (*run)(const OldFile&);
  bool (*is_old)(std::string_view text) = nullptr;  // null: the name shows that
};

constexpr std::array<UpgradeStep, 7> kUpgradeSteps = {{
    {"store/DAMAGED", upgrade_damage_mark},
    {"EXCLUDED", upgrade_exclusion, is_old_exclusion},
    {"DB-COPY", upgrade_list_of_copies},
    {"snap/db.outdated", upgrade_outdated_database},
    // This folder made etcd 3.5 and 3.6 exit, and Gardener's validation takes it for corruption.
    {"snap/db.tmp--database-is-out-of-date--start-the-newer-etcd-again-and-stop-it-cleanly-once-the-cluster-is-downgraded--or-"
     "run-etcdutl-migrate",
     delete_old_file},
    {"store.outdated", delete_old_file},  // a takeover had replaced it, and was about to delete it
    {"index", delete_old_file},           // the saved index, when it was one file
}};

// nullopt: the step has nothing to do. Wrong permissions of a directory are reported when it is opened.
Result<std::optional<OldFile>> find_old_file(io::Disk& disk, const cluster::Config& config, const UpgradeStep& step) {
  OldFile file{disk, config, io::join(config.member_dir(), step.name), {}};
  const Result<io::FileInfo> info = disk.stat(file.path);
  if (info.status().cause() == base::Cause::kIoError) return info.status();
  if (!info.ok() || file.path == config.effective_wal_dir()) return std::optional<OldFile>();
  if (!info->is_dir && info->size_bytes <= kVerdictBytesMax) {
    Result<std::string> text = io::read_file(disk, file.path, kVerdictBytesMax);
    if (!text.ok()) return text.status();
    file.text = std::move(*text);
  }
  return step.is_old == nullptr || step.is_old(file.text) ? std::optional(std::move(file)) : std::nullopt;
}

}  // namespace

Result<bool> needs_upgrade(io::Disk& disk, const cluster::Config& config) {
  for (const UpgradeStep& step : kUpgradeSteps) {
    const Result<std::optional<OldFile>> file = find_old_file(disk, config, step);
    if (!file.ok()) return file.status();
    if (file->has_value()) return true;
  }
  return false;
}

Status upgrade_directory(io::Disk& disk, const cluster::Config& config, const WaitForLock& wait) {
  if (const Result<bool> is_needed = needs_upgrade(disk, config); !is_needed.ok() || !*is_needed) return is_needed.status();
  const auto store_lock = open_locked(disk, config.paths().store_lock(), io::OpenMode::kReadWrite, wait);
  if (!store_lock.ok() && store_lock.status().code() != Code::kNotFound) return store_lock.status();
  const auto database_lock = open_locked(disk, config.paths().database(), io::OpenMode::kRead, wait);
  if (!database_lock.ok() && database_lock.status().code() != Code::kNotFound) return database_lock.status();
  for (const UpgradeStep& step : kUpgradeSteps) {
    const Result<std::optional<OldFile>> file = find_old_file(disk, config, step);
    Status done = file.ok() && file->has_value() ? step.run(**file) : file.status();
    if (!done.ok()) return done;
  }
  return {};
}

}  // namespace datadir
