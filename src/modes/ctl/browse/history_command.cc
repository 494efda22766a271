// history and diff: both show the changes that have not been compacted, in constant memory.
#include <map>
#include <ostream>

#include "base/json/writer.h"
#include "client/key_requests.h"
#include "modes/ctl/browse/folder_walk.h"
#include "modes/ctl/browse/key_events.h"
#include "modes/ctl/key_pages.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/print/changes.h"
#include "modes/ctl/print/readable.h"

namespace ctl {
namespace {

using base::Code;
using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;
using cli::parse_int;
using client::set_prefix;
using mvccpb::Event;
using mvccpb::KeyValue;

constexpr const char* kHistoryDetails = R"(Shows the changes of a key, oldest first, back to the last compaction.)";

constexpr const char* kDiffDetails =
    R"(Shows how the keys of a revision differ from those of a later one (0 or none: now): + is new, ~ changed, - gone.
With two arguments the second is a revision if it is a number.)";

constexpr int kWatchTimeoutFactor = 6;      // command timeouts allowed for the server to find the first change
constexpr size_t kEventBytesMax = 8 << 20;  // that diff collects

Exit open_history(const Invocation& invocation, Setup& setup, Connection& connection) {
  return open_session(invocation, setup, connection, {Format::kSimple, Format::kJson});
}

// One key as of a revision (0: now).
Status get_at_revision(const RangeReader& read_range, const std::string& key, int64_t revision,
                       etcdserverpb::RangeResponse& response) {
  etcdserverpb::RangeRequest request;
  request.set_key(key);
  request.set_revision(revision);
  return read_range(request, response);
}

// --- history ---

// Calls `visit` for the version that survived the last compaction, and for each later event.
Status read_history(Connection& connection, base::Duration timeout, const RangeReader& read_range, const std::string& key,
                    const std::function<void(const Event&)>& visit) {
  etcdserverpb::RangeResponse current;
  Status status = get_at_revision(read_range, key, 0, current);
  if (!status.ok()) return status;
  int64_t from = 1;
  for (;;) {
    const auto events = new KeyEvents(connection, timeout);  // never freed; see key_events.h
    Event oldest;
    if (from > 1) {
      etcdserverpb::RangeResponse at_compaction;
      status = get_at_revision(read_range, key, from, at_compaction);
      if (status.ok() && !at_compaction.kvs().empty() && at_compaction.kvs(0).mod_revision() < from)
        *oldest.mutable_kv() = at_compaction.kvs(0);
    }
    if (!status.ok() && status.code() != Code::kOutOfRange) return status;
    bool has_begun = false;
    const auto begin = [&] {
      if (!std::exchange(has_begun, true) && oldest.has_kv()) visit(oldest);
    };
    // If that revision has been compacted too, the watch fails and reports the new limit.
    const Status read = events->read(key, "", from, current.header().revision(), [&](const Event& event) {
      begin();
      visit(event);
      return Status();
    });
    if (read.ok() && status.ok()) begin();
    if (read.code() != Code::kOutOfRange || events->compacted() <= from || has_begun) return read.ok() ? status : read;
    from = events->compacted();
  }
}

// The readable_lines() of a version, which take most of the time and serve for two changes; nullopt: the key is absent.
using VersionLines = std::optional<std::vector<std::string>>;

void print_event(const Event& event, VersionLines& before, bool is_json, bool colours, std::ostream& out) {
  const KeyValue& pair = event.kv();
  const bool deleted = event.type() == Event::DELETE;
  if (is_json) {
    base::JsonWriter json(base::kTerminalJson);
    json.begin_object().field("revision", pair.mod_revision()).field("type", deleted ? "DELETE" : "PUT");
    if (!deleted) json.field("version", pair.version()).bytes_field("value", pair.value());
    out << json.end_object().take() << "\n";
  } else {
    const std::string title = "revision " + std::to_string(pair.mod_revision()) +
                              (deleted ? ", deleted" : ", version " + std::to_string(pair.version()));
    VersionLines after = deleted ? std::nullopt : std::optional(readable_lines(pair.value()));
    out << change_text_of_lines(title, before ? &*before : nullptr, after ? &*after : nullptr, colours);
    before = std::move(after);
  }
}

Exit run_history(const Invocation& invocation) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "history takes one key");
  Setup setup;
  Connection connection;
  if (Exit exit = open_history(invocation, setup, connection); exit.code != kExitOk) return exit;
  Terminal& terminal = invocation.terminal;
  const bool is_json = setup.printer->format() == Format::kJson, colours = wants_colours(terminal);
  VersionLines before;
  bool has_events = false;
  const auto print = [&](const Event& event) {
    has_events = true;
    print_event(event, before, is_json, colours, terminal.out);
  };
  const Status status = read_history(connection, kWatchTimeoutFactor * setup.command_timeout, range_reader(connection, setup),
                                     invocation.arguments[0], print);
  if (!status.ok()) leave(invocation, failed(status));
  if (!has_events) terminal.err << "no change of this key is known\n";
  leave(invocation, Exit());
}

// --- diff ---

struct Change {
  std::optional<std::string> before, after;
};

struct DiffRange {
  int64_t from = 0, to = 0;  // to 0: now
  std::string prefix;
};

