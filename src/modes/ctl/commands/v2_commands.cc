// The key commands of the v2 API (ETCDCTL_API=2), over etcd 2's HTTP interface: get, set, mk, mkdir, update, rm, rmdir, ls,
// watch and exec-watch; and cluster-health. Source of behaviour: etcd 3.2 etcdctl/ctlv2.
#include <iostream>
#include <iterator>
#include <nlohmann/json.hpp>

#include "base/bytes.h"
#include "base/text/clean_path.h"
#include "base/text/percent.h"
#include "cli/child_process.h"
#include "cli/line_reader.h"
#include "client/client_tls.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/page_reader.h"
#include "modes/ctl/print/readable.h"
#include "modes/ctl/session.h"
#include "net/run_until.h"
#include "net/tls/tls_policy.h"
#include "peer/fetch.h"
#include "rpc.pb.h"

namespace ctl {
namespace {

using base::Result;
using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitBadConnection;
using cli::kExitError;
using cli::kExitOk;
using cli::read_all;
using cli::read_page;
using cli::run_child;
using Json = nlohmann::ordered_json;

constexpr int kNotFound = 404;
constexpr int kExitServerError = 4, kExitClusterNotHealthy = 5;  // as in etcdctl 2
constexpr auto kLongPollTimeout = std::chrono::years(100);       // none, as in etcdctl

struct V2Options {
  std::string output = "simple";
  bool recursive = false, sorted = false, quorum = false, slash = false, dir = false, in_order = false, forever = false;
  uint64_t ttl = 0, with_index = 0, after_index = 0;
  std::string with_value;
};

struct V2Response {
  std::string index;  // X-Etcd-Index
  Json json;
};

std::string text_of(const Json& node, const char* key) {
  const auto found = node.find(key);
  if (found == node.end()) return {};
  return found->is_string() ? found->get<std::string>() : found->dump();
}

bool is_dir(const Json& node) { return text_of(node, "dir") == "true"; }

class V2Client {
 public:
  Exit open(const Invocation& invocation) {
    Setup setup;
    if (Exit exit = prepare(invocation, setup); exit.code != kExitOk) return exit;
    timeout_ = setup.command_timeout;
    if (setup.config.endpoints.empty()) return fail(kExitBadArguments, "no endpoints were given");
    Result<std::shared_ptr<net::TlsPolicy>> policy = client::open_tls(setup.config.tls, setup.config.endpoints[0], false);
    if (!policy.ok()) return fail(kExitBadArguments, std::string(policy.status().text()));
    dial_options_.tls = std::move(*policy);
    for (const std::string& endpoint : client::with_scheme(setup.config.endpoints, dial_options_.tls != nullptr)) {
      const std::string url = net::with_default_scheme(endpoint);
      const std::optional<peer::PeerUrl> address = peer::parse_peer_url(url);
      if (!address) return fail(kExitBadArguments, "bad endpoint " + url);
      members_.push_back(*address);
    }
    return Exit();
  }

  // `query` is the query string: "?recursive=true". Tries the endpoints in order and uses the first response.
  Exit send(const char* method, const std::string& key, const std::string& query, const std::string& form, V2Response* response,
            bool is_long_poll = false) {
    std::string errors;
    for (const peer::PeerUrl& member : members_) {
      peer::Question request;
      request.address = member;
      request.method = method;
      request.target = "/v2/keys" + base::percent_encoded(base::clean_path(key), "/") + query;
      if (!form.empty()) request.fields.emplace_back("Content-Type", "application/x-www-form-urlencoded");
      request.body = form;
      const Result<peer::Answer> fetched =
          peer::fetch_blocking(dial_options_, std::move(request), is_long_poll ? base::Duration(kLongPollTimeout) : timeout_);
      if (!fetched.ok()) {
        errors += "; error #" + std::to_string(&member - members_.data()) + ": " + std::string(fetched.status().text());
        continue;
      }
      v2_disabled_ = fetched->status == kNotFound && fetched->body.starts_with("404 page not found");
      if (v2_disabled_) {
        return fail(kExitServerError,
                    " client: the members do not serve the v2 API (--enable-v2); to use "
                    "the v3 API, unset ETCDCTL_API");
      }
      response->index = fetched->find("x-etcd-index");
      if (is_long_poll && fetched->body.empty()) return Exit();
      response->json = Json::parse(fetched->body, nullptr, false);
      if (!response->json.is_object()) {
        return fail(kExitServerError, " client: response is invalid json. Check that --endpoints names client URLs of etcd.");
      }
      if (!response->json.contains("errorCode")) return Exit();
      const Json& error = response->json;
      return fail(kExitServerError, " " + text_of(error, "errorCode") + ": " + text_of(error, "message") + " (" +
                                        text_of(error, "cause") + ") [" + text_of(error, "index") + "]");
    }
    return fail(kExitBadConnection, " client: etcd cluster is unavailable or misconfigured" + errors);
  }
  // Whether the members do not serve the v2 API.
  bool v2_disabled() const { return v2_disabled_; }

