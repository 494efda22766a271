// A cluster with steady clients, for faults that leave a member half working. Each member gets five puts and five linearizable
// gets a second, and renews a lease. The goal: every member that should serve does so again within kServiceGapMax, and keeps
// its lease.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "sim/harness/three.h"

namespace sim {

inline constexpr base::Duration kServiceGapMax = std::chrono::seconds(5);
inline constexpr base::Duration kForEver = std::chrono::hours(1);

class ServingGroup : public Three {
 public:
  // The members have so little memory that a few megabytes fill their pending batches and logs.
  explicit ServingGroup(uint64_t seed, size_t members = 3, const std::map<size_t, uint32_t>& priorities = {},
                        const std::function<void(cluster::Config&)>& configure = nullptr);

  // Member 0 leads at first.
  Machine& operator[](size_t number) { return cluster.machine(number); }
  void run_for(base::Duration span) { cluster.world().run_for(span); }
  void start_clients();
  // Writes 12 MB through that member, within three seconds from now.
  void write_bulk(size_t number);
  void transfer_to(size_t number);
  // Grants the lease of a client that dies at once.
  void grant_orphan(base::Duration ttl);

  // --- faults
  void cut(size_t one, size_t other);
  void block_dials(size_t from, size_t to) { cluster.network().block_dials((*this)[from].id(), (*this)[to].id()); }
  void slow_log(size_t number, base::Duration sync);
  void stall_log(size_t number, base::Duration span = kForEver) { (*this)[number].disk_worker().stall(span); }
  void stall_store(size_t number) { (*this)[number].commit_worker().stall(kForEver); }

  // --- what the clients have seen
  // The longest time in which the member has completed no such request.
  base::Duration longest_gap(size_t number, wire::Op op);
  // Gaps count from now.
  void reset_gaps();
  bool has_lease(size_t number);
  bool has_orphan(size_t number);
  // Empty if those members meet the goal; otherwise what is wrong.
  std::string check_goal(const std::set<size_t>& numbers, base::Duration gap_max = kServiceGapMax);
  // Since the group was set up.
  uint64_t terms();

 private:
  struct Progress {
    base::Instant last;
    base::Duration longest_gap{0};
  };
  void send(size_t number, wire::Op op, const google::protobuf::Message& request, Cluster::Done done);
  void send_requests(size_t number);
  void renew(size_t number);

  base::Term first_term_;
  int bulk_writes_ = 0;
  std::map<std::pair<size_t, wire::Op>, Progress> progress_;
};

}  // namespace sim
