#include <iomanip>
#include <optional>
#include <ostream>

#include "backup/check.h"
#include "backup/restore/replay.h"
#include "base/bytes.h"
#include "cli/progress_line.h"
#include "cli/utl/commands.h"

namespace cli::utl {
namespace {

using backup::Kind;
using base::Result;
using base::Status;

constexpr int64_t kMsPerDay = 24 * 3600 * int64_t{1000};

struct BackupFlags {
  std::string key_file, cluster_id;
  int64_t keep_days = 7;
};

// From here on everything can be restored that the line holds.
struct Stretch {
  backup::Header from, to;
  size_t copies = 0, chunks = 0;
  uint64_t bytes = 0;
};

Result<Stretch> measure(backup::Archive& archive, const backup::Cluster& cluster, const backup::Timeline& line) {
  Stretch out;
  out.copies = line.copies.size();
  out.chunks = line.chunks.size();
  for (const backup::ArchiveFile& file : line.copies) out.bytes += file.size_bytes;
  for (const backup::ArchiveFile& file : line.chunks) out.bytes += file.size_bytes;
  Result<backup::Header> from = archive.header(cluster, line, Kind::kCopy, line.copies.front());
  Result<backup::Header> to = archive.header(cluster, line, Kind::kCopy, line.copies.back());
  if (!from.ok() || !to.ok()) return from.ok() ? to.status() : from.status();
  out.from = std::move(*from);
  out.to = std::move(*to);
  if (line.chunks.empty() || line.chunks.back().first <= out.to.last) return out;
  to = archive.header(cluster, line, Kind::kChunk, line.chunks.back());
  if (!to.ok()) return to.status();
  out.to = std::move(*to);
  return out;
}

Exit list(const Invocation& invocation, backup::Archive& archive, const BackupFlags&) {
  const Result<std::vector<backup::Cluster>> clusters = archive.clusters();
  if (!clusters.ok()) return fail(kExitError, std::string(clusters.status().text()));
  std::ostream& out = invocation.terminal.out;
  const auto row = [&out](const std::string& cluster, const std::string& from, const std::string& from_time,
                          const std::string& to, const std::string& to_time, const std::string& files,
                          const std::string& bytes) {
    out << std::left << std::setw(18) << cluster << std::setw(14) << from << std::setw(26) << from_time << std::setw(14) << to
        << std::setw(26) << to_time << std::right << std::setw(7) << files << std::setw(14) << bytes << "\n";
  };
  row("CLUSTER", "REVISION FROM", "WRITTEN AT", "TO", "WRITTEN AT", "FILES", "BYTES");
  for (const backup::Cluster& cluster : *clusters) {
    std::optional<backup::Header> before;
    for (const backup::Timeline& line : cluster.timelines) {
      if (line.copies.empty()) continue;
      Result<Stretch> found = measure(archive, cluster, line);
      if (!found.ok()) return fail(kExitError, std::string(found.status().text()));
      row(base::hex(cluster.id), std::to_string(found->from.revision), backup::time_text(found->from.unix_ms),
          std::to_string(found->to.revision), backup::time_text(found->to.unix_ms),
          std::to_string(found->copies + found->chunks), std::to_string(found->bytes));
      // Behind a restored cluster's begin they count from an older one.
      if (before && found->from.revision > before->revision) {
        invocation.terminal.err << "a gap: nothing can be restored between revisions " << before->revision << " and "
                                << found->from.revision << "\n";
      }
      before = std::move(found->to);
    }
  }
  return Exit();
}

Exit verify(const Invocation& invocation, backup::Archive& archive, const BackupFlags& flags) {
  const Result<backup::Cluster> cluster = archive.cluster(flags.cluster_id);
  if (!cluster.ok()) return fail(kExitError, std::string(cluster.status().text()));
  const auto check = [&] {
    ProgressLine line(invocation.terminal.err, "checking");
    return backup::check(archive, *cluster, line.progress());
  };
  const backup::Report report = check();
  for (const std::string& problem : report.problems) invocation.terminal.out << "problem: " << problem << "\n";
  if (!report.problems.empty()) {
    return fail(kExitError, "the backup has " + std::to_string(report.problems.size()) + " problems");
  }
  invocation.terminal.out << "ok: " << report.files << " files\n";
  return Exit();
}

Exit prune(const Invocation& invocation, backup::Archive& archive, const BackupFlags& flags) {
  if (flags.keep_days < 0) return fail(kExitBadArguments, "--keep-days must not be negative");
  const Result<backup::Cluster> cluster = archive.cluster(flags.cluster_id);
  if (!cluster.ok()) return fail(kExitError, std::string(cluster.status().text()));
  const int64_t now = base::RealClock().unix_ns() / 1'000'000;
  const Result<uint64_t> removed = archive.prune(*cluster, now - flags.keep_days * kMsPerDay);
  if (!removed.ok()) return fail(kExitError, std::string(removed.status().text()));
  invocation.terminal.out << "removed " << *removed << " files\n";
  return Exit();
}

using Work = Exit (*)(const Invocation&, backup::Archive&, const BackupFlags&);

std::unique_ptr<Command> make(const char* usage, const char* summary, Work work) {
  auto command = std::make_unique<Command>(usage, summary);
  auto values = std::make_shared<BackupFlags>();
  command->flags().add("backup-key-file", &values->key_file, "the keys it was encrypted with");
  if (work != list) command->flags().add("cluster-id", &values->cluster_id, "whose backup, where there are several");
  if (work == prune) {
    command->flags().add("keep-days", &values->keep_days, "how far back it still has to reach; the newest base always stays");
  }
  command->state = values;
  command->run = [values = values.get(), work](const Invocation& invocation) {
    if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "backup commands take exactly one URL");
    const Result<std::unique_ptr<backup::Archive>> archive = backup::Archive::open(invocation.arguments[0], values->key_file);
    if (!archive.ok()) return fail(kExitError, std::string(archive.status().text()));
    return work(invocation, **archive, *values);
  };
  return command;
}

}  // namespace

std::unique_ptr<Command> make_backup_command() {
  auto command = std::make_unique<Command>("backup <subcommand>", "Backups that members keep with --backup-url");
  command->add(make("list <url>", "Shows which revisions and times can be restored", list));
  command->add(make("verify <url>", "Reads all of a backup and names what is damaged, missing or foreign", verify));
  command->add(make("prune <url>", "Removes what is too old to be needed", prune));
  return command;
}

}  // namespace cli::utl
