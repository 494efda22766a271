#include <poll.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <format>
#include <map>
#include <optional>
#include <ostream>
#include <set>

#include "api/usage.h"
#include "base/json/writer.h"
#include "base/text/size_text.h"
#include "base/text/utf8.h"
#include "browse.pb.h"
#include "modes/ctl/interrupts.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/print/readable.h"
#include "net/run_until.h"

namespace ctl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using browsepb::FolderTraffic;
using browsepb::SlowCall;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitError;
using cli::kExitOk;

constexpr const char* kTopDetails =
    R"(Shows the load on the members, busiest folders first: reads, writes, request and response bytes per second, and the
number of connections, over the last few seconds; then the same for the busiest users, and the slowest calls of the last minute.
Kubernetes keys are grouped by resource. Without a prefix, calls that have no key count by method, as in (LeaseGrant). Watch
traffic is not counted. On a terminal it refreshes until you press q or Ctrl-C, even while members are down.

Members count only while a client polls them, so the first figures take up to three seconds.)";

constexpr auto kInterval = std::chrono::seconds(2);
constexpr auto kFirstPollTimeout = std::chrono::seconds(4);  // for members that have just started counting
constexpr auto kPollTimeout = std::chrono::seconds(1);       // then the screen is drawn without the slow members
constexpr size_t kClientWords = 8;                           // of the bitmap that connections are hashed into
constexpr const char* kErase = "\x1b[H\x1b[J";

struct TopOptions {
  bool cluster = false, once = false;
  uint64_t depth = 0, limit = 20;
};

struct Load {
  double reads = 0, writes = 0, bytes_in = 0, bytes_out = 0;  // per second
  std::array<uint64_t, kClientWords> clients{};

  void add(const FolderTraffic& folder, double seconds) {
    reads += static_cast<double>(folder.reads()) / seconds;
    writes += static_cast<double>(folder.writes()) / seconds;
    bytes_in += static_cast<double>(folder.bytes_in()) / seconds;
    bytes_out += static_cast<double>(folder.bytes_out()) / seconds;
    for (int i = 0; i < std::min<int>(folder.clients_size(), kClientWords); ++i) clients[i] |= folder.clients(i);
  }
  double calls() const { return reads + writes; }
  // Linear counting: estimates the number of connections from the bits that are still clear.
  int64_t client_count() const {
    int set = 0;
    for (const uint64_t word : clients) set += std::popcount(word);
    constexpr double kBits = 64 * kClientWords;
    return std::llround(-kBits * std::log(std::max(1.0, kBits - set) / kBits));
  }
};

using Loads = std::map<std::string, Load, std::less<>>;  // by name

// The result of one polling round.
struct TrafficSample {
  Loads folders;
  Loads methods;  // of the calls without a key
  Loads users;    // on all keys, whatever the prefix
  Load total;
  std::vector<SlowCall> slowest;
  std::vector<std::pair<std::string, std::string>> unreachable;  // endpoint and error
  size_t answered = 0;
};

// A member that is polled asynchronously.
struct Member {
  std::string endpoint;
  std::unique_ptr<client::Client> client;  // null: the login failed
  bool in_flight = false;                  // a request is in flight
  std::optional<browsepb::TrafficResponse> traffic;
  std::string error;       // of the last request
  std::string dial_error;  // of the last connection attempt; empty: connected
};
using Members = std::vector<std::unique_ptr<Member>>;

Exit connect_to(const Setup& setup, Connection& connection, Member& member) {
  client::ClientConfig config = config_for(setup, member.endpoint);
  config.quiet = true;  // Failures are shown on the screen.
  config.on_waiting = nullptr;
  config.on_dialed = [&member, next_handler = setup.config.on_dialed](const std::string& endpoint, const Status& outcome) {
    member.dial_error = outcome.text();
    next_handler(endpoint, outcome);
  };
  const Exit exit = connect(config, connection);
  member.client = std::move(connection.client);
  member.error = exit.error;
  return exit;
}

