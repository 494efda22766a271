#include "datadir/survey.h"

#include <algorithm>
#include <array>
#include <map>

#include "cluster/v2_store_json.h"
#include "datadir/data_dir.h"
#include "datadir/force_new_cluster.h"
#include "datadir/proof/log_verdict.h"
#include "datadir/read_errors.h"
#include "datadir/repair/reached_index.h"
#include "datadir/repair/set_aside.h"
#include "datadir/repair/store_finding.h"
#include "datadir/takeover/old_tools.h"
#include "datadir/unfinished_restore.h"
#include "datadir/upgrade.h"
#include "etcdserver.pb.h"
#include "storage/damage.h"
#include "storage/snap/snap.h"
#include "wire/codec.h"

namespace datadir {
namespace {

using base::Code;
using base::NodeId;
using base::Result;
using base::Status;
using Found = Survey::Log::State;

constexpr size_t kFingerprintBytes = 4096;

// The members of the newest readable .snap file, updated by the log's conf changes.
std::map<NodeId, cluster::Member> members_outside_store(const cluster::Config& config, io::Disk& disk,
                                                        const storage::WalContents& log) {
  std::map<NodeId, cluster::Member> members;
  const auto snap = storage::SnapDir(disk, config.snap_dir()).read_newest([](const auto&, const auto&) { return Status(); });
  const Result<cluster::V2Snapshot> v2 = cluster::parse_v2_store_json(snap.ok() && *snap ? (*snap)->data : "");
  if (v2.ok()) {
    for (const cluster::Member& member : v2->members) members[member.id] = member;
  }
  for (const storage::WalEntry& entry : log.entries) {
    if (entry.type != storage::kEntryConfChange || entry.data == nullptr) continue;
    const Result<raft::ConfChange> change = raft::decode_conf_change(*entry.data);
    if (!change.ok() || change->type == raft::ConfChangeType::kRemoveNode) continue;
    const Result<cluster::ConfChangeContext> context = cluster::parse_conf_change_context(change->context);
    if (!context.ok()) continue;
    cluster::Member& member = members[change->node_id];
    member.id = change->node_id;
    if (!context->member.name.empty()) member.name = context->member.name;
    // The change may have been rejected when it was applied, so earlier URLs stay candidates.
    for (const std::string& url : context->member.peer_urls) {
      if (std::ranges::count(member.peer_urls, url) == 0) member.peer_urls.insert(member.peer_urls.begin(), url);
    }
  }
  return members;
}

// Empty if the log names no other member.
std::vector<cluster::Member> find_peers(const cluster::Config& config, std::map<NodeId, cluster::Member> members,
                                        const raft::ConfState& at_start, const storage::WalContents& log, NodeId self) {
  Result<raft::ConfState> state = conf_state_after(at_start, log.start.index, log.entries);
  if (!state.ok()) return {};
  std::vector<NodeId>& ids = state->voters;
  ids.insert(ids.end(), state->learners.begin(), state->learners.end());
  std::erase(ids, self);
  if (ids.empty()) return {};

  std::vector<cluster::Member> peers;
  for (auto& [id, member] : members) {
    if (std::ranges::count(ids, id) > 0) peers.push_back(std::move(member));
  }
  const Result<net::UrlsMap> configured = net::parse_urls_map(config.initial_cluster);
  if (!configured.ok()) return peers;
  for (const auto& [name, urls] : *configured) {
    cluster::Member member;
    member.name = name;
    for (const net::Url& url : urls) {
      const auto has_url = [&url](const cluster::Member& peer) { return std::ranges::count(peer.peer_urls, url.text) > 0; };
      if (std::ranges::none_of(peers, has_url)) member.peer_urls.push_back(url.text);
    }
    if (name != config.name && !member.peer_urls.empty()) peers.push_back(std::move(member));
  }
  return peers;
}

// Members also append entries of their own, as at each start and election.
bool is_client_write(const storage::WalEntry& entry) {
  using wire::Op;
  constexpr std::array kOwnOps = {Op::kNone,       Op::kCompaction,        Op::kLeaseRevoke,
                                  Op::kAlarm,      Op::kLeaseCheckpoint,   Op::kAuthenticate,
                                  Op::kAuthStatus, Op::kClusterVersionSet, Op::kClusterMemberAttrSet};
  wire::InternalRequest request;
  return entry.type == storage::kEntryNormal && entry.data != nullptr && wire::parse(*entry.data, request) &&
         std::ranges::count(kOwnOps, request.op) == 0;
}

class Surveyor {
 public:
  Surveyor(const cluster::Config& config, io::Disk& disk, Survey& out, SurveyedFiles& files)
      : config_(config), disk_(disk), out_(out), files_(files) {}

