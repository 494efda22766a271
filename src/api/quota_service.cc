// quotapb.Quota, an extension of etcd's API: sets, lists and removes prefix quotas. A quota is stored as a role
// (member/quota/definition.h), so a change is a short series of ordinary RoleAdd and RoleDelete entries.
//
// A series that is interrupted leaves either the old or the new state in force: the new role is added before the old ones are
// deleted, and roles are deleted in ascending order of precedence.
#include <algorithm>
#include <deque>

#include "api/proto_call.h"
#include "api/services.h"
#include "auth/errors.h"
#include "base/text/quote.h"
#include "member/quota/quota_report.h"
#include "quota.pb.h"

namespace api {
namespace {

using base::Status;
using member::PrefixQuota;
using member::QuotaDefinition;
using member::QuotaTable;
using QuotaCall = std::shared_ptr<rpc::UnaryCall>;

constexpr int kQuotasPerPage = 1000;

Status quota_not_found(const std::string& prefix) {
  return Status(base::Code::kNotFound, "etcdserver: there is no quota for prefix " + base::flags::quote(prefix));
}

// Proposes role changes one after the other, and stops at the first failure.
class RoleChanges final : public member::Waiter {
 public:
  struct Plan {
    std::optional<QuotaDefinition> add;
    std::deque<QuotaDefinition> remove;
    std::function<void()> on_success;
  };

  RoleChanges(const Components& parts, auth::Identity who, QuotaCall call, Plan plan)
      : parts_(parts), who_(std::move(who)), call_(std::move(call)), plan_(std::move(plan)) {}

  static void run(const Components& parts, const auth::Identity& who, const QuotaCall& call, Plan plan) {
    if (!plan.add && plan.remove.empty()) return plan.on_success();
    const wire::Op op = plan.add ? wire::Op::kAuthRoleAdd : wire::Op::kAuthRoleDelete;
    const std::string body = take_request(plan);
    parts.consensus.propose(who, op, body, std::make_unique<RoleChanges>(parts, who, call, std::move(plan)));
  }

  void done(member::Outcome outcome) override {
    // A concurrent call may have made the same change.
    const Status& status = outcome.status;
    const bool is_applied = status.ok() || status == auth::errors::role_exists() || status == auth::errors::role_not_found();
    if (!is_applied) return call_->finish(status);
    run(parts_, who_, call_, std::move(plan_));
  }

 private:
  static std::string take_request(Plan& plan) {
    if (plan.add) {
      etcdserverpb::AuthRoleAddRequest request;
      request.set_name(member::quota_role_name(*plan.add));
      plan.add.reset();
      return request.SerializeAsString();
    }
    etcdserverpb::AuthRoleDeleteRequest request;
    request.set_role(member::quota_role_name(plan.remove.front()));
    plan.remove.pop_front();
    return request.SerializeAsString();
  }

