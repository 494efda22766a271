#include "member/integrity/lineage_keeper.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/brief_log.h"
#include "base/bytes.h"
#include "base/gather.h"
#include "base/log.h"
#include "cluster/member_client.h"

namespace member {
namespace {

using datadir::describe_lineage;
using datadir::Lineage;

constexpr base::Duration kLineagePauseMin = std::chrono::milliseconds(100), kLineagePauseMax = std::chrono::seconds(4);
constexpr base::Duration kLineageTimeout = std::chrono::seconds(2);
constexpr base::Duration kLineageLogInterval = std::chrono::seconds(10);
constexpr uint64_t kComparedEntries = 1024;    // at a connection; any request among them shows another history
constexpr uint64_t kComparedFileEntries = 64;  // few, so that the files still have the first
constexpr size_t kAnnouncedMax = 256;          // beyond it, only members are recorded

}  // namespace

LineageKeeper::LineageKeeper(Parts parts) : parts_(std::move(parts)), rng_(environment_.seed ^ membership_.cluster_id()) {}

base::Status LineageKeeper::recover(const datadir::DataDir& data, const storage::Engine& engine) {
  began_empty_ = parts_.revision() <= 1;
  const Lineage saved = data.marks.lineage_of(membership_.self());
  const auto has_published = [](const auto& member) { return !member.second.client_urls.empty(); };
  const bool is_restored = data.log.entries.empty() && data.snapshot.term == base::Term(1) &&
                           std::ranges::none_of(membership_.members(), has_published);
  if (is_restored || !data.bootstrap_members.empty()) {
    const base::Result<uint64_t> origin = datadir::state_digest(engine, parts_.revision());
    if (!origin.ok()) return origin.status();
    lineage_ = {0, true, *origin, saved.is_pending && is_restored ? saved.source : 0};
    if (*origin != 0 && environment_.members != nullptr) {
      guard_.emplace(environment_, membership_, parts_.consensus, parts_.maintainer, parts_.revision(), data.snapshot.index);
    }
  } else if (data.existing_members.empty() && saved.has_begun()) {
    lineage_ = saved;
    if (parts_.config.force_new_cluster) lineage_.extend_chain(rng_.next() | 1);
  }
  if (data.forced_after != base::Index(0)) lineage_.forced_after = data.forced_after;
  if (saved.has_begun() && saved != lineage_) save();
  return {};
}

void LineageKeeper::start() { schedule_round(); }

void LineageKeeper::set(Lineage lineage) {
  if (lineage.founding != lineage_.founding) {
    base::log::info("this member's history has a lineage", {{"lineage", describe_lineage(lineage)}});
  }
  lineage_ = std::move(lineage);
  save();
}

void LineageKeeper::save() {
  const base::Status saved = markers_.set_lineage(membership_.self(), lineage_);
  if (saved.ok()) return base::log::notice_end("lineage file", "saved the identity of the history");
  if (may_log()) {
    base::log::error("cannot save the identity of the history; will retry",
                     {{"error", saved}, base::log::begins("lineage file")});
  }
  environment_.loop.after(kLineageTimeout, [this] {
    if (!parts_.consensus.stopping()) save();
  });
}

void LineageKeeper::create() {
  set({last_publication_, false, lineage_.origin, lineage_.source, {last_publication_}, lineage_.forced_after});
}

void LineageKeeper::on_publication(std::string_view entry) {
  last_publication_ = datadir::digest_of_entry(entry);
  if (!lineage_.is_pending) return;
  // This member may replay a log that is older than its lineage.
  const auto leader = announced_.find(parts_.consensus.leader());
  if (leader == announced_.end() || leader->second.origin != lineage_.origin || leader->second.is_pending) return create();
  if (leader->second.has_begun()) return set(leader->second);
  lineage_ = {};  // The leader has none, but another member may.
  schedule_round();
}

void LineageKeeper::on_store_replaced() {
  if (!lineage_.is_pending) return;
  lineage_ = {};  // The snapshot covers the first publication.
  began_empty_ = true;
  schedule_round();
}

void LineageKeeper::page(std::string_view target, std::function<void(const std::string&)> done) const {
  const std::string page = base::hex(static_cast<uint64_t>(parts_.revision())) + " " + datadir::to_text(lineage_);
  const size_t query = target.find(kEntriesQuery), dash = target.find('-', query);
  if (dash == std::string_view::npos) return done(page);
  const size_t range = query + kEntriesQuery.size();
  const base::Index first(base::parse_hex(target.substr(range, dash - range)).value_or(0));
  const base::Index last =
      std::min(base::Index(base::parse_hex(target.substr(dash + 1)).value_or(0)), parts_.consensus.committed_index());
  if (last >= parts_.log().first_index()) return done(page + "\n" + marks_in_memory(parts_.log(), first, last));
  // That member is so far behind that a snapshot would replace its store. The helper thread also purges the files.
  const auto marks = std::make_shared<std::string>();
  environment_.helper.submit([marks, first, last, &disk = environment_.files,
                              dir = parts_.config.effective_wal_dir()] { *marks = marks_in_files(disk, dir, first, last); },
                             [marks, page, done = std::move(done)] { done(page + "\n" + *marks); });
}

std::string LineageKeeper::entries_query(base::Index first) const {
  return std::string(kEntriesQuery) + base::hex(first.value()) + "-" + base::hex(parts_.consensus.committed_index().value());
}

std::optional<LineageKeeper::Answer> LineageKeeper::parse_answer(const base::Result<peer::Answer>& response) const {
  if (!response.ok() || response->status != 200) return std::nullopt;
  const std::string_view body = response->body, line = body.substr(0, body.find('\n'));
  const size_t blank = line.find(' ');
  const std::optional<uint64_t> revision = base::parse_hex(line.substr(0, blank));
  if (!revision || blank == std::string_view::npos) return std::nullopt;
  const std::string_view marks = body.substr(std::min(line.size() + 1, body.size()));
  return Answer{static_cast<int64_t>(*revision), datadir::parse_lineage(line.substr(blank + 1)),
                first_different_entry(parts_.log(), parts_.consensus.committed_index(), marks), std::string(marks)};
}

void LineageKeeper::compare_before_snapshot(base::NodeId from, const std::function<void()>& done) {
  for (const cluster::Member& other : cluster::other_members(membership_)) {
    if (other.id != from) compare_logs(other.id);
  }
  compare_logs(from, done);
}

void LineageKeeper::compare_logs(base::NodeId id, const std::function<void()>& done) {
  const cluster::Member* const member = membership_.find(id);
  const auto other = announced_.find(id);
  const bool can_compare = environment_.members != nullptr && member != nullptr && lineage_.has_begun() &&
                           other != announced_.end() && other->second.has_begun();
  // A comparison that is under way is good enough for a stream, but may be too old for a snapshot.
  if (!can_compare || (done == nullptr && comparing_.contains(id))) return done != nullptr ? done() : void();
  comparing_.insert(id);
  const auto finish = [this, id, done](const std::optional<Answer>& answer) {
    end_comparison(id, answer);
    if (done != nullptr) done();
  };
  const base::Index committed = parts_.consensus.committed_index();
  // A member that stopped just after a snapshot of its log has its last request only in the files.
  const base::Index last = last_request_index();
  const bool needs_files = last < parts_.log().first_index();
  const base::Index first =
      needs_files ? last - std::min(last.value(), kComparedFileEntries)
                  : std::max(committed - std::min(committed.value(), kComparedEntries), parts_.log().first_index());
  peer::Question question;
  question.target = std::string(kLineagePage) + entries_query(first);
  const auto on_answer = [this, finish, first, last, needs_files](const base::Result<peer::Answer>& response) {
    const std::optional<Answer> answer = parts_.consensus.stopping() ? std::nullopt : parse_answer(response);
    if (!needs_files || !answer || answer->differs_at || answer->marks.empty()) return finish(answer);
    const auto judged = std::make_shared<Answer>(*answer);
    environment_.helper.submit(
        [judged, first, last, &disk = environment_.files, dir = parts_.config.effective_wal_dir()] {
          judged->differs_at = first_different_mark(marks_in_files(disk, dir, first, last), judged->marks);
        },
        [finish, judged] { finish(*judged); });
  };
  environment_.members->ask(*member, std::move(question), kLineageTimeout, on_answer);
}

void LineageKeeper::end_comparison(base::NodeId id, const std::optional<Answer>& answer) {
  comparing_.erase(comparing_.find(id));
  if (parts_.consensus.stopping() || !answer || datadir::are_in_conflict(lineage_, answer->lineage)) return;
  other_logs_.erase(id);
  if (!answer->differs_at) return;
  other_logs_[id] = *answer->differs_at;
  base::log::error("another member has committed other log entries; neither changes the other's data",
                   {{"remote-peer-id", base::hex(id.value())}, {"index", answer->differs_at->value()}});
  const auto is_voter = [this](const auto& other) {
    return membership_.find(other.first) != nullptr && !membership_.is_learner(other.first);
  };
  if (2 * static_cast<size_t>(std::ranges::count_if(other_logs_, is_voter)) > membership_.voter_count())
    leave_lineage(*answer->differs_at);
}

// A leader repeats what is dropped here. One that this member follows already is not held up.
bool LineageKeeper::may_have_other_log(const raft::Message& message) const {
  using raft::MessageType;
  if (other_logs_.contains(message.from)) return true;
  const bool is_of_leader = message.type == MessageType::kApp || message.type == MessageType::kHeartbeat;
  if (is_of_leader && parts_.consensus.leader() == base::kNoNode && comparing_.contains(message.from)) return true;
  // Open connections were admitted under the old lineage.
  const auto other = has_left_lineage_ ? announced_.find(message.from) : announced_.end();
  return other != announced_.end() && datadir::are_in_conflict(lineage_, other->second);
}

bool LineageKeeper::may_log() {
  const base::Instant now = environment_.loop.clock().now();
  if (now < next_log_at_) return false;
  next_log_at_ = now + kLineageLogInterval;
  return true;
}

bool LineageKeeper::admits(base::NodeId from, std::string_view text) {
  const Lineage other = datadir::parse_lineage(text);
  const bool is_member = membership_.find(from) != nullptr;
  const bool is_first_contact = !announced_.contains(from);
  if (is_member || announced_.size() < kAnnouncedMax) announced_[from] = other;
  if (!datadir::are_in_conflict(lineage_, other)) {
    const std::string id = base::hex(from.value());
    if (other.is_known()) base::log::notice_end("history of " + id, "member " + id + " has this member's history now");
    if (!other.has_begun()) other_logs_.erase(from);  // It has started again without its data.
    if (is_first_contact) compare_logs(from);         // Its messages may be posted before a stream is open.
    return true;
  }
  log_other_lineage(from, other);
  if (may_exchange_snapshot(from, other)) return true;
  if (is_member) adopt_if_logs_match(from, other);
  if (is_outvoted()) parts_.on_outvoted();
  return false;
}

// A member that was restored beside its own cluster joins it again where Go etcd does: by a snapshot of the leader.
bool LineageKeeper::may_exchange_snapshot(base::NodeId with, const Lineage& other) {
  if (lineage_.is_pending) return other.has_begun() && guard_ && guard_->classify(with) == RestoreGuard::Sender::kSource;
  return other.is_pending && parts_.leads_without(with) && parts_.log().term(parts_.log().first_index() - 1) > base::Term(1);
}

// A member without a lineage that has never run in this restored cluster may still have the log from before the restore.
bool LineageKeeper::may_bring_back_old_log(const raft::Message& message) const {
  if (lineage_.origin == 0 || (message.type != raft::MessageType::kVote && message.type != raft::MessageType::kPreVote))
    return false;
  const auto other = announced_.find(message.from);
  const cluster::Member* const member = membership_.find(message.from);
  return other != announced_.end() && !other->second.is_known() && member != nullptr && member->client_urls.empty();
}

bool LineageKeeper::accepts(const raft::Message& message) {
  if (may_have_other_log(message)) return false;
  if (!lineage_.is_pending || !guard_) return !may_bring_back_old_log(message);
  const auto other = announced_.find(message.from);
  if (other == announced_.end() || (other->second.is_known() && !datadir::are_in_conflict(lineage_, other->second)))
    return true;
  if (guard_->accepts(message)) return true;
  if (guard_->classify(message.from) != RestoreGuard::Sender::kUnknown) log_other_lineage(message.from, other->second);
  return false;
}

uint64_t LineageKeeper::entry_digest(base::Index index) const {
  const raft::Log& log = parts_.log();
  const bool is_at_hand = index >= log.first_index() && index <= std::min(log.last_index(), parts_.consensus.committed_index());
  if (!is_at_hand) return 0;
  const raft::Entry& entry = log.at(index);
  return entry.type == raft::EntryType::kNormal && !entry.payload().empty() ? datadir::digest_of_entry(entry.payload()) : 0;
}

base::Index LineageKeeper::last_request_index() const {
  base::Index index = parts_.consensus.committed_index();
  while (index >= parts_.log().first_index() && entry_digest(index) == 0) index = index - 1;
  return index;
}

// A request has a random id, so two logs with the same request at one index are equal up to there.
void LineageKeeper::adopt_if_logs_match(base::NodeId id, const Lineage& other) {
  const base::Instant now = environment_.loop.clock().now();
  if (!lineage_.has_begun() || !other.has_begun() || parts_.consensus.leader() != base::kNoNode) return;
  // A diverged member may have appended their entries to different ones, because the terms were equal.
  if (replace_ != nullptr) return;
  // Older data does not know its origin. But members that began one log from different states have different data.
  if (lineage_.founding == other.founding || now < next_comparison_at_[id]) return;
  next_comparison_at_[id] = now + kLineageTimeout;
  const base::Index index = last_request_index();
  const uint64_t digest = entry_digest(index);
  if (digest == 0) return;
  peer::Question question;
  question.target = std::string(kEntryDigestPage) + base::hex(index.value());
  const auto on_answer = [this, digest, other](const base::Result<peer::Answer>& answer) {
    const bool matches = answer.ok() && answer->status == 200 && answer->body == base::hex(digest);
    if (matches && !parts_.consensus.stopping() && parts_.consensus.leader() == base::kNoNode) set(other);
  };
  environment_.members->ask(*membership_.find(id), std::move(question), kLineageTimeout, on_answer);
}

void LineageKeeper::log_other_lineage(base::NodeId from, const Lineage& other) {
  if (!may_log()) return;
  base::log::error("another member has the same cluster id but another history; neither changes the other's data",
                   {{"remote-peer-id", base::hex(from.value())},
                    {"local-lineage", describe_lineage(lineage_)},
                    {"remote-lineage", describe_lineage(other)},
                    {"local-revision", parts_.revision()},
                    {"remedy",
                     "decide which data to keep; stop the members of the other history, move their data directories away, and "
                     "add them again; if the members that you keep are no quorum, first restart one with --force-new-cluster"},
                    base::log::begins("history of " + base::hex(from.value()))});
}

bool LineageKeeper::is_outvoted() const {
  const auto is_foreign_voter = [this](const auto& entry) {
    const auto& [id, other] = entry;
    return membership_.find(id) != nullptr && !membership_.is_learner(id) && datadir::are_in_conflict(lineage_, other);
  };
  return 2 * static_cast<size_t>(std::ranges::count_if(announced_, is_foreign_voter)) > membership_.voter_count();
}

void LineageKeeper::when_replaceable(std::function<void()> replace) {
  replace_ = std::move(replace);
  pause_ = base::Duration(0);
  schedule_round();
}

void LineageKeeper::schedule_round() {
  const bool has_question = replace_ != nullptr || !lineage_.is_known();
  if (!has_question || environment_.members == nullptr || std::exchange(is_round_due_, true)) return;
  environment_.loop.after(pause_, [this] {
    if (!parts_.consensus.stopping()) ask_members();
  });
  pause_ = std::clamp(2 * pause_, kLineagePauseMin, kLineagePauseMax);
}

void LineageKeeper::ask_members() {
  using Response = base::Result<peer::Answer>;
  const std::vector<cluster::Member> others = cluster::other_members(membership_);
  const auto ask = [this](const cluster::Member& member, const base::Reply<Response>& reply) {
    peer::Question question;
    question.target = kLineagePage;
    if (replace_ != nullptr) question.target += entries_query(parts_.log().first_index());
    environment_.members->ask(member, std::move(question), kLineageTimeout, reply);
  };
  const bool asks_for_entries = replace_ != nullptr;
  const int64_t own_revision = parts_.revision();
  base::gather<Response>(others, ask, [this, others, own_revision, asks_for_entries](const std::vector<Response>& responses) {
    if (parts_.consensus.stopping()) return;
    Answers answers;
    for (size_t i = 0; i < others.size(); ++i) {
      if (std::optional<Answer> answer = parse_answer(responses[i])) answers[others[i].id] = std::move(*answer);
    }
    if (!parts_.consensus.is_mid_entry() && !parts_.consensus.installing()) {
      if (!lineage_.is_known()) adopt_or_create(answers);
      if (replace_ && asks_for_entries) judge_replacement(answers, own_revision);
    }
    is_round_due_ = false;
    schedule_round();
  });
}

void LineageKeeper::adopt_or_create(const Answers& answers) {
  if (parts_.consensus.leader() == base::kNoNode || membership_.find(membership_.self()) == nullptr) return;
  for (const auto& [id, answer] : answers) {
    const bool is_vouched_for = (began_empty_ && id == parts_.consensus.leader()) || parts_.has_same_data(id);
    // A member whose log ends before a forced start may be one that it has removed.
    const bool has_reached_it = parts_.consensus.applied_index() > answer.lineage.forced_after;
    if (answer.lineage.has_begun() && is_vouched_for && has_reached_it) return set(answer.lineage);
  }
  const auto leaves_it_to_us = [&](const auto& member) {
    if (member.first == membership_.self()) return !member.second.is_learner;
    const auto answer = answers.find(member.first);
    return answer != answers.end() && !answer->second.lineage.is_known() &&
           (member.second.is_learner || member.first > membership_.self());
  };
  // A member that replays the log has an outdated membership.
  const bool is_current = parts_.consensus.applied_index() >= parts_.consensus.committed_index();
  if (is_current && last_publication_ != 0 && std::ranges::all_of(membership_.members(), leaves_it_to_us)) create();
}

// The entries that show the difference leave the memory in time, so the finding is stored, as a lineage.
void LineageKeeper::leave_lineage(base::Index differs_at) {
  base::log::error("the majority has other log entries, and so another history; it was probably put back to earlier copies",
                   {{"index", differs_at.value()}, base::log::shown()});
  // Members that have stayed on one history find together again, by adopt_if_logs_match().
  const uint64_t founding = rng_.next() | 1;
  has_left_lineage_ = true;
  set({founding, false, lineage_.origin, lineage_.source, {founding}, lineage_.forced_after});
  other_logs_.clear();
  if (is_outvoted()) parts_.on_outvoted();
}

void LineageKeeper::judge_replacement(const Answers& answers, int64_t own_revision) {
  size_t sharing = 0;
  std::vector<base::Index> differences;
  const Answer* furthest = nullptr;
  for (const auto& [id, answer] : answers) {
    if (membership_.is_learner(id) || !datadir::may_be_replaced(lineage_, answer.lineage)) continue;
    if (answer.differs_at) {
      differences.push_back(*answer.differs_at);
      continue;
    }
    ++sharing;
    if (furthest == nullptr || answer.revision > furthest->revision) furthest = &answer;
  }
  if (2 * differences.size() > membership_.voter_count()) leave_lineage(std::ranges::min(differences));
  const bool is_shared = furthest != nullptr && 2 * sharing > membership_.voter_count();
  keeps_store_ = !is_shared || furthest->revision < own_revision;
  if (!keeps_store_) {
    set(furthest->lineage);
    return std::exchange(replace_, nullptr)();
  }
  if (!may_log()) return;
  base::log::error("keeping the store, which may be the only copy of its data",
                   {{"reason", is_shared ? "it is ahead of the majority's" : "no majority shows that it shares its history"},
                    {"local-lineage", describe_lineage(lineage_)},
                    {"local-revision", own_revision},
                    {"remedy",
                     "if the majority is right, replace this member; if this member is right, stop the others, restart it with "
                     "--force-new-cluster, and add them again"}});
}

}  // namespace member
