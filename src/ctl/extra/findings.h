// What is wrong with a cluster, judged by what its members say of themselves. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "rpc.pb.h"

namespace ctl {

struct MemberFacts {
  std::string name;      // or its id
  uint64_t id = 0;       // as the cluster lists it
  std::string endpoint;  // empty: it has never started
  std::string error;     // why it did not answer; then nothing below is known
  etcdserverpb::StatusResponse status;
  bool is_learner = false;
  // Of a hundred writes 99 are faster.
  std::optional<double> sync_seconds, commit_seconds;
  std::optional<double> clock_ahead_seconds;  // of this machine's
  std::optional<double> certificate_seconds;  // until it ends
};

struct Finding {
  std::string where;  // a member, or "cluster"
  std::string what;
  std::string advice;
};

std::vector<Finding> judge(const std::vector<MemberFacts>& members, const std::vector<etcdserverpb::AlarmMember>& alarms);

// Of a histogram in the text that /metrics gives: what `share` of the values is at most. nullopt: there is none, or no value.
std::optional<double> quantile(std::string_view metrics, std::string_view histogram, double share);

}  // namespace ctl
