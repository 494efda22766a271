#include "ctl/extra/findings.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <set>

#include "base/bytes.h"
#include "cli/text.h"

namespace ctl {
namespace {

using cli::formatted;
using cli::humanize_bytes;

// etcd's own advice for disks.
constexpr double kSyncSecondsMax = 0.010, kCommitSecondsMax = 0.025;
constexpr double kClockSecondsMax = 2;  // pages tell the time in whole seconds
constexpr double kDaySeconds = 86'400, kCertificateDaysMin = 30;
constexpr uint64_t kLagEntriesMax = 5'000;  // from here on a member refuses writes
constexpr double kFullShare = 0.8;
constexpr int64_t kUnusedBytesMin = 100 << 20;  // less is not worth a defragmentation

class Judge {
 public:
  Judge(const std::vector<MemberFacts>& members, const std::vector<etcdserverpb::AlarmMember>& alarms)
      : members_(members), alarms_(alarms) {}

  std::vector<Finding> run() {
    look_at_cluster();
    look_at_alarms();
    for (const MemberFacts& member : members_) look_at(member);
    return std::move(findings_);
  }

 private:
  void add(std::string where, std::string what, std::string advice) {
    findings_.push_back({std::move(where), std::move(what), std::move(advice)});
  }

  void look_at_cluster() {
    size_t voters = 0, answering = 0;
    std::set<std::string> versions;
    std::set<uint64_t> leaders;
    for (const MemberFacts& member : members_) {
      if (!member.is_learner) ++voters;
      if (member.endpoint.empty() || !member.error.empty()) continue;
      if (!member.is_learner) ++answering;
      versions.insert(member.status.version());
      if (member.status.leader() != 0) leaders.insert(member.status.leader());
      newest_index_ = std::max(newest_index_, member.status.raftindex());
    }
    if (answering <= voters / 2) {
      add("cluster", formatted("%zu of %zu voters answer: it cannot write", answering, voters),
          "start the members that are down; if they are lost, restore a snapshot");
    } else if (leaders.empty()) {
      add("cluster", "no member knows a leader", "look whether the members reach each other at their peer URLs");
    } else if (leaders.size() > 1) {
      add("cluster", "members follow different leaders",
          "look again: an election may be under way; else some do not reach the others");
    }
    if (voters == 2) {
      add("cluster", "two voters: it stops when either fails", "add a third member");
    }
    if (versions.size() > 1) {
      std::string all;
      for (const std::string& version : versions) all += (all.empty() ? "" : ", ") + version;
      add("cluster", "members run different versions: " + all, "finish the upgrade: bring all to the newest");
    }
  }

  void look_at_alarms() {
    for (const etcdserverpb::AlarmMember& alarm : alarms_) {
      std::string id = base::hex(alarm.memberid());
      for (const MemberFacts& member : members_) {
        if (member.id == alarm.memberid()) id = member.name;
      }
      if (alarm.alarm() == etcdserverpb::NOSPACE) {
        add(id, "alarm NOSPACE: the cluster refuses writes",
            "compact, defrag, then `etcdctl alarm disarm`; or raise --quota-backend-bytes");
      } else if (alarm.alarm() == etcdserverpb::CORRUPT) {
        add(id, "alarm CORRUPT: its data differs from the others'", "remove the member, delete its data and add it again");
      } else if (alarm.alarm() != etcdserverpb::NONE) {
        add(id, "an alarm that this etcdctl does not know", "ask one of the server's version");
      }
    }
  }

