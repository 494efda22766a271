#include "member/integrity/go_comparison.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/brief_log.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/read_time.h"
#include "cluster/member_client.h"
#include "member/integrity/divergence_monitor.h"
#include "member/integrity/peer_hash.h"
#include "mvcc/request.h"
#include "mvcc/store.h"

namespace member {
namespace {

using base::NodeId;
using base::Result;

size_t votes_to_outvote(size_t voters) { return std::max<size_t>(voters / 2 + 1, 2); }

peer::Question get_page(std::string target) {
  peer::Question question;
  question.target = std::move(target);
  return question;
}

std::string_view evidence_of(Comparison comparison) {
  if (comparison.kind == Comparison::Kind::kAhead) return "its revision is higher";
  return comparison.kind == Comparison::Kind::kBehind ? "its revision is lower" : "HashKV";
}

}  // namespace

Comparison compare_with(const HashAnswer& theirs, const std::optional<HashAnswer>& own, int64_t before, int64_t after) {
  const bool is_comparable = own && own->revision == theirs.revision && own->compact_revision == theirs.compact_revision;
  if (is_comparable && own->hash != theirs.hash) return {Comparison::Kind::kOtherHash, theirs.hash};
  if (theirs.current_revision > after) return {Comparison::Kind::kAhead};
  if (theirs.current_revision < before) return {Comparison::Kind::kBehind};
  return {is_comparable ? Comparison::Kind::kEqual : Comparison::Kind::kUnknown};
}

bool is_outvoted(const std::vector<Comparison>& others, size_t voters) {
  return std::ranges::any_of(others, [&](const Comparison& one) {
    return one.differs() && static_cast<size_t>(std::ranges::count(others, one)) >= votes_to_outvote(voters);
  });
}

std::optional<int64_t> revision_in_metrics(std::string_view page, NodeId member) {
  constexpr std::string_view kGauge = "\netcd_debugging_mvcc_current_revision ";
  const std::string id = "\netcd_server_id{server_id=\"" + base::hex(member.value()) + "\"}";
  const size_t at = page.find(kGauge);
  if (at == std::string_view::npos || page.find(id) == std::string_view::npos) return std::nullopt;
  page.remove_prefix(at + kGauge.size());
  double value = 0;
  const bool is_number = std::from_chars(page.data(), page.data() + page.size(), value).ec == std::errc();
  constexpr double kExactBelow = 0x1p53;
  return is_number && value >= 0 && value < kExactBelow ? std::optional(static_cast<int64_t>(value)) : std::nullopt;
}

struct GoComparison::Round {
  bool is_probe = true;
  base::Instant began;
  base::Index index;
  std::vector<NodeId> voters;                 // in the order in which they are visited
  std::vector<Comparison> results;            // of those visited so far
  std::optional<int64_t> requested_revision;  // for HashKV; nullopt: only revisions are read
  std::optional<HashAnswer> own;
  int64_t revision_before = 0;  // ours, when the current visit began
  bool has_hash = false;        // a voter has computed one
  base::Duration hash_time{0};  // the longest that one of them took, whether or not it succeeded

