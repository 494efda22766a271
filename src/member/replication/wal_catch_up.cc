#include "member/replication/wal_catch_up.h"

#include <algorithm>
#include <optional>
#include <span>
#include <vector>

#include "base/bytes.h"
#include "base/log.h"
#include "base/verify.h"
#include "member/replication/log_entries.h"
#include "peer/transport.h"
#include "storage/wal/wal.h"

namespace member {

using base::Index;
using base::NodeId;
using base::Term;

struct WalCatchUp::Follower {
  Term leader_term;
  raft::EntryId start;  // its snapshot, or its last entry when the tracking began; term 0: unknown
  Index acknowledged;   // the start at first
  Index commit_at_last_tick{UINT64_MAX};
  base::Instant last_active_at;
  std::unique_ptr<raft::Log> chunk;  // the result of the last read, or null
  storage::WalCursor cursor;         // where that read ended
  bool reading = false;
  bool failed = false;
};

// One read on the helper thread.
struct WalCatchUp::Read {
  Index prev;
  std::optional<Term> prev_term;  // unknown: the entry `prev` is read as well
  raft::EntryId last;             // the last entry that has left memory
  Term leader_term;
  storage::WalCursor cursor;
  base::Result<std::vector<storage::WalEntry>> entries = std::vector<storage::WalEntry>();

