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
#include "cli/page_reader.h"
#include "client/client_tls.h"
#include "ctl/commands/commands.h"
#include "ctl/session.h"
#include "net/spawn.h"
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
constexpr auto kWaitTime = std::chrono::minutes(10);             // members end a long poll after five minutes

struct V2Options {
  std::string output = "simple";
  bool recursive = false, sorted = false, quorum = false, slash = false, dir = false, in_order = false, forever = false;
  uint64_t ttl = 0, with_index = 0, after_index = 0;
  std::string with_value;
};

struct Answer {
  std::string index;  // X-Etcd-Index
  Json json;
};

std::string text_of(const Json& node, const char* key) {
  const auto found = node.find(key);
  if (found == node.end()) return {};
  return found->is_string() ? found->get<std::string>() : found->dump();
}

bool is_dir(const Json& node) { return text_of(node, "dir") == "true"; }

class Keys {
 public:
  Exit open(const Invocation& invocation) {
    Setup setup;
    if (Exit exit = prepare(invocation, setup); exit.code != kExitOk) return exit;
    timeout_ = setup.command_timeout;
    if (setup.config.endpoints.empty()) return fail(kExitBadArguments, "no endpoints were given");
    Result<std::shared_ptr<net::TlsPolicy>> policy = client::open_tls(setup.config.tls, setup.config.endpoints[0], false);
    if (!policy.ok()) return fail(kExitBadArguments, std::string(policy.status().text()));
    how_.tls = std::move(*policy);
    for (const std::string& endpoint : client::with_scheme(setup.config.endpoints, how_.tls != nullptr)) {
      const std::string url = endpoint.find("://") == std::string::npos ? "http://" + endpoint : endpoint;
      const std::optional<peer::PeerUrl> address = peer::parse_peer_url(url);
      if (!address) return fail(kExitBadArguments, "bad endpoint " + url);
      members_.push_back(*address);
    }
    return Exit();
  }

  // `question` is the query string: "?recursive=true". Tries the endpoints in order and uses the first response.
  Exit ask(const char* method, const std::string& key, const std::string& question, const std::string& form, Answer* answer,
           bool waits = false) {
    std::string errors;
    for (const peer::PeerUrl& member : members_) {
      peer::Question asked;
      asked.address = member;
      asked.method = method;
      asked.target = "/v2/keys" + base::percent_encoded(base::clean_path(key), "/") + question;
      if (!form.empty()) asked.fields.emplace_back("Content-Type", "application/x-www-form-urlencoded");
      asked.body = form;
      const Result<peer::Answer> got =
          peer::fetch_blocking(how_, std::move(asked), waits ? base::Duration(kWaitTime) : timeout_);
      if (!got.ok()) {
        errors += "; error #" + std::to_string(&member - members_.data()) + ": " + std::string(got.status().text());
        continue;
      }
      unserved_ = got->status == kNotFound && got->body.starts_with("404 page not found");
      if (unserved_) {
        return fail(kExitServerError,
                    " client: the members do not serve the v2 API (--enable-v2); to use "
                    "the v3 API, unset ETCDCTL_API");
      }
      answer->index = got->find("x-etcd-index");
      if (waits && got->body.empty()) return Exit();
      answer->json = Json::parse(got->body, nullptr, false);
      if (!answer->json.is_object()) {
        return fail(kExitServerError,
                    " client: response is invalid json. The endpoint is probably not valid etcd cluster endpoint.");
      }
      if (!answer->json.contains("errorCode")) return Exit();
      const Json& error = answer->json;
      return fail(kExitServerError, " " + text_of(error, "errorCode") + ": " + text_of(error, "message") + " (" +
                                        text_of(error, "cause") + ") [" + text_of(error, "index") + "]");
    }
    return fail(kExitBadConnection, " client: etcd cluster is unavailable or misconfigured" + errors);
  }
  // Whether the members do not serve the v2 API.
  bool unserved() const { return unserved_; }

 private:
  bool unserved_ = false;
  std::vector<peer::PeerUrl> members_;
  peer::DialOptions how_;
  base::Duration timeout_{0};
};

void print(const Answer& answer, const std::string& output, std::ostream& out) {
  static const Json kNone = Json::object();
  const auto part = [&](const char* name) -> const Json& {
    const auto found = answer.json.find(name);
    return found == answer.json.end() ? kNone : *found;
  };
  const Json &node = part("node"), &before = part("prevNode");
  const bool deleted = text_of(answer.json, "action") == "delete";
  if (output == "json") {
    out << answer.json.dump() << '\n';
  } else if (output == "extended") {
    out << "Key: " << text_of(node, "key") << "\nCreated-Index: " << text_of(node, "createdIndex")
        << "\nModified-Index: " << text_of(node, "modifiedIndex") << '\n';
    if (!before.empty()) out << "PrevNode.Value: " << text_of(before, "value") << '\n';
    const std::string ttl = text_of(node, "ttl");
    out << "TTL: " << (ttl.empty() ? "0" : ttl) << "\nIndex: " << answer.index << '\n';
    if (!deleted) out << '\n' << text_of(node, "value") << '\n';
  } else if (deleted) {
    out << "PrevNode.Value: " << text_of(before, "value") << '\n';
  } else {
    out << text_of(node, "value") << '\n';
  }
}

