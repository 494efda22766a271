#include "modes/gateway/gateway_main.h"

#include <unistd.h>

#include <csignal>
#include <iostream>

#include "base/brief_log.h"
#include "base/log.h"
#include "cli/command.h"
#include "cli/completion.h"
#include "cli/invocation.h"
#include "net/sys.h"

namespace cli {
namespace {

std::unique_ptr<Command> make_commands(gateway::Options& options, const std::vector<std::string>& command_line) {
  auto root = std::make_unique<Command>("etcd", "A member of a cluster");
  auto group = std::make_unique<Command>("gateway <subcommand>", "A TCP proxy in front of members");
  auto start = std::make_unique<Command>("start", "Run the gateway");
  FlagSet& flags = start->flags();
  flags.add("listen-addr", &options.listen_addrs[0], "address that clients connect to");
  flags.add("discovery-srv", &options.discovery_srv, "DNS domain whose SRV records name the members");
  flags.add("discovery-srv-name", &options.discovery_srv_name, "suffix of the SRV service name");
  flags.add("insecure-discovery", &options.insecure_discovery, "also accept SRV records of members without TLS");
  flags.add("trusted-ca-file", &options.trusted_ca_file,
            "CA certificates (PEM); members from SRV records are used only while their certificates verify for the domain");
  flags.add("endpoints", &options.endpoints, "endpoints to forward connections to if SRV discovery finds none");
  flags.add("retry-delay", &options.retry_delay, "delay before retrying an unreachable member");
  const auto format = std::make_shared<std::string>();
  flags.add("log-format", format.get(), "json, console or brief; without it, brief on a terminal and otherwise json");
  start->run = [&options, &command_line, format](const Invocation& invocation) {
    options.endpoints_given = invocation.command.flags().changed("endpoints");
    if (format->empty()) *format = prints_for_reading(STDERR_FILENO) ? "brief" : "json";
    if (*format == "brief") {
      base::log::use_brief_format();
    } else if (*format != "json" && *format != "console") {
      std::cerr << "--log-format must be json, console or brief\n";
      return Exit{1, ""};
    }
    base::log::Options log;
    log.console = *format == "console";
    (void)base::log::configure(log);
    base::log::info("Running: ", {{"args", command_line}});
    return Exit{gateway::run(options), ""};
  };
  group->add(std::move(start));
  root->add(std::move(group));
  return root;
}

}  // namespace

int gateway_main(int argc, char** argv) {
  const std::vector<std::string> command_line(argv, argv + argc);
  gateway::Options options;
  const std::unique_ptr<Command> root = make_commands(options, command_line);
  add_complete_commands(*root);
  Terminal terminal{std::cin, std::cout, std::cerr};
  std::vector<std::string> words(command_line.begin() + 1, command_line.end());
  // Before there were other commands to come, the flags followed at once.
  if (words.size() > 1 && words[1].starts_with("--") && words[1] != "--help") words.insert(words.begin() + 1, "start");
  const Executed executed = execute(*root, words, terminal);
  std::cout.flush();
  base::log::flush();
  if (executed.usage_error) std::cerr << executed.exit.error;  // once more, as etcd
  return executed.exit.code;
}

}  // namespace cli