  void run(const WaitForLock& wait, bool reads_whole_store) {
    if (config_.is_auto()) out_.log.fingerprint = log_fingerprint(config_, disk_);
    // The store comes first, because this waits for another process that uses the directory.
    read_store(wait, reads_whole_store);
    out_.marks = files_.marks = Markers(disk_, paths_.member).read(config_.backup_url);
    out_.lineage = out_.marks.lineage;
    read_snap_folder();
    const Result<bool> has_wal = has_log(config_, disk_), has_default_wal = storage::Wal::exists(disk_, paths_.default_wal());
    out_.log.is_at_default_place = has_default_wal.ok() && *has_default_wal;
    out_.log.exists = !has_wal.ok() || *has_wal;
    if (!has_wal.ok()) {
      set_unreadable(has_wal.status());
    } else if (*has_wal) {
      read_log();
      inspect_takeover();
    } else {
      look_for_traces();
    }
  }

 private:
  void read_store(const WaitForLock& wait, bool reads_all) {
    Result<FoundStore> found = find_store(disk_, config_, wait, &search_);
    // One read that fails must not cost a sound store.
    if (!found.ok() && storage::is_unreadable(found.status())) found = find_store(disk_, config_, wait, &search_);
    if (Status read = found.ok() && reads_all ? find_unreadable_block(disk_, config_) : Status(); !read.ok()) found = read;
    out_.store = {.error = found.status(), .has_folder = disk_.stat(paths_.store()).ok(), .database = search_.database};
    if (!found.ok()) return;
    files_.store = std::move(*found);
    out_.store.kind = files_.store.kind;
    out_.store.path = files_.store.path;
    out_.store.head = files_.store.head;
    out_.store.unsupported = check_versions(files_.store.head);
  }

  void read_snap_folder() {
    using Folder = Survey::SnapFolder;
    const Result<std::vector<std::string>> names = disk_.list(paths_.snap());
    if (names.status().code() == Code::kNotFound) out_.snap_folder = Folder::kMissing;
    if (names.ok() && names->empty()) out_.snap_folder = Folder::kEmpty;
    if (names.ok() && *names == std::vector{io::base_name(paths_.probe())}) out_.snap_folder = Folder::kOnlyProbe;
  }

  void set_unreadable(const Status& error) {
    out_.log.state = error.code() == Code::kDataLoss || error.code() == Code::kNotFound ? Found::kDamaged : Found::kUnknown;
    out_.log.error = out_.log.misfit = error;
  }

  void read_log() {
    Result<storage::Wal::Read> read = search_.log
                                          ? std::move(*search_.log)
                                          : storage::Wal::read_newest(disk_, config_.effective_wal_dir(), wal_options(config_));
    if (read.ok() && files_.store.follows_go()) read = complete_old_log(disk_, config_, files_.store.head, std::move(*read));
    if (read.ok()) {
      inspect_log(read->contents);
      files_.log = std::move(*read);
    } else {
      set_unreadable(read.status());
    }
  }

  void inspect_takeover() {
    if (!out_.store.error.ok() || !out_.log.misfit.ok() || !files_.log) return;
    out_.store.takeover = files_.legacy.inspect(disk_, config_, files_.store, files_.log->contents);
  }

