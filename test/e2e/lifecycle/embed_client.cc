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
// These are about the first member:
//   urls            its HTTP client, peer and metrics URLs
//   end             waits for its end; "ended" and the reason
//   stop at TEXT    the log handler stops it at each line with TEXT from now on; "armed"
#include <array>
#include <atomic>
#include <csignal>
#include <filesystem>
#include <iostream>
#include <iterator>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "lifecycle/embedding/server.h"

namespace {

using Servers = std::vector<std::unique_ptr<etcd::Server>>;

std::atomic<size_t> g_log_lines{0};
std::string g_stop_text;  // written before g_stopped_by_log
std::atomic<etcd::Server*> g_stopped_by_log{nullptr};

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

std::string other_urls(const etcd::Server& server) {
  std::string answer = "urls";
  for (const auto& urls : {server.client_http_urls(), server.peer_urls(), server.metrics_urls()}) {
    for (const std::string& url : urls) answer += " " + url;
  }
  return answer;
}

std::string wait_until_ended(etcd::Server& server) {
  constexpr std::array kReasons = {"none", "stopped", "removed", "failed"};
  const std::string answer = server.wait_until_ended(std::chrono::minutes(2)) ? "ended " : "running ";
  g_stopped_by_log = nullptr;
  return answer + kReasons.at(static_cast<size_t>(server.end_reason()));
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
    etcd::Server* const server = g_stopped_by_log;
    if (server != nullptr && line.find(g_stop_text) != std::string_view::npos) server->stop();
  });
  Servers servers;
  for (std::string command; std::getline(std::cin, command);) {
    if (constexpr std::string_view kArm = "stop at "; command.starts_with(kArm)) {
      g_stop_text = command.substr(kArm.size());
      g_stopped_by_log = servers.front().get();
      std::cout << "armed\n" << std::flush;
      continue;
    }
    if (command == "urls" || command == "end") {
      std::cout << (command == "urls" ? other_urls(*servers.front()) : wait_until_ended(*servers.front())) << '\n'
                << std::flush;
      continue;
    }
    if (command.starts_with("stop")) {
      std::cout << stop(servers, command == "stop together") << '\n' << std::flush;
      continue;
    }
    for (const auto& own : flags) servers.push_back(std::make_unique<etcd::Server>(own));
    std::cout << (command == "launch" ? "launched" : wait_until_ready(servers)) << '\n' << std::flush;
  }
  return 0;
}
