#include "modes/server/flags.h"

#include <algorithm>
#include <map>
#include <utility>

#include "base/flags.h"
#include "base/text/quote.h"
#include "base/text/secrets.h"
#include "cli/flag_variables.h"
#include "cli/go_flag_set.h"
#include "cli/suggest.h"
#include "cluster/leftover_settings.h"
#include "datadir/location.h"
#include "io/real_disk.h"
#include "modes/server/flag_table.h"
#include "modes/server/spelling.h"

namespace cli {
namespace {

using base::Status;
using base::flags::environment_name;
using base::flags::quote;
using base::log::Field;
using base::log::Level;
using Outcome = CommandLine::Outcome;

constexpr std::string_view kPrefix = "ETCD";
constexpr uint64_t kProxyMillisecondsMax = 24ull * 3600 * 1000;
constexpr base::Duration kRaftTimeoutMin = std::chrono::seconds(5);

struct Deprecated {
  std::string_view name, warning;
};
constexpr Deprecated kDeprecated[] = {
    {"max-snapshots", "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8."},
    {"v2-deprecation",
     "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input."},
};

std::map<std::string, std::string> to_map(std::span<const std::string> environment) {
  std::map<std::string, std::string> out;
  for (const std::string& entry : environment) {
    const size_t equals = entry.find('=');
    if (equals != std::string::npos) out.emplace(entry.substr(0, equals), entry.substr(equals + 1));
  }
  return out;
}

// --- variables that Go etcd ignores ---
// They may be meant for another program that shares the environment, such as a backup script. So they stop a member only
// where ignoring them is unsafe, and never override a setting that Go etcd has.

// The flags of such variables, in the order in which they are read, after those of Go etcd's flags.
std::vector<std::string> flags_that_go_lacks() {
  std::vector<std::string> names = {"proxy", "proxy-failure-wait", "proxy-refresh-interval"};
  for (const FlagSection& section : flag_sections()) {
    for (const ServerFlag& flag : section.flags) {
      if (flag.origin == FlagOrigin::kOwn) names.emplace_back(flag.name);
    }
  }
  std::ranges::sort(names);
  // The other backup settings are valid only with a URL.
  std::ranges::stable_partition(names, [](const std::string& name) { return name == "backup-url"; });
  for (const ServerFlag& flag : legacy_flags()) names.emplace_back(flag.name);
  return names;
}

// Old flags whose variables no Go release from 3.5 on obeys. A leftover one would discard history or serve profiles, where
// Go etcd did neither.
struct RetiredVariable {
  std::string_view flag, advice;
};
constexpr RetiredVariable kRetiredVariables[] = {
    {"auto-compaction", "use ETCD_AUTO_COMPACTION_RETENTION"},
    {"debug", "use ETCD_LOG_LEVEL"},
};

bool is_backup_setting(std::string_view flag) { return flag == "backup-keep" || flag == "backup-key-file"; }

// Why the variable of such a flag does not fit this member; empty: it does, if its value parses.
std::string_view misfit(std::string_view flag, std::string_view value, const cluster::Config& config, const GoFlagSet& flags) {
  for (const RetiredVariable& retired : kRetiredVariables) {
    if (retired.flag == flag) return retired.advice;
  }
  constexpr std::string_view kExperimental = "experimental-";
  if (flag.starts_with(kExperimental) && flags.is_set(flag.substr(kExperimental.size()))) {
    return "the setting is also given under its current name";
  }
  if (flag == "backup-url" && !value.starts_with("file://") && !value.starts_with("s3://")) {
    return "a backup URL starts with file:// or s3://";
  }
  if (is_backup_setting(flag) && config.backup_url.empty()) return "this member has no backup URL";
  if (flag == "discovery") {
    if (flags.is_set("initial-cluster") || !config.discovery_srv.empty() || !config.discovery.endpoints.empty()) {
      return "the initial cluster is configured in another way";
    }
    if (!value.starts_with("http://") && !value.starts_with("https://"))
      return "a discovery URL starts with http:// or https://";
  }
  if (flag == "net-threads") {
    const base::Result<uint64_t> count = base::flags::parse_uint(value);
    if (count.ok() && *count > cluster::kNetThreadsMax) return "too many threads";
  }
  if (flag == "log-output" && flags.is_set("log-outputs")) return "--log-outputs is set";
  if (flag == "ca-file" || flag == "peer-ca-file") {
    const auto& tls = flag == "ca-file" ? config.client_tls : config.peer_tls;
    if (tls.cert_file.empty() && !tls.auto_tls) return "the port has no certificate";
    if (!tls.trusted_ca_file.empty()) return "a trusted CA file is set";
  }
  return {};
}

class CommandLineReader {
 public:
  CommandLineReader(std::span<const std::string> environment, const ReadFile& read_file)
      : environment_(environment), variables_(to_map(environment)), read_file_(read_file) {
    for (const FlagSection& section : flag_sections()) add(section.flags);
    add(legacy_flags());
    for (const std::string_view name : ignored_flags()) {
      const auto ignore = [this, name](std::string_view) {
        note(Level::kWarn, "flag is no longer supported - ignoring", {{"flag-name", name}});
        return Status();
      };
      flags_.add({std::string(name), true, ignore});
    }
    flags_.add({"config-file", false, [this](std::string_view value) {
                  out_.config_file = value;
                  return Status();
                }});
    flags_.add({"ready-file", false, [this](std::string_view value) {
                  out_.ready_file = value;
                  return Status();
                }});
    flags_.add({"proxy", false, [this](std::string_view value) { return set_proxy(value); }});
    add_milliseconds("proxy-refresh-interval", &out_.proxy.refresh_interval);
    add_milliseconds("proxy-failure-wait", &out_.proxy.failure_wait);
    flags_.add({"version", true, [this](std::string_view value) {
                  const base::Result<bool> on = base::flags::parse_bool(value);
                  if (on.ok()) version_ = *on;
                  return on.status();
                }});
  }

