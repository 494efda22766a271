// All prefix quotas of a member. The table follows the roles that define them and the key index that they measure; it never
// changes either. Owner: core loop.
//
// Invariants: there is a quota for exactly the prefixes that have a role. The table observes the index only while it is not
// empty, so writes cost nothing without quotas.
#pragma once

#include <algorithm>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/loop.h"
#include "base/status.h"
#include "member/quota/prefix_quota.h"
#include "mvcc/store.h"
#include "wire/codec.h"

namespace member {

class QuotaTable final : private mvcc::KeyIndex::Observer {
 public:
  // Proposals in flight share the ownership, because their quota may be removed meanwhile.
  using Quotas = std::map<std::string, std::shared_ptr<PrefixQuota>, std::less<>>;

  static constexpr size_t kQuotasMax = 20'000;  // checked before a new one is proposed
  static constexpr size_t kVersionsPerStep = 5000;
  static constexpr base::Duration kStepPause = std::chrono::microseconds(200);

  // The arguments outlive this.
  QuotaTable(mvcc::Store& store, base::Loop& loop) : store_(store), loop_(loop) {}
  ~QuotaTable() override { store_.set_index_observer(nullptr); }
  QuotaTable(const QuotaTable&) = delete;
  QuotaTable& operator=(const QuotaTable&) = delete;

  // Reads the roles and counts all usage before it returns. For the start of a member.
  base::Status recover();
  // Reads the roles of a store that was replaced, and counts in steps.
  base::Status reload();
  // A request was applied successfully.
  void on_applied(wire::Op op, std::string_view body);
  // Runs `done` once the usage of every quota is complete, possibly before this returns. Error: the member stops.
  void when_counted(std::function<void(const base::Status&)> done);
  void stop();

  const Quotas& all() const { return quotas_; }
  const PrefixQuota* find(std::string_view prefix) const;
  // Calls visit(const std::shared_ptr<PrefixQuota>&) for each quota whose prefix `key` starts with, longest prefix first.
  template <class Visit>
  void for_each_covering(std::string_view key, const Visit& visit) const;

  const mvcc::Store& store() const { return store_; }
  base::Instant now() const { return loop_.clock().now(); }

 private:
  void on_index_change(std::string_view key, const mvcc::KeyIndex::Usage& change, bool is_put) override;
  base::Status read_roles();
  void add_role(std::string_view name);
  void delete_role(std::string_view name);
  void on_table_changed();
  void count(size_t versions_max);
  void count_step();

  mvcc::Store& store_;
  base::Loop& loop_;
  Quotas quotas_;
  std::vector<std::weak_ptr<PrefixQuota>> uncounted_;  // the last one is counted first
  std::vector<std::function<void(const base::Status&)>> waiting_;
  base::TimerId timer_ = base::kNoTimer;
  bool stopped_ = false;
};

// The `count` fullest of `quotas`, fullest first.
std::vector<const PrefixQuota*> fullest_quotas(const std::vector<const PrefixQuota*>& quotas, size_t count, base::Instant now);

// Every prefix of `key` sorts at or before it, and is also a prefix of all strings between the two. So the last quota at or
// before `key` either covers it, or shows how much of `key` the next search can drop.
template <class Visit>
void QuotaTable::for_each_covering(std::string_view key, const Visit& visit) const {
  while (!key.empty()) {
    auto at = quotas_.upper_bound(key);
    if (at == quotas_.begin()) return;
    const std::string& prefix = (--at)->first;
    const auto shared = static_cast<size_t>(std::ranges::mismatch(key, prefix).in1 - key.begin());
    if (shared == prefix.size()) visit(at->second);
    key = key.substr(0, std::min(shared, prefix.size() - 1));
  }
}

}  // namespace member
