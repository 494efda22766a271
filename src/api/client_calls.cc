#include "api/client_calls.h"

#include <chrono>
#include <format>
#include <memory>
#include <utility>
#include <vector>

#include "clients.pb.h"
#include "member/leases.h"
#include "member/observe/state_report.h"
#include "member/observe/traffic.h"

namespace api {
namespace {

constexpr size_t kLeaseDetailsMax = 250'000;  // They are collected in one turn of the core loop.

int64_t whole_ms(base::Duration time) { return std::chrono::duration_cast<std::chrono::milliseconds>(time).count(); }

std::string encode_lease_details(const std::vector<lease::Details>& leases, bool is_primary, base::Instant now) {
  clientspb::LeasesResponse response;
  response.set_knows_remaining(is_primary);
  for (const lease::Details& lease : leases) {
    clientspb::Lease& out = *response.add_leases();
    out.set_id(lease.info.id.value());
    out.set_granted_ttl_s(lease.info.granted_ttl_s);
    if (is_primary) out.set_remaining_ms(whole_ms(lease.info.remaining));
    out.set_keys(lease.keys);
    out.set_first_key(lease.first_key);
    if (lease.holder.address.empty()) continue;
    out.set_address(lease.holder.address);
    out.set_user(lease.holder.user);
    out.set_used_ago_ms(whole_ms(now - lease.used_at));
    out.set_is_renewed(lease.is_renewed);
  }
  return response.SerializeAsString();
}

}  // namespace

void answer_clients(const Components& parts, member::Caller /*caller*/, rpc::UnaryCall call) {
  clientspb::ClientsResponse response;
  for (clientspb::Client& client : member::list_clients(parts)) *response.add_clients() = std::move(client);
  call.finish(response.SerializeAsString());
}

void answer_lease_details(const Components& parts, member::Caller /*caller*/, rpc::UnaryCall call) {
  const lease::Lessor& lessor = parts.leases.lessor();
  if (lessor.size() > kLeaseDetailsMax) {
    return call.finish(
        base::Status(base::Code::kOutOfRange, std::format("details are given for at most {} leases", kLeaseDetailsMax)));
  }
  struct Job {
    rpc::UnaryCall call;
    std::vector<lease::Details> leases;
    std::string encoded;
  };
  const base::Instant now = parts.environment.loop.clock().now();
  const auto job = std::make_shared<Job>(Job{std::move(call), lessor.details(now, member::Traffic::kNameBytesMax), {}});
  parts.environment.helper.submit(
      [job, is_primary = lessor.is_primary(), now] {
        job->encoded = encode_lease_details(std::exchange(job->leases, {}), is_primary, now);
      },
      [job] { job->call.finish(std::move(job->encoded)); });
}

}  // namespace api
