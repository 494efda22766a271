#include "member/observe/state_report.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <memory>
#include <utility>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/debug/process_metrics.h"
#include "base/gather.h"
#include "base/log.h"
#include "base/read_time.h"
#include "cluster/config.h"
#include "cluster/leftover_settings.h"
#include "cluster/member_client.h"
#include "cluster/membership.h"
#include "cluster/memory_plan.h"
#include "cluster/version.h"
#include "datadir/location.h"
#include "datadir/repair/old_data.h"
#include "member/access/access.h"
#include "member/alarms.h"
#include "member/backup_service.h"
#include "member/consensus.h"
#include "member/environment.h"
#include "member/errors.h"
#include "member/integrity/disk_liveness.h"
#include "member/integrity/divergence_monitor.h"
#include "member/integrity/lineage_keeper.h"
#include "member/integrity/peer_hash.h"
#include "member/integrity/self_repair.h"
#include "member/leases.h"
#include "member/maintenance/maintainer.h"
#include "member/metrics.h"
#include "member/observe/health.h"
#include "member/observe/health_model.h"
#include "member/observe/traffic.h"
#include "member/operations/fitness_check.h"
#include "member/quota/definition.h"
#include "member/quota/quota_report.h"
#include "member/quota/quota_table.h"
#include "member/replication/raft_driver.h"
#include "member/space/space_limit.h"
#include "member/versions/peer_survey.h"
#include "member/versions/release_monitor.h"
#include "member/versions/version_monitor.h"
#include "member/watch/watch_session.h"
#include "mvcc/store.h"
#include "net/local_only.h"
#include "net/tls/certificate.h"
#include "net/tls/tls_policy.h"
#include "peer/transport.h"
#include "wire/etcd_errors.h"

