// Commit promises. A leader that has synced an entry of its own term tells its followers so, if it is a quorum with each. They
// commit the entry as soon as they have synced it too. A write at a follower then takes one round trip instead of two:
//
//   follower   propose ..... append, sync ..... promise: commit, answer the client
//   leader          append, sync, promise .............. acknowledgement: commit
//
// The client may have its answer before the leader knows of the commit. So a read uses the highest promised index, and waits
// inside Raft until that is committed: a promised entry can still be lost, and its index may then never be reached.
// test/model checks these rules.
#include <algorithm>
#include <utility>

#include "base/verify.h"
#include "raft/raft.h"

namespace raft {
namespace {

// Bounds the entries that are read past one that may not be promised.
constexpr uint64_t kPromiseScanBytes = 16 * 1024;
// Reads at all members may have to wait until a promised entry has reached a follower. A larger backlog takes several round
// trips to send anyway.
constexpr uint64_t kPromiseBacklogBytesMax = 128 * 1024;

// Whether the entries up to `index` are on their way to the follower, and will arrive soon.
bool arrives_soon(const Progress& progress, Index index) {
  return progress.state == ProgressState::kReplicate && progress.next > index &&
         progress.inflights.bytes() <= kPromiseBacklogBytesMax;
}

}  // namespace

// --- the leader ---

// A new leader awaits a conf change until it has applied its whole log, so it promises only entries of its own term. Safety
// does not need the wait for other conf changes (test/model), but reads do: a new voter may be far behind.
bool Raft::may_promise_to(NodeId id) const {
  return takes_promises_ && id != id_ && !awaits_conf_change() && is_quorum_with(id) && takes_promises_(id);
}

// Raises promised_ towards `synced`, and stops before the first entry that the owner excludes.
void Raft::extend_promise(Index synced) {
  std::vector<Entry> page;
  for (Index last = highest_acknowledgeable(); last < synced; page.clear()) {
    VERIFY(log_.slice(last + 1, synced + 1, kPromiseScanBytes, page));
    for (const Entry& entry : page) {
      if (entry.type != EntryType::kNormal || !may_promise_(entry)) return;
      promised_ = last = entry.index;
    }
  }
}

// A promise covers what the followers' clients wait for. All voters get it, or none:
//   - Reads wait for the promised entry. If the proposer fails, the other follower must be able to commit it soon.
//   - A client that has its answer from one follower finds the write at the other, as without promises.
void Raft::send_promises() {
  const Progress* self = group_.find(id_);
  if (self == nullptr || self->match <= log_.committed()) return;
  const auto is_follower = [this](NodeId id, const Progress& progress) { return id != id_ && !progress.is_learner; };
  const Index known = highest_acknowledgeable();
  Index wanted;
  for (const auto& [id, progress] : group_.progress()) {
    if (is_follower(id, progress)) wanted = std::max(wanted, std::min(self->match, progress.forwarded));
  }
  if (wanted <= known) return;
  for (const auto& [id, progress] : group_.progress()) {
    if (is_follower(id, progress) && !(arrives_soon(progress, wanted) && may_promise_to(id))) return;
  }
  extend_promise(wanted);
  if (promised_ <= known) return;
  for (const auto& [id, progress] : group_.progress()) {
    if (!is_follower(id, progress)) continue;
    Message m;
    m.type = MessageType::kCommitPromise;
    m.to = id;
    m.commit = promised_;
    send(std::move(m));
  }
}

// --- the follower ---

void Raft::take_promise(Index index) {
  promised_ = std::max(promised_, index);
  commit_promised();
}

// An entry of the current term came from the leader that gave the promise, and so did all entries before it.
void Raft::commit_promised() {
  if (role_ != Role::kFollower || promised_ <= log_.committed()) return;
  const Index synced = log_.unstable().offset() - 1;
  (void)log_.maybe_commit({term_, std::min(promised_, synced)});
}

// --- reads of a promised index ---

void Raft::await_commit(ReadRequest request) {
  if (reads_before_commit_.size() < kReadsWaitingMax) reads_before_commit_.push_back(std::move(request));
}

void Raft::release_committed_reads() {
  while (!reads_before_commit_.empty() && reads_before_commit_.front().index <= log_.committed()) {
    answer_read(std::move(reads_before_commit_.front()));
    reads_before_commit_.pop_front();
  }
}

}  // namespace raft