  Status check_fit(const storage::WalContents& log) const {
    return check_log_of_store(disk_, config_, files_.store, log.start, log);
  }

  // After a repair of the store, or the next export, nothing would show how far it had got.
  Status check_remains(const storage::WalContents& log) const {
    const FoundStore& store = files_.store;
    const bool is_usable =
        store.kind == FoundStore::Kind::kOurs ? store.head.index >= log.start.index : store.kind == FoundStore::Kind::kDatabase;
    base::Index reached;
    if (out_.store.error.ok() ? !is_usable : storage::is_unreadable(out_.store.error)) {
      reached = index_in_remains(disk_, paths_.member);
    } else if (store.kind == FoundStore::Kind::kOurs && log.cut_bytes > 0) {
      reached = exported_index(disk_, paths_.member);  // The store may have lost its end too, and then opens without an error.
    }
    return check_log_reaches(reached, log.start.index + log.entries.size(), config_.effective_wal_dir());
  }

  void inspect_log(const storage::WalContents& log) {
    const StoreHead& head = files_.store.head;
    const bool has_store = out_.store.error.ok();
    etcdserverpb::Metadata metadata;
    const LogChecks checks{.names_member = metadata.ParseFromString(log.metadata) && metadata.nodeid() != 0,
                           .is_cut_short = log.is_shortened && !files_.store.may_have_short_log() && !config_.unsafe_no_fsync,
                           .remains = check_remains(log),
                           .fit = has_store ? check_fit(log) : Status(),
                           .store_is_within_log = has_store && head.index >= log.start.index && !head.is_installing};
    const LogVerdict verdict = judge_log(checks, config_.effective_wal_dir());
    out_.log.is_empty = log.entries.empty() && log.state.empty() && log.start.index == base::Index(0);
    verdict.damage.ok() ? describe_log(log, metadata) : set_unreadable(verdict.damage);
    out_.log.misfit = verdict.misfit;
    if (!has_store && !checks.remains.ok()) out_.store.error = out_.store.error.with_context(cause_of(checks.remains));
  }

  void describe_log(const storage::WalContents& log, const etcdserverpb::Metadata& metadata) {
    Survey::Log& facts = out_.log;
    facts.state = Found::kSound;
    facts.self = NodeId(metadata.nodeid());
    facts.cluster_id = metadata.clusterid();
    facts.last_term = log.entries.empty() ? log.start.term : log.entries.back().term;
    facts.term = std::max(log.state.term, facts.last_term);
    facts.start = log.start.index;
    facts.last_index = log.entries.empty() ? log.start.index : log.entries.back().index;
    const auto last_write = std::find_if(log.entries.rbegin(), log.entries.rend(), is_client_write);
    facts.last_write = last_write == log.entries.rend() ? log.start.index : last_write->index;
    facts.is_shortened = log.is_shortened;
    const raft::ConfState at_start = members_at(disk_, paths_.snap(), log.start);
    if (log.entries.empty() && log.start.term == base::Term(1)) facts.restored_voters = at_start.voters;
    Lineage& lineage = out_.lineage;
    lineage = out_.marks.lineage_of(facts.self);
    if (!facts.restored_voters.empty()) {
      lineage = {.is_pending = true, .source = lineage.is_pending ? lineage.source : 0};
    } else if (facts.is_empty || lineage.is_pending) {
      lineage = {};
    }
    std::map<NodeId, cluster::Member> members = members_outside_store(config_, disk_, log);
    facts.known_as = members[facts.self];
    facts.peers = find_peers(config_, std::move(members), at_start, log, facts.self);
  }