 private:
  bool v2_disabled_ = false;
  std::vector<peer::PeerUrl> members_;
  peer::DialOptions dial_options_;
  base::Duration timeout_{0};
};

void print(const V2Response& response, const std::string& output, std::ostream& out) {
  static const Json kNone = Json::object();
  const auto part = [&](const char* name) -> const Json& {
    const auto found = response.json.find(name);
    return found == response.json.end() ? kNone : *found;
  };
  const Json &node = part("node"), &before = part("prevNode");
  const bool deleted = text_of(response.json, "action") == "delete";
  if (output == "json") {
    out << response.json.dump(-1, ' ', /*ensure_ascii=*/escapes_output()) << '\n';
  } else if (output == "extended") {
    out << "Key: " << printed_name(text_of(node, "key")) << "\nCreated-Index: " << text_of(node, "createdIndex")
        << "\nModified-Index: " << text_of(node, "modifiedIndex") << '\n';
    if (!before.empty()) out << "PrevNode.Value: " << printed_value(text_of(before, "value")) << '\n';
    const std::string ttl = text_of(node, "ttl");
    out << "TTL: " << (ttl.empty() ? "0" : ttl) << "\nIndex: " << response.index << '\n';
    if (!deleted) out << '\n' << printed_value(text_of(node, "value")) << '\n';
  } else if (deleted) {
    out << "PrevNode.Value: " << printed_value(text_of(before, "value")) << '\n';
  } else {
    out << printed_value(text_of(node, "value")) << '\n';
  }
}

// --- reading -----------------------------------------------------------------------------------------------------------------

std::string read_query(const V2Options& options) {
  const auto flag = [](bool on) { return on ? "true" : "false"; };
  return std::string("?quorum=") + flag(options.quorum) + "&recursive=" + flag(options.recursive) +
         "&sorted=" + flag(options.sorted);
}

Exit run_v2_get(const Invocation& invocation, const V2Options& options, V2Client& v2_client) {
  V2Response response;
  if (Exit exit = v2_client.send("GET", invocation.arguments[0], read_query(options), "", &response); exit.code != kExitOk)
    return exit;
  const Json& node = response.json["node"];
  if (is_dir(node)) return fail(kExitError, text_of(node, "key") + ": is a directory");
  print(response, options.output, invocation.terminal.out);
  return Exit();
}

void list_nodes(const Json& node, const V2Options& options, std::ostream& out) {
  out << printed_name(text_of(node, "key")) << (options.slash && is_dir(node) ? "/" : "") << '\n';
  if (!node.contains("nodes")) return;
  for (const Json& child : node["nodes"]) list_nodes(child, options, out);
}

Exit run_v2_ls(const Invocation& invocation, const V2Options& options, V2Client& v2_client) {
  V2Response response;
  const std::string key = invocation.arguments.empty() ? "/" : invocation.arguments[0];
  if (Exit exit = v2_client.send("GET", key, read_query(options), "", &response); exit.code != kExitOk) return exit;
  const Json& node = response.json["node"];
  if (!is_dir(node)) invocation.terminal.out << printed_name(text_of(node, "key")) << '\n';
  if (!node.contains("nodes")) return Exit();
  for (const Json& child : node["nodes"]) list_nodes(child, options, invocation.terminal.out);
  return Exit();
}

// --- changes -----------------------------------------------------------------------------------------------------------------

enum class V2Change { kSet, kCreate, kUpdate, kMakeDir, kSetDir, kUpdateDir, kRemove, kRemoveDir };

bool takes_value(V2Change change) {
  return change == V2Change::kSet || change == V2Change::kCreate || change == V2Change::kUpdate;
}

// The query string and the form body of a change.
std::pair<std::string, std::string> request_of(V2Change change, const V2Options& options, const std::string& value) {
  std::string query;
  const auto add = [&query](const std::string& pair) { query += (query.empty() ? "?" : "&") + pair; };
  if (!options.with_value.empty()) add("prevValue=" + base::percent_encoded(options.with_value));
  if (options.with_index != 0) add("prevIndex=" + std::to_string(options.with_index));
  if (change == V2Change::kRemove || change == V2Change::kRemoveDir) {
    if (options.recursive) add("recursive=true");
    if (options.dir || change == V2Change::kRemoveDir) add("dir=true");
    return {query, ""};
  }
  const bool creates = (change == V2Change::kCreate && !options.in_order) || change == V2Change::kMakeDir;
  if (creates) add("prevExist=false");
  if (change == V2Change::kUpdate || change == V2Change::kUpdateDir) add("prevExist=true");
  if (!takes_value(change)) add("dir=true");
  std::string form = "value=" + base::percent_encoded(value);
  if (options.ttl != 0) form += "&ttl=" + std::to_string(options.ttl);
  return {query, form};
}

Exit run_change(const Invocation& invocation, const V2Options& options, V2Client& v2_client, V2Change change) {
  std::string value;
  if (takes_value(change)) {
    base::Result<std::string> input =
        invocation.arguments.size() > 1 ? base::Result<std::string>(invocation.arguments[1]) : read_all(invocation.terminal.in);
    if (!input.ok()) return fail(kExitBadArguments, std::string(input.status().text()));
    value = std::move(*input);
  }
  const bool removes = change == V2Change::kRemove || change == V2Change::kRemoveDir;
  const char* method = removes ? "DELETE" : change == V2Change::kCreate && options.in_order ? "POST" : "PUT";
  const auto [query, form] = request_of(change, options, value);
  V2Response response;
  if (Exit exit = v2_client.send(method, invocation.arguments[0], query, form, &response); exit.code != kExitOk) return exit;
  // The simple output format prints nothing for a directory.
  if (!is_dir(response.json["node"]) || options.output != "simple") print(response, options.output, invocation.terminal.out);
  return Exit();
}

// --- waiting -----------------------------------------------------------------------------------------------------------------

// Calls `on_event` with each event after `options.after_index`, until it returns true.
Exit wait(const std::string& key, const V2Options& options, V2Client& v2_client,
          const std::function<bool(const V2Response&)>& on_event) {
  uint64_t next = options.after_index == 0 ? 0 : options.after_index + 1;
  for (;;) {
    std::string query = std::string("?wait=true&recursive=") + (options.recursive ? "true" : "false");
    if (next != 0) query += "&waitIndex=" + std::to_string(next);
    V2Response response;
    if (Exit exit = v2_client.send("GET", key, query, "", &response, true); exit.code != kExitOk) return exit;
    if (response.json.is_null()) {  // The poll timed out; repeat it from the same index.
      if (next == 0) next = std::strtoull(response.index.c_str(), nullptr, 10) + 1;
      continue;
    }
    const Json& node = response.json["node"];
    next = std::strtoull(text_of(node, "modifiedIndex").c_str(), nullptr, 10) + 1;
    if (!is_dir(node) && on_event(response)) return Exit();
  }
}

Exit run_v2_watch(const Invocation& invocation, const V2Options& options, V2Client& v2_client) {
  return wait(invocation.arguments[0], options, v2_client, [&](const V2Response& response) {
    std::ostream& out = invocation.terminal.out;
    if (options.recursive)
      out << '[' << text_of(response.json, "action") << "] " << printed_name(text_of(response.json["node"], "key")) << '\n';
    print(response, options.output, out);
    out.flush();
    return !options.forever;
  });
}

Exit run_exec_watch(const Invocation& invocation, const V2Options& options, V2Client& v2_client) {
  const std::vector<std::string> command_line(invocation.arguments.begin() + 1, invocation.arguments.end());
  if (command_line.empty()) return fail(kExitBadArguments, "key and command to exec required");
  return wait(invocation.arguments[0], options, v2_client, [&](const V2Response& response) {
    const Json& node = response.json["node"];
    std::vector<std::pair<std::string, std::string>> variables{{"ETCD_WATCH_ACTION", text_of(response.json, "action")},
                                                               {"ETCD_WATCH_MODIFIED_INDEX", text_of(node, "modifiedIndex")},
                                                               {"ETCD_WATCH_KEY", text_of(node, "key")},
                                                               {"ETCD_WATCH_VALUE", text_of(node, "value")}};
    asio::io_context loop{1};
    const std::string error = net::run_blocking(loop, "exec-watch", run_child(loop, command_line, std::move(variables)));
    if (!error.empty()) invocation.terminal.err << error << "\n" << std::flush;
    return false;
  });
}

// --- health ------------------------------------------------------------------------------------------------------------------

// Reads /health from the first of the member's URLs that responds.
bool check_member(const Setup& setup, const etcdserverpb::Member& member, std::ostream& out) {
  const std::string id = base::hex(member.id());
  if (member.clienturls().empty()) {
    out << "member " << id << " is unreachable: no available published client urls\n";
    return false;
  }
  std::string urls;
  for (const std::string& url : member.clienturls()) {
    urls += (urls.empty() ? "" : " ") + url;
    const Result<std::string> page = read_page(url, "/health", setup.config.tls, setup.command_timeout);
    if (!page.ok()) {
      out << "failed to check the health of member " << id << " on " << url << ": " << page.status().text() << '\n';
      continue;
    }
    const Json json = Json::parse(*page, nullptr, false);
    const bool healthy = json.is_object() && text_of(json, "health") == "true";
    const std::string word = healthy ? "healthy" : "unhealthy";
    out << "member " << id << " is " << word << ": got " << word << " result from " << url << '\n';
    return healthy;
  }
  out << "member " << id << " is unreachable: [" << urls << "] are all unreachable\n";
  return false;
}

Exit run_cluster_health(const Invocation& invocation) {
  Setup setup;
  Connection connection;
  Exit exit = open_session(invocation, setup, connection);
  if (exit.code != kExitOk) return exit;
  const etcdserverpb::MemberListRequest request;  // not linearizable, so that it works without a leader
  etcdserverpb::MemberListResponse response;
  const Status listed = connection.client->call("/etcdserverpb.Cluster/MemberList", request, client::Retry::kRead,
                                                connection.deadline(setup), response);
  std::ostream& out = invocation.terminal.out;
  if (!listed.ok()) out << "cluster may be unhealthy: failed to list members\n";
  if (!listed.ok()) return fail(kExitClusterNotHealthy, listed);
  bool healthy = false;
  for (const etcdserverpb::Member& member : response.members()) healthy |= check_member(setup, member, out);
  out << "cluster is " << (healthy ? "healthy" : "unhealthy") << '\n';
  return Exit{healthy ? kExitOk : kExitClusterNotHealthy, ""};
}

}  // namespace

std::vector<std::unique_ptr<Command>> make_v2_commands() {
  std::vector<std::unique_ptr<Command>> commands;
  const auto add = [&commands](const char* use, const char* brief, std::initializer_list<const char*> flags, auto run) {
    auto command = std::make_unique<Command>(use, brief);
    auto options = std::make_shared<V2Options>();
    FlagSet& set = command->flags();
    set.add("output", &options->output, "simple, extended or json", 'o');
    for (const std::string_view flag : flags) {
      if (flag == "ttl") set.add("ttl", &options->ttl, "TTL in seconds; 0: no expiry");
      if (flag == "sort") set.add("sort", &options->sorted, "sort by key");
      if (flag == "quorum") set.add("quorum", &options->quorum, "read through a quorum", 'q');
      if (flag == "recursive") set.add("recursive", &options->recursive, "include everything under the key", 'r');
      if (flag == "p") set.add("slash", &options->slash, "append a slash to directories", 'p');
      if (flag == "dir") set.add("dir", &options->dir, "also remove an empty directory");
      if (flag == "in-order") set.add("in-order", &options->in_order, "create an in-order key in this directory");
      if (flag == "forever") set.add("forever", &options->forever, "keep watching until interrupted", 'f');
      if (flag == "after-index") set.add("after-index", &options->after_index, "watch for changes after this index");
      if (flag == "swap-with") {
        set.add("swap-with-value", &options->with_value, "only if the key has this value");
        set.add("swap-with-index", &options->with_index, "only if the key was last modified at this index");
      }
      if (flag == "with") {
        set.add("with-value", &options->with_value, "only if the key has this value");
        set.add("with-index", &options->with_index, "only if the key was last modified at this index");
      }
    }
    command->group = kKeyValueGroup;
    command->state = options;
    command->run = [options = options.get(), run](const Invocation& invocation) {
      if (invocation.arguments.empty() && invocation.command.name() != "ls") return fail(kExitError, "key required");
      V2Client v2_client;
      Exit exit = v2_client.open(invocation);
      if (exit.code != kExitOk) return exit;
      exit = run(invocation, *options, v2_client);
      // etcdctl has ignored ETCDCTL_API since 3.6, so users without v2 keys may still have it set.
      const bool also_in_v3 = invocation.command.name() == "get" || invocation.command.name() == "watch";
      return v2_client.v2_disabled() && also_in_v3 ? global_flags(invocation.command).as_version_3() : exit;
    };
    commands.push_back(std::move(command));
  };
  const auto change = [](V2Change kind) {
    return [kind](const Invocation& invocation, const V2Options& options, V2Client& v2_client) {
      return run_change(invocation, options, v2_client, kind);
    };
  };
  add("get <key>", "Shows the value of a key", {"sort", "quorum"}, run_v2_get);
  add("set <key> <value>", "Sets a key", {"ttl", "swap-with"}, change(V2Change::kSet));
  add("mk <key> <value>", "Creates a key; fails if it exists", {"ttl", "in-order"}, change(V2Change::kCreate));
  add("update <key> <value>", "Updates an existing key", {"ttl"}, change(V2Change::kUpdate));
  add("mkdir <key>", "Creates a directory; fails if it exists", {"ttl"}, change(V2Change::kMakeDir));
  add("setdir <key>", "Creates a directory or updates its TTL", {"ttl"}, change(V2Change::kSetDir));
  add("updatedir <key>", "Updates the TTL of a directory", {"ttl"}, change(V2Change::kUpdateDir));
  add("rm <key>", "Removes a key or a directory", {"dir", "recursive", "with"}, change(V2Change::kRemove));
  add("rmdir <key>", "Removes an empty directory", {}, change(V2Change::kRemoveDir));
  add("ls [key]", "Lists a directory", {"sort", "recursive", "p", "quorum"}, run_v2_ls);
  add("watch <key>", "Waits for a change", {"forever", "after-index", "recursive"}, run_v2_watch);
  add("exec-watch <key> -- <command> [arguments]", "Runs a command for each change", {"after-index", "recursive"},
      run_exec_watch);
  auto health = std::make_unique<Command>("cluster-health", "Checks the health of each member");
  health->group = kMaintenanceGroup;
  health->run = run_cluster_health;
  commands.push_back(std::move(health));
  return commands;
}

}  // namespace ctl
