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
// Replaces the series of all quotas. O(quotas). `hides_prefixes`: a quota is named by its position among all, because anyone
// may read the metrics.
void refresh_quota_metrics(const QuotaTable& table, bool hides_prefixes, Metrics& metrics);

}  // namespace member
