// The newest write that the proxy has acknowledged. A watch "from now" starts after it, although its member may apply that
// write a moment later: otherwise a client that puts and then watches would get its own put. Pure.
#pragma once

#include <algorithm>
#include <string_view>

#include "base/clock.h"
#include "base/proto.h"
#include "rpc.pb.h"

namespace proxy::grpc {

class LastWrite {
 public:
  // A restore may take the revision back, so an older write is forgotten.
  static constexpr base::Duration kAgeMax = std::chrono::milliseconds(500);

  // `response` begins with its header.
  void note(std::string_view response, base::Instant now) {
    base::proto::Reader fields(response);
    etcdserverpb::ResponseHeader header;
    if (!fields.next() || !fields.is_bytes(1)) return;
    if (!header.ParseFromArray(fields.bytes().data(), static_cast<int>(fields.bytes().size()))) return;
    if (revision_for(header, now) > header.revision()) return;
    cluster_id_ = header.cluster_id();
    term_ = header.raft_term();
    revision_ = header.revision();
    expires_at_ = now + kAgeMax;
  }

  // The revision that counts as the current one at a member that has sent `header`.
  int64_t revision_for(const etcdserverpb::ResponseHeader& header, base::Instant now) const {
    const bool applies = now < expires_at_ && header.cluster_id() == cluster_id_ && header.raft_term() == term_;
    return std::max(header.revision(), applies ? revision_ : 0);
  }

 private:
  uint64_t cluster_id_ = 0, term_ = 0;
  int64_t revision_ = 0;
  base::Instant expires_at_{};
};

}  // namespace proxy::grpc
