#include <fstream>
#include <ostream>

#include "base/flags.h"
#include "cli/progress_line.h"
#include "ctl/commands/mirror.h"
#include "ctl/extra/changes.h"
#include "ctl/extra/own_commands.h"
#include "ctl/extra/readable.h"
#include "ctl/extra/records.h"
#include "ctl/extra/snapshot_pairs.h"
#include "ctl/interrupts.h"

namespace ctl {
namespace {

using base::Result;
using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitIo;
using cli::kExitOk;
using cli::ProgressLine;

constexpr const char* kImportDetails = R"(Puts the keys that `etcdctl export` wrote, from a file or from standard input, or
those of a snapshot file as `etcdctl snapshot save` makes it. --prefix takes only some of them.

When it was broken off, run it again: it passes over what is there already. Keys that had a lease are left out, because
nothing would end them any more; --leased puts them without their lease.)";

constexpr size_t kInFlightMax = 8;  // transactions
constexpr uint64_t kLinesAStep = 1000;

struct ImportOptions {
  bool dry_run = false, leased = false;
  uint64_t txn_ops_max = 128;
  std::string prefix;
};

// Writes that were sent. It outlives the import where an answer comes late.
struct Flights {
  size_t count = 0;
  Status failure;  // the first
};

class Import {
 public:
  Import(Connection& connection, const Setup& setup, const ImportOptions& options, Terminal& terminal)
      : connection_(connection),
        setup_(setup),
        options_(options),
        terminal_(terminal),
        colours_(wants_colours(terminal)),
        is_json_(setup.printer->format() == Format::kJson),
        batch_(std::max<uint64_t>(1, options.txn_ops_max)) {}

  Status run(std::istream& in) {
    LineSource lines(in);
    ProgressLine progress(terminal_.err, options_.dry_run ? "comparing" : "importing");
    for (uint64_t number = 1;; ++number) {
      if (number % kLinesAStep == 0) progress.count(number, "keys");
      const auto at_line = [&](const Status& status) {
        return Status(status.code(), "line " + std::to_string(number) + ": " + std::string(status.text()));
      };
      std::string_view line;
      const Result<bool> got = lines.next(line);
      if (!got.ok()) return at_line(got.status());
      if (!*got) break;
      if (line.find_first_not_of(" \t\r") == std::string_view::npos) continue;
      Result<mvccpb::KeyValue> pair = parse_record(line);
      if (!pair.ok()) {
        const Status put = finish();  // what came before it
        return put.ok() ? at_line(pair.status()) : put;
      }
      if (!pair->key().starts_with(options_.prefix)) continue;
      if (Status status = add(std::move(*pair)); !status.ok()) return status;
    }
    return finish();
  }

  Status run_snapshot(const std::string& path) {
    is_distinct_ = true;
    ProgressLine progress(terminal_.err, options_.dry_run ? "comparing" : "importing");
    uint64_t number = 0;
    const Status read = read_snapshot(path, options_.prefix, [&](mvccpb::KeyValue pair) {
      if (++number % kLinesAStep == 0) progress.count(number, "keys");
      return add(std::move(pair));
    });
    const Status put = finish();  // what came before an error
    return put.ok() ? read : put;
  }

  void report() const {
    std::ostream& out = terminal_.out;
    if (is_json_) {
      if (options_.dry_run) return;  // the changes were the answer
      out << "{\"imported\":" << imported_ << ",\"unchanged\":" << unchanged_ << ",\"left_out\":" << left_out_ << "}\n";
      return;
    }
    out << (options_.dry_run ? "would import " : "imported ") << imported_ << " keys";
    if (unchanged_ > 0) out << ", " << unchanged_ << " were there already";
    if (left_out_ > 0) out << ", " << left_out_ << " with a lease left out";
    out << "\n";
  }

 private:
  Status finish() {
    if (Status status = flush(); !status.ok()) return status;
    return land(0);
  }

  Status add(mvccpb::KeyValue pair) {
    if (pair.lease() != 0 && !options_.leased) {
      ++left_out_;
      return Status();
    }
    if (!batch_.takes(pair.key(), pair.value().size())) {
      if (Status status = flush(); !status.ok()) return status;
    }
    if (!is_distinct_) {
      batch_in_order_ = batch_in_order_ && pair.key() > highest_;
      highest_in_batch_ = std::max(highest_in_batch_, pair.key());
      highest_ = std::max(highest_, pair.key());
    }
    batch_.put(std::move(*pair.mutable_key()), std::move(*pair.mutable_value()));
    return Status();
  }

  Status flush() {
    if (batch_.empty()) return Status();
    if (looks_first_ || options_.dry_run) {
      bool same = true;
      if (Status status = compare(same); !status.ok()) return status;
      if (same || options_.dry_run) {
        batch_.clear();
        return Status();
      }
      looks_first_ = false;  // here the last run was broken off, or there was none
    }
    // Transactions in flight may overtake each other. That is harmless while no key comes twice, as in sorted lines.
    if (Status status = land(batch_in_order_ ? kInFlightMax - 1 : 0); !status.ok()) return status;
    if (!batch_in_order_) highest_ = highest_in_batch_;  // nothing else is in flight
    batch_in_order_ = true;
    highest_in_batch_.clear();
    send();
    return Status();
  }

