// Lets the browser save an export or a snapshot as a file. A plain download carries neither a token nor the console's header,
// so the page first orders the file with both, and gets a ticket for it. Owner: core loop.
//
//   POST /ui/downloads?file=snapshot      {"id": ..., "ticket": ..., "is_local": ...}, or the refusal of the user's first call
//   POST /ui/downloads?file=export&prefix=BASE64
//   GET  /ui/downloads?id=ID              {"state": "measuring", "ready", "sending", "sent", "canceled", "expired" or "failed",
//                                          "size", "sent", "keys", "error"}
//   GET  /ui/download?ticket=TICKET       the file
//
// A ticket is random, and is valid for one request, within seconds after the file is ready. It names a file that is read as the
// user who ordered it, so it grants nothing else. An id shows only the progress.
#pragma once

#include <list>
#include <memory>

#include "rpc/server.h"
#include "web/http_access.h"
#include "web/transfer/transfer.h"

namespace web {

class Download;

class Downloads {
 public:
  explicit Downloads(const TransferParts& parts) : parts_(parts) {}
  ~Downloads();
  Downloads(const Downloads&) = delete;
  Downloads& operator=(const Downloads&) = delete;

  // /ui/downloads. REQUIRES: the request comes from the console. `headers` are added to the responses.
  void serve(std::shared_ptr<rpc::HttpCall> call, const Target& target, rpc::Metadata headers);
  // /ui/download
  void serve_file(std::shared_ptr<rpc::HttpCall> call, const Target& target, rpc::Metadata headers);

 private:
  const TransferParts parts_;
  // The oldest first. Shared with the orders that are in progress.
  const std::shared_ptr<std::list<std::shared_ptr<Download>>> all_ = std::make_shared<std::list<std::shared_ptr<Download>>>();
};

}  // namespace web
