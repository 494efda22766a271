// The configuration file: YAML (so JSON, too) whose keys match in any case; the first type that does not fit in key order is
// the error, as Go's JSON reports it, with the line behind it.
#include <absl/strings/ascii.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include "base/text/errno_text.h"
#include "base/text/quote.h"
#include "cli/suggest.h"
#include "modes/server/flag_table.h"
#include "modes/server/flags.h"
#include "modes/server/spelling.h"
#include "modes/server/yaml.h"

namespace cli {
namespace {

using base::Code;
using base::Result;
using base::Status;
using base::flags::quote;
using Kind = YamlValue::Kind;

// No flag has this key's meaning, so it is not in the flag table.
constexpr std::string_view kRelativePathsKey = "paths-relative-to-file";

Status invalid_file(std::string text) { return Status(Code::kInvalidArgument, std::move(text)); }

bool is_one_of(std::string_view word, std::span<const std::string_view> list) {
  return std::find(list.begin(), list.end(), word) != list.end();
}

// Where Go's structs keep a block, as its errors name it.
struct Block {
  std::string_view path;    // in the file
  std::string_view owner;   // the struct of the fields in it
  std::string_view inside;  // path of the struct's field from the outermost
  std::string_view go_type;
};
constexpr Block kBlocks[] = {
    {"client-transport-security", "securityConfig", "configJSON.client-transport-security", "embed.securityConfig"},
    {"peer-transport-security", "securityConfig", "configJSON.peer-transport-security", "embed.securityConfig"},
    {"socket-options", "SocketOpts", "Config.socket-options", "transport.SocketOpts"},
    {"discovery-config", "DiscoveryConfig", "Config.discovery-config", "v3discovery.DiscoveryConfig"},
    {"discovery-config.client", "ConfigSpec", "Config.discovery-config.client", "clientv3.ConfigSpec"},
    {"discovery-config.client.secure", "SecureConfig", "Config.discovery-config.client.secure", "clientv3.SecureConfig"},
    {"discovery-config.client.auth", "AuthConfig", "Config.discovery-config.client.auth", "clientv3.AuthConfig"},
};

const Block* find_block(std::string_view path) {
  for (const Block& block : kBlocks) {
    if (block.path == path) return &block;
  }
  return nullptr;
}

// Keys that Go translates after reading stand in another struct.
bool is_translated(std::string_view key) {
  static constexpr std::array<std::string_view, 8> kTranslated{
      "listen-peer-urls", "listen-client-urls", "listen-client-http-urls", "initial-advertise-peer-urls",
      "advertise-client-urls", "cors", "host-whitelist", "feature-gates"};
  return is_one_of(key, kTranslated);
}

std::string type_error(const std::string& what, const std::string& where, std::string_view go_type) {
  return "error unmarshaling JSON: while decoding JSON: json: cannot unmarshal " + what + " into Go " + where + " of type " +
         std::string(go_type);
}

const ServerFlag* find_key(std::string_view path) {
  const ServerFlag* found = nullptr;
  const auto look = [&](std::span<const ServerFlag> flags) {
    for (const ServerFlag& flag : flags) {
      if (!flag.file_key.empty() && flag.file_key == path) found = &flag;
    }
  };
  for (const FlagSection& section : flag_sections()) look(section.flags);
  look(legacy_flags());
  return found;
}

// Every name that a key may have in the block `prefix` ("", or "a." for block a).
std::vector<std::string> names_in(std::string_view prefix) {
  std::vector<std::string> names;
  const auto add = [&](std::string_view path) {
    if (!path.starts_with(prefix)) return;
    path.remove_prefix(prefix.size());
    if (!path.empty() && path.find('.') == std::string_view::npos) names.emplace_back(path);
  };
  for (const Block& block : kBlocks) add(block.path);
  for (const FlagSection& section : flag_sections()) {
    for (const ServerFlag& flag : section.flags) add(flag.file_key);
  }
  return names;
}

// A key whose line became part of the text before it: a quote was left open, or the blank behind its colon is missing. Else "".
std::string_view swallowed_key(std::string_view text) {
  const auto inside = [&](std::string_view path) {
    const std::string_view name = path.substr(path.rfind('.') + 1);
    for (size_t at = text.find(name); !name.empty() && at != std::string_view::npos; at = text.find(name, at + 1)) {
      const bool begins = at > 0 && (text[at - 1] == ' ' || text[at - 1] == '\n');
      if (begins && text.substr(at + name.size()).starts_with(':')) return name;
    }
    return std::string_view();
  };
  for (const Block& block : kBlocks) {
    if (const std::string_view name = inside(block.path); !name.empty()) return name;
  }
  for (const FlagSection& section : flag_sections()) {
    for (const ServerFlag& flag : section.flags) {
      if (const std::string_view name = inside(flag.file_key); !name.empty()) return name;
    }
  }
  return {};
}

class ConfigReader {
 public:
  ConfigReader(cluster::Config& config, std::vector<Note>& notes) : config_(config), notes_(notes) {}

