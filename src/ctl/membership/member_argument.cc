#include "ctl/membership/member_argument.h"

#include <ostream>

#include "base/bytes.h"
#include "browse.pb.h"
#include "cli/text.h"
#include "member/operations/quorum_check.h"

namespace ctl {

Exit find_member_id(const std::string& text, const Exit& not_an_id, Connection& connection, cli::Terminal& terminal,
                    uint64_t& id) {
  const base::Result<uint64_t> number = cli::parse_hex_id(text);
  id = number.ok() ? *number : 0;
  etcdserverpb::MemberListRequest request;
  request.set_linearizable(!number.ok());  // An ID must not wait for a quorum before the server has judged the request.
  etcdserverpb::MemberListResponse response;
  const base::Status listed =
      connection.client->call("/etcdserverpb.Cluster/MemberList", request, client::Retry::kRead, connection.end, response);
  if (!listed.ok()) return number.ok() && listed.code() != base::Code::kDeadlineExceeded ? Exit() : failed(listed);

  browsepb::FitnessResponse cluster;
  for (const etcdserverpb::Member& one : response.members()) *cluster.add_members()->mutable_member() = one;
  const base::Result<const browsepb::MemberFitness*> found = member::member_named(cluster, text);
  if (!found.ok() && found.status().code() != base::Code::kNotFound) return failed(found.status());
  if (found.ok()) id = (*found)->member().id();
  const bool is_unknown = !found.ok() && !number.ok();
  for (const etcdserverpb::Member& other : response.members()) {
    if (is_unknown && other.name().empty()) {
      terminal.err << "Member " << base::hex(other.id()) << " has no name until it starts; give its ID or peer URL.\n";
    } else if (found.ok() && other.id() != id && other.name() == text) {
      terminal.err << "Using " << text << " as an ID; it is also the name of member " << base::hex(other.id()) << ".\n";
    }
  }
  return is_unknown ? not_an_id : Exit();
}

}  // namespace ctl