std::string traffic_error_text(const Status& status) {
  if (status.code() == Code::kUnimplemented) return "this server does not report traffic (Go etcd)";
  return std::string(status.text());
}

void poll_member(const Setup& setup, Connection& connection, Member& member) {
  if (member.client == nullptr && connect_to(setup, connection, member).code != kExitOk) return;
  if (member.in_flight) return;
  member.in_flight = true;
  member.traffic.reset();
  member.client->unary("/browsepb.Browse/Traffic", "", client::Retry::kRead, connection.deadline(setup),
                       [&member](const Result<std::string>& result) {
                         member.in_flight = false;
                         member.error = result.ok() ? "" : traffic_error_text(result.status());
                         if (result.ok() && !member.traffic.emplace().ParseFromString(*result)) {
                           member.traffic.reset();
                           member.error = "malformed Traffic response";
                         }
                       });
}

std::string failure_reason(const Member& member) {
  if (!member.dial_error.empty()) return member.dial_error;
  return member.error.empty() ? "no answer yet" : member.error;
}

TrafficSample gather(const Members& members, std::string_view prefix, const TopOptions& options) {
  TrafficSample out;
  std::set<std::pair<uint64_t, uint64_t>> counted;  // cluster and member: several endpoints may lead to one
  for (const std::unique_ptr<Member>& member : members) {
    if (!member->traffic) {
      out.unreachable.emplace_back(member->endpoint, failure_reason(*member));
      continue;
    }
    const etcdserverpb::ResponseHeader& header = member->traffic->header();
    if (!counted.emplace(header.cluster_id(), header.member_id()).second) continue;
    ++out.answered;
    const double seconds = std::max<double>(1, static_cast<double>(member->traffic->window_ms())) / 1000;
    for (const FolderTraffic& folder : member->traffic->folders()) {
      if (!folder.folder().starts_with(prefix)) continue;
      out.folders[std::string(api::usage_part(folder.folder(), prefix.size(), options.depth))].add(folder, seconds);
      out.total.add(folder, seconds);
    }
    for (const FolderTraffic& method : member->traffic->methods()) {
      if (!prefix.empty()) break;
      out.methods[method.folder()].add(method, seconds);
      out.total.add(method, seconds);
    }
    for (const browsepb::UserTraffic& user : member->traffic->users()) out.users[user.user()].add(user.load(), seconds);
    for (const SlowCall& call : member->traffic->slowest()) {
      if (call.key().starts_with(prefix)) out.slowest.push_back(call);
    }
  }
  std::ranges::stable_sort(out.slowest, std::greater<>(), &SlowCall::took_us);
  return out;
}

using Folder = std::pair<std::string_view, const Load*>;

std::vector<Folder> busiest(const Loads& loads, uint64_t limit) {
  std::vector<Folder> folders;
  for (const auto& [name, load] : loads) folders.emplace_back(name, &load);
  std::ranges::stable_sort(folders, [](const Folder& a, const Folder& b) { return a.second->calls() > b.second->calls(); });
  if (limit > 0 && folders.size() > limit) folders.resize(limit);
  return folders;
}

void write_load(const Load& load, base::JsonWriter& json) {
  json.key("reads").raw(std::format("{:.1f}", load.reads));
  json.key("writes").raw(std::format("{:.1f}", load.writes));
  json.key("bytes_in").raw(std::format("{:.0f}", load.bytes_in));
  json.key("bytes_out").raw(std::format("{:.0f}", load.bytes_out));
  json.field("clients", load.client_count());
}

