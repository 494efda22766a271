#include <absl/container/flat_hash_set.h>
#include <google/protobuf/arena.h>

#include <algorithm>
#include <fstream>
#include <ostream>
#include <span>

#include "base/json/writer.h"
#include "base/text/plural.h"
#include "base/text/quote.h"
#include "cli/progress_line.h"
#include "client/retry.h"
#include "client/transfer/records.h"
#include "modes/ctl/commands/mirror.h"
#include "modes/ctl/commands/write_fence.h"
#include "modes/ctl/interrupts.h"
#include "modes/ctl/own_commands.h"
#include "modes/ctl/print/changes.h"
#include "modes/ctl/print/readable.h"
#include "modes/ctl/transfer/prune.h"
#include "modes/ctl/transfer/snapshot_pairs.h"
#include "net/run_until.h"
#include "rpc/client/client_response.h"

namespace ctl {
namespace {

using base::Result;
using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitIo;
using cli::kExitOk;
using cli::ProgressLine;
using client::exceeds_request_limits;

constexpr const char* kImportDetails = R"(Puts the keys that `etcdctl export` wrote, from a file or from standard input, or
the keys of a snapshot file from `etcdctl snapshot save`. --prefix selects some of them.

Keys that already have the same value are skipped if the user may read them, so an interrupted import can be run again.
Keys that had a lease are left out, because they would never expire; --leased puts them without their lease.

With --prune it also deletes the keys below --prefix that the file lacks, so that the prefix equals the file. It reads the whole
file first. It leaves alone keys with a lease, unless --leased is given, and keys that a client writes meanwhile.

etcd's own JSON has keys and values in base64:
  etcdctl get --prefix app/ -w json | jq -c '.kvs[]' | etcdctl import --encoding=base64)";

constexpr size_t kInFlightMax = 8;      // transactions
constexpr int kImportRetriesMax = 100;  // of a transaction whose outcome is unknown
constexpr size_t kImportBatchBytesMax = 1 << 20;
constexpr uint64_t kKeysPerProgressUpdate = 1000;  // between updates of the progress line

struct ImportOptions {
  bool dry_run = false, leased = false, prune = false;
  uint64_t txn_ops_max = 128;
  std::string prefix, encoding;
};

// The writes of one transaction. No key occurs twice.
using ImportBatch = std::vector<mvccpb::KeyValue>;

// A transaction whose outcome is unknown may still arrive after later writes. So it requires that each key is as it was read,
// which is the pair's mod_revision, and it has a fence as soon as one of the imported keys exists. Both need the permission to
// read. Only a transaction with a fence is retried.
struct ImportWrite {
  ImportBatch pairs;
  int conflicts = 0;  // how often those conditions have failed; at kWriteConflictsMax the write has none
  int retries = 0;
  WriteFence fence = WriteFence();  // as it was sent
};

// Shared with the response callbacks, which may outlive the import.
struct ImportWrites {
  size_t in_flight = 0;
  std::vector<ImportWrite> too_large;   // refused for their size; to be split and sent again
  std::vector<ImportWrite> conflicted;  // to be compared and sent again
  std::vector<ImportWrite> unanswered;  // the same, if they have a fence and once it is broken
  WriteFence fence;
  Status failure;  // the first other error

