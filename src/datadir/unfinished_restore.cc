#include "datadir/unfinished_restore.h"

#include <filesystem>

#include "base/text/clean_path.h"
#include "cluster/paths.h"
#include "datadir/restore_placeholder.h"

namespace datadir {

using base::Code;
using base::Status;

std::string unfinished_path(const std::string& target, bool target_exists) {
  return (target_exists ? target + "/member" : target) + std::string(kUnfinishedSuffix);
}

std::string whole_path(const std::string& path) { return base::clean_path(std::filesystem::absolute(path).string()); }

std::string place_in_member(const std::string& data_dir, const std::string& wal_dir) {
  const std::string member = whole_path(cluster::Paths::in(data_dir).member) + "/", log = whole_path(wal_dir);
  return log.starts_with(member) ? log.substr(member.size()) : "";
}

std::vector<std::string> unfinished_log_places(const std::string& data_dir, const std::string& wal_dir) {
  const std::string log = base::clean_path(wal_dir);
  return {unfinished_path(log, false), unfinished_path(log, true), unfinished_path(io::join(data_dir, "member"), true)};
}

Status refuse_half_placed_restore(const cluster::Config& config, io::Disk& disk) {
  for (const std::string& path : unfinished_log_places(config.data_dir, config.effective_wal_dir())) {
    if (!disk.stat(path).ok()) continue;
    return Status(Code::kFailedPrecondition, "a restore into " + config.data_dir + " has not finished, and its log is in " +
                                                 path + "; move " + config.member_dir() + " away, and run it again");
  }
  return {};
}

Status refuse_unfinished_restore(const cluster::Config& config, io::Disk& disk) {
  std::string unfinished = is_restore_placeholder(disk, config.member_dir()) ? config.member_dir() : "";
  if (const std::string staged = config.member_dir() + std::string(kUnfinishedSuffix); disk.stat(staged).ok()) {
    unfinished += (unfinished.empty() ? "" : " and ") + staged;
  }
  if (unfinished.empty()) return {};
  return Status(Code::kFailedPrecondition, "a restore into " + config.data_dir + " has not finished; run it again, or remove " +
                                               unfinished + " to start without its data");
}

}  // namespace datadir
