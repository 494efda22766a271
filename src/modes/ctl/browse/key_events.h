// Reads the events between two revisions through a watch, as far as they are not compacted. Owner: the connection's loop.
#pragma once

#include <functional>
#include <string>

#include "client/watch_client.h"
#include "modes/ctl/session.h"

namespace ctl {

class KeyEvents {
 public:
  // Coroutines may still be suspended after a read, so this object and the connection must live until the process exits without
  // running destructors. `idle_timeout` is the timeout for a silent server.
  KeyEvents(Connection& connection, base::Duration idle_timeout)
      : connection_(connection), idle_timeout_(idle_timeout), watcher_(*connection.client, connection.loop) {}

  // Calls `visit` in order for each event from revision `from` to `to`; an error from it ends the read. `range_end` is as in a
  // WatchCreateRequest. The events of a range have their previous key-value, and those of one key need constant memory.
  // REQUIRES: 0 < from, `to` is not in the future, and this is the first call, because a server sends no progress on a stream
  // where a watch was refused. kOutOfRange: revisions before compacted() are gone. kDeadlineExceeded: the server went silent or
  // never sends progress, like etcd's grpc-proxy.
  base::Status read(const std::string& key, const std::string& range_end, int64_t from, int64_t to,
                    std::function<base::Status(const mvccpb::Event&)> visit);
  // Ends a read with kResourceExhausted, and stops its stream, once the events exceed `bytes`.
  void limit_bytes(size_t bytes) { watcher_.limit_bytes(bytes); }
  // The oldest readable revision, or 0 if unknown.
  int64_t compacted() const { return compacted_; }

 private:
  asio::awaitable<void> handle_update(std::optional<client::WatchUpdate> update);
  asio::awaitable<void> poll_progress();
  void end(base::Status status);

  Connection& connection_;
  const base::Duration idle_timeout_;
  client::WatchClient watcher_;
  std::function<base::Status(const mvccpb::Event&)> visit_;
  bool ended_ = false;
  uint64_t updates_ = 0;
  base::Status status_;
  int64_t to_ = 0, compacted_ = 0;
};

}  // namespace ctl