  bool has_writes_to_repeat() const { return !too_large.empty() || !conflicted.empty() || !unanswered.empty(); }
};

// A transaction has several small messages for each key, which would otherwise be allocated and freed one by one.
struct ArenaTxn {
  google::protobuf::Arena arena;
  etcdserverpb::TxnRequest& request = *etcdserverpb::TxnRequest::default_instance().New(&arena);
  etcdserverpb::TxnResponse& response = *etcdserverpb::TxnResponse::default_instance().New(&arena);
};

size_t pair_bytes(const mvccpb::KeyValue& pair) { return pair.key().size() + pair.value().size(); }

bool is_worth_retrying(const Status& status) {
  return status.code() == base::Code::kUnavailable || rpc::is_stream_reset(status);
}

// The fence of earlier writes if there is one, or else a key of the batch that existed when it was read.
WriteFence choose_fence(const WriteFence& earlier, const ImportBatch& pairs) {
  const auto existing = std::ranges::find_if(pairs, [](const mvccpb::KeyValue& pair) { return pair.mod_revision() != 0; });
  return earlier.is_set() || existing == pairs.end() ? earlier : WriteFence(*existing);
}

// Ends at the first line that is no record, or at the first error of `visit`.
Status read_records(std::istream& in, client::RecordEncoding encoding, const VisitPair& visit) {
  client::LineSource lines(in);
  for (uint64_t number = 1;; ++number) {
    std::string_view line;
    const Result<bool> has_line = lines.next(line);
    if (!has_line.ok()) return client::error_at_line(number, has_line.status());
    if (!*has_line) return Status();
    if (client::is_blank_line(line)) continue;
    Result<mvccpb::KeyValue> pair = client::parse_record(line, encoding);
    if (!pair.ok()) return client::error_at_line(number, pair.status());
    if (Status status = visit(std::move(*pair)); !status.ok()) return status;
  }
}

class Import {
 public:
  Import(Connection& connection, const Setup& setup, const ImportOptions& options, Terminal& terminal)
      : connection_(connection),
        setup_(setup),
        options_(options),
        terminal_(terminal),
        colours_(wants_colours(terminal)),
        is_json_(setup.printer->format() == Format::kJson),
        ops_max_(std::max<uint64_t>(1, options.txn_ops_max)) {}

  Status run(const std::function<Status(const VisitPair&)>& read_file, bool keys_are_distinct) {
    keys_are_distinct_ = keys_are_distinct;
    ProgressLine progress(terminal_.err, options_.dry_run ? "comparing" : "importing");
    uint64_t number = 0;
    Status added;
    const Status read = read_file([&](mvccpb::KeyValue pair) {
      if (++number % kKeysPerProgressUpdate == 0) progress.count(number, "keys");
      return added = add(std::move(pair));
    });
    if (!added.ok()) return added;
    const Status put = finish();  // the keys before an error in the file are imported
    return !put.ok() || read.ok() ? put : with_progress(read);
  }

  void report() const {
    std::ostream& out = terminal_.out;
    if (is_json_) {
      if (options_.dry_run) return;  // the changes are the whole output
      out << base::flat_json({{"imported", imported_}, {"unchanged", unchanged_}, {"left_out", skipped_leased_}}) << "\n";
      return;
    }
    out << (options_.dry_run ? "would import " : "imported ") << imported_ << " keys";
    if (unchanged_ > 0) out << ", " << unchanged_ << " were there already";
    if (skipped_leased_ > 0) out << ", " << skipped_leased_ << " with a lease left out";
    out << "\n";
  }

 private:
  Status with_progress(const Status& error) const {
    if (options_.dry_run || imported_ == 0) return error;
    const std::string written =
        base::pluralize(static_cast<int64_t>(imported_), "key before that was", "keys before that were");
    return Status(error.code(), std::string(error.text()) + "; " + written + " imported");
  }

  Status finish() {
    if (Status status = flush(); !status.ok()) return status;
    return wait_for_writes(0);
  }

  Status add(mvccpb::KeyValue pair) {
    const client::ImportChoice choice = client::choose_for_import(pair, options_.prefix, options_.leased);
    if (choice == client::ImportChoice::kLeased) ++skipped_leased_;
    if (choice != client::ImportChoice::kImport) return Status();
    if (batch_.size() >= ops_max_ || batch_bytes_ + pair_bytes(pair) > bytes_max_ || batch_keys_.contains(pair.key())) {
      if (Status status = flush(); !status.ok()) return status;
    }
    batch_bytes_ += pair_bytes(pair);
    batch_keys_.insert(pair.key());
    batch_.push_back(std::move(pair));
    return Status();
  }