  CommandLine read(std::span<const std::string> arguments) {
    GoFlagSet::Parsed parsed = flags_.parse(arguments);
    if (parsed.outcome == GoFlagSet::Outcome::kHelp) return end(Outcome::kHelp);
    if (parsed.outcome == GoFlagSet::Outcome::kError) {
      out_.hint = flag_hint(parsed.unknown);
      return end(Outcome::kSyntax, std::move(parsed.error));
    }
    if (!parsed.rest.empty()) {
      out_.hint = flag_hint(parsed.rest.front());
      return end(Outcome::kInvalid, quote(parsed.rest.front()) + " is not a valid flag");
    }
    if (version_) return end(Outcome::kVersion);
    if (const auto file = variables_.find("ETCD_CONFIG_FILE"); out_.config_file.empty() && file != variables_.end()) {
      out_.config_file = file->second;
    }
    return out_.config_file.empty() ? read_environment() : read_file();
  }

 private:
  void add(std::span<const ServerFlag> flags) {
    for (const ServerFlag& flag : flags) {
      const auto set = [this, &flag](std::string_view value) {
        Status status = flag.binding.from_word(out_.config, value);
        if (!status.ok()) out_.spelling += spelling_of_word(flag, value);
        return status;
      };
      flags_.add({std::string(flag.name), flag.binding.is_boolean, set});
    }
  }

  void add_milliseconds(const char* name, base::Duration* into) {
    flags_.add({name, false, [into](std::string_view value) {
                  const base::Result<uint64_t> read = base::flags::parse_uint(value);
                  if (read.ok()) *into = std::chrono::milliseconds(std::min(*read, kProxyMillisecondsMax));
                  return read.status();
                }});
  }

  Status set_proxy(std::string_view word) {
    out_.proxy.read_only = word == "readonly";
    out_.proxy.on = word == "on" || out_.proxy.read_only;
    if (out_.proxy.on || word == "off") return {};
    return Status(base::Code::kInvalidArgument, "invalid value");
  }

  std::string flag_hint(std::string_view name) const {
    std::vector<std::string> names;
    for (const auto& [known, flag] : flags_.all()) names.push_back(known);
    const std::string meant = closest_match(name, names);
    return meant.empty() ? meant : "Did you mean --" + meant + "?\n";
  }

  void note(Level level, std::string msg, std::vector<Field> fields) {
    out_.notes.push_back({level, std::move(msg), std::move(fields)});
  }

  CommandLine end(Outcome outcome, std::string error = {}) {
    out_.outcome = outcome;
    out_.error = std::move(error);
    out_.chooses_log = is_given("log-format") || is_given("log-outputs") || is_given("log-output");
    return std::move(out_);
  }

