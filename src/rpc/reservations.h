// Flow control for request messages that are larger than a stream's window. Such a message gets no further window until its
// whole size is reserved, so a limited number of them are read to the end while the others wait at their clients. Connections
// take turns. Owner: one net loop.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <list>
#include <map>

#include "http2/session.h"
#include "net/timer_queue.h"

namespace rpc {

class Call;

// If no reservation could be granted for this long, a waiting connection without one gets one beyond the limit. Clients that
// stop in the middle of a message therefore cannot block the others.
inline constexpr auto kReservationStall = std::chrono::milliseconds(250);

class Reservations {
 public:
  // The state of one connection.
  struct Client {
    using Queue = std::map<http2::StreamId, Call*>;
    bool is_waiting() const { return !waiting[0].empty() || !waiting[1].empty(); }
    Queue& queue_of(const Call* call);
    // REQUIRES: is_waiting().
    Queue& next_queue() { return waiting[waiting[preferred].empty() ? 1 - preferred : preferred]; }

    // Medium and large messages take turns, so that neither kind waits behind a flood of the other.
    std::array<Queue, 2> waiting;
    size_t preferred = 0;
    size_t bytes = 0;
    std::list<Client*>::iterator turn;  // valid while calls wait
  };

  explicit Reservations(net::TimerQueue& timers);
  ~Reservations() { timers_.disarm(timer_); }
  Reservations(const Reservations&) = delete;
  Reservations& operator=(const Reservations&) = delete;

  // One message may always be reserved, whatever its size. Connections that have reserved little may use up to a quarter more.
  void set_bytes_max(size_t bytes) { bytes_max_ = bytes; }
  // Calls Call::grant() now or later.
  void request(Client& client, Call* call);
  // Gives back the call's reservation, or withdraws its request.
  void release(Client& client, Call* call);

 private:
  size_t limit_for(const Client& client) const;
  void grant_what_fits();
  void grant_first(Client& client);
  void relieve_stall();

  net::TimerQueue& timers_;
  net::Timer timer_;
  std::list<Client*> turns_;
  size_t bytes_ = 0;
  size_t bytes_max_ = 0;
};

}  // namespace rpc
