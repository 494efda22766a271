// SRV records and the hosts file, with glibc's resolver. The servers are those of /etc/resolv.conf, or those of the environment
// variable ETCD_DNS_SERVERS ("address:port,address"). Blocking; resolve.h has the forms for an event loop. Source of behaviour:
// Go's net.LookupSRV.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <string>
#include <vector>

#include "base/clock.h"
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

// Sets up the next lookup of the calling thread: /etc/resolv.conf as it is now, EDNS0 and ETCD_DNS_SERVERS.
// kInvalidArgument: the variable is malformed.
base::Status configure_resolver();

// The TCP connection on which a lookup waits for a name server. glibc applies its timeout only to UDP, and would wait on this
// one forever. Create it on the lookup's thread, after configure_resolver(), and destroy it before that thread ends.
class NameServerConnection {
 public:
  NameServerConnection();
  // Ends a connection that an earlier call, at least the resolver's timeout ago, has seen too. glibc then asks the next server.
  // Any thread, one at a time.
  void end_if_overdue(base::Instant now);

 private:
  int& descriptor_;  // glibc's; negative without a connection
  const base::Duration timeout_;
  ino_t seen_ = 0;
  base::Instant seen_since_;
};

// Of "_service._tcp.domain", in the answer's order. The first name of the search list that has such records counts. Errors, of
// the name itself and as Go words them, kUnavailable: "lookup _x._tcp.y on 10.0.0.1:53: no such host" (Cause::kNoSuchHost),
// "...: server misbehaving". REQUIRES: configure_resolver().
base::Result<std::vector<SrvRecord>> query_srv(const std::string& name);

}  // namespace net