  // Invariant: no key is in two transactions that are in flight, since they may overtake each other.
  Status flush() {
    if (batch_.empty()) return Status();
    const auto [lowest, highest] = std::ranges::minmax_element(batch_, {}, &mvccpb::KeyValue::key);
    const bool may_overlap = !keys_are_distinct_ && lowest->key() <= highest_in_flight_;
    highest_in_flight_ = highest->key();  // after the wait below, if the batches overlap
    ImportBatch batch = std::exchange(batch_, {});
    batch_keys_.clear();
    batch_bytes_ = 0;
    const bool awaits_fence = may_read_ && !writes_->fence.is_set();
    if (Status status = wait_for_writes(may_overlap || awaits_fence ? 0 : kInFlightMax - 1); !status.ok()) return status;
    ImportBatch changed;
    if (Status status = select_changed(batch, changed); !status.ok()) return status;
    unchanged_ += batch.size() - changed.size();
    imported_ += changed.size();
    if (!options_.dry_run && !changed.empty()) send({std::move(changed)});
    return Status();
  }

  void send(ImportWrite write) {
    const bool is_guarded = may_read_ && write.conflicts < kWriteConflictsMax;
    const auto txn = std::make_shared<ArenaTxn>();
    etcdserverpb::TxnRequest& request = txn->request;
    for (const mvccpb::KeyValue& pair : write.pairs) {
      if (is_guarded) require_mod_revision(pair.key(), etcdserverpb::Compare::EQUAL, pair.mod_revision(), request);
      etcdserverpb::PutRequest& put = *request.add_success()->mutable_request_put();
      put.set_key(pair.key());
      put.set_value(pair.value());
    }
    write.fence = is_guarded ? choose_fence(writes_->fence, write.pairs) : WriteFence();
    write.fence.guard(request);
    std::string bytes = request.SerializeAsString();
    auto done = [writes = writes_, write = std::move(write), txn, is_guarded](const Result<std::string>& result) {
      --writes->in_flight;
      etcdserverpb::TxnResponse& response = txn->response;
      if (result.ok() && response.ParseFromString(*result)) writes->fence.observe(txn->request, response);
      if ((write.pairs.size() > 1 || is_guarded) && exceeds_request_limits(result.status())) {
        writes->too_large.push_back(write);
      } else if (result.ok() && !response.succeeded() && is_guarded) {
        writes->conflicted.push_back(write);
      } else if (is_worth_retrying(result.status()) && write.retries < kImportRetriesMax) {
        writes->unanswered.push_back(write);
      } else if (writes->failure.ok()) {
        writes->failure = with_key_in_error(result.status(), write.pairs.size() == 1 ? write.pairs[0].key() : std::string());
      }
    };
    ++writes_->in_flight;
    connection_.client->unary("/etcdserverpb.KV/Txn", std::move(bytes), client::Retry::kWrite, std::nullopt, std::move(done));
    if (connection_.loop.stopped()) connection_.loop.restart();
    connection_.loop.poll();
  }

  // Sends the halves of a batch that exceeded the cluster's limits, and keeps later batches smaller.
  void split_and_send(ImportWrite write) {
    ImportBatch& batch = write.pairs;
    if (batch.size() == 1) return send({std::move(batch), kWriteConflictsMax});  // It may fit without its condition.
    size_t bytes = 0;
    for (const mvccpb::KeyValue& pair : batch) bytes += pair_bytes(pair);
    bytes_max_ = std::min(bytes_max_, bytes / 2);
    ImportBatch second(batch.begin() + std::ssize(batch) / 2, batch.end());
    batch.resize(batch.size() - second.size());
    send({std::move(batch), write.conflicts});
    send({std::move(second), write.conflicts});
  }

  Status compare_and_send(ImportWrite write) {
    ImportBatch pairs = std::exchange(write.pairs, {});
    const Status status = select_changed(pairs, write.pairs);
    if (status.ok() && !write.pairs.empty()) send(std::move(write));
    return status;
  }

  Status invalidate_and_retry(ImportWrite write) {
    const etcdserverpb::TxnRequest request = write.fence.breaking_request();
    etcdserverpb::TxnResponse response;
    const Status status = call_repeatable(request, response);
    if (!status.ok()) return status;
    writes_->fence.observe(request, response);
    ++write.retries;
    return compare_and_send(std::move(write));
  }

