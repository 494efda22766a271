// history and diff: both read the events that have not been compacted.
#include <map>
#include <ostream>

#include "base/json/writer.h"
#include "client/key_requests.h"
#include "modes/ctl/browse/folder_walk.h"
#include "modes/ctl/browse/key_events.h"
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

constexpr int kWatchTimeoutFactor = 6;        // command timeouts allowed for the server to find the first change
constexpr size_t kChangesBytesMax = 1 << 30;  // changes are collected before they are shown

Status too_many_changes() {
  return Status(Code::kResourceExhausted, "too many changes to show at once: name a prefix or fewer revisions");
}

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

struct History {
  std::optional<KeyValue> oldest;  // the version that survived the last compaction
  std::vector<Event> events;
};

Status read_history(Connection& connection, base::Duration timeout, const RangeReader& read_range, const std::string& key,
                    History& history) {
  etcdserverpb::RangeResponse current;
  Status status = get_at_revision(read_range, key, 0, current);
  if (!status.ok()) return status;
  int64_t from = 1;
  for (;;) {
    const auto events = new KeyEvents(connection, timeout);  // never freed; see key_events.h
    size_t bytes = 0;
    history = History();
    if (from > 1) {
      etcdserverpb::RangeResponse at_compaction;
      status = get_at_revision(read_range, key, from, at_compaction);
      if (status.ok() && !at_compaction.kvs().empty() && at_compaction.kvs(0).mod_revision() < from)
        history.oldest = at_compaction.kvs(0);
    }
    if (!status.ok() && status.code() != Code::kOutOfRange) return status;
    // If that revision has been compacted too, the watch fails and reports the new limit.
    const Status read = events->read(key, "", from, current.header().revision(), [&](const Event& event) {
      bytes += event.ByteSizeLong();
      if (bytes > kChangesBytesMax) return too_many_changes();
      history.events.push_back(event);
      return Status();
    });
    if (read.code() != Code::kOutOfRange || events->compacted() <= from) return read.ok() ? status : read;
    from = events->compacted();
  }
}

void print_event(const Event& event, const std::string*& before, bool is_json, bool colours, std::ostream& out) {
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
    out << change_text(title, before, deleted ? nullptr : &pair.value(), colours);
  }
  before = deleted ? nullptr : &pair.value();
}

Exit run_history(const Invocation& invocation) {
  if (invocation.arguments.size() != 1) return fail(kExitBadArguments, "history takes one key");
  Setup setup;
  Connection connection;
  if (Exit exit = open_history(invocation, setup, connection); exit.code != kExitOk) return exit;
  Terminal& terminal = invocation.terminal;
  History history;
  const Status status = read_history(connection, kWatchTimeoutFactor * setup.command_timeout, range_reader(connection, setup),
                                     invocation.arguments[0], history);
  if (!status.ok()) leave(invocation, failed(status));
  const bool is_json = setup.printer->format() == Format::kJson, colours = wants_colours(terminal);
  const std::string* before = nullptr;
  Event oldest;
  if (history.oldest) {
    *oldest.mutable_kv() = *history.oldest;
    print_event(oldest, before, is_json, colours, terminal.out);
  }
  for (const Event& event : history.events) print_event(event, before, is_json, colours, terminal.out);
  if (!history.oldest && history.events.empty()) terminal.err << "no change of this key is known\n";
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

Status read_changes(Connection& connection, base::Duration timeout, const RangeReader& read_range, DiffRange range,
                    std::map<std::string, Change>& changes) {
  // Any readable key serves to check that both revisions exist.
  const std::string key = range.prefix.empty() ? "a" : range.prefix;
  etcdserverpb::RangeResponse response;
  Status status = get_at_revision(read_range, key, range.from, response);
  if (status.ok()) status = get_at_revision(read_range, key, range.to, response);
  if (!status.ok()) return status;
  if (range.to == 0) range.to = response.header().revision();
  if (range.to < range.from) return Status(Code::kInvalidArgument, "the second revision is older than the first");
  etcdserverpb::RangeRequest keys;
  set_prefix(range.prefix, keys);
  size_t bytes = 0;
  const auto events = new KeyEvents(connection, timeout);  // never freed; see key_events.h
  return events->read(keys.key(), keys.range_end(), range.from + 1, range.to, [&](const Event& event) {
    bytes += event.ByteSizeLong();
    if (bytes > kChangesBytesMax) return too_many_changes();
    const auto [at, is_first] = changes.try_emplace(event.kv().key());
    if (is_first && event.has_prev_kv()) at->second.before = event.prev_kv().value();
    at->second.after.reset();
    if (event.type() != Event::DELETE) at->second.after = event.kv().value();
    return Status();
  });
}

Exit run_diff(const Invocation& invocation) {
  DiffRange range;
  if (Exit exit = read_arguments(invocation.arguments, range); exit.code != kExitOk) return exit;
  Setup setup;
  Connection connection;
  if (Exit exit = open_history(invocation, setup, connection); exit.code != kExitOk) return exit;
  Terminal& terminal = invocation.terminal;
  std::map<std::string, Change> changes;
  const Status status =
      read_changes(connection, kWatchTimeoutFactor * setup.command_timeout, range_reader(connection, setup), range, changes);
  if (!status.ok()) leave(invocation, failed(status));
  const bool colours = wants_colours(terminal);
  for (const auto& [key, change] : changes) {
    if (change.before == change.after) continue;
    const std::string* const before = change.before ? &*change.before : nullptr;
    const std::string* const after = change.after ? &*change.after : nullptr;
    terminal.out << (setup.printer->format() == Format::kJson ? change_json(key, before, after)
                                                              : change_text(escape_name(key), before, after, colours));
  }
  leave(invocation, Exit());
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