  // Go decodes everything and reports the first type that did not fit, before any other mistake.
  Status read(const YamlValue& root, bool& plain) {
    read_map(root, "");
    if (!swallowed_.empty()) return invalid_file(swallowed_);
    if (!type_error_.empty()) return invalid_file(type_error_);
    plain = plain_error_;
    if (!error_.empty()) return invalid_file(error_);
    return {};
  }

  const std::string& spelling() const { return spelling_; }
  bool has_relative_paths() const { return has_relative_paths_; }

 private:
  void read_map(const YamlValue& map, const std::string& prefix) {
    // In key order, whatever the file's; of two that are equal but for the case the later counts.
    for (const auto& [key, value] : map.entries) read_entry(prefix, key, *value);
  }

  void read_entry(const std::string& prefix, const std::string& key, const YamlValue& value) {
    look_for_swallowed(value);
    for (const YamlValue::Shared& item : value.items) look_for_swallowed(*item);
    const std::string path = prefix + absl::AsciiStrToLower(key);
    if (const Block* block = find_block(path)) {
      if (value.kind == Kind::kMap) return read_map(value, path + ".");
      if (value.kind != Kind::kNull) {
        const bool nested = path.find('.') != std::string::npos;
        const std::string_view outer = nested ? find_block(path.substr(0, path.rfind('.')))->owner : "configYAML";
        const std::string where = "struct field " + std::string(outer) + "." + std::string(block->inside);
        fail_type(type_error(std::string(value.kind_name()), where, block->go_type), value);
      }
      return;
    }
    if (path == kRelativePathsKey) {
      if (value.kind != Kind::kBool) fail_type(path + " must be true or false", value);
      has_relative_paths_ = value.text == "true";
      return;
    }
    const ServerFlag* flag = find_key(path);
    if (flag == nullptr) return tell_unknown(prefix, key, value);
    // Go etcd's sample file has an empty `cors:`, which must not count as a choice to allow every origin.
    const bool is_blank = value.kind == Kind::kNull || (value.kind == Kind::kString && value.text.empty());
    if (!is_blank || (path != "cors" && path != "host-whitelist")) {
      config_.set_explicitly.emplace(flag->name);
      config_.set_explicitly.emplace(path);
    }
    const FileProblem problem = flag->binding.from_file(config_, value);
    if (problem.kind != FileProblem::Kind::kNone) spelling_ += spelling_in_file(*flag, value);
    switch (problem.kind) {
      case FileProblem::Kind::kNone: return check_unit(*flag, value);
      case FileProblem::Kind::kMismatch:
        return fail_type(type_error(problem.text, "struct field " + go_field(path), flag->binding.go_type), value);
      case FileProblem::Kind::kUrl: return fail_url(*flag, problem.text);
      case FileProblem::Kind::kOther: return fail(problem.text);
    }
  }

  // A duration without a unit is in nanoseconds. Less than a millisecond was meant in another unit, but Go etcd starts with it.
  void check_unit(const ServerFlag& flag, const YamlValue& value) {
    constexpr size_t kMillisecondDigits = 7;
    if (flag.binding.go_type != "time.Duration" || value.kind != Kind::kNumber) return;
    if (value.text == "0" || value.text.starts_with('-') || value.text.size() >= kMillisecondDigits) return;
    const std::string why = std::string(flag.file_key) + ": " + value.text + " means " + value.text +
                            " nanoseconds; add a unit, as in " + value.text + "s or " + value.text + "h";
    if (flag.origin != FlagOrigin::kEtcd) return fail(why + " (line " + std::to_string(value.line) + ")");
    notes_.push_back({base::log::Level::kWarn, "a duration in the configuration file has no unit", {{"error", why}}});
  }

  // Go's reader takes the lines as text, and the member starts without what they say.
  void look_for_swallowed(const YamlValue& value) {
    if (value.end_line <= value.line || !swallowed_.empty()) return;
    const std::string_view key = swallowed_key(value.text);
    if (key.empty()) return;
    swallowed_ = "yaml: line " + std::to_string(value.line) + ": the text that begins here goes on to line " +
                 std::to_string(value.end_line) + " and takes in the key " + quote(key) +
                 ": a quote is not closed, or the blank behind a colon is missing";
  }

  // etcd passes over what it does not know; so the member starts, and the log has the line.
  void tell_unknown(const std::string& prefix, const std::string& key, const YamlValue& value) {
    std::vector<base::log::Field> fields{{"key", prefix + key}, {"line", uint64_t{value.line}}};
    const std::string meant = closest_match(key, names_in(prefix));
    if (!meant.empty()) fields.emplace_back("did-you-mean", prefix + meant);
    Note& note = notes_.emplace_back();
    note.level = base::log::Level::kWarn;
    note.msg = "unknown key in the configuration file is not used";
    note.fields = std::move(fields);
  }

  static std::string go_field(const std::string& path) {
    const size_t dot = path.rfind('.');
    if (dot == std::string::npos) return std::string("configYAML.") + (is_translated(path) ? "configJSON." : "Config.") + path;
    const Block* block = find_block(path.substr(0, dot));
    return std::string(block->owner) + "." + std::string(block->inside) + path.substr(dot);
  }

