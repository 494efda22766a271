// The console's routes to client/undo. They cover the keys that the caller may read. Owner: core loop.
//
//   GET  /ui/undo/deletions?prefix=&after=&before=   the latest revisions between the two that deleted keys with the prefix;
//                                                    `search=` selects those with the text in a key or in their author
//   GET  /ui/undo/preview?revision=&prefix=&leased=  what the undo would do
//   POST /ui/undo/apply?revision=&prefix=&leased=    the undo; `leased=1` as in `etcdctl undo --leased`
//
// A request that is admitted gets JSON lines: {"keys":N} several times a second, then a report with "done":true. The report has
// an "error" if the work ended early, and then counts what is known to be done. The work ends when the client goes away or the
// member stops, and never waits for the client.
#pragma once

#include <asio.hpp>
#include <list>
#include <memory>
#include <string_view>

#include "rpc/local_call.h"
#include "rpc/server.h"
#include "web/http_access.h"

namespace member {
class Access;
}

namespace web {

class UndoPages {
 public:
  static constexpr std::string_view kRoot = "undo/";  // below the console's
  // Admitted at once; further requests get 429. The lists take turns, because each holds several MB of events.
  static constexpr size_t kUndosMax = 2, kListsMax = 8;

  // These outlive the work on the loop.
  struct Parts {
    asio::io_context& home;
    rpc::LocalCalls& services;
    member::Access& access;
    size_t window_bytes;  // see client::UndoRequest
  };
  explicit UndoPages(const Parts& parts) : parts_(parts) {}

  // `route` is the path after kRoot. `headers` are added to the response.
  void serve(std::string_view route, std::shared_ptr<rpc::HttpCall> call, const Target& target, rpc::Metadata headers);

 private:
  class Run;

  const Parts parts_;
  std::list<Run*> undos_, lists_;  // in the order of their admission
};

}  // namespace web
