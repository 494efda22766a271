#include "rpc/reservations.h"

#include "rpc/call.h"

namespace rpc {

Reservations::Reservations(net::TimerQueue& timers)
    : timers_(timers), timer_([](void* self) { static_cast<Reservations*>(self)->relieve_stall(); }, this) {}

Reservations::Client::Queue& Reservations::Client::queue_of(const Call* call) {
  constexpr size_t kMediumBytesMax = 64 * 1024;
  return waiting[call->reserved_bytes() <= kMediumBytesMax ? 0 : 1];
}

void Reservations::request(Client& client, Call* call) {
  if (!client.is_waiting()) client.turn = turns_.insert(turns_.end(), &client);
  client.queue_of(call).emplace(call->id(), call);
  grant_what_fits();
}

void Reservations::release(Client& client, Call* call) {
  if (call->granted()) {
    client.bytes -= call->reserved_bytes();
    bytes_ -= call->reserved_bytes();
  } else if (client.queue_of(call).erase(call->id()) > 0 && !client.is_waiting()) {
    turns_.erase(client.turn);
  }
  grant_what_fits();
}

// A client that stops reading or sending may hold all of bytes_max_. The others then still have several requests in flight.
size_t Reservations::limit_for(const Client& client) const {
  if (client.bytes == 0) return bytes_max_ + bytes_max_ / 4;
  return client.bytes < bytes_max_ / 16 ? bytes_max_ + bytes_max_ / 8 : bytes_max_;
}

void Reservations::grant_what_fits() {
  for (auto turn = turns_.begin(); turn != turns_.end();) {
    Client& client = **turn;
    if (bytes_ == 0 || bytes_ + client.next_queue().begin()->second->reserved_bytes() <= limit_for(client)) {
      grant_first(client);
      timers_.disarm(timer_);
      turn = turns_.begin();
    } else if (client.bytes == 0) {
      break;  // Smaller messages must not overtake it for ever.
    } else {
      ++turn;
    }
  }
  if (!turns_.empty() && !timer_.armed()) timers_.arm(timer_, timers_.clock().now() + kReservationStall);
}

void Reservations::grant_first(Client& client) {
  Client::Queue& queue = client.next_queue();
  Call* call = queue.extract(queue.begin()).mapped();
  client.preferred = 1 - client.preferred;
  if (!client.is_waiting()) {
    turns_.erase(client.turn);
  } else {
    turns_.splice(turns_.end(), turns_, client.turn);
  }
  client.bytes += call->reserved_bytes();
  bytes_ += call->reserved_bytes();
  call->grant();
}

// One connection at a time, so that a short stall of the disk does not let all of them in at once.
void Reservations::relieve_stall() {
  for (Client* client : turns_) {
    if (client->bytes > 0) continue;
    grant_first(*client);
    break;
  }
  grant_what_fits();
}

}  // namespace rpc
