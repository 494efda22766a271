// What an undo needs of a cluster: four calls of etcd's public API and one of ours, made with the permissions of one user.
// etcdctl sends them through a Client; code in a member can pass them to rpc::LocalCalls. Owner: the loop of the caller.
#pragma once

#include <asio.hpp>
#include <cstdint>
#include <memory>

#include "base/clock.h"
#include "base/status.h"
#include "rpc.pb.h"
#include "rpc/client/channel.h"
#include "stamp.pb.h"

namespace client {

// Every call but a watch has a deadline. Several calls may be in flight.
class ClusterApi {
 public:
  virtual ~ClusterApi() = default;

  // A transaction of ranges only, which may be retried. If it asks for several keys, it may fail with
  // wire::etcd_errors::kMessageTooLarge in order to bound the memory.
  virtual asio::awaitable<base::Result<etcdserverpb::TxnResponse>> read(etcdserverpb::TxnRequest ranges) = 0;
  // Must not be retried if its outcome is unknown.
  virtual asio::awaitable<base::Result<etcdserverpb::TxnResponse>> write(etcdserverpb::TxnRequest request) = 0;
  virtual asio::awaitable<base::Result<etcdserverpb::LeaseTimeToLiveResponse>> time_to_live(int64_t lease) = 0;
  // Browse/Stamps. A server without that call gives empty stamps.
  virtual asio::awaitable<base::Result<stamppb::StampsResponse>> stamps(stamppb::StampsRequest request) = 0;

  struct WatchStream {
    std::shared_ptr<rpc::ClientStream> stream;
    base::Duration silence_max{0};
    // Fragments bound the memory of the reader. But Go etcd measures a fragment again for each event that it adds, which takes
    // minutes for a delete of 100,000 keys.
    bool wants_fragments = false;
    // An error if the server reports progress ahead of its events, so that the end of the history cannot be known.
    base::Status distrust = {};
  };
  virtual asio::awaitable<base::Result<WatchStream>> open_watch() = 0;
  // Called before a watch is opened again, because a stream cannot replace its token.
  virtual asio::awaitable<void> renew_login() { co_return; }
};

}  // namespace client
