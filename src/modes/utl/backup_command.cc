#include <algorithm>
#include <array>
#include <iomanip>
#include <map>
#include <ostream>
#include <set>

#include "backup/ancestry.h"
#include "backup/check.h"
#include "backup/prune.h"
#include "backup/restore/replay.h"
#include "backup/time_text.h"
#include "base/bytes.h"
#include "cli/progress_line.h"
#include "cli/scratch_folder.h"
#include "modes/utl/commands.h"
#include "net/interruption.h"

namespace cli::utl {
namespace {

using base::Result;
using base::Status;

constexpr int64_t kMsPerDay = 24 * 3600 * int64_t{1000};
constexpr int64_t kKeepDaysMax = 1'000'000;

struct BackupFlags {
  std::string key_file, cluster_id;
  int64_t keep_days = 7;
  bool headers_only = false;
};

// A cluster that a restored one has replaced cannot be behind its backup any more.
Result<backup::Report> check_files(const Invocation& invocation, backup::Archive& archive, const backup::Cluster& cluster,
                                   backup::Depth depth, bool is_replaced = false) {
  ProgressLine line(invocation.terminal.err, "checking");
  Result<backup::Report> report = backup::check(archive, cluster, depth, line.progress());
  if (!report.ok() || is_replaced) return report;
  const Result<std::optional<backup::Rewind>> rewind = backup::find_rewind(archive, cluster.id);
  if (!rewind.ok()) return rewind.status();
  // Another cluster at this URL may still be running, and a restore asks for --cluster-id in any case.
  if (const std::optional<backup::Rewind>& found = *rewind;
      found && (found->lost.cluster_id == cluster.id || backup::has_ended(found->lost, backup::unix_ms(base::RealClock())))) {
    report->problems.push_back(backup::rewind_text(*found));
    report->restores_newest = false;
  }
  return report;
}

// The files cannot show whether the cluster has been stopped or its backup has stalled.
void warn_if_stale(const Invocation& invocation, const backup::Report& report) {
  const int64_t age_ms = backup::unix_ms(base::RealClock()) - report.covered_until_ms;
  if (!report.restores_newest || age_ms <= 2 * backup::to_ms(backup::kAbandonedAfter)) return;
  invocation.terminal.err << "warning: the last covered moment is " << backup::time_text(report.covered_until_ms)
                          << "; if the cluster has run since then, its later writes are not in the backup\n";
}

using RangeRow = std::array<std::string, 8>;

void print_row(std::ostream& out, const RangeRow& cells) {
  out << std::left << std::setw(18) << cells[0] << std::setw(14) << cells[1] + " " << std::setw(26) << cells[2] << std::setw(14)
      << cells[3] + " " << std::setw(26) << cells[4] << std::right << std::setw(7) << cells[5] << std::setw(14) << cells[6]
      << "  " << cells[7] << "\n";
}

// `rows` are by start time. The ranges of one cluster keep their order, whatever the clocks said.
void add_ranges(const Invocation& invocation, const backup::Report& report, std::multimap<int64_t, RangeRow>& rows) {
  const backup::Header* before = nullptr;
  int64_t start_ms = 0;
  for (const backup::Range& range : report.ranges) {
    const backup::Header& from = range.copies.front();
    start_ms = std::max(start_ms, from.unix_ms);
    rows.emplace(start_ms,
                 RangeRow{base::hex(from.cluster_id), std::to_string(from.revision), backup::time_text(from.unix_ms),
                          std::to_string(range.to.revision), backup::time_text(range.to.unix_ms), std::to_string(range.files),
                          std::to_string(range.bytes), backup::timeline_text(from.timeline)});
    // After a restore, a range may also start at a lower revision than the one before.
    if (before != nullptr && from.revision > before->revision) {
      invocation.terminal.err << "a gap: nothing can be restored between revisions " << before->revision << " and "
                              << from.revision << "\n";
    }
    before = &range.to;
  }
}

// The clusters whose place a restored one has taken. A read error shows again when the files are checked.
std::set<uint64_t> replaced_clusters(backup::Archive& archive, const std::vector<backup::Cluster>& clusters) {
  std::set<uint64_t> replaced;
  if (const Result<backup::Cluster> current = backup::current_cluster(archive, ""); current.ok()) {
    for (const backup::Cluster& cluster : clusters) {
      if (cluster.id != current->id) replaced.insert(cluster.id);
    }
    return replaced;
  }
  const Result<std::vector<backup::Span>> spans = backup::read_spans(archive, clusters);
  if (!spans.ok()) return replaced;
  const int64_t now_ms = backup::unix_ms(base::RealClock());
  for (const backup::Cluster& cluster : clusters) {
    const backup::Span& last = *std::ranges::find(spans->rbegin(), spans->rend(), cluster.id, &backup::Span::cluster_id);
    if (backup::has_ended(last, now_ms) && backup::find_replacement(last, *spans) != nullptr) replaced.insert(cluster.id);
  }
  return replaced;
}

Exit list(const Invocation& invocation, backup::Archive& archive, const BackupFlags& flags) {
  const Result<std::vector<backup::Cluster>> clusters = archive.clusters();
  if (!clusters.ok()) return fail(kExitError, std::string(clusters.status().text()));
  if (clusters->empty()) return fail(kExitError, "there is no backup at this URL");
  const std::set<uint64_t> replaced = replaced_clusters(archive, *clusters);
  std::string broken;
  std::multimap<int64_t, RangeRow> rows;
  for (const backup::Cluster& cluster : *clusters) {
    const bool is_replaced = replaced.contains(cluster.id);
    const backup::Depth depth = flags.headers_only ? backup::Depth::kHeaders : backup::Depth::kContents;
    const Result<backup::Report> report = check_files(invocation, archive, cluster, depth, is_replaced);
    if (!report.ok()) return fail(kExitError, std::string(report.status().text()));
    add_ranges(invocation, *report, rows);
    for (const std::string& problem : report->problems) invocation.terminal.err << "problem: " << problem << "\n";
    if (is_replaced) continue;
    warn_if_stale(invocation, *report);
    if (!report->restores_newest) broken += (broken.empty() ? "" : ", ") + base::hex(cluster.id);
  }
  print_row(invocation.terminal.out,
            {"CLUSTER", "REVISION FROM", "WRITTEN AT", "TO", "WRITTEN AT", "FILES", "BYTES", "TIMELINE"});
  for (const auto& [start_ms, row] : rows) print_row(invocation.terminal.out, row);
  return broken.empty() ? Exit() : fail(kExitError, "the newest state cannot be restored for cluster " + broken);
}

// Adds the ranges that fail to the report's problems. Errors: those that say nothing about the backup, such as a full disk.
Status replay_ranges(const Invocation& invocation, backup::Archive& archive, backup::Report& report) {
  ScratchFolder folder;
  if (Status made = folder.make("etcd-verify"); !made.ok()) return made;
  const net::Interruption interruption([&archive] { archive.store().abort(); });
  ProgressLine line(invocation.terminal.err, "replaying");
  Status status;
  for (size_t i = 0; i < report.ranges.size() && status.ok(); ++i) {
    status = backup::replay_range(archive, report.ranges[i], folder.path() + "/store", line.progress());
    if (backup::is_unreadable(status)) report.problems.emplace_back(std::exchange(status, Status()).text());
  }
  return interruption.interrupted() ? Status(base::Code::kCancelled, "interrupted") : status;
}

Exit verify(const Invocation& invocation, backup::Archive& archive, const BackupFlags& flags) {
  const Result<backup::Cluster> cluster = backup::current_cluster(archive, flags.cluster_id);
  if (!cluster.ok()) return fail(kExitError, std::string(cluster.status().text()));
  Result<backup::Report> report = check_files(invocation, archive, *cluster, backup::Depth::kContents);
  if (!report.ok()) return fail(kExitError, std::string(report.status().text()));
  const Status replayed = replay_ranges(invocation, archive, *report);
  if (report->problems.empty() && !report->restores_newest)
    report->problems.emplace_back("the newest state cannot be restored");
  for (const std::string& problem : report->problems) invocation.terminal.out << "problem: " << problem << "\n";
  if (!replayed.ok()) {
    return fail(replayed.code() == base::Code::kCancelled ? kExitInterrupted : kExitError, std::string(replayed.text()));
  }
  if (!report->problems.empty()) {
    return fail(kExitError, "the backup has " + std::to_string(report->problems.size()) + " problems");
  }
  warn_if_stale(invocation, *report);
  invocation.terminal.out << "ok: " << report->files << " files\n";
  return Exit();
}

Exit prune(const Invocation& invocation, backup::Archive& archive, const BackupFlags& flags) {
  if (flags.keep_days < 0) return fail(kExitBadArguments, "--keep-days must not be negative");
  const Result<backup::Cluster> cluster = backup::current_cluster(archive, flags.cluster_id);
  if (!cluster.ok()) return fail(kExitError, std::string(cluster.status().text()));
  const int64_t now_ms = backup::unix_ms(base::RealClock());
  const int64_t since_ms = now_ms - std::min(flags.keep_days, kKeepDaysMax) * kMsPerDay;
  const Result<uint64_t> removed = backup::prune(archive, *cluster, since_ms, now_ms);
  if (!removed.ok()) return fail(kExitError, std::string(removed.status().text()));
  invocation.terminal.out << "removed " << *removed << " files\n";
  return Exit();
}

Exit dismiss(const Invocation& invocation, backup::Archive& archive, const BackupFlags& flags) {
  const Result<backup::Cluster> cluster = backup::current_cluster(archive, flags.cluster_id);
  if (!cluster.ok()) return fail(kExitError, std::string(cluster.status().text()));
  const Result<std::vector<backup::Span>> dismissed = backup::dismiss_lost_timelines(archive, cluster->id);
  if (!dismissed.ok()) return fail(kExitError, std::string(dismissed.status().text()));
  if (dismissed->empty()) {
    return fail(kExitError, "cluster " + base::hex(cluster->id) + " has no timeline that started without earlier data; if a " +
                                "member reports that it is behind its backup, try again in half a minute");
  }
  for (const backup::Span& span : *dismissed) invocation.terminal.out << "dismissed " << backup::span_text(span) << "\n";
  return Exit();
}

using BackupAction = Exit (*)(const Invocation&, backup::Archive&, const BackupFlags&);

std::unique_ptr<Command> make_backup_subcommand(const char* usage, const char* summary, BackupAction action) {
  auto command = std::make_unique<Command>(usage, summary);
  auto values = std::make_shared<BackupFlags>();
  command->flags().add("backup-key-file", &values->key_file, "file with the keys that the backup is encrypted with");
  if (action != list) command->flags().add("cluster-id", &values->cluster_id, "which cluster's backup, if the URL has several");
  if (action == list) {
    command->flags().add("headers-only", &values->headers_only, "read only file headers: faster, but misses damaged contents");
  }
  if (action == prune) {
    command->flags().add("keep-days", &values->keep_days, "days to keep; the newest full copy is always kept");
  }
  command->state = values;
  command->run = [values = values.get(), action](const Invocation& invocation) {
    if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "backup commands take exactly one URL");
    const Result<std::unique_ptr<backup::Archive>> archive = backup::Archive::open(invocation.arguments[0], values->key_file);
    if (!archive.ok()) return fail(kExitError, std::string(archive.status().text()));
    return action(invocation, **archive, *values);
  };
  return command;
}

}  // namespace

std::unique_ptr<Command> make_backup_command() {
  auto command = std::make_unique<Command>("backup <subcommand>", "Backups that members keep with --backup-url");
  command->is_strict = true;
  command->add(make_backup_subcommand("list <url>", "Shows which revisions and times can be restored", list));
  command->add(
      make_backup_subcommand("verify <url>", "Replays a whole backup and reports damaged, missing or foreign files", verify));
  command->add(make_drill_command());
  command->add(make_backup_subcommand("prune <url>", "Removes the files that are older than the retention period", prune));
  command->add(make_backup_subcommand("dismiss <url>", "Gives up the data that a cluster lost when it started over", dismiss));
  return command;
}

}  // namespace cli::utl
