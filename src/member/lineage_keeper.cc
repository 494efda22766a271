#include "member/lineage_keeper.h"

#include <algorithm>
#include <utility>

#include "base/bytes.h"
#include "base/gather.h"
#include "base/log.h"
#include "cluster/member_client.h"
#include "datadir/auto_start/protocol.h"
#include "storage/keyspace.h"

namespace member {
namespace {

using datadir::describe_lineage;
using datadir::Lineage;

constexpr base::Duration kLineagePauseMin = std::chrono::milliseconds(100), kLineagePauseMax = std::chrono::seconds(4);
constexpr base::Duration kLineageTimeout = std::chrono::seconds(2);
constexpr base::Duration kLineageLogInterval = std::chrono::seconds(10);

}  // namespace

LineageKeeper::LineageKeeper(Parts parts)
    : parts_(std::move(parts)),
      file_(environment_.files, environment_.loop, datadir::lineage_path(parts_.config.member_dir())),
      rng_(environment_.seed ^ membership_.cluster_id()) {}

base::Status LineageKeeper::recover(const datadir::DataDir& data, const storage::Engine& engine) {
  const auto row = storage::read_row(parts_.backend, storage::Bucket::kMeta, datadir::kLineageRow);
  if (!row.ok()) return row.status();
  stored_chain_ = datadir::parse_chain(row->value_or(""));
  began_empty_ = parts_.revision() <= 1;
  const Lineage saved = datadir::read_lineage(environment_.files, parts_.config.member_dir(), membership_.self());
  const auto has_published = [](const auto& member) { return !member.second.client_urls.empty(); };
  const bool is_restored = data.log.entries.empty() && data.snapshot.term == base::Term(1) &&
                           std::ranges::none_of(membership_.members(), has_published);
  if (is_restored || !data.bootstrap_members.empty()) {
    const base::Result<uint64_t> origin = datadir::state_digest(engine, parts_.revision());
    if (!origin.ok()) return origin.status();
    lineage_ = {0, true, *origin, saved.is_pending && is_restored ? saved.source : 0, stored_chain_};
  } else if (data.existing_members.empty() && saved.has_begun()) {
    lineage_ = saved;
    if (parts_.config.force_new_cluster) lineage_.extend_chain(rng_.next() | 1);
    set(lineage_);
  }
  if (saved.has_begun() && !lineage_.has_begun()) file_.withdraw();
  return {};
}

void LineageKeeper::start() { schedule_round(); }

void LineageKeeper::set(Lineage lineage) {
  if (lineage.founding != lineage_.founding) {
    base::log::info("this member's history has a lineage", {{"lineage", describe_lineage(lineage)}});
  }
  lineage_ = std::move(lineage);
  file_.set(datadir::lineage_file_text(membership_.self(), lineage_));
  write_row();
}

void LineageKeeper::write_row() {
  if (!lineage_.has_begun() || !datadir::auto_start::is_enabled(parts_.config)) return;
  storage::put_row(parts_.backend, storage::Bucket::kMeta, datadir::kLineageRow, datadir::chain_text(lineage_.chain));
}

void LineageKeeper::on_publication(std::string_view entry) {
  if (!lineage_.is_pending) return;
  Lineage begun = lineage_;
  begun.is_pending = false;
  begun.founding = datadir::digest_of_entry(entry);
  begun.extend_chain(begun.founding);
  set(std::move(begun));
}

void LineageKeeper::on_store_replaced() {
  if (!lineage_.is_pending) return write_row();
  lineage_ = {};  // The snapshot covers the first publication.
  began_empty_ = true;
  schedule_round();
}

std::string LineageKeeper::page() const {
  return base::hex(static_cast<uint64_t>(parts_.revision())) + " " + datadir::to_text(lineage_);
}

bool LineageKeeper::may_log() {
  const base::Instant now = environment_.loop.clock().now();
  if (now < next_log_at_) return false;
  next_log_at_ = now + kLineageLogInterval;
  return true;
}

bool LineageKeeper::admits(base::NodeId from, std::string_view text) {
  const Lineage other = datadir::parse_lineage(text);
  if (!datadir::are_in_conflict(lineage_, other)) {
    if (lineage_.is_pending && other.has_begun() && lineage_.origin == other.origin) parts_.on_same_origin();
    foreign_.erase(from);
    return true;
  }
  if (membership_.find(from) != nullptr) foreign_.insert(from);
  if (is_outvoted()) parts_.on_outvoted();
  if (may_log()) {
    base::log::error(
        "another member has the same cluster id but another history; neither changes the other's data",
        {{"remote-peer-id", base::hex(from.value())},
         {"local-lineage", describe_lineage(lineage_)},
         {"remote-lineage", describe_lineage(other)},
         {"local-revision", parts_.revision()},
         {"remedy",
          "decide which data to keep; stop the members of the other history, move their data directories away, and "
          "add them again; if the members that you keep are no quorum, first restart one with --force-new-cluster"}});
  }
  return false;
}

bool LineageKeeper::is_outvoted() const {
  const auto is_voter = [this](base::NodeId id) { return membership_.find(id) != nullptr && !membership_.is_learner(id); };
  return 2 * static_cast<size_t>(std::ranges::count_if(foreign_, is_voter)) > membership_.voter_count();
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
    environment_.members->ask(member, std::move(question), kLineageTimeout, reply);
  };
  base::gather<Response>(others, ask, [this, others, own_revision = parts_.revision()](const std::vector<Response>& responses) {
    if (parts_.consensus.stopping()) return;
    Answers answers;
    for (size_t i = 0; i < others.size(); ++i) {
      if (!responses[i].ok() || responses[i]->status != 200) continue;
      const std::string_view body = responses[i]->body;
      const size_t blank = body.find(' ');
      const std::optional<uint64_t> revision = base::parse_hex(body.substr(0, blank));
      if (!revision || blank == std::string_view::npos) continue;
      answers[others[i].id] = {static_cast<int64_t>(*revision), datadir::parse_lineage(body.substr(blank + 1))};
    }
    // Rows are put only between entries, and not into a store that is being replaced.
    if (!parts_.consensus.is_mid_entry() && !parts_.consensus.installing()) {
      if (!lineage_.is_known()) adopt_or_draw(answers);
      if (replace_) judge_replacement(answers, own_revision);
    }
    is_round_due_ = false;
    schedule_round();
  });
}