// --- reading -----------------------------------------------------------------------------------------------------------------

std::string reading_question(const V2Options& options) {
  const auto flag = [](bool on) { return on ? "true" : "false"; };
  return std::string("?quorum=") + flag(options.quorum) + "&recursive=" + flag(options.recursive) +
         "&sorted=" + flag(options.sorted);
}

Exit run_v2_get(const Invocation& invocation, const V2Options& options, Keys& keys) {
  Answer answer;
  if (Exit exit = keys.ask("GET", invocation.arguments[0], reading_question(options), "", &answer); exit.code != kExitOk)
    return exit;
  const Json& node = answer.json["node"];
  if (is_dir(node)) return fail(kExitError, text_of(node, "key") + ": is a directory");
  print(answer, options.output, invocation.terminal.out);
  return Exit();
}

void list_nodes(const Json& node, const V2Options& options, std::ostream& out) {
  out << text_of(node, "key") << (options.slash && is_dir(node) ? "/" : "") << '\n';
  if (!node.contains("nodes")) return;
  for (const Json& below : node["nodes"]) list_nodes(below, options, out);
}

Exit run_v2_ls(const Invocation& invocation, const V2Options& options, Keys& keys) {
  Answer answer;
  const std::string key = invocation.arguments.empty() ? "/" : invocation.arguments[0];
  if (Exit exit = keys.ask("GET", key, reading_question(options), "", &answer); exit.code != kExitOk) return exit;
  const Json& node = answer.json["node"];
  if (!is_dir(node)) invocation.terminal.out << text_of(node, "key") << '\n';
  if (!node.contains("nodes")) return Exit();
  for (const Json& below : node["nodes"]) list_nodes(below, options, invocation.terminal.out);
  return Exit();
}

// --- changes -----------------------------------------------------------------------------------------------------------------

enum class Change { kSet, kCreate, kUpdate, kMakeDir, kSetDir, kUpdateDir, kRemove, kRemoveDir };

bool takes_value(Change change) { return change == Change::kSet || change == Change::kCreate || change == Change::kUpdate; }

// The query string and the form body of a change.
std::pair<std::string, std::string> request_of(Change change, const V2Options& options, const std::string& value) {
  std::string question;
  const auto add = [&question](const std::string& pair) { question += (question.empty() ? "?" : "&") + pair; };
  if (!options.with_value.empty()) add("prevValue=" + base::percent_encoded(options.with_value));
  if (options.with_index != 0) add("prevIndex=" + std::to_string(options.with_index));
  if (change == Change::kRemove || change == Change::kRemoveDir) {
    if (options.recursive) add("recursive=true");
    if (options.dir || change == Change::kRemoveDir) add("dir=true");
    return {question, ""};
  }
  const bool creates = (change == Change::kCreate && !options.in_order) || change == Change::kMakeDir;
  if (creates) add("prevExist=false");
  if (change == Change::kUpdate || change == Change::kUpdateDir) add("prevExist=true");
  if (!takes_value(change)) add("dir=true");
  std::string form = "value=" + base::percent_encoded(value);
  if (options.ttl != 0) form += "&ttl=" + std::to_string(options.ttl);
  return {question, form};
}

Exit run_change(const Invocation& invocation, const V2Options& options, Keys& keys, Change change) {
  std::string value;
  if (takes_value(change)) {
    base::Result<std::string> given =
        invocation.arguments.size() > 1 ? base::Result<std::string>(invocation.arguments[1]) : read_all(invocation.terminal.in);
    if (!given.ok()) return fail(kExitBadArguments, std::string(given.status().text()));
    value = std::move(*given);
  }
  const bool removes = change == Change::kRemove || change == Change::kRemoveDir;
  const char* method = removes ? "DELETE" : change == Change::kCreate && options.in_order ? "POST" : "PUT";
  const auto [question, form] = request_of(change, options, value);
  Answer answer;
  if (Exit exit = keys.ask(method, invocation.arguments[0], question, form, &answer); exit.code != kExitOk) return exit;
  // The simple output format prints nothing for a directory.
  if (!is_dir(answer.json["node"]) || options.output != "simple") print(answer, options.output, invocation.terminal.out);
  return Exit();
}

