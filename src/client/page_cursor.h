// Moves a Range request through its keys page by page. Pure.
//
// A response has the number of all keys in the range, which Go etcd counts one by one, as we do at an earlier revision. With a
// fixed range end, the time would grow with the square of the keys. So a long range is cut at the end of the prefix that the
// last page's keys share, and that prefix is shortened when its keys are used up.
#pragma once

#include <cstddef>
#include <string>
#include <utility>

#include "rpc.pb.h"

namespace client {

class PageCursor {
 public:
  // `range_end` is that of the first request.
  explicit PageCursor(std::string range_end) : end_(std::move(range_end)) {}

  // Sets the key and range end of `request` to what follows `page`, its response. False: no key follows. A page may be short
  // or empty although keys follow.
  bool advance(const etcdserverpb::RangeResponse& page, etcdserverpb::RangeRequest& request);

 private:
  std::string range_end() const;

  std::string end_;
  std::string prefix_;     // of all keys in the current request
  size_t shortening_ = 1;  // doubles with each empty page, because keys can be long
};

}  // namespace client