  void look_at(const MemberFacts& member) {
    if (member.endpoint.empty()) {
      add(member.name, "was added and has never started", "start it, or remove it: it counts for the majority");
      return;
    }
    if (!member.error.empty()) {
      add(member.name, "does not answer at " + member.endpoint + ": " + member.error, "look whether it runs, and at its log");
      return;
    }
    // As where all advertise http://localhost:2379.
    if (member.status.header().member_id() != member.id) {
      add(member.name, "another member answers at " + member.endpoint, "give it an --advertise-client-urls of its own");
      return;
    }
    look_at_status(member.name, member.status);
    if (member.sync_seconds > kSyncSecondsMax) {
      add(member.name,
          formatted("slow disk: one sync of the log in a hundred takes %.0f ms or more", *member.sync_seconds * 1000),
          "give it a faster disk, or one that it has for itself");
    }
    if (member.commit_seconds > kCommitSecondsMax) {
      add(member.name, formatted("slow disk: one commit in a hundred takes %.0f ms or more", *member.commit_seconds * 1000),
          "give it a faster disk, or one that it has for itself");
    }
    if (member.clock_ahead_seconds && std::abs(*member.clock_ahead_seconds) > kClockSecondsMax) {
      add(member.name,
          formatted("its clock is %.0f s %s this machine's", std::abs(*member.clock_ahead_seconds),
                    *member.clock_ahead_seconds > 0 ? "ahead of" : "behind"),
          "have both machines' clocks set by NTP");
    }
    if (member.certificate_seconds && *member.certificate_seconds < kCertificateDaysMin * kDaySeconds) {
      const double days = *member.certificate_seconds / kDaySeconds;
      add(member.name,
          days < 0 ? "its certificate has ended" : formatted("its certificate ends in %.0f days", std::floor(days)),
          "put a new one in its place; the member reads it by itself");
    }
  }

  void look_at_status(const std::string& name, const etcdserverpb::StatusResponse& status) {
    const auto bytes = [](int64_t size) { return humanize_bytes(static_cast<uint64_t>(std::max<int64_t>(size, 0))); };
    // Older versions do not tell what they have applied.
    const uint64_t applied = status.raftappliedindex() == 0 ? status.raftindex() : status.raftappliedindex();
    if (newest_index_ > applied + kLagEntriesMax) {
      add(name, formatted("lags %llu entries behind", static_cast<unsigned long long>(newest_index_ - applied)),
          "look at its disk, its processor and its network");
    }
    const double quota = static_cast<double>(status.dbsizequota()), size = static_cast<double>(status.dbsize());
    if (quota > 0 && size > kFullShare * quota) {
      add(name, bytes(status.dbsize()) + " of " + bytes(status.dbsizequota()) + " are used: at the end it refuses writes",
          "`etcdctl du` shows what fills it; compact and defrag, or raise --quota-backend-bytes");
    }
    const int64_t unused = status.dbsizeinuse() == 0 ? 0 : status.dbsize() - status.dbsizeinuse();
    if (unused > kUnusedBytesMin && unused > status.dbsize() / 2) {
      add(name, bytes(unused) + " of its " + bytes(status.dbsize()) + " hold nothing",
          "`etcdctl defrag`, one member at a time");
    }
  }

  const std::vector<MemberFacts>& members_;
  const std::vector<etcdserverpb::AlarmMember>& alarms_;
  std::vector<Finding> findings_;
  uint64_t newest_index_ = 0;
};

}  // namespace

std::vector<Finding> judge(const std::vector<MemberFacts>& members, const std::vector<etcdserverpb::AlarmMember>& alarms) {
  return Judge(members, alarms).run();
}

std::optional<double> quantile(std::string_view metrics, std::string_view histogram, double share) {
  const std::string start = std::string(histogram) + "_bucket{";
  std::vector<std::pair<double, double>> buckets;  // bound, values up to it
  while (!metrics.empty()) {
    const std::string line(metrics.substr(0, metrics.find('\n')));
    metrics.remove_prefix(std::min(metrics.size(), line.size() + 1));
    const size_t bound = line.find("le=\""), value = line.rfind(' ');
    if (!line.starts_with(start) || bound == std::string::npos || value == std::string::npos) continue;
    buckets.emplace_back(std::strtod(line.c_str() + bound + 4, nullptr), std::strtod(line.c_str() + value, nullptr));
  }
  std::sort(buckets.begin(), buckets.end());
  if (buckets.empty() || buckets.back().second <= 0) return std::nullopt;
  for (const auto& [bound, count] : buckets) {
    if (count >= share * buckets.back().second && std::isfinite(bound)) return bound;
  }
  return buckets.size() > 1 ? buckets[buckets.size() - 2].first : buckets.back().first;  // beyond the last bound
}

}  // namespace ctl
