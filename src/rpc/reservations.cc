#include "rpc/reservations.h"

#include "rpc/call.h"

namespace rpc {

Reservations::Reservations(net::TimerQueue& timers)
    : timers_(timers), timer_([](void* self) { static_cast<Reservations*>(self)->relieve_stall(); }, this) {}

void Reservations::request(Client& client, Call* call) {
  if (client.waiting.empty()) client.turn = turns_.insert(turns_.end(), &client);
  client.waiting.emplace(call->id(), call);
  grant_what_fits();
}

void Reservations::release(Client& client, Call* call) {
  if (call->granted()) {
    client.bytes -= call->reserved_bytes();
    bytes_ -= call->reserved_bytes();
  } else if (client.waiting.erase(call->id()) > 0 && client.waiting.empty()) {
    turns_.erase(client.turn);
  }
  grant_what_fits();
}

void Reservations::grant_what_fits() {
  for (auto turn = turns_.begin(); turn != turns_.end();) {
    Client& client = **turn;
    const size_t limit = client.bytes == 0 ? bytes_max_ + bytes_max_ / 4 : bytes_max_;
    if (bytes_ == 0 || bytes_ + client.waiting.begin()->second->reserved_bytes() <= limit) {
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
  Call* call = client.waiting.extract(client.waiting.begin()).mapped();
  if (client.waiting.empty()) {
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
