// Permission checks for requests on keys and leases, as every member makes them at apply. They cover both branches of nested
// transactions, comparisons, prev_kv, and the keys of a lease that a put attaches to or a revoke deletes.
#pragma once

#include <functional>
#include <string_view>

#include "auth/store.h"
#include "base/ids.h"
#include "base/status.h"
#include "wire/codec.h"

namespace auth {

// Calls visit(key) for each key of the lease until it returns false. An unknown lease has no keys.
using LeaseKeys = std::function<void(base::LeaseId lease, const std::function<bool(std::string_view key)>& visit)>;

// Passes requests that need no key permission, and malformed ones, which the code that executes them rejects.
base::Status check_request(const Store& store, const Identity& caller, wire::Op op, std::string_view body,
                           const LeaseKeys& lease_keys);
// Requires `right` on every key of the lease. Root always passes.
base::Status check_lease(const Store& store, const Identity& caller, Right right, base::LeaseId lease,
                         const LeaseKeys& lease_keys);

}  // namespace auth
