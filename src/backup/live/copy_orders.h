// Who writes the next base: a follower that keeps the same backup, so that clients of the leader do not feel it; where there is
// none, or none can, the leader itself. Members speak about it in JSON on the peer port (member::kBackupPage): the leader asks
// again and again, and the answer says how far the other one is. Owner: core loop.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "backup/live/copy_writer.h"
#include "base/clock.h"
#include "base/ids.h"
#include "peer/fetch.h"

namespace backup {

inline constexpr auto kAskBaseAgain = std::chrono::milliseconds(500);
inline constexpr auto kAskBaseTimeout = std::chrono::seconds(3);
inline constexpr int kAskBaseFailuresMax = 3;                      // in a row, of one that had begun
inline constexpr auto kBaseStandsStill = std::chrono::minutes(5);  // then somebody else writes it

// How far the backup reaches: what a leader tells the others on the same page.
struct Reach {
  uint64_t cluster_id = 0;
  base::Term term;  // the leader's
  base::Index index;
};
peer::Question reach_question(const Reach& reach);
// nullopt: it says something else.
std::optional<Reach> read_reach(std::string_view question);

class BaseOrders {
 public:
  BaseOrders(member::Node& node, IoWorker& desk) : node_(node), writer_(node, desk) {}

  // --- as leader ---
  // A base of `line`; `new_line`: nothing of it may be there yet. `after`: the entry of the last base. REQUIRES: !running().
  void begin(const TimelineId& timeline, bool new_timeline, base::Index after, BaseWriter::Done done);
  bool running() const { return order_ != nullptr; }
  // Forgets it; a follower goes on for whoever asks next.
  void cancel();

  // --- as one who is asked ---
  base::Result<std::string> answer(std::string_view question);

  // Ends both.
  void drop();

 private:
  struct Order;
  void ask_next(const std::shared_ptr<Order>& order);
  void ask(const std::shared_ptr<Order>& order);
  void ask_again(const std::shared_ptr<Order>& order);
  void take_answer(const std::shared_ptr<Order>& order, std::string_view answer);
  void finish(const std::shared_ptr<Order>& order, const base::Result<WrittenBase>& written);

  member::Node& node_;
  BaseWriter writer_;
  std::shared_ptr<Order> order_;  // null: none

  // For another leader.
  TimelineId asked_line_{};
  base::Result<WrittenBase> given_ = base::Status(base::Code::kNotFound, "nothing was asked for");
};

}  // namespace backup