  // Without a log: whether the directory has held a member, or was about to.
  void look_for_traces() {
    const Result<std::vector<std::string>> own = disk_.list(paths_.member), beside = disk_.list(config_.data_dir);
    if (own.ok() && !own->empty()) out_.half_placed_restore = refuse_half_placed_restore(config_, disk_);
    out_.unfinished_restore = refuse_unfinished_restore(config_, disk_);
    const Result<bool> has_files = has_member_files(config_, disk_);
    const auto is_copy = [](const std::string& name) { return name.find(kSetAsideInfix) != std::string::npos; };
    Survey::Log& facts = out_.log;
    facts.state = Found::kUnknown;
    if (facts.is_at_default_place) {
      facts.error = {Code::kInvalidArgument, "the log is in " + paths_.default_wal() + "; start without --wal-dir, or move it"};
    } else if (!has_files.ok() || (!beside.ok() && beside.status().code() != Code::kNotFound)) {
      facts.error = has_files.ok() ? beside.status() : has_files.status();
    } else {
      facts.error = *has_files ? out_.half_placed_restore : out_.unfinished_restore;
      if (facts.error.ok() && (*has_files || (beside.ok() && std::ranges::any_of(*beside, is_copy)))) {
        facts.error = {Code::kDataLoss,
                       "no log in " + config_.effective_wal_dir() + " though " + config_.data_dir + " holds a member's data"};
      }
      facts.state = facts.error.ok() ? Found::kNone : Found::kLost;
      if (facts.error.ok()) out_.lineage = {};
    }
  }

  const cluster::Config& config_;
  io::Disk& disk_;
  Survey& out_;
  SurveyedFiles& files_;
  StoreSearch search_;
  const cluster::Paths paths_ = config_.paths();
};

}  // namespace

Survey survey(const cluster::Config& config, io::Disk& disk, const base::Clock& clock, const WaitForLock& wait,
              SurveyedFiles* files, const SurveyOptions& options) {
  const base::Instant began = clock.now();
  Survey out;
  SurveyedFiles dropped;
  out.has_interrupted_swap = disk.stat(io::join(config.effective_wal_dir(), kLogBarrierName)).ok();
  Result<bool> is_old = needs_upgrade(disk, config);
  if (!out.has_interrupted_swap && !(is_old.ok() && *is_old)) {
    ReadErrorDisk watched(disk, options.read_errors_have_lasted);
    Surveyor(config, watched, out, files != nullptr ? *files : dropped).run(wait, options.reads_whole_store);
    out.read_error = watched.first_error();
    is_old = needs_upgrade(disk, config);  // An earlier release may have run here while this waited for the store.
  }
  out.needs_upgrade = is_old.ok() && *is_old;
  if (out.marks.error.ok()) out.marks.error = is_old.status();
  out.unix_ms = clock.unix_ns() / 1'000'000;
  out.took = clock.now() - began;
  return out;
}

Result<bool> has_member_files(const cluster::Config& config, io::Disk& disk) {
  const Result<std::vector<std::string>> names = disk.list(config.member_dir());
  if (!names.ok()) return names.status().code() == Code::kNotFound ? Result<bool>(false) : names.status();
  const Result<bool> has_default_log = storage::Wal::exists(disk, config.paths().default_wal());
  if (!has_default_log.ok() || *has_default_log) return has_default_log;
  const std::string wal_name = io::base_name(config.effective_wal_dir());
  const std::string first_start = io::base_name(config.paths().first_start());
  return std::ranges::any_of(*names,
                             [&](const std::string& name) { return name != wal_name && !name.starts_with(first_start); });
}

// The first records of a log name its member and its cluster, and a restored one is renamed when it is inspected.
std::string log_fingerprint(const cluster::Config& config, io::Disk& disk) {
  const Result<std::vector<std::string>> names = disk.list(config.effective_wal_dir());
  std::string fingerprint;
  for (const std::string& name : names.ok() ? *names : std::vector<std::string>()) {
    if (!name.ends_with(".wal")) continue;
    fingerprint += name;
    const auto file = disk.open(io::join(config.effective_wal_dir(), name), io::OpenMode::kRead);
    std::string head(kFingerprintBytes, '\0');
    if (file.ok() && (*file)->read_at(0, head.data(), head.size()).ok()) fingerprint += head;
  }
  return fingerprint;
}

}  // namespace datadir
