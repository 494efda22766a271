#include "modes/utl/restored_revision.h"

#include <algorithm>

#include "backup/coverage.h"
#include "backup/restore/read_member.h"
#include "base/log.h"
#include "modes/utl/restore.h"

namespace cli::utl {
namespace {

base::Result<int64_t> revision_in_directory(io::Disk& disk, backup::MemberFiles files) {
  auto member = backup::read_member(disk, files, [] { return false; });
  files.without_log = true;  // A damaged log may be the reason for the restore.
  if (!member.ok()) member = backup::read_member(disk, files, [] { return false; });
  if (member.status().code() == base::Code::kNotFound) return int64_t{0};
  return member.ok() ? (*member)->revision() : member.status();
}

base::Result<backup::Span> highest_span_in_backup(const std::string& url) {
  const base::Result<std::unique_ptr<backup::Archive>> archive = backup::Archive::open(url, "");  // Headers need no key.
  return archive.ok() ? backup::highest_span(**archive) : archive.status();
}

int64_t add_saturating(int64_t revision, int64_t margin) { return std::min(revision, INT64_MAX - margin) + margin; }

}  // namespace

int64_t restored_revision(int64_t restored, const KnownRevisions& known, int64_t unix_ms) {
  const int64_t highest = std::max({restored, known.in_store, known.in_backup});
  if (known.in_backup > 0 && known.in_backup >= restored) {
    return add_saturating(highest, known.has_stopped && highest == known.in_backup ? kMarginAfterStop : kMarginAfterLoss);
  }
  const int64_t by_clock = (unix_ms - kRevisionEpochMs) * kRevisionsPerMs;
  return by_clock > highest ? by_clock : add_saturating(highest, kBumpStep);
}

KnownRevisions read_known_revisions(io::Disk& disk, const backup::MemberFiles& files,
                                    const std::set<std::string>& backup_urls) {
  const auto is_read = [](const std::string& source, const base::Status& status) {
    if (!status.ok()) {
      base::log::warn("cannot read the last revision, so the new one is chosen without it",
                      {{"source", source}, {"error", status}});
    }
    return status.ok();
  };
  KnownRevisions known;
  if (const auto revision = revision_in_directory(disk, files); is_read(files.data_dir, revision.status()))
    known.in_store = *revision;
  for (const std::string& url : backup_urls) {
    if (url.empty()) continue;
    const base::Result<backup::Span> span = highest_span_in_backup(url);
    if (!is_read("backup", span.status()) || span->last_revision <= known.in_backup) continue;
    known.in_backup = span->last_revision;
    known.has_stopped = span->stopped;
  }
  return known;
}

}  // namespace cli::utl