  bool is_given(const std::string& name) const {
    if (!out_.config_file.empty()) return out_.config.set_explicitly.contains(name);  // Flags and variables are ignored.
    const auto variable = variables_.find(environment_name(kPrefix, name));
    if (variable != variables_.end() && !variable->second.empty()) return true;
    return flags_.is_set(name);
  }

  CommandLine read_file() {
    // What flags said before the file was known counts no more.
    cluster::Config config = cluster::Config::defaults();
    const base::Result<std::string> text = read_file_(out_.config_file);
    bool plain = false;
    out_.notes.clear();
    const Status status =
        text.ok() ? read_config_text(*text, config, plain, out_.notes, out_.config_file, &out_.spelling) : text.status();
    const cluster::Config from_line = std::exchange(out_.config, std::move(config));
    if (!status.ok()) return end(plain ? Outcome::kPlain : Outcome::kInvalid, std::string(status.text()));
    // Ignoring this setting would raise the cluster version for good.
    std::map<std::string, bool cluster::Config::*> switches{{"hold-cluster-version", &cluster::Config::hold_cluster_version}};
    // This one is given for a single start. Go etcd cannot read a file with `auto`, and `auto` refuses it beside a quorum.
    if (out_.config.is_auto()) switches["force-new-cluster"] = &cluster::Config::force_new_cluster;
    for (const auto& [name, field] : switches) {
      out_.config.*field |= from_line.*field;
      const auto variable = variables_.find(environment_name(kPrefix, name));
      if (variable == variables_.end() || variable->second.empty()) continue;
      const base::Result<bool> on = base::flags::parse_bool(variable->second);
      if (!on.ok()) return end(Outcome::kInvalid, "invalid value " + quote(variable->second) + " for " + variable->first);
      out_.config.*field |= *on;
    }
    for (const auto& [name, flag] : flags_.all()) {
      if (!switches.contains(name)) note_if_ignored(name);
    }
    return end(Outcome::kRun);
  }

  // Values are not logged: they may hold credentials.
  void note_if_ignored(const std::string& name) {
    if (name == "config-file" || name == "version") return;
    const auto ignore = [this](const std::string& given) {
      out_.config.ignored_settings.push_back(given);
      note(Level::kWarn, "ignored a setting that is not in the configuration file",
           {{"setting", given}, {"path", out_.config_file}});
    };
    const bool is_of_process = name == "ready-file" || name == "proxy" || name.starts_with("proxy-");  // not of the Config
    if (flags_.is_set(name) && !is_of_process) ignore("--" + name);
    // The systemd unit always sets these two, as defaults.
    if ((name == "name" || name == "data-dir") && out_.config.set_explicitly.contains(name)) return;
    const auto variable = variables_.find(environment_name(kPrefix, name));
    if (variable != variables_.end() && !variable->second.empty()) ignore(variable->first);
  }

  CommandLine read_environment() {
    if (const auto version = variables_.find("ETCD_VERSION"); version != variables_.end() && !version->second.empty()) {
      note(Level::kWarn, "cannot set special environment variable", {{"key", version->first}, {"value", version->second}});
    }
    std::vector<std::string> entries(environment_.begin(), environment_.end());
    std::erase_if(entries, [](std::string_view entry) {
      const std::string_view name = entry.substr(0, entry.find('='));
      return name == "ETCD_VERSION" || name == datadir::kVolumeVariable || cluster::is_root_password(name);
    });
    std::map<std::string, bool> on_command_line;
    for (const auto& [name, flag] : flags_.all()) on_command_line[name] = flags_.is_set(name);
    FlagVariables found = classify_variables(kPrefix, entries, on_command_line);

    const std::vector<std::string> own = flags_that_go_lacks();
    const auto turn = [&own](const FlagVariable& variable) {
      const auto at = std::ranges::find(own, variable.flag);
      return at == own.end() ? 0 : 1 + (at - own.begin());
    };
    std::ranges::stable_sort(found.settings, {}, turn);
    std::string error;
    for (const FlagVariable& variable : found.settings) {
      const Status status = turn(variable) == 0 ? use(variable) : use_if_it_fits(variable);
      if (!status.ok()) error = variable.refusal(status);
    }
    for (const auto& [warning, variable] : found.unused) note(Level::kWarn, warning, {{"environment-variable", variable}});
    return error.empty() ? finish_flags() : end(Outcome::kInvalid, std::move(error));
  }

