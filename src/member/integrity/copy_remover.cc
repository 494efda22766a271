#include "member/integrity/copy_remover.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "base/read_time.h"
#include "datadir/repair/old_data.h"
#include "member/integrity/peer_hash.h"
#include "mvcc/store.h"
#include "peer/transport.h"

namespace member {
namespace {

// A voter that lags, or is still compacting, cannot be compared for a moment.
constexpr int kAwaitedAttempts = 4;
constexpr base::Duration kRemovalPauseMin = std::chrono::milliseconds(50), kRemovalPauseMax = std::chrono::minutes(10);
// Later attempts take at most a tenth of the members' time.
constexpr int kRemovalPauseFactor = 10;
constexpr base::Duration kVoterHashTimeout = std::chrono::seconds(2);  // plus the time to read the store

}  // namespace

void CopyRemover::run(std::function<void()> done) {
  done_ = std::move(done);
  attempts_ = 0;
  pause_ = base::Duration(0);
  const auto found = std::make_shared<std::vector<std::string>>();
  environment_.helper.submit(
      [found, &config = parts_.config, &disk = environment_.files] { *found = datadir::find_own_copies(config, disk); },
      [this, found, run = ++runs_] {
        if (!is_current(run)) return;
        copies_ = std::move(*found);
        copies_.empty() ? report() : compare(run);
      });
}

void CopyRemover::compare(uint64_t run) {
  if (!is_current(run)) return;
  attempt_began_ = environment_.loop.clock().now();
  if (!parts_.is_sound()) return retry(run, "this member's data is damaged, or differs from another member's");
  for (const cluster::Member& member : cluster::other_members(membership_)) {
    if (!member.is_learner && (environment_.peers == nullptr || !environment_.peers->active_since(member.id)))
      return retry(run, "member " + base::hex(member.id.value()) + " is not connected");
  }
  parts_.maintainer.hash_kv(0, [this, run](const base::Result<HashAnswer>& own) {
    if (!is_current(run)) return;
    own.ok() ? ask_voters(run, *own) : retry(run, std::string(own.status().text()));
  });
}

void CopyRemover::ask_voters(uint64_t run, const HashAnswer& own) {
  const base::Duration timeout = kVoterHashTimeout + base::read_time_max(parts_.store.row_bytes());
  fetch_hashes(environment_.members, membership_, revision_to_compare(own), timeout, [this, run, own](const PeerHashes& peers) {
    if (!is_current(run)) return;
    for (const PeerHash& peer : peers) {
      if (!peer.member.is_learner && (!peer.answer.ok() || !is_same_hash(own, *peer.answer)))
        return retry(run, "member " + base::hex(peer.member.id.value()) + " has not answered with the same hash");
    }
    remove(run);
  });
}

void CopyRemover::remove(uint64_t run) {
  const auto removed = std::make_shared<base::Status>();
  environment_.helper.submit(
      [removed, copies = copies_, &disk = environment_.files] { *removed = datadir::remove_copies(disk, copies); },
      [this, removed, run] {
        if (is_current(run)) removed->ok() ? report() : retry(run, std::string(removed->text()));
      });
}

void CopyRemover::retry(uint64_t run, const std::string& why) {
  pause_ = std::clamp(2 * pause_, kRemovalPauseMin, kRemovalPauseMax);
  const base::Duration took = environment_.loop.clock().now() - attempt_began_;
  const bool is_awaited = ++attempts_ < kAwaitedAttempts;
  environment_.loop.after(is_awaited ? pause_ : std::max(pause_, kRemovalPauseFactor * took), [this, run] { compare(run); });
  if (attempts_ != kAwaitedAttempts) return;
  for (const std::string& path : copies_) {
    base::log::warn("keeping an old copy until all voters agree with this member; it may hold deleted values",
                    {{"path", path}, {"reason", why}, base::log::shown()});
  }
  report();
}

void CopyRemover::report() {
  if (done_ != nullptr) std::exchange(done_, nullptr)();
}

}  // namespace member
