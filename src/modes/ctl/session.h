// What etcdctl's commands share: the global flags with their environment variables, the printer, the connection.
#pragma once

#include <asio.hpp>
#include <functional>
#include <initializer_list>
#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "cli/command.h"
#include "cli/dial_advice.h"
#include "client/client.h"
#include "modes/ctl/print/printer.h"

namespace ctl {

using cli::Command;
using cli::FlagSet;
using cli::Invocation;

struct GlobalFlags {
  std::vector<std::string> endpoints{"127.0.0.1:2379"};
  bool debug = false;
  std::string write_out = "simple";
  bool hex = false;
  base::Duration dial_timeout = std::chrono::seconds(2);
  base::Duration command_timeout = std::chrono::seconds(5);
  base::Duration keepalive_time = std::chrono::seconds(2);
  base::Duration keepalive_timeout = std::chrono::seconds(6);
  int64_t request_bytes_max = 0;
  int64_t receive_bytes_max = 0;
  bool insecure_transport = true;
  bool insecure_discovery = true;
  bool insecure_skip_verify = false;
  std::string certificate, key, trusted_ca;
  std::string token, user, password;
  std::string discovery_domain, discovery_service;

  std::function<cli::Exit()> as_version_3;  // with ETCDCTL_API=2: the same command line without it
  cli::DialAdvice dial_advice;              // what was found out about the endpoints
  bool explains_errors = false;             // stderr is for reading; set by prepare()
  std::string keys;                         // what the command works on, for an error; set by prepare()
  bool may_prompt = true;                   // for a missing password
};

void add_global_flags(FlagSet& flags, GlobalFlags& values);

// The global flags of the root above `command`.
GlobalFlags& global_flags(const Command& command);

// Whether that stream gets output for reading (cli/invocation.h). An explicit format prevents it.
bool is_for_reading(const Command& command, int descriptor);

// The flags of this command line that select the cluster and the user, without secrets. The same revision number in another
// cluster is another change. REQUIRES: the environment has not been read yet.
std::string connection_flags(const Command& command);

// What the flags of one run mean.
struct Setup {
  client::ClientConfig config;
  std::unique_ptr<Printer> printer;
  base::Duration command_timeout{0};
};

// Reads ETCDCTL_* for the flags not given, checks what belongs together, asks for a missing password.
// A flag that is given counts more than its variable.
Exit prepare(const Invocation& invocation, Setup& setup);
// The same for a command that has only these output formats.
Exit prepare(const Invocation& invocation, Setup& setup, std::initializer_list<Format> formats);

// A loop and the client on it.
struct Connection {
  asio::io_context loop{1};
  base::RealClock clock;
  std::unique_ptr<client::Client> client;
  client::Client::Deadline end;  // of the command's time, in which open_session() connected, too

  client::Client::Deadline deadline(const Setup& setup) const { return clock.now() + setup.command_timeout; }
};

// Makes the client, logs in.
Exit connect(const client::ClientConfig& config, Connection& connection);
// What most commands begin with: prepares and connects.
Exit open_session(const Invocation& invocation, Setup& setup, Connection& connection);
Exit open_session(const Invocation& invocation, Setup& setup, Connection& connection, std::initializer_list<Format> formats);

// All of a command that asks one thing: prepares, connects, calls. `setup` and `response` are for what comes after.
Exit send(const Invocation& invocation, const char* method, const google::protobuf::MessageLite& request, client::Retry retry,
          Setup& setup, google::protobuf::MessageLite& response);

// The endpoints given, or with `cluster` the client URLs of all members.
Exit list_endpoints(const Setup& setup, bool cluster, std::vector<std::string>& endpoints);

// The same configuration for one endpoint alone.
client::ClientConfig config_for(const Setup& setup, const std::string& endpoint);

// `Error: text`, exit code 1.
Exit failed(const base::Status& status);

// Says what `exit` says and ends the process. For commands whose coroutines may be in the middle of something: no destructors.
[[noreturn]] void leave(const Invocation& invocation, const Exit& exit);

// The user of `name[:password]` and `password`. A password that is in neither is asked for, with `whose` in front.
void set_user(const std::string& name, const std::string& password, std::string_view whose, Terminal& terminal,
              client::ClientConfig& config);

}  // namespace ctl
