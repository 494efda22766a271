#include "member/observe/configuration_rules.h"

#include <absl/strings/str_join.h>

#include <algorithm>
#include <format>
#include <map>
#include <set>

#include "base/text/plural.h"
#include "base/text/quote.h"
#include "cluster/leftover_settings.h"
#include "member/operations/quorum_check.h"

namespace member {
namespace {

using browsepb::MemberState;

constexpr int64_t kDaySeconds = 86'400;
constexpr int64_t kRenewalNoticeSecondsMax = 28 * kDaySeconds;
constexpr int64_t kClientNoticeSecondsMin = int64_t{3} * 3600;
constexpr int64_t kIssuerClockLeadSecondsMax = 60;
constexpr size_t kClientsShownMax = 10;

// --- certificates and keys ---

bool is_authority(std::string_view use) { return use.ends_with("(authority)"); }

std::string side_text(std::string_view use) { return use.starts_with("members") ? "peer" : "client"; }

// "certificate", "peer CA certificate", ...
std::string certificate_text(std::string_view use) {
  if (is_authority(use)) return side_text(use) + " CA certificate";
  if (use.ends_with("(dialing)")) return use.starts_with("members") ? "peer client certificate" : "client certificate";
  return use.starts_with("members") ? "peer certificate" : "certificate";
}

// A quarter of its life. Automatic issuers such as cert-manager renew when a third is left.
int64_t renewal_notice_s(const browsepb::Certificate& certificate) {
  return std::min((certificate.not_after() - certificate.not_before()) / 4, kRenewalNoticeSecondsMax);
}

std::string days_text(int64_t seconds) {
  const int64_t days = seconds / kDaySeconds;
  return days == 0 ? "less than a day" : std::to_string(days) + (days == 1 ? " day" : " days");
}

std::string time_left_text(int64_t seconds) {
  if (seconds >= 2 * kDaySeconds) return days_text(seconds);
  const int64_t minutes = (seconds + 59) / 60;
  return minutes >= 120 ? base::pluralize(minutes / 60, "hour") : base::pluralize(minutes, "minute");
}

void check_certificates(const MemberState& state, int64_t unix_s, std::vector<Observation>& out) {
  const std::string name = display_name(state.member());
  for (const browsepb::Certificate& certificate : state.certificates()) {
    const bool is_ca = is_authority(certificate.use());
    const std::string subject = "its " + certificate_text(certificate.use()) + (is_ca ? " \"" + certificate.name() + "\"" : "");
    const std::string advice =
        is_ca ? "add a new CA to the trusted CA file of every member and client, then reissue the certificates"
              : "replace the certificate and key files; the member reloads them without a restart";
    const auto is_valid_sibling = [&](const browsepb::Certificate& other) {
      return other.use() == certificate.use() && other.not_after() > unix_s;
    };
    const int64_t left = certificate.not_after() - unix_s - 1;                               // the current second has begun
    if (left < 0 && is_ca && std::ranges::any_of(state.certificates(), is_valid_sibling)) {  // left over from a rotation
      out.push_back({"expired_authority", name, subject + " has expired", "remove it from the trusted CA file"});
    } else if (left < 0) {
      out.push_back({"certificate_expired", name, subject + " has expired", advice});
    } else if (!is_ca && certificate.not_before() > unix_s + kIssuerClockLeadSecondsMax) {
      out.push_back({"certificate_expired", name, subject + " is not valid yet", advice});
    } else if (left < renewal_notice_s(certificate)) {
      out.push_back({"certificate_expiring", name, subject + " ends in " + days_text(left), advice});
    }
  }
}

void check_key_files(const MemberState& state, std::vector<Observation>& out) {
  const std::string name = display_name(state.member());
  for (const std::string& use : state.unreadable_certificates()) {
    out.push_back({"certificate_unreadable", name,
                   "the file of its " + certificate_text(use) +
                       (is_authority(use) ? " holds no certificate" : " is missing or unreadable"),
                   is_authority(use) ? "restore the file: the member trusts no certificate until then"
                                     : "restore the file: the member needs it for its next start"});
  }
  for (const browsepb::ReloadFailure& failure : state.reload_failures()) {
    const auto is_cause = [&failure](const std::string& use) { return use.starts_with(failure.use()) && !is_authority(use); };
    if (std::ranges::any_of(state.unreadable_certificates(), is_cause)) continue;
    const std::string files = failure.use() == "jwt" ? "JWT key files" : side_text(failure.use()) + " TLS files";
    out.push_back({"reload_failed", name,
                   "failed to reload its " + files + ", and still uses the previous ones: " + failure.error(),
                   "correct the files before the member restarts: it cannot serve with them"});
  }
}

// --- flags ---

void check_ignored_settings(const MemberState& state, std::vector<Observation>& out) {
  std::vector<std::string> passwords, others;
  for (const std::string& name : state.ignored_settings()) {
    (cluster::is_root_password(name) ? passwords : others).push_back(name);
  }
  if (!passwords.empty()) {
    out.push_back({"root_password_ignored", display_name(state.member()),
                   "ignores " + absl::StrJoin(passwords, ", ") + ", and authentication is off: clients need no password",
                   "check that it uses the intended data directory, then run `etcdctl --user root auth enable --create-root`"});
  }
  if (!others.empty()) {
    out.push_back({"settings_ignored", display_name(state.member()),
                   "has a configuration file, and so ignores " + absl::StrJoin(others, ", "),
                   "move these settings into that file, or into cluster.yml if it is from `etcdutl init`, and restart it"});
  }
}

// Only members that report a setting are compared.
void check_settings(const std::vector<MemberState>& members, std::vector<Observation>& out) {
  std::map<std::string, std::map<std::string, std::multiset<std::string>>> settings;  // flag -> value -> names of members
  for (const MemberState& state : members) {
    const auto add = [&](const std::string& flag, const std::string& value) {
      settings[flag][value].insert(display_name(state.member()));
    };
    for (const browsepb::Setting& setting : state.settings()) add(setting.flag(), setting.value());
    const int64_t quota = state.status().dbsizequota();
    if (quota != 0) add("quota-backend-bytes", quota < 0 ? "unlimited" : std::to_string(quota));
  }
  for (const auto& [flag, values] : settings) {
    const bool skips_syncs = flag == "unsafe-no-fsync" && values.contains("true");
    const std::string advice =
        skips_syncs               ? "remove the flag: a power cut can lose acknowledged writes and corrupt the store"
        : flag.ends_with("-file") ? "copy the current CA file and revocation list to every member; none needs a restart"
        : flag == "auth-token"    ? "give all members the same --auth-token and JWT keys: they refuse each other's tokens"
                                  : "give all members the same value, and restart them one at a time";
    std::string list;
    for (const auto& [value, names] : values) list += (list.empty() ? "" : "; ") + value + " on " + absl::StrJoin(names, ", ");
    if (values.size() > 1) {
      out.push_back({"settings_differ", "cluster", "members differ in --" + flag + ": " + list, advice});
    } else if (skips_syncs) {
      out.push_back({"no_fsync", "cluster", "--unsafe-no-fsync is " + list, advice});
    }
  }
}

// --- production ---

// One note for all members, because they usually share their settings.
void check_ports(const std::vector<MemberState>& members, bool for_peers, std::vector<Observation>& out) {
  std::vector<std::string> anonymous, unrestricted, plain, shared;
  for (const MemberState& state : members) {
    for (const browsepb::OpenPort& port : state.open_ports()) {
      if (port.for_peers() != for_peers) continue;
      const std::string place = display_name(state.member()) + " at " + port.url();
      if (!port.authenticates()) anonymous.push_back(place);
      if (port.authenticates() && port.ignores_users()) unrestricted.push_back(place);
      if (port.admits_clients()) shared.push_back(place);
      if (!port.has_tls()) plain.push_back(place);
    }
  }
  const std::string side = for_peers ? "peer" : "client";
  if (!anonymous.empty()) {
    out.push_back({"no_authentication", "cluster",
                   "anyone who reaches a " + side + " port can read and change all data: " + absl::StrJoin(anonymous, ", "),
                   for_peers ? "require peer certificates: see security.md#tls in the manual"
                             : "enable authentication: see security.md#users-and-roles in the manual"});
  }
  if (!unrestricted.empty()) {
    out.push_back({"no_authentication", "cluster",
                   "users or roles exist, but authentication is off, so every client with a certificate can read and change " +
                       ("all data: " + absl::StrJoin(unrestricted, ", ")),
                   "add the user root if it is missing and run `etcdctl auth enable`, or delete the unused users and roles: "
                   "see security.md#users-and-roles in the manual"});
  }
  if (!shared.empty()) {
    out.push_back(
        {"shared_authority", "cluster",
         "one CA signs clients and peers, so any client can pose as a member: " + absl::StrJoin(shared, ", "),
         "set --peer-cert-allowed-cn to the common names of the members' peer certificates, or give the peers a CA of "
         "their own: see security.md#tls in the manual"});
  }
  if (!plain.empty()) {
    out.push_back({"no_tls", "cluster", side + " traffic is not encrypted: " + absl::StrJoin(plain, ", "),
                   "use https in the " + side + " URLs: see security.md#tls in the manual"});
  }
}

// --- clients ---

// It is only a note, because one busy service among small clients looks the same as a leak.
void check_heaviest(const std::vector<MemberState>& members, uint64_t (clientspb::Client::*amount)() const, const char* things,
                    std::vector<Observation>& out) {
  constexpr uint64_t kHeldMin = 1000, kFactorMin = 10;
  std::multimap<uint64_t, std::pair<const MemberState*, const clientspb::Client*>, std::greater<>> ranking;
  for (const MemberState& state : members) {
    for (const clientspb::Client& client : state.heaviest_clients()) ranking.insert({(client.*amount)(), {&state, &client}});
  }
  if (ranking.empty()) return;
  const uint64_t most = ranking.begin()->first, next = ranking.size() > 1 ? std::next(ranking.begin())->first : 0;
  if (most < kHeldMin || most < kFactorMin * next) return;
  const auto [state, client] = ranking.begin()->second;
  const std::string name = client->user().empty() ? "" : base::flags::quote(client->user()) + " ";
  out.push_back(
      {"heavy_client", display_name(state->member()),
       std::format("the client {}at {} holds {} {}, and no other more than {}", name, client->address(), most, things, next),
       "see whether that grows in `etcdctl clients`; if so, the client leaks them"});
}

}  // namespace

std::vector<Observation> check_heavy_clients(const std::vector<MemberState>& members) {
  std::vector<Observation> out;
  check_heaviest(members, &clientspb::Client::watches, "watches", out);
  check_heaviest(members, &clientspb::Client::leases, "leases", out);
  return out;
}

std::vector<Observation> check_production(const std::vector<MemberState>& members) {
  std::vector<Observation> out;
  if (std::ranges::all_of(members, [](const MemberState& state) { return state.open_ports().empty(); })) return out;
  check_ports(members, /*for_peers=*/false, out);
  check_ports(members, /*for_peers=*/true, out);
  if (std::ranges::none_of(members, &MemberState::backup_configured)) {
    out.push_back({"no_backup", "cluster", "it has no continuous backup",
                   "set --backup-url, unless you save snapshots: see backup.md#set-up-continuous-backup in the manual"});
  }
  if (std::ranges::none_of(members, &MemberState::is_compacted)) {
    out.push_back({"no_compaction", "cluster", "nothing has compacted its history lately, which grows until the store is full",
                   "set --auto-compaction-retention=24h, unless a client compacts, as Kubernetes does"});
  }
  if (std::ranges::count(members, false, [](const MemberState& state) { return state.member().islearner(); }) == 1) {
    out.push_back({"single_voter", "cluster", "it has one voter, and stops when that fails",
                   "add two members: see operations.md#grow-or-shrink-a-cluster in the manual"});
  }
  return out;
}

std::vector<browsepb::ClientCertificate> expiring_clients(const std::vector<MemberState>& members,
                                                          const std::vector<browsepb::Certificate>& reported, int64_t unix_s) {
  using browsepb::ClientCertificate;
  std::set<std::pair<std::string, int64_t>> skipped;
  for (const browsepb::Certificate& one : reported) {
    if (one.not_after() - unix_s <= renewal_notice_s(one)) skipped.emplace(one.name(), one.not_after());
  }
  // By name and end. A connection that is open counts as used at the same moment on all members.
  std::map<std::string, std::map<int64_t, std::pair<int64_t, const ClientCertificate*>, std::greater<>>> uses;
  for (const MemberState& state : members) {
    for (const browsepb::Certificate& one : state.certificates()) skipped.emplace(one.name(), one.not_after());
    for (const ClientCertificate& client : state.client_certificates()) {
      const int64_t used_ms = client.used_unix_ms() == state.unix_ms() ? INT64_MAX : client.used_unix_ms();
      auto& [latest_ms, latest] = uses[client.certificate().name()][client.certificate().not_after()];
      if (used_ms < latest_ms) continue;
      latest_ms = used_ms;
      latest = &client;
    }
  }
  std::vector<ClientCertificate> out;
  for (const auto& [name, by_end] : uses) {
    const ClientCertificate* first = nullptr;
    int64_t successor_ms = 0;  // the last use of a certificate that ends later
    for (const auto& [end, use] : by_end) {
      if (use.first < successor_ms) continue;  // It was renewed.
      successor_ms = use.first;
      const int64_t notice_s = renewal_notice_s(use.second->certificate());
      // A short life is normal for a certificate that rotates, which shows in a second one of that name.
      const bool is_due = end - unix_s <= (by_end.size() > 1 ? notice_s : std::max(notice_s, kClientNoticeSecondsMin));
      // A connection can outlast its certificate, and hide that the client has a new one. So the finding ends in time.
      if (is_due && unix_s - end < notice_s && !skipped.contains({name, end})) first = use.second;
    }
    if (first != nullptr) out.push_back(*first);
  }
  std::ranges::stable_sort(out, {}, [](const ClientCertificate& client) { return client.certificate().not_after(); });
  return out;
}

std::vector<Observation> check_clients(const std::vector<browsepb::ClientCertificate>& expiring, int64_t unix_s) {
  std::vector<Observation> out;
  for (const browsepb::ClientCertificate& client : expiring) {
    const std::string& name = client.certificate().name();
    const int64_t left = client.certificate().not_after() - unix_s;
    out.push_back({"client_certificate_expiring", "cluster",
                   "the client certificate " + (name.empty() ? "without a common name" : "\"" + name + "\"") +
                       ", last used from " + client.address() +
                       (left <= 0 ? ", has expired" : ", ends in " + time_left_text(left)),
                   "renew it (`etcdutl init renew` if that issued it), and let the client connect again"});
    if (out.size() < kClientsShownMax || expiring.size() == kClientsShownMax) continue;
    out.back().what += "; not shown: " + std::to_string(expiring.size() - kClientsShownMax) + " more that end later";
    break;
  }
  return out;
}

std::vector<Observation> check_configuration(const std::vector<MemberState>& members, int64_t unix_s) {
  std::vector<Observation> out;
  for (const MemberState& state : members) {
    check_certificates(state, unix_s, out);
    check_key_files(state, out);
    if (state.force_new_cluster()) {
      out.push_back({"force_new_cluster", display_name(state.member()),
                     "runs with --force-new-cluster: another start with that flag removes all other members",
                     "remove the flag from its configuration, then restart it"});
    }
    check_ignored_settings(state, out);
    if (!state.other_data_dirs().empty()) {
      out.push_back({"other_data", display_name(state.member()),
                     "does not use the data in " + absl::StrJoin(state.other_data_dirs(), ", "),
                     "if that is the data to serve, restart it with that --data-dir; otherwise move that data elsewhere"});
    }
  }
  check_settings(members, out);
  return out;
}

std::vector<Observation> check_observer(const std::vector<browsepb::Certificate>& certificates, int64_t unix_s) {
  std::vector<Observation> out;
  for (const browsepb::Certificate& certificate : certificates) {
    const int64_t left = certificate.not_after() - unix_s - 1;
    const std::string subject = "its certificate" + (certificate.name().empty() ? "" : " \"" + certificate.name() + "\"");
    if (certificate.not_before() > unix_s + kIssuerClockLeadSecondsMax) {
      out.push_back({"certificate_expired", "this client", subject + " is not valid yet",
                     "check the clocks here and at its issuer, or replace the file that --cert names"});
    }
    if (left >= renewal_notice_s(certificate)) continue;
    out.push_back({left < 0 ? "certificate_expired" : "certificate_expiring", "this client",
                   subject + (left < 0 ? " has expired" : " ends in " + days_text(left)),
                   "replace the file that --cert names; `etcdutl init renew` renews the certificates that it has issued"});
  }
  return out;
}

std::optional<Observation> check_handshake(const std::string& where, const std::string& url, MemberState::ErrorCause cause) {
  if (cause == MemberState::OUTDATED_CERTIFICATE) {
    return Observation{
        "certificate_expired", where, "the certificate at " + url + ", or its CA, has expired or is not valid yet",
        "if the clocks are right, replace the member's certificate files (`etcdutl init renew`); it needs no restart"};
  }
  if (cause != MemberState::REVOKED_CERTIFICATE) return std::nullopt;
  return Observation{"certificate_expired", where, "a certificate for " + url + " has been revoked",
                     "issue a new certificate and key, and replace the files; a member needs no restart"};
}

}  // namespace member
