// SRV records and the hosts file, with glibc's resolver. The servers are those of /etc/resolv.conf, or those of the environment
// variable ETCD_DNS_SERVERS ("address:port,address"). Blocking; resolve.h has the forms for an event loop. Source of behaviour:
// Go's net.LookupSRV.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/rng.h"
#include "base/status.h"

namespace net {

struct SrvRecord {
  std::string target;  // "infra0.example.com.", with the dot as the record has it
  uint16_t port = 0, priority = 0, weight = 0;

  friend bool operator==(const SrvRecord&, const SrvRecord&) = default;
};

// By priority; within one at random, heavy ones likely first (RFC 2782).
void order_by_priority(std::vector<SrvRecord>& records, base::Rng& rng);

// "localhost" in any case, with or without a final dot.
bool is_localhost(const std::string& name);
// Blocks to read the file.
bool is_in_hosts_file(const std::string& name);

// An SRV target as the system's resolver needs it. The final dot stays, so that no search domain is appended, unless the hosts
// file lists the name: entries there have no dot.
std::string dialable_name(const std::string& target);

// Applies ETCD_DNS_SERVERS to the lookups of the calling thread. kInvalidArgument: the variable is malformed.
base::Status choose_name_servers();

// Of "_service._tcp.domain", in the answer's order. Errors as Go words them, kUnavailable:
// "lookup _x._tcp.y on 10.0.0.1:53: no such host" (Cause::kNoSuchHost), "...: server misbehaving".
base::Result<std::vector<SrvRecord>> query_srv(const std::string& name);

}  // namespace net
