#include "recovery/starter.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <set>
#include <utility>

#include "base/bytes.h"
#include "base/log.h"
#include "base/text/trimmed.h"
#include "base/verify.h"
#include "cluster/version.h"
#include "datadir/data_dir.h"
#include "datadir/unfinished_restore.h"
#include "peer/handshake.h"
#include "recovery/restored_id.h"
#include "recovery/volume.h"

namespace recovery {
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
constexpr size_t kRefusalBytesMax = 1024;
// A log that seemed damaged is read again after this pause, or ten times as long as the reading took.
constexpr base::Duration kInspectionPauseMin = std::chrono::seconds(2);
constexpr int kInspectionPauseFactor = 10;

cluster::Member member_with_urls(const std::vector<std::string>& urls) {
  cluster::Member member;
  member.peer_urls = urls;
  return member;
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

// Checks the invariants of README.md independently of decide(), before old data is set aside and a log is created.
void verify_bootstrap(const LocalState& local, const std::vector<Contact>& contacts, const discovery::Bootstrap& bootstrap) {
  VERIFY(!local.keeps_id() && !local.is_forced);
  const auto has_admitted_it = [&](const Contact& contact) {
    const Result<Report>& report = contact.answer;
    return report.ok() && report->runs() && report->cluster_id == bootstrap.cluster_id &&
           report->find(bootstrap.self) != nullptr;
  };
  if (std::ranges::any_of(contacts, has_admitted_it)) return;
  // Anything else is a founding.
  VERIFY(local.volume == VolumeState::kEmpty && local.has_listened && bootstrap.self == local.next_id);
  VERIFY(local.backup && local.backup->ok() && (*local.backup)->empty());
  std::vector<base::NodeId> ids;
  for (const cluster::Member& founder : bootstrap.founders) ids.push_back(founder.id);
  VERIFY(ids.size() == local.founders.size() && bootstrap.cluster_id == cluster::cluster_id(ids));
  for (const Contact& contact : contacts) {
    if (contact.founder_name == local.own.name) continue;
    VERIFY(contact.answer.ok() && contact.answer->state == Report::State::kEmpty);
    VERIFY(contact.founder_name.empty() || contact.answer->proposed_cluster_id == bootstrap.cluster_id);
  }
}

}  // namespace

Status Starter::open(const datadir::Survey& survey, bool draws_cluster_id) {
  if (started_at_) return inspect(survey, draws_cluster_id);
  Result<net::UrlsMap> founders = parse_founders(config_.initial_cluster);
  if (!founders.ok()) return founders.status();
  local_.founders = std::move(*founders);
  for (const auto& [name, urls] : local_.founders) contacts_.push_back({.founder_name = name, .urls = net::texts(urls)});
  if (Status inspected = inspect(survey, draws_cluster_id); !inspected.ok()) return inspected;
  for (const std::vector<std::string>& urls : survey.marks.seen_addresses) add_contact(urls);
  contacts_saved_ = contacts_.size();
  return {};
}

Status Starter::inspect(const datadir::Survey& survey, bool draws_cluster_id) {
  const bool has_listened = local_.has_listened;
  const std::string earlier_damage = local_.damage;
  unsaved_.reset();
  local_ = {.own = {.name = config_.name,
                    .peer_urls = net::texts(config_.advertise_peer_urls),
                    .token_digest = token_digest(config_.initial_cluster_token),
                    .founders_digest = founders_digest(local_.founders)},
            .listen_peer_urls = net::texts(config_.listen_peer_urls),
            .founders = local_.founders,
            .rejoins_after_removal = config_.rejoin_after_removal,
            .member_dir = datadir::whole_path(config_.member_dir()),
            .wal_dir = datadir::place_in_member(config_.data_dir, config_.effective_wal_dir()).empty()
                           ? datadir::whole_path(config_.wal_dir)
                           : ""};
  local_.has_listened = has_listened;
  describe_volume(config_, survey, &local_);
  log_fingerprint_ = survey.log.fingerprint;
  next_inspection_ = parts_.loop.clock().now() + std::max(kInspectionPauseMin, kInspectionPauseFactor * survey.took);
  if (Status renamed = draws_cluster_id ? rename_cluster(rng_.next() | 1) : Status(); !renamed.ok()) return renamed;
  for (const cluster::Member& peer : local_.own.members) add_contact(peer.peer_urls);
  if (!local_.own.members.empty() && !share_address(local_.known_as.peer_urls, local_.own.peer_urls)) {
    add_contact(local_.known_as.peer_urls);
  }
  for (const std::vector<std::string>& urls : local_.exclusion ? local_.exclusion->addresses : datadir::Addresses())
    add_contact(urls);
  if (local_.volume == VolumeState::kDamaged && !local_.is_forced && local_.damage != earlier_damage) {
    base::log::warn("the log is lost or damaged; this member can only join again under a new id", {{"error", local_.damage}});
  }
  return local_.keeps_id() ? Status() : take_next_id();
}

Status Starter::rename_cluster(uint64_t cluster_id) {
  VERIFY(local_.own.lineage.is_pending && !local_.restored_voters.empty() && cluster_id != 0);
  if (Status renamed = rename_restored_cluster(config_, parts_.disk, cluster_id); !renamed.ok()) return renamed;
  base::log::info("gave the restored cluster a new id", {{"cluster-id", base::hex(cluster_id)}, base::log::shown()});
  local_.own.cluster_id = cluster_id;
  log_fingerprint_ = datadir::log_fingerprint(config_, parts_.disk);
  return {};
}

void Starter::ask(Done done) {
  VERIFY(report().id != base::kNoNode);
  done_ = std::move(done);
  if (started_at_) return step();  // The answers of the last round are fresh.
  started_at_ = parts_.loop.clock().now();
  begin_round();
}

// A contact that is added during a round counts as silent in that round.
void Starter::add_contact(const std::vector<std::string>& urls) {
  if (urls.empty() || share_url(urls, local_.own.peer_urls)) return;
  if (contacts_.size() >= local_.founders.size() + kLearnedContactsMax) return;
  if (std::ranges::any_of(contacts_, [&](const Contact& known) { return share_url(known.urls, urls); })) return;
  contacts_.push_back({.founder_name = "", .urls = urls});
}

void Starter::begin_round() {
  VERIFY(reports_pending_ == 0);
  parts_.release_directory();
  const base::Instant now = parts_.loop.clock().now();
  local_.has_listened = now - started_at_.value() >= kElectionsToListen * std::chrono::milliseconds(config_.election_ms);
  local_.has_paused = now - started_at_.value() >= kRollbackPause;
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
  if (local_.volume != VolumeState::kEmpty && !local_.own.peer_urls.empty()) {
    question.fields.emplace_back("X-PeerURLs", local_.own.peer_urls.front());
  }
  // A member with a log starts without answers, so it waits less for them.
  const base::Duration election = std::chrono::milliseconds(config_.election_ms);
  const base::Duration timeout = local_.keeps_id() ? election : std::max(election, kReportTimeout);
  const auto on_response = [this, contact, path](const Result<peer::Answer>& answer) {
    if (!answer.ok()) return on_report(contact, answer.status());
    if (path == kMembersPath) {
      Result<Report> report = plain_report(*answer);
      const bool may_be_removed = report.ok() && local_.keeps_id() && report->cluster_id == local_.own.cluster_id &&
                                  report->find(local_.own.id) == nullptr;
      return may_be_removed ? ask_if_removed(contact, std::move(*report)) : on_report(contact, std::move(report));
    }
    if (answer->status == 404) return request_report(contact, kMembersPath);
    if (answer->status == 200) return on_report(contact, parse_report(answer->body));
    on_report(contact, Status(Code::kUnavailable, "HTTP status " + std::to_string(answer->status)));
  };
  parts_.members.ask(member_with_urls(contacts_[contact].urls), std::move(question), timeout, on_response);
}

// A member without `auto` does not list removed members, but it says so when one asks for a stream. This request names no
// receiver, so it opens none.
void Starter::ask_if_removed(size_t contact, Report report) {
  const peer::Identity us{local_.own.id, local_.own.cluster_id, std::string(cluster::kVersion), {}};
  peer::Question question;
  question.target = std::string(peer::kStreamPrefix) + std::string(path_of(peer::Channel::kMessage)) + "/";
  question.target += base::hex(us.self.value());
  question.fields = peer::request_fields(us, std::nullopt, {});
  const auto on_response = [this, contact, us, report = std::move(report)](const Result<peer::Answer>& answer) mutable {
    if (answer.ok() && peer::tells_of_removal(us, answer->status, answer->find("x-etcd-cluster-id"), answer->body)) {
      report.removed.insert(us.self);
    }
    on_report(contact, std::move(report));
  };
  parts_.members.ask(member_with_urls(contacts_[contact].urls), std::move(question), kReportTimeout, on_response);
}

void Starter::on_report(size_t contact, Result<Report> answer) {
  if (answer.ok() && (answer->state == Report::State::kPlain || answer->token_digest == local_.own.token_digest)) {
    for (const cluster::Member& member : answer->members) add_contact(member.peer_urls);
  }
  contacts_[contact].answer = std::move(answer);
  if (--reports_pending_ == 0) step();
}

// An operator may restore a backup into the directory of a waiting member, whether it was empty or its data was moved away. And
// a log may have seemed damaged only because its storage failed for a moment. The operator chooses a history by deleting its
// exclusion.
bool Starter::is_survey_outdated() {
  const std::string fingerprint = datadir::log_fingerprint(config_, parts_.disk);
  const bool is_new = std::exchange(log_fingerprint_, fingerprint) != fingerprint;
  if (fingerprint.empty()) return false;
  if (is_new) {
    base::log::info("found a log in the data directory", {{"wal-dir", config_.effective_wal_dir()}});
    local_.has_listened = false;
  }
  const bool is_stored = local_.exclusion && !local_.is_excluded_as(datadir::Exclusion::Kind::kRemoved);
  if (is_stored && parts_.disk.stat(config_.paths().exclusion()).status().code() == Code::kNotFound) return true;
  return is_new || (local_.volume == VolumeState::kDamaged && parts_.loop.clock().now() >= next_inspection_);
}

// The directory stays claimed until the decision is carried out.
void Starter::step() {
  if (const Status claimed = parts_.claim_directory(); !claimed.ok()) {
    return claimed.code() == Code::kUnavailable ? wait(std::string(claimed.text()), "") : finish(claimed);
  }
  if (is_survey_outdated()) return report_progress(Progress::kDirectoryChanged);
  // What is known of the log would be written into a directory that the operator has cleared.
  if (local_.keeps_id() && log_fingerprint_.empty()) {
    return wait("the log in " + config_.effective_wal_dir() + " has disappeared",
                "put it back, restore, or restart the member");
  }
  if (const Status saved = save_markers(); !saved.ok()) {
    return wait("cannot write to the data directory: " + std::string(saved.text()),
                "free some space, or fix the disk; a restart would forget what this member has learned");
  }
  // A quorum may consist of members that the log does not know yet.
  if (local_.is_forced && contacts_asked_ < contacts_.size()) return begin_round();
  VERIFY(!unsaved_ && (local_.volume != VolumeState::kEmpty || contacts_saved_ == contacts_.size()));
  report_progress(Progress::kAnswered);
}

void Starter::follow(const Decision& decision, Done done) {
  done_ = std::move(done);
  if (decision.action != Decision::Action::kReadBackup) {
    local_.proposed_cluster_id = decision.action == Decision::Action::kWait ? decision.cluster_id : 0;
    local_.gave_way = decision.gives_way ? decision.reason : "";
  }
  switch (decision.action) {
    case Decision::Action::kWait:
      return wait(decision.reason, decision.remedy, decision.meets_other_lineage);
    case Decision::Action::kRun:
      VERIFY(local_.is_forced || (local_.volume == VolumeState::kLog && !local_.exclusion));
      if (!decision.reason.empty()) {
        base::log::warn("no other member can join", {{"reason", decision.reason}, {"remedy", decision.remedy}});
      }
      return finish(Status());
    case Decision::Action::kRename:
      if (Status renamed = rename_cluster(decision.cluster_id); !renamed.ok()) return finish(renamed);
      return begin_round();
    case Decision::Action::kBootstrap:
      return finish(prepare_start(decision.bootstrap));
    case Decision::Action::kRequestJoin:
      return send_join_request(decision);
    case Decision::Action::kNewId:
      if (Status discarded = markers_.discard_next_member_id(); !discarded.ok()) return finish(discarded);
      base::log::warn("taking a new member id", {{"reason", decision.reason}});
      if (Status taken = take_next_id(); !taken.ok()) return finish(taken);
      return begin_round();
    case Decision::Action::kExclude:
    case Decision::Action::kReadmit:
      VERIFY(local_.volume == VolumeState::kLog);
      unsaved_ = decision;
      (void)save_markers();  // The next step tries again.
      return begin_round();
    case Decision::Action::kReadBackup:
      if (!parts_.read_backup) return begin_round();
      set_reason("reading the backup");
      parts_.release_directory();
      return parts_.read_backup([this](const BackupListing& backup) {
        if (!backup.ok() && local_.keeps_id()) {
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
  VERIFY(!local_.keeps_id() && local_.next_id != base::kNoNode);  // The request removes the former member.
  JoinRequest request;
  request.cluster_id = decision.cluster_id;
  request.token_proof = token_proof(config_.initial_cluster_token);
  request.member = member_with_urls(local_.own.peer_urls);
  request.member.id = local_.next_id;
  request.member.name = local_.own.name;
  request.address_proof = address_proof(config_.initial_cluster_token, request.cluster_id, request.member);
  peer::Question question;
  question.method = "POST";
  question.target = kJoinPath;
  question.body = to_json(request);
  const auto on_response = [this, url = decision.urls.front()](const Result<peer::Answer>& answer) {
    if (answer.ok() && answer->status == 200) return begin_round();
    const std::string why(answer.ok() ? base::trimmed(answer->body).substr(0, kRefusalBytesMax) : answer.status().text());
    wait("not admitted by " + url + " yet: " + why, "if this lasts, check 'etcdctl member list' and the log of that member");
  };
  parts_.release_directory();
  parts_.members.ask(member_with_urls(decision.urls), std::move(question), kJoinRequestTimeout, on_response);
}

// No decision is made on a fact that a restart would forget.
Status Starter::save_markers() {
  if (unsaved_) {
    const bool excludes = unsaved_->action == Decision::Action::kExclude;
    const std::optional<datadir::Exclusion> exclusion = excludes ? std::optional(unsaved_->exclusion) : std::nullopt;
    Status saved = markers_.set_exclusion(exclusion);
    if (saved.ok() && excludes) saved = take_next_id();
    if (!saved.ok()) return saved;
    local_.exclusion = exclusion;
    if (!excludes) base::log::info("the log may run again", {{"reason", unsaved_->reason}, base::log::shown()});
    if (!local_.keeps_id()) {
      base::log::warn("taking a new member id",
                      {{"reason", unsaved_->reason}, {"local-member-id", base::hex(local_.next_id.value())}});
    }
    unsaved_.reset();
  }
  // After a restart, the cluster may be out of reach, or no longer connect to this address.
  if (local_.volume != VolumeState::kEmpty || contacts_saved_ == contacts_.size()) return {};
  datadir::Addresses seen;
  for (size_t i = local_.founders.size(); i < contacts_.size(); ++i) seen.push_back(contacts_[i].urls);
  Status saved = markers_.set_seen_addresses(seen);
  if (saved.ok()) contacts_saved_ = contacts_.size();
  return saved;
}

// An id that was saved in an earlier attempt to join is kept.
Status Starter::take_next_id() {
  const Result<base::NodeId> id = markers_.next_member_id(rng_);
  if (id.ok()) local_.next_id = *id;
  return id.status();
}

Status Starter::prepare_start(const discovery::Bootstrap& bootstrap) {
  verify_bootstrap(local_, contacts_, bootstrap);
  base::log::info(bootstrap.founders.empty() ? "joining the cluster" : "founding the cluster",
                  {{"local-member-id", base::hex(bootstrap.self.value())},
                   {"cluster-id", base::hex(bootstrap.cluster_id)},
                   base::log::shown()});
  return prepare_first_start(config_, parts_.disk, bootstrap);
}

void Starter::set_reason(const std::string& reason, bool meets_other_lineage) {
  if (std::exchange(reason_, reason) != reason && parts_.on_reason) parts_.on_reason(reason, meets_other_lineage);
}

void Starter::wait(const std::string& reason, const std::string& remedy, bool meets_other_lineage) {
  set_reason(reason, meets_other_lineage);
  // The revision of a cluster that serves changes in each round.
  std::string wording = reason;
  if (meets_other_lineage) std::erase_if(wording, absl::ascii_isdigit);
  const base::Instant now = parts_.loop.clock().now();
  if (logged_reason_.empty() || now - logged_at_ >= (wording == logged_reason_ ? kLogIntervalMax : kLogIntervalMin)) {
    base::log::write(remedy.empty() ? base::log::Level::kInfo : base::log::Level::kWarn, "waiting to start",
                     {{"reason", reason}, {"remedy", remedy}, base::log::shown()});
    logged_reason_ = wording;
    logged_at_ = now;
  }
  parts_.release_directory();
  parts_.loop.after(kRoundInterval, [this] { begin_round(); });
}

void Starter::finish(Status status) {
  if (status.ok()) {
    if (local_.volume == VolumeState::kEmpty) local_.volume = VolumeState::kDamaged;  // It must not answer "empty" any more.
    (void)markers_.set_seen_addresses({});
    status = markers_.discard_next_member_id();
  }
  report_progress(status.ok() ? Result<Progress>(Progress::kHasLog) : status);
}

}  // namespace recovery
