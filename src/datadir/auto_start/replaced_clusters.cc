#include "datadir/auto_start/replaced_clusters.h"

#include "base/bytes.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "datadir/lineage.h"
#include "datadir/verdict.h"

namespace datadir::auto_start {
namespace {

constexpr std::string_view kReplacesFile = "REPLACES";

std::string backup_url_digest(std::string_view url) {
  return base::hex(digest_of_entry(url.substr(0, url.find_last_not_of('/') + 1)));
}

}  // namespace

base::Status write_replaced_clusters(io::Disk& disk, const std::string& member_dir, const ReplacedClusters& replaced) {
  std::string text = backup_url_digest(replaced.backup_url);
  for (const uint64_t id : replaced.ids) text += " " + base::hex(id);
  return io::write_file_durably(disk, io::join(member_dir, kReplacesFile), text + "\n");
}

std::optional<std::vector<uint64_t>> read_replaced_clusters(io::Disk& disk, const std::string& member_dir,
                                                            const std::string& backup_url) {
  const std::string text = read_verdict(disk, io::join(member_dir, kReplacesFile)).value_or("");
  const std::vector<std::string> words = base::split(base::trimmed(text), ' ');
  if (words.empty() || words.front() != backup_url_digest(backup_url)) return std::nullopt;
  std::vector<uint64_t> ids;
  for (size_t i = 1; i < words.size(); ++i) {
    const std::optional<uint64_t> id = base::parse_hex(words[i]);
    if (!id) return std::nullopt;
    ids.push_back(*id);
  }
  return ids;
}

}  // namespace datadir::auto_start
