// /debug/requests: the last unary calls of each service and where their time went, as golang.org/x/net/trace shows them. Kept
// only while logs are at level debug. Owner: core loop.
#pragma once

#include <array>
#include <deque>
#include <map>
#include <memory>
#include <string>

#include "base/clock.h"
#include "rpc/server.h"
#include "web/http_access.h"

namespace web {

class RecentRequests {
 public:
  static constexpr size_t kCallsPerColumnMax = 10;
  static constexpr size_t kTextBytesMax = 1024;

  // `content`: the request as text, without values.
  void add(const rpc::FinishedUnary& call, std::string content, int64_t now_unix_ns);
  // The page shows keys, so it is served only to local clients.
  rpc::HttpResponse page(const rpc::HttpRequest& request, const Target& target) const;

 private:
  struct Call {
    std::string path, peer, content, error;  // `error` is empty on success
    int64_t began_unix_ns = 0;
    base::Duration took;
  };
  // One row of the table, for a service. Each column holds the calls above a latency; the last holds the failed calls.
  using Columns = std::array<std::deque<std::shared_ptr<const Call>>, 9>;

  static std::string table_row(const std::string& family, const Columns& columns);
  static std::string rows(const Call& call, bool expanded);

  std::map<std::string, Columns, std::less<>> families_;
};

}  // namespace web