std::string json_of(const TrafficSample& sample, const TopOptions& options) {
  base::JsonWriter json(base::kTerminalJson);
  const auto write_loads = [&](const char* key, const Loads& loads) {
    json.key(key).begin_array();
    for (const auto& [name, load] : busiest(loads, options.limit)) {
      write_load(*load, json.begin_object().bytes_field("name", name));
      json.end_object();
    }
    json.end_array();
  };
  json.begin_object();
  write_loads("folders", sample.folders);
  write_loads("methods", sample.methods);
  write_loads("users", sample.users);
  write_load(sample.total, json.key("total").begin_object());
  json.end_object().key("slowest").begin_array();
  for (const SlowCall& call : sample.slowest) {
    json.begin_object().bytes_field("method", call.method()).bytes_field("key", call.key());
    json.bytes_field("client", call.client()).bytes_field("user", call.user());
    json.key("ms").raw(std::format("{:.3f}", static_cast<double>(call.took_us()) / 1000));
    json.key("seconds_ago").raw(std::format("{:.1f}", static_cast<double>(call.ago_ms()) / 1000));
    json.end_object();
  }
  json.end_array().key("silent").begin_array();
  for (const auto& [endpoint, error] : sample.unreachable) {
    json.begin_object().bytes_field("endpoint", endpoint).bytes_field("why", error).end_object();
  }
  return json.end_array().end_object().take() + "\n";
}

// The terminal's size; 0: unlimited.
struct TerminalSize {
  size_t rows = 0, columns = 0;
};

TerminalSize terminal_size() {
  winsize size{};
  if (::ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0) return {};
  return {size.ws_row, size.ws_col};
}

std::string slowest_text(const TrafficSample& sample, size_t shown_max) {
  constexpr int64_t kSlowFromUs = 1000;
  std::string out;
  for (size_t i = 0; i < std::min(sample.slowest.size(), shown_max); ++i) {
    const SlowCall& call = sample.slowest[i];
    if (call.took_us() < kSlowFromUs) break;
    if (i == 0) out += "\n SLOWEST  AGO  CALL\n";
    out += std::format("{:5.0f} ms {:3.0f}s  ", static_cast<double>(call.took_us()) / 1000,
                       static_cast<double>(call.ago_ms()) / 1000);
    out += escape_name(call.method().substr(call.method().rfind('.') + 1)) + " ";
    if (!call.key().empty()) out += escape_name(call.key()) + " ";
    if (!call.user().empty()) out += "by " + escape_name(call.user()) + " ";
    out += "from " + escape_name(call.client()) + "\n";
  }
  return out;
}

std::string load_titles(const std::string& last, bool narrow) {
  return (narrow ? "  READS/S  WRITES/S  " : "  READS/S  WRITES/S      IN/S     OUT/S  CLIENTS  ") + last + "\n";
}

std::string load_line(const Load& load, const std::string& name, bool narrow) {
  std::string out = std::format("{:9.1f} {:9.1f}  ", load.reads, load.writes);
  if (!narrow) {
    out += std::format("{:>8} {:>9} {:8}  ", base::size_text(static_cast<uint64_t>(load.bytes_in)),
                       base::size_text(static_cast<uint64_t>(load.bytes_out)), load.client_count());
  }
  return out + name + "\n";
}

// Empty if no client has a name.
std::string users_text(const Loads& users, uint64_t limit, bool narrow) {
  if (users.size() == users.count("")) return "";
  std::string out = "\n" + load_titles("USER (ALL KEYS)", narrow);
  for (const auto& [name, load] : busiest(users, limit)) {
    out += load_line(*load, name.empty() ? "(others)" : escape_name(name), narrow);
  }
  return out;
}

// A narrow terminal gets fewer columns so that the names fit; a short one gets fewer rows.
std::string top_text(const TrafficSample& sample, const TopOptions& options, TerminalSize screen) {
  constexpr size_t kSlowestShown = 10, kRowsMin = 12, kColumnsMin = 72;
  const bool narrow = screen.columns > 0 && screen.columns < kColumnsMin;
  std::string end = users_text(sample.users, screen.rows == 0 ? options.limit : std::max<size_t>(screen.rows / 6, 1), narrow);
  end += slowest_text(sample, screen.rows == 0 ? kSlowestShown : std::min(kSlowestShown, screen.rows / (end.empty() ? 4 : 8)));
  for (const auto& [endpoint, error] : sample.unreachable)
    end += "\n" + escape_name(endpoint) + ": " + escape_name(error) + "\n";
  std::string out = load_titles("NAME", narrow);
  uint64_t limit = options.limit;
  if (screen.rows > 0) {
    const size_t others = 3 + static_cast<size_t>(std::ranges::count(end, '\n'));  // header, total, the cursor's line
    const size_t left = std::max(screen.rows, kRowsMin) - std::min(others, std::max(screen.rows, kRowsMin) - 1);
    limit = limit == 0 ? left : std::min<uint64_t>(limit, left);
  }
  Loads parts = sample.folders;  // The name of a folder ends with a slash, so it is never that of a method.
  for (const auto& [name, load] : sample.methods) parts["(" + name + ")"] = load;
  for (const auto& [name, load] : busiest(parts, limit)) {
    out += load_line(*load, name.empty() ? "(in no folder)" : escape_name(name), narrow);
  }
  return out + load_line(sample.total, "(total)", narrow) + end;
}

