#include "modes/ctl/health/lease_table.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <format>
#include <ostream>

#include "base/text/plural.h"
#include "clients.pb.h"
#include "modes/ctl/health/each_member.h"
#include "modes/ctl/print/columns.h"
#include "modes/ctl/print/readable.h"

namespace ctl {
namespace {

using clientspb::Lease;
using clientspb::LeasesResponse;

std::string lease_client_text(const Lease* use) {
  if (use == nullptr) return "-";
  return std::format("{} {} ago by {}{}", use->is_renewed() ? "renewed" : "granted", short_time(use->used_ago_ms()),
                     use->user().empty() ? "" : escape_name(use->user()) + " at ", escape_name(use->address()));
}

// REQUIRES: there is an answer.
std::string lease_table_text(const std::vector<LeasesResponse>& answers) {
  absl::flat_hash_map<int64_t, const Lease*> last_uses;
  for (const LeasesResponse& answer : answers) {
    for (const Lease& lease : answer.leases()) {
      if (lease.address().empty()) continue;
      // A renewal follows the grant, even if its member was asked later.
      const auto age_of = [](const Lease& use) { return std::pair(!use.is_renewed(), use.used_ago_ms()); };
      const Lease*& last = last_uses[lease.id()];
      if (last == nullptr || age_of(lease) < age_of(*last)) last = &lease;
    }
  }
  const LeasesResponse& best = *std::ranges::max_element(answers, {}, &LeasesResponse::knows_remaining);
  std::vector<const Lease*> leases;
  for (const Lease& lease : best.leases()) leases.push_back(&lease);
  std::ranges::sort(leases, {}, [](const Lease* lease) { return std::pair(lease->remaining_ms(), lease->id()); });
  constexpr size_t kNumberColumns = 4;
  std::vector<cli::Row> rows = {{"LEASE", "LEFT", "TTL", "KEYS", "CLIENT", "FIRST KEY"}};
  for (const Lease* lease : leases) {
    const auto use = last_uses.find(lease->id());
    rows.push_back({lease_text(lease->id()), best.knows_remaining() ? short_time(lease->remaining_ms()) : "-",
                    short_time(lease->granted_ttl_s() * 1000), std::to_string(lease->keys()),
                    lease_client_text(use == last_uses.end() ? nullptr : use->second),
                    lease->keys() == 0 ? "-" : escape_name(lease->first_key())});
  }
  const std::string count = "found " + base::pluralize(std::ssize(leases), "lease") + "\n";
  return leases.empty() ? count : columns_text(rows, kNumberColumns) + count;
}

}  // namespace

bool print_lease_table(const Setup& setup, Terminal& terminal) {
  std::vector<LeasesResponse> answers;
  const std::vector<MemberFailure> failures =
      ask_each_member(setup, [&answers](const std::string&, EndpointConnection& member) {
        LeasesResponse response;
        base::Status status =
            member.call("/browsepb.Browse/Leases", clientspb::LeasesRequest(), client::Retry::kRead, response);
        if (status.ok()) answers.push_back(std::move(response));
        return status;
      });
  if (answers.empty()) {
    const bool is_too_long = !failures.empty() && failures[0].error.code() == base::Code::kOutOfRange;
    if (is_too_long) terminal.err << "note: " << escape_name(failures[0].error.text()) << "\n";
    return false;
  }
  terminal.out << lease_table_text(answers) << std::flush;
  if (std::ranges::none_of(answers, &LeasesResponse::knows_remaining))
    terminal.err << "note: no leader reports the time left\n";
  for (const MemberFailure& failure : failures) {
    terminal.err << "note: the clients of " << escape_name(failure.name)
                 << " are missing: " << escape_name(failure.error.text()) << "\n";
  }
  return true;
}

}  // namespace ctl
