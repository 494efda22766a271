// One executable, many names: that in the base name of argv[0], or the first word after `etcd`, picks the program.
#include <fcntl.h>
#include <unistd.h>

#include <cstdio>
#include <cstring>
#include <iterator>
#include <string>
#include <string_view>
#include <vector>

#include "base/debug/stacks_on_quit.h"
#include "base/os/clone3.h"
#include "base/os/signals.h"
#include "cli/benchmark/benchmark_main.h"
#include "cli/gateway/gateway_main.h"
#include "cli/grpc_proxy/grpc_proxy_main.h"
#include "cli/server/server_main.h"
#include "cli/subcommands.h"
#include "cli/utl/utl_main.h"
#include "ctl/ctl_main.h"

namespace {

struct Mode {
  const char* name;
  const char* what;
  int (*run)(int argc, char** argv);  // argv[0] is the name; returns the exit code
};

// The Makefile reads the names for the links from these rows.
constexpr Mode kModes[] = {
    {"etcd", "run a member", cli::server_main},
    {"etcdctl", "talk to a cluster", ctl::ctl_main},
    {"etcdutl", "work on the files of a stopped member", cli::utl_main},
    {"benchmark", "put load on a cluster", cli::benchmark_main},
};

// argv[1] of etcd, and the mode it stands for; `kept`: the mode gets the word too.
struct Word {
  const char* word;
  const char* mode;
  bool kept;
};
constexpr Word kWords[] = {
    {"ctl", "etcdctl", false}, {"utl", "etcdutl", false}, {"benchmark", "benchmark", false}, {"snapshot", "etcdctl", true}};

// argv[1] of etcd that has no name of its own; it gets the arguments as they are.
constexpr Mode kParts[] = {{"gateway", "forward TCP connections to members", cli::gateway_main},
                           {"grpc-proxy", "proxy gRPC requests to members", cli::grpc_proxy_main}};

static_assert(std::size(cli::kSubcommands) == std::size(kWords) + std::size(kParts) + 2);  // and server, help

const Mode* find_mode(std::string_view name) {
  for (const Mode& mode : kModes) {
    if (name == mode.name) return &mode;
  }
  return nullptr;
}

// Copies are renamed: "etcdctl-3.7.5", "my-etcdctl".
const Mode* mode_of_program(std::string_view name) {
  for (const Mode& mode : kModes) {
    if (&mode != &kModes[0] && name.find(mode.name) != name.npos) return &mode;
  }
  return &kModes[0];
}

std::string_view base_name(std::string_view path) {
  const size_t slash = path.rfind('/');
  return slash == std::string_view::npos ? path : path.substr(slash + 1);
}

// Runs the mode with its own name and what follows the first `skipped` arguments.
int run_without(const Mode& mode, int argc, char** argv, int skipped) {
  std::string name = mode.name;
  std::vector<char*> arguments{name.data()};
  for (int i = 1 + skipped; i < argc; ++i) arguments.push_back(argv[i]);
  arguments.push_back(nullptr);
  return mode.run(static_cast<int>(arguments.size()) - 1, arguments.data());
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
  for (const Word& word : kWords) {
    std::printf("       etcd %-9s ...          %s; the same as %s%s\n", word.word, find_mode(word.mode)->what, word.mode,
                word.kept ? (std::string(" ") + word.word).c_str() : "");
  }
  for (const Mode& part : kParts) std::printf("       etcd %-10s ...         %s\n", part.name, part.what);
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
  const Mode* mode = mode_of_program(argc > 0 ? base_name(argv[0]) : "");
  if (mode != &kModes[0]) return mode->run(argc, argv);
  base::print_stacks_on_quit();
  const std::string_view first = argc > 1 ? argv[1] : "", second = argc > 2 ? argv[2] : "";
  // Files are etcdutl's, what asks a member is etcdctl's.
  if (first == "snapshot" && (second == "restore" || second == "status")) {
    return run_without(*find_mode("etcdutl"), argc, argv, 0);
  }
  for (const Word& word : kWords) {
    if (first == word.word) return run_without(*find_mode(word.mode), argc, argv, word.kept ? 0 : 1);
  }
  for (const Mode& part : kParts) {
    if (first == part.name) return part.run(argc, argv);
  }
  if (first == "help") {
    print_help();
    return 0;
  }
  if (first == "server") {
    if (argc > 2 && std::strcmp(argv[2], "start") == 0) return run_without(kModes[0], argc, argv, 2);
    std::fprintf(stderr, "etcd: usage: etcd server start [flags]\n");
    return 1;
  }
  return kModes[0].run(argc, argv);  // says that the word is no flag
}
