#include "member/maintenance/divergence_monitor.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "cluster/member_client.h"
#include "member/maintenance/corruption_checker.h"
#include "member/metrics.h"

namespace member {
namespace {

using base::Index;
using base::NodeId;
using base::Result;
using Divergence = DivergenceState::Kind;

constexpr size_t kChecksumsHeaderBytes = 24, kChecksumBytes = 4;

size_t quorum_of(size_t voters) { return voters / 2 + 1; }

// A single voter cannot outvote a learner: either of the two may be the damaged one.
size_t votes_for_divergence(size_t voters) { return std::max<size_t>(quorum_of(voters), 2); }

// How often the most frequent value occurs.
size_t largest_group(const std::vector<uint32_t>& values) {
  ptrdiff_t largest = 0;
  for (const uint32_t value : values) largest = std::max(largest, std::ranges::count(values, value));
  return static_cast<size_t>(largest);
}

}  // namespace

std::string encode_checksums(uint64_t cluster_id, NodeId member, const ChecksumRun& run) {
  std::string body;
  body.reserve(kChecksumsHeaderBytes + kChecksumBytes * run.checksums.size());
  for (const uint64_t number : {cluster_id, member.value(), run.first.value()}) base::append_be64(body, number);
  for (const uint32_t checksum : run.checksums) base::append_be32(body, checksum);
  return body;
}

std::optional<ChecksumRun> decode_checksums(uint64_t cluster_id, NodeId member, std::string_view body) {
  if (body.size() < kChecksumsHeaderBytes || body.size() % kChecksumBytes != 0) return std::nullopt;
  if (base::load_be64(&body[0]) != cluster_id || base::load_be64(&body[8]) != member.value()) return std::nullopt;
  ChecksumRun run{Index(base::load_be64(&body[16])), {}};
  for (size_t at = kChecksumsHeaderBytes; at < body.size(); at += kChecksumBytes) {
    run.checksums.push_back(base::load_be32(&body[at]));
  }
  return run;
}

ChecksumVerdict judge_checksums(const ChecksumRun& own, bool is_voter, const std::vector<VoterChecksums>& others) {
  const size_t own_vote = is_voter ? 1 : 0, voters = others.size() + own_vote;
  ChecksumVerdict verdict;
  verdict.undecided_from = own.end();
  std::vector<uint32_t> differing;
  for (Index index = own.first; index < own.end(); ++index) {
    size_t agreeing = own_vote, lagging = 0, unreachable = 0;
    differing.clear();
    for (const VoterChecksums& other : others) {
      if (!other.reachable) ++unreachable;
      if (!other.run || index < other.run->first) continue;
      if (index >= other.run->end()) {
        ++lagging;
      } else if (other.run->at(index) == own.at(index)) {
        ++agreeing;
      } else {
        differing.push_back(other.run->at(index));
      }
    }
    if (largest_group(differing) >= votes_for_divergence(voters)) {
      verdict.outvoted_at = index;
      break;
    }
    const bool has_majority = agreeing >= quorum_of(voters);
    if (has_majority || (agreeing > own_vote && differing.empty())) verdict.confirmed = true;
    if (has_majority) continue;
    const bool is_undecided = lagging > 0 || differing.size() + unreachable >= votes_for_divergence(voters);
    if (is_undecided) verdict.undecided_from = std::min(verdict.undecided_from, index);
    // A voter that lags will settle the difference soon; one that is down may never.
    if (!differing.empty() && lagging == 0 && !verdict.disputed_at) verdict.disputed_at = index;
  }
  return verdict;
}

std::string DivergenceState::text() const {
  const std::string where = " (log index " + std::to_string(index.value()) + ")";
  switch (kind) {
    case Kind::kNone:
      break;
    case Kind::kDisputed:
      return "data disputed: this member differs from another one" + where + ", and no majority shows which is right";
    case Kind::kDiverged:
      return "data diverged: this member differs from the majority" + where + " and serves no clients; replace it";
  }
  return {};
}

DivergenceMonitor::DivergenceMonitor(const Environment& environment, const cluster::Membership& membership,
                                     const mvcc::Store& store, const AppliedChecksums& checksums, const Consensus& consensus,
                                     Owner& owner)
    : environment_(environment),
      membership_(membership),
      store_(store),
      checksums_(checksums),
      consensus_(consensus),
      owner_(owner) {}

void DivergenceMonitor::start() {
  if (environment_.members == nullptr) return;
  on_store_replaced();
  schedule_check();
}

void DivergenceMonitor::stop() {
  stopped_ = true;
  environment_.loop.cancel(timer_);
}

void DivergenceMonitor::on_store_replaced() {
  hash_needed_ = store_.current_revision() > 1;
  hash_suspect_ = false;
  hash_pause_ = base::Duration(0);
  next_hash_at_ = {};
  previous_point_.reset();
}

void DivergenceMonitor::schedule_check() {
  timer_ = environment_.loop.after(kInterval, [this] {
    if (has_diverged()) return;
    schedule_check();
    check();
  });
}

void DivergenceMonitor::check() {
  // Without a leader the others may not share our log: a cluster is restored from a snapshot one member at a time, with the
  // same ids.
  if (consensus_.leader() == base::kNoNode) return;
  const bool needs_witnesses = hash_needed_ && checksums_incomplete_;
  if (!checksums_running_ && (undecided_from_ < checksums_.end() || needs_witnesses)) request_checksums();

  std::optional<HashPoint> point;
  const int64_t revision = store_.current_revision();
  if (store_.keys() > 0 && store_.is_present(revision)) point = HashPoint{revision, checksums_.end() - 1};
  const std::optional<HashPoint> previous = std::exchange(previous_point_, point);
  if (!hash_needed_ || hash_running_ || witnesses_.empty() || environment_.loop.clock().now() < next_hash_at_) return;
  if (previous && previous->revision > store_.compact_revision()) point = previous;
  if (point) request_hashes(*point);
}

// --- checksums of entries ---

struct DivergenceMonitor::ChecksumRound {
  std::vector<VoterChecksums> others;
  size_t pending = 0;
};

void DivergenceMonitor::request_checksums() {
  const auto round = std::make_shared<ChecksumRound>();
  for (const auto& [id, member] : membership_.members()) {
    if (id != membership_.self() && !member.is_learner) round->others.push_back({id, false, std::nullopt});
  }
  round->pending = round->others.size();
  if (round->pending == 0) {
    undecided_from_ = checksums_.end();
    witnesses_.clear();
    return;
  }
  checksums_running_ = true;
  peer::Question question;
  question.target = std::string(kChecksumsPage) + base::hex(std::max(undecided_from_, checksums_.first()).value());
  for (size_t i = 0; i < round->others.size(); ++i) {
    const auto on_answer = [this, round, i](const Result<peer::Answer>& answer) {
      VoterChecksums& other = round->others[i];
      if (answer.ok() && answer->status == 200) other.run = decode_checksums(membership_.cluster_id(), other.id, answer->body);
      other.reachable = other.run.has_value() || (answer.ok() && answer->status == 404);
      if (--round->pending == 0 && !stopped_) finish_checksums(round->others);
    };
    environment_.members->ask(*membership_.find(round->others[i].id), question, kChecksumsTimeout, on_answer);
  }
}

void DivergenceMonitor::finish_checksums(const std::vector<VoterChecksums>& others) {
  checksums_running_ = checksums_incomplete_ = false;
  witnesses_.clear();
  for (const VoterChecksums& other : others) {
    if (other.run) witnesses_.push_back(other.id);
    if (!other.reachable) checksums_incomplete_ = true;
  }
  // A new member that replays the log still has an old membership, whose majority proves nothing.
  const cluster::Member* self = membership_.find(membership_.self());
  if (self == nullptr) return;
  const ChecksumVerdict verdict = judge_checksums(checksums_.since(undecided_from_), !self->is_learner, others);
  undecided_from_ = verdict.undecided_from;
  if (verdict.outvoted_at) {
    set_state({Divergence::kDiverged, *verdict.outvoted_at}, "checksum of applied entry");
  } else if (verdict.disputed_at) {
    // Later entries may agree although a stored value still differs: only HashKV can end the dispute.
    if (state_.kind == Divergence::kNone) hash_needed_ = true;
    set_state({Divergence::kDisputed, *verdict.disputed_at}, "checksum of applied entry");
  } else if (verdict.confirmed && !hash_needed_) {
    set_state({}, "checksum of applied entry");
  }
}

// --- HashKV ---

struct DivergenceMonitor::HashRound {
  HashPoint point{};
  std::optional<HashAnswer> own;
  std::vector<HashAnswer> others;
  size_t pending = 0;
};

// Asks one witness, in rotation; all of them once one has differed.
void DivergenceMonitor::request_hashes(HashPoint point) {
  std::erase_if(witnesses_, [this](NodeId id) { return membership_.find(id) == nullptr; });
  if (witnesses_.empty()) return;
  const std::vector<NodeId> targets = hash_suspect_ ? witnesses_ : std::vector{witnesses_[hash_rounds_++ % witnesses_.size()]};
  const auto round = std::make_shared<HashRound>();
  round->point = point;
  round->pending = targets.size() + 1;
  hash_running_ = true;
  // For the compacted revision itself a member may answer with a cached hash from before that compaction; for 0 it never does.
  const int64_t revision = point.revision > store_.compact_revision() ? point.revision : 0;
  for (const NodeId id : targets) {
    environment_.members->ask(*membership_.find(id), hash_question(membership_.cluster_id(), revision), kHashTimeout,
                              [this, round](const Result<peer::Answer>& answer) {
                                const Result<HashAnswer> hash =
                                    answer.ok() ? parse_hash_answer(*answer) : Result<HashAnswer>(answer.status());
                                if (hash.ok()) round->others.push_back(*hash);
                                if (--round->pending == 0 && !stopped_) finish_hashes(*round);
                              });
  }
  owner_.hash_kv(revision, [this, round](const Result<HashAnswer>& hash) {
    if (hash.ok() && hash->revision == round->point.revision) round->own = *hash;
    if (--round->pending == 0 && !stopped_) finish_hashes(*round);
  });
}

void DivergenceMonitor::finish_hashes(const HashRound& round) {
  hash_running_ = false;
  size_t agreeing = 0;
  std::vector<uint32_t> differing;
  for (const HashAnswer& other : round.others) {
    if (!round.own || other.revision != round.own->revision || other.compact_revision != round.own->compact_revision) continue;
    if (other.hash == round.own->hash) {
      ++agreeing;
    } else {
      differing.push_back(other.hash);
    }
  }
  if (largest_group(differing) >= votes_for_divergence(membership_.voter_count())) {
    return set_state({Divergence::kDiverged, round.point.index}, "HashKV");
  }
  if (agreeing > 0) {
    hash_needed_ = hash_suspect_ = false;
    hash_pause_ = base::Duration(0);
    base::log::info("the stored data matches that of another member", {{"revision", round.point.revision}});
    // If the last entry agrees too, the next check ends the dispute.
    if (state_.kind == Divergence::kDisputed) undecided_from_ = std::min(undecided_from_, checksums_.end() - 1);
    return;
  }
  if (!differing.empty()) {
    if (!std::exchange(hash_suspect_, true)) return;  // Ask all witnesses at the next check.
    set_state({Divergence::kDisputed, round.point.index}, "HashKV");
  }
  next_hash_at_ = environment_.loop.clock().now() + hash_pause_;
  hash_pause_ = std::clamp(2 * hash_pause_, kInterval, kHashPauseMax);
}

// --- the verdict ---

void DivergenceMonitor::set_state(DivergenceState state, const char* evidence) {
  if (has_diverged() || state.kind == state_.kind) return;
  state_ = state;
  environment_.metrics.data_diverged.set(has_diverged() ? 1 : 0);
  environment_.metrics.data_disputed.set(state.kind == Divergence::kDisputed ? 1 : 0);
  if (state.kind == Divergence::kNone) return base::log::info("this member's data agrees with the other members' again");
  const std::vector<base::log::Field> fields{{"local-member-id", base::hex(membership_.self().value())},
                                             {"index", state.index.value()},
                                             {"evidence", std::string_view(evidence)}};
  const char* const message = has_diverged() ? "this member's data differs from the majority; refusing client requests"
                                             : "this member's data differs from another member's, and no majority decides";
  base::log::write_fields(base::log::Level::kError, message, fields);
  if (has_diverged()) owner_.on_diverged();
}

}  // namespace member