  void fail_type(const std::string& text, const YamlValue& value) {
    if (type_error_.empty()) type_error_ = text + " (line " + std::to_string(value.line) + ")";
  }

  void fail(const std::string& text) {
    if (!error_.empty()) return;
    error_ = text;
  }

  // etcd looks at feature gates first, then at the URLs in an order of its own; it calls one key by another's name.
  void fail_url(const ServerFlag& flag, const std::string& text) {
    static constexpr std::array<std::string_view, 6> kOrder{"listen-peer-urls",          "listen-client-urls",
                                                            "listen-client-http-urls",   "initial-advertise-peer-urls",
                                                            "advertise-client-urls",     "listen-metrics-urls"};
    const auto rank = std::find(kOrder.begin(), kOrder.end(), flag.name) - kOrder.begin();
    if (!error_.empty() && (!plain_error_ || rank >= url_rank_)) return;
    url_rank_ = rank;
    plain_error_ = true;
    const std::string_view shown = flag.name == "advertise-client-urls" ? "advertise-peer-urls" : flag.name;
    error_ = "unexpected error setting up " + std::string(shown) + ": " + text;
  }

  cluster::Config& config_;
  std::vector<Note>& notes_;
  std::string swallowed_, type_error_, error_, spelling_;
  bool plain_error_ = false, has_relative_paths_ = false;
  std::ptrdiff_t url_rank_ = 0;
};

std::string system_error(std::string_view call, const std::string& path) {
  const std::string why = base::errno_text(errno);
  return std::string(call) + " " + path + ": " + why;
}

// Makes the paths independent of the working directory. /etc is read-only for the service, so data goes to its state directory.
Status resolve_paths(const std::string& file, cluster::Config& config) {
  namespace fs = std::filesystem;
  std::error_code error;
  fs::path folder = fs::absolute(file, error).parent_path();
  if (!error) folder = fs::weakly_canonical(folder, error);
  if (error) return invalid_file(std::string(kRelativePathsKey) + ": cannot find the file's folder: " + error.message());
  const auto resolve = [](const fs::path& start, std::initializer_list<std::string*> paths) {
    for (std::string* path : paths) {
      if (!path->empty()) *path = start / *path;  // An absolute path stays as it is.
    }
  };
  if (config.data_dir.empty()) config.data_dir = config.name + ".etcd";
  resolve((folder / "").string().starts_with("/etc/") ? "/var/lib/etcd" : folder, {&config.data_dir, &config.wal_dir});
  resolve(folder, {&config.backup_key_file});
  for (cluster::TlsConfig* tls : {&config.client_tls, &config.peer_tls}) {
    resolve(folder, {&tls->cert_file, &tls->key_file, &tls->client_cert_file, &tls->client_key_file, &tls->trusted_ca_file,
                     &tls->crl_file});
  }
  return {};
}

Status too_large() {
  return invalid_file("the configuration file is larger than " + std::to_string(kConfigFileBytesMax >> 20) + " MiB");
}

}  // namespace

Result<std::string> read_config_file(const std::string& path) {
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return invalid_file(system_error("open", path));
  std::string text;
  std::array<char, 16384> buffer;
  ssize_t n = 0;
  while (text.size() <= kConfigFileBytesMax && (n = ::read(fd, buffer.data(), buffer.size())) > 0) {
    text.append(buffer.data(), static_cast<size_t>(n));
  }
  const std::string failed = n < 0 ? system_error("read", path) : "";
  ::close(fd);
  if (!failed.empty()) return invalid_file(failed);
  if (text.size() > kConfigFileBytesMax) return too_large();
  return text;
}

Status read_config_text(std::string_view text, cluster::Config& config, bool& plain, std::vector<Note>& notes,
                        const std::string& file, std::string* spelling) {
  plain = false;
  if (text.size() > kConfigFileBytesMax) return too_large();
  const std::string default_cluster = config.initial_cluster;
  const Result<YamlValue::Shared> root = read_yaml(text);
  if (!root.ok()) return invalid_file("error converting YAML to JSON: " + std::string(root.status().text()));
  if ((*root)->kind == Kind::kMap) {
    ConfigReader reader(config, notes);
    Status status = reader.read(**root, plain);
    if (spelling != nullptr) *spelling = reader.spelling();
    if (status.ok() && reader.has_relative_paths()) status = resolve_paths(file, config);
    if (!status.ok()) return status;
  } else if ((*root)->kind != Kind::kNull) {
    return invalid_file(type_error(std::string((*root)->kind_name()), "value", "embed.configYAML"));
  }
  const bool discovers =
      !config.discovery_srv.empty() || !config.discovery.endpoints.empty() || !config.discovery.v2_url.empty();
  if (discovers && config.initial_cluster == default_cluster) config.initial_cluster.clear();
  if (config.self_signed_cert_validity_years == 0) config.self_signed_cert_validity_years = 1;
  return {};
}

}  // namespace cli