void LineageKeeper::adopt_or_draw(const Answers& answers) {
  if (parts_.consensus.leader() == base::kNoNode || membership_.find(membership_.self()) == nullptr) return;
  for (const auto& [id, answer] : answers) {
    const bool is_vouched_for = (began_empty_ && id == parts_.consensus.leader()) || parts_.has_same_data(id);
    if (answer.lineage.has_begun() && is_vouched_for) return set(answer.lineage);
  }
  const auto leaves_it_to_us = [&](const auto& member) {
    if (member.first == membership_.self()) return !member.second.is_learner;
    const auto answer = answers.find(member.first);
    return answer != answers.end() && !answer->second.lineage.is_known() &&
           (member.second.is_learner || member.first > membership_.self());
  };
  // A member that replays the log has an outdated membership.
  const bool is_current = parts_.consensus.applied_index() >= parts_.consensus.committed_index();
  if (!is_current || !std::ranges::all_of(membership_.members(), leaves_it_to_us)) return;
  Lineage drawn{rng_.next() | 1, false, 0, 0, stored_chain_};
  drawn.extend_chain(drawn.founding);
  set(std::move(drawn));
}

void LineageKeeper::judge_replacement(const Answers& answers, int64_t own_revision) {
  size_t sharing = 0;
  const Answer* furthest = nullptr;
  for (const auto& [id, answer] : answers) {
    if (membership_.is_learner(id) || !datadir::may_be_replaced(lineage_, answer.lineage)) continue;
    ++sharing;
    if (furthest == nullptr || answer.revision > furthest->revision) furthest = &answer;
  }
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
