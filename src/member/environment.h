// The threads and I/O that a member uses. Everything external comes in through here, so that the simulator can run the same
// code in virtual time, on a disk that loses unsynced writes.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>

#include "base/loop.h"
#include "io/disk.h"

namespace cluster {
class MemberClient;
}
namespace net {
class TlsPolicy;
}
namespace peer {
class Transport;
}

namespace member {

struct Metrics;
class Traffic;

// All of it outlives the member.
struct Environment {
  base::Loop& loop;      // the core loop
  base::Worker& disk;    // the log's appends and syncs
  base::Worker& helper;  // compaction walks, index and snapshot files
  io::Disk& files;
  uint64_t seed;
  Metrics& metrics;
  cluster::MemberClient* members = nullptr;     // requests to other members; null: there are none
  peer::Transport* peers = nullptr;             // Raft messages to other members; null: there are none
  std::string secret;                           // random bytes of this process, for salts; empty: made from `seed`
  std::span<base::Worker* const> side_workers;  // passwords and signatures; empty: `helper` does it
  Traffic* traffic = nullptr;                   // statistics of client requests; null: none are kept
  net::TlsPolicy* client_tls = nullptr;         // for reports; null: that side has no TLS
  net::TlsPolicy* peer_tls = nullptr;
  base::Worker* commit_worker = nullptr;  // null: `helper` does its work
  // Starts a thread for the ReadPool or for hashes; returns null if it cannot. Null: reads wait for the disk on the core loop.
  std::function<base::Worker*()> add_read_worker = nullptr;
  std::optional<size_t> value_cache_bytes = std::nullopt;  // nullopt: as cluster::MemoryPlan says
  std::function<uint64_t()> recent_audit_drops = nullptr;  // see api::AuditLog; null: there is no audit log

  // The one thread that writes to the engine: commits, and the short steps of value GC, defragmentation and installation.
  base::Worker& engine_writer() const { return commit_worker != nullptr ? *commit_worker : helper; }
};

}  // namespace member
