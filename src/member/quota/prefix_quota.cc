#include "member/quota/prefix_quota.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/text/quote.h"
#include "base/verify.h"

namespace member {

std::string_view quota_limit_name(PrefixQuota::Limit limit) {
  constexpr std::array<std::string_view, PrefixQuota::kLimits.size()> kNames = {"bytes", "keys", "write-rate"};
  return kNames[static_cast<size_t>(limit)];
}

// --- definition ---

// Concurrent changes may have the same version. The role name then decides, identically on every member.
void PrefixQuota::add_definition(const QuotaDefinition& definition, base::Instant now) {
  const uint64_t rate_before = write_rate();
  const auto precedence = [](const QuotaDefinition& one) { return std::pair(one.version, quota_role_name(one)); };
  definitions_.insert(std::ranges::upper_bound(definitions_, precedence(definition), std::less<>(), precedence), definition);
  if (write_rate() != rate_before) budget_ = WriteBudget(write_rate(), now);
}

void PrefixQuota::remove_definition(const QuotaDefinition& definition, base::Instant now) {
  const uint64_t rate_before = write_rate();
  std::erase(definitions_, definition);
  if (write_rate() != rate_before) budget_ = WriteBudget(write_rate(), now);
}

void PrefixQuota::reset() {
  counter_ = UsageCounter(definition().prefix);
  definitions_.clear();
}

// --- usage ---

void PrefixQuota::on_put(uint64_t bytes, const base::Clock& clock) {
  written_bytes_ += bytes;
  if (write_rate() != 0) budget_.charge(bytes, pending_bytes_, clock.now());
}

double PrefixQuota::fullness(base::Instant now) const {
  const auto share = [](int64_t used, uint64_t limit) {
    return limit == 0 ? 0.0 : static_cast<double>(used) / static_cast<double>(limit);
  };
  return std::max({share(usage().bytes, definition().bytes), share(usage().keys, definition().keys),
                   was_exceeded_recently(now) ? 1.0 : 0.0});
}

bool PrefixQuota::is_full(base::Instant now) const {
  const auto lacks_room = [recently = was_exceeded_recently(now)](int64_t signed_used, uint64_t refused, uint64_t limit) {
    const auto used = static_cast<uint64_t>(signed_used);
    return limit != 0 && (used >= limit - limit / 10 || (recently && used + refused > limit));
  };
  const QuotaDefinition& limits = definition();
  return !limits.observe && (lacks_room(usage().bytes, last_exceeding_.bytes, limits.bytes) ||
                             lacks_room(usage().keys, last_exceeding_.keys, limits.keys));
}

// --- admission ---

std::optional<PrefixQuota::Limit> PrefixQuota::exceeded_limit(const QuotaDemand& demand, base::Instant now) const {
  const QuotaDefinition& limits = definition();
  const uint64_t bytes = static_cast<uint64_t>(usage().bytes) + pending_bytes_ + demand.bytes;
  if (limits.bytes != 0 && bytes > limits.bytes) return Limit::kBytes;
  const uint64_t keys = static_cast<uint64_t>(usage().keys) + pending_keys_.size() + demand.keys;
  if (limits.keys != 0 && demand.keys != 0 && keys > limits.keys) return Limit::kKeys;
  if (limits.write_rate != 0 && !budget_.allows(demand.bytes, pending_bytes_, now)) return Limit::kWriteRate;
  return std::nullopt;
}

base::Status PrefixQuota::refusal(Limit limit, const QuotaDemand& demand) const {
  const QuotaDefinition& limits = definition();
  const auto figures = [](int64_t used, uint64_t pending, uint64_t more, uint64_t allowed, const std::string& unit) {
    return std::to_string(used) + " of " + std::to_string(allowed) + " " + unit + " are used" +
           (pending == 0 ? "" : ", " + std::to_string(pending) + " are being written") + ", and the request adds " +
           std::to_string(more);
  };
  std::string text = "etcdserver: quota exceeded for prefix " + base::flags::quote(limits.prefix) + ": ";
  switch (limit) {
    case Limit::kBytes:
      text += figures(usage().bytes, pending_bytes_, demand.bytes, limits.bytes, "bytes") + "; old versions take " +
              std::to_string(usage().bytes - usage().live_bytes);
      break;
    case Limit::kKeys:
      text += figures(usage().keys, pending_keys_.size(), demand.keys, limits.keys, "keys");
      break;
    case Limit::kWriteRate:
      text += "the write rate is limited to " + std::to_string(limits.write_rate) + " bytes per second";
      break;
  }
  return base::Status(base::Code::kResourceExhausted, std::move(text));
}

void PrefixQuota::record_exceeded(Limit limit, const QuotaDemand& demand, base::Instant now) {
  if (!was_exceeded_recently(now)) {
    base::log::warn(definition().observe ? "a write exceeded an observed prefix quota" : "a prefix quota refused a write",
                    {{"prefix", encoded_quota_prefix(definition().prefix)}, {"error", refusal(limit, demand)}});
  }
  exceeded_at_ = now;
  last_exceeding_ = {demand.bytes, demand.keys, {}};
  ++times_exceeded_[static_cast<size_t>(limit)];
}

void PrefixQuota::reserve(const QuotaDemand& demand) {
  pending_bytes_ += demand.bytes;
  for (const std::string& key : demand.new_keys) ++pending_keys_[key];
}

void PrefixQuota::release(const QuotaDemand& demand, const mvcc::KeyIndex& index) {
  VERIFY(pending_bytes_ >= demand.bytes);
  pending_bytes_ -= demand.bytes;
  for (const std::string& key : demand.new_keys) {
    const auto pending = pending_keys_.find(key);
    if (pending == pending_keys_.end()) continue;
    // A key that exists now is part of the usage, and the remaining puts only overwrite it.
    const mvcc::KeyRecord* record = index.find(key);
    if (--pending->second == 0 || (record != nullptr && record->live())) pending_keys_.erase(pending);
  }
}

}  // namespace member
