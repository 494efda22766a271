// diff: how the keys of two revisions or times differ, in bounded memory.
#include <ostream>
#include <set>

#include "modes/ctl/own_commands.h"
#include "modes/ctl/past/past_session.h"
#include "modes/ctl/print/changes.h"
#include "modes/ctl/print/readable.h"
#include "modes/ctl/print/stamps.h"

namespace ctl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitOk;
using mvccpb::KeyValue;

constexpr const char* kDiffDetails =
    R"(Shows how the keys of a revision differ from those of a later one (0 or none: now): + is new, ~ changed, - gone. Each key
has the revision, time and author of its last change. With two arguments the second is a revision if it is a number.

--at takes the place of the first revision, and a second --at that of the other. It reads the backup if the history does
not reach back to that time.)";

constexpr size_t kDiffEventBytesMax = 8 << 20;  // beyond that, reading all keys is likely to be faster
constexpr size_t kDiffEventOverheadBytes = 64, kDiffHeldBytesMax = 1 << 20, kDiffKeysPerRead = 128;

struct DiffOptions {
  std::vector<std::string> times;
  BackupFlags past;
};

struct DiffArguments {
  int64_t from = 0, to = 0;  // 0: a time, or for `to` also now
  std::string prefix;
};

Exit read_diff_arguments(std::span<const std::string> words, size_t times, DiffArguments& out) {
  if (times > 2 || words.size() + times == 0 || words.size() + times > 3) {
    return fail(kExitBadArguments, "diff takes a revision, an optional second revision and an optional prefix");
  }
  if (times == 0) {
    const Result<int64_t> from = cli::parse_int(words[0], 10);
    if (!from.ok() || *from <= 0) return fail(kExitBadArguments, "bad revision: " + escape_name(words[0]));
    out.from = *from;
    words = words.subspan(1);
  }
  if (times < 2 && !words.empty()) {
    const Result<int64_t> to = cli::parse_int(words[0], 10);
    const bool is_revision = to.ok() && *to >= 0;
    if (!is_revision && words.size() > 1) return fail(kExitBadArguments, "bad revision: " + escape_name(words[0]));
    if (is_revision) out.to = *to;
    words = words.subspan(is_revision ? 1 : 0);
  }
  if (!words.empty()) out.prefix = words[0];
  return Exit();
}

class Diff {
 public:
  Diff(PastSession& session, Terminal& terminal, client::KeySpan keys, const PastState& before, const PastState& after)
      : session_(session),
        out_(terminal.out),
        colours_(wants_colours(terminal)),
        keys_(std::move(keys)),
        before_(before),
        after_(after) {}

  Status run() {
    // The first way costs only what has changed. A backup may hold another history than the cluster.
    const bool is_live = before_.backup == nullptr && after_.backup == nullptr;
    const Result<std::set<std::string>> touched = is_live ? touched_keys() : too_many_changes();
    const Code code = touched.status().code();
    Status status = touched.status();
    if (touched.ok()) status = compare_keys(*touched);
    if (code == Code::kResourceExhausted || code == Code::kFailedPrecondition) status = compare_all();
    return status.ok() ? print_held() : status;
  }

 private:
  struct Change {
    std::string key;
    std::optional<std::string> before, after;
  };

  static Status too_many_changes() { return Status(Code::kResourceExhausted, "too many changes"); }

  Result<std::set<std::string>> touched_keys() {
    std::set<std::string> keys;
    size_t bytes = 0;
    const auto collect = [&](const client::KeyEvent& event) {
      keys.emplace(event.key);
      bytes += kDiffEventOverheadBytes + event.key.size() + event.value.size();
      return bytes <= kDiffEventBytesMax ? Status() : too_many_changes();
    };
    const Status read = session_.run(session_.live().events({keys_, before_.revision + 1, after_.revision}, collect));
    return read.ok() ? Result<std::set<std::string>>(std::move(keys)) : read;
  }

  Status compare_keys(const std::set<std::string>& keys) {
    std::vector<client::KeyAt> reads;
    for (const std::string& key : keys) reads.insert(reads.end(), {{key, before_.revision}, {key, after_.revision}});
    client::KeyReader reader(session_.live(), kDiffKeysPerRead);
    std::optional<KeyValue> old;
    for (size_t next = 0; next < reads.size();) {
      Result<client::KeyReader::Pairs> pairs = session_.run(reader.read_some(std::span(reads).subspan(next)));
      if (!pairs.ok()) return pairs.status();
      for (std::optional<KeyValue>& pair : *pairs) {
        if (next++ % 2 == 0) {
          old = std::move(pair);
        } else if (Status added = add(old ? &*old : nullptr, pair ? &*pair : nullptr); !added.ok()) {
          return added;
        }
      }
    }
    return {};
  }

