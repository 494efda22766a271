// A host of embedded members, for embed_test.py. It uses only the public header.
//
// usage: embed_client FLAGS... [-- FLAGS...]...     one group of flags for each member
//
// Commands on stdin, one per line, each answered by one line:
//   start           starts all members and waits; "ready" and their client URLs, or "failed" and the error
//   launch          starts them and does not wait; "launched"
//   stop            destroys them one after the other; "stopped", the numbers of threads, descriptors and log lines, and
//                   whether the signal handlers are as before
//   stop together   the same, all at once
#include <atomic>
#include <csignal>
#include <filesystem>
#include <iostream>
#include <iterator>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "lifecycle/server.h"

namespace {

using Servers = std::vector<std::unique_ptr<etcd::Server>>;

std::atomic<size_t> g_log_lines{0};

long count_entries(const char* dir) { return std::distance(std::filesystem::directory_iterator(dir), {}); }

bool has_default_handlers() {
  for (const int number : {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGPIPE}) {
    struct sigaction action{};
    if (::sigaction(number, nullptr, &action) != 0 || (action.sa_handler != SIG_DFL && action.sa_handler != SIG_IGN))
      return false;
  }
  return true;
}

std::string wait_until_ready(Servers& servers) {
  std::string answer = "ready";
  for (const auto& server : servers) {
    if (!server->wait_until_ready(std::chrono::minutes(2))) return "failed " + server->error();
    for (const std::string& url : server->client_urls()) answer += " " + url;
  }
  return answer;
}

std::string stop(Servers& servers, bool together) {
  if (together) {
    std::vector<std::jthread> stopping;
    for (const auto& server : servers) stopping.emplace_back([&server] { server->stop(); });
  }
  servers.clear();
  return "stopped " + std::to_string(count_entries("/proc/self/task")) + " " + std::to_string(count_entries("/proc/self/fd")) +
         " " + std::to_string(g_log_lines) + (has_default_handlers() ? " default" : " changed");
}

}  // namespace

int main(int argc, char** argv) {
  std::vector<std::vector<std::string>> flags(1);
  for (const std::string& word : std::vector<std::string>(argv + 1, argv + argc)) {
    word == "--" ? (void)flags.emplace_back() : flags.back().push_back(word);
  }
  etcd::set_log_handler([](std::string_view line) {
    ++g_log_lines;
    std::cerr << "host: " + std::string(line) + "\n";
  });
  Servers servers;
  for (std::string command; std::getline(std::cin, command);) {
    if (command.starts_with("stop")) {
      std::cout << stop(servers, command == "stop together") << '\n' << std::flush;
      continue;
    }
    for (const auto& own : flags) servers.push_back(std::make_unique<etcd::Server>(own));
    std::cout << (command == "launch" ? "launched" : wait_until_ready(servers)) << '\n' << std::flush;
  }
  return 0;
}
