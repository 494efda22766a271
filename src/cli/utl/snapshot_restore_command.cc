#include <algorithm>
#include <functional>
#include <optional>
#include <ostream>

#include "backup/coverage.h"
#include "backup/restore/replay.h"
#include "backup/time_text.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/text/split.h"
#include "cli/progress_line.h"
#include "cli/utl/commands.h"
#include "cli/utl/lock_wait.h"
#include "cli/utl/restore_flags.h"
#include "datadir/restore.h"
#include "io/disk_wrappers.h"
#include "io/real_disk.h"
#include "io/tree.h"
#include "net/interruption.h"

namespace cli::utl {
namespace {

// Leaves at least half a step above `highest` for writes that the backup lacks. Whole steps give all members the same result,
// even if the backup grows between their restores.
uint64_t bump_above(int64_t highest, int64_t restored) {
  const int64_t needed = std::clamp<int64_t>(highest - restored, 0, INT64_MAX / 2) + kBumpStep / 2;
  return static_cast<uint64_t>((needed + kBumpStep - 1) / kBumpStep * kBumpStep);
}

// nullopt if there is no backup or it cannot be read, which may be the reason for a restore from a file.
std::optional<datadir::auto_start::ReplacedClusters> list_replaced_clusters(const std::string& url) {
  if (url.empty()) return std::nullopt;
  const base::Result<std::unique_ptr<backup::Archive>> archive = backup::Archive::open(url, "");
  if (!archive.ok()) return std::nullopt;
  const base::Result<std::vector<backup::Cluster>> clusters = (*archive)->clusters();
  if (!clusters.ok()) return std::nullopt;
  datadir::auto_start::ReplacedClusters replaced{url, {}};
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
base::Result<FromBackup> replay(const Invocation& invocation, const RestoreFlags& flags, const backup::Moment& moment,
                                backup::Archive& archive, io::Disk& disk, const std::string& folder) {
  base::Result<backup::Cluster> cluster = backup::choose_cluster(archive, flags.cluster_id, moment);
  if (!cluster.ok()) return cluster.status();
  if (base::Status waited = backup::await_coverage(archive, moment, base::RealClock(), &*cluster); !waited.ok()) return waited;
  ProgressLine line(invocation.terminal.err, "replaying");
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
  base::log::info(
      "replayed the backup",
      {{"revision", done->revision}, {"written-at", backup::time_text(done->unix_ms)}, {"entries-applied", done->entries},
       {"cluster-id", base::hex(cluster->id)}, {"timeline", backup::timeline_text(done->timeline)}});
  return FromBackup{*done, highest->last_revision, cluster->timelines.size() > 1, archive.cluster("").ok() ? 0 : cluster->id};
}

// Sets the options that depend on the replay. Returns the flags that give another member the same state.
std::string adopt_replay(const FromBackup& from, bool bump_is_given, datadir::RestoreOptions& options) {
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

base::Status restore_with_progress(const Invocation& invocation, const datadir::RestoreOptions& options, io::Disk& disk) {
  ProgressLine line(invocation.terminal.err, "restoring");
  line.count_seconds();
  return datadir::restore_snapshot(disk, options, line.progress());
}

base::Status replay_into_data_dir(const Invocation& invocation, const RestoreFlags& flags, const backup::Moment& moment,
                                  backup::Archive& archive, io::Disk& disk, datadir::RestoreOptions options) {
  const base::Result<bool> had_folder = io::exists(disk, options.data_dir);
  std::optional<datadir::RestorePlaceholder> placeholder;
  if (!flags.is_staged) placeholder.emplace(disk, options.data_dir);
  const std::string replayed_dir = options.data_dir + "/" + datadir::kReplayedFolder;
  const base::Result<FromBackup> replayed = replay(invocation, flags, moment, archive, disk, replayed_dir);
  base::Status done = replayed.status();
  if (done.ok()) {
    options.store_dir = replayed_dir + "/member/store";
    FlagSet& given = invocation.command.flags();
    const bool bump_is_given = !flags.choose_bump && (given.changed("bump-revision") || given.changed("mark-compacted"));
    const std::string same_state_flags = adopt_replay(*replayed, bump_is_given, options);
    done = restore_with_progress(invocation, options, disk);
    if (done.ok() && datadir::has_several_members(options)) {
      invocation.terminal.out << "restore the other members with: " << same_state_flags << "\n";
    }
  }
  if (const base::Status removed = io::remove_tree(disk, replayed_dir); !removed.ok() && replayed.ok()) {
    base::log::warn("cannot remove the temporary files of the restore", {{"error", removed}});
  }
  placeholder.reset();
  if (!done.ok() && had_folder.ok() && !*had_folder) (void)disk.remove_dir(options.data_dir);
  return done;
}

Exit restore_from_backup(const Invocation& invocation, const RestoreFlags& flags, const datadir::RestoreOptions& options,
                         io::StoppableDisk& disk) {
  const base::Result<backup::Moment> moment = backup::Moment::parse(flags.moment, backup::unix_ms(base::RealClock()));
  if (!moment.ok()) return fail(kExitBadArguments, std::string(moment.status().text()));
  const std::string made = flags.output.empty() ? options.data_dir + "/member" : flags.output;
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
  const base::Status done = flags.output.empty() ? replay_into_data_dir(invocation, flags, *moment, archive, disk, options)
                                                 : replay(invocation, flags, *moment, archive, disk, "").status();
  return !done.ok() && interruption.interrupted() ? fail(kExitInterrupted, "interrupted") : exit_for(done);
}

}  // namespace

Exit run_snapshot_restore(const Invocation& invocation, const RestoreFlags& flags) {
  const bool from_backup = !flags.from.empty();
  if (from_backup && !invocation.arguments.empty()) {
    return fail(kExitBadArguments, "snapshot restore takes a file or --from, not both");
  }
  if (!from_backup && (flags.moment.revision != 0 || !flags.moment.at.empty() || !flags.output.empty())) {
    return fail(kExitBadArguments, "--revision, --at and --output need --from");
  }
  if (!from_backup && (flags.moment.index != 0 || !flags.moment.timeline.empty())) {
    return fail(kExitBadArguments, "--index and --timeline need --from");
  }
  if (!from_backup && invocation.arguments.size() != 1)
    return fail(kExitBadArguments, "snapshot restore requires exactly one argument");
  if ((flags.bump_revision > 0) != flags.mark_compacted) {
    return fail(kExitBadArguments, "--mark-compacted required if --revision-bump > 0");
  }
  datadir::RestoreOptions options;
  if (!from_backup) options.snapshot_path = invocation.arguments[0];
  options.name = flags.name;
  options.data_dir = flags.data_dir.empty() ? flags.name + ".etcd" : flags.data_dir;
  while (options.data_dir.size() > 1 && options.data_dir.back() == '/') options.data_dir.pop_back();
  options.wal_dir = flags.wal_dir.empty() ? options.data_dir + "/member/wal" : flags.wal_dir;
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
  options.leaves_database = true;
  options.wait = wait_for_lock(lock_timeout(invocation.command));
  io::RealDisk real_disk;
  io::StoppableDisk disk(real_disk);
  options.exchange = std::bind_front(&io::RealDisk::exchange, &real_disk);
  if (const base::Status current = refuse_outdated_database(options.snapshot_path); !current.ok()) return exit_for(current);
  // Before the replay, during which another restored member may start.
  options.replaced = list_replaced_clusters(flags.member_backup_url);
  if (from_backup) return restore_from_backup(invocation, flags, options, disk);
  const net::Interruption interruption([&] { disk.stop(); });
  return exit_for(restore_with_progress(invocation, options, disk));
}

std::unique_ptr<Command> make_snapshot_restore_command() {
  auto command = std::make_unique<Command>("restore <filename> --data-dir {output dir} [options]",
                                           "Creates a member's data directory from a snapshot file or a backup");
  RestoreFlags& values = command->run_with(run_snapshot_restore);
  FlagSet& flags = command->flags();
  flags.add("data-dir", &values.data_dir, "the data directory to create (default: NAME.etcd)");
  flags.add("wal-dir", &values.wal_dir, "the WAL directory (default: inside --data-dir)");
  flags.add("initial-cluster", &values.initial_cluster, "members of the new cluster: comma-separated name=peer URL");
  flags.add("initial-cluster-token", &values.initial_cluster_token,
            "distinguishes the new cluster from others with the same URLs");
  flags.add("initial-advertise-peer-urls", &values.peer_urls, "this member's peer URLs, as listed in --initial-cluster");
  flags.add("name", &values.name, "this member's name");
  flags.add("skip-hash-check", &values.skip_hash_check,
            "do not check the digest at the end of the file (a database copied from a data directory has none)");
  flags.add("initial-memory-map-size", &values.initial_memory_map_bytes,
            "accepted for compatibility: nothing is mapped into memory");
  flags.add("bump-revision", &values.bump_revision, "raise the newest revision by this amount, with --mark-compacted");
  flags.add("mark-compacted", &values.mark_compacted,
            "compact up to the raised revision, so that old watches notice (with --bump-revision only)");
  flags.add("from", &values.from, "restore a backup that members keep with --backup-url, instead of a file");
  flags.add("revision", &values.moment.revision, "with --from: as of this revision (default: the newest)");
  flags.add("at", &values.moment.at, "with --from: as of this time, like 2026-12-18T03:00:00Z or -10m");
  flags.add("index", &values.moment.index, "with --revision: as of this log entry, as the first member's restore prints it");
  flags.add("timeline", &values.moment.timeline, "with --from: which timeline, as 'etcdutl backup list' names it");
  flags.add("output", &values.output, "with --from: only write this snapshot file, which Go etcd can restore too");
  flags.add("backup-key-file", &values.key_file, "with --from: file with the keys that the backup is encrypted with");
  flags.add("cluster-id", &values.cluster_id, "with --from: which cluster's backup, if the URL has several");
  return command;
}

}  // namespace cli::utl
