#include <unistd.h>

#include "modes/utl/commands.h"
#include "modes/utl/restore.h"

namespace cli::utl {
namespace {

Exit run_snapshot_restore(const Invocation& invocation, const RestoreFlags& given) {
  if (invocation.arguments.size() != (given.from.empty() ? 1 : 0)) {
    return fail(kExitBadArguments, given.from.empty() ? "snapshot restore requires exactly one argument"
                                                      : "snapshot restore takes a file or --from, not both");
  }
  choose_log_format(invocation.command);
  RestoreFlags flags = given;
  if (flags.from.empty()) flags.file = invocation.arguments[0];
  flags.lock_timeout = lock_timeout(invocation.command);
  FlagSet& set = invocation.command.flags();
  flags.is_bump_given = set.changed("bump-revision") || set.changed("mark-compacted");
  if (is_for_reading(invocation.command, STDERR_FILENO)) flags.summary_out = &invocation.terminal.err;
  if (is_for_reading(invocation.command, STDOUT_FILENO)) flags.summary_out = &invocation.terminal.out;
  return restore(flags, invocation.terminal);
}

}  // namespace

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
