#include <ostream>

#include "backup/restore/replay.h"
#include "base/log.h"
#include "base/text/split.h"
#include "cli/progress_line.h"
#include "cli/utl/commands.h"
#include "cli/utl/lock_wait.h"
#include "datadir/restore.h"
#include "io/disk_above.h"
#include "io/real_disk.h"
#include "io/tree.h"
#include "net/interruption.h"

namespace cli::utl {
namespace {

constexpr uint64_t kInitialMemoryMapBytes = uint64_t{10} << 30;
constexpr const char* kDefaultPeerUrl = "http://localhost:2380";

struct RestoreFlags {
  std::string data_dir, wal_dir;
  std::string initial_cluster = std::string("default=") + kDefaultPeerUrl;
  std::string initial_cluster_token = "etcd-cluster";
  std::string peer_urls = kDefaultPeerUrl;
  std::string name = "default";
  bool skip_hash_check = false, mark_compacted = false;
  uint64_t initial_memory_map_bytes = kInitialMemoryMapBytes;
  uint64_t bump_revision = 0;
  // Out of a backup.
  std::string from, at, output, key_file, cluster_id;
  int64_t revision = 0;
};

// More than a cluster writes between a backup and its restore: clients that saw newer revisions never see one again.
constexpr uint64_t kBumpAfterBackup = 1'000'000'000;

// Makes the snapshot file --output of the moment that is asked for; without it, the store `folder`.
base::Result<backup::Replayed> replay(const Invocation& invocation, const RestoreFlags& flags, const backup::Moment& moment,
                                      io::StoppableDisk& disk, const std::string& folder) {
  base::Result<std::unique_ptr<backup::Archive>> archive = backup::Archive::open(flags.from, flags.key_file);
  if (!archive.ok()) return archive.status();
  const base::Result<backup::Cluster> cluster = (*archive)->cluster(flags.cluster_id);
  if (!cluster.ok()) return cluster.status();
  const net::Interruption interruption([&] {
    disk.stop();
    (*archive)->store().abort();
  });
  ProgressLine line(invocation.terminal.err, "replaying");
  const std::string& file = flags.output;
  base::Result<backup::Replayed> done =
      file.empty() ? backup::replay_store(**archive, *cluster, moment, folder, line.progress())
                   : backup::replay(**archive, *cluster, moment, file + ".replaying", disk, file, line.progress());
  if (interruption.came() && done.ok() && file.empty()) done = base::Status(base::Code::kCancelled, "interrupted");
  if (!done.ok()) return done;
  base::log::info(
      "replayed the backup",
      {{"revision", done->revision}, {"written-at", backup::time_text(done->unix_ms)}, {"entries-applied", done->entries}});
  if (done->continues) base::log::warn("the backup has newer writes, but no base for them yet: they cannot be restored so far");
  return done;
}

Exit run_restore(const Invocation& invocation, const RestoreFlags& flags) {
  const bool from_backup = !flags.from.empty();
  if (from_backup && !invocation.arguments.empty()) {
    return fail(kExitBadArguments, "snapshot restore takes a file or --from, not both");
  }
  if (!from_backup && (flags.revision != 0 || !flags.at.empty() || !flags.output.empty())) {
    return fail(kExitBadArguments, "--revision, --at and --output need --from");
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
  options.peer_urls = base::split(flags.peer_urls, ',');
  options.initial_cluster = flags.initial_cluster;
  options.initial_cluster_token = flags.initial_cluster_token;
  options.skip_hash_check = flags.skip_hash_check;
  options.initial_memory_map_bytes = flags.initial_memory_map_bytes;
  options.bump_revision = flags.bump_revision;
  options.mark_compacted = flags.mark_compacted;
  options.wait = wait_for_lock(lock_timeout(invocation.command));
  io::RealDisk real_disk;
  io::StoppableDisk disk(real_disk);
  const auto failed = [&](const base::Status& why) {
    return fail(why.code() == base::Code::kCancelled ? kExitInterrupted : kExitError,
                std::string(why.text()) + where_the_data_is(options.snapshot_path));
  };
  if (from_backup) {
    const base::Result<backup::Moment> moment = backup::Moment::parse(flags.revision, flags.at);
    if (!moment.ok()) return fail(kExitBadArguments, std::string(moment.status().text()));
    const std::string made = flags.output.empty() ? options.data_dir + "/member" : flags.output;
    const base::Result<bool> there = io::exists(disk, made);
    if (!there.ok() || *there) return fail(kExitError, made + " exists, or cannot be looked at");
    const base::Result<bool> had_folder = io::exists(disk, options.data_dir);
    const std::string replayed_dir = options.data_dir + "/" + datadir::kReplayedFolder;
    const base::Result<backup::Replayed> replayed = replay(invocation, flags, *moment, disk, replayed_dir);
    if (!replayed.ok()) {
      if (flags.output.empty()) (void)io::remove_tree(real_disk, replayed_dir);
      if (flags.output.empty() && had_folder.ok() && !*had_folder) (void)disk.remove_dir(options.data_dir);
      return failed(replayed.status());
    }
    if (!flags.output.empty()) return Exit();
    options.store_dir = replayed_dir + "/member/store";
    options.store_revision = replayed->revision;
    FlagSet& given = invocation.command.flags();
    if (!given.changed("bump-revision") && !given.changed("mark-compacted")) {
      options.bump_revision = kBumpAfterBackup;
      options.mark_compacted = true;
    }
  }
  // What is left to do with a replayed store is short, and comes to its end.
  const net::Interruption interruption([&] { from_backup ? void() : disk.stop(); });
  ProgressLine line(invocation.terminal.err, "restoring");
  const base::Status restored = datadir::restore_snapshot(disk, options, line.progress());
  if (from_backup) {
    const base::Status removed = io::remove_tree(disk, options.data_dir + "/" + datadir::kReplayedFolder);
    if (!removed.ok()) base::log::warn("cannot remove what the restore left", {{"error", removed}});
  }
  return restored.ok() ? Exit() : failed(restored);
}

}  // namespace

std::unique_ptr<Command> make_snapshot_restore_command() {
  auto command = std::make_unique<Command>("restore <filename> --data-dir {output dir} [options]",
                                           "Makes a member's data directory out of a snapshot file");
  RestoreFlags& values = command->run_with(run_restore);
  FlagSet& flags = command->flags();
  flags.add("data-dir", &values.data_dir, "the data directory to make (default: the name and .etcd)");
  flags.add("wal-dir", &values.wal_dir, "where the log goes (default: inside of --data-dir)");
  flags.add("initial-cluster", &values.initial_cluster, "members of the new cluster: name=peer URL, with commas between");
  flags.add("initial-cluster-token", &values.initial_cluster_token, "what tells the new cluster from others of the same URLs");
  flags.add("initial-advertise-peer-urls", &values.peer_urls, "this member's peer URLs, as --initial-cluster has them");
  flags.add("name", &values.name, "this member's name");
  flags.add("skip-hash-check", &values.skip_hash_check,
            "do not check the digest at the end of the file (a database copied from a data directory has none)");
  flags.add("initial-memory-map-size", &values.initial_memory_map_bytes,
            "accepted for compatibility: nothing is mapped into memory");
  flags.add("bump-revision", &values.bump_revision, "raise the newest revision by so many, with --mark-compacted");
  flags.add("mark-compacted", &values.mark_compacted,
            "compact up to the raised revision, so that old watches notice (with --bump-revision only)");
  flags.add("from", &values.from, "restore a backup that members keep with --backup-url, instead of a file");
  flags.add("revision", &values.revision, "with --from: as of this revision (default: the newest there is)");
  flags.add("at", &values.at, "with --from: as of this time, like 2026-12-18T03:00:00Z");
  flags.add("output", &values.output, "with --from: only make this snapshot file, which real etcd restores, too");
  flags.add("backup-key-file", &values.key_file, "with --from: the keys it was encrypted with");
  flags.add("cluster-id", &values.cluster_id, "with --from: whose backup, where there are several");
  return command;
}

}  // namespace cli::utl
