// The console's routes to client/undo. They cover the keys that the caller may read. Owner: core loop.
//
//   GET  /ui/undo/deletions?prefix=&after=&before=   the latest revisions between the two that deleted keys with the prefix
//   GET  /ui/undo/preview?revision=&prefix=&leased=  what the undo would do
//   POST /ui/undo/apply?revision=&prefix=&leased=    the undo; `leased=1` as in `etcdctl undo --leased`
//
// A request that is admitted gets JSON lines: {"keys":N} several times a second, then a report with "done":true. The report has
// an "error" if the work ended early, and then counts what is known to be done. The work ends when the client goes away or the
// member stops, and never waits for the client.
#pragma once

#include <asio.hpp>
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
  // In progress at once; further requests get 429. An undo or its preview may hold about 70 MB, and a list a few.
  static constexpr size_t kUndosMax = 2, kListsMax = 8;

  // These outlive the work on the loop.
  struct Parts {
    asio::io_context& home;
    rpc::LocalCalls& services;
    member::Access& access;
  };
  explicit UndoPages(const Parts& parts) : parts_(parts) {}

  // `route` is the path after kRoot. `headers` are added to the response.
  void serve(std::string_view route, std::shared_ptr<rpc::HttpCall> call, const Target& target, rpc::Metadata headers);

 private:
  class Run;

  const Parts parts_;
  size_t undos_ = 0, lists_ = 0;
};

}  // namespace web
