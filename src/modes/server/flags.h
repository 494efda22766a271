// From the command line, the environment and the configuration file to a server::Config, as etcd 3.7 goes about it (feature map
// 4.1, 4.3). Pure but for reading the file and finding the default data directory; start-up only.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "base/log.h"
#include "base/status.h"
#include "cluster/config.h"
#include "modes/server/proxy_mode.h"

namespace cli {

inline constexpr size_t kConfigFileBytesMax = 1 << 20;

// A log line to be written once there is a log to write it to.
struct Note {
  base::log::Level level;
  std::string msg;
  std::vector<base::log::Field> fields;  // keys are literals
};

struct CommandLine {
  enum class Outcome {
    kRun,          // `config` is filled in, not yet validated
    kHelp,         // --help: exit 0
    kVersion,      // --version: exit 0
    kSyntax,       // `error` and the usage on stderr: exit 2
    kPlain,        // `error` alone on stderr: exit 1
    kInvalid,      // `failed to verify flags` with `error`: exit 1
  };
  Outcome outcome = Outcome::kRun;
  std::string error;
  std::string hint;  // a line for stderr below the error: the word that was probably meant; or empty
  std::string spelling;  // of the value that was refused (spelling.h); or empty
  cluster::Config config = cluster::Config::defaults();
  ProxyFlags proxy;
  std::string config_file;       // the path, if one was used
  bool chooses_log = false;      // a flag, a variable or the file names a log format or output
  std::string ready_file;        // see ready_file.h
  std::vector<Note> notes;       // in order: what was used, ignored, not known
};

using ReadFile = std::function<base::Result<std::string>(const std::string& path)>;
// At most kConfigFileBytesMax bytes; errors as Go's: `open x: no such file or directory`.
base::Result<std::string> read_config_file(const std::string& path);

// `arguments` without the program's name; `environment` as "NAME=value".
CommandLine read_command_line(std::span<const std::string> arguments, std::span<const std::string> environment,
                              const ReadFile& read_file = read_config_file);

// Fills `config` from YAML or JSON text; `notes` tell of keys nobody knows. `plain` is set when etcd prints the error to
// stderr, before there are logs. `file` is where the text came from, which the key `paths-relative-to-file` needs.
// `spelling`, unless null, gets that of each refused value.
base::Status read_config_text(std::string_view text, cluster::Config& config, bool& plain, std::vector<Note>& notes,
                              const std::string& file = "", std::string* spelling = nullptr);

// Deprecated names (R4.14), and flags given whose part this version does not have: one line each.
std::vector<Note> warnings(const cluster::Config& config);

}  // namespace cli
