#include "modes/utl/member_settings.h"

#include <absl/strings/str_replace.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <utility>

#include "base/log.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "base/text/utf16.h"
#include "modes/server/flags.h"

namespace cli::utl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using Words = std::vector<std::string>;

// As in packaging/service/etcd.service.
constexpr const char* kServiceDataDir = "/var/lib/etcd/default";
constexpr const char* kServiceOverrideFile = "/etc/etcd/member/service.env";
constexpr std::string_view kBlanks = " \t\r\n";

// What a member is started with.
struct Launch {
  Words arguments, variables;
  std::filesystem::path working_dir;
  std::string origin;
};

// Removes `text` up to and including the closing `quote`, and appends it to `out` without its escapes.
void take_quoted(std::string_view& text, char quote, std::string& out) {
  constexpr std::string_view kEscapable = "\"\\`$\n";
  while (!text.empty()) {
    const char c = text.front();
    text.remove_prefix(1);
    if (c == quote) return;
    if (quote == '"' && c == '\\' && !text.empty() && kEscapable.find(text.front()) != std::string_view::npos) {
      if (text.front() != '\n') out += text.front();
      text.remove_prefix(1);
    } else {
      out += c;
    }
  }
}

// Removes a value and its line end from `text`. Quotes count only before the first unquoted character.
std::string take_value(std::string_view& text) {
  std::string value;
  size_t kept = 0;  // the size without trailing blanks
  bool is_bare = false;
  while (!text.empty()) {
    const char c = text.front();
    text.remove_prefix(1);
    if (c == '\n') break;
    if (kBlanks.find(c) != std::string_view::npos) {
      if (is_bare) value += c;
      continue;
    }
    if (!is_bare && (c == '"' || c == '\'')) {
      take_quoted(text, c, value);
    } else if (c == '\\' && !text.empty()) {
      is_bare = true;
      if (text.front() != '\n') value += text.front();
      text.remove_prefix(1);
    } else {
      is_bare = true;
      value += c;
    }
    kept = value.size();
  }
  value.resize(kept);
  return value;
}

void assign(Words& variables, const std::string& name, const std::string& value) {
  std::erase_if(variables, [prefix = name + "="](const std::string& entry) { return entry.starts_with(prefix); });
  variables.push_back(name + "=" + value);
}

// Another encoding is an error where it matters, because systemd would start the member without those settings.
Result<std::string> read_environment_file(const std::string& path) {
  constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
  const Result<std::string> bytes = read_config_file(path);
  if (!bytes.ok()) return bytes.status();
  if (base::is_utf16(*bytes)) return Status(Code::kInvalidArgument, path + " is not UTF-8");
  std::string text = absl::StrReplaceAll(*bytes, {{"\r\n", "\n"}, {"\r", "\n"}});
  if (!text.starts_with(kByteOrderMark)) return text;
  text.erase(0, kByteOrderMark.size());
  if (parse_environment_file(text.substr(0, text.find('\n'))).empty()) return text;
  return Status(Code::kInvalidArgument, path + " begins with a byte order mark, so systemd ignores its first setting");
}

// Later files override earlier ones.
Result<Launch> launch_of_service(const Words& paths) {
  std::array<char, 256> host{};
  (void)::gethostname(host.data(), host.size() - 1);
  std::string all = std::string("ETCD_NAME=") + host.data() + "\nETCD_DATA_DIR=" + kServiceDataDir;
  for (const std::string& path : paths) {
    const Result<std::string> text = read_environment_file(path);
    if (!text.ok()) return text.status();
    all += "\n" + *text;
  }
  Launch launch{{}, parse_environment_file(all), kServiceWorkingDir, paths.back()};
  constexpr std::string_view kArguments = "DAEMON_ARGS=";
  for (const std::string& entry : launch.variables) {
    if (entry.starts_with(kArguments)) launch.arguments = split_arguments(std::string_view(entry).substr(kArguments.size()));
  }
  return launch;
}

Result<Words> read_null_separated(const std::string& path) {
  std::ifstream file(path);
  if (!file) return Status(Code::kNotFound, "cannot read " + path + ": there is no such process, or it is another user's");
  Words words = base::split(std::string(std::istreambuf_iterator<char>(file), {}), '\0');
  words.pop_back();
  return words;
}

