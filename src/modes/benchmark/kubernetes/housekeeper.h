// The periodic requests of an API server: paged lists, compaction, and new leases for events. Owner: the loop of the load.
// Each kind has one request in flight. A late one is measured from the time it was due, and none starts after the run's end.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "client/client.h"
#include "modes/benchmark/kubernetes/run.h"

namespace cli::benchmark::kubernetes {

class Housekeeper {
 public:
  // The loop must not run once this object is destroyed.
  Housekeeper(Run& run, Resource pods, client::Client& client) : run_(run), pods_(std::move(pods)), client_(client) {}

  // Grants the first lease for events, and runs the loop until then.
  base::Status prepare();
  // Starts the schedules at run.began.
  void start();
  bool done() const { return schedules_running_ == 0; }

  Report list_pages{ReportOptions(), 0}, compactions{ReportOptions(), 0}, lease_grants{ReportOptions(), 0};

 private:
  using Task = asio::awaitable<void> (Housekeeper::*)(base::Instant due);

  asio::awaitable<void> repeat(base::Duration interval, Task task);
  asio::awaitable<void> list(base::Instant due);
  asio::awaitable<void> compact(base::Instant due);
  asio::awaitable<void> replace_lease(base::Instant due);
  // Records the latency or the error in `report`.
  asio::awaitable<base::Result<std::string>> call(std::string_view method, std::string request, base::Instant due,
                                                  Report& report);
  base::Status use_granted_lease(const base::Result<std::string>& response);

  Run& run_;
  const Resource pods_;
  client::Client& client_;
  int schedules_running_ = 0;
  uint64_t lists_ = 0;
  int64_t compacted_ = 0, compact_next_ = 0;
  base::Instant lease_granted_;
};

}  // namespace cli::benchmark::kubernetes
