#include "datadir/auto_start/starter.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "datadir/auto_start/exclusion.h"
#include "datadir/auto_start/incarnation.h"
#include "datadir/auto_start/replaced_clusters.h"
#include "datadir/auto_start/volume.h"
#include "datadir/data_dir.h"
#include "raft/raft.h"

namespace datadir::auto_start {
namespace {

using base::Code;
using base::Result;
using base::Status;

constexpr base::Duration kRoundInterval = std::chrono::milliseconds(250);
constexpr base::Duration kJoinRequestTimeout = std::chrono::seconds(15);
constexpr base::Duration kBackupAgeMax = std::chrono::seconds(5);
// The time between two log lines: the minimum if the reason has changed, otherwise the maximum.
constexpr base::Duration kLogIntervalMin = std::chrono::seconds(1), kLogIntervalMax = std::chrono::seconds(10);
// Members retry their connections every 100 ms; an attempt to a dead host takes an election timeout and a second.
constexpr int kElectionsToListen = 2;
constexpr size_t kErrorBodyBytesMax = 1024;
constexpr std::string_view kMembersPath = "/members";

cluster::Member member_with_urls(const std::vector<std::string>& urls) {
  cluster::Member member;
  member.peer_urls = urls;
  return member;
}

Result<Report> plain_report(const peer::Answer& answer) {
  Result<PeerMemberList> cluster = parse_members_response(answer);
  if (!cluster.ok()) return cluster.status();
  Report out;
  out.state = Report::State::kPlain;
  out.cluster_id = cluster->cluster_id;
  out.members = std::move(cluster->members);
  return out;
}

Result<net::UrlsMap> parse_founders(const std::string& initial_cluster) {
  Result<net::UrlsMap> founders = net::parse_urls_map(initial_cluster);
  if (!founders.ok()) {
    return Status(Code::kInvalidArgument, "error setting up initial cluster: " + std::string(founders.status().text()));
  }
  std::set<std::string> seen;
  for (const auto& [name, urls] : *founders) {
    if (name.empty()) return Status(Code::kInvalidArgument, "initial cluster " + initial_cluster + " has an empty name");
    for (const net::Url& url : urls) {
      if (seen.insert(url.text).second) continue;
      return Status(Code::kInvalidArgument, "initial cluster " + net::urls_map_text(*founders) + " has duplicate url");
    }
  }
  return founders;
}

}  // namespace

Status Starter::open(const WaitForLock& wait_for_lock) {
  Result<net::UrlsMap> founders = parse_founders(config_.initial_cluster);
  if (!founders.ok()) return founders.status();
  log_fingerprint_ = log_fingerprint(config_, parts_.disk);
  local_.name = config_.name;
  local_.peer_urls = net::texts(config_.advertise_peer_urls);
  local_.listen_peer_urls = net::texts(config_.listen_peer_urls);
  local_.founders = std::move(*founders);
  local_.rejoins_after_removal = config_.rejoin_after_removal;
  local_.token_digest = token_digest(config_.initial_cluster_token);
  for (const auto& [name, urls] : local_.founders) contacts_.push_back({.founder_name = name, .urls = net::texts(urls)});
  seen_.emplace(parts_.disk, parts_.loop, io::join(config_.data_dir, kSeenClusterFile));
  if (Status inspected = inspect(wait_for_lock); !inspected.ok()) return inspected;
  for (const std::string& line : base::split(seen_->text().value_or(""), '\n')) {
    const Result<net::Urls> urls = net::parse_urls(base::split(base::trimmed(line), ' '));
    if (urls.ok()) add_contact(net::texts(*urls));
  }
  return {};
}

Status Starter::inspect(const WaitForLock& wait_for_lock) {
  if (Status status = inspect_volume(config_, parts_.disk, wait_for_lock, &local_); !status.ok()) return status;
  local_.is_restored_alone = false;
  local_.replaced_clusters = read_replaced_clusters(parts_.disk, config_.member_dir(), config_.backup_url);
  if (local_.volume == VolumeState::kLog && !local_.restored_voters.empty()) {
    if (Status begun = begin_incarnation(); !begun.ok()) return begun;
  }
  for (const cluster::Member& peer : local_.peers) add_contact(peer.peer_urls);
  // The log may be all that is left, in a separate --wal-dir.
  exclusion_.emplace(parts_.disk, parts_.loop, exclusion_path(config_), Verdict::Directory::kCreate);
  if (local_.volume == VolumeState::kLog && exclusion_->holds() && !local_.is_forced) {
    Exclusion found = parse_exclusion(*exclusion_->text());
    local_.volume = found.volume;
    local_.damage = std::move(found.reason);
  }
  if (local_.volume == VolumeState::kLog) return {};
  if (local_.volume == VolumeState::kDamaged && !local_.is_forced) {
    base::log::warn("the log is lost or damaged; this member can only join again under a new id", {{"error", local_.damage}});
  }
  const Result<base::NodeId> id = next_member_id(config_, parts_.disk, rng_);
  if (id.ok()) local_.id = *id;
  return id.status();
}

base::Term Starter::term_of_the_time() const {
  const base::Term now(static_cast<uint64_t>(parts_.loop.clock().unix_ns() / 1'000'000'000));
  return std::max({local_.term + 1, now, raft::kRestoredTermMin});
}

// A restore computes the ids from the flags, so each one would get the same.
Status Starter::begin_incarnation() {
  const bool is_alone = local_.restored_voters.size() == 1;
  local_.is_restored_alone = is_alone;
  if (is_alone) local_.restored_voters.clear();  // There is no cluster id to agree on.
  // A forced start finds longer logs by the cluster id.
  const bool keeps_id =
      is_alone ? local_.cluster_id != cluster::cluster_id({local_.id}) : local_.is_forced || was_renamed(config_, parts_.disk);
  if (keeps_id) return {};
  const uint64_t cluster_id = rng_.next() | 1;
  return rename_cluster(cluster_id, is_alone ? term_of_the_time() : local_.term);
}

Status Starter::rename_cluster(uint64_t cluster_id, base::Term term) {
  if (Status renamed = rename_restored_cluster(config_, parts_.disk, cluster_id, term); !renamed.ok()) return renamed;
  base::log::info("gave the restored cluster a new id", {{"cluster-id", base::hex(cluster_id)}});
  local_.cluster_id = cluster_id;
  local_.term = term;
  log_fingerprint_ = log_fingerprint(config_, parts_.disk);
  return {};
}

void Starter::start(Done done) {
  VERIFY(local_.id != base::kNoNode);
  done_ = std::move(done);
  started_at_ = parts_.loop.clock().now();
  begin_round();
}

Report Starter::report() const {
  Report out;
  const bool is_empty = local_.volume == VolumeState::kEmpty;
  out.state = is_empty ? Report::State::kEmpty : Report::State::kHasData;
  out.id = local_.id;
  out.name = local_.name;
  out.token_digest = local_.token_digest;
  if (local_.volume == VolumeState::kLog) {
    out.cluster_id = local_.cluster_id;
    out.term = local_.term;
    out.last_term = local_.last_term;
    out.last_index = local_.last_index;
    out.members = local_.peers;
    out.lineage = local_.lineage;
  }
  if (local_.volume == VolumeState::kSuperseded) out.superseded = local_.damage;
  out.founders_digest = founders_digest(local_.founders);
  out.proposed_cluster_id = proposed_cluster_id_;
  return out;
}

// A contact that is added during a round counts as silent in that round.
void Starter::add_contact(const std::vector<std::string>& urls) {
  if (urls.empty() || share_url(urls, local_.peer_urls)) return;
  if (contacts_.size() >= local_.founders.size() + kLearnedContactsMax) return;
  if (std::ranges::any_of(contacts_, [&](const Contact& known) { return share_url(known.urls, urls); })) return;
  contacts_.push_back({.founder_name = "", .urls = urls});
  if (seen_ && local_.volume == VolumeState::kEmpty) remember_contacts();
}

// After a restart, the cluster may be out of reach, or no longer connect to this address.
void Starter::remember_contacts() {
  std::string lines;
  for (const Contact& contact : contacts_) {
    if (!contact.founder_name.empty()) continue;
    for (const std::string& url : contact.urls) lines += url + (&url == &contact.urls.back() ? "\n" : " ");
  }
  // While open() reads the file, the contacts are only a part of it.
  if (!seen_->text().value_or("").starts_with(lines)) seen_->set(std::move(lines));
}

void Starter::begin_round() {
  VERIFY(reports_pending_ == 0);
  const base::Instant now = parts_.loop.clock().now();
  local_.has_listened = now - started_at_ >= kElectionsToListen * std::chrono::milliseconds(config_.election_ms);
  if (now - backup_read_at_ > kBackupAgeMax) local_.backup.reset();
  if (!parts_.read_backup) local_.backup = std::vector<BackedUpCluster>();
  contacts_asked_ = contacts_.size();
  if (contacts_.empty()) return step();
  reports_pending_ = contacts_.size();
  for (size_t i = 0; i < contacts_.size(); ++i) request_report(i, kReportPath);
}

void Starter::request_report(size_t contact, std::string_view path) {
  peer::Question question;
  question.target = path;
  // An empty founder must learn of this member's data, also if its --initial-cluster does not list this member.
  if (local_.volume != VolumeState::kEmpty && !local_.peer_urls.empty()) {
    question.fields.emplace_back("X-PeerURLs", local_.peer_urls.front());
  }
  // A member with a log starts without answers, so it waits less for them.
  const base::Duration election = std::chrono::milliseconds(config_.election_ms);
  const base::Duration timeout = local_.volume == VolumeState::kLog ? election : std::max(election, kReportTimeout);
  const auto on_response = [this, contact, path](const Result<peer::Answer>& answer) {
    if (!answer.ok()) return on_report(contact, answer.status());
    if (path == kMembersPath) return on_report(contact, plain_report(*answer));
    if (answer->status == 404) return request_report(contact, kMembersPath);
    if (answer->status == 200) return on_report(contact, parse_report(answer->body));
    on_report(contact, Status(Code::kUnavailable, "HTTP status " + std::to_string(answer->status)));
  };
  parts_.members.ask(member_with_urls(contacts_[contact].urls), std::move(question), timeout, on_response);
}

void Starter::on_report(size_t contact, Result<Report> answer) {
  if (answer.ok() && (answer->state == Report::State::kPlain || answer->token_digest == local_.token_digest)) {
    for (const cluster::Member& member : answer->members) add_contact(member.peer_urls);
  }
  if (answer.ok()) contacts_[contact].last_report = *answer;
  contacts_[contact].answer = std::move(answer);
  if (--reports_pending_ == 0) step();
}

// An operator may restore a backup into the directory of a waiting member, whether it was empty or its data was moved away.
Status Starter::detect_restored_data() {
  const std::string fingerprint = log_fingerprint(config_, parts_.disk);
  if (std::exchange(log_fingerprint_, fingerprint) == fingerprint || fingerprint.empty()) return {};
  base::log::info("found a log in the data directory", {{"wal-dir", config_.effective_wal_dir()}});
  has_id_of_log_ = false;
  return inspect(nullptr);
}

void Starter::step() {
  if (const Status claimed = parts_.claim_directory(); !claimed.ok()) {
    return claimed.code() == Code::kUnavailable ? wait(std::string(claimed.text()), "") : finish(claimed);
  }
  decide_and_act();
  if (done_) parts_.release_directory();
}

void Starter::decide_and_act() {
  if (Status detected = detect_restored_data(); !detected.ok()) return finish(detected);
  // What is known of the log would be written into a directory that the operator has cleared.
  if (local_.volume == VolumeState::kLog && log_fingerprint_.empty()) {
    return wait("the log in " + config_.effective_wal_dir() + " has disappeared",
                "put it back, restore, or restart the member");
  }
  if (const Status saved = save_verdicts(); !saved.ok()) {
    return wait("cannot write to the data directory: " + std::string(saved.text()),
                "free some space, or fix the disk; a restart would forget what this member has learned");
  }
  // A quorum may consist of members that the log does not know yet.
  if (local_.is_forced && contacts_asked_ < contacts_.size()) return begin_round();
  const Decision decision = decide(local_, contacts_);
  if (decision.action != Decision::Action::kReadBackup) {
    proposed_cluster_id_ = decision.action == Decision::Action::kWait ? decision.cluster_id : 0;
  }
  switch (decision.action) {
    case Decision::Action::kWait:
      return wait(decision.reason, decision.remedy);
    case Decision::Action::kRun:
      if (!decision.reason.empty()) {
        base::log::warn("no other member can join", {{"reason", decision.reason}, {"remedy", decision.remedy}});
      }
      if (!local_.is_forced || local_.volume != VolumeState::kLog || local_.log_is_empty) return finish(Status());
      return finish(raise_term(config_, parts_.disk, term_of_the_time()));
    case Decision::Action::kRunFirst:
      return finish(raise_term(config_, parts_.disk, term_of_the_time()));
    case Decision::Action::kRename:
      if (Status renamed = rename_cluster(decision.cluster_id, local_.term); !renamed.ok()) return finish(renamed);
      return begin_round();
    case Decision::Action::kBootstrap:
      return finish(prepare_start(decision.bootstrap));
    case Decision::Action::kRequestJoin:
      return send_join_request(decision);
    case Decision::Action::kNewId:
      if (Status discarded = discard_next_member_id(config_, parts_.disk); !discarded.ok()) return finish(discarded);
      if (Status taken = take_new_id(decision.reason); !taken.ok()) return finish(taken);
      return begin_round();
    case Decision::Action::kExclude:
      exclude_log(decision);
      (void)save_verdicts();  // The next step tries again.
      return begin_round();
    case Decision::Action::kReadBackup:
      set_reason("reading the backup");
      return parts_.read_backup([this](const BackupListing& backup) {
        if (!backup.ok() && local_.is_restored_alone) {
          base::log::warn("cannot read the backup to check that this restore is the latest", {{"error", backup.status()}});
        }
        if (backup.ok()) last_listing_ = *backup;
        // A failed reading does not withdraw the clusters that an earlier one has found.
        local_.backup = last_listing_.empty() ? backup : BackupListing(last_listing_);
        backup_read_at_ = parts_.loop.clock().now();
        begin_round();  // The reading may have taken long.
      });
    case Decision::Action::kFail:
      return finish(Status(Code::kDataLoss, decision.reason));
  }
}

// The next round finds the result in the member list.
void Starter::send_join_request(const Decision& decision) {
  JoinRequest request;
  request.cluster_id = decision.cluster_id;
  request.token_proof = token_proof(config_.initial_cluster_token);
  request.member = member_with_urls(local_.peer_urls);
  request.member.id = local_.id;
  request.member.name = local_.name;
  peer::Question question;
  question.method = "POST";
  question.target = kJoinPath;
  question.body = to_json(request);
  const auto on_response = [this, url = decision.urls.front()](const Result<peer::Answer>& answer) {
    if (answer.ok() && answer->status == 200) return begin_round();
    const std::string why(answer.ok() ? base::trimmed(answer->body).substr(0, kErrorBodyBytesMax) : answer.status().text());
    wait("not admitted by " + url + " yet: " + why, "if this lasts, check 'etcdctl member list' and the log of that member");
  };
  parts_.members.ask(member_with_urls(decision.urls), std::move(question), kJoinRequestTimeout, on_response);
}

void Starter::exclude_log(const Decision& decision) {
  local_.volume = decision.volume;
  local_.damage = decision.reason;
  has_id_of_log_ = decision.volume != VolumeState::kSuperseded;  // That one waits, and needs no id.
  exclusion_->set(to_text(Exclusion{decision.volume, decision.reason}));
}

// No decision is made on a fact that a restart would forget.
Status Starter::save_verdicts() {
  if (!exclusion_->saved().ok()) return exclusion_->saved();
  if (!seen_->saved().ok()) return seen_->saved();
  return has_id_of_log_ ? take_new_id(local_.damage) : Status();
}

// An id that was saved in an earlier attempt to join is kept.
Status Starter::take_new_id(const std::string& reason) {
  const Result<base::NodeId> id = next_member_id(config_, parts_.disk, rng_);
  if (!id.ok()) return id.status();
  base::log::warn("taking a new member id", {{"reason", reason}, {"local-member-id", base::hex(id->value())}});
  local_.id = *id;
  has_id_of_log_ = false;
  return {};
}

Status Starter::prepare_start(const Bootstrap& bootstrap) {
  base::log::info(bootstrap.founders.empty() ? "joining the cluster" : "founding the cluster",
                  {{"local-member-id", base::hex(bootstrap.self.value())}, {"cluster-id", base::hex(bootstrap.cluster_id)}});
  return prepare_first_start(config_, parts_.disk, bootstrap);
}

void Starter::set_reason(const std::string& reason) {
  if (std::exchange(reason_, reason) != reason && parts_.on_reason) parts_.on_reason(reason);
}

void Starter::wait(const std::string& reason, const std::string& remedy) {
  set_reason(reason);
  const base::Instant now = parts_.loop.clock().now();
  if (logged_reason_.empty() || now - logged_at_ >= (reason == logged_reason_ ? kLogIntervalMax : kLogIntervalMin)) {
    base::log::write(remedy.empty() ? base::log::Level::kInfo : base::log::Level::kWarn, "waiting to start",
                     {{"reason", reason}, {"remedy", remedy}});
    logged_reason_ = reason;
    logged_at_ = now;
  }
  parts_.loop.after(kRoundInterval, [this] { begin_round(); });
}

void Starter::finish(Status status) {
  if (status.ok()) {
    local_.volume = VolumeState::kLog;  // It must not report itself as empty any more.
    seen_->withdraw();
    status = discard_next_member_id(config_, parts_.disk);
  }
  std::exchange(done_, nullptr)(status);
}

}  // namespace datadir::auto_start
