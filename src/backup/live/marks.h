// Records when this member applied which entries. The marks go into the chunks, where --at finds them, and they give the age of
// the oldest write that is not in the backup. Every member keeps them, because any member may become the writer. Owner: core
// loop.
#pragma once

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "backup/live/local_member.h"
#include "backup/live/mark_file.h"

namespace backup {

inline constexpr auto kMarkInterval = std::chrono::milliseconds(100);  // the precision of --at
// A member that does not write keeps marks for this long, even if the writer has announced that it has their entries.
inline constexpr auto kSpareMarkRetention = std::chrono::minutes(30);

// A member that has been stopped, frozen or without a leader for this long may have missed writes. Its marks are late until it
// has caught up.
inline constexpr auto kDisconnectedAfter = std::chrono::seconds(5);

class Marks {
 public:
  // The file at `path` is written on `worker`.
  Marks(LocalMember& member, io::Disk& disk, base::Worker& worker, const std::string& path)
      : member_(member), worker_(worker), file_(std::make_shared<MarkFile>(disk, path)) {}

  // Reads the marks of the previous run. They are set aside until the backup is known to be of the same history.
  void load();
  void adopt_loaded();
  void discard_loaded() { loaded_.clear(); }

  // Call regularly. Notices when this member has been out of touch, and when it has caught up.
  void check_connectivity();
  // Adds a mark if entries were applied since the last one.
  void record();
  // Writes the newest mark to the file, at most once a second.
  void save();
  // Drops marks up to entry `reach`; with `keep_spare`, only those older than kSpareMarkRetention.
  void trim(base::Index reach, bool keep_spare);

  std::vector<Mark> after(base::Index index) const;
  // The age of the oldest mark after `index`, at least 1; 0 if there is none.
  int64_t age_ms_after(base::Index index) const;

 private:
  bool is_disconnected() const;

  LocalMember& member_;
  base::Worker& worker_;
  const std::shared_ptr<MarkFile> file_;
  std::deque<Mark> marks_;  // ascending by index
  std::vector<Mark> loaded_;
  size_t marks_in_file_ = 0;
  base::Instant connected_at_{};
  bool is_catching_up_ = true;
  base::Instant next_catch_up_{};  // Instant::max() while one is running
  base::Index saved_;
  base::Instant next_save_{};
};

}  // namespace backup