  Status compare_all() {
    client::SpanMerger states(client::SpanReader(*before_.history, keys_, before_.revision),
                              client::SpanReader(*after_.history, keys_, after_.revision));
    while (!session_.is_interrupted()) {
      if (Status read = states.needs_pages() ? session_.run(states.read_pages()) : Status(); !read.ok()) return read;
      const std::optional<client::SpanMerger::Pairs> pairs = states.take();
      if (!pairs) return {};
      if (Status added = add(pairs->old, pairs->now); !added.ok()) return added;
    }
    return Status(Code::kCancelled, "interrupted");
  }

  // Changes wait until one call can get their stamps. Null: the key is absent.
  Status add(KeyValue* old, KeyValue* now) {
    if (old == now || (old != nullptr && now != nullptr && old->value() == now->value())) return {};
    Change& change = held_.emplace_back((now != nullptr ? now : old)->key());
    if (old != nullptr) change.before = std::move(*old->mutable_value());
    if (now != nullptr) change.after = std::move(*now->mutable_value());
    held_bytes_ += sizeof change + change.key.size() + (change.before ? change.before->size() : 0) +
                   (change.after ? change.after->size() : 0);
    return held_bytes_ < kDiffHeldBytesMax ? Status() : print_held();
  }

  Status print_held() {
    std::vector<client::KeyAt> keys;
    for (const Change& change : held_) keys.push_back({change.key, after_.revision});
    const Result<stamppb::StampsResponse> found = session_.run(client::read_stamps(*after_.history, std::move(keys)));
    if (!found.ok()) return found.status();
    for (int next = 0; const Change& change : std::exchange(held_, {})) {
      const stamppb::Stamp& stamp = found->stamps(next++);
      const std::string *before = change.before ? &*change.before : nullptr, *after = change.after ? &*change.after : nullptr;
      std::string title = escape_name(change.key);
      if (stamp.revision() != 0) title += "  (revision " + std::to_string(stamp.revision()) + stamp_suffix(stamp) + ")";
      out_ << (session_.is_json() ? change_json(change.key, before, after, stamp)
                                  : change_text(title, before, after, colours_));
    }
    held_bytes_ = 0;
    return out_ ? Status() : Status(Code::kCancelled, "the output has failed");
  }

  PastSession& session_;
  std::ostream& out_;
  const bool colours_;
  const client::KeySpan keys_;
  const PastState before_, after_;
  std::vector<Change> held_;
  size_t held_bytes_ = 0;
};

BackupFlags flags_of_side(const DiffOptions& options, size_t side) {
  BackupFlags flags = options.past;
  if (side < options.times.size()) flags.moment.at = options.times[side];
  return flags;
}

// `revision` 0: now. A revision that the history lacks is an error.
Result<PastState> diff_side(PastSession& session, const client::KeySpan& keys, const BackupFlags& flags, int64_t revision) {
  if (!flags.moment.at.empty()) return session.state_at(keys, flags);
  const Result<int64_t> current = session.run(session.live().current_revision(keys, revision));
  if (!current.ok()) return current.status();
  return PastState{&session.live(), revision != 0 ? revision : *current};
}

Exit run_diff(const Invocation& invocation, const DiffOptions& options) {
  DiffArguments arguments;
  Exit exit = read_diff_arguments(invocation.arguments, options.times.size(), arguments);
  for (size_t side = 0; side < std::max<size_t>(options.times.size(), 1) && exit.code == kExitOk; ++side) {
    exit = check_time_flag(invocation, flags_of_side(options, side));
  }
  PastSession session(invocation);
  if (exit.code == kExitOk) exit = session.open();
  if (exit.code != kExitOk) return exit;
  const auto keys = client::KeySpan::of_prefix(arguments.prefix);
  const Result<PastState> before = diff_side(session, keys, flags_of_side(options, 0), arguments.from);
  const Result<PastState> after = before.ok() ? diff_side(session, keys, flags_of_side(options, 1), arguments.to) : before;
  if (!after.ok()) return session.failure(after.status());
  if (after->revision < before->revision && (before->backup == nullptr || after->backup != nullptr)) {
    return failed(Status(Code::kInvalidArgument, "the second revision is older than the first"));
  }
  const Status status = Diff(session, invocation.terminal, keys, *before, *after).run();
  if (!invocation.terminal.out) return fail(cli::kExitIo, "cannot write all changes to standard output");
  return status.ok() ? Exit() : session.failure(status);
}

}  // namespace

std::unique_ptr<Command> make_diff_command() {
  auto command = std::make_unique<Command>("diff {<revision> | --at time} [revision] [prefix]",
                                           "Shows which keys changed between two revisions or times");
  DiffOptions& options = command->run_with(run_diff);
  command->flags().add("at", &options.times, kAtUsage);
  add_backup_flags(command->flags(), options.past);
  accept_prefix_flag(*command);
  command->details = kDiffDetails;
  return command;
}

}  // namespace ctl
