// The console's routes for logins and users: /ui/logout with its counterpart on the peer port, and /ui/access.
// Owner: core loop. `parts` and `services` outlive the calls, and `headers` are added to the response.
#pragma once

#include <memory>
#include <string_view>

#include "member/components.h"
#include "rpc/local_call.h"
#include "rpc/server.h"

namespace web {

// On the peer port. The body of the POST is the token.
inline constexpr std::string_view kPeerLogoutPage = "/members/logout";

// Ends the caller's simple token on this member, then on the others. It uses no log entry, so it needs no quorum.
// The response has `ended`, which is false for a JWT or a certificate, and `still_valid_at`: the members that did not confirm.
void serve_logout(const member::Components& parts, rpc::LocalCalls& services, const std::shared_ptr<rpc::HttpCall>& call,
                  const rpc::Metadata& headers);
void serve_peer_logout(const member::Components& parts, rpc::HttpCall& call);

// All users and roles as of one auth revision, for a caller who may list the users. The API needs one call for each.
void serve_access(const member::Components& parts, rpc::LocalCalls& services, const std::shared_ptr<rpc::HttpCall>& call,
                  const rpc::Metadata& headers);

}  // namespace web
