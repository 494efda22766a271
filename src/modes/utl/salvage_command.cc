#include <filesystem>
#include <ostream>

#include "backup/salvage/salvage_log.h"
#include "backup/salvage/salvage_rows.h"
#include "base/bytes.h"
#include "base/json/writer.h"
#include "base/log.h"
#include "base/text/plural.h"
#include "base/text/quote.h"
#include "cli/progress_line.h"
#include "cluster/paths.h"
#include "io/disk_wrappers.h"
#include "io/real_disk.h"
#include "io/tree.h"
#include "modes/utl/commands.h"
#include "modes/utl/lock_wait.h"
#include "net/interruption.h"
#include "offline/salvage.h"

namespace cli::utl {
namespace {

constexpr int kExitDataLost = 2;

constexpr const char* kSalvageDetails =
    "The last resort for a corrupt member without a backup or healthy peers. Writes a snapshot file of everything that is\n"
    "still readable, including unapplied entries of the Raft log. The data directory is not changed. A key whose newest\n"
    "value is lost is left out, so that an old value cannot pass for it, and is reported with the file and offset of the\n"
    "corruption.\n"
    "Exit code 0: nothing is lost; 2: the file was written, with the reported losses; 1: no file was written.\n"
    "\n"
    "Then: etcdutl snapshot restore <filename> --data-dir <new dir> --bump-revision 1000000000 --mark-compacted\n";

struct SalvageFlags {
  std::string data_dir, wal_dir;
  bool keep_older = false, without_log = false;
};

void show_text(const offline::SalvageReport& report, const std::string& path, bool keep_older, std::ostream& out) {
  size_t readable = 0;
  for (const offline::LostKey& lost : report.lost) {
    out << "lost: " << base::flags::quote(lost.key);
    if (lost.revision != 0) {
      out << ", value of revision " << lost.revision;
    } else {
      out << ", if it was written after revision " << lost.readable;
    }
    out << ": " << lost.damage.what << ": " << base::flags::quote(lost.damage.path) << " at offset " << lost.damage.offset
        << "\n";
    readable += lost.readable != 0 ? 1 : 0;
  }
  for (const std::string& text : report.other_losses) out << "lost: " << text << "\n";
  for (const std::string& text : report.harmless) out << "not lost: " << text << "\n";
  if (readable > 0) {
    out << base::pluralize(static_cast<int64_t>(readable), "lost key has", "lost keys have")
        << " an older value that can be read: " << (keep_older ? "it is in the file" : "--keep-older puts it into the file")
        << "\n";
  }
  out << "Saved " << base::pluralize(static_cast<int64_t>(report.keys), "key") << " of revision " << report.revision << " in "
      << path << "; ";
  if (report.is_complete()) out << "nothing is lost";
  if (!report.lost.empty()) out << base::pluralize(std::ssize(report.lost), "key is lost", "keys are lost");
  if (!report.other_losses.empty()) out << (report.lost.empty() ? "" : ", and ") << "more may be missing, as reported above";
  out << "\n";
}

void show_json(const offline::SalvageReport& report, const std::string& path, std::ostream& out) {
  base::JsonWriter json;
  json.begin_object();
  json.field("path", path);
  json.field("revision", report.revision);
  json.field("keys", report.keys);
  json.key("lostKeys").begin_array();
  for (const offline::LostKey& lost : report.lost) {
    json.begin_object();
    json.field("key", base::base64_encode(lost.key));
    json.field("revision", lost.revision);
    json.field("readableRevision", lost.readable);
    json.field("damage", lost.damage.what);
    json.field("file", lost.damage.path);
    json.field("offset", lost.damage.offset);
    json.end_object();
  }
  json.end_array();
  json.key("otherLosses").array(report.other_losses);
  json.key("harmless").array(report.harmless);
  out << json.end_object().take() << "\n";
}

// The output must not be written into the directory being salvaged.
bool is_inside(const std::string& path, const std::string& dir) {
  std::error_code error;
  const std::filesystem::path file = std::filesystem::weakly_canonical(path, error);
  const std::filesystem::path folder = std::filesystem::weakly_canonical(dir, error);
  return std::mismatch(folder.begin(), folder.end(), file.begin(), file.end()).first == folder.end();
}

Exit run_salvage(const Invocation& invocation, SalvageFlags flags) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "salvage requires exactly one argument");
  const std::string& path = invocation.arguments[0];
  const std::string format = write_out(invocation.command);
  if (format != "simple" && format != "json")
    return fail(kExitBadFeature, "salvage supports only the output formats simple and json");
  while (flags.data_dir.size() > 1 && flags.data_dir.back() == '/') flags.data_dir.pop_back();
  if (flags.wal_dir.empty()) flags.wal_dir = cluster::Paths::in(flags.data_dir).default_wal();
  if (is_inside(path, flags.data_dir) || is_inside(path, flags.wal_dir)) {
    return fail(kExitError, path + " is inside of the data directory, which must stay unchanged");
  }
  io::RealDisk real_disk;
  io::StoppableDisk disk(real_disk);
  if (const base::Result<io::FileInfo> folder = disk.stat(io::parent(path)); !folder.ok()) {
    return fail(kExitError, std::string(folder.status().text()));
  }
  const net::Interruption interruption([&disk] { disk.stop(); });
  const auto failed = [&](const base::Status& cause) {
    if (interruption.interrupted()) return fail(kExitInterrupted, "interrupted");
    return fail(kExitError, "cannot salvage " + flags.data_dir + " (" + std::string(cause.text()) + ")");
  };
  base::Result<std::unique_ptr<offline::Salvage>> opened =
      offline::Salvage::open(disk, flags.data_dir, wait_for_lock(lock_timeout(invocation.command)), flags.wal_dir);
  if (!opened.ok()) return failed(opened.status());
  offline::Salvage& salvage = **opened;
  base::Status status;
  {
    ProgressLine line(invocation.terminal.err, "reading");
    status = salvage.survey(line.progress(), [&](const storage::SalvageEngine& engine) {
      return backup::find_lost_rows(engine, disk, cluster::Paths::in(flags.data_dir).member);
    });
    if (status.ok()) salvage.recover_values_from_log(flags.wal_dir);
  }
  if (status.ok()) {
    const std::string scratch = path + ".salvaging";
    if (!flags.without_log) base::log::info("applying the Raft log; --without-log leaves it out", {{"path", flags.wal_dir}});
    backup::apply_log(salvage, disk, flags.wal_dir, flags.without_log ? "" : scratch);
    ProgressLine line(invocation.terminal.err, "saving");
    status = salvage.save(path, flags.keep_older, line.progress());
    salvage.continue_with_store(nullptr);
    (void)io::remove_tree(real_disk, scratch);
  }
  if (!status.ok()) return failed(status);
  const offline::SalvageReport& report = salvage.report();
  if (format == "json") {
    show_json(report, path, invocation.terminal.out);
  } else {
    show_text(report, path, flags.keep_older, invocation.terminal.out);
  }
  return Exit{report.is_complete() ? kExitOk : kExitDataLost, ""};
}

}  // namespace

std::unique_ptr<Command> make_salvage_command() {
  auto command = std::make_unique<Command>("salvage <filename> --data-dir {data dir}",
                                           "Saves the readable data of a corrupt member as a snapshot file");
  command->details = kSalvageDetails;
  SalvageFlags& values = command->run_with(run_salvage);
  FlagSet& flags = command->flags();
  flags.add("data-dir", &values.data_dir, "data directory of a stopped member (required)").required = true;
  flags.add("wal-dir", &values.wal_dir, "WAL directory (default: inside the data directory)");
  flags.add("keep-older", &values.keep_older, "use the newest readable value for keys whose latest value is lost");
  flags.add("without-log", &values.without_log, "do not apply the Raft log's unapplied entries");
  return command;
}

}  // namespace cli::utl