// Truncates the text to the terminal: wrapped lines would scroll the top off the screen.
std::string clip_to_screen(std::string_view text, TerminalSize screen) {
  std::string out;
  size_t column = 0, row = 1;
  while (!text.empty() && (screen.rows == 0 || row < screen.rows)) {
    const size_t bytes = base::decode_rune(text).bytes;
    const bool ends = text[0] == '\n';
    if (ends || screen.columns == 0 || column < screen.columns) out += text.substr(0, bytes);
    column = ends ? 0 : column + 1;
    row += ends ? 1 : 0;
    text.remove_prefix(bytes);
  }
  return out;
}

// Detects the q key. While this lives, the terminal delivers keys without Enter and does not echo them.
class QuitKey {
 public:
  // A background job must not touch the terminal: it would be stopped.
  QuitKey() : active_(!is_background() && ::tcgetattr(STDIN_FILENO, &saved_) == 0) {
    if (!active_) return;
    termios raw = saved_;
    raw.c_lflag &= ~static_cast<tcflag_t>(ICANON | ECHO);
    raw.c_cc[VMIN] = 1;
    raw.c_cc[VTIME] = 0;
    ::tcsetattr(STDIN_FILENO, TCSANOW, &raw);
  }
  ~QuitKey() {
    if (active_ && !is_background()) ::tcsetattr(STDIN_FILENO, TCSANOW, &saved_);
  }
  QuitKey(const QuitKey&) = delete;
  QuitKey& operator=(const QuitKey&) = delete;

  // Does not block.
  bool pressed() {
    pollfd input{STDIN_FILENO, POLLIN, 0};
    char key = 0;
    while (active_ && !pressed_ && !is_background() && ::poll(&input, 1, 0) == 1 && ::read(STDIN_FILENO, &key, 1) == 1) {
      pressed_ = key == 'q' || key == 'Q';
    }
    return pressed_;
  }

 private:
  static bool is_background() {
    const pid_t foreground = ::tcgetpgrp(STDIN_FILENO);
    return foreground > 0 && foreground != ::getpgrp();
  }

  termios saved_{};
  const bool active_;
  bool pressed_ = false;
};

// Redraws the screen every few seconds until the user quits. REQUIRES: at least one of `members` has answered.
void watch(const Invocation& invocation, const Setup& setup, const TopOptions& options, const std::string& prefix,
           Connection& connection, const Members& members, const Interrupts& interrupts) {
  constexpr auto kKeyInterval = std::chrono::milliseconds(100);
  QuitKey quit_key;
  const auto interrupted = [&] { return interrupts.interrupted() || quit_key.pressed(); };
  const auto answered = [&] {
    return interrupted() || std::ranges::none_of(members, [](const auto& member) { return member->in_flight; });
  };
  const auto wait = [&](base::Duration time, const std::function<bool()>& done) {
    const base::Instant end = connection.clock.now() + time;
    while (!done() && connection.clock.now() < end) net::run_until(connection.loop, done, kKeyInterval);
  };
  TrafficSample last;
  base::Instant last_answer = connection.clock.now();
  while (!interrupted()) {
    TrafficSample sample = gather(members, prefix, options);
    std::string outage_notice;
    if (sample.answered > 0) {
      last = std::move(sample);
      last_answer = connection.clock.now();
    } else {
      last.unreachable = std::move(sample.unreachable);
      const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(connection.clock.now() - last_answer).count();
      outage_notice = "No member has answered for " + std::to_string(seconds) + " s; before that:\n";
    }
    TerminalSize screen = terminal_size();
    if (screen.rows > 1 && !outage_notice.empty()) --screen.rows;
    const std::string text = outage_notice + top_text(last, options, screen);
    invocation.terminal.out << kErase << clip_to_screen(text, terminal_size()) << std::flush;
    if (!invocation.terminal.out) return;
    wait(kInterval, interrupted);
    if (interrupted()) return;
    for (const std::unique_ptr<Member>& member : members) poll_member(setup, connection, *member);
    wait(kPollTimeout, answered);
  }
}

