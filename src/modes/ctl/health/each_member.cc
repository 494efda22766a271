#include "modes/ctl/health/each_member.h"

#include <algorithm>
#include <optional>
#include <set>

#include "member/operations/quorum_check.h"

namespace ctl {
namespace {

using base::Code;
using base::Status;

class MemberRound {
 public:
  MemberRound(const Setup& setup, const AskMember& ask) : setup_(setup), ask_(ask) {}

  std::vector<MemberFailure> run() {
    std::vector<MemberFailure> unreached;
    for (const std::string& endpoint : setup_.config.endpoints) {
      if (Status reached = visit(endpoint); !reached.ok()) unreached.push_back({endpoint, std::move(reached)});
    }
    if (!cluster_) return unreached;
    for (const etcdserverpb::Member& listed : cluster_->members()) {
      Status reached;
      for (const std::string& url : listed.clienturls()) {
        if (!asked_.contains(listed.id())) reached = visit(url);
      }
      if (asked_.contains(listed.id()) || listed.clienturls().empty()) continue;  // Without URLs, it has never started.
      failures_.push_back({member::display_name(listed),
                           reached.ok() ? Status(Code::kUnavailable, "another member answers at its URL") : reached});
    }
    return std::move(failures_);
  }

 private:
  // Asks the member at `url`, unless that has been done. The error is that of reaching it.
  Status visit(const std::string& url) {
    EndpointConnection connection;
    if (const Exit exit = connection.open(setup_, url); exit.code != cli::kExitOk) return {Code::kUnavailable, exit.error};
    etcdserverpb::StatusResponse status;  // A learner refuses to list the members, but answers this.
    Status reached =
        connection.call("/etcdserverpb.Maintenance/Status", etcdserverpb::StatusRequest(), client::Retry::kRead, status);
    if (reached.ok() && !cluster_) reached = read_members(connection);
    if (!reached.ok()) return reached;
    const etcdserverpb::ResponseHeader& header = status.header();
    if (header.cluster_id() != cluster_->header().cluster_id())
      return {Code::kUnavailable, "another cluster answers at " + url};
    if (!asked_.insert(header.member_id()).second) return {};
    const auto self = std::ranges::find(cluster_->members(), header.member_id(), &etcdserverpb::Member::id);
    const std::string name = self == cluster_->members().end() ? url : member::display_name(*self);
    if (Status answered = ask_(name, connection); !answered.ok()) {
      const Status unknown(Code::kUnimplemented, "it does not report its clients (Go etcd, an earlier release, or a proxy)");
      failures_.push_back({name, answered.code() == Code::kUnimplemented ? unknown : answered});
    }
    return {};
  }

  Status read_members(EndpointConnection& connection) {
    etcdserverpb::MemberListResponse list;
    Status status =
        connection.call("/etcdserverpb.Cluster/MemberList", etcdserverpb::MemberListRequest(), client::Retry::kRead, list);
    if (status.ok()) cluster_ = std::move(list);
    return status;
  }

  const Setup& setup_;
  const AskMember& ask_;
  std::optional<etcdserverpb::MemberListResponse> cluster_;  // from the first endpoint that answered
  std::set<uint64_t> asked_;
  std::vector<MemberFailure> failures_;
};

}  // namespace

std::vector<MemberFailure> ask_each_member(const Setup& setup, const AskMember& ask) { return MemberRound(setup, ask).run(); }

}  // namespace ctl