  void send() {
    ++flights_->count;
    imported_ += batch_.size();
    // Sent again when the member was away: it says what the keys are, so nothing is doubled.
    connection_.client->unary("/etcdserverpb.KV/Txn", batch_.request().SerializeAsString(), client::Retry::kRead, std::nullopt,
                              [flights = flights_, key = batch_.only_key()](const Result<std::string>& answer) {
                                --flights->count;
                                if (flights->failure.ok()) flights->failure = with_key(answer.status(), key);
                              });
    batch_.clear();
    if (connection_.loop.stopped()) connection_.loop.restart();
    connection_.loop.poll();
  }

  // Waits until at most `count` transactions are in flight, or one has failed, or none comes back for --command-timeout.
  Status land(size_t count) {
    while (flights_->count > count && flights_->failure.ok()) {
      const auto one_less = [this, before = flights_->count] { return flights_->count < before; };
      if (!run_loop_for(connection_.loop, setup_.command_timeout, one_less)) {
        return Status(base::Code::kDeadlineExceeded, "context deadline exceeded");
      }
    }
    return flights_->failure;
  }

  // Reads the batch's keys as they are now.
  Status compare(bool& same) {
    etcdserverpb::TxnRequest request;
    for (const etcdserverpb::RequestOp& op : batch_.request().success()) {
      request.add_success()->mutable_request_range()->set_key(op.request_put().key());
    }
    etcdserverpb::TxnResponse response;
    const Status status =
        connection_.client->call("/etcdserverpb.KV/Txn", request, client::Retry::kRead, connection_.deadline(setup_), response);
    if (!status.ok()) return status;
    if (response.responses_size() != request.success_size()) return Status(base::Code::kInternal, "bad answer to a Txn");
    uint64_t unchanged = 0;
    for (int i = 0; i < response.responses_size(); ++i) {
      const auto& found = response.responses(i).response_range().kvs();
      const etcdserverpb::PutRequest& put = batch_.request().success(i).request_put();
      const std::string* before = found.empty() ? nullptr : &found[0].value();
      if (before != nullptr && *before == put.value())
        ++unchanged;
      else if (options_.dry_run)
        show(put, before);
    }
    same = unchanged == batch_.size();
    if (same || options_.dry_run) unchanged_ += unchanged;
    if (options_.dry_run) imported_ += batch_.size() - unchanged;
    return status;
  }

  void show(const etcdserverpb::PutRequest& put, const std::string* before) const {
    terminal_.out << (is_json_ ? change_json(put.key(), before, &put.value())
                               : change_text(shown_name(put.key()), before, &put.value(), colours_));
  }

  Connection& connection_;
  const Setup& setup_;
  const ImportOptions& options_;
  Terminal& terminal_;
  const bool colours_, is_json_;
  MirrorBatch batch_;
  std::shared_ptr<Flights> flights_ = std::make_shared<Flights>();
  bool is_distinct_ = false;                // no key comes twice
  std::string highest_, highest_in_batch_;  // keys: of what may be in flight with the batch's, and of the batch's
  bool batch_in_order_ = true;              // none of the batch's keys can be in flight
  bool looks_first_ = true;                 // until something differs
  uint64_t imported_ = 0, unchanged_ = 0, left_out_ = 0;
};

Exit run_import(const Invocation& invocation, const ImportOptions& options) {
  if (invocation.arguments.size() > 1) return fail(kExitBadArguments, "import takes one file");
  const std::string path = invocation.arguments.empty() ? "-" : invocation.arguments[0];
  std::ifstream file;
  if (path != "-") {
    file.open(path, std::ios::binary);
    if (!file) return fail(kExitIo, "cannot open " + base::flags::quote(path));
  }
  Setup setup;
  Connection connection;
  Exit exit = open_session(invocation, setup, connection, {Format::kSimple, Format::kJson});
  if (exit.code != kExitOk) return exit;
  Import import(connection, setup, options, invocation.terminal);
  std::istream& lines = path == "-" ? invocation.terminal.in : file;
  const Status status = path != "-" && is_snapshot(path) ? import.run_snapshot(path) : import.run(lines);
  if (lines.bad()) return fail(kExitIo, "cannot read all of " + base::flags::quote(path));  // Its last line was cut off.
  if (!status.ok()) return failed(status);
  import.report();
  return exit;
}

}  // namespace

std::unique_ptr<Command> make_import_command() {
  auto command = std::make_unique<Command>("import [options] [file]", "Puts keys and values from lines of JSON, or a snapshot");
  ImportOptions& options = command->run_with(run_import);
  FlagSet& flags = command->flags();
  flags.add("dry-run", &options.dry_run, "change nothing; show what would change");
  flags.add("leased", &options.leased, "put keys that had a lease too, without it");
  flags.add("prefix", &options.prefix, "only keys that begin with this");
  flags.add("max-txn-ops", &options.txn_ops_max, "keys in one transaction");
  command->details = kImportDetails;
  return command;
}

}  // namespace ctl
