// One executable, many names: that in the base name of argv[0], or the first word after `etcd`, picks the program.
#include <absl/strings/str_join.h>

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <format>
#include <map>
#include <memory>
#include <ranges>
#include <string>
#include <string_view>
#include <vector>

#include "base/debug/stacks_on_quit.h"
#include "base/os/clone3.h"
#include "base/os/signals.h"
#include "base/text/split.h"
#include "cli/completion.h"
#include "cli/invocation.h"
#include "cli/suggest.h"
#include "modes/benchmark/benchmark_main.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/ctl_main.h"
#include "modes/gateway/gateway_main.h"
#include "modes/grpc_proxy/grpc_proxy_main.h"
#include "modes/server/flag_table.h"
#include "modes/server/server_main.h"
#include "modes/snapshot/snapshot_main.h"
#include "modes/utl/commands.h"
#include "modes/utl/utl_main.h"

namespace {

using Words = std::vector<std::string>;
using Program = int (*)(int argc, char** argv);  // argv[0] is the name; returns the exit code

int start_main(int argc, char** argv);

struct Mode {
  const char* word;      // argv[1] of etcd
  const char* link;      // another name of the executable; a mode that has none gets the word too
  const char* commands;  // separated by "|"; a mode with a link lists and completes its own
  const char* what;
  Program run;
};

// The Makefile reads the names for the links from these rows.
constexpr Mode kModes[] = {
    {"server", nullptr, "start|check", "run a member, or check its flags", start_main},
    {"ctl", "etcdctl", "", "talk to a cluster", ctl::ctl_main},
    {"utl", "etcdutl", "", "work on the files of a stopped member", cli::utl_main},
    {"benchmark", "benchmark", "", "put load on a cluster", cli::benchmark_main},
    {"snapshot", nullptr, "restore|save|status", "save, restore or inspect a snapshot", cli::snapshot_main},
    {"gateway", nullptr, "start", "forward TCP connections to members", cli::gateway_main},
    {"grpc-proxy", nullptr, "start", "proxy gRPC requests to members", cli::grpc_proxy_main},
};

const Mode* find_mode(std::string_view word) {
  for (const Mode& mode : kModes) {
    if (word == mode.word) return &mode;
  }
  return nullptr;
}

// Copies are renamed: "etcdctl-3.7.5", "my-etcdctl". Null: it is etcd.
const Mode* mode_of_program(std::string_view name) {
  for (const Mode& mode : kModes) {
    if (mode.link != nullptr && name.find(mode.link) != name.npos) return &mode;
  }
  return nullptr;
}

std::string_view base_name(std::string_view path) {
  const size_t slash = path.rfind('/');
  return slash == std::string_view::npos ? path : path.substr(slash + 1);
}

// Runs the program with `first` in place of the name and the next `skipped` arguments.
int run_without(Program run, Words first, int argc, char** argv, int skipped) {
  std::vector<char*> arguments;
  for (std::string& word : first) arguments.push_back(word.data());
  for (int i = 1 + skipped; i < argc; ++i) arguments.push_back(argv[i]);
  arguments.push_back(nullptr);
  return run(static_cast<int>(arguments.size()) - 1, arguments.data());
}

// The modes as commands, for completion.
int describe_modes(int argc, char** argv) {
  cli::Command root("etcd", "");
  for (const Mode& mode : kModes) {
    cli::Command& command = root.add(std::make_unique<cli::Command>(mode.word, mode.what));
    if (mode.link == nullptr) command.valid_arguments = base::split(mode.commands, '|');
  }
  root.add(std::make_unique<cli::Command>("version", "print the version and the release"));
  root.add(cli::make_completion_command("etcd"));
  cli::add_complete_commands(root);
  return cli::run_program(root, argc, argv);
}

std::string modes_help() {
  std::string text = "Modes, each with a --help of its own:\n\n";
  for (const Mode& mode : kModes) {
    const std::string use = std::format("{} {}", mode.word, mode.link != nullptr ? "..." : mode.commands);
    const std::string alias = mode.link != nullptr ? std::string("; for scripts: ") + mode.link : "";
    text += std::format("  etcd {:<30}{}{}\n", use, mode.what, alias);
  }
  text += std::format("  etcd {:<30}print the version and the release\n", "version");
  return text + std::format("  etcd {:<30}print a script for completion in that shell\n\n", "completion SHELL") +
         "For a new cluster with TLS, start with `etcd utl init`. To check a running one, use `etcd ctl doctor`.\n\n";
}

int run_server(int argc, char** argv) { return cli::server_main(argc, argv, modes_help()); }

int start_main(int argc, char** argv) {
  if (argc > 2 && std::string_view(argv[2]) == "start") {
    return run_without(run_server, {"etcd"}, argc, argv, 2);
  }
  if (argc > 2 && std::string_view(argv[2]) == "check") return run_without(cli::check_main, {"etcd"}, argc, argv, 2);
  if (argc > 2 && (std::string_view(argv[2]) == "--help" || std::string_view(argv[2]) == "-h")) {
    return cli::server_main(argc - 1, argv + 1, modes_help());
  }
  std::fprintf(stderr, "etcd: usage: etcd server start|check [flags]\n");
  return 1;
}

int complete_server_flag(int argc, char** argv) {
  cli::Command root("etcd", "");
  std::string value;
  root.flags().add("config-file", &value, "");  // It is no setting, so the table lacks it.
  for (const cli::FlagSection& section : cli::flag_sections()) {
    for (const cli::ServerFlag& flag : section.flags) {
      if (!flag.help.empty()) root.flags().add(std::string(flag.name), &value, "");
    }
  }
  cli::add_complete_commands(root);
  char* words[] = {argv[0], argv[1], argv[argc - 1]};
  return cli::run_program(root, std::size(words), words);
}

// `etcd __complete WORD...`, of which the last is being typed.
int complete_main(int argc, char** argv) {
  const Mode* const mode = argc > 3 ? find_mode(argv[2]) : nullptr;
  if (mode != nullptr && mode->link != nullptr) return run_without(mode->run, {mode->link, argv[1]}, argc, argv, 2);
  if (mode != nullptr && mode->run != start_main && argc > 4) return mode->run(argc, argv);
  if (argv[argc - 1][0] == '-' && (mode == nullptr || mode->run == start_main)) return complete_server_flag(argc, argv);
  if (argc > 3 && argv[2][0] == '-') return run_without(describe_modes, {"etcd", argv[1], "server", "start"}, argc, argv, 1);
  return describe_modes(argc, argv);
}

Words command_names(const cli::Command& tool) {
  Words names;
  for (const auto& command : tool.children()) names.push_back(command->name());
  return names;
}

// A line with the commands that may have been meant by a first word that names no mode. Empty: there are none.
std::string command_hint(const std::string& word) {
  if (word.empty() || word.starts_with('-')) return {};
  std::map<std::string, Words> meanings;
  const auto add_commands = [&meanings](const std::string& mode, const Words& commands) {
    for (const std::string& command : commands) meanings[command].push_back(std::format("{} {}", mode, command));
  };
  add_commands("ctl", command_names(*ctl::make_ctl_commands()));
  add_commands("utl", command_names(*cli::utl::make_utl_commands()));
  for (const Mode& mode : kModes) {
    meanings[mode.word] = {mode.word};
    if (mode.link != nullptr) meanings[mode.link] = {mode.word};
    if (mode.link == nullptr) add_commands(mode.word, base::split(mode.commands, '|'));
  }
  for (const char* own : {"help", "completion", "version"}) meanings[own] = {own};
  meanings["status"].insert(meanings["status"].begin(), "ctl doctor");
  meanings["health"] = {"ctl doctor"};
  meanings["proxy"] = {"grpc-proxy"};
  const auto words = std::views::keys(meanings);
  const std::string meant = cli::closest_match(word, Words(words.begin(), words.end()));
  return meant.empty() ? meant : std::format("Did you mean \"etcd {}\"?\n", absl::StrJoin(meanings[meant], "\" or \"etcd "));
}

// Whoever starts us may have closed input, output or errors. The next file opened would get that number, and what is printed or
// logged would go into it.
void fill_standard_descriptors() {
  int opened = 0;
  while (opened >= 0 && opened <= STDERR_FILENO) opened = ::open("/dev/null", O_RDWR);
  if (opened >= 0) ::close(opened);
}

}  // namespace

