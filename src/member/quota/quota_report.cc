#include "member/quota/quota_report.h"

#include "member/metrics.h"
#include "quota.pb.h"

namespace member {

void describe_quota(const PrefixQuota& quota, quotapb::State& state) {
  const QuotaDefinition& limits = quota.definition();
  quotapb::Definition& definition = *state.mutable_definition();
  definition.set_prefix(limits.prefix);
  definition.set_bytes(limits.bytes);
  definition.set_keys(limits.keys);
  definition.set_write_rate(limits.write_rate);
  definition.set_observe(limits.observe);
  state.set_used_bytes(static_cast<uint64_t>(quota.usage().bytes));
  state.set_history_bytes(static_cast<uint64_t>(quota.usage().bytes - quota.usage().live_bytes));
  state.set_used_keys(static_cast<uint64_t>(quota.usage().keys));
  for (const PrefixQuota::Limit limit : PrefixQuota::kLimits)
    state.set_exceeded(state.exceeded() + quota.times_exceeded(limit));
}

void refresh_quota_metrics(const QuotaTable& table, bool hides_prefixes, Metrics& metrics) {
  metrics.prefix_quotas.set(static_cast<double>(table.all().size()));
  metrics.prefix_quota_used.clear();
  metrics.prefix_quota_limit.clear();
  metrics.prefix_quota_written.clear();
  metrics.prefix_quota_exceeded.clear();
  std::vector<const PrefixQuota*> quotas;
  for (const auto& [prefix, quota] : table.all()) quotas.push_back(quota.get());
  for (const PrefixQuota* quota : fullest_quotas(quotas, kQuotasShownMax, table.now())) {
    const QuotaDefinition& limits = quota->definition();
    const std::string prefix = hides_prefixes ? "#" + std::to_string(std::ranges::find(quotas, quota) - quotas.begin() + 1)
                                              : encoded_quota_prefix(limits.prefix);
    const std::string mode = limits.observe ? "observe" : "enforce";
    metrics.prefix_quota_used.with({prefix, "bytes"}).set(static_cast<double>(quota->usage().bytes));
    metrics.prefix_quota_used.with({prefix, "keys"}).set(static_cast<double>(quota->usage().keys));
    metrics.prefix_quota_written.with({prefix}).set_total(quota->written_bytes());
    const auto add_limit = [&](PrefixQuota::Limit limit, uint64_t value) {
      if (value == 0) return;
      const std::vector<std::string> labels = {prefix, std::string(quota_limit_name(limit)), mode};
      metrics.prefix_quota_limit.with(labels).set(static_cast<double>(value));
      metrics.prefix_quota_exceeded.with(labels).set_total(quota->times_exceeded(limit));
    };
    add_limit(PrefixQuota::Limit::kBytes, limits.bytes);
    add_limit(PrefixQuota::Limit::kKeys, limits.keys);
    add_limit(PrefixQuota::Limit::kWriteRate, limits.write_rate);
  }
}

}  // namespace member