  // For an unanswered write without a fence. If only its response was lost, nothing is left that could arrive late.
  Status confirm_applied(ImportBatch& pairs) {
    ImportBatch missing;
    if (Status status = select_changed(pairs, missing); !status.ok() || missing.empty()) return status;
    return Status(base::Code::kUnavailable,
                  "the write of key " + escape_name(missing[0].key()) +
                      " got no response and may still be applied. It was not repeated, because it cannot be invalidated and "
                      "could undo later changes. Run the import again once the connection is stable");
  }

  // Waits until at most `count` transactions are in flight, one has failed, or none completes within --command-timeout.
  Status wait_for_writes(size_t count) {
    while (writes_->failure.ok() && (writes_->in_flight > count || writes_->has_writes_to_repeat())) {
      for (ImportWrite& write : std::exchange(writes_->too_large, {})) split_and_send(std::move(write));
      for (ImportWrite& write : std::exchange(writes_->unanswered, {})) {
        const Status status = write.fence.is_set() ? invalidate_and_retry(std::move(write)) : confirm_applied(write.pairs);
        if (!status.ok()) return status;
      }
      for (ImportWrite& write : std::exchange(writes_->conflicted, {})) {
        ++write.conflicts;
        if (Status status = compare_and_send(std::move(write)); !status.ok()) return status;
      }
      if (writes_->in_flight <= count) continue;
      const auto one_completed = [this, before = writes_->in_flight] { return writes_->in_flight < before; };
      if (!net::run_until(connection_.loop, one_completed, setup_.command_timeout)) {
        return Status(base::Code::kDeadlineExceeded, "context deadline exceeded");
      }
    }
    return writes_->failure;
  }

  // Moves the pairs that differ from what the cluster holds to `changed`; all of them if the user may not read.
  Status select_changed(std::span<mvccpb::KeyValue> pairs, ImportBatch& changed) {
    ArenaTxn read;
    const Status status = may_read_ ? read_current(pairs, read) : Status();
    if (pairs.size() > 1 && exceeds_request_limits(status)) {
      ops_max_ = std::min(ops_max_, pairs.size() / 2);
      const Status first = select_changed(pairs.first(pairs.size() / 2), changed);
      return first.ok() ? select_changed(pairs.subspan(pairs.size() / 2), changed) : first;
    }
    if (status.code() == base::Code::kPermissionDenied && !options_.dry_run) may_read_ = false;
    if (!may_read_) {
      std::ranges::move(pairs, std::back_inserter(changed));
      return Status();
    }
    if (!status.ok()) return status;
    for (size_t i = 0; i < pairs.size(); ++i) {
      const auto& found = read.response.responses(static_cast<int>(i)).response_range().kvs();
      if (!found.empty() && client::is_imported_already(pairs[i], found[0])) {
        if (!writes_->fence.is_set()) writes_->fence = WriteFence(found[0]);
        continue;
      }
      if (options_.dry_run) show(pairs[i], found.empty() ? nullptr : &found[0].value());
      pairs[i].set_mod_revision(found.empty() ? 0 : found[0].mod_revision());
      changed.push_back(std::move(pairs[i]));
    }
    return Status();
  }

  Status read_current(std::span<const mvccpb::KeyValue> pairs, ArenaTxn& read) {
    for (const mvccpb::KeyValue& pair : pairs) read.request.add_success()->mutable_request_range()->set_key(pair.key());
    const Status status = call_repeatable(read.request, read.response);
    if (!status.ok() || read.response.responses_size() == read.request.success_size()) return status;
    return Status(base::Code::kInternal, "the response to a transaction has the wrong number of results");
  }

  // Also retries after a stream reset, within --command-timeout.
  Status call_repeatable(const etcdserverpb::TxnRequest& request, etcdserverpb::TxnResponse& response) {
    const client::Client::Deadline deadline = connection_.deadline(setup_);
    for (;;) {
      const Status status = connection_.client->call("/etcdserverpb.KV/Txn", request, client::Retry::kRead, deadline, response);
      if (!is_worth_retrying(status) || connection_.clock.now() + kOutageRetryPause >= *deadline) return status;
      (void)net::run_until(connection_.loop, [] { return false; }, kOutageRetryPause);
    }
  }