// `etcd ctl get a` is `etcdctl get a`, `etcd server start` is `etcd`. Anything else goes to the server, whose first arguments
// are flags.
int main(int argc, char** argv) {
  fill_standard_descriptors();
  if (const base::Status threads = base::fall_back_from_forbidden_clone3(); !threads.ok()) {
    std::fprintf(stderr, "Error: %s\n", std::string(threads.text()).c_str());
    return 1;
  }
  base::survive_stray_signals();
  base::honor_stop_signals_as_init();
  if (const Mode* mode = mode_of_program(argc > 0 ? base_name(argv[0]) : "")) return mode->run(argc, argv);
  base::print_stacks_on_quit();
  // `etcd help ctl put` is `etcd ctl put --help`.
  char help_flag[] = "--help";
  if (argc > 2 && argv[1] == std::string_view("help") && (find_mode(argv[2]) || argv[2] == std::string_view("completion"))) {
    char** const flags = std::find_if(argv + 2, argv + argc, [](const char* word) { return word[0] == '-'; });
    *std::shift_left(argv + 1, flags, 1) = help_flag;
  }
  const std::string first = argc > 1 ? argv[1] : "";
  if (const Mode* mode = find_mode(first)) {
    if (mode->run != cli::grpc_proxy_main) cli::set_typed_mode(first);  // The proxy has only Go's formats.
    return mode->link != nullptr ? run_without(mode->run, {mode->link}, argc, argv, 1) : mode->run(argc, argv);
  }
  if (first == "completion") return describe_modes(argc, argv);
  if (first.starts_with("__complete")) return complete_main(argc, argv);
  if (first == "version") return run_without(run_server, {"etcd", "--version"}, argc, argv, argc - 1);
  if (first == "help") {
    if (const std::string topic = argc > 2 ? argv[2] : "help"; topic != "help" && topic != "version" && topic[0] != '-') {
      std::fprintf(stderr, "Error: unknown help topic \"%s\"\n%s", topic.c_str(), command_hint(topic).c_str());
      return 1;
    }
    std::printf("usage: etcd [flags]    run a member; etcd --help lists the flags\n\n%s", modes_help().c_str());
    return 0;
  }
  return cli::server_main(argc, argv, modes_help(), command_hint(first));  // says that the word is no flag
}
