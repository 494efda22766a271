// Writes the objects of one resource: first creates them, then updates them on a fixed schedule. Owner: the loop of the load.
//
// The schedule is a function of the write's number, so a backlog takes no memory. A write that cannot be sent when it is due,
// because its object's previous write is unanswered or too many are in flight, is sent later and still measured from that time.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <string>
#include <vector>

#include "base/rng.h"
#include "base/status.h"
#include "client/client.h"
#include "modes/benchmark/kubernetes/run.h"
#include "net/lifetime.h"

namespace cli::benchmark::kubernetes {

class Writer {
 public:
  Writer(Run& run, Resource resource, client::Client& client);

  // Creates the objects as fast as the server allows. Objects left by an earlier run are adopted.
  void populate();
  // Starts the schedule at run.began. REQUIRES: done().
  void start();
  // Whether every write of populate() or of the schedule has finished.
  bool done() const { return next_ == total_ && in_flight_ == 0; }
  // The first error of populate(), which ends it.
  const base::Status& failure() const { return failure_; }

  const Resource& resource() const { return resource_; }
  Report& report() { return report_; }
  // Scheduled puts that the server has acknowledged.
  uint64_t puts() const { return puts_; }

 private:
  struct Object {
    int64_t mod_revision = 0;  // 0: does not exist
    bool busy = false;
  };
  struct Write {
    uint64_t number;
    base::Instant due;
    int64_t mod_revision;
    bool deletes = false;
  };

  void send_due();
  void send(Write write);
  void on_response(Write write, const base::Result<std::string>& response);
  void finish(const Write& write, const base::Status& status);
  Object* object_of(uint64_t write);

  Run& run_;
  const Resource resource_;
  client::Client& client_;
  asio::steady_timer timer_;
  net::Lifetime lifetime_;
  base::Rng random_;
  std::string random_bytes_, value_;
  std::vector<Object> objects_;
  bool scheduled_ = false, timer_armed_ = false;
  uint64_t next_ = 0, total_ = 0, in_flight_ = 0, puts_ = 0;
  base::Status failure_;
  Report report_{ReportOptions(), 0};
};

}  // namespace cli::benchmark::kubernetes
