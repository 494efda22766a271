#include "modes/ctl/transfer/prune.h"

#include <unistd.h>

#include <format>
#include <map>
#include <ostream>
#include <set>

#include "base/json/writer.h"
#include "base/text/plural.h"
#include "cli/invocation.h"
#include "modes/ctl/print/readable.h"
#include "modes/ctl/undo/revert_printer.h"
#include "wire/etcd_errors.h"

namespace ctl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using client::SkipReason;

// One state of the keys, without a past.
class FileState final : public client::History {
 public:
  // The last pair of a key counts.
  void put(mvccpb::KeyValue pair) { pairs_[std::move(*pair.mutable_key())] = {std::move(*pair.mutable_value()), pair.lease()}; }
  bool empty() const { return pairs_.empty(); }

  asio::awaitable<Result<etcdserverpb::TxnResponse>> read(etcdserverpb::TxnRequest ranges) override {
    etcdserverpb::TxnResponse response;
    for (const etcdserverpb::RequestOp& op : ranges.success()) {
      fill_page(op.request_range(), *response.add_responses()->mutable_response_range());
    }
    co_return response;
  }
  asio::awaitable<Status> events(client::EventQuery /*query*/, Visit /*visit*/) override { co_return no_past(); }
  asio::awaitable<Result<stamppb::StampsResponse>> stamps(stamppb::StampsRequest /*request*/) override { co_return no_past(); }
  asio::awaitable<Result<Bounds>> bounds(client::KeySpan /*readable*/) override { co_return Bounds(); }

 private:
  struct Value {
    std::string bytes;
    int64_t lease = 0;
  };

  static Status no_past() { return {Code::kUnimplemented, "a file has no history"}; }

  // REQUIRES: the request has a range end and a limit.
  void fill_page(const etcdserverpb::RangeRequest& range, etcdserverpb::RangeResponse& page) const {
    const auto end = range.range_end() == std::string(1, '\0') ? pairs_.end() : pairs_.lower_bound(range.range_end());
    auto next = pairs_.lower_bound(range.key());
    for (; next != end && page.kvs_size() < range.limit(); ++next) {
      mvccpb::KeyValue& pair = *page.add_kvs();
      pair.set_key(next->first);
      pair.set_value(next->second.bytes);
      pair.set_lease(next->second.lease);
    }
    page.set_more(next != end);
  }

  std::map<std::string, Value> pairs_;
};

class PrunePrinter final : public RevertPrinter {
 public:
  PrunePrinter(const PastSession& session, Terminal& terminal, bool is_dry_run, std::set<int64_t>& written)
      : RevertPrinter(session, terminal, is_dry_run ? "comparing" : "importing"), is_dry_run_(is_dry_run), written_(written) {}

  void on_planned(std::string_view key, const std::string* now, const std::string* wanted) override {
    if (is_dry_run_) print_change(key, now, wanted);
  }
  void on_skipped(std::string_view key, SkipReason reason) override {
    err() << skip_line(key, reason, "it had or has a lease");
  }
  void on_written(int64_t revision) override { written_.insert(revision); }

 private:
  const bool is_dry_run_;
  std::set<int64_t>& written_;
};

// " 7-9 12", as `undo` takes them.
std::string revision_list(const std::set<int64_t>& revisions) {
  std::string text;
  for (const int64_t revision : revisions) {
    if (!revisions.contains(revision - 1)) {
      text += std::format(" {}", revision);
    } else if (!revisions.contains(revision + 1)) {
      text += std::format("-{}", revision);
    }
  }
  return text;
}

void report_prune(const client::RevertCounts& counts, bool is_json, bool is_dry_run, std::ostream& out) {
  const uint64_t leased = counts.skipped(SkipReason::kLeased), written = counts.skipped(SkipReason::kWrittenSince);
  if (is_json) {
    if (is_dry_run) return;  // the changes are the whole output
    out << base::flat_json({{"imported", counts.restored},
                            {"deleted", counts.removed},
                            {"unchanged", counts.unchanged},
                            {"left_out", leased},
                            {"written_meanwhile", written}})
        << "\n";
    return;
  }
  out << (is_dry_run ? "would import " : "imported ") << base::pluralize(static_cast<int64_t>(counts.restored), "key")
      << (is_dry_run ? " and delete " : " and deleted ") << counts.removed;
  if (counts.unchanged > 0) out << ", " << counts.unchanged << " unchanged";
  if (leased > 0) out << ", " << leased << " with a lease left alone";
  if (written > 0) out << ", " << written << " written meanwhile and left alone";
  out << "\n";
}

}  // namespace

Exit import_and_prune(const Invocation& invocation, const PruneOptions& options,
                      const std::function<Status(const VisitPair&)>& read_file) {
  const bool is_for_person = is_for_reading(invocation.command, STDOUT_FILENO);
  const std::string flags = (options.includes_leased ? " --leased" : "") + connection_flags(invocation.command);
  PastSession session(invocation);
  if (Exit exit = session.open(); exit.code != cli::kExitOk) return exit;
  const client::KeySpan keys = client::KeySpan::of_prefix(options.prefix);
  // Taken before the file is read, which may be slow: a write during that time races with the import too.
  const Result<int64_t> began = session.run(session.live().current_revision(keys));
  if (!began.ok()) return failed(began.status());

  FileState file;
  const Status read = read_file([&](mvccpb::KeyValue pair) {
    if (options.includes_leased) pair.clear_lease();
    if (pair.key().starts_with(options.prefix)) file.put(std::move(pair));
    return Status();
  });
  if (!read.ok()) return failed(Status(read.code(), std::string(read.text()) + "; nothing was changed"));
  // A wrong file, or a pipe whose first command has failed, must not delete all keys.
  if (file.empty()) {
    return cli::fail(cli::kExitError, "the input has no key that starts with \"" + escape_name(options.prefix) +
                                          "\"; to delete all such keys, use del --prefix");
  }

  session.catch_signals();
  std::set<int64_t> written;
  client::RevertCounts counts;
  Status status;
  {
    PrunePrinter printer(session, invocation.terminal, options.write.dry_run, written);
    status = session.run(
        client::restore(session.cluster(), file, {0, keys, options.includes_leased, options.write, *began}, printer));
    counts = printer.counts;
  }
  if (status.ok()) report_prune(counts, session.is_json(), options.write.dry_run, invocation.terminal.out);
  if (is_for_person && !written.empty()) {
    invocation.terminal.out << cli::as_typed("To take that back: etcdctl undo") << revision_list(written) << flags << "\n";
  }
  if (!status.ok()) {
    const int64_t changed = options.write.dry_run ? 0 : static_cast<int64_t>(counts.restored + counts.removed);
    Exit exit = session.failure(status);
    if (changed > 0) exit.error += "; " + base::pluralize(changed, "key is", "keys are") + " changed already";
    if (wire::etcd_errors::kCompacted.matches(status)) exit.error += "; run the command again";
    return exit;
  }
  return check_all_restored(counts);
}

}  // namespace ctl