  // The WAL also holds entries that a later leader replaced. A read therefore ends only at an entry that is known to be in the
  // leader's log: one of its own term, or `last`. By Raft's log matching property, the entries before that one are right too.
  void run(io::Disk& disk, const std::string& dir, uint64_t bytes_wanted) {
    uint64_t bytes = 0;
    const auto enough = [&](std::span<const storage::WalEntry> read) {
      const storage::WalEntry& newest = read.back();
      bytes += sizeof newest + (newest.data == nullptr ? 0 : newest.data->size());
      if (newest.index == last.index) return newest.term == last.term;
      return newest.term == leader_term && newest.index > prev && bytes >= bytes_wanted;
    };
    entries = storage::Wal::entries_from(disk, dir, prev_term ? prev + 1 : prev, enough, &cursor);
  }
};

WalCatchUp::WalCatchUp(const Environment& environment, std::string wal_dir, uint64_t read_bytes,
                       std::function<const raft::Log&()> memory, std::function<void(const base::Status&)> on_read)
    : environment_(environment),
      wal_dir_(std::move(wal_dir)),
      read_bytes_(read_bytes),
      memory_(std::move(memory)),
      on_read_(std::move(on_read)) {}

WalCatchUp::~WalCatchUp() = default;

void WalCatchUp::track(NodeId id, const raft::Snapshot& snapshot, Term leader_term) {
  track_from(id, {snapshot.term, snapshot.index}, leader_term);
}

void WalCatchUp::track_lagging(const raft::Raft& raft, Index last) {
  if (environment_.peers == nullptr) return;
  for (const raft::PeerStatus& peer : raft.peers()) {
    if (peer.match >= last || peer.flow == raft::Flow::kSnapshot) continue;
    const std::optional<Term> term = raft.log().term(peer.match);
    if (!term || !environment_.peers->reaches(peer.id) || covers(peer.id, raft.term(), peer.match)) continue;
    track_from(peer.id, {*term, peer.match}, raft.term());
  }
}

void WalCatchUp::track_from(NodeId id, raft::EntryId start, Term leader_term) {
  auto follower = std::make_shared<Follower>();
  follower->leader_term = leader_term;
  follower->start = start;
  follower->acknowledged = start.index;
  follower->last_active_at = environment_.loop.clock().now();
  followers_[id] = std::move(follower);
}

bool WalCatchUp::tick(const raft::Raft& raft) {
  return std::erase_if(followers_, [&](const auto& pair) { return update_and_check_done(pair.first, *pair.second, raft); }) > 0;
}

// Copies the follower's progress from Raft. True: it need not be tracked any longer.
bool WalCatchUp::update_and_check_done(NodeId id, Follower& follower, const raft::Raft& raft) const {
  const std::optional<raft::PeerStatus> peer = raft.peer(id);
  if (follower.failed || !peer || raft.term() != follower.leader_term) return true;
  const base::Instant now = environment_.loop.clock().now();
  // Heartbeat responses may queue behind the snapshot on a slow link. A transfer that stalls ends by its own timeout.
  if (peer->silent_ticks <= 1 || peer->flow == raft::Flow::kSnapshot) follower.last_active_at = now;
  follower.acknowledged = std::max(follower.start.index, peer->match);
  const bool caught_up = peer->match >= std::exchange(follower.commit_at_last_tick, raft.committed());
  return (caught_up && peer->match + 1 >= memory_().first_index()) || now - follower.last_active_at > kCatchUpSilenceMax;
}

Index WalCatchUp::needed_from() const {
  Index oldest = retained_after_;
  for (const auto& [id, follower] : followers_) oldest = std::min(oldest, follower->acknowledged);
  return oldest;
}

bool WalCatchUp::is_tracked(NodeId id, Term leader_term) const {
  const auto found = followers_.find(id);
  return found != followers_.end() && found->second->leader_term == leader_term;
}

bool WalCatchUp::covers(NodeId id, Term leader_term, Index prev) const {
  const bool is_retained = prev >= std::max(retained_after_, Index(1));
  if (!is_tracked(id, leader_term)) return is_retained;
  const Follower& follower = *followers_.at(id);
  return !follower.failed && (is_retained || prev >= follower.start.index);
}

const raft::Log* WalCatchUp::load(NodeId id, Term leader_term, Index prev) {
  // A probe steps back until the logs match.
  if (!is_tracked(id, leader_term) || prev < followers_.at(id)->start.index) track_from(id, {Term(0), prev}, leader_term);
  const std::shared_ptr<Follower>& follower = followers_.at(id);
  const raft::Log* chunk = follower->chunk.get();
  if (chunk != nullptr && prev + 1 >= chunk->first_index() && prev < chunk->last_index()) return chunk;
  if (!follower->reading) start_read(id, follower, prev);
  return nullptr;
}

void WalCatchUp::start_read(NodeId id, const std::shared_ptr<Follower>& follower, Index prev) {
  auto read = std::make_shared<Read>();
  read->prev = prev;
  if (follower->chunk != nullptr) read->prev_term = follower->chunk->term(prev);
  // The snapshot's own entry is not in the WAL if this member received that state as a snapshot itself.
  if (prev == follower->start.index && follower->start.term != Term(0)) read->prev_term = follower->start.term;
  const Index last = memory_().first_index() - 1;
  const std::optional<Term> last_term = memory_().term(last);
  VERIFY(prev < last && last_term.has_value());
  read->last = {*last_term, last};
  read->leader_term = follower->leader_term;
  read->cursor = follower->cursor;
  if (follower->chunk == nullptr) {
    base::log::info("sending entries from the WAL to a follower that is catching up",
                    {{"remote-peer-id", base::hex(id.value())},
                     {"from-index", prev.value() + 1},
                     {"first-index-in-memory", last.value() + 1}});
  }
  follower->reading = true;
  environment_.helper.submit([this, read] { read->run(environment_.files, wal_dir_, read_bytes_); },
                             [this, id, follower, read] { finish_read(id, *follower, *read); });
}

void WalCatchUp::finish_read(NodeId id, Follower& follower, Read& read) {
  follower.reading = false;
  if (!read.entries.ok()) {
    base::log::warn(
        "cannot read a follower's next entries from the WAL; it needs a new snapshot",
        {{"remote-peer-id", base::hex(id.value())}, {"from-index", read.prev.value() + 1}, {"error", read.entries.status()}});
    follower.failed = true;
    return on_read_(read.entries.status());
  }
  const raft::EntryId start{read.prev_term.value_or(read.entries->front().term), read.prev};
  follower.chunk = std::make_unique<raft::Log>(log_after(start, std::move(*read.entries)));
  VERIFY(follower.chunk->last_index() > read.prev);
  follower.cursor = read.cursor;
  on_read_({});
}

}  // namespace member
