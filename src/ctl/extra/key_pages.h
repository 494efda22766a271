// Reads all keys that begin with a prefix page by page, as of one revision, by plain Range requests. While a page is worked on
// the next one is on its way. Owner: the loop of the connection.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "ctl/session.h"
#include "rpc.pb.h"

namespace ctl {

class KeyPages {
 public:
  // `revision` 0: as things are when the first page is read. `connection` must outlive this.
  KeyPages(Connection& connection, base::Duration page_timeout, const std::string& prefix, int64_t revision);
  // Replaces `page`; one without keys is the end.
  base::Status next(etcdserverpb::RangeResponse& page);
  // What the pages show; 0 before the first.
  int64_t revision() const { return request_.revision(); }

 private:
  void ask();

  using Answer = std::optional<base::Result<std::string>>;
  Connection& connection_;
  const base::Duration page_timeout_;
  etcdserverpb::RangeRequest request_;
  std::shared_ptr<Answer> answer_;  // null: nothing was asked
  bool ended_ = false;
};

}  // namespace ctl
