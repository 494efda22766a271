// Reads all keys with a prefix in pages, at one revision, using Range requests. The next page is prefetched while the caller
// works on the current one. Owner: the connection's loop.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "client/page_cursor.h"
#include "modes/ctl/session.h"
#include "rpc.pb.h"

namespace ctl {

// Small values may be followed by large ones, so a response with several keys has a size limit. A page above it is asked for
// again with fewer keys.
size_t page_bytes_max(const etcdserverpb::RangeRequest& request);
// Lowers the limit of `request` if `status` says that its page was too large. False: `status` is final.
bool shorten_page(const base::Status& status, etcdserverpb::RangeRequest& request);

class KeyPages {
 public:
  // `revision` 0 means the revision at which the first page is read. `connection` must outlive this object.
  KeyPages(Connection& connection, base::Duration page_timeout, const std::string& prefix, int64_t revision);
  // Replaces `page` with the next one. An empty page marks the end.
  base::Status next(etcdserverpb::RangeResponse& page);
  // The revision of the pages, or 0 before the first.
  int64_t revision() const { return request_.revision(); }

 private:
  void request_page();

  using PendingResponse = std::optional<base::Result<std::string>>;
  Connection& connection_;
  const base::Duration page_timeout_;
  client::PageCursor cursor_;
  etcdserverpb::RangeRequest request_;
  std::shared_ptr<PendingResponse> response_;  // null: no request is in flight
  bool ended_ = false;
};

}  // namespace ctl
