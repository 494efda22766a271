// One executable, many names: that in the base name of argv[0], or the first word after `etcd`, picks the program.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/debug/stacks_on_quit.h"
#include "base/os/clone3.h"
#include "base/os/signals.h"
#include "cli/benchmark/benchmark_main.h"
#include "cli/completion.h"
#include "cli/gateway/gateway_main.h"
#include "cli/grpc_proxy/grpc_proxy_main.h"
#include "cli/server/server_main.h"
#include "cli/suggest.h"
#include "cli/utl/commands.h"
#include "cli/utl/utl_main.h"
#include "ctl/commands/commands.h"
#include "ctl/ctl_main.h"

namespace {

using Words = std::vector<std::string>;
using Program = int (*)(int argc, char** argv);  // argv[0] is the name; returns the exit code

int start_main(int argc, char** argv);
int snapshot_main(int argc, char** argv);

struct Mode {
  const char* word;  // argv[1] of etcd
  const char* link;  // another name of the executable; a mode that has none gets the word too
  const char* what;
  Program run;
};

// The Makefile reads the names for the links from these rows.
constexpr Mode kModes[] = {
    {"server", nullptr, "run a member", start_main},
    {"ctl", "etcdctl", "talk to a cluster", ctl::ctl_main},
    {"utl", "etcdutl", "work on the files of a stopped member", cli::utl_main},
    {"benchmark", "benchmark", "put load on a cluster", cli::benchmark_main},
    {"snapshot", nullptr, "save, restore or inspect a snapshot", snapshot_main},
    {"gateway", nullptr, "forward TCP connections to members", cli::gateway_main},
    {"grpc-proxy", nullptr, "proxy gRPC requests to members", cli::grpc_proxy_main},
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
    if (mode.link != nullptr) continue;
    command.valid_arguments = mode.run == snapshot_main ? Words{"restore", "save", "status"} : Words{"start"};
  }
  root.add(cli::make_completion_command("etcd"));
  cli::add_complete_commands(root);
  return cli::run_program(root, argc, argv);
}

int start_main(int argc, char** argv) {
  if (argc > 2 && std::string_view(argv[2]) == "start") {
    return run_without([](int count, char** words) { return cli::server_main(count, words); }, {"etcd"}, argc, argv, 2);
  }
  std::fprintf(stderr, "etcd: usage: etcd server start [flags]\n");
  return 1;
}

// Files are etcdutl's, what asks a member is etcdctl's.
const Mode& snapshot_tool(std::string_view command) {
  return *find_mode(command == "restore" || command == "status" ? "utl" : "ctl");
}

int snapshot_main(int argc, char** argv) {
  const std::string_view command = argc > 2 ? argv[2] : "--help";
  if (command == "--help" || command == "-h") {
    std::printf(
        "usage: etcd snapshot save FILE      save a snapshot of a running member\n"
        "       etcd snapshot restore FILE   create a data directory from a snapshot\n"
        "       etcd snapshot status FILE    print the hash, revision and size of a snapshot\n"
        "Each command lists its flags with --help.\n");
    return 0;
  }
  const Mode& tool = snapshot_tool(command);
  return run_without(tool.run, {tool.link}, argc, argv, 0);
}

// `etcd __complete WORD...`, of which the last is being typed.
int complete_main(int argc, char** argv) {
  const Mode* const mode = argc > 3 ? find_mode(argv[2]) : nullptr;
  if (mode != nullptr && mode->link != nullptr) return run_without(mode->run, {mode->link, argv[1]}, argc, argv, 2);
  if (mode != nullptr && mode->run == snapshot_main && argc > 4) return snapshot_tool(argv[3]).run(argc, argv);
  return describe_modes(argc, argv);
}

// What may have been meant by a first word that names no mode. Empty: nothing.
std::string intended_command(const std::string& word) {
  if (word.empty() || word.starts_with('-') || word == "version") return {};
  const auto has_command = [&](const cli::Command& tool) {
    return std::ranges::any_of(tool.children(), [&](const auto& command) { return command->name() == word; });
  };
  if (has_command(*ctl::make_ctl_commands())) return "ctl " + word;
  if (has_command(*cli::utl::make_utl_commands())) return "utl " + word;
  Words words{"help"};
  for (const Mode& mode : kModes) words.emplace_back(mode.word);
  return cli::closest_match(word, words);
}

// Whoever starts us may have closed input, output or errors. The next file opened would get that number, and what is printed or
// logged would go into it.
void fill_standard_descriptors() {
  int opened = 0;
  while (opened >= 0 && opened <= STDERR_FILENO) opened = ::open("/dev/null", O_RDWR);
  if (opened >= 0) ::close(opened);
}

void print_help() {
  std::printf(
      "usage: etcd [flags]                run a member; etcd --help lists the flags\n"
      "       etcd server start [flags]   the same\n");
  for (const Mode& mode : kModes) {
    const std::string alias = mode.link != nullptr ? std::string("; the same as ") + mode.link : "";
    if (mode.run != start_main) std::printf("       etcd %-10s ...         %s%s\n", mode.word, mode.what, alias.c_str());
  }
  std::printf("       etcd completion SHELL       print a script for completion in that shell\n");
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
  const std::string first = argc > 1 ? argv[1] : "";
  if (const Mode* mode = find_mode(first)) {
    return mode->link != nullptr ? run_without(mode->run, {mode->link}, argc, argv, 1) : mode->run(argc, argv);
  }
  if (first == "completion") return describe_modes(argc, argv);
  if (first.starts_with("__complete")) return complete_main(argc, argv);
  if (first == "help") {
    print_help();
    return 0;
  }
  return cli::server_main(argc, argv, intended_command(first));  // says that the word is no flag
}
