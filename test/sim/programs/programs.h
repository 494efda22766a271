// The programs of a deployment. Each is the production code of a command or of the client library, and records what it sees in
// the era in which it began an operation.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "sim/programs/deployment.h"

namespace sim {

inline constexpr char kDataPrefix[] = "k";  // of the keys that are written, watched and mirrored

// What the programs of a run share. It outlives them.
struct Workload {
  size_t value_bytes = 0;
  base::Duration pace = std::chrono::milliseconds(150);  // the longest pause of a key client
  bool has_leasing = false;                              // All key clients must then use the proxies.
  bool restarts_proxies = false;
  bool stalls_watchers = false;
  bool has_large_revisions = false;
  bool resyncs_mirror = false;

  // Set by the run, in this order.
  bool is_calm = false;        // no more restarts and stalls
  bool stops_writing = false;  // of the key clients and lock holders
  int64_t final_revision = 0;  // each watcher exits once it has reached this

  // Set by the programs.
  size_t writers = 0, watchers = 0;  // that are running
  std::optional<base::Status> mirror_exit;
};

// `etcd grpc-proxy`, number 0 or 1.
void run_proxy(Process& process, const Workload& workload, int number);
// Reads, puts, deletes and guarded updates through client::Client, one at a time.
void run_key_client(Process& process, Workload& workload, int number);
void run_compactor(Process& process, const Workload& workload);
// Several watches on one stream of client::WatchClient, from now or from the past, with progress requests. Exits after a while.
void run_watcher(Process& process, Workload& workload);
// One watch from now through proxy 0, until the run ends. One that `lags` does not read until the run is calm.
void run_steady_watcher(Process& process, Workload& workload, bool lags);
// Puts large values and deletes them in one revision, which with the previous values needs several fragments.
void run_large_deletion(Process& process, Workload& workload);
// Keeps putting one key and deleting it at once.
void run_short_lived_key(Process& process, Workload& workload);
// One `etcdctl lock`, which either releases the lock or dies with it.
void run_lock_holder(Process& process, Workload& workload);
// `etcdctl make-mirror`.
void run_mirror(Process& process, Workload& workload, bool through_proxy);

}  // namespace sim
