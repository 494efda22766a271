// What happened to keys between two revisions, as far as the cluster remembers, read by a watch. Owner: the loop of the
// connection.
#pragma once

#include <functional>
#include <string>

#include "client/watch_client.h"
#include "ctl/session.h"

namespace ctl {

class KeyEvents {
 public:
  // Reading coroutines may be in the middle of something afterwards: this and the connection must live until the process ends,
  // and it must end without destructors. `patience`: for a server that says nothing.
  KeyEvents(Connection& connection, base::Duration patience)
      : connection_(connection), patience_(patience), watcher_(*connection.client, connection.loop) {}

  // Calls `visit` for each event from revision `from` to `to`, in order, each with the pair as it was before; its own error
  // ends the reading. `range_end` as in a WatchCreateRequest. REQUIRES: 0 < from, `to` is not in the future, and it was not
  // called before: a server never tells how far a stream is on which a watch was refused. kOutOfRange: older ones than
  // compacted() are forgotten. kDeadlineExceeded: the server has fallen silent, or never tells, as etcd's own grpc-proxy.
  base::Status read(const std::string& key, const std::string& range_end, int64_t from, int64_t to,
                    std::function<base::Status(const mvccpb::Event&)> visit);
  // The oldest revision that can be read; 0: not known.
  int64_t compacted() const { return compacted_; }

 private:
  asio::awaitable<void> take(std::optional<client::WatchUpdate> update);
  asio::awaitable<void> ask_progress();
  void end(base::Status status);

  Connection& connection_;
  const base::Duration patience_;
  client::WatchClient watcher_;
  std::function<base::Status(const mvccpb::Event&)> visit_;
  bool ended_ = false;
  uint64_t updates_ = 0;
  base::Status status_;
  int64_t to_ = 0, compacted_ = 0;
};

}  // namespace ctl
