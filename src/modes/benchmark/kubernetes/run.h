// What the writers, the watchers and the housekeeper of one run share. Owner: the loop of the load.
#pragma once

#include <asio.hpp>
#include <cstdint>

#include "base/clock.h"
#include "modes/benchmark/kubernetes/shape.h"
#include "modes/benchmark/load.h"
#include "modes/benchmark/report.h"

namespace cli::benchmark::kubernetes {

struct Run {
  Run(const Options& run_options, Load& load)
      : options(run_options),
        loop(load.loop()),
        clock(load.clock()),
        id(static_cast<uint64_t>(clock.unix_ns())),
        unix_offset_ns(clock.unix_ns() - clock.now().time_since_epoch().count()),
        writes(load.report_options(), 0),
        watch_delays(load.report_options(), 0) {}

  // Adds the time from `due` until now to `report`.
  void record(Report& report, base::Instant due) const {
    report.add(due.time_since_epoch().count() + unix_offset_ns, clock.now() - due);
  }

  const Options& options;
  asio::io_context& loop;
  const base::Clock& clock;
  const uint64_t id;  // distinguishes this run's values and event keys from those of other runs
  const int64_t unix_offset_ns;

  base::Instant began;       // of the measurement
  int64_t revision = 0;      // the highest of any response to a write
  int64_t event_lease = 0;   // for new events
  uint64_t lease_users = 0;  // events attached to it
  bool closing = false;      // set before the connections are closed, which fails the calls still in flight
  Report writes, watch_delays;
};

}  // namespace cli::benchmark::kubernetes
