#include "cli/utl/restored_revision.h"

#include <algorithm>

#include "backup/coverage.h"
#include "base/log.h"
#include "cli/utl/restore_flags.h"
#include "datadir/stopped_member.h"
#include "io/overlay_disk.h"

namespace cli::utl {
namespace {

base::Result<int64_t> revision_in_directory(io::Disk& disk, const std::string& data_dir) {
  io::OverlayDisk overlay(disk);  // LevelDB writes when it opens
  const auto member = datadir::StoppedMember::open(overlay, data_dir, [] { return false; });
  if (member.status().code() == base::Code::kNotFound) return int64_t{0};
  return member.ok() ? (*member)->revision() : member.status();
}

base::Result<int64_t> revision_in_backup(const std::string& url) {
  const base::Result<std::unique_ptr<backup::Archive>> archive = backup::Archive::open(url, "");  // Headers need no key.
  return archive.ok() ? backup::highest_revision(**archive) : archive.status();
}

}  // namespace

int64_t restored_revision(int64_t highest_known, int64_t unix_ms) {
  const int64_t by_clock = (unix_ms - kRevisionEpochMs) * kRevisionsPerMs;
  return by_clock > highest_known ? by_clock : std::min(highest_known, INT64_MAX - kBumpStep) + kBumpStep;
}

int64_t highest_known_revision(io::Disk& disk, const std::string& data_dir, const std::set<std::string>& backup_urls) {
  int64_t highest = 0;
  const auto include = [&highest](const std::string& source, const base::Result<int64_t>& revision) {
    if (revision.ok()) {
      highest = std::max(highest, *revision);
    } else {
      base::log::warn("cannot read the last revision, so the new one is chosen without it",
                      {{"source", source}, {"error", revision.status()}});
    }
  };
  include(data_dir, revision_in_directory(disk, data_dir));
  for (const std::string& url : backup_urls) {
    if (!url.empty()) include("backup", revision_in_backup(url));
  }
  return highest;
}

}  // namespace cli::utl
