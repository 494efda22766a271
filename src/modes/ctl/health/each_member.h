// Asks every member of a cluster one question. It needs no quorum.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "modes/ctl/endpoint_connection.h"

namespace ctl {

struct MemberFailure {
  std::string name;  // of the member, or an endpoint if no member was reached
  base::Status error;
};

// Calls `ask` once for each member that it reaches: at one of the endpoints, or else at a URL that the member advertises.
// Returns the members for which that failed, or that it did not reach.
using AskMember = std::function<base::Status(const std::string& name, EndpointConnection& connection)>;
std::vector<MemberFailure> ask_each_member(const Setup& setup, const AskMember& ask);

}  // namespace ctl
