#include "member/integrity/corruption_checker.h"

#include <algorithm>
#include <map>

#include "base/brief_log.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/read_time.h"
#include "mvcc/request.h"
#include "rpc.pb.h"

namespace member {
namespace {

using base::Code;
using base::NodeId;
using base::Result;
using base::Status;

Status judge_initial_check(const std::string& self, const HashAnswer& own, PeerHashes peers) {
  std::erase_if(peers, [&](const PeerHash& peer) { return !peer.differs_from(own); });
  for (const auto& [member, theirs] : peers) {
    base::log::warn("found different hash values from remote peer", {{"local-member-id", self},
                                                                     {"local-member-revision", own.revision},
                                                                     {"local-member-compact-revision", own.compact_revision},
                                                                     {"local-member-hash", own.hash},
                                                                     {"remote-peer-id", base::hex(member.id.value())},
                                                                     {"remote-peer-endpoints", member.peer_urls},
                                                                     {"remote-peer-revision", theirs->current_revision},
                                                                     {"remote-peer-compact-revision", theirs->compact_revision},
                                                                     {"remote-peer-hash", theirs->hash}});
  }
  if (!peers.empty()) return {Code::kDataLoss, self + " found data inconsistency with peers"};
  base::log::info("initial corruption checking passed; no corruption", {{"local-member-id", self}});
  return {};
}

}  // namespace

std::optional<NodeId> judge_full_check(NodeId self, const HashAnswer& before, const PeerHashes& peers,
                                       const HashAnswer& after) {
  std::set<NodeId> suspects;
  for (const PeerHash& peer : peers) {
    const auto& [member, theirs] = peer;
    if (peer.differs_from(before)) {
      suspects.insert(member.id);
      base::log::warn("same compact revision then hashes must match", {{"leader-compact-revision", before.compact_revision},
                                                                       {"leader-hash", before.hash},
                                                                       {"follower-compact-revision", theirs->compact_revision},
                                                                       {"follower-hash", theirs->hash},
                                                                       {"follower-peer-id", base::hex(member.id.value())}});
    }
    if (theirs.ok() &&
        (theirs->current_revision > after.current_revision || theirs->compact_revision > after.compact_revision)) {
      suspects.insert(member.id);
      base::log::warn("a follower's store is ahead of the leader's", {{"leader-revision", after.current_revision},
                                                                      {"leader-compact-revision", after.compact_revision},
                                                                      {"follower-revision", theirs->current_revision},
                                                                      {"follower-compact-revision", theirs->compact_revision},
                                                                      {"follower-peer-id", base::hex(member.id.value())}});
    }
  }
  // If the same rows gave us two hashes, our evidence against the others is worthless.
  if (before.revision == after.revision && before.compact_revision == after.compact_revision && before.hash != after.hash) {
    base::log::warn("found hash mismatch", {{"revision-1", before.revision},
                                            {"compact-revision-1", before.compact_revision},
                                            {"hash-1", before.hash},
                                            {"revision-2", after.revision},
                                            {"compact-revision-2", after.compact_revision},
                                            {"hash-2", after.hash}});
    return self;
  }
  return suspects.empty() ? std::nullopt : std::optional(*suspects.begin());
}

CompactionVerdict judge_compaction_hashes(NodeId self, const HashAnswer& own, const PeerHashes& peers) {
  std::map<uint32_t, std::set<NodeId>> holders{{own.hash, {self}}};
  for (const PeerHash& peer : peers) {
    if (peer.is_comparable(own)) holders[peer.answer->hash].insert(peer.member.id);
  }
  const size_t members = peers.size() + 1;
  if (holders.size() == 1) return {members > 1 && holders[own.hash].size() == members, {}};

  const bool has_majority = std::erase_if(holders, [&](const auto& group) { return 2 * group.second.size() > members; }) > 0;
  CompactionVerdict verdict;
  for (const auto& [hash, minority] : holders) {
    std::string ids;
    for (const NodeId id : minority) {
      verdict.blamed.insert(has_majority ? id : base::kNoNode);
      ids += (ids.empty() ? "" : ",") + base::hex(id.value());
    }
    base::log::error("Detected compaction hash mismatch", {{"leader-id", base::hex(self.value())},
                                                           {"leader-revision", own.revision},
                                                           {"leader-compact-revision", own.compact_revision},
                                                           {"leader-hash", own.hash},
                                                           {"peer-hash", hash},
                                                           {"peer-ids", ids},
                                                           {"quorum-exist", has_majority}});
  }
  return verdict;
}

// --- start and stop ---

CorruptionChecker::CorruptionChecker(const cluster::Config& config, const Environment& environment,
                                     const cluster::Membership& membership, const mvcc::Store& store, Maintainer& maintainer,
                                     Consensus& consensus)
    : config_(config),
      environment_(environment),
      membership_(membership),
      store_(store),
      maintainer_(maintainer),
      consensus_(consensus) {}

void CorruptionChecker::check_initially(Done done) {
  const std::string self = base::hex(membership_.self().value());
  base::log::info("comparing the store with the other members before serving", {{"local-member-id", self}});
  const auto failed = [self, done](const Status& error) {
    done({Code::kDataLoss, self + " failed to fetch hash (" + std::string(error.text()) + ")"});
  };
  hash_store(failed, [this, self, done](const HashAnswer& own) {
    ask_peers(own, [self, own, done](const PeerHashes& peers) { done(judge_initial_check(self, own, peers)); });
  });
}

void CorruptionChecker::start() {
  if (config_.corrupt_check_time.count() > 0) schedule_full_check(environment_.loop.clock().now());
  if (config_.feature_gates.enabled(cluster::Feature::kCompactHashCheck)) schedule_compaction_check();
}

void CorruptionChecker::stop() {
  stopped_ = true;
  environment_.loop.cancel(full_timer_);
  environment_.loop.cancel(compaction_timer_);
}

// --- the full check ---

void CorruptionChecker::schedule_full_check(base::Instant last_due) {
  const base::Instant due = std::max(last_due + config_.corrupt_check_time, environment_.loop.clock().now());
  full_timer_ = environment_.loop.at(due, [this, due] {
    if (!consensus_.is_leader()) return schedule_full_check(due);
    run_full_check([this, due](const Status& status) {
      if (!status.ok()) {
        base::log::warn("could not complete the corruption check", {{"error", status}, base::log::begins("corruption check")});
      }
      schedule_full_check(due);
    });
  });
}

void CorruptionChecker::run_full_check(Done done) {
  hash_store(done, [this, done](const HashAnswer& before) {
    ask_peers(before, [this, before, done](const PeerHashes& peers) { finish_full_check(before, peers, done); });
  });
}

void CorruptionChecker::finish_full_check(const HashAnswer& before, const PeerHashes& peers, Done done) {
  const auto conclude = [this, before, peers, done](const HashAnswer& after) {
    if (const std::optional<NodeId> suspect = judge_full_check(membership_.self(), before, peers, after)) blame(*suspect);
    const auto answers = std::ranges::count_if(peers, [](const PeerHash& peer) { return peer.answer.ok(); });
    base::log::info("finished peer corruption check",
                    {{"number-of-peers-checked", answers}, base::log::ends("corruption check")});
    done({});
  };
  // A sound follower may apply an entry before we do. After the barrier, its answer cannot be ahead of our store.
  consensus_.linearizable_barrier([this, conclude, done](const Status& status) {
    if (stopped_) return;
    status.ok() ? hash_store(done, conclude) : done(status);
  });
}

// --- the check at compactions ---

void CorruptionChecker::schedule_compaction_check() {
  compaction_timer_ = environment_.loop.after(config_.compact_hash_check_time, [this] {
    consensus_.is_leader() ? compare_compactions(store_.hashes().all(), 0) : schedule_compaction_check();
  });
}

void CorruptionChecker::compare_compactions(std::vector<mvcc::KeyHash> hashes, size_t rounds) {
  if (hashes.empty() || hashes.back().revision <= confirmed_revision_) {
    base::log::info("finished compaction hash check", {{"number-of-hashes-checked", rounds}});
    return schedule_compaction_check();
  }
  const HashAnswer own{hashes.back().hash, hashes.back().compact_revision, hashes.back().revision};
  hashes.pop_back();
  ask_peers(own, [this, own, hashes, rounds](const PeerHashes& peers) {
    const CompactionVerdict verdict = judge_compaction_hashes(membership_.self(), own, peers);
    if (verdict.is_confirmed) {
      confirmed_revision_ = own.revision;
      base::log::info(
          "successfully checked hash on whole cluster",
          {{"number-of-peers-checked", peers.size()}, {"revision", own.revision}, {"compactRevision", own.compact_revision}});
    }
    for (const NodeId id : verdict.blamed) blame(id);
    compare_compactions(verdict.blamed.empty() ? hashes : std::vector<mvcc::KeyHash>(), rounds + 1);
  });
}

// --- common steps ---

void CorruptionChecker::hash_store(Done failed, base::Reply<HashAnswer> done) {
  maintainer_.hash_kv(0, [this, failed, done](const Result<HashAnswer>& own) {
    if (stopped_) return;
    own.ok() ? done(*own) : failed(own.status());
  });
}

void CorruptionChecker::ask_peers(const HashAnswer& own, base::Reply<PeerHashes> done) {
  const base::Duration timeout = consensus_.request_timeout() + base::read_time_max(store_.row_bytes());
  fetch_hashes(environment_.members, membership_, own.revision, timeout, [this, own, done](const PeerHashes& peers) {
    if (stopped_) return;
    for (const PeerHash& peer : peers) {
      const std::string id = base::hex(peer.member.id.value());
      if (peer.is_comparable(own)) {
        base::log::notice_end("hash of " + id, "hashes can be compared with member " + id + " again");
        continue;
      }
      const std::string_view why = peer.answer.ok() ? "its compact revision differs" : peer.answer.status().text();
      base::log::warn("cannot compare hashes with a member",
                      {{"remote-peer-id", id}, {"revision", own.revision}, {"error", why}, base::log::begins("hash of " + id)});
    }
    done(peers);
  });
}

void CorruptionChecker::blame(NodeId id) {
  etcdserverpb::AlarmRequest request;
  request.set_action(etcdserverpb::AlarmRequest::ACTIVATE);
  request.set_alarm(etcdserverpb::CORRUPT);
  request.set_memberid(id.value());
  // If the proposal is lost, the next check repeats it.
  consensus_.propose_message(wire::Op::kAlarm, request, [](const Status&) {});
}

}  // namespace member
