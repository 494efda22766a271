#include "member/quota/quota_table.h"

#include <cstdint>
#include <utility>

#include "base/log.h"
#include "base/verify.h"
#include "member/errors.h"
#include "rpc.pb.h"
#include "storage/backend.h"
#include "storage/keyspace.h"

namespace member {

// --- definitions ---

base::Status QuotaTable::recover() {
  base::Status read = read_roles();
  count(SIZE_MAX);
  on_table_changed();
  return read;
}

base::Status QuotaTable::reload() {
  base::Status read = read_roles();
  on_table_changed();
  return read;
}

base::Status QuotaTable::read_roles() {
  uncounted_.clear();
  for (const auto& [prefix, quota] : quotas_) {
    quota->reset();
    uncounted_.push_back(quota);
  }
  base::Status read = storage::for_each_row(store_.backend(), storage::Bucket::kAuthRoles,
                                            [this](std::string_view name, std::string_view) { add_role(name); });
  std::erase_if(quotas_, [](const auto& entry) { return entry.second->definitions().empty(); });
  return read;
}

void QuotaTable::on_applied(wire::Op op, std::string_view body) {
  if (op == wire::Op::kAuthRoleAdd) {
    etcdserverpb::AuthRoleAddRequest request;
    VERIFY(request.ParseFromArray(body.data(), static_cast<int>(body.size())));
    add_role(request.name());
    on_table_changed();
  } else if (op == wire::Op::kAuthRoleDelete) {
    etcdserverpb::AuthRoleDeleteRequest request;
    VERIFY(request.ParseFromArray(body.data(), static_cast<int>(body.size())));
    delete_role(request.role());
    on_table_changed();
  }
}

void QuotaTable::add_role(std::string_view name) {
  const std::optional<QuotaDefinition> definition = parse_quota_role_name(name);
  if (!definition) {
    if (name.starts_with(kQuotaRolePrefix)) base::log::warn("ignored a malformed quota role", {{"role-name", name}});
    return;
  }
  std::shared_ptr<PrefixQuota>& quota = quotas_[definition->prefix];
  if (quota == nullptr) {
    quota = std::make_shared<PrefixQuota>(definition->prefix);
    uncounted_.push_back(quota);
  }
  quota->add_definition(*definition, now());
}

void QuotaTable::delete_role(std::string_view name) {
  const std::optional<QuotaDefinition> definition = parse_quota_role_name(name);
  if (!definition) return;
  const auto found = quotas_.find(definition->prefix);
  VERIFY(found != quotas_.end());
  found->second->remove_definition(*definition, now());
  if (found->second->definitions().empty()) quotas_.erase(found);
}

// Counts one step at once, so that a quota on few keys is exact from its first moment.
void QuotaTable::on_table_changed() {
  store_.set_index_observer(quotas_.empty() ? nullptr : this);
  count(kVersionsPerStep);
  if (uncounted_.empty() || timer_ != base::kNoTimer || stopped_) return;
  timer_ = loop_.after(kStepPause, [this] { count_step(); });
}

const PrefixQuota* QuotaTable::find(std::string_view prefix) const {
  const auto found = quotas_.find(prefix);
  return found == quotas_.end() ? nullptr : found->second.get();
}

// --- usage ---

void QuotaTable::on_index_change(std::string_view key, const mvcc::KeyIndex::Usage& change, bool is_put) {
  for_each_covering(key, [&](const std::shared_ptr<PrefixQuota>& quota) {
    quota->counter().on_change(key, change);
    if (is_put) quota->on_put(static_cast<uint64_t>(change.bytes), loop_.clock());
  });
}

void QuotaTable::count(size_t versions_max) {
  constexpr size_t kSeekCost = 10;  // in versions, so that a step also ends among many empty prefixes
  for (size_t visited = 0; !uncounted_.empty() && visited < versions_max; visited += kSeekCost) {
    const std::shared_ptr<PrefixQuota> quota = uncounted_.back().lock();
    if (quota != nullptr) visited += quota->counter().count(store_.index(), versions_max - visited);
    if (quota == nullptr || quota->counter().is_complete()) uncounted_.pop_back();
  }
}

void QuotaTable::count_step() {
  timer_ = base::kNoTimer;
  on_table_changed();
  if (!uncounted_.empty()) return;
  for (const auto& done : std::exchange(waiting_, {})) done(base::Status());
}

// While anything is uncounted, the timer is set; its step runs the waiting callbacks.
void QuotaTable::when_counted(std::function<void(const base::Status&)> done) {
  if (stopped_) return done(errors::stopped());
  if (uncounted_.empty()) return done(base::Status());
  VERIFY(timer_ != base::kNoTimer);
  waiting_.push_back(std::move(done));
}

void QuotaTable::stop() {
  stopped_ = true;
  if (timer_ != base::kNoTimer) loop_.cancel(std::exchange(timer_, base::kNoTimer));
  for (const auto& done : std::exchange(waiting_, {})) done(errors::stopped());
}

std::vector<const PrefixQuota*> fullest_quotas(const std::vector<const PrefixQuota*>& quotas, size_t count, base::Instant now) {
  std::vector<std::pair<double, size_t>> ranked;  // equally full quotas keep their order
  for (size_t i = 0; i < quotas.size(); ++i) ranked.emplace_back(-quotas[i]->fullness(now), i);
  count = std::min(count, ranked.size());
  std::partial_sort(ranked.begin(), ranked.begin() + static_cast<ptrdiff_t>(count), ranked.end());
  std::vector<const PrefixQuota*> fullest;
  for (size_t i = 0; i < count; ++i) fullest.push_back(quotas[ranked[i].second]);
  return fullest;
}

}  // namespace member
