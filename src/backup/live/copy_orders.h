// Gets a full copy written. The writer of the backup orders it from a follower, so that the leader's clients are not affected,
// and polls until it is done. If no follower succeeds, the writer makes the copy itself. Either way, a copy counts only after
// the writer has read all of it back from its own URL with its own keys. Owner: core loop.
#pragma once

#include <memory>
#include <optional>

#include "backup/live/copy_writer.h"
#include "backup/live/messages.h"
#include "backup/live/tail.h"

namespace backup {

inline constexpr auto kOrderPollInterval = std::chrono::milliseconds(500);
inline constexpr auto kOrderTimeout = std::chrono::seconds(3);
inline constexpr int kOrderFailuresMax = 3;                         // consecutive polls of a member that had begun
inline constexpr auto kCopyStalledAfter = std::chrono::minutes(5);  // then the next member is asked

class CopyOrders {
 public:
  // An error for which is_unreadable() holds means that the timeline has a bad file under the name of the new copy.
  using Done = std::function<void(const base::Result<CopyInfo>&)>;

  CopyOrders(LocalMember& member, IoWorker& io) : member_(member), io_(io), writer_(member, io) {}

  // --- as the writer of the backup ---
  // With `locally`, no other member is asked. `done` runs once, later, unless cancel() is called first. REQUIRES: no order().
  void begin(const CopyOrder& order, bool locally, Done done);
  // The order in progress; null if there is none.
  const CopyOrder* order() const;
  // True while another member is being asked.
  bool is_remote() const;
  // A follower that has begun continues, for the next writer.
  void cancel();

  // --- as the member that is asked ---
  CopyReply handle_order(const CopyOrder& order);

  // Ends both kinds of work.
  void cancel_all();

 private:
  struct Job;
  void dispatch(const std::shared_ptr<Job>& job);
  void try_next_member(const std::shared_ptr<Job>& job);
  void poll_later(const std::shared_ptr<Job>& job);
  void on_reply(const std::shared_ptr<Job>& job, const base::Result<std::string>& text);
  void read_back(const std::shared_ptr<Job>& job, base::Index index);
  void finish(const std::shared_ptr<Job>& job, const base::Result<CopyInfo>& copy);

  LocalMember& member_;
  IoWorker& io_;
  CopyWriter writer_;
  std::shared_ptr<Job> job_;

  TimelineId accepted_timeline_;                      // of the last order from another member
  std::optional<base::Result<base::Index>> outcome_;  // of that order
};

}  // namespace backup
