// The open client connections of a member, each with its user and call rate. A call costs one lookup. Closed connections
// are dropped at the end of a window. Owner: core loop.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "clients.pb.h"
#include "lease/lessor.h"
#include "rpc/server.h"

namespace member {

// What the watch streams of one connection hold.
struct WatchLoad {
  uint64_t watches = 0, queued_bytes = 0;
};
using WatchLoads = absl::flat_hash_map<const rpc::MemoryAccount*, WatchLoad>;

class ClientTable {
 public:
  explicit ClientTable(const base::Clock& clock) : clock_(clock), window_began_(clock.now()) {}

  // Calls that begin in this process, without a connection, are not recorded.
  void add(const rpc::CallContext& context) { (void)client_of(context); }
  // `user` may be empty.
  void count(const rpc::CallContext& context, std::string_view user);
  // Empty if the connection has no name.
  std::string user_of(const rpc::CallContext& context) const;
  // The client to record in a lease that this call grants or renews; null without a connection.
  std::shared_ptr<const lease::Holder> holder_of(const rpc::CallContext& context, const std::string& user);
  void end_window();

  std::vector<clientspb::Client> list(const WatchLoads& loads) const;

 private:
  struct Client {
    std::weak_ptr<const rpc::MemoryAccount> account;  // also keeps the address of the account from being used again
    std::string address, user;
    base::Instant opened{};
    uint64_t calls = 0;  // in this window
    double calls_per_second = 0;
    // By user, because a proxy's connection has several. Each lease has one reference, so the references count them.
    std::map<std::string, std::shared_ptr<const lease::Holder>> holders;
  };

  Client* client_of(const rpc::CallContext& context);

  const base::Clock& clock_;
  base::Instant window_began_;
  absl::flat_hash_map<const rpc::MemoryAccount*, Client> clients_;
};

}  // namespace member
