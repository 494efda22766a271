// The shape of a Kubernetes API server's load on etcd: its resources, their keys, sizes and rates, and the guarded write.
// Pure. Source of behaviour: the etcd3 store of k8s.io/apiserver.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"

namespace cli::benchmark::kubernetes {

inline constexpr int kWatchersPerResource = 3;  // one for each API server
inline constexpr uint64_t kPodsPerNamespace = 3000;
inline constexpr uint64_t kPodWritesPerDelete = 4;

struct Options {
  int64_t nodes = 1000, pods_per_node = 1, page_size = 500;
  base::Duration duration = std::chrono::seconds(20), timeout = std::chrono::seconds(30);
  base::Duration list_interval = std::chrono::seconds(5), compact_interval = std::chrono::seconds(5);
  std::string prefix = "/registry";
};

enum class Kind { kLease, kNode, kPod, kEvent };

struct Resource {
  Kind kind;
  std::string name;
  std::string prefix;  // of its keys; ends with a slash
  size_t value_bytes;
  uint64_t objects;  // created before the measurement and written in turn; 0: each write creates a new one
  double writes_per_second;

  std::string key(uint64_t object) const;
  // The prefix that an object shares with the others of its namespace.
  std::string namespace_prefix(uint64_t object) const;
  // When write number `write` is due, from the start of the measurement.
  base::Duration due(uint64_t write) const;
  // The number of writes that are due before `duration` has passed.
  uint64_t writes_within(base::Duration duration) const;
};

// Indexed by Kind.
std::vector<Resource> resources(const Options& options);

// The first bytes of each value. They tell a watcher which run wrote the value and when the write was due.
struct Stamp {
  uint64_t run = 0;
  base::Instant due;
};
// REQUIRES: `value` has at least 16 bytes.
void write_stamp(const Stamp& stamp, std::string& value);
std::optional<Stamp> read_stamp(std::string_view value);

// An encoded TxnRequest: if `key` has this mod revision (0: does not exist), put `value`, or delete the key if there is no
// value; otherwise read the key.
std::string guarded_write(std::string_view key, int64_t mod_revision, std::optional<std::string_view> value, int64_t lease);

}  // namespace cli::benchmark::kubernetes
