// `etcdutl restore`: restores a whole cluster by giving one member its data, as a cluster of one. With
// --initial-cluster-state auto, the other members then join it.
#include <absl/strings/ascii.h>
#include <absl/strings/str_join.h>
#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <functional>
#include <optional>
#include <ostream>
#include <utility>

#include "backup/time_text.h"
#include "base/log.h"
#include "cli/progress_line.h"
#include "datadir/data_dir.h"
#include "datadir/survey.h"
#include "io/directory_lock.h"
#include "io/real_disk.h"
#include "io/tree.h"
#include "modes/utl/commands.h"
#include "modes/utl/lock_wait.h"
#include "modes/utl/member_settings.h"
#include "modes/utl/restore.h"
#include "modes/utl/restored_revision.h"
#include "recovery/restore.h"
#include "recovery/staged_restore.h"

namespace cli::utl {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr size_t kCopyBytes = 1u << 20;
constexpr size_t kUserEntryBytesMax = 16u << 10;
constexpr auto kMemberLockTimeout = std::chrono::seconds(3);

constexpr const char* kDetails =
    R"(Restores a cluster whose members use --initial-cluster-state auto. Run it on one member, which is stopped or waits to
start. The data comes from the member's --backup-url, or from a snapshot file; "-" is standard input. The member's name, peer
URLs, directories, backup key and AWS variables come from its configuration, by default the service's.
Existing data of this member is renamed once the new data is complete, and is never deleted. If root runs the command, it
acts as the owner of the data directory.)";

struct ClusterRestoreFlags {
  SettingsSource source;
  RestoreFlags restore;
  uint64_t bump = 0;
};

Status check_joins_by_itself(const MemberSettings& settings) {
  const Result<net::UrlsMap> members = net::parse_urls_map(settings.config.initial_cluster);
  if (settings.config.is_auto() || (members.ok() && members->size() == 1)) return {};
  return Status(Code::kFailedPrecondition,
                settings.origin +
                    " does not set initial-cluster-state to auto, so the other members would not join; set it on " +
                    "all members, or run `etcdutl snapshot restore` on each");
}

// If the member has AWS variables, those of the shell are dropped, because a mixture could select another identity.
void adopt_storage_variables(const std::vector<std::string>& variables) {
  const auto name_of = [](const std::string& entry) { return entry.substr(0, entry.find('=')); };
  const auto is_for_aws = [](const std::string& entry) { return entry.starts_with("AWS_"); };
  if (std::ranges::any_of(variables, is_for_aws)) {
    std::vector<std::string> inherited;
    for (char** entry = environ; *entry != nullptr; ++entry) inherited.emplace_back(*entry);
    for (const std::string& entry : inherited) {
      if (is_for_aws(entry)) (void)::unsetenv(name_of(entry).c_str());
    }
  }
  for (const std::string& entry : variables) {
    const std::string name = name_of(entry);
    if (name == entry || (!is_for_aws(entry) && !absl::AsciiStrToLower(name).ends_with("_proxy"))) continue;
    (void)::setenv(name.c_str(), entry.c_str() + name.size() + 1, 1);
  }
}

// Root becomes the owner of the member's data directory, so that the member can open the new files at once. If that is
// missing, only the packaged service's state directory stands in for it: the owner of any other parent may be a stranger.
// Returns whether the user has changed.
Result<bool> become_owner_of(std::string dir) {
  struct stat info = {};
  if (::stat(dir.c_str(), &info) != 0 && io::parent(dir) == kServiceWorkingDir) dir = kServiceWorkingDir;
  if (::geteuid() != 0 || ::stat(dir.c_str(), &info) != 0 || info.st_uid == 0) return false;
  std::array<char, kUserEntryBytesMax> buffer{};
  passwd entry = {};
  passwd* user = nullptr;
  (void)::getpwuid_r(info.st_uid, &entry, buffer.data(), buffer.size(), &user);
  const gid_t group = user != nullptr ? user->pw_gid : info.st_gid;
  const int grouped = user != nullptr ? ::initgroups(user->pw_name, group) : ::setgroups(0, nullptr);
  if (grouped != 0 || ::setgid(group) != 0 || ::setuid(info.st_uid) != 0) {
    return Status(Code::kPermissionDenied, "cannot act as the owner of " + dir + ": " + std::strerror(errno));
  }
  if (user != nullptr) (void)::setenv("HOME", user->pw_dir, 1);  // for ~/.aws, as the service has it
  return true;
}

