// history: the changes of one key that have not been compacted, in constant memory.
#include <format>
#include <ostream>

#include "base/json/writer.h"
#include "client/stamp_text.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/past/past_session.h"
#include "modes/ctl/print/changes.h"
#include "modes/ctl/print/readable.h"
#include "modes/ctl/print/stamps.h"
#include "wire/etcd_errors.h"

namespace ctl {
namespace {

using base::Result;
using base::Status;
using client::KeyEvent;

constexpr const char* kHistoryDetails =
    R"(Shows the changes of a key, oldest first, back to the last compaction. Each has its time and its author: the user, else
the name in the client's certificate, else its address. A write through Go etcd has no time.)";

class HistoryPrinter {
 public:
  HistoryPrinter(Terminal& terminal, bool is_json) : out_(terminal.out), is_json_(is_json), colours_(wants_colours(terminal)) {}

  Status print(const KeyEvent& event) {
    has_printed_ = true;
    const bool deleted = event.kind == KeyEvent::Kind::kDeleted;
    if (is_json_) {
      base::JsonWriter json(base::kTerminalJson);
      json.begin_object().field("revision", event.revision).field("type", deleted ? "DELETE" : "PUT");
      if (!deleted) json.field("version", event.version).bytes_field("value", event.value);
      client::write_stamp(*event.stamp, json);
      out_ << json.end_object().take() << "\n";
      return {};
    }
    const std::string title = "revision " + std::to_string(event.revision) +
                              (deleted ? ", deleted" : ", version " + std::to_string(event.version)) +
                              stamp_suffix(*event.stamp);
    Lines after = deleted ? std::nullopt : std::optional(readable_lines(event.value));
    out_ << change_text_of_lines(title, before_ ? &*before_ : nullptr, after ? &*after : nullptr, colours_);
    before_ = std::move(after);
    return {};
  }
  bool has_printed() const { return has_printed_; }

 private:
  // The readable_lines() of a version, which take most of the time and serve for two changes; nullopt: the key is absent.
  using Lines = std::optional<std::vector<std::string>>;

  std::ostream& out_;
  const bool is_json_, colours_;
  Lines before_;
  bool has_printed_ = false;
};

// Prints the version that survived the last compaction, and each later one.
Status print_history(PastSession& session, const std::string& key, const client::History::Bounds& bounds,
                     HistoryPrinter& printer) {
  client::KeyReader reader(session.live(), 1);
  const std::vector<client::KeyAt> at_oldest = {{key, bounds.oldest}};
  const Result<stamppb::StampsResponse> stamps = session.run(client::read_stamps(session.live(), at_oldest));
  const Result<client::KeyReader::Pairs> pairs = stamps.ok() ? session.run(reader.read_some(at_oldest)) : stamps.status();
  if (!pairs.ok()) return pairs.status();
  std::optional<KeyEvent> survivor;
  if (const auto& pair = pairs->front(); pair && pair->mod_revision() < bounds.oldest) {
    survivor = {key, pair->mod_revision(), KeyEvent::Kind::kChanged, pair->version(), pair->value(), &stamps->stamps(0)};
  }
  // Nothing is printed until the watch has begun, because a compaction before that makes the caller start again.
  const auto print_survivor = [&] { return survivor ? printer.print(*std::exchange(survivor, std::nullopt)) : Status(); };
  const client::EventQuery query{client::KeySpan::of_key(key), bounds.oldest, bounds.current, false, /*with_stamps=*/true};
  const Status read = session.run(session.live().events(query, [&](const KeyEvent& event) {
    const Status printed = print_survivor();
    return printed.ok() ? printer.print(event) : printed;
  }));
  return read.ok() ? print_survivor() : read;
}

Exit run_history(const Invocation& invocation) {
  if (invocation.arguments.size() != 1 || invocation.arguments[0].empty()) {
    return cli::fail(cli::kExitBadArguments, "history takes one key");
  }
  const std::string& key = invocation.arguments[0];
  PastSession session(invocation);
  if (Exit exit = session.open(); exit.code != cli::kExitOk) return exit;
  HistoryPrinter printer(invocation.terminal, session.is_json());
  for (int64_t tried = 0;;) {
    const Result<client::History::Bounds> bounds = session.bounds(client::KeySpan::of_key(key));
    if (!bounds.ok()) return failed(bounds.status());
    const Status status = print_history(session, key, *bounds, printer);
    const bool is_new_bound = std::exchange(tried, bounds->oldest) < bounds->oldest;
    if (wire::etcd_errors::kCompacted.matches(status) && !printer.has_printed() && is_new_bound) continue;
    if (!status.ok()) return failed(status);
    if (printer.has_printed()) return Exit();
    invocation.terminal.err << (bounds->oldest == 1
                                    ? "no change of this key is known\n"
                                    : std::format("this key has not existed since revision {}. What came before is compacted; "
                                                  "if there is a backup, `etcdctl undo --prefix KEY` lists it\n",
                                                  bounds->oldest));
    return Exit();
  }
}

}  // namespace

std::unique_ptr<Command> make_history_command() {
  auto command = std::make_unique<Command>("history <key>", "Shows the changes of a key");
  command->details = kHistoryDetails;
  command->run = run_history;
  return command;
}

}  // namespace ctl