  const Components& parts_;
  const auth::Identity who_;
  const QuotaCall call_;
  Plan plan_;
};

// A concurrent call may have removed the quota again; the response then has none.
void answer_set_quota(const Components& parts, const std::string& prefix, const QuotaCall& call) {
  parts.prefix_quotas.when_counted([&parts, prefix, call](const Status& counted) {
    if (!counted.ok()) return call->finish(counted);
    quotapb::SetResponse response;
    fill_header(parts.consensus, parts.store.current_revision(), response.mutable_header());
    if (const PrefixQuota* quota = parts.prefix_quotas.find(prefix)) member::describe_quota(*quota, *response.mutable_quota());
    call->finish(response.SerializeAsString());
  });
}

void set_quota(const Components& parts, const auth::Identity& who, const quotapb::SetRequest& request, const QuotaCall& call) {
  const quotapb::Definition& requested = request.definition();
  // The auth revision grows with every role change, so a version is not used again after its quota was removed.
  QuotaDefinition definition{requested.prefix(),     requested.bytes(),   requested.keys(),
                             requested.write_rate(), requested.observe(), parts.access.store().revision()};
  RoleChanges::Plan plan;
  if (const PrefixQuota* old = parts.prefix_quotas.find(definition.prefix)) {
    // Tools repeat their settings, and each role change makes logged-in clients repeat their writes in flight.
    QuotaDefinition same = definition;
    same.version = old->definition().version;
    if (old->definitions().size() == 1 && same == old->definition()) return answer_set_quota(parts, definition.prefix, call);
    plan.remove.assign(old->definitions().begin(), old->definitions().end());
    definition.version = std::max(definition.version, old->definition().version + 1);
  } else if (parts.prefix_quotas.all().size() >= QuotaTable::kQuotasMax) {
    return call->finish(Status(base::Code::kResourceExhausted,
                               "etcdserver: too many quotas; the limit is " + std::to_string(QuotaTable::kQuotasMax)));
  }
  if (Status valid = member::check_definition(definition); !valid.ok()) return call->finish(std::move(valid));
  plan.add = definition;
  plan.on_success = [&parts, prefix = definition.prefix, call] { answer_set_quota(parts, prefix, call); };
  RoleChanges::run(parts, who, call, std::move(plan));
}

void remove_quota(const Components& parts, const auth::Identity& who, const quotapb::RemoveRequest& request,
                  const QuotaCall& call) {
  const PrefixQuota* quota = parts.prefix_quotas.find(request.prefix());
  if (quota == nullptr) return call->finish(quota_not_found(request.prefix().substr(0, member::kQuotaPrefixBytesMax)));
  RoleChanges::Plan plan;
  plan.remove.assign(quota->definitions().begin(), quota->definitions().end());
  plan.on_success = [&parts, call] { call->finish(header_only_response(parts.consensus, parts.store.current_revision())); };
  RoleChanges::run(parts, who, call, std::move(plan));
}

void list_quotas(const Components& parts, const auth::Identity& /*who*/, const quotapb::ListRequest& request,
                 const QuotaCall& call) {
  parts.prefix_quotas.when_counted([&parts, request, call](const Status& counted) {
    if (!counted.ok()) return call->finish(counted);
    quotapb::ListResponse response;
    fill_header(parts.consensus, parts.store.current_revision(), response.mutable_header());
    const QuotaTable::Quotas& all = parts.prefix_quotas.all();
    auto at = request.after() < request.prefix() ? all.lower_bound(request.prefix()) : all.upper_bound(request.after());
    for (; at != all.end() && at->first.starts_with(request.prefix()); ++at) {
      if (response.quotas_size() == kQuotasPerPage) {
        response.set_more(true);
        break;
      }
      member::describe_quota(*at->second, *response.add_quotas());
    }
    call->finish(response.SerializeAsString());
  });
}

// Parses the request, and handles it once this member knows every change that was acknowledged before.
template <class Request, void (*handle)(const Components&, const auth::Identity&, const Request&, const QuotaCall&)>
void with_current_quotas(const Components& parts, member::Caller caller, rpc::UnaryCall call) {
  Request request;
  if (!read_request(call, &request)) return;
  const auto shared = std::make_shared<rpc::UnaryCall>(std::move(call));
  parts.consensus.linearizable_barrier(
      [&parts, who = std::move(caller.who), request = std::move(request), shared](const Status& barrier) {
        if (!barrier.ok()) return shared->finish(barrier);
        handle(parts, who, request, shared);
      });
}

}  // namespace

void add_quota_service(Service<Components> service) {
  service.unary("/quotapb.Quota/Set", Needs::kRoot, with_current_quotas<quotapb::SetRequest, set_quota>);
  service.unary("/quotapb.Quota/List", Needs::kRoot, with_current_quotas<quotapb::ListRequest, list_quotas>);
  service.unary("/quotapb.Quota/Remove", Needs::kRoot, with_current_quotas<quotapb::RemoveRequest, remove_quota>);
}

}  // namespace api
