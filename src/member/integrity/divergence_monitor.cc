#include "member/integrity/divergence_monitor.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "base/read_time.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "cluster/config.h"
#include "cluster/member_client.h"
#include "member/errors.h"
#include "member/integrity/peer_hash.h"
#include "member/metrics.h"
#include "wire/etcd_errors.h"

namespace member {
namespace {

using base::Index;
using base::NodeId;
using base::Result;
using base::Status;
using Divergence = DivergenceState::Kind;

// The verdict is one line: "diverged INDEX", or "disputed INDEX OPPONENT...", with the numbers in hex.
constexpr std::string_view kDivergedWord = "diverged", kDisputedWord = "disputed";

}  // namespace

std::string DivergenceState::text() const {
  const std::string where = " (log index " + std::to_string(index.value()) + ")";
  switch (kind) {
    case Kind::kNone:
      break;
    case Kind::kDisputed:
      return std::string(wire::kDisputedPrefix) + "this member differs from another one" + where +
             ", and no majority shows which is right";
    case Kind::kDiverged:
      return std::string(wire::kDivergedPrefix) + "this member differs from the majority" + where +
             " and serves no clients; replace it";
  }
  return {};
}

DivergenceMonitor::DivergenceMonitor(Parts parts)
    : parts_(std::move(parts)),
      verdict_(environment_.files, environment_.loop, config_.paths().differs(), parts_.marks.dispute),
      copy_(environment_.files, environment_.loop, config_.paths().copy(),
            parts_.marks.is_copy ? std::optional(std::string(datadir::kCopyVerdictText)) : std::nullopt) {}

void DivergenceMonitor::start() {
  if (environment_.members != nullptr) {
    if (store_.current_revision() > 1) require_comparison(HashStep::kOnePeer);
    load_verdict();
    schedule_check();
  }
  if (parts_.marks.divergence) set_state({Divergence::kDiverged, last_index()}, "stored verdict");
}

void DivergenceMonitor::stop() {
  stopped_ = true;
  environment_.loop.cancel(timer_);
}

void DivergenceMonitor::on_store_replaced() {
  store_from_ = undecided_from_ = checksums_.end();
  previous_point_.reset();
  for (auto& [id, peer] : peers_) peer.checksums = Agreement::kUnknown;
  require_comparison(HashStep::kAllPeers);
  set_state({}, "a snapshot");
}

// Only one side may have compared HashKV, and the other one must not hand out its store either.
void DivergenceMonitor::on_dispute_notice(Index index) {
  if (index <= noticed_dispute_ || state_.kind != Divergence::kNone) return;
  noticed_dispute_ = index;
  checksums_incomplete_ = true;
  has_asked_ = false;
  require_comparison(HashStep::kAllPeers);
}

void DivergenceMonitor::require_comparison(HashStep first) {
  hash_needed_ = true;
  has_compared_ = false;
  hash_step_ = first;
  hash_pause_ = base::Duration(0);
  next_hash_at_ = {};
}

bool DivergenceMonitor::has_same_data(NodeId id) const {
  const auto peer = peers_.find(id);
  return !hash_needed_ && state_.kind == Divergence::kNone && peer != peers_.end() &&
         peer->second.checksums == Agreement::kAgrees;
}

// --- for other members ---

Status DivergenceMonitor::check_verdict() const {
  if (has_diverged()) return errors::diverged();
  return state_.kind == Divergence::kNone ? Status() : Status(base::Code::kUnavailable, state_.text());
}

Status DivergenceMonitor::check_source() {
  if (Status verdict = check_verdict(); !verdict.ok()) return verdict;
  if (environment_.members == nullptr || stopped_) return {};
  const bool is_only_voter = membership_.voter_count() == 1 && !membership_.is_learner(membership_.self());
  if (is_only_voter || !lacks_comparison()) return {};
  if (consensus_.leader() != base::kNoNode) {
    leaderless_since_.reset();
  } else if (!leaderless_since_) {
    leaderless_since_ = now();
  } else if (now() - *leaderless_since_ >= kLeaderWaitMax) {
    return {};
  }
  if (std::exchange(hurry_until_, now() + kInterval) <= now()) schedule_check();
  return Status(base::Code::kUnavailable, "it has not compared its data with the other members' yet");
}

std::string DivergenceMonitor::serve_checksums(Index from) const {
  ChecksumReport report{checksums_.since(std::max(from, store_from_)), store_.current_revision(), Standing::kWitness};
  if (is_copy()) report.standing = Standing::kCopy;
  if (has_diverged()) report.standing = Standing::kDiverged;
  return encode_checksums(membership_.cluster_id(), membership_.self(), report);
}

// --- the schedule ---

void DivergenceMonitor::schedule_check() {
  environment_.loop.cancel(timer_);
  const bool is_awaited = now() < hurry_until_ && lacks_comparison();
  timer_ = environment_.loop.after(is_awaited ? kHurriedInterval : kInterval, [this] {
    if (has_diverged()) return;
    schedule_check();
    check();
  });
}

bool DivergenceMonitor::lacks_comparison() const {
  return !has_asked_ || (hash_needed_ && !has_compared_ && !hash_stalled_ && !peers_.empty());
}

bool DivergenceMonitor::wants_hashes() const {
  const auto agrees = [](const auto& peer) { return peer.second.checksums == Agreement::kAgrees; };
  const bool may_confirm_copy =
      is_copy() && !checksums_incomplete_ && go_voters_.empty() && std::ranges::all_of(peers_, agrees);
  return hash_needed_ || state_.kind == Divergence::kDisputed || may_confirm_copy;
}

// A cluster is restored from a snapshot one member at a time, with the same ids. The last member then has no leader, except
// that it may itself go on leading for up to two election timeouts.
bool DivergenceMonitor::shares_log() const { return consensus_.leader() != base::kNoNode && !parts_.is_suspended(); }

void DivergenceMonitor::check() {
  drop_opponents([this](NodeId id) { return membership_.is_removed(id); });
  const bool needs_peers = !has_asked_ || state_.kind == Divergence::kDisputed || (hash_needed_ && checksums_incomplete_);
  // Without a shared log, the answers only show whether there is a member to compare with.
  const bool may_judge = shares_log();
  const bool has_new_entries = undecided_from_ < checksums_.end();
  if (!checksums_running_ && (may_judge ? has_new_entries || needs_peers : now() < hurry_until_)) request_checksums();
  if (may_judge) check_hashes();
}

void DivergenceMonitor::check_hashes() {
  std::optional<HashPoint> point;
  const int64_t revision = store_.current_revision();
  if (store_.keys() > 0 && store_.is_present(revision)) point = HashPoint{revision, last_index()};
  const std::optional<HashPoint> previous = std::exchange(previous_point_, point);
  std::erase_if(peers_, [this](const auto& peer) { return membership_.find(peer.first) == nullptr; });
  if (!wants_hashes() || hash_running_ || peers_.empty() || now() < next_hash_at_) return;
  if (previous && previous->revision > store_.compact_revision()) point = previous;
  if (point) return request_hashes(*point);
  if (store_.keys() > 0) return;
  // Without keys, the checksums are all the evidence.
  std::set<NodeId> agreeing;
  for (const auto& [id, peer] : peers_) {
    if (peer.checksums == Agreement::kAgrees) agreeing.insert(id);
  }
  (void)accept_agreement(agreeing);
  has_compared_ = true;
}

// --- checksums of entries ---

void DivergenceMonitor::request_checksums() {
  std::vector<NodeId> voters;
  for (const auto& [id, member] : membership_.members()) {
    if (id != membership_.self() && !member.is_learner) voters.push_back(id);
  }
  if (voters.empty()) return finish_checksums(checksums_.end(), {});
  // At least the last entry, so that each answer shows whether its sender agrees.
  const Index from = std::max({std::min(undecided_from_, last_index()), checksums_.first(), store_from_});
  checksums_running_ = true;
  const auto ask = [&](NodeId id, const auto& reply) { ask_for_checksums(id, from, reply); };
  base::gather<VoterChecksums>(voters, ask, [this, from](const auto& others) { finish_checksums(from, others); });
}

void DivergenceMonitor::ask_for_checksums(NodeId id, Index from, base::Reply<VoterChecksums> reply) {
  peer::Question question;
  question.target = std::string(kChecksumsPage) + base::hex(from.value());
  if (opponents_.contains(id)) question.target += std::string(kDisputeQuery) + base::hex(state_.index.value());
  const auto on_answer = [this, id, reply](const Result<peer::Answer>& answer) {
    if (stopped_) return;
    const bool lacks_page = answer.ok() && answer->status == 404;
    VoterChecksums other{id, false, std::nullopt};
    if (answer.ok() && answer->status == 200) {
      other.report = decode_checksums(membership_.cluster_id(), id, answer->body);
    }
    other.reachable = other.report.has_value() || lacks_page;
    reply(std::move(other));
  };
  environment_.members->ask(*membership_.find(id), std::move(question), kChecksumsTimeout, on_answer);
}

void DivergenceMonitor::finish_checksums(Index from, const std::vector<VoterChecksums>& others) {
  checksums_running_ = false;
  has_asked_ = true;
  const ChecksumRun own = checksums_.since(std::max(from, store_from_));
  update_peers(own, others);
  // A new member that replays the log still has an old membership, whose majority proves nothing.
  const cluster::Member* self = membership_.find(membership_.self());
  if (self == nullptr || !shares_log()) return;
  const ChecksumVerdict verdict = judge_checksums(own, !self->is_learner, is_copy(), others);
  undecided_from_ = verdict.undecided_from;
  if (verdict.outvoted_at) return set_state({Divergence::kDiverged, *verdict.outvoted_at}, "checksum of applied entry");
  if (verdict.disputed_at) {
    std::set<NodeId> differing;
    for (const auto& [id, peer] : peers_) {
      if (peer.checksums == Agreement::kDiffers) differing.insert(id);
    }
    dispute(*verdict.disputed_at, differing, "checksum of applied entry");
  }
  drop_opponents([&others](NodeId id) {
    const auto other = std::ranges::find(others, id, &VoterChecksums::id);
    return other != others.end() && other->report && other->report->standing == Standing::kDiverged;
  });
}

void DivergenceMonitor::update_peers(const ChecksumRun& own, const std::vector<VoterChecksums>& others) {
  const std::map<NodeId, Peer> before = std::exchange(peers_, {});
  checksums_incomplete_ = !std::ranges::all_of(others, &VoterChecksums::reachable);
  bool has_news = false;
  go_voters_.clear();
  for (const VoterChecksums& other : others) {
    if (other.reachable && !other.report) go_voters_.push_back(other.id);
    if (!other.report || other.report->standing == Standing::kDiverged) continue;
    Peer peer{other.report->standing, compare_checksums(own, other.report->run), other.report->revision};
    const auto known = before.find(other.id);
    if (known != before.end() && peer.checksums == Agreement::kUnknown) peer.checksums = known->second.checksums;
    has_news = has_news || known == before.end() || known->second.standing != peer.standing ||
               known->second.checksums != peer.checksums;
    peers_.emplace(other.id, peer);
  }
  if (!has_news) return;
  // The next comparison may have another result than the last one.
  has_compared_ = false;
  hash_pause_ = base::Duration(0);
  next_hash_at_ = {};
}

// --- HashKV ---

struct DivergenceMonitor::HashRound {
  HashPoint point;
  HashStep step;
  Index store_from;
  bool is_finished = false;
};

struct DivergenceMonitor::HashReply {
  NodeId id;
  Standing standing;  // before it was asked
  Result<HashAnswer> hash;
};

// One witness, in rotation, is enough for a member about which there is no doubt.
std::vector<NodeId> DivergenceMonitor::hash_targets() {
  std::vector<NodeId> all, witnesses;
  for (const auto& [id, peer] : peers_) {
    all.push_back(id);
    if (peer.standing == Standing::kWitness) witnesses.push_back(id);
  }
  const bool needs_all = is_copy() || state_.kind == Divergence::kDisputed || witnesses.empty();
  if (hash_step_ == HashStep::kOnePeer && needs_all) hash_step_ = HashStep::kAllPeers;
  if (hash_step_ != HashStep::kOnePeer) return all;
  return {witnesses[hash_rounds_++ % witnesses.size()]};
}

// The newest revision before `below` at which a lagging peer can be compared.
std::optional<int64_t> DivergenceMonitor::older_revision(int64_t below) const {
  std::optional<int64_t> newest;
  for (const auto& [id, peer] : peers_) {
    if (peer.revision >= below || peer.revision <= std::max<int64_t>(store_.compact_revision(), 1)) continue;
    newest = std::max(newest.value_or(0), peer.revision);
  }
  return newest;
}

void DivergenceMonitor::request_hashes(HashPoint point) {
  std::vector<NodeId> members = hash_targets();
  members.push_back(membership_.self());
  if (hash_step_ == HashStep::kOlderRevision) {
    point.revision = older_revision(point.revision).value_or(point.revision);
  }
  const auto round = std::make_shared<HashRound>(HashRound{point, hash_step_, store_from_});
  hash_running_ = true;
  // For the compacted revision itself a member may answer with a cached hash from before that compaction; for 0 it never does.
  const int64_t revision = point.revision > store_.compact_revision() ? point.revision : 0;
  const auto request = [&](NodeId id, const base::Reply<HashReply>& reply) {
    id == membership_.self() ? hash_own_store(round, revision, reply) : ask_for_hash(id, revision, reply);
  };
  base::gather<HashReply>(members, request, [this, round](std::vector<HashReply> replies) {
    round->is_finished = true;
    finish_hashes(*round, std::move(replies));
  });
}

void DivergenceMonitor::hash_own_store(const std::shared_ptr<HashRound>& round, int64_t revision,
                                       base::Reply<HashReply> reply) {
  parts_.maintainer.hash_kv(revision, [this, round, reply, began = now()](const Result<HashAnswer>& hash) {
    if (stopped_) return;
    reply({membership_.self(), Standing::kWitness, hash});
    if (round->is_finished) return;
    environment_.loop.after(kHashGrace + 2 * (now() - began), [this, round] {
      if (!round->is_finished) hash_stalled_ = true;
    });
  });
}

void DivergenceMonitor::ask_for_hash(NodeId id, int64_t revision, base::Reply<HashReply> reply) {
  const Standing standing = peers_.at(id).standing;
  const auto on_answer = [this, id, standing, reply](const Result<peer::Answer>& answer) {
    if (stopped_) return;
    reply({id, standing, parse_hash_answer(answer)});
  };
  const base::Duration timeout = kHashTimeout + base::read_time_max(store_.row_bytes());
  environment_.members->ask(*membership_.find(id), hash_question(membership_.cluster_id(), revision), timeout, on_answer);
}

// The last reply is this member's.
void DivergenceMonitor::finish_hashes(const HashRound& round, std::vector<HashReply> replies) {
  hash_running_ = hash_stalled_ = false;
  if (round.store_from != store_from_) return;
  const Result<HashAnswer> own = replies.back().hash;
  replies.pop_back();
  Votes votes(membership_.voter_count(), has_vote());
  std::set<NodeId> agreeing, differing;
  for (const auto& [id, standing, theirs] : replies) {
    if (!own.ok() || own->revision != round.point.revision || !theirs.ok()) continue;
    if (theirs->revision != own->revision || theirs->compact_revision != own->compact_revision) continue;
    votes.add(standing, theirs->hash, own->hash);
    (theirs->hash == own->hash ? agreeing : differing).insert(id);
  }
  if (votes.is_outvoted()) return set_state({Divergence::kDiverged, round.point.index}, "HashKV");
  const bool is_contested = !differing.empty() && !votes.has_majority();
  if (is_contested && round.step != HashStep::kOnePeer) dispute(round.point.index, differing, "HashKV");
  // Agreement at an older revision says nothing about the later ones.
  if (!is_contested && !agreeing.empty() && round.step != HashStep::kOlderRevision) {
    if (std::exchange(hash_needed_, false)) {
      base::log::info("the stored data matches that of another member", {{"revision", round.point.revision}});
    }
    if (accept_agreement(agreeing)) return;
  }
  const bool tries_older = round.step == HashStep::kAllPeers && (hash_needed_ || state_.kind == Divergence::kDisputed) &&
                           older_revision(round.point.revision);
  hash_step_ = tries_older ? HashStep::kOlderRevision : HashStep::kAllPeers;
  if (round.step == HashStep::kOnePeer || tries_older) return;
  has_compared_ = true;
  next_hash_at_ = now() + hash_pause_;
  hash_pause_ = std::clamp(2 * hash_pause_, kInterval, kHashPauseMax);
}

// --- the verdicts ---

// Withdraws the verdicts that the members with the same keys refute. Returns whether none is left.
bool DivergenceMonitor::accept_agreement(const std::set<NodeId>& agreeing) {
  const auto agrees = [&](NodeId id) {
    const auto peer = peers_.find(id);
    return agreeing.contains(id) && peer != peers_.end() && peer->second.checksums == Agreement::kAgrees;
  };
  Votes votes(membership_.voter_count(), has_vote());
  bool all_agree = !checksums_incomplete_ && go_voters_.empty();
  for (const auto& [id, peer] : peers_) {
    if (agrees(id)) votes.add(peer.standing, 0, 0);
    all_agree = all_agree && agrees(id);
  }
  if (votes.has_majority() || std::ranges::all_of(opponents_, agrees)) set_state({}, "HashKV");
  if (all_agree && state_.kind == Divergence::kNone) copy_.withdraw();
  return state_.kind == Divergence::kNone && !is_copy();
}

void DivergenceMonitor::dispute(Index index, const std::set<NodeId>& opponents, const char* evidence) {
  if (has_diverged()) return;
  opponents_.insert(opponents.begin(), opponents.end());
  set_state({Divergence::kDisputed, index}, evidence);
  save_verdict();
}

void DivergenceMonitor::drop_opponents(const std::function<bool(NodeId)>& is_out) {
  if (state_.kind != Divergence::kDisputed) return;
  std::erase_if(opponents_, is_out);
  if (!opponents_.empty()) return save_verdict();
  require_comparison(HashStep::kAllPeers);
  set_state({}, "no opponent is left");
}

void DivergenceMonitor::set_state(DivergenceState state, const char* evidence) {
  if (has_diverged() || state.kind == state_.kind) return;
  state_ = state;
  if (state.kind != Divergence::kDisputed) opponents_.clear();
  save_verdict();
  environment_.metrics.data_diverged.set(has_diverged() ? 1 : 0);
  environment_.metrics.data_disputed.set(state.kind == Divergence::kDisputed ? 1 : 0);
  if (state.kind == Divergence::kNone) {
    return base::log::info("this member's data agrees with the other members' again",
                           {{"evidence", std::string_view(evidence)}, base::log::shown()});
  }
  std::vector<base::log::Field> fields{{"local-member-id", base::hex(membership_.self().value())},
                                       {"index", state.index.value()},
                                       {"evidence", std::string_view(evidence)},
                                       base::log::shown()};
  if (has_diverged()) {
    base::log::write_fields(base::log::Level::kError, "this member's data differs from the majority; refusing client requests",
                            fields);
    return parts_.on_diverged();
  }
  const std::string remedy =
      "it sends no snapshots meanwhile; start any member that is down; if that does not decide, remove the wrong members, or "
      "stop them and restart the right ones without " +
      verdict_.path();
  fields.push_back({"remedy", remedy});
  base::log::write_fields(base::log::Level::kError, "this member's data differs from another member's, and no majority decides",
                          fields);
}

void DivergenceMonitor::save_verdict() {
  if (state_.kind == Divergence::kNone) return verdict_.withdraw();
  std::string line = std::string(has_diverged() ? kDivergedWord : kDisputedWord) + " " + base::hex(state_.index.value());
  for (const NodeId id : opponents_) line += " " + base::hex(id.value());
  verdict_.set(line + "\n");
}

// A file that makes no sense counts as a dispute with all other voters.
void DivergenceMonitor::load_verdict() {
  if (!verdict_.holds()) return;
  const std::vector<std::string> words = base::split(base::trimmed(*verdict_.text()), ' ');
  const Index index(words.size() > 1 ? base::parse_hex(words[1]).value_or(0) : 0);
  if (words[0] == kDivergedWord) return set_state({Divergence::kDiverged, index}, "stored verdict");
  std::set<NodeId> opponents;
  for (size_t i = 2; i < words.size(); ++i) {
    if (const std::optional<uint64_t> id = base::parse_hex(words[i])) opponents.emplace(*id);
  }
  for (const auto& [id, member] : membership_.members()) {
    if (words.size() <= 2 && id != membership_.self() && !member.is_learner) opponents.insert(id);
  }
  dispute(index, opponents, "stored verdict");
}

}  // namespace member