namespace member {
namespace {

using browsepb::MemberState;

constexpr auto kDiskWaitTimeout = kWalStallReported;
constexpr auto kDiskPollInterval = std::chrono::milliseconds(10);
constexpr auto kStateRequestTimeout = std::chrono::milliseconds(2500);  // kDiskWaitTimeout and a round trip
constexpr auto kHashRequestTimeout = std::chrono::seconds(60);
constexpr size_t kStateBytesMax = 256u << 10;
constexpr int kFullQuotasMax = 10;

int64_t unix_ms_of(const Components& parts) { return parts.environment.loop.clock().unix_ns() / 1'000'000; }

// --- this member ---

void fill_latencies(const base::metrics::Histogram& histogram, browsepb::Latencies& out) {
  uint64_t count = 0;
  for (size_t i = 0; i < histogram.bounds().size(); ++i) {
    count += histogram.bucket(i);
    browsepb::Latencies::Bucket& bucket = *out.add_buckets();
    bucket.set_bound_us(std::llround(histogram.bounds()[i] * 1e6));
    bucket.set_count(count);
  }
  out.set_count(count + histogram.bucket(histogram.bounds().size()));
}

// Causes quote file names and error texts, which need not be UTF-8.
std::string printable(std::string text) {
  std::ranges::replace_if(text, [](unsigned char c) { return c < ' ' || c > '~'; }, '?');
  return text;
}

void fill_repairs(const SelfRepair& repair, int64_t unix_ms, browsepb::RepairState& out) {
  out.set_store_damage(printable(repair.store_damage()));
  out.set_log_damage(printable(repair.log_damage()));
  const datadir::PastRepairs& past = repair.past();
  if (past.recent.empty()) return;
  out.set_total(past.total);
  out.set_in_last_day(past.count_within(std::chrono::hours(24), unix_ms));
  out.set_last_age_ms(std::max<int64_t>(unix_ms - past.recent.back().unix_ms, 0));
  out.set_last_cause(printable(past.recent.back().cause));
  out.set_last_source(printable(past.recent.back().source));
}

void fill_reload_failure(const std::string& use, const base::Status& error, MemberState& state) {
  if (error.ok()) return;
  browsepb::ReloadFailure& failure = *state.add_reload_failures();
  failure.set_use(use);
  failure.set_error(printable(std::string(error.text())));
}

// The certificates in use, which are not those in the files if a reload has failed.
void fill_tls(const std::string& side, net::TlsPolicy* policy, MemberState& state) {
  if (policy == nullptr) return;
  const auto add = [&state](const std::string& use, const std::vector<net::CertificateValidity>& loaded) {
    for (const net::CertificateValidity& validity : loaded) {
      browsepb::Certificate& certificate = *state.add_certificates();
      certificate.set_use(use);
      certificate.set_name(validity.common_name);
      certificate.set_not_before(validity.not_before);
      certificate.set_not_after(validity.not_after);
    }
  };
  const std::shared_ptr<const net::TlsMaterial> material = policy->current();
  const net::TlsOptions& options = policy->options();
  add(side, material->certificates().served);
  if (options.client_cert_file != options.cert_file) add(side + " (dialing)", material->certificates().dialing);
  add(side + " (authority)", material->certificates().authorities);
  // A CA file that is empty from the start loads without an error, and trusts no certificate.
  if (!options.trusted_ca_file.empty() && material->certificates().authorities.empty()) {
    state.add_unreadable_certificates(side + " (authority)");
  }
  fill_reload_failure(side, policy->reload_error(), state);
}

std::string summary_of(const std::set<std::string>& items, const char* what) {
  uint32_t crc = 0;
  for (const std::string& item : items) crc = base::crc32c_extend(crc, item);
  return std::to_string(items.size()) + " " + what + (items.empty() ? "" : " (checksum " + base::hex(crc) + ")");
}

// Whom the member lets in, by the files as it has loaded them.
void add_trust(net::TlsPolicy* policy, const char* ca_flag, const char* crl_flag,
               std::map<std::string, std::string>& settings) {
  if (policy == nullptr || policy->options().trusted_ca_file.empty()) return;
  const std::shared_ptr<const net::TlsMaterial> material = policy->current();
  const std::shared_ptr<const net::Revocations> revoked = material->revocations();
  settings[ca_flag] = summary_of(material->certificates().authority_fingerprints, "trusted");
  settings[crl_flag] = summary_of(revoked != nullptr ? revoked->serials() : std::set<std::string>(), "revoked");
}

// The settings with which a cluster behaves differently depending on the member that a client uses, or the member that leads.
// The quota is part of the status.
void fill_settings(const Components& parts, MemberState& state) {
  const cluster::Config& config = parts.config;
  const auto text = [](base::Duration duration) { return base::log::duration_text(duration.count()); };
  const auto on_off = [](bool value) { return value ? "true" : "false"; };
  std::map<std::string, std::string> settings;
  settings["auth-token"] = parts.access.tokens().description();
  settings["auto-compaction-retention"] = config.auto_compaction_revisions != 0
                                              ? std::to_string(config.auto_compaction_revisions) + " revisions"
                                              : text(config.auto_compaction_period);
  if (!config.backup_url.empty())
    settings["backup-url"] = printable(config.backup_url.substr(0, config.backup_url.find_last_not_of('/') + 1));
  if (parts.environment.client_tls != nullptr) settings["client-cert-auth"] = on_off(config.client_tls.client_cert_auth);
  add_trust(parts.environment.client_tls, "trusted-ca-file", "client-crl-file", settings);
  add_trust(parts.environment.peer_tls, "peer-trusted-ca-file", "peer-crl-file", settings);
  settings["election-timeout"] = std::to_string(config.election_ms);
  settings["heartbeat-interval"] = std::to_string(config.heartbeat_ms);
  settings["max-learners"] = std::to_string(config.max_learners);
  settings["max-request-bytes"] = std::to_string(config.max_request_bytes);
  settings["max-txn-ops"] = std::to_string(config.max_txn_ops);
  settings["pre-vote"] = on_off(config.pre_vote);
  settings["raft-read-timeout"] = text(config.raft_read_timeout);
  settings["unsafe-no-fsync"] = on_off(config.unsafe_no_fsync);
  for (const auto& [flag, value] : settings) {
    browsepb::Setting& setting = *state.add_settings();
    setting.set_flag(flag);
    setting.set_value(value);
  }
}

void fill_full_quotas(const QuotaTable& table, MemberState& state) {
  const base::Instant now = table.now();
  for (const auto& [prefix, quota] : table.all()) {
    if (state.full_quotas_size() < kFullQuotasMax && quota->is_full(now)) describe_quota(*quota, *state.add_full_quotas());
  }
}

void fill_client_certificates(net::TlsPolicy* policy, MemberState& state) {
  if (policy == nullptr) return;
  for (const net::SeenCertificates::Seen& seen : policy->seen_certificates().list(state.unix_ms())) {
    browsepb::ClientCertificate& client = *state.add_client_certificates();
    client.mutable_certificate()->set_name(seen.certificate.common_name);
    client.mutable_certificate()->set_not_before(seen.certificate.not_before);
    client.mutable_certificate()->set_not_after(seen.certificate.not_after);
    client.set_address(printable(seen.address));
    client.set_used_unix_ms(seen.used_ms);
  }
}

// Users or roles show that someone has meant to enable authentication. The roles that store quotas do not.
bool ignores_users(const auth::Store& store) {
  const auto is_for_users = [](std::string_view role) { return !role.starts_with(kQuotaRolePrefix); };
  return !store.enabled() && (store.has_users() || store.any_role(is_for_users));
}

// Whether the peer port takes the certificate of an ordinary client.
bool admits_clients_as_peers(const Environment& environment) {
  if (environment.peer_tls == nullptr || environment.client_tls == nullptr) return false;
  const net::TlsOptions& options = environment.peer_tls->options();
  if (!options.allowed_cns.empty() || !options.allowed_hostnames.empty()) return false;
  const auto peers = environment.peer_tls->current(), clients = environment.client_tls->current();
  return std::ranges::any_of(clients->certificates().authority_fingerprints, [&peers](const std::string& authority) {
    return peers->certificates().authority_fingerprints.contains(authority);
  });
}

void fill_heaviest_clients(const Components& parts, MemberState& state) {
  constexpr int kClientsByWeight = 25;
  std::vector<clientspb::Client> clients = list_clients(parts);
  state.set_clients(clients.size());
  const auto take = [&](int count, uint64_t (clientspb::Client::*amount)() const) {
    const auto first = clients.begin() + state.heaviest_clients_size();
    const auto last = first + std::min<ptrdiff_t>(count, clients.end() - first);
    std::ranges::partial_sort(first, last, clients.end(), std::greater<>(), amount);
    for (const clientspb::Client& client : std::span(first, last)) *state.add_heaviest_clients() = client;
  };
  take(2, &clientspb::Client::watches);
  take(2, &clientspb::Client::leases);
  take(kClientsByWeight, &clientspb::Client::weight);
}

void fill_open_ports(const Components& parts, MemberState& state) {
  const auto add = [&](const net::Urls& urls, const cluster::TlsConfig& tls, bool for_peers, bool has_logins) {
    for (const net::Url& url : urls) {
      if (net::is_local_only({url})) continue;
      browsepb::OpenPort& port = *state.add_open_ports();
      port.set_url(printable(url.text));
      port.set_for_peers(for_peers);
      port.set_has_tls(url.is_tls());
      port.set_authenticates(has_logins || (url.is_tls() && (tls.client_cert_auth || !tls.trusted_ca_file.empty())));
      port.set_admits_clients(for_peers && url.is_tls() && admits_clients_as_peers(parts.environment));
      port.set_ignores_users(!for_peers && ignores_users(parts.access.store()));
    }
  };
  const cluster::Config& config = parts.config;
  add(config.listen_client_urls, config.client_tls, /*for_peers=*/false, parts.access.enabled());
  add(config.listen_client_http_urls, config.client_tls, /*for_peers=*/false, parts.access.enabled());
  add(config.listen_peer_urls, config.peer_tls, /*for_peers=*/true, /*has_logins=*/false);
}

bool is_compacted_regularly(const Components& parts) {
  constexpr double kDayInSeconds = 86'400;
  const double last_s = parts.environment.metrics.compaction_last.value();
  return parts.config.auto_compaction_revisions != 0 || parts.config.auto_compaction_period.count() != 0 ||
         (last_s != 0 && static_cast<double>(unix_ms_of(parts)) / 1000 - last_s < kDayInSeconds);
}

// Everything that the core loop knows.
MemberState state_in_memory(const Components& parts) {
  MemberState state;
  *state.mutable_status() = status_of(parts);
  state.set_release(cluster::kRelease);
  state.set_unix_ms(unix_ms_of(parts));
  if (const peer::Transport* peers = parts.environment.peers) {
    state.set_peers_known(true);
    for (const auto& [id, member] : parts.membership.members()) {
      if (peers->is_linked(id)) state.add_connected_peers(id.value());
    }
  }
  fill_latencies(parts.environment.metrics.wal_fsync_duration, *state.mutable_wal_syncs());
  fill_latencies(parts.environment.metrics.backend_commit_duration, *state.mutable_commits());
  const base::metrics::ProcessFigures process = base::metrics::read_process_figures();
  state.set_open_fds(process.open_fds);
  state.set_max_fds(process.max_fds);
  state.set_memory_limit_bytes(parts.config.memory_limit_bytes);
  state.set_memory_needed_bytes(cluster::memory_limit_needed(parts.config, parts.store.index_bytes()));
  fill_repairs(parts.repair, state.unix_ms(), *state.mutable_repair());
  state.mutable_repair()->set_automatic(parts.config.self_repair && !parts.lineage.keeps_store());
  state.mutable_repair()->set_keeps_store(parts.lineage.keeps_store());
  state.mutable_repair()->set_is_copy(parts.divergence.is_copy());
  state.set_lineage(datadir::to_text(parts.lineage.lineage()));
  for (const auto& [url, other] : parts.lineage.other_lineages()) {
    browsepb::OtherIncarnation& added = *state.add_other_incarnations();
    added.set_name(other.name);
    added.set_runs(other.runs);
    added.set_description(printable(other.description));
  }
  *state.mutable_condition() = parts.fitness.condition();
  state.mutable_condition()->set_refusal(printable(state.condition().refusal()));
  state.mutable_condition()->set_store_damage(state.repair().store_damage());
  fill_tls("clients", parts.environment.client_tls, state);
  fill_tls("members", parts.environment.peer_tls, state);
  if (net::TlsPolicy* const tls = parts.environment.peer_tls) {
    for (const std::string& refusal : tls->refusals().list(parts.environment.loop.clock().now()))
      state.add_peer_refusals(refusal);
  }
  state.set_disk_error(std::string(parts.disk_liveness.check().text()));
  state.set_db_file_error(std::string(parts.health.db_file_status().text()));
  fill_reload_failure("jwt", parts.access.tokens().reload_error(), state);
  fill_settings(parts, state);
  fill_full_quotas(parts.prefix_quotas, state);
  fill_client_certificates(parts.environment.client_tls, state);
  fill_open_ports(parts, state);
  fill_heaviest_clients(parts, state);
  state.set_leases(parts.leases.lessor().size());
  state.set_lease_bytes(state.leases() * lease::kStoredBytesPerLease);
  state.set_is_compacted(is_compacted_regularly(parts));
  state.set_alarm_free_bytes(parts.quota.recovery_bytes());
  state.set_force_new_cluster(parts.config.was_forced);
  for (const std::string& name : parts.config.ignored_settings) {
    if (!cluster::is_root_password(name) || !parts.access.enabled()) state.add_ignored_settings(name);
  }
  if (parts.environment.recent_audit_drops) state.set_audit_lines_dropped(parts.environment.recent_audit_drops());
  if (parts.config.hold_cluster_version) state.set_held_cluster_version(parts.membership.cluster_version());
  state.set_backup_configured(parts.maintainer.backup() != nullptr);
  if (const std::optional<browsepb::BackupState> backup = find_backup_state(state.status())) *state.mutable_backup() = *backup;
  return state;
}

// Blocks. Reads only what never changes while the member runs, so any thread may call it.
MemberState state_on_disk(const cluster::Config& config, const Environment& environment) {
  MemberState state;
  const auto check_certificate_files = [&state](const std::string& side, const net::TlsPolicy* policy) {
    if (policy == nullptr) return;
    const auto is_unreadable = [](const std::string& path) { return !path.empty() && !net::holds_certificate(path); };
    const net::TlsOptions& options = policy->options();
    if (is_unreadable(options.cert_file)) state.add_unreadable_certificates(side);
    if (options.client_cert_file != options.cert_file && is_unreadable(options.client_cert_file)) {
      state.add_unreadable_certificates(side + " (dialing)");
    }
  };
  check_certificate_files("clients", environment.client_tls);
  check_certificate_files("members", environment.peer_tls);
  for (const std::string& other : datadir::find_other_data(environment.files, config.data_dir, config.name)) {
    state.add_other_data_dirs(printable(other));
  }
  for (const datadir::OldData& old : datadir::find_old_data(config, environment.files)) {
    browsepb::OldData& added = *state.mutable_repair()->add_old_data();
    added.set_path(printable(old.path));
    added.set_bytes(old.bytes);
  }
  for (const std::string& dir : {config.member_dir(), config.effective_wal_dir()}) {
    const base::Result<uint64_t> bytes = environment.files.free_bytes(dir);
    if (bytes.ok() && (state.disk_free_bytes() == 0 || *bytes < state.disk_free_bytes())) {
      state.set_disk_free_bytes(std::max<uint64_t>(*bytes, 1));
    }
    const std::optional<uint64_t> inodes = environment.files.free_inodes(dir);
    if (inodes && (state.disk_free_inodes() == 0 || *inodes < state.disk_free_inodes())) {
      state.set_disk_free_inodes(std::max<uint64_t>(*inodes, 1));
    }
  }
  return state;
}

// Waits until the helper thread has read the files, and a pending WAL write and a linearizable read have finished, but no
// longer than kDiskWaitTimeout.
class LocalStateReader : public std::enable_shared_from_this<LocalStateReader> {
 public:
  LocalStateReader(const Components& parts, std::function<void(MemberState)> done)
      : parts_(parts),
        done_(std::move(done)),
        state_(state_in_memory(parts)),
        saved_(parts.driver.saved()),
        deadline_(parts.environment.loop.clock().now() + kDiskWaitTimeout) {}

