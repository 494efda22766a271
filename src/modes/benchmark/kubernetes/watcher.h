// Watches one resource with prev_kv, as an API server's watch cache does, and measures the delay of its put events.
// Owner: the loop of the load. A broken watch is not resumed: it is reported as an error.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <string_view>

#include "base/status.h"
#include "client/client.h"
#include "modes/benchmark/kubernetes/run.h"
#include "modes/benchmark/kubernetes/writer.h"

namespace cli::benchmark::kubernetes {

class Watcher {
 public:
  // Starts watching after run.revision. The loop must not run once this object is destroyed.
  Watcher(Run& run, const Writer& writer, client::Client& client);
  Watcher(const Watcher&) = delete;
  Watcher& operator=(const Watcher&) = delete;

  bool created() const { return created_; }
  const base::Status& failure() const { return failure_; }
  // How many fewer put events have arrived than the writer's puts were acknowledged.
  uint64_t missing() const { return writer_.puts() > puts_ ? writer_.puts() - puts_ : 0; }

 private:
  asio::awaitable<void> watch();
  base::Status handle_response(std::string_view response);
  base::Status handle_event(std::string_view event);

  Run& run_;
  const Writer& writer_;
  client::Client& client_;
  int64_t revision_;  // of the last event
  uint64_t puts_ = 0;
  bool created_ = false;
  base::Status failure_;
};

}  // namespace cli::benchmark::kubernetes
