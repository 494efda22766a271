// Decides, before a request is proposed, whether the prefix quotas have room for it. Owner: core loop.
//
// Only puts need room. The branch that a transaction takes is known only when it is applied, so each quota counts the branch
// that adds more to it. Deletes in a transaction earn no credit, because another request may delete the same keys first.
#pragma once

#include <functional>
#include <memory>
#include <string_view>

#include "base/status.h"
#include "member/quota/quota_table.h"
#include "member/waiters.h"
#include "wire/codec.h"

namespace member {

// Returns kResourceExhausted, naming the quota, if the request must not be proposed. Otherwise `waiter` may be replaced by one
// that holds the request's room until it is done. A request that is not `permitted` will fail at apply: it takes no room, and
// learns nothing about the quota. Unless `is_final`, a refused request is checked again, and this refusal is not recorded.
base::Status admit_to_quotas(QuotaTable& table, wire::Op op, std::string_view body, const std::function<bool()>& permitted,
                             bool is_final, std::unique_ptr<Waiter>& waiter);

// Whether admit_to_quotas() would find room for the request now. It records and reserves nothing.
bool fits_quotas(const QuotaTable& table, wire::Op op, std::string_view body);

}  // namespace member