  size_t differing() const { return static_cast<size_t>(std::ranges::count_if(results, &Comparison::differs)); }
};

void GoComparison::start() {
  if (environment_.members == nullptr) return;
  timer_ = environment_.loop.after(kInterval, [this] {
    start();
    check();
  });
}

void GoComparison::stop() {
  stopped_ = true;
  environment_.loop.cancel(timer_);
}

void GoComparison::check() {
  if (running_ || consensus_.leader() == base::kNoNode || membership_.find(membership_.self()) == nullptr) return;
  const auto round = std::make_shared<Round>();
  round->voters = parts_.divergence.go_voters();
  round->began = environment_.loop.clock().now();
  round->index = consensus_.applied_index();
  round->is_probe = !suspect_ && (round->index == hashed_index_ || round->began < next_hash_at_);
  if (round->voters.empty() || (round->is_probe && round->index == probed_index_)) return;
  running_ = true;
  if (!round->is_probe) return begin_hash_round(round);
  // A member that has not cached the hash of the compaction before the last refuses it as compacted, and computes nothing.
  const std::vector<mvcc::KeyHash>& cached = store_.hashes().all();
  if (cached.size() >= 2 && cached[cached.size() - 2].revision > probed_compaction_) {
    const mvcc::KeyHash& hash = cached[cached.size() - 2];
    probed_compaction_ = hash.revision;
    round->requested_revision = hash.revision;
    round->own = HashAnswer{hash.hash, hash.compact_revision, hash.revision, 0};
  }
  visit_next(round);
}

void GoComparison::begin_hash_round(const RoundPtr& round) {
  // The Go voters take turns. The leader, whose stall would affect most clients, comes last.
  std::vector<NodeId>& voters = round->voters;
  std::ranges::rotate(voters, voters.begin() + static_cast<ptrdiff_t>(hash_rounds_++ % voters.size()));
  std::ranges::stable_partition(voters, [this](NodeId id) { return id != consensus_.leader(); });
  std::ranges::stable_partition(voters, [this](NodeId id) { return id == suspect_; });
  // For the compacted revision itself a member may answer with a cached hash from before that compaction; for 0 it never does.
  const int64_t revision = store_.current_revision();
  round->requested_revision = revision > store_.compact_revision() ? revision : 0;
  // Without any keys, HashKV depends on how far a compaction has got.
  if (store_.keys() == 0 || !store_.is_present(revision)) return visit_next(round);
  parts_.maintainer.hash_kv(*round->requested_revision, [this, round, revision](const Result<HashAnswer>& own) {
    if (stopped_) return;
    if (own.ok() && own->revision == revision) round->own = *own;
    visit_next(round);
  });
}

void GoComparison::visit_next(const RoundPtr& round) {
  const bool is_decided = is_outvoted(round->results, membership_.voter_count()) ||
                          (!round->is_probe && round->has_hash && round->differing() == 0);
  if (is_decided || round->results.size() == round->voters.size()) {
    running_ = false;
    return round->is_probe ? finish_probe(*round) : finish_hash_round(*round);
  }
  const cluster::Member* next = membership_.find(round->voters[round->results.size()]);
  if (next == nullptr) return record(round, {});
  if (!round->requested_revision && round->began < metrics_retry_at_[next->id]) return record(round, {});
  round->revision_before = store_.current_revision();
  const auto on_caught_up = [this, round, member = *next](const Result<peer::Answer>& answer) {
    if (stopped_) return;
    if (!answer.ok() || answer->status != 200) return record(round, {});
    round->requested_revision ? request_hash(round, member) : request_revision(round, member);
  };
  // The only page of Go etcd's peer port that does a linearizable read.
  environment_.members->ask(*next, get_page("/downgrade/enabled"), kProbeTimeout, on_caught_up);
}

void GoComparison::request_hash(const RoundPtr& round, const cluster::Member& member) {
  const int64_t revision = *round->requested_revision;
  const auto on_answer = [this, round, revision, sent = environment_.loop.clock().now()](Result<HashAnswer> theirs) {
    if (stopped_) return;
    round->hash_time = std::max(round->hash_time, environment_.loop.clock().now() - sent);
    if (theirs.status() == mvcc::errors::future_revision()) return record(round, {Comparison::Kind::kBehind});
    if (!theirs.ok()) return record(round, {});
    round->has_hash = true;
    // etcd 3.5 does not report the revision that it hashed.
    if (theirs->revision == 0) theirs->revision = revision != 0 ? revision : theirs->current_revision;
    compare(round, *theirs);
  };
  const base::Duration timeout = kHashTimeout + base::read_time_max(store_.row_bytes());
  fetch_hash(*environment_.members, membership_.cluster_id(), member, revision, timeout, on_answer);
}

void GoComparison::request_revision(const RoundPtr& round, const cluster::Member& member) {
  const auto on_answer = [this, round, id = member.id](const Result<peer::Answer>& answer) {
    if (stopped_) return;
    const std::optional<int64_t> revision = answer.ok() ? revision_in_metrics(answer->body, id) : std::nullopt;
    if (revision) return compare(round, {.current_revision = *revision});
    metrics_retry_at_[id] = round->began + kMetricsRetryPause;
    base::log::info("cannot read a Go member's revision from /metrics on its client port; comparing only hashes",
                    {{"remote-member-id", base::hex(id.value())},
                     {"error", answer.ok() ? std::string_view("not this member's metrics") : answer.status().text()}});
    record(round, {});
  };
  environment_.members->ask_client_port(member, get_page("/metrics"), kProbeTimeout, on_answer);
}

void GoComparison::compare(const RoundPtr& round, const HashAnswer& theirs) {
  consensus_.linearizable_barrier([this, round, theirs](const base::Status& read) {
    if (stopped_) return;
    if (!read.ok()) return record(round, {});
    record(round, compare_with(theirs, round->own, round->revision_before, store_.current_revision()));
  });
}

void GoComparison::record(const RoundPtr& round, Comparison comparison) {
  round->results.push_back(comparison);
  visit_next(round);
}

void GoComparison::finish_probe(const Round& round) {
  probed_index_ = round.index;
  for (size_t i = 0; i < round.results.size(); ++i) {
    if (round.results[i].differs() && !differing_.contains(round.voters[i])) suspect_ = round.voters[i];
  }
  if (suspect_) check();
}

void GoComparison::finish_hash_round(const Round& round) {
  suspect_.reset();
  if (is_outvoted(round.results, membership_.voter_count())) {
    stop();
    return parts_.on_outvoted(round.index);
  }
  bool has_match = false;
  for (size_t i = 0; i < round.results.size(); ++i) {
    const std::string id = base::hex(round.voters[i].value());
    if (round.results[i].differs()) {
      differing_.insert(round.voters[i]);
      base::log::error("another member's data differs from this member's; run etcdctl doctor",
                       {{"remote-member-id", id},
                        {"index", round.index.value()},
                        {"evidence", evidence_of(round.results[i])},
                        base::log::begins("data of " + id)});
    } else if (round.results[i].kind == Comparison::Kind::kEqual) {
      differing_.erase(round.voters[i]);
      base::log::notice_end("data of " + id, "the data of member " + id + " matches again");
      has_match = true;
      if (hashed_index_ > base::Index(0) || round.differing() > 0) continue;
      base::log::info("the stored data matches that of a Go member", {{"remote-member-id", id}, base::log::shown()});
    }
  }
  // A round without a match is repeated sooner, also if no entry follows. That is of no use if the store is empty, or if
  // the Go voters are too few to outvote us.
  const bool is_minority = round.voters.size() < votes_to_outvote(membership_.voter_count());
  const bool is_conclusive = has_match || (round.differing() > 0 ? is_minority : store_.keys() == 0 && round.has_hash);
  if (is_conclusive) hashed_index_ = round.index;
  const int factor = is_conclusive ? kHashPauseFactor : kInconclusivePauseFactor;
  next_hash_at_ = environment_.loop.clock().now() + std::max(kHashPauseMin, factor * round.hash_time);
}

}  // namespace member
