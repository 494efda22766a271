// Decides whether this member writes the backup. A leader that has --backup-url does. Otherwise the followers that have it stop
// hearing announcements, and the one with the lowest id takes over. A member without a key does not write while another member
// has one. Owner: core loop.
//
// The role only saves work: two members may hold it for a moment. timeline_writer.h explains why that is safe.
#pragma once

#include <optional>
#include <set>

#include "backup/live/local_member.h"
#include "backup/live/messages.h"

namespace backup {

inline constexpr auto kAnnounceInterval = std::chrono::seconds(5);
inline constexpr auto kAnnounceIntervalMin = std::chrono::milliseconds(500);  // when the state has changed
inline constexpr auto kAnnounceTimeout = std::chrono::seconds(2);
// A follower takes over after this much silence, plus one step for each connected member with a lower id.
inline constexpr auto kTakeOverAfter = std::chrono::seconds(7), kTakeOverStep = std::chrono::seconds(1);
inline constexpr auto kNewLeaderGrace = std::chrono::seconds(2);
// After its start, a member without a key waits this long for all others to connect, since one of them may have a key.
inline constexpr auto kPeersConnectTime = std::chrono::seconds(5);
// A member without a key stays out of the role for this long after it has heard from one with a key.
inline constexpr auto kPeerKeyTimeout = std::chrono::minutes(1);

class WriterRole {
 public:
  // `has_key` never changes, because a member keeps its last keys if the key file becomes unreadable.
  WriterRole(LocalMember& member, bool has_key)
      : member_(member), has_key_(has_key), started_(member.now()), received_at_(started_) {}

  // Call regularly. `own` describes the backup; it is sent if this member claims the role and an announcement is due.
  void update(Announcement own);
  // Returns true if the sender is accepted as the writer.
  bool receive(const Announcement& announcement);

  bool is_writer() const { return claims_ && (has_key_ || peers_are_keyless_) && !lacks_key(); }
  // True if this member has no key although another member has one.
  bool lacks_key() const { return !has_key_ && member_.now() < peer_has_key_until_; }
  // The last announcement of another writer; null if there is no recent one.
  const Announcement* other_writer() const;

 private:
  bool should_claim(const LocalMemberState& state) const;
  void announce(const Announcement& own);

  LocalMember& member_;
  const bool has_key_;
  const base::Instant started_;
  bool claims_ = false, claims_as_leader_ = false;
  std::set<base::NodeId> keyless_peers_;  // have answered during this claim that they have no key, or keep no backup
  bool peers_are_keyless_ = false;        // at some time during this claim, all connected members were in keyless_peers_
  base::NodeId leader_;
  base::Instant leader_since_{}, peer_has_key_until_{};
  std::optional<Announcement> received_;
  base::Instant received_at_;
  std::optional<Announcement> sent_;
  std::vector<base::NodeId> sent_to_;
  base::Instant sent_at_{};
};

}  // namespace backup