// --- waiting -----------------------------------------------------------------------------------------------------------------

// Calls `tell` with each event after `options.after_index`, until it returns true.
Exit wait(const std::string& key, const V2Options& options, Keys& keys, const std::function<bool(const Answer&)>& tell) {
  uint64_t next = options.after_index == 0 ? 0 : options.after_index + 1;
  for (;;) {
    std::string question = std::string("?wait=true&recursive=") + (options.recursive ? "true" : "false");
    if (next != 0) question += "&waitIndex=" + std::to_string(next);
    Answer answer;
    if (Exit exit = keys.ask("GET", key, question, "", &answer, true); exit.code != kExitOk) return exit;
    if (answer.json.is_null()) {  // The poll timed out; repeat it from the same index.
      if (next == 0) next = std::strtoull(answer.index.c_str(), nullptr, 10) + 1;
      continue;
    }
    const Json& node = answer.json["node"];
    next = std::strtoull(text_of(node, "modifiedIndex").c_str(), nullptr, 10) + 1;
    if (!is_dir(node) && tell(answer)) return Exit();
  }
}

Exit run_v2_watch(const Invocation& invocation, const V2Options& options, Keys& keys) {
  return wait(invocation.arguments[0], options, keys, [&](const Answer& answer) {
    std::ostream& out = invocation.terminal.out;
    if (options.recursive) out << '[' << text_of(answer.json, "action") << "] " << text_of(answer.json["node"], "key") << '\n';
    print(answer, options.output, out);
    out.flush();
    return !options.forever;
  });
}

asio::awaitable<void> run_v2_program(asio::io_context& loop, std::vector<std::string> words,
                                     std::vector<std::pair<std::string, std::string>> variables, std::string* error) {
  *error = co_await run_child(loop, std::move(words), std::move(variables));
}

Exit run_exec_watch(const Invocation& invocation, const V2Options& options, Keys& keys) {
  const std::vector<std::string> words(invocation.arguments.begin() + 1, invocation.arguments.end());
  if (words.empty()) return fail(kExitBadArguments, "key and command to exec required");
  return wait(invocation.arguments[0], options, keys, [&](const Answer& answer) {
    const Json& node = answer.json["node"];
    std::vector<std::pair<std::string, std::string>> variables{{"ETCD_WATCH_ACTION", text_of(answer.json, "action")},
                                                               {"ETCD_WATCH_MODIFIED_INDEX", text_of(node, "modifiedIndex")},
                                                               {"ETCD_WATCH_KEY", text_of(node, "key")},
                                                               {"ETCD_WATCH_VALUE", text_of(node, "value")}};
    std::string error;
    asio::io_context loop{1};
    net::spawn(loop.get_executor(), "exec-watch", run_v2_program(loop, words, std::move(variables), &error));
    loop.run();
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
    asio::io_context loop{1};
    const base::RealClock clock;
    const Result<std::string> page = read_page(loop, clock, url, "/health", setup.config.tls, setup.command_timeout);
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
  if (!listed.ok()) return fail(kExitClusterNotHealthy, std::string(listed.text()));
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
      Keys keys;
      Exit exit = keys.open(invocation);
      if (exit.code != kExitOk) return exit;
      exit = run(invocation, *options, keys);
      // etcdctl has ignored ETCDCTL_API since 3.6, so users without v2 keys may still have it set.
      const bool in_both = invocation.command.name() == "get" || invocation.command.name() == "watch";
      return keys.unserved() && in_both ? global_flags(invocation.command).as_version_3() : exit;
    };
    commands.push_back(std::move(command));
  };
  const auto change = [](Change what) {
    return [what](const Invocation& invocation, const V2Options& options, Keys& keys) {
      return run_change(invocation, options, keys, what);
    };
  };
  add("get <key>", "Shows the value of a key", {"sort", "quorum"}, run_v2_get);
  add("set <key> <value>", "Sets a key", {"ttl", "swap-with"}, change(Change::kSet));
  add("mk <key> <value>", "Creates a key; fails if it exists", {"ttl", "in-order"}, change(Change::kCreate));
  add("update <key> <value>", "Updates an existing key", {"ttl"}, change(Change::kUpdate));
  add("mkdir <key>", "Creates a directory; fails if it exists", {"ttl"}, change(Change::kMakeDir));
  add("setdir <key>", "Creates a directory or updates its TTL", {"ttl"}, change(Change::kSetDir));
  add("updatedir <key>", "Updates the TTL of a directory", {"ttl"}, change(Change::kUpdateDir));
  add("rm <key>", "Removes a key or a directory", {"dir", "recursive", "with"}, change(Change::kRemove));
  add("rmdir <key>", "Removes an empty directory", {}, change(Change::kRemoveDir));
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
