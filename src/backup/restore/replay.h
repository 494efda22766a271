// The cluster's store as it was at one moment, out of a backup: the base before it, and then the log, entry by entry, as a
// member applies it. So users, leases, alarms and compactions are those of that moment, too. What comes out is a snapshot file
// as `etcdctl snapshot save` makes it, or a store to be read. Blocking; flat memory. After any error there is no file.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "backup/archive.h"
#include "backup/restore/player.h"
#include "base/status.h"
#include "datadir/progress.h"
#include "io/disk.h"

namespace backup {

// At most one of them; none: the newest there is.
struct Moment {
  std::optional<int64_t> revision;
  std::optional<int64_t> unix_ms;  // the last state of which it is certain that it was there then

  // As flags say it: `revision` 0 and `at` "" are none. kInvalidArgument names the flag.
  static base::Result<Moment> parse(int64_t revision, const std::string& at);
};

struct Replayed {
  int64_t revision = 0;
  int64_t unix_ms = 0;
  uint64_t entries = 0;  // applied on top of the base
  bool continues = false;  // the backup has newer writes, but no base for them yet
};

// `scratch` is a folder that is made, and removed at the end; it takes as much room as the store. The file is written through
// `disk`. Errors say which file is missing, damaged or foreign, or which moments there are.
base::Result<Replayed> replay(Archive& archive, const Cluster& cluster, const Moment& moment, const std::string& scratch,
                              io::Disk& disk, const std::string& snapshot_path, const datadir::Progress& progress = nullptr);

// The same as the store of a stopped member, in the new folder FOLDER/member/store: for a restore to take over.
base::Result<Replayed> replay_store(Archive& archive, const Cluster& cluster, const Moment& moment, const std::string& folder,
                                    const datadir::Progress& progress = nullptr);

// The same store, to be read as long as this lives; `scratch` goes with it.
class RestoredStore {
 public:
  static base::Result<std::unique_ptr<RestoredStore>> open(Archive& archive, const Cluster& cluster, const Moment& moment,
                                                  const std::string& scratch, const datadir::Progress& progress = nullptr);
  ~RestoredStore();
  RestoredStore(const RestoredStore&) = delete;
  RestoredStore& operator=(const RestoredStore&) = delete;

  const Replayed& reached() const { return reached_; }
  const Player& store() const { return *player_; }

 private:
  explicit RestoredStore(std::string scratch) : scratch_(std::move(scratch)) {}
  const std::string scratch_;
  std::unique_ptr<Player> player_;
  Replayed reached_;
};

// "2026-12-18T03:00:00.250Z".
std::string time_text(int64_t unix_ms);
// The same with or without a fraction, and with Z or an offset like +01:00; nullopt for anything else.
std::optional<int64_t> parse_time(std::string_view text);

}  // namespace backup
