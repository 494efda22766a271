// The console's routes for leases. They answer with JSON, and with errors in plain text. IDs are hexadecimal. Owner: core loop.
//
//   GET  /ui/leases?search=DIGITS&from=ID    a page of the leases, by ID
//   GET  /ui/leases/ID?from=N                a lease with a page of its keys, and a digest of all their names
//   POST /ui/leases/ID?digest=DIGEST         revokes the lease if its keys still have that digest
//
// A user learns only what LeaseLeases, LeaseTimeToLive and Range would tell them. The cost is that of LeaseLeases: at most one
// pass over the leases and their keys.
#pragma once

#include <memory>
#include <string_view>

#include "member/components.h"
#include "rpc/local_call.h"
#include "rpc/server.h"
#include "web/http_access.h"

namespace web {

// `path` is relative to the console's root.
inline bool is_lease_page(std::string_view path) { return path == "leases" || path.starts_with("leases/"); }

// `services` and `parts` outlive the call. `headers` are added to the response.
void serve_lease_page(rpc::LocalCalls& services, const member::Components& parts, std::shared_ptr<rpc::HttpCall> call,
                      Target target, rpc::Metadata headers);

}  // namespace web