  void show(const mvccpb::KeyValue& pair, const std::string* before) const {
    terminal_.out << (is_json_ ? change_json(pair.key(), before, &pair.value())
                               : change_text(escape_name(pair.key()), before, &pair.value(), colours_));
  }

  Connection& connection_;
  const Setup& setup_;
  const ImportOptions& options_;
  Terminal& terminal_;
  const bool colours_, is_json_;
  size_t ops_max_, bytes_max_ = kImportBatchBytesMax;  // of a batch; lowered when the cluster refuses one
  ImportBatch batch_;
  absl::flat_hash_set<std::string> batch_keys_;
  size_t batch_bytes_ = 0;
  std::shared_ptr<ImportWrites> writes_ = std::make_shared<ImportWrites>();
  bool keys_are_distinct_ = false;  // the source has no key twice
  std::string highest_in_flight_;   // no key in flight is greater
  bool may_read_ = true;
  uint64_t imported_ = 0, unchanged_ = 0, skipped_leased_ = 0;
};

Exit run_import(const Invocation& invocation, const ImportOptions& options) {
  if (invocation.arguments.size() > 1) return fail(kExitBadArguments, "import takes one file");
  const std::optional<client::RecordEncoding> encoding = client::parse_record_encoding(options.encoding);
  if (!encoding) return fail(kExitBadArguments, "--encoding must be text or base64");
  if (options.prune && !invocation.command.flags().changed("prefix")) {
    return fail(kExitBadArguments, "--prune needs --prefix; --prefix '' takes all keys");
  }
  const std::string path = invocation.arguments.empty() ? "-" : invocation.arguments[0];
  std::ifstream file;
  if (path != "-") {
    file.open(path, std::ios::binary);
    if (!file) return fail(kExitIo, "cannot open " + base::flags::quote(path));
  }
  std::istream& lines = path == "-" ? invocation.terminal.in : file;
  const bool reads_snapshot = path != "-" && is_snapshot(path);
  const std::string cut_off = "cannot read all of " + base::flags::quote(path);  // Its last line was cut off.
  const auto read_file = [&](const VisitPair& visit) {
    const Status read = reads_snapshot ? read_snapshot(path, options.prefix, visit) : read_records(lines, *encoding, visit);
    return lines.bad() ? Status(base::Code::kDataLoss, cut_off) : read;
  };
  if (options.prune) {
    const client::WriteOptions write{options.dry_run, std::max<uint64_t>(1, options.txn_ops_max)};
    return import_and_prune(invocation, {options.prefix, options.leased, write}, read_file);
  }
  Setup setup;
  Connection connection;
  Exit exit = open_session(invocation, setup, connection, {Format::kSimple, Format::kJson});
  if (exit.code != kExitOk) return exit;
  Import import(connection, setup, options, invocation.terminal);
  const Status status = import.run(read_file, /*keys_are_distinct=*/reads_snapshot);
  if (lines.bad()) return fail(kExitIo, cut_off);
  if (!status.ok()) return failed(status);
  import.report();
  return exit;
}

}  // namespace

std::unique_ptr<Command> make_import_command() {
  auto command = std::make_unique<Command>("import [options] [file]", "Imports keys and values from JSON lines or a snapshot");
  ImportOptions& options = command->run_with(run_import);
  FlagSet& flags = command->flags();
  flags.add("dry-run", &options.dry_run, "change nothing; show what would change");
  flags.add("encoding", &options.encoding, "encoding of the key and value fields: text, or base64 for etcd's own JSON");
  flags.add("leased", &options.leased, "also put keys that had a lease, without the lease");
  flags.add("prefix", &options.prefix, "import only keys with this prefix");
  flags.add("prune", &options.prune, "also delete the keys with --prefix that the file lacks");
  flags.add("max-txn-ops", &options.txn_ops_max, "maximum number of keys in one transaction");
  command->details = kImportDetails;
  return command;
}

}  // namespace ctl
