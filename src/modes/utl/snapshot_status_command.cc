#include <unistd.h>

#include <format>
#include <ostream>

#include "base/json/writer.h"
#include "base/text/size_text.h"
#include "cli/progress_line.h"
#include "cli/table.h"
#include "datadir/snapshot_file.h"
#include "io/real_disk.h"
#include "modes/utl/commands.h"
#include "modes/utl/lock_wait.h"

namespace cli::utl {
namespace {

constexpr const char* kStatusDetails =
    "Reads a whole snapshot file and shows what it holds. --write-out=simple prints comma-separated fields: hash,\n"
    "revision, number of keys, size, storage version.\n";

Exit show_status(const datadir::SnapshotFileStatus& status, const std::string& format, std::ostream& out) {
  const Row titles{"hash", "revision", "total keys", "total size", "version"};
  const Row cells{std::format("{:x}", status.hash), std::to_string(status.revision), std::to_string(status.keys),
                  base::size_text(status.size_bytes), status.version};
  if (format == "simple") {
    for (size_t i = 0; i < cells.size(); ++i) out << (i > 0 ? ", " : "") << cells[i];
    out << "\n";
  } else if (format == "table") {
    out << draw_table(titles, {cells});
  } else if (format == "fields") {
    out << "\"Hash\" : " << status.hash << "\n\"Revision\" : " << status.revision << "\n\"Keys\" : " << status.keys
        << "\n\"Size\" : " << status.size_bytes << "\n\"Version\" : " << status.version << "\n";
  } else {
    base::JsonWriter json;
    json.begin_object();
    json.field("hash", status.hash);
    json.field("revision", status.revision);
    json.field("totalKey", status.keys);
    json.field("totalSize", status.size_bytes);
    json.field("version", status.version);
    out << json.end_object().take() << "\n";
  }
  return Exit();
}

Exit run_status(const Invocation& invocation) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "snapshot status requires exactly one argument");
  choose_log_format(invocation.command);
  const std::string& path = invocation.arguments[0];
  const std::string format = is_for_reading(invocation.command, STDOUT_FILENO) ? "table" : write_out(invocation.command);
  if (const base::Status present = refuse_missing_database(path); !present.ok()) {
    return fail(kExitError, std::string(present.text()));
  }
  io::RealDisk disk;
  if (base::Result<io::FileInfo> info = disk.stat(path); !info.ok()) {
    return fail(kExitError, std::string(info.status().text()));
  }
  if (!is_format(format)) return fail(kExitBadFeature, "unsupported output format");
  const auto check = [&] {
    ProgressLine line(invocation.terminal.err, "checking");
    CountingDisk counted(disk, line);
    return datadir::snapshot_file_status(counted, path, wait_for_lock(lock_timeout(invocation.command)));
  };
  const base::Result<datadir::SnapshotFileStatus> status = check();
  if (!status.ok()) return fail(kExitError, std::string(status.status().text()));
  if (format == "protobuf") return fail(kExitBadFeature, "protobuf not supported as output format");
  return show_status(*status, format, invocation.terminal.out);
}

}  // namespace

std::unique_ptr<Command> make_snapshot_status_command() {
  auto command = std::make_unique<Command>("status <filename>", "Shows what a snapshot file holds");
  command->details = kStatusDetails;
  command->run = run_status;
  return command;
}

}  // namespace cli::utl
