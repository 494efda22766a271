// How this member is, as Status answers it, and how all are: the others are asked on their peer ports. A member that real etcd
// runs tells its version alone. Owner: core loop.
#pragma once

#include <functional>
#include <string_view>
#include <vector>

#include "browse.pb.h"
#include "rpc.pb.h"

namespace cluster {
struct Member;
}

namespace member {

class Node;

inline constexpr std::string_view kStatePage = "/members/state";  // on the peer port: a MemberState

void fill_header(const Node& node, int64_t revision, etcdserverpb::ResponseHeader* header);
void fill_member(const cluster::Member& member, etcdserverpb::Member* out);

etcdserverpb::StatusResponse status_of(Node& node);
// With what is in its configuration: certificates and when they end. Their files are read on the helper thread.
void read_state(Node& node, std::function<void(browsepb::MemberState)> done);
// In the order of their ids; `done` runs once, within kStateWaitMax and a moment.
void ask_all_states(Node& node, std::function<void(std::vector<browsepb::MemberState>)> done);

}  // namespace member