  Status use(const FlagVariable& variable) {
    const std::string_view value = variable.value;
    if (Status status = flags_.set(variable.flag, value); !status.ok()) return status;
    const bool secret = variable.flag == "discovery-password" || value.find('@', value.find("://")) != std::string_view::npos;
    note(Level::kInfo, "recognized and used environment variable",
         {{"variable-name", variable.name}, {"variable-value", secret ? base::kRedacted : value}});
    return {};
  }

  Status use_if_it_fits(const FlagVariable& variable) {
    std::string reason(misfit(variable.flag, variable.value, out_.config, flags_));
    if (reason.empty()) {
      Status status = use(variable);
      // etcd 3.5 obeys this one together with the v2 API. Ignoring it would show the v2 clients an empty store.
      const bool hides_v2_keys = variable.flag == "experimental-enable-v2v3" && out_.config.enable_v2;
      if (status.ok() || is_backup_setting(variable.flag) || hides_v2_keys) return status;
      reason = status.text();
    }
    note(Level::kWarn, "ignored an environment variable that may be meant for another program",
         {{"variable-name", variable.name}, {"reason", reason}});
    return {};
  }

  CommandLine finish_flags() {
    cluster::Config& config = out_.config;
    raise(config.raft_read_timeout, "raft-read-timeout");
    raise(config.raft_write_timeout, "raft-write-timeout");
    for (const std::string& name : flags_.names_set()) config.set_explicitly.insert(name);
    const auto volume = variables_.find(datadir::kVolumeVariable);
    if (config.data_dir.empty() && volume != variables_.end() && !volume->second.empty()) {
      io::RealDisk disk;
      config.data_dir = datadir::default_data_dir(disk, volume->second, config.name);
    }
    // Clients would be sent to an address nobody chose.
    if (flags_.is_set("listen-client-urls") && !flags_.is_set("advertise-client-urls")) config.advertise_client_urls.clear();
    const bool discovers = !config.discovery_srv.empty() || !config.discovery_srv_name.empty() ||
                           !config.discovery.endpoints.empty() || !config.discovery.v2_url.empty();
    if (discovers && !flags_.is_set("initial-cluster")) config.initial_cluster.clear();
    return end(Outcome::kRun);
  }

  void raise(base::Duration& timeout, const std::string& name) {
    if (timeout >= kRaftTimeoutMin) return;
    timeout = kRaftTimeoutMin;
    note(Level::kInfo, name + " increased to minimum value: 5s", {});
  }

  const std::span<const std::string> environment_;
  const std::map<std::string, std::string> variables_;
  const ReadFile& read_file_;
  GoFlagSet flags_;
  CommandLine out_;
  bool version_ = false;
};

}  // namespace

CommandLine read_command_line(std::span<const std::string> arguments, std::span<const std::string> environment,
                              const ReadFile& read_file) {
  CommandLine line = CommandLineReader(environment, read_file).read(arguments);
  if (line.config.warning_unary_request_duration.count() == 0) {
    line.config.warning_unary_request_duration = std::chrono::milliseconds(300);
  }
  // In Go etcd, a separate HTTP port without the gateway serves no keys, so it may be open to more hosts than the gRPC port.
  if (cluster::Config& config = line.config; !config.enable_grpc_gateway && !config.listen_client_http_urls.empty()) {
    config.enable_rest = config.enable_rest && config.set_explicitly.contains("enable-rest");
    config.enable_console = config.enable_console && config.set_explicitly.contains("enable-console");
  }
  for (const auto& [name, value] : to_map(environment)) {
    if (cluster::is_root_password(name) && !value.empty()) line.config.ignored_settings.push_back(name);
  }
  return line;
}

std::vector<Note> warnings(const cluster::Config& config) {
  std::vector<Note> out;
  const auto given = [&](std::string_view name) { return config.set_explicitly.contains(std::string(name)); };
  for (const Deprecated& flag : kDeprecated) {
    if (given(flag.name)) out.push_back(Note{Level::kWarn, std::string(flag.warning), {}});
  }
  for (const ServerFlag& flag : legacy_flags()) {
    if (flag.help.empty() || !given(flag.name)) continue;
    out.push_back({Level::kWarn, "flag has another name now", {{"flag", "--" + std::string(flag.name)}, {"now", flag.help}}});
  }
  return out;
}

}  // namespace cli