Result<Launch> launch_of_process(int64_t pid) {
  const std::string folder = "/proc/" + std::to_string(pid), origin = "process " + std::to_string(pid);
  Result<Words> arguments = read_null_separated(folder + "/cmdline");
  if (!arguments.ok()) return arguments.status();
  if (arguments->empty() || !std::filesystem::path(arguments->front()).filename().string().starts_with("etcd")) {
    return Status(Code::kInvalidArgument, origin + " is not an etcd member");
  }
  const Result<Words> variables = read_null_separated(folder + "/environ");
  if (!variables.ok()) return variables.status();
  std::error_code error;
  const std::filesystem::path working_dir = std::filesystem::read_symlink(folder + "/cwd", error);
  if (error) return Status(Code::kNotFound, "cannot read " + folder + "/cwd: " + error.message());
  const bool has_subcommand = arguments->size() > 2 && (*arguments)[1] == "server" && (*arguments)[2] == "start";
  return Launch{Words(arguments->begin() + (has_subcommand ? 3 : 1), arguments->end()), *variables, working_dir, origin};
}

Result<Launch> find_launch(SettingsSource source) {
  if (source.pid != 0) return launch_of_process(source.pid);
  if (!source.env_file.empty()) return launch_of_service({source.env_file});
  if (const char* named = std::getenv("ETCD_CONFIG_FILE"); source.config_file.empty() && named != nullptr) {
    source.config_file = named;
  }
  std::error_code error;
  if (!source.config_file.empty()) {
    return Launch{{"--config-file", source.config_file}, {}, std::filesystem::current_path(error), source.config_file};
  }
  Words paths;
  for (const char* path : {kServiceEnvironmentFile, kServiceOverrideFile}) {
    // A file that may exist counts, so that a lack of permission is reported.
    if (std::filesystem::exists(path, error) || error) paths.emplace_back(path);
  }
  if (!paths.empty()) return launch_of_service(paths);
  return Status(Code::kNotFound, std::string("there is no ") + kServiceEnvironmentFile +
                                     "; name the member's configuration with --config-file, --env-file or --pid");
}

// Validating a configuration also sets up its log, which must not replace this program's.
Status validate_quietly(cluster::Config& config) {
  config.log.outputs = {"stderr"};
  config.log.rotation = false;
  config.log.level = "fatal";
  const Status valid = cluster::validate(config);
  if (valid.ok()) cluster::finish(config);
  base::log::Options options;
  options.console = true;
  const Status configured = base::log::configure(options);
  return valid.ok() ? configured : valid;
}

}  // namespace

std::vector<std::string> parse_environment_file(std::string_view text) {
  Words variables;
  while (!(text = text.substr(std::min(text.find_first_not_of(kBlanks), text.size()))).empty()) {
    const std::string_view line = text.substr(0, text.find('\n'));
    const size_t equals = line.find('=');
    if (line.starts_with('#') || line.starts_with(';') || equals == std::string_view::npos) {
      text.remove_prefix(line.size());
      continue;
    }
    text.remove_prefix(equals + 1);
    const std::string name(base::trimmed(line.substr(0, equals))), value = take_value(text);
    if (!name.empty() && name.find_first_of(kBlanks) == std::string::npos) assign(variables, name, value);
  }
  return variables;
}

std::vector<std::string> split_arguments(std::string_view text) {
  Words words;
  bool in_word = false;
  while (!text.empty()) {
    const char c = text.front();
    text.remove_prefix(1);
    const bool was_in_word = std::exchange(in_word, kBlanks.find(c) == std::string_view::npos);
    if (!in_word) continue;
    if (!was_in_word) words.emplace_back();
    if (c == '"' || c == '\'') {
      take_quoted(text, c, words.back());
    } else {
      words.back() += c;
    }
  }
  return words;
}

Result<MemberSettings> read_member_settings(SettingsSource source) {
  Result<Launch> launch = find_launch(std::move(source));
  if (!launch.ok()) return launch.status();
  const auto resolved = [&launch](const std::string& path) {
    return path.empty() ? path : (launch->working_dir / path).string();
  };
  CommandLine line = read_command_line(launch->arguments, launch->variables,
                                       [&resolved](const std::string& path) { return read_config_file(resolved(path)); });
  const Status valid = line.outcome == CommandLine::Outcome::kRun
                           ? validate_quietly(line.config)
                           : Status(Code::kInvalidArgument, line.error.empty() ? "it starts no member" : line.error);
  if (!valid.ok()) return Status(valid.code(), launch->origin + ": " + std::string(valid.text()));
  for (std::string* path : {&line.config.data_dir, &line.config.wal_dir, &line.config.backup_key_file}) *path = resolved(*path);
  return MemberSettings{std::move(line.config), std::move(launch->variables),
                        line.config_file.empty() ? launch->origin : line.config_file};
}

}  // namespace cli::utl
