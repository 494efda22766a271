#include <ostream>

#include "backup/restore/read_member.h"
#include "base/json/writer.h"
#include "cli/progress_line.h"
#include "cli/table.h"
#include "io/real_disk.h"
#include "modes/utl/commands.h"
#include "modes/utl/lock_wait.h"
#include "modes/utl/log_flags.h"
#include "offline/stopped_member.h"

namespace cli::utl {
namespace {

constexpr const char* kHashDetails =
    "Shows the hash of the history of all keys, as HashKV of a running member does. The file is a snapshot or the\n"
    "database of an etcd written in Go (member/snap/db); the data directory of a stopped member also works.\n";

Exit show_hash(const mvcc::KeyHash& hash, const std::string& format, std::ostream& out) {
  const Row cells{std::to_string(hash.hash), std::to_string(hash.revision), std::to_string(hash.compact_revision)};
  if (format == "simple") {
    out << cells[0] << ", " << cells[1] << ", " << cells[2] << "\n";
  } else if (format == "table") {
    out << draw_table({"hash", "hash revision", "compact revision"}, {cells});
  } else if (format == "fields") {
    out << "\"Hash\" : " << cells[0] << "\n\"Hash revision\" : " << cells[1] << "\n\"Compact revision\" : " << cells[2] << "\n";
  } else if (format == "json") {
    base::JsonWriter json;
    json.begin_object();
    json.field("hash", hash.hash);
    json.field("hashRevision", hash.revision);
    json.field("compactRevision", hash.compact_revision);
    out << json.end_object().take() << "\n";
  } else {
    return fail(kExitBadFeature, "protobuf not supported as output format");
  }
  return Exit();
}

std::string wrong_arguments(const Command&, const std::vector<std::string>& arguments) {
  if (arguments.size() == 1) return "";
  return "accepts 1 arg(s), received " + std::to_string(arguments.size());
}

struct HashFlags {
  int64_t revision = 0;
  backup::MemberFiles files;
};

base::Result<mvcc::KeyHash> hash_of_path(io::Disk& disk, const std::string& path, HashFlags flags,
                                         const datadir::WaitForLock& wait) {
  const base::Result<io::FileInfo> info = disk.stat(path);
  if (!info.ok() || !info->is_dir) return offline::hash_of_file(disk, path, flags.revision, wait);
  flags.files.data_dir = path;
  const auto member = backup::read_member(disk, flags.files, wait);
  return member.ok() ? (*member)->hash(flags.revision) : member.status();
}

Exit run_hashkv(const Invocation& invocation, const HashFlags& flags) {
  const std::string& format = global_flags(invocation.command).write_out;
  if (!is_format(format)) return fail(kExitBadFeature, "unsupported output format");
  if (const base::Status present = refuse_missing_database(invocation.arguments[0]); !present.ok()) {
    return fail(kExitError, std::string(present.text()));
  }
  io::RealDisk disk;
  const auto compute = [&] {
    ProgressLine line(invocation.terminal.err, "hashing");
    CountingDisk counted(disk, line);
    return hash_of_path(counted, invocation.arguments[0], flags, wait_for_lock(lock_timeout(invocation.command)));
  };
  const base::Result<mvcc::KeyHash> hash = compute();
  if (!hash.ok()) return fail(kExitError, std::string(hash.status().text()));
  return show_hash(*hash, format, invocation.terminal.out);
}

}  // namespace

std::unique_ptr<Command> make_hashkv_command() {
  auto command = std::make_unique<Command>("hashkv <filename>", "Shows the hash of the history of all keys");
  command->details = kHashDetails;
  command->check_arguments = wrong_arguments;
  HashFlags& flags = command->run_with(run_hashkv);
  command->flags().add("rev", &flags.revision, "last revision to hash (default: the newest)");
  add_log_flags(command->flags(), flags.files);
  return command;
}

}  // namespace cli::utl