  void start() {
    const auto self = shared_from_this();
    const auto files = std::make_shared<MemberState>();
    state_.set_files_unchecked(true);
    parts_.environment.helper.submit(
        [files, &config = parts_.config, &environment = parts_.environment] { *files = state_on_disk(config, environment); },
        [self, files] {
          self->state_.MergeFrom(*files);
          self->state_.set_files_unchecked(false);
        });
    if (parts_.consensus.leader() != base::kNoNode) {
      state_.set_read_stalled(true);
      parts_.consensus.linearizable_barrier([self](const base::Status&) { self->state_.set_read_stalled(false); });
    }
    poll();
  }

 private:
  void poll() {
    base::Loop& loop = parts_.environment.loop;
    if (parts_.consensus.stopping()) return done_(state_);
    DiskLiveness& disk = parts_.disk_liveness;
    disk.measure();
    state_.set_wal_stalled(disk.log_wait() >= kWalStallReported);
    const bool awaits_wal = disk.is_log_pending() && !state_.wal_stalled() && parts_.driver.saved() == saved_;
    if (awaits_wal || ((state_.files_unchecked() || state_.read_stalled()) && loop.clock().now() < deadline_)) {
      loop.after(kDiskPollInterval, [self = shared_from_this()] { self->poll(); });
      return;
    }
    done_(state_);
  }

