// Collects the facts for the health model (health_model.h): this member's own state, and the other members' states over their
// peer ports. None of it needs a quorum. A Go etcd member reports only its version and its hash. Owner: core loop.
#pragma once

#include <functional>
#include <string_view>
#include <vector>

#include "browse.pb.h"
#include "member/components.h"
#include "rpc.pb.h"

namespace cluster {
struct Member;
}

namespace member {

inline constexpr std::string_view kStatePage = "/members/state";  // on the peer port; returns a MemberState

void fill_header(const Consensus& consensus, int64_t revision, etcdserverpb::ResponseHeader* header);
void fill_member(const cluster::Member& member, etcdserverpb::Member* out);

etcdserverpb::StatusResponse status_of(const Components& parts);
// The open client connections, in no order.
std::vector<clientspb::Client> list_clients(const Components& parts);
// Calls `done` once, within about a second even if the disk is stalled. Files are read on the helper thread.
void read_state(const Components& parts, std::function<void(browsepb::MemberState)> done);
// The states of all members, sorted by id. Calls `done` once: within a few seconds, or with `compare_data` when every member
// has hashed its keys or timed out.
void collect_states(const Components& parts, bool compare_data,
                    std::move_only_function<void(std::vector<browsepb::MemberState>)> done);
// The header, the states and their assessment.
browsepb::MembersResponse make_members_response(const Components& parts, std::vector<browsepb::MemberState> states);

}  // namespace member
