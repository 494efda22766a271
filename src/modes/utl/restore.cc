#include "modes/utl/restore.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <format>
#include <functional>
#include <optional>
#include <ostream>

#include "backup/coverage.h"
#include "backup/restore/replay.h"
#include "backup/time_text.h"
#include "base/brief_log.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/text/shell_word.h"
#include "base/text/split.h"
#include "cli/progress_line.h"
#include "cluster/paths.h"
#include "datadir/location.h"
#include "io/disk_wrappers.h"
#include "io/real_disk.h"
#include "io/tree.h"
#include "modes/utl/commands.h"
#include "modes/utl/lock_wait.h"
#include "net/interruption.h"
#include "net/url.h"
#include "recovery/restore.h"

namespace cli::utl {
namespace {

// Leaves at least half a step above `highest` for writes that the backup lacks. Whole steps give all members the same result,
// even if the backup grows between their restores.
uint64_t bump_above(int64_t highest, int64_t restored) {
  const int64_t needed = std::clamp<int64_t>(highest - restored, 0, INT64_MAX / 2) + kBumpStep / 2;
  return static_cast<uint64_t>((needed + kBumpStep - 1) / kBumpStep * kBumpStep);
}

// nullopt if there is no backup or it cannot be read, which may be the reason for a restore from a file.
std::optional<datadir::ReplacedClusters> list_replaced_clusters(const std::string& url) {
  if (url.empty()) return std::nullopt;
  const base::Result<std::unique_ptr<backup::Archive>> archive = backup::Archive::open(url, "");
  if (!archive.ok()) return std::nullopt;
  const base::Result<std::vector<backup::Cluster>> clusters = (*archive)->clusters();
  if (!clusters.ok()) return std::nullopt;
  datadir::ReplacedClusters replaced{url, {}};
  for (const backup::Cluster& cluster : *clusters) replaced.ids.push_back(cluster.id);
  return replaced;
}

struct FromBackup {
  backup::ReplayResult replayed;
  int64_t highest_revision = 0;
  bool has_other_timelines = false;
  uint64_t cluster_id = 0;  // 0: the URL has no other cluster
};

// Writes the snapshot file --output, or without that flag the store `folder`.
base::Result<FromBackup> replay(const Terminal& terminal, const RestoreFlags& flags, const backup::Moment& moment,
                                backup::Archive& archive, io::Disk& disk, const std::string& folder) {
  base::Result<backup::Cluster> cluster = backup::choose_cluster(archive, flags.cluster_id, moment);
  if (!cluster.ok()) return cluster.status();
  if (base::Status waited = backup::await_coverage(archive, moment, base::RealClock(), &*cluster); !waited.ok()) return waited;
  ProgressLine line(terminal.err, "replaying");
  line.count_seconds();
  const std::string& file = flags.output;
  const base::Result<backup::ReplayResult> done =
      file.empty() ? backup::replay_store(archive, *cluster, moment, folder, line.progress())
                   : backup::replay(archive, *cluster, moment, file + ".replaying", disk, file, line.progress());
  if (!done.ok()) return done.status();
  const base::Result<backup::Span> highest = file.empty() ? backup::highest_span(archive) : backup::Span();
  if (!highest.ok()) return highest.status();
  for (const std::string& why : done->skipped) {
    base::log::warn("skipped a backup file that cannot be read, and used older files instead", {{"error", why}});
  }
  base::log::info("replayed the backup", {{"revision", done->revision},
                                          {"written-at", backup::time_text(done->unix_ms)},
                                          {"entries-applied", done->entries},
                                          {"cluster-id", base::hex(cluster->id)},
                                          {"timeline", backup::timeline_text(done->timeline)}});
  base::log::notice(std::format("replayed the backup to revision {} of {}", done->revision, backup::time_text(done->unix_ms)));
  return FromBackup{*done, highest->last_revision, cluster->timelines.size() > 1, archive.cluster("").ok() ? 0 : cluster->id};
}

// Sets the options that depend on the replay. Returns the flags that give another member the same state.
std::string adopt_replay(const FromBackup& from, bool bump_is_given, recovery::RestoreOptions& options) {
  const backup::ReplayResult& replayed = from.replayed;
  options.store_revision = replayed.revision;
  if (!bump_is_given) {
    options.bump_revision = bump_above(from.highest_revision, replayed.revision);
    options.mark_compacted = true;
  } else if (options.bump_revision < static_cast<uint64_t>(std::max<int64_t>(from.highest_revision - replayed.revision, 0))) {
    base::log::warn("--bump-revision stays below revisions that clients may have seen", {{"highest", from.highest_revision}});
  }
  options.state_id = replayed.fingerprint + "/" + std::to_string(options.bump_revision);
  return "--revision " + std::to_string(replayed.revision) + " --index " + std::to_string(replayed.index.value()) +
         (from.cluster_id != 0 ? " --cluster-id " + base::hex(from.cluster_id) : "") +
         (from.has_other_timelines ? " --timeline " + backup::timeline_text(replayed.timeline) : "") + " --bump-revision " +
         std::to_string(options.bump_revision) + (options.mark_compacted ? " --mark-compacted" : "");
}

Exit exit_for(const base::Status& status) {
  if (status.ok()) return Exit();
  return fail(status.code() == base::Code::kCancelled ? kExitInterrupted : kExitError, std::string(status.text()));
}

base::Status restore_with_progress(const Terminal& terminal, const recovery::RestoreOptions& options, io::Disk& disk) {
  ProgressLine line(terminal.err, "restoring");
  line.count_seconds();
  return recovery::restore_snapshot(disk, options, line.progress());
}

base::Status replay_into_data_dir(const Terminal& terminal, const RestoreFlags& flags, const backup::Moment& moment,
                                  backup::Archive& archive, io::Disk& disk, recovery::RestoreOptions options) {
  const base::Result<bool> had_folder = io::exists(disk, options.data_dir);
  std::optional<datadir::RestorePlaceholder> placeholder;
  if (!flags.is_staged) placeholder.emplace(disk, options.data_dir);
  const std::string replayed_dir = options.data_dir + "/" + recovery::kReplayedFolder;
  const base::Result<FromBackup> replayed = replay(terminal, flags, moment, archive, disk, replayed_dir);
  base::Status done = replayed.status();
  if (done.ok()) {
    options.store_dir = cluster::Paths::in(replayed_dir).store();
    const std::string same_state_flags = adopt_replay(*replayed, flags.is_bump_given, options);
    done = restore_with_progress(terminal, options, disk);
    if (done.ok() && recovery::has_several_members(options)) {
      terminal.out << "restore the other members with: " << same_state_flags << "\n";
    }
  }
  if (const base::Status removed = io::remove_tree(disk, replayed_dir); !removed.ok() && replayed.ok()) {
    base::log::warn("cannot remove the temporary files of the restore", {{"error", removed}});
  }
  placeholder.reset();
  if (!done.ok() && had_folder.ok() && !*had_folder) (void)disk.remove_dir(options.data_dir);
  return done;
}

Exit restore_from_backup(const Terminal& terminal, const RestoreFlags& flags, const recovery::RestoreOptions& options,
                         io::StoppableDisk& disk) {
  const base::Result<backup::Moment> moment = backup::Moment::parse(flags.moment, backup::unix_ms(base::RealClock()));
  if (!moment.ok()) return fail(kExitBadArguments, std::string(moment.status().text()));
  const std::string made = flags.output.empty() ? cluster::Paths::in(options.data_dir).member : flags.output;
  const base::Result<bool> there = io::exists(disk, made);
  const bool may_exist = flags.replaces_member || (flags.output.empty() && datadir::is_restore_placeholder(disk, made));
  if (!there.ok() || (*there && !may_exist)) return fail(kExitError, made + " exists or cannot be accessed");
  const base::Result<std::unique_ptr<backup::Archive>> opened = backup::Archive::open(flags.from, flags.key_file);
  if (!opened.ok()) return exit_for(opened.status());
  backup::Archive& archive = **opened;
  // From before the first file is created until the last temporary one is removed.
  const net::Interruption interruption([&] {
    disk.stop();
    archive.store().abort();
  });
  const base::Status done = flags.output.empty() ? replay_into_data_dir(terminal, flags, *moment, archive, disk, options)
                                                 : replay(terminal, flags, *moment, archive, disk, "").status();
  return !done.ok() && interruption.interrupted() ? fail(kExitInterrupted, "interrupted") : exit_for(done);
}

Exit restore_from_file(const Terminal& terminal, const recovery::RestoreOptions& options, io::StoppableDisk& disk) {
  const net::Interruption interruption([&] { disk.stop(); });
  return exit_for(restore_with_progress(terminal, options, disk));
}

// With a relative path, a start from another directory would create an empty member.
std::string absolute_word(const std::string& path) {
  std::error_code error;
  const std::string absolute = std::filesystem::absolute(path, error);
  return base::shell_word(error ? path : absolute);
}

std::string restore_summary(const RestoreFlags& flags, const recovery::RestoreOptions& options) {
  if (!flags.output.empty()) return "Snapshot saved at " + flags.output + "\n";
  const std::string data_dir = absolute_word(options.data_dir);
  std::string command = "etcd server start --data-dir " + data_dir;
  if (!flags.wal_dir.empty()) command += " --wal-dir " + absolute_word(options.wal_dir);
  const RestoreFlags defaults;
  if (flags.name != defaults.name) command += " --name " + base::shell_word(flags.name);
  if (flags.peer_urls != defaults.peer_urls) {
    command += std::format(" --listen-peer-urls {0} --initial-advertise-peer-urls {0}", base::shell_word(flags.peer_urls));
  }
  if (flags.initial_cluster != defaults.initial_cluster) {
    command += " --initial-cluster " + base::shell_word(flags.initial_cluster);
  }
  std::string notes = "Clients connect to localhost:2379, unless you add --listen-client-urls and --advertise-client-urls.\n";
  if (const auto urls = net::parse_urls(options.peer_urls); urls.ok() && std::ranges::any_of(*urls, &net::Url::is_tls)) {
    command += R"( --peer-cert-file "${PEER_CERT:?}" --peer-key-file "${PEER_KEY:?}" --peer-trusted-ca-file "${PEER_CA:?}")";
    notes += "First set PEER_CERT, PEER_KEY and PEER_CA to the files of its peer certificate, key and CA.\n";
  }
  if (recovery::has_several_members(options)) notes += "It serves once a majority of the members are restored and running.\n";
  const auto [revision, keys] = *options.summary;
  return std::format("Restored revision {} with {} {} into {}\nStart the member with:\n  {}\n{}", revision, keys,
                     keys == 1 ? "key" : "keys", data_dir, command, notes);
}

}  // namespace

Exit restore(const RestoreFlags& flags, const Terminal& terminal) {
  const bool from_backup = !flags.from.empty();
  if (!from_backup && (flags.moment.revision != 0 || !flags.moment.at.empty() || !flags.output.empty())) {
    return fail(kExitBadArguments, "--revision, --at and --output need --from");
  }
  if (!from_backup && (flags.moment.index != 0 || !flags.moment.timeline.empty())) {
    return fail(kExitBadArguments, "--index and --timeline need --from");
  }
  if ((flags.bump_revision > 0) != flags.mark_compacted) {
    return fail(kExitBadArguments, "--mark-compacted required if --revision-bump > 0");
  }
  io::RealDisk real_disk;
  const char* const volume = flags.data_dir.empty() && flags.output.empty() ? std::getenv(datadir::kVolumeVariable) : nullptr;
  if (volume != nullptr && *volume != '\0' && datadir::may_hold_member(real_disk, volume)) {
    return fail(kExitError, "data-dir \"" + std::string(volume) +
                                "\" not empty: a member would start from it and ignore the "
                                "restored data; move its folder \"member\" away, or give --data-dir");
  }
  recovery::RestoreOptions options;
  options.snapshot_path = flags.file;
  options.name = flags.name;
  options.data_dir = flags.data_dir.empty() ? flags.name + ".etcd" : flags.data_dir;
  while (options.data_dir.size() > 1 && options.data_dir.back() == '/') options.data_dir.pop_back();
  options.wal_dir = cluster::Paths::in(options.data_dir).wal(flags.wal_dir);
  while (options.wal_dir.size() > 1 && options.wal_dir.back() == '/') options.wal_dir.pop_back();
  options.peer_urls = base::split(flags.peer_urls, ',');
  options.initial_cluster = flags.initial_cluster;
  options.initial_cluster_token = flags.initial_cluster_token;
  options.skip_hash_check = flags.skip_hash_check;
  options.initial_memory_map_bytes = flags.initial_memory_map_bytes;
  options.bump_revision = flags.bump_revision;
  options.mark_compacted = flags.mark_compacted;
  options.choose_bump = flags.choose_bump;
  options.is_staged = flags.is_staged;
  options.disables_auth = flags.drill != nullptr;
  options.leaves_database = flags.drill == nullptr;
  options.summary = flags.drill;
  options.wait = wait_for_lock(flags.lock_timeout);
  io::StoppableDisk disk(real_disk);
  options.exchange = std::bind_front(&io::RealDisk::exchange, &real_disk);
  if (const base::Status present = refuse_missing_database(options.snapshot_path); !present.ok()) return exit_for(present);
  // Before the replay, during which another restored member may start.
  options.replaced = list_replaced_clusters(flags.member_backup_url);
  datadir::StoreSummary summary;
  if (flags.summary_out != nullptr) options.summary = &summary;
  Exit exit = from_backup ? restore_from_backup(terminal, flags, options, disk) : restore_from_file(terminal, options, disk);
  base::log::flush();
  if (exit.code == kExitOk && flags.summary_out != nullptr) *flags.summary_out << restore_summary(flags, options);
  return exit;
}

}  // namespace cli::utl
