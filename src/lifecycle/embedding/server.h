// An etcd member inside a C++ program. This is the library's only public header, installed as <etcd/server.h>; embedding.md in
// the manual describes it. All functions may be called from any thread.
//
// The member installs no signal handler and opens no log output. A fault after which it must not continue, such as a failed
// fsync or a broken invariant, aborts the whole process.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace etcd {

class Server {
 public:
  // Starts a member on threads of its own, and returns at once. `flags` are those of the etcd program, without its name;
  // {"--config-file", PATH} reads YAML. ETCD_* variables are not read. A mistake in the flags shows in error().
  explicit Server(const std::vector<std::string>& flags);
  // For the etcd program, which reads its flags itself.
  struct Settings;
  explicit Server(const Settings& settings);
  // Calls stop(). Not for the log handler.
  ~Server();
  Server(const Server&) = delete;
  Server& operator=(const Server&) = delete;

  // True once the member serves clients, which needs a quorum. False after `timeout`, or as soon as the member has ended.
  bool wait_until_ready(std::chrono::milliseconds timeout);
  // The URLs of each --listen-*-urls flag, with the chosen ports in place of 0. Empty until the member has been ready.
  std::vector<std::string> client_urls() const;
  std::vector<std::string> client_http_urls() const;
  std::vector<std::string> peer_urls() const;
  std::vector<std::string> metrics_urls() const;

  // Hands over the leadership, lets calls finish, and returns when the member's threads, ports and files are closed. In the log
  // handler it only begins the stop, because the member's threads wait for that handler.
  void stop();
  // The member was stopped, has failed, or was removed from its cluster.
  bool has_ended() const;
  // True once it has ended, with its ports and files closed. False after `timeout`. Not for the log handler.
  bool wait_until_ended(std::chrono::milliseconds timeout);
  enum class EndReason { kNone, kStopped, kRemoved, kFailed };
  // kNone until it has ended.
  EndReason end_reason() const;
  // Why it has failed; empty if it has not.
  std::string error() const;

 private:
  struct Running;
  std::unique_ptr<Running> running_;
};

// Sends the log lines of all members in this process to `handler`, instead of to stderr. A line is one JSON object without a
// line end. `handler` is called from several threads at once, and must not block for long. Call this before the first start.
void set_log_handler(std::function<void(std::string_view line)> handler);

}  // namespace etcd
