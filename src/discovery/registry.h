// The discovery protocol: each founder registers its name and URLs under the cluster's token, and waits until the configured
// number have done so. Pure except for logging. Source: etcd server/etcdserver/api/v3discovery, and v2discovery of 3.5.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "base/status.h"

namespace discovery {

inline constexpr int kRegistryDoublingsMax = 8;                                // pauses of 2, 4, ... 256 s, then 256 s
inline constexpr auto kFoundersPollInterval = std::chrono::milliseconds(500);  // between polls

// A discovery service. kUnavailable and kDeadlineExceeded are retried; other errors are final.
class Registry {
 public:
  struct Founder {
    std::string id;    // its key below the token: the member's id in hex
    std::string urls;  // "name=url,name=url2"
    uint64_t created = 0;
  };
  virtual ~Registry() = default;
  // The configured number of founders, unparsed. kNotFound: it is not set.
  virtual base::Result<std::string> size() = 0;
  // In any order. Malformed entries may be included.
  virtual base::Result<std::vector<Founder>> founders() = 0;
  // If `id` has an entry, either replaces it or fails with kAlreadyExists.
  virtual base::Status add(const std::string& id, const std::string& urls) = 0;
  virtual base::Status remove(const std::string& id) = 0;
};

// Registers `id` with `urls`, waits for the other founders, and returns the first ones in order of registration: "a=url,b=url".
// A founder is validated before it registers, and one that fails removes its entry, so that the token stays usable. Errors:
// `discovery: cluster is full`, `discovery: size key not found`, ...
base::Result<std::string> join_registry(Registry& registry, const std::string& id, const std::string& urls,
                                        const std::function<void(base::Duration)>& sleep);

// Waits for all founders and returns the same list, without registering.
base::Result<std::string> read_registry(Registry& registry, const std::function<void(base::Duration)>& sleep);

}  // namespace discovery