Status check_not_running(const cluster::Config& config, io::Disk& disk) {
  for (const std::string& path : {config.paths().store_lock(), config.paths().database()}) {
    const Status locked = datadir::open_locked(disk, path, io::OpenMode::kRead, nullptr).status();
    if (locked.code() != Code::kFailedPrecondition) continue;
    return Status(Code::kFailedPrecondition, "member " + config.name + " is running on " + config.data_dir + "; stop it first");
  }
  return {};
}

Status copy_to_file(std::istream& input, io::Disk& disk, const std::string& path, std::ostream& err) {
  ProgressLine line(err, "copying");
  if (Status created = io::make_dirs(disk, io::parent(path)); !created.ok()) return created;
  const Result<std::unique_ptr<io::File>> file = disk.open(path, io::OpenMode::kTruncate);
  if (!file.ok()) return file.status();
  std::string bytes(kCopyBytes, '\0');
  for (uint64_t size = 0; input.good(); size += static_cast<uint64_t>(input.gcount())) {
    line.count_read(size);
    input.read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
    const std::string_view piece(bytes.data(), static_cast<size_t>(input.gcount()));
    if (Status written = (*file)->write_at(size, piece); !written.ok()) return written;
  }
  return input.bad() ? Status(Code::kUnknown, "cannot read the snapshot") : Status();
}

// `input` is null if the restore can open the file by its name.
Exit restore_file(const Terminal& terminal, RestoreFlags flags, std::istream* input) {
  io::RealDisk disk;
  const std::string scratch = io::join(flags.data_dir, recovery::kReplayedFolder);
  if (input != nullptr) flags.file = io::join(scratch, "snapshot.db");
  std::optional<datadir::RestorePlaceholder> placeholder;
  if (input != nullptr && !flags.is_staged) placeholder.emplace(disk, flags.data_dir);
  const Status usable = input != nullptr ? copy_to_file(*input, disk, flags.file, terminal.err) : Status();
  Exit exit = usable.ok() ? restore(flags, terminal) : fail(kExitError, std::string(usable.text()));
  (void)io::remove_tree(disk, scratch);
  return exit;
}

RestoreFlags flags_for(const cluster::Config& config, RestoreFlags flags, bool from_file) {
  const std::vector<std::string> urls = net::texts(config.advertise_peer_urls);
  flags.name = config.name;
  flags.data_dir = config.data_dir;
  flags.wal_dir = config.wal_dir;
  flags.peer_urls = absl::StrJoin(urls, ",");
  flags.initial_cluster = config.name + "=" + absl::StrJoin(urls, "," + config.name + "=");
  flags.initial_cluster_token = config.initial_cluster_token;
  if (flags.from.empty() && !from_file) flags.from = config.backup_url;
  if (flags.key_file.empty()) flags.key_file = config.backup_key_file;
  flags.member_backup_url = config.backup_url;
  flags.replaces_member = true;
  return flags;
}

// A waiting member holds its share of the lock only for moments.
Result<std::unique_ptr<io::DirectoryLock>> lock_out_member(const cluster::Config& config, io::Disk& disk,
                                                           const datadir::WaitForLock& wait) {
  for (;;) {
    auto lock = io::DirectoryLock::take(config.data_dir, io::DirectoryLock::Mode::kExclusive);
    // Go etcd locks only its store.
    if (lock.ok()) {
      const Status stopped = check_not_running(config, disk);
      if (!stopped.ok()) return stopped;
      return lock;
    }
    if (wait()) continue;
    return Status(Code::kFailedPrecondition,
                  "member " + config.name + " or another restore is running on " + config.data_dir + "; stop it first");
  }
}

// Whether there is a member to replace.
Result<bool> holds_member(const cluster::Config& config, io::Disk& disk) {
  Result<bool> has_files = datadir::has_member_files(config, disk);
  return has_files.ok() && !*has_files ? datadir::has_log(config, disk) : has_files;
}

std::function<uint64_t(int64_t)> bump_chooser(const cluster::Config& config, const std::string& from,
                                              std::optional<uint64_t> given) {
  return [&config, from, given](int64_t revision) {
    io::RealDisk disk;
    const KnownRevisions known = read_known_revisions(disk, {config.data_dir, config.wal_dir}, {config.backup_url, from});
    if (!given) return static_cast<uint64_t>(restored_revision(revision, known, backup::unix_ms(base::RealClock())) - revision);
    if (const int64_t highest = std::max(known.in_store, known.in_backup); std::cmp_less(*given, highest - revision)) {
      base::log::warn("--bump-revision stays below revisions that clients may have seen", {{"highest", highest}});
    }
    return *given;
  };
}