  const Components parts_;
  const std::function<void(MemberState)> done_;
  MemberState state_;
  const base::Index saved_;  // at the start
  const base::Instant deadline_;
};

// --- all members ---

void ask_for_report(const Components& parts, const cluster::Member& member, peer::Question question, base::Duration timeout,
                    cluster::MemberClient::Done done) {
  if (parts.environment.members == nullptr || parts.consensus.stopping()) return done(errors::stopped());
  question.answer_bytes_max = kStateBytesMax;
  parts.environment.members->ask(member, std::move(question), timeout, std::move(done));
}

MemberState failed_state(const cluster::Member& member, std::string error) {
  MemberState state;
  // The model reports a member with neither a name nor an error as never started.
  if (!member.name.empty()) state.set_error(std::move(error));
  if (!member.peer_urls.empty()) state.set_endpoint(member.peer_urls.back());
  return state;
}

MemberState parse_state(const Components& parts, const cluster::Member& member, int64_t sent_ms,
                        const base::Result<peer::Answer>& answer) {
  MemberState state;
  if (!answer.ok()) {
    state = failed_state(member, std::string(answer.status().text()));
    state.set_error_cause(error_cause(answer.status()));
    return state;
  }
  if (answer->status != 200 || !state.ParseFromString(answer->body)) {
    return failed_state(member, "unexpected response with HTTP status " + std::to_string(answer->status));
  }
  const etcdserverpb::ResponseHeader& header = state.status().header();
  if (header.cluster_id() != parts.membership.cluster_id() || header.member_id() != member.id.value()) {
    return failed_state(member, "member " + base::hex(header.member_id()) + " of cluster " + base::hex(header.cluster_id()) +
                                    " answers there instead");
  }
  if (state.unix_ms() != 0) state.set_clock_ahead_ms(clock_ahead_ms(state.unix_ms(), sent_ms, unix_ms_of(parts)));
  return state;
}

MemberState go_state(const cluster::Member& member, const base::Result<discovery::PeerVersions>& versions) {
  if (!versions.ok() || versions->server.empty()) return failed_state(member, "the server there reports no etcd version");
  MemberState state;
  state.mutable_status()->set_version(versions->server);
  state.set_error("Go etcd reports only its version to other members");
  return state;
}

void request_state(const Components& parts, const cluster::Member& member, const base::Reply<MemberState>& reply) {
  if (member.id == parts.consensus.id()) return read_state(parts, reply);
  peer::Question question;
  question.target = kStatePage;
  question.url_in_error = false;  // The URL is reported separately.
  const auto on_answer = [parts, member, reply, sent_ms = unix_ms_of(parts)](const base::Result<peer::Answer>& answer) {
    if (!answer.ok() || answer->status != 404) return reply(parse_state(parts, member, sent_ms, answer));
    parts.survey.ask(member, kStateRequestTimeout,
                     [member, reply](const VersionAnswer& version) { reply(go_state(member, version.versions)); });
  };
  ask_for_report(parts, member, std::move(question), kStateRequestTimeout, on_answer);
}

MemberState with_hash(MemberState state, int64_t revision, const base::Result<HashAnswer>& answer) {
  if (answer.ok()) {
    state.mutable_hash()->mutable_header()->set_revision(answer->current_revision);
    state.mutable_hash()->set_hash(answer->hash);
    state.mutable_hash()->set_compact_revision(answer->compact_revision);
    state.mutable_hash()->set_hash_revision(revision);
  } else {
    state.set_hash_error(std::string(answer.status().text()));
  }
  return state;
}

void request_hash(const Components& parts, const cluster::Member& member, const MemberState& state, int64_t revision,
                  const base::Reply<MemberState>& reply) {
  if (!state.has_status() || parts.consensus.stopping()) return reply(state);
  const auto on_hash = [state, revision, reply](const base::Result<HashAnswer>& hash) {
    reply(with_hash(state, revision, hash));
  };
  if (member.id == parts.consensus.id()) return parts.maintainer.hash_kv(revision, on_hash);
  const auto on_answer = [on_hash](const base::Result<peer::Answer>& answer) { on_hash(parse_hash_answer(answer)); };
  const base::Duration timeout = kHashRequestTimeout + base::read_time_max(parts.store.row_bytes());
  ask_for_report(parts, member, hash_question(parts.membership.cluster_id(), revision), timeout, on_answer);
}

}  // namespace

void fill_header(const Consensus& consensus, int64_t revision, etcdserverpb::ResponseHeader* header) {
  const wire::ResponseHeader from = consensus.header(revision);
  header->set_cluster_id(from.cluster_id);
  header->set_member_id(from.member_id);
  header->set_revision(from.revision);
  header->set_raft_term(from.raft_term);
}

void fill_member(const cluster::Member& member, etcdserverpb::Member* out) {
  out->set_id(member.id.value());
  out->set_name(member.name);
  for (const std::string& url : member.peer_urls) out->add_peerurls(url);
  for (const std::string& url : member.client_urls) out->add_clienturls(url);
  out->set_islearner(member.is_learner);
}

etcdserverpb::StatusResponse status_of(const Components& parts) {
  etcdserverpb::StatusResponse response;
  fill_header(parts.consensus, parts.store.current_revision(), response.mutable_header());
  response.set_version(std::string(cluster::kVersion));
  response.set_leader(parts.consensus.leader().value());
  response.set_raftindex(parts.consensus.committed_index().value());
  response.set_raftappliedindex(parts.consensus.applied_index().value());
  response.set_raftterm(response.header().raft_term());
  response.set_dbsize(static_cast<int64_t>(parts.db_size_bytes()));
  response.set_dbsizeinuse(static_cast<int64_t>(parts.db_size_in_use_bytes()));
  response.set_islearner(parts.consensus.is_learner());
  response.set_dbsizequota(parts.quota.limit_bytes());
  response.set_storageversion(parts.versions.storage_version());
  const std::string& downgrade = parts.membership.downgrade_target();
  response.mutable_downgradeinfo()->set_enabled(!downgrade.empty());
  response.mutable_downgradeinfo()->set_targetversion(downgrade);
  if (parts.consensus.is_leaderless()) response.add_errors(std::string(errors::no_leader().text()));
  for (const Alarm& alarm : parts.alarms.all()) {
    // Protobuf's text format omits a field that is zero.
    const std::string member = alarm.member == base::kNoNode ? "" : "memberID:" + std::to_string(alarm.member.value()) + " ";
    response.add_errors(member + "alarm:" + std::string(alarm_name(alarm.type)));
  }
  if (const std::string problem = parts.divergence.state().text(); !problem.empty()) response.add_errors(problem);
  if (const std::string problem = parts.releases.problem(); !problem.empty()) {
    response.add_errors(std::string(wire::kIncompatibleMemberPrefix) + problem);
  }
  BackupService* backup = parts.maintainer.backup();
  const std::optional<browsepb::BackupState> backup_state = backup != nullptr ? backup->state() : std::nullopt;
  if (backup_state) put_backup_state(*backup_state, response);
  return response;
}

std::vector<clientspb::Client> list_clients(const Components& parts) {
  if (parts.environment.traffic == nullptr) return {};
  WatchLoads loads;
  for (const auto& [number, session] : parts.watchers.sessions()) {
    WatchLoad& load = loads[session->stream().context().connection];
    load.watches += session->watches();
    load.queued_bytes += session->stream().queued_bytes();
  }
  return parts.environment.traffic->clients().list(loads);
}

void read_state(const Components& parts, std::function<void(MemberState)> done) {
  std::make_shared<LocalStateReader>(parts, std::move(done))->start();
}

// Two rounds of parallel requests: the states, then optionally the hashes at a revision that all members have.
void collect_states(const Components& parts, bool compare_data, base::Gathered<MemberState> done) {
  const std::vector<cluster::Member> members = cluster::all_members(parts.membership);
  auto on_states = [parts, members, compare_data, done = std::move(done)](std::vector<MemberState> states) mutable {
    for (size_t i = 0; i < members.size(); ++i) {
      states[i].clear_member();
      fill_member(members[i], states[i].mutable_member());
    }
    const int64_t revision = compare_data ? revision_to_compare(states) : 0;
    if (revision == 0) return done(std::move(states));
    auto state = states.begin();
    const auto hash = [&](const auto& member, const auto& reply) { request_hash(parts, member, *state++, revision, reply); };
    base::gather<MemberState>(members, hash, std::move(done));
  };
  base::gather<MemberState>(members, std::bind_front(request_state, parts), std::move(on_states));
}

browsepb::MembersResponse make_members_response(const Components& parts, std::vector<MemberState> states) {
  ClusterFacts facts;
  facts.members = std::move(states);
  facts.unix_s = unix_ms_of(parts) / 1000;
  facts.observer = parts.config.name;
  browsepb::MembersResponse response;
  fill_header(parts.consensus, parts.store.current_revision(), response.mutable_header());
  *response.mutable_health() = assess_health(facts);
  for (MemberState& state : facts.members) *response.add_members() = std::move(state);
  return response;
}

}  // namespace member
