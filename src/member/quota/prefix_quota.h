// One prefix quota on one member: its limits, its usage, and what this member's proposals in flight will add. Owner: core loop.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/status.h"
#include "member/quota/definition.h"
#include "member/quota/usage_counter.h"
#include "member/quota/write_budget.h"

namespace member {

// What one request adds to one quota, at most.
struct QuotaDemand {
  uint64_t bytes = 0;
  uint64_t keys = 0;                  // that neither exist nor are created by another proposal in flight
  std::vector<std::string> new_keys;  // that do not exist, from all branches; only if the quota limits keys
};

class PrefixQuota {
 public:
  enum class Limit : uint8_t { kBytes, kKeys, kWriteRate };
  static constexpr std::array<Limit, 3> kLimits = {Limit::kBytes, Limit::kKeys, Limit::kWriteRate};
  // How long a quota counts as full after a write exceeded it.
  static constexpr base::Duration kExceededRetention = std::chrono::minutes(15);

  explicit PrefixQuota(const std::string& prefix) : counter_(prefix) {}

  // --- definition ---
  // One for each role of this prefix, in ascending order of precedence. There are several only during a replacement, or after
  // one that was interrupted or concurrent with another.
  const std::vector<QuotaDefinition>& definitions() const { return definitions_; }
  // The one in force. REQUIRES: there is one.
  const QuotaDefinition& definition() const { return definitions_.back(); }
  void add_definition(const QuotaDefinition& definition, base::Instant now);
  void remove_definition(const QuotaDefinition& definition, base::Instant now);
  // The store was replaced: forgets the definitions and the usage, but not the proposals in flight.
  void reset();

  // --- usage ---
  UsageCounter& counter() { return counter_; }
  const UsageCounter::Usage& usage() const { return counter_.usage(); }
  // A put of `bytes` was applied, whichever member proposed it.
  void on_put(uint64_t bytes, const base::Clock& clock);
  uint64_t written_bytes() const { return written_bytes_; }
  // The used share of the byte or key limit, whichever is higher; at least 1 if a write exceeded a limit recently.
  double fullness(base::Instant now) const;
  // Whether an enforced byte or key limit is nine tenths used, or still has no room for a write that it refused recently.
  bool is_full(base::Instant now) const;

  // --- admission ---
  bool is_being_created(std::string_view key) const { return pending_keys_.contains(key); }
  std::optional<Limit> exceeded_limit(const QuotaDemand& demand, base::Instant now) const;
  base::Status refusal(Limit limit, const QuotaDemand& demand) const;
  // Counts the write, and logs the first one after a quiet period.
  void record_exceeded(Limit limit, const QuotaDemand& demand, base::Instant now);
  uint64_t times_exceeded(Limit limit) const { return times_exceeded_[static_cast<size_t>(limit)]; }
  // A demand counts as used from its proposal until it is applied or has failed.
  void reserve(const QuotaDemand& demand);
  void release(const QuotaDemand& demand, const mvcc::KeyIndex& index);

 private:
  uint64_t write_rate() const { return definitions_.empty() ? 0 : definition().write_rate; }
  bool was_exceeded_recently(base::Instant now) const { return exceeded_at_ && now - *exceeded_at_ < kExceededRetention; }

  std::vector<QuotaDefinition> definitions_;
  UsageCounter counter_;
  WriteBudget budget_;
  uint64_t written_bytes_ = 0;
  uint64_t pending_bytes_ = 0;
  std::map<std::string, size_t, std::less<>> pending_keys_;  // new key -> how many puts in flight create it
  std::array<uint64_t, kLimits.size()> times_exceeded_{};
  std::optional<base::Instant> exceeded_at_;
  QuotaDemand last_exceeding_;  // without the names of its keys
};

// "bytes", "keys" or "write-rate".
std::string_view quota_limit_name(PrefixQuota::Limit limit);

}  // namespace member