Exit run_top(const Invocation& invocation, const TopOptions& options) {
  if (invocation.arguments.size() > 1) return fail(kExitBadArguments, "top takes one prefix");
  const std::string prefix = invocation.arguments.empty() ? "" : invocation.arguments[0];
  Setup setup;
  Exit exit = prepare(invocation, setup, {Format::kSimple, Format::kJson});
  if (exit.code != kExitOk) return exit;
  std::vector<std::string> endpoints;
  exit = list_endpoints(setup, options.cluster, endpoints);
  if (exit.code != kExitOk) return exit;
  const bool is_json = setup.printer->format() == Format::kJson;
  const bool is_interactive = !is_json && !options.once && ::isatty(STDOUT_FILENO) != 0;
  Connection connection;
  Members members;
  if (endpoints.empty()) exit = connect(setup.config, connection);
  for (const std::string& endpoint : endpoints) {
    Member& member = *members.emplace_back(std::make_unique<Member>());
    member.endpoint = endpoint;
    exit = connect_to(setup, connection, member);
    if (exit.code != kExitOk && endpoints.size() == 1) return exit;
  }
  if (members.empty()) return exit;
  std::optional<Interrupts> interrupts;
  if (is_interactive) interrupts.emplace(connection.loop);
  for (const std::unique_ptr<Member>& member : members) {
    if (member->client != nullptr) poll_member(setup, connection, *member);
  }
  const auto in_flight = [](const std::unique_ptr<Member>& member) { return member->in_flight; };
  const auto has_traffic = [](const std::unique_ptr<Member>& member) { return member->traffic.has_value(); };
  const auto answered = [&] { return (interrupts && interrupts->interrupted()) || std::ranges::none_of(members, in_flight); };
  if (is_interactive) net::run_until(connection.loop, answered, kFirstPollTimeout);
  net::run_until(connection.loop, [&] { return answered() || (is_interactive && std::ranges::any_of(members, has_traffic)); });
  if (interrupts && interrupts->interrupted()) leave(invocation, Exit());
  const TrafficSample sample = gather(members, prefix, options);
  if (sample.answered == 0)
    leave(invocation, fail(kExitError, sample.unreachable[0].first + ": " + sample.unreachable[0].second));
  if (is_interactive) {
    watch(invocation, setup, options, prefix, connection, members, *interrupts);
  } else {
    invocation.terminal.out << (is_json ? json_of(sample, options) : top_text(sample, options, {}));
  }
  leave(invocation, Exit());
}

}  // namespace

std::unique_ptr<Command> make_top_command() {
  auto command = std::make_unique<Command>("top [options] [prefix]",
                                           "Shows the load on the members by folder and user, and the slowest calls");
  TopOptions& options = command->run_with(run_top);
  FlagSet& flags = command->flags();
  flags.add("cluster", &options.cluster, "ask all members, not only the endpoints given");
  flags.add("depth", &options.depth, "group by this many folder levels (0: one level, or by Kubernetes resource)");
  flags.add("limit", &options.limit, "folders and users shown (0: all)");
  flags.add("once", &options.once, "print once and exit, even on a terminal");
  accept_prefix_flag(*command);
  command->details = kTopDetails;
  return command;
}

}  // namespace ctl
