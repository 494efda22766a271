// Why a server has refused handshakes in the last seconds. Its clients often see only a closed connection, so reports on broken
// links quote this. It is no finding by itself, because anyone can cause a refusal. Any thread.
#pragma once

#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "base/clock.h"

namespace net {

class RecentRefusals {
 public:
  // Members dial again within an election timeout and a second.
  static constexpr base::Duration kRetention = std::chrono::seconds(10);
  static constexpr size_t kRefusalsMax = 4, kTextBytesMax = 400;

  // `peer` is as Stream::peer(). Beyond kRefusalsMax different ones, the oldest is dropped.
  void record(std::string_view peer, std::string_view reason, base::Instant now);
  // Each as "from 10.0.0.2: reason" in printable ASCII, sorted.
  std::vector<std::string> list(base::Instant now) const;

 private:
  struct Refusal {
    std::string text;
    base::Instant at;
  };

  mutable std::mutex mutex_;
  std::vector<Refusal> refusals_;  // the oldest first
};

}  // namespace net
