// The JSON messages that members post to each other's member::kBackupPage. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "backup/sealed_file.h"
#include "base/ids.h"

namespace backup {

// From the writer to all other members: it is alive, and the backup has come this far.
struct Announcement {
  uint64_t cluster_id = 0;
  base::Term term;
  base::Index reach;  // the chunks hold all entries up to here
  base::NodeId writer;
  bool leads = true;
  uint32_t key_id = 0;  // 0: no encryption
  std::optional<TimelineId> timeline;
  int64_t newest_write_ms = 0;
  std::string error;  // why the backup is not restorable; empty if it is
};

// From the writer to one member, repeatedly until the copy is written or refused.
struct CopyOrder {
  uint64_t cluster_id = 0;
  TimelineId timeline;
  base::Index after;       // the copy must be newer than this entry; 0: the timeline has no copy, so it is urgent
  base::Index not_before;  // nor may it be older than this entry, up to which the chunks may be missing
  uint32_t key_id = 0;
};

struct CopyReply {
  std::string refusal;  // empty: the order is accepted
  uint64_t bytes = 0;   // progress
  base::Index written;  // the entry of the finished copy; 0: not finished
};

std::string to_json(const Announcement& announcement);
std::string to_json(const CopyOrder& order);
std::string to_json(const CopyReply& reply);
// nullopt if the text is not a message of that kind.
std::optional<Announcement> parse_announcement(std::string_view text);
std::optional<CopyOrder> parse_copy_order(std::string_view text);
std::optional<CopyReply> parse_copy_reply(std::string_view text);

// The reply to an announcement says whether the member has a key.
std::string announcement_reply(bool has_key);
bool reply_has_key(std::string_view text);

}  // namespace backup
