#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <ostream>
#include <sstream>

#include "base/text/quote.h"
#include "base/text/split.h"
#include "base/text/trimmed.h"
#include "base/text/unicode_space.h"
#include "base/text/utf16.h"
#include "base/text/utf8.h"
#include "cli/line_reader.h"
#include "modes/ctl/commands/commands.h"
#include "modes/ctl/commands/txn_grammar.h"
#include "modes/ctl/session.h"

namespace ctl {
namespace {

using cli::fail;
using cli::kExitBadArguments;
using cli::kExitInvalidInput;
using cli::kExitOk;
using cli::read_line;

constexpr const char* kTxnDetails = R"(Reads a transaction from standard input and runs it atomically.

It has three parts, each ended by an empty line:
1) compares, all of which must hold,
2) requests to run if they do,
3) requests to run if one does not.

This claims a job if it is still queued, and otherwise shows who has it:

$ etcdctl txn <<END
value("job/state") = "queued"

put job/state running
put job/owner alice

get job/owner

END

With -i, it prompts for each part.

Compares are create, mod, version, value or lease of a key, then one of = != < > and a number or text in quotes.)";

constexpr std::string_view kComparesTitle = "compares:";

struct TxnOptions {
  bool interactive = false;
};

// Trims like Go's strings.TrimSpace: a line copied from a web page may end with non-ASCII whitespace.
std::string_view trim_unicode_space(std::string_view text) {
  size_t begin = text.size(), end = text.size();
  for (size_t at = 0; at < text.size();) {
    const base::Rune rune = base::decode_rune(text.substr(at));
    if (!base::is_unicode_space(rune.value)) {
      begin = std::min(begin, at);
      end = at + rune.bytes;
    }
    at += rune.bytes;
  }
  return text.substr(begin, end - begin);
}

// Passes each line to `parse`, up to an empty one. As in etcdctl, input that ends early runs nothing: it may be truncated.
template <class Parse>
Exit read_part(const Invocation& invocation, const TxnOptions& options, std::string_view title, Parse parse) {
  Terminal& terminal = invocation.terminal;
  if (options.interactive) terminal.out << title << "\n" << std::flush;
  std::string line;
  bool started = title != kComparesTitle;
  for (; read_line(terminal, line); started = true) {
    const std::string_view text = trim_unicode_space(line);
    if (text.empty()) return Exit();
    if (Exit exit = parse(text); exit.code != kExitOk) return exit;
  }
  const bool explained = terminal.in.bad() || base::is_utf16(line);  // by read_line()
  if (explained || (!started && line.empty())) return fail(kExitInvalidInput, "EOF");
  return fail(kExitInvalidInput, "EOF in the " + std::string(base::trimmed(title.substr(0, title.find_first_of("(:")))) +
                                     "; nothing was run. The compares, the success requests and the failure requests must each "
                                     "end with an empty line, even if there are none");
}

// Reads what follows the transaction. A caller may keep the pipe open until it has the result, so the wait is short.
std::string read_leftover(std::istream& in) {
  constexpr int kWaitMs = 200;
  constexpr size_t kBytesMax = 64u << 10;
  constexpr int kWaitsMax = 5;  // for a caller that keeps sending empty lines
  std::string text;
  pollfd input{STDIN_FILENO, POLLIN, 0};
  for (int waits = 0; text.size() < kBytesMax;) {
    const bool may_block = &in == &std::cin && in.rdbuf()->in_avail() == 0;
    if (may_block && (++waits > kWaitsMax || ::poll(&input, 1, kWaitMs) <= 0)) break;
    char next = 0;
    if (!in.get(next)) break;
    text += next;
  }
  return text;
}

// One empty line too many moves requests into the wrong part, and leaves the last part over.
Exit refuse_leftover(std::istream& in) {
  for (const std::string& line : base::split(read_leftover(in), '\n')) {
    const std::string_view text = trim_unicode_space(line);
    if (text.empty() || text.starts_with('#')) continue;
    return fail(kExitInvalidInput, "unexpected input after the failure requests: " + base::flags::quote(text.substr(0, 80)) +
                                       "; nothing was run. Each of the three parts must end with exactly one empty line");
  }
  return Exit();
}

Exit run_txn(const Invocation& invocation, const TxnOptions& options) {
  if (!invocation.arguments.empty()) return fail(kExitBadArguments, "txn command does not accept argument");
  Setup setup;
  Connection connection;
  Exit exit = open_session(invocation, setup, connection);
  if (exit.code != kExitOk) return exit;
  // A put without a value must not consume the following lines. An interactive user can end a value with Ctrl-D.
  std::istringstream no_input;
  const bool is_terminal = ::isatty(STDIN_FILENO) == 1;
  Terminal values{is_terminal ? invocation.terminal.in : no_input, invocation.terminal.out, invocation.terminal.err};
  etcdserverpb::TxnRequest request;
  exit = read_part(invocation, options, kComparesTitle,
                   [&](std::string_view line) { return parse_compare(line, *request.add_compare()); });
  if (exit.code != kExitOk) return exit;
  exit = read_part(invocation, options, "success requests (get, put, del):", [&](std::string_view line) {
    return parse_request(line, values, *request.add_success());
  });
  if (exit.code != kExitOk) return exit;
  exit = read_part(invocation, options, "failure requests (get, put, del):", [&](std::string_view line) {
    return parse_request(line, values, *request.add_failure());
  });
  if (exit.code == kExitOk && !is_terminal) exit = refuse_leftover(invocation.terminal.in);
  if (exit.code != kExitOk) return exit;
  etcdserverpb::TxnResponse response;
  // As in etcdctl, --command-timeout does not apply here: the command waits until the user interrupts it.
  const base::Status status =
      connection.client->call("/etcdserverpb.KV/Txn", request, client::Retry::kWrite, std::nullopt, response);
  return status.ok() ? setup.printer->txn(response) : failed(status);
}

}  // namespace

std::unique_ptr<Command> make_txn_command() {
  auto command = std::make_unique<Command>("txn [options]", "Runs several requests as one transaction");
  TxnOptions& options = command->run_with(run_txn);
  command->flags().add("interactive", &options.interactive, "prompt for each part of the transaction", 'i');
  command->details = kTxnDetails;
  return command;
}

}  // namespace ctl
