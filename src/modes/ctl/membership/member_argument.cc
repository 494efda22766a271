#include "modes/ctl/membership/member_argument.h"

#include <ostream>

#include "base/bytes.h"
#include "browse.pb.h"
#include "cli/text.h"
#include "member/operations/quorum_check.h"

namespace ctl {
namespace {

Exit read_member_list(const Setup& setup, bool is_quiet, browsepb::FitnessResponse& cluster) {
  client::ClientConfig config = setup.config;
  config.quiet = is_quiet;
  Connection connection;
  const client::Client::Deadline deadline = connection.deadline(setup);
  if (Exit exit = connect(config, connection); exit.code != cli::kExitOk) return exit;
  etcdserverpb::MemberListRequest request;
  request.set_linearizable(true);
  etcdserverpb::MemberListResponse response;
  const base::Status listed =
      connection.client->call("/etcdserverpb.Cluster/MemberList", request, client::Retry::kRead, deadline, response);
  for (const etcdserverpb::Member& one : response.members()) *cluster.add_members()->mutable_member() = one;
  return listed.ok() ? Exit() : failed(listed);
}

}  // namespace

Exit with_member_id(const std::string& text, const Exit& not_an_id, const base::Status& unknown_id, const Setup& setup,
                    cli::Terminal& terminal, const std::function<Exit(uint64_t id)>& act) {
  const base::Result<uint64_t> number = cli::parse_hex_id(text);
  Exit as_id = number.ok() ? act(*number) : not_an_id;
  if (number.ok() && as_id.error != unknown_id.text()) return as_id;

  browsepb::FitnessResponse cluster;
  if (Exit listed = read_member_list(setup, number.ok(), cluster); listed.code != cli::kExitOk) {
    return number.ok() ? as_id : listed;
  }
  const base::Result<const browsepb::MemberFitness*> found = member::member_named(cluster, text);
  if (found.ok()) {
    const uint64_t id = (*found)->member().id();
    return number.ok() && id == *number ? as_id : act(id);  // A learner's ID is no valid target of move-leader either.
  }
  if (found.status().code() != base::Code::kNotFound) return failed(found.status());
  for (const browsepb::MemberFitness& other : cluster.members()) {
    if (number.ok() || !other.member().name().empty()) continue;
    terminal.err << "Member " << base::hex(other.member().id()) << " has no name until it starts; give its ID or peer URL.\n";
  }
  return as_id;
}

}  // namespace ctl
