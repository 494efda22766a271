// The HTTP/2 connections between simulated programs, proxies and members. Each passes through a relay that reads its frames and
// does what load balancers and bad networks do:
//
//   cut             both sides lose the connection
//   reset           both sides get RST_STREAM for one stream
//   GOAWAY          later streams are refused, and the connection may be cut a little later
//   stall           nothing arrives in one direction for a while
//   late request    the client loses the connection, and the server gets the request seconds later
//   late response   one stream is kept back while the others go on
#pragma once

#include <asio.hpp>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "net/stream.h"
#include "sim/harness/world.h"

namespace sim {

inline constexpr base::Duration kLinkLatencyMin = std::chrono::milliseconds(1);
inline constexpr base::Duration kLinkDelayMax = std::chrono::seconds(4);

struct LinkFaults {
  base::Duration interval{0};         // the longest time between cuts, resets, GOAWAYs and stalls; 0: there are none
  uint64_t late_request_one_in = 0;   // of DATA frames; 0: never
  uint64_t late_response_one_in = 0;  // the same
  base::Duration delay_max = kLinkDelayMax;
  base::Duration latency{0};  // added to every message
};

class Link;
class Links;

// The sockets of one process.
class Sockets {
 public:
  using Accept = std::function<void(std::unique_ptr<net::Stream>)>;

  // `on_input` asks the owner to run `loop`, which outlives this object.
  Sockets(Links& links, asio::io_context& loop, std::function<void()> on_input)
      : links_(links), loop_(loop), on_input_(std::move(on_input)) {}
  ~Sockets() { close(); }
  Sockets(const Sockets&) = delete;
  Sockets& operator=(const Sockets&) = delete;

  void listen(std::string host, Accept accept);
  void stop_listening();
  base::Result<std::unique_ptr<net::Stream>> dial(const std::string& host);
  // Sends what the loop has written.
  void flush();
  // Ends all connections for good. What was sent still arrives.
  void close();

 private:
  friend class Link;
  Links& links_;
  asio::io_context& loop_;
  const std::function<void()> on_input_;
  std::string host_;
  Accept accept_;
  std::vector<std::shared_ptr<Link>> open_;
  bool is_closed_ = false;
};

class Links {
 public:
  explicit Links(World& world) : world_(world) {}
  void start_faults(const LinkFaults& faults);
  // What is delayed still arrives, within kLinkDelayMax.
  void end_faults();
  void cut_connections_to(const std::string& host);
  // How often each fault has happened.
  const std::map<std::string, uint64_t>& counts() const { return counts_; }

 private:
  friend class Link;
  friend class Sockets;
  void schedule_fault();

  World& world_;
  LinkFaults faults_;
  World::EventId next_fault_ = 0;
  std::map<std::string, Sockets*> listeners_;
  std::vector<std::weak_ptr<Link>> links_;
  std::map<std::string, uint64_t> counts_;
};

}  // namespace sim