Exit read_arguments(const std::vector<std::string>& arguments, DiffRange& range) {
  if (arguments.empty() || arguments.size() > 3)
    return fail(kExitBadArguments, "diff takes a revision, an optional second revision and an optional prefix");
  const base::Result<int64_t> from = parse_int(arguments[0], 10);
  if (!from.ok() || *from <= 0) return fail(kExitBadArguments, "bad revision: " + escape_name(arguments[0]));
  range.from = *from;
  if (arguments.size() == 1) return Exit();
  const base::Result<int64_t> to = parse_int(arguments[1], 10);
  if (to.ok() && *to >= 0)
    range.to = *to;
  else if (arguments.size() == 2)
    range.prefix = arguments[1];
  else
    return fail(kExitBadArguments, "bad revision: " + escape_name(arguments[1]));
  if (arguments.size() == 3) range.prefix = arguments[2];
  return Exit();
}

// A null value means that the key is absent.
using VisitKey = std::function<void(const std::string& key, const std::string* before, const std::string* after)>;

// Its cost depends only on the changes. kResourceExhausted: there are too many, and none was visited.
Status compare_by_events(Connection& connection, base::Duration timeout, const DiffRange& range, const VisitKey& visit) {
  etcdserverpb::RangeRequest keys;
  set_prefix(range.prefix, keys);
  std::map<std::string, Change> changes;
  const auto events = new KeyEvents(connection, timeout);  // never freed; see key_events.h
  events->limit_bytes(kEventBytesMax);
  Status read = events->read(keys.key(), keys.range_end(), range.from + 1, range.to, [&](const Event& event) {
    const auto [at, is_first] = changes.try_emplace(event.kv().key());
    if (is_first && event.has_prev_kv()) at->second.before = event.prev_kv().value();
    at->second.after.reset();
    if (event.type() != Event::DELETE) at->second.after = event.kv().value();
    return Status();
  });
  if (!read.ok()) return read;
  for (const auto& [key, change] : changes) {
    visit(key, change.before ? &*change.before : nullptr, change.after ? &*change.after : nullptr);
  }
  return {};
}

// Reads all keys of both revisions side by side.
Status compare_by_pages(Connection& connection, base::Duration timeout, const DiffRange& range, const VisitKey& visit) {
  struct Side {
    KeyPages pages;
    etcdserverpb::RangeResponse page = {};
    int next = 0;

    Status fill() {
      if (next < page.kvs_size()) return {};
      next = 0;
      return pages.next(page);
    }
    const KeyValue* pair() const { return next < page.kvs_size() ? &page.kvs(next) : nullptr; }
  };
  Side before{KeyPages(connection, timeout, range.prefix, range.from)},
      after{KeyPages(connection, timeout, range.prefix, range.to)};
  for (;;) {
    if (Status read = before.fill(); !read.ok()) return read;
    if (Status read = after.fill(); !read.ok()) return read;
    const KeyValue *old = before.pair(), *now = after.pair();
    if (old == nullptr && now == nullptr) return {};
    const int order = old == nullptr ? 1 : now == nullptr ? -1 : old->key().compare(now->key());
    visit((order <= 0 ? old : now)->key(), order <= 0 ? &old->value() : nullptr, order >= 0 ? &now->value() : nullptr);
    if (order <= 0) ++before.next;
    if (order >= 0) ++after.next;
  }
}

Status compare(Connection& connection, base::Duration timeout, const RangeReader& read_range, DiffRange range,
               const VisitKey& visit) {
  // Any readable key serves to check that both revisions exist.
  const std::string key = range.prefix.empty() ? "a" : range.prefix;
  etcdserverpb::RangeResponse response;
  Status status = get_at_revision(read_range, key, range.from, response);
  if (status.ok()) status = get_at_revision(read_range, key, range.to, response);
  if (!status.ok()) return status;
  if (range.to == 0) range.to = response.header().revision();
  if (range.to < range.from) return Status(Code::kInvalidArgument, "the second revision is older than the first");
  const Status compared = compare_by_events(connection, timeout, range, visit);
  return compared.code() == Code::kResourceExhausted ? compare_by_pages(connection, timeout, range, visit) : compared;
}

Exit run_diff(const Invocation& invocation) {
  DiffRange range;
  if (Exit exit = read_arguments(invocation.arguments, range); exit.code != kExitOk) return exit;
  Setup setup;
  Connection connection;
  if (Exit exit = open_history(invocation, setup, connection); exit.code != kExitOk) return exit;
  Terminal& terminal = invocation.terminal;
  const bool colours = wants_colours(terminal);
  const auto print = [&](const std::string& key, const std::string* before, const std::string* after) {
    if (before == after || (before != nullptr && after != nullptr && *before == *after)) return;
    terminal.out << (setup.printer->format() == Format::kJson ? change_json(key, before, after)
                                                              : change_text(escape_name(key), before, after, colours));
  };
  const Status status =
      compare(connection, kWatchTimeoutFactor * setup.command_timeout, range_reader(connection, setup), range, print);
  leave(invocation, status.ok() ? Exit() : failed(status));
}

}  // namespace

std::unique_ptr<Command> make_history_command() {
  auto command = std::make_unique<Command>("history <key>", "Shows the changes of a key");
  command->details = kHistoryDetails;
  command->run = run_history;
  return command;
}

std::unique_ptr<Command> make_diff_command() {
  auto command =
      std::make_unique<Command>("diff <revision> [revision] [prefix]", "Shows which keys changed between two revisions");
  accept_prefix_flag(*command);
  command->details = kDiffDetails;
  command->run = run_diff;
  return command;
}

}  // namespace ctl
