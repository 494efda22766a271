// Prefix quotas as metrics and as messages. Owner: core loop.
#pragma once

#include <cstddef>

#include "member/quota/quota_table.h"

namespace quotapb {
class State;
}

namespace member {

struct Metrics;

// Metrics, du and the console show only this many quotas, the fullest.
inline constexpr size_t kQuotasShownMax = 100;

void describe_quota(const PrefixQuota& quota, quotapb::State& state);
// Replaces the series of all quotas. O(quotas).
void refresh_quota_metrics(const QuotaTable& table, Metrics& metrics);

}  // namespace member
