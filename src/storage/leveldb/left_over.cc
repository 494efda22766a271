#include "storage/leveldb/left_over.h"

#include <algorithm>
#include <charconv>
#include <optional>

#include "base/log.h"

namespace storage {
namespace {

constexpr std::string_view kManifestPrefix = "MANIFEST-";
// An opening writes the state that it has found, and one edit that names its log.
constexpr size_t kOpeningRecords = 2;

std::optional<uint64_t> number_between(std::string_view name, std::string_view prefix, std::string_view suffix) {
  if (name.size() <= prefix.size() + suffix.size() || !name.starts_with(prefix) || !name.ends_with(suffix)) return std::nullopt;
  const char* const end = name.data() + name.size() - suffix.size();
  uint64_t number = 0;
  const auto parsed = std::from_chars(name.data() + prefix.size(), end, number);
  return parsed.ec == std::errc() && parsed.ptr == end ? std::optional(number) : std::nullopt;
}

// What the manifests above the current one say.
struct LaterRuns {
  std::vector<std::string> manifests;
  uint64_t first_log = UINT64_MAX;
  bool has_written = false;  // false: perhaps only an opening was interrupted
};

void read_later_manifest(std::string_view bytes, LaterRuns* runs) {
  RecordReader reader(bytes);
  Manifest manifest;
  for (size_t records = 1; reader.next() && manifest.apply(reader.record()); ++records) {
    if (manifest.log_number != 0) runs->first_log = std::min(runs->first_log, manifest.log_number);
    if (records > kOpeningRecords) runs->has_written = true;
  }
}

}  // namespace

base::Result<std::vector<std::string>> find_left_over(io::Disk& disk, const std::string& dir,
                                                      const std::set<std::string>& names, const std::string& manifest_name,
                                                      const Manifest& manifest) {
  const uint64_t current = number_between(manifest_name, kManifestPrefix, "").value_or(UINT64_MAX);
  LaterRuns runs;
  for (const std::string& name : names) {
    if (number_between(name, kManifestPrefix, "").value_or(0) <= current) continue;
    const base::Result<std::string> bytes = io::read_file(disk, io::join(dir, name), kLogFileBytesMax);
    if (!bytes.ok()) return bytes.status();
    read_later_manifest(*bytes, &runs);
    runs.manifests.push_back(name);
  }
  std::vector<std::string> files;
  for (const std::string& name : names) {
    const std::optional<uint64_t> table = number_between(name, "", ".ldb"),
                                  log = number_between(name, "", name.ends_with(kLogSuffix) ? kLogSuffix : kOldLogSuffix);
    if (table && !manifest.tables.contains(*table)) files.push_back(name);
    if (!log || *log < runs.first_log || *log <= manifest.log_number) continue;
    const base::Result<io::FileInfo> info = disk.stat(io::join(dir, name));
    if (!info.ok()) return info.status();
    if (info->size_bytes > 0) runs.has_written = true;
    files.push_back(name);
  }
  if (!runs.has_written) return std::vector<std::string>();
  files.insert(files.end(), runs.manifests.begin(), runs.manifests.end());
  return files;
}

base::Result<std::string> set_left_over_aside(io::Disk& disk, const std::string& dir, const std::vector<std::string>& files) {
  const base::Result<std::vector<std::string>> names = disk.list(dir);
  if (!names.ok()) return names.status();
  uint64_t highest = 0;
  for (const std::string& name : *names) {
    const size_t at = name.find(kLeftOverInfix);
    if (at != std::string::npos) highest = std::max(highest, number_between(name.substr(at), kLeftOverInfix, "").value_or(0));
  }
  std::string suffix = std::string(kLeftOverInfix) + std::to_string(highest + 1);
  for (const std::string& name : files) {
    // The manifests are the evidence, so they go only when the rest has gone for good.
    base::Status done = name.starts_with(kManifestPrefix) ? disk.sync_dir(dir) : base::Status();
    if (done.ok()) done = disk.rename(io::join(dir, name), io::join(dir, name + suffix));
    if (!done.ok()) return done;
  }
  if (base::Status synced = disk.sync_dir(dir); !synced.ok()) return synced;
  base::log::warn("an earlier copy was put back over the store; the files of later runs are not used, and can be deleted",
                  {{"files", io::join(dir, "*" + suffix)}});
  return suffix;
}

}  // namespace storage
