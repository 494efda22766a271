#include "member/quota/quota_check.h"

#include <algorithm>
#include <map>
#include <utility>
#include <variant>

namespace member {
namespace {

struct Claim {
  std::shared_ptr<PrefixQuota> quota;
  QuotaDemand demand;
};
using Claims = std::vector<Claim>;

// The demands of a request, by the prefix of their quota; longer prefixes come before those that they start with.
using ClaimsByPrefix = std::map<std::string_view, Claim, std::greater<>>;

// An upper bound of the size of the pair that the put stores.
uint64_t stored_size(const mvcc::Store& store, const wire::PutRequest& put, const mvcc::KeyRecord* existing) {
  constexpr int64_t kRevisionsAhead = 1'000'000;  // more than can be applied before this put
  const int64_t revision = store.current_revision() + kRevisionsAhead;
  const wire::KeyValue pair{put.key, revision, revision, revision, put.value, put.ignore_lease ? -1 : put.lease};
  return wire::encoded_size(pair) + (put.ignore_value && existing != nullptr ? existing->newest.size : 0);
}

void add_claims(const QuotaTable& table, const wire::PutRequest& put, ClaimsByPrefix& claims) {
  table.for_each_covering(put.key, [&](const std::shared_ptr<PrefixQuota>& quota) {
    const mvcc::KeyRecord* record = table.store().index().find(put.key);
    const mvcc::KeyRecord* existing = record != nullptr && record->live() ? record : nullptr;
    Claim& claim = claims[quota->definition().prefix];
    claim.quota = quota;
    claim.demand.bytes += stored_size(table.store(), put, existing);
    if (existing != nullptr || quota->definition().keys == 0) return;
    claim.demand.new_keys.emplace_back(put.key);
    if (!quota->is_being_created(put.key)) ++claim.demand.keys;
  });
}

// Adds `more` to `claims`, combining the numbers of the same quota with `combine`.
template <class Combine>
void merge_claims(ClaimsByPrefix more, ClaimsByPrefix& claims, const Combine& combine) {
  claims.merge(more);
  for (auto& [prefix, claim] : more) {
    QuotaDemand& demand = claims[prefix].demand;
    demand.bytes = combine(demand.bytes, claim.demand.bytes);
    demand.keys = combine(demand.keys, claim.demand.keys);
    for (std::string& key : claim.demand.new_keys) demand.new_keys.push_back(std::move(key));
  }
}

// The depth of the recursion is bounded by wire::kDepthMax.
ClaimsByPrefix claims_of(const QuotaTable& table, const wire::TxnRequest& txn) {
  ClaimsByPrefix worst_branch;
  for (const std::vector<wire::RequestOp>* ops : {&txn.success, &txn.failure}) {
    ClaimsByPrefix branch;
    for (const wire::RequestOp& op : *ops) {
      if (const auto* put = std::get_if<wire::PutRequest>(&op)) add_claims(table, *put, branch);
      if (const auto* nested = std::get_if<std::unique_ptr<wire::TxnRequest>>(&op)) {
        merge_claims(claims_of(table, **nested), branch, std::plus<>());
      }
    }
    merge_claims(std::move(branch), worst_branch, [](uint64_t a, uint64_t b) { return std::max(a, b); });
  }
  return worst_branch;
}

// A body that does not parse has no claims: it fails at apply.
Claims claims_of(const QuotaTable& table, wire::Op op, std::string_view body) {
  ClaimsByPrefix by_prefix;
  if (wire::PutRequest put; op == wire::Op::kPut && wire::parse(body, put)) add_claims(table, put, by_prefix);
  if (wire::TxnRequest txn; op == wire::Op::kTxn && wire::parse(body, txn)) by_prefix = claims_of(table, txn);
  Claims claims;
  for (auto& [prefix, claim] : by_prefix) claims.push_back(std::move(claim));
  return claims;
}

// Holds a request's room. done() runs after the entry is applied, so the request always counts in the reservation or in
// the usage.
class ReservingWaiter final : public Waiter {
 public:
  ReservingWaiter(Claims claims, const mvcc::KeyIndex& index, std::unique_ptr<Waiter> inner)
      : claims_(std::move(claims)), index_(index), inner_(std::move(inner)) {
    for (const Claim& claim : claims_) claim.quota->reserve(claim.demand);
  }
  void done(Outcome outcome) override {
    for (const Claim& claim : claims_) claim.quota->release(claim.demand, index_);
    inner_->done(std::move(outcome));
  }
  bool abandoned() const override { return inner_->abandoned(); }
  bool accepts_deferred() const override { return inner_->accepts_deferred(); }
  bool has_response_room() const override { return inner_->has_response_room(); }

 private:
  const Claims claims_;
  const mvcc::KeyIndex& index_;
  const std::unique_ptr<Waiter> inner_;
};

}  // namespace

base::Status admit_to_quotas(QuotaTable& table, wire::Op op, std::string_view body, const std::function<bool()>& permitted,
                             bool is_final, std::unique_ptr<Waiter>& waiter) {
  // A request that is proposed again, after an auth change made its entry fail, still holds its room.
  if (table.all().empty() || dynamic_cast<const ReservingWaiter*>(waiter.get()) != nullptr) return {};
  Claims claims = claims_of(table, op, body);
  if (claims.empty() || !permitted()) return {};
  const base::Instant now = table.now();
  base::Status verdict;
  std::vector<std::pair<const Claim*, PrefixQuota::Limit>> exceeded;
  for (const Claim& claim : claims) {
    const std::optional<PrefixQuota::Limit> limit = claim.quota->exceeded_limit(claim.demand, now);
    if (!limit) continue;
    exceeded.emplace_back(&claim, *limit);
    if (verdict.ok() && !claim.quota->definition().observe) verdict = claim.quota->refusal(*limit, claim.demand);
  }
  if (!verdict.ok() && !is_final) return verdict;
  for (const auto& [claim, limit] : exceeded) claim->quota->record_exceeded(limit, claim->demand, now);
  if (verdict.ok()) waiter = std::make_unique<ReservingWaiter>(std::move(claims), table.store().index(), std::move(waiter));
  return verdict;
}

bool fits_quotas(const QuotaTable& table, wire::Op op, std::string_view body) {
  return table.all().empty() || std::ranges::none_of(claims_of(table, op, body), [&table](const Claim& claim) {
           return !claim.quota->definition().observe && claim.quota->exceeded_limit(claim.demand, table.now());
         });
}

}  // namespace member
