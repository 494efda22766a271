#include "modes/utl/switch_report.h"

#include <absl/strings/str_join.h>

#include <algorithm>
#include <format>

#include "base/bytes.h"
#include "base/flags.h"
#include "base/json/document.h"
#include "base/json/writer.h"
#include "base/text/quote.h"
#include "base/text/secrets.h"
#include "base/text/shell_word.h"
#include "base/text/size_text.h"
#include "cluster/go_releases.h"
#include "cluster/leftover_settings.h"
#include "discovery/bootstrap.h"

namespace cli::utl {
namespace {

using Lines = std::vector<std::string>;
using Verdict = SwitchReport::Verdict;

// "3.5"
std::string minor_of(const std::string& version) { return version.substr(0, version.find('.', version.find('.') + 1)); }

double seconds_of(base::Duration duration) { return std::chrono::duration<double>(duration).count(); }

// --- obstacles ---

void judge_data(SwitchReport& report) {
  const backup::Rehearsal& rehearsal = report.rehearsal;
  if (rehearsal.corrupt_alarm) {
    report.obstacles.emplace_back(
        "A CORRUPT alarm is active: the members' data may differ, and writes are refused. Find the member with "
        "`etcdctl doctor`, replace it, disarm the alarm and rehearse again.");
  }
  if (!rehearsal.difference) return;
  if (rehearsal.ambiguous_entry > base::Index(0)) {
    report.missing.push_back(std::format(
        "the data from entry {} on: that transaction reads an unavailable revision, so the Go member that was asked "
        "refused it, while other members and this program apply it; check that `etcdctl endpoint hashkv --cluster` shows "
        "equal hashes, and rehearse again with two new snapshots",
        rehearsal.ambiguous_entry.value()));
    return;
  }
  std::string text = "The data differs: " + *rehearsal.difference + ".";
  if (rehearsal.differing_entry > base::Index(0)) {
    text += std::format(" The first entry that can have caused it is {} ({}).", rehearsal.differing_entry.value(),
                        rehearsal.differing_request);
  }
  if (rehearsal.comparison.compact_revision > rehearsal.first_revision) {
    text += std::format(" History before revision {} is compacted, so an earlier write may be the cause.",
                        rehearsal.comparison.compact_revision);
  }
  report.obstacles.push_back(std::move(text));
}

// Snapshots hold only the cluster version, such as 3.5.0, so the operator has to state the releases.
void judge_releases(SwitchReport& report) {
  const backup::Rehearsal& rehearsal = report.rehearsal;
  for (const std::string& release : report.releases) {
    if (const std::optional<cluster::ReleaseProblem> problem = cluster::check_release(release, rehearsal.use)) {
      report.obstacles.push_back("A member runs " + problem->text() + ".");
    }
  }
  const std::string minor = minor_of(rehearsal.cluster_version);
  if (std::ranges::any_of(report.releases, [&minor](const std::string& release) { return minor_of(release) == minor; })) return;
  if (const std::optional<cluster::ReleaseProblem> problem = cluster::check_release(minor + ".0", rehearsal.use)) {
    report.missing.push_back(std::format(
        "whether the members of this {} cluster run {} or later, which snapshots do not record; give --release with "
        "the versions that `etcdctl endpoint status --cluster` shows",
        minor, problem->upgrade_to));
  }
}

void judge_v2(SwitchReport& report) {
  const backup::Rehearsal& rehearsal = report.rehearsal;
  if (minor_of(rehearsal.cluster_version) != "3.5") return;
  if (rehearsal.v2_keys.value_or(0) > 0 || rehearsal.v2_writes > 0) {
    report.obstacles.push_back("The cluster has keys of the v2 API. Delete them, or switch with a full stop and --enable-v2.");
  } else if (report.flags && report.flags->enable_v2) {
    report.obstacles.push_back(
        "--enable-v2 is refused beside members of etcd 3.5. Remove it from all members, or switch with a full stop.");
  } else if (!rehearsal.v2_keys) {
    report.missing.emplace_back(
        "v2 keys from before the first snapshot; copy all .wal files, and member/snap/*.snap into the WAL folder");
  }
}

void judge_start(SwitchReport& report) {
  if (!report.failed_start.empty()) report.obstacles.push_back("The member would not run: " + report.failed_start + ".");
  if (!report.rehearsal.not_staged.empty()) {
    report.missing.push_back("whether the member would start, and with which voters; " + report.rehearsal.not_staged);
  }
}

void judge_leftovers(SwitchReport& report, const cluster::Config& config) {
  Lines versions = report.releases;
  versions.push_back(report.rehearsal.cluster_version);
  for (const std::string& version : versions) {
    for (const cluster::LeftoverSetting& setting : cluster::leftover_settings(config, version)) {
      std::string text = std::format("Go etcd {} ignores {}, but with this program it {}. Remove it before the switch.",
                                     minor_of(version), setting.name, setting.effect);
      if (std::ranges::count(report.obstacles, text) == 0) report.obstacles.push_back(std::move(text));
    }
  }
}

// --- commands ---

std::string start_command(const FlagReview& flags, bool hold) {
  Lines words;
  for (const std::string& variable : flags.variables) {
    const std::string name = variable.substr(0, variable.find('='));
    const auto is_its_flag = [&name](const std::string& flag) { return base::flags::environment_name("ETCD", flag) == name; };
    const bool is_hidden = base::names_secret(name) && std::ranges::none_of(flags.config.set_explicitly, is_its_flag);
    words.push_back(name + "=" + (is_hidden ? "\"$" + name + "\"" : base::shell_word(variable.substr(name.size() + 1))));
  }
  words.emplace_back("etcd");
  for (const std::string& argument : flags.arguments) words.push_back(base::shell_word(argument));
  if (hold && flags.config_file.empty()) words.emplace_back("--hold-cluster-version");
  return absl::StrJoin(words, " ");
}

void add_commands(SwitchReport& report, const cluster::Member& member) {
  const bool hold = needs_hold(report.rehearsal);
  const FlagReview* flags = report.flags && report.flags->name == member.name ? &*report.flags : nullptr;
  // Snapshots of releases such as 3.5.16 lack the client URLs, and the names of members that joined later.
  const std::string heading =
      "# Member " + (member.name.empty() ? base::hex(member.id.value()) : base::flags::quote(member.name)) + ": ";
  const std::string endpoints =
      member.client_urls.empty() ? "\"$CLIENT_URL\"" : base::shell_word(absl::StrJoin(member.client_urls, ","));
  const std::string health = "etcdctl --endpoints " + endpoints + " endpoint health";

  const bool has_file = report.flags && !report.flags->config_file.empty();
  const char* addition = has_file ? ", and `hold-cluster-version: true` in its file" : " and --hold-cluster-version";
  report.there.push_back(heading + "stop Go etcd, and start this program with the same flags" + (hold ? addition : "") + ".");
  if (flags != nullptr) report.there.push_back(start_command(*flags, hold));
  report.there.push_back(health);

  // No `migrate`: member/snap/db is current. No command either: it is the one that the member has today.
  report.back.push_back(heading + "stop this program, and start Go etcd with its old flags.");
  report.back.push_back(health);
}

// --- output ---

void print_list(std::ostream& out, const std::string& title, const Lines& lines, const char* bullet) {
  if (lines.empty()) return;
  out << "\n" << title << "\n";
  for (const std::string& line : lines) out << "  " << bullet << line << "\n";
}

Lines findings_of(const SwitchReport& report) {
  const backup::Rehearsal& rehearsal = report.rehearsal;
  const backup::StoreComparison& compared = rehearsal.comparison;
  Lines lines{
      std::format("Cluster: etcd {}, {} members, authentication {}.", minor_of(rehearsal.cluster_version),
                  rehearsal.members.size(), rehearsal.use.auth ? "enabled" : "disabled"),
      std::format("Replayed {} log entries ({} to {}), from revision {} to {}.", rehearsal.later_index - rehearsal.first_index,
                  rehearsal.first_index.value() + 1, rehearsal.later_index.value(), rehearsal.first_revision,
                  rehearsal.replayed_hash.revision),
      std::format("Compared {} key revisions, {} leases, {} users and {} roles with Go etcd's: {}.", compared.revisions,
                  compared.leases, compared.users, compared.roles, rehearsal.difference ? "not equal" : "equal"),
      std::format("HashKV: {} here, {} in Go etcd.", rehearsal.replayed_hash.hash, rehearsal.go_hash.hash),
      std::format(
          "Taking over the first snapshot took {:.1f} s on this machine, with {} of additional disk space and {} of memory.",
          seconds_of(rehearsal.takeover_time), base::size_text(rehearsal.store_bytes),
          base::size_text(rehearsal.peak_memory_bytes))};
  if (rehearsal.v2_keys) lines.push_back(std::format("v2 keys: {}.", *rehearsal.v2_keys));
  if (report.flags && report.flags->refused.empty()) lines.emplace_back("All flags are accepted.");
  return lines;
}

}  // namespace

bool needs_hold(const backup::Rehearsal& rehearsal) {
  const std::optional<discovery::MinorVersion> version = discovery::parse_minor_version(rehearsal.cluster_version);
  return version && *version < discovery::MinorVersion{3, 7};
}

void judge(SwitchReport& report) {
  judge_data(report);
  judge_releases(report);
  judge_v2(report);
  judge_start(report);
  if (report.flags) {
    for (const std::string& error : report.flags->refused) report.obstacles.push_back("A flag is refused: " + error);
    judge_leftovers(report, report.flags->config);
  } else {
    report.missing.emplace_back("the members' flags; give --config-file, or a command line after --");
  }
  report.not_checked = report.missing;
  report.not_checked.emplace_back("reads and watches, which the log does not contain");
  report.not_checked.emplace_back("your clients, certificates and network");
  for (const cluster::Member& member : report.rehearsal.members) add_commands(report, member);
  if (needs_hold(report.rehearsal)) {
    report.there.emplace_back("# When you no longer need the way back, restart each member without hold-cluster-version.");
  }
}

void print_report(const SwitchReport& report, std::ostream& out) {
  const Verdict verdict = report.verdict();
  out << (verdict == Verdict::kSafe     ? "The switch is safe: this program computed the same data as Go etcd.\n"
          : verdict == Verdict::kUnsafe ? "Do not switch yet.\n"
                                        : "The rehearsal is incomplete: the switch may still be refused.\n");
  print_list(out, "Resolve first:", report.obstacles, "- ");
  print_list(out, "Still to check:", report.missing, "- ");
  print_list(out, "Findings:", findings_of(report), "- ");
  if (report.flags) print_list(out, "Settings without effect:", report.flags->no_effect, "- ");
  const auto never_checked = report.not_checked.begin() + static_cast<std::ptrdiff_t>(report.missing.size());
  print_list(out, "Not checked:", Lines(never_checked, report.not_checked.end()), "- ");
  if (verdict != Verdict::kSafe) return;
  print_list(out, "To switch, take one member at a time, in any order but the leader last (etcdctl needs your TLS flags):",
             report.there, "");
  print_list(out, "To go back, one member at a time:", report.back, "");
}

void print_report_json(const SwitchReport& report, std::ostream& out) {
  const backup::Rehearsal& rehearsal = report.rehearsal;
  base::JsonWriter json;
  json.begin_object();
  const Verdict verdict = report.verdict();
  json.field("safe", verdict == Verdict::kSafe);
  json.field("verdict", std::string(verdict == Verdict::kSafe     ? "safe"
                                    : verdict == Verdict::kUnsafe ? "unsafe"
                                                                  : "incomplete"));
  json.key("obstacles").array(report.obstacles);
  json.key("missing").array(report.missing);
  json.field("equal", !rehearsal.difference);
  if (rehearsal.difference) json.field("difference", *rehearsal.difference);
  if (rehearsal.differing_entry > base::Index(0)) json.field("differingEntry", rehearsal.differing_entry.value());
  json.field("clusterVersion", rehearsal.cluster_version);
  Lines voters;
  for (const cluster::Member& member : rehearsal.members) {
    if (!member.is_learner) voters.push_back(base::hex(member.id.value()));
  }
  if (!rehearsal.staged_dir.empty()) json.key("voters").array(voters);
  json.field("authEnabled", rehearsal.use.auth);
  json.field("firstIndex", rehearsal.first_index.value());
  json.field("laterIndex", rehearsal.later_index.value());
  json.field("revision", rehearsal.replayed_hash.revision);
  json.field("hash", rehearsal.replayed_hash.hash);
  json.field("goHash", rehearsal.go_hash.hash);
  json.field("keyRevisions", rehearsal.comparison.revisions);
  json.field("leases", rehearsal.comparison.leases);
  json.field("users", rehearsal.comparison.users);
  json.field("roles", rehearsal.comparison.roles);
  if (rehearsal.v2_keys) json.field("v2Keys", *rehearsal.v2_keys);
  json.field("v2Writes", rehearsal.v2_writes);
  json.key("takeoverSeconds").raw(base::dump_json(seconds_of(rehearsal.takeover_time)));
  json.field("diskBytes", rehearsal.store_bytes);
  json.field("memoryBytes", rehearsal.peak_memory_bytes);
  if (report.flags) json.key("refusedFlags").array(report.flags->refused);
  if (report.flags) json.key("flagsWithoutEffect").array(report.flags->no_effect);
  json.key("notChecked").array(report.not_checked);
  json.key("switchCommands").array(report.there);
  json.key("returnCommands").array(report.back);
  out << json.end_object().take() << "\n";
}

}  // namespace cli::utl
