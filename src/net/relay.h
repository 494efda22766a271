// Moves bytes between pairs of connected sockets, with one coroutine for each direction. Owner: the loop's thread.
//
// All pairs share one buffer and one pipe, which are empty whenever a coroutine waits. So an idle pair holds no buffer. What a
// receiver cannot take yet is set aside, at most kPipeBytes, and its sender is not read meanwhile. The end of one direction is
// passed on and the other goes on (half-close). A pair ends at an error, or if it is half closed and silent for kHalfClosedMax.
// A client that has given up on a hung backend looks like one that waits for its answer, so the number of half-closed pairs is
// bounded too: one more ends the pair that has been silent longest.
#pragma once

#include <asio.hpp>
#include <memory>
#include <set>
#include <vector>

#include "base/clock.h"
#include "net/lifetime.h"
#include "net/socket.h"
#include "net/stream.h"

namespace net {

class Relay {
 public:
  static constexpr size_t kReadBytes = 64 << 10;
  static constexpr size_t kPipeBytes = 256 << 10;
  static constexpr auto kHalfClosedMax = std::chrono::minutes(5);
  static constexpr auto kSweepInterval = std::chrono::seconds(30);

  // REQUIRES: the loop does not run after this object is destroyed.
  Relay(asio::io_context& loop, const base::Clock& clock, size_t half_closed_pairs_max);

  void join(Socket client, Socket backend);
  size_t pairs() const { return pairs_.size(); }
  uint64_t bytes_spliced() const { return bytes_spliced_; }
  // Ends the pairs that moved nothing since then.
  void close_quiet(base::Instant since);
  // Enforces kHalfClosedMax. It calls itself again after kSweepInterval.
  void sweep();

 private:
  struct Side;
  struct Pair;

  asio::awaitable<void> forward(std::shared_ptr<Pair> pair, Side* from, Side* to);
  void end(const std::shared_ptr<Pair>& pair);
  IoState copy_some(Side& from, Side& to);
  IoState splice_some(Side& from, Side& to);

  asio::io_context& loop_;
  const base::Clock& clock_;
  const size_t half_closed_pairs_max_;
  std::set<std::shared_ptr<Pair>> pairs_, half_closed_;  // the second is a subset
  std::vector<char> buffer_ = std::vector<char>(kReadBytes);
  Socket pipe_in_, pipe_out_;
  uint64_t bytes_spliced_ = 0;
  asio::steady_timer sweeper_;
  Lifetime lifetime_;
};

}  // namespace net