Exit restore_member(const Invocation& invocation, const MemberSettings& settings, const RestoreFlags& given,
                    std::optional<uint64_t> bump) {
  const auto refuse = [](const Status& why) { return fail(kExitError, std::string(why.text())); };
  const bool from_file = !invocation.arguments.empty(), from_input = from_file && invocation.arguments[0] == "-";
  RestoreFlags flags = flags_for(settings.config, given, from_file);
  if (!from_file && flags.from.empty()) {
    return fail(kExitBadArguments, settings.origin + " has no backup URL; name a snapshot file, or a backup with --from");
  }
  if (const Status joins = check_joins_by_itself(settings); !joins.ok()) return refuse(joins);
  io::RealDisk disk;
  const cluster::Config& config = settings.config;
  const auto lock = lock_out_member(config, disk, wait_for_lock(kMemberLockTimeout));
  if (!lock.ok()) return refuse(lock.status());
  std::ifstream file;  // opened now, because the owner may have no access to it
  if (from_file && !from_input) file.open(invocation.arguments[0], std::ios::binary);
  const Result<bool> is_other_user = become_owner_of(settings.config.data_dir);
  if (!is_other_user.ok()) return refuse(is_other_user.status());
  adopt_storage_variables(settings.variables);
  if (const Status earlier = recovery::settle_interrupted_restore(config, disk); !earlier.ok()) return refuse(earlier);
  const Result<bool> has_member = holds_member(config, disk);
  if (!has_member.ok()) return refuse(has_member.status());
  if (from_file) flags.file = invocation.arguments[0];
  flags.lock_timeout = lock_timeout(invocation.command);
  flags.is_staged = *has_member;
  flags.choose_bump = bump_chooser(config, flags.from, bump);
  std::istream* opened = *is_other_user && file.is_open() ? &file : nullptr;
  Exit exit = from_file ? restore_file(invocation.terminal, flags, from_input ? &invocation.terminal.in : opened)
                        : restore(flags, invocation.terminal);
  if (exit.code != kExitOk || !flags.is_staged) return exit;
  const Status swapped = recovery::swap_in_staged_restore(config, disk, std::bind_front(&io::RealDisk::exchange, &disk));
  return swapped.ok() ? exit : refuse(swapped);
}

Exit run_cluster_restore(const Invocation& invocation, const ClusterRestoreFlags& flags) {
  const SettingsSource& source = flags.source;
  if (invocation.arguments.size() > (flags.restore.from.empty() ? 1 : 0)) {
    return fail(kExitBadArguments, "restore takes one snapshot file, or --from, or neither");
  }
  if (int{!source.config_file.empty()} + int{!source.env_file.empty()} + int{source.pid != 0} > 1) {
    return fail(kExitBadArguments, "--config-file, --env-file and --pid exclude each other");
  }
  const Result<MemberSettings> settings = read_member_settings(source);
  if (!settings.ok()) return fail(kExitError, std::string(settings.status().text()));
  const bool has_bump = invocation.command.flags().changed("bump-revision");
  Exit exit = restore_member(invocation, *settings, flags.restore, has_bump ? std::optional(flags.bump) : std::nullopt);
  if (exit.code != kExitOk) return exit;
  invocation.terminal.out << "restored member " << settings->config.name << " in " << settings->config.data_dir << "\n"
                          << "Start it, unless it is waiting to start. Other members join it if their data directory is empty; "
                             "move old ones away.\n";
  return exit;
}

}  // namespace

std::unique_ptr<Command> make_cluster_restore_command() {
  auto command = std::make_unique<Command>("restore [filename] [options]",
                                           "Restores a cluster from its backup or a snapshot file, on one member");
  ClusterRestoreFlags& values = command->run_with(run_cluster_restore);
  FlagSet& flags = command->flags();
  flags.add("config-file", &values.source.config_file, "the member's YAML configuration");
  flags.add("env-file", &values.source.env_file, "the environment file of the member's systemd service");
  flags.add("pid", &values.source.pid, "the process of a waiting member, whose flags and variables are used");
  flags.add("at", &values.restore.moment.at, "as of this time, like 2026-12-18T03:00:00Z or -10m (default: the newest state)");
  flags.add("revision", &values.restore.moment.revision, "as of this revision");
  flags.add("timeline", &values.restore.moment.timeline, "which timeline, as 'etcdutl backup list' names it");
  flags.add("cluster-id", &values.restore.cluster_id, "which cluster's backup, if the URL has several");
  flags.add("bump-revision", &values.bump,
            "raise the revision by this amount; 0 keeps it (default: above all that clients may have seen)");
  flags.add("from", &values.restore.from, "another backup than the member's --backup-url");
  flags.add("backup-key-file", &values.restore.key_file, "another key file than the member's");
  command->details = kDetails;
  return command;
}

}  // namespace cli::utl
