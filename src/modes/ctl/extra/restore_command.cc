#include <absl/strings/match.h>
#include <unistd.h>

#include <csignal>
#include <ostream>

#include "backup/restore/replay.h"
#include "backup/time_text.h"
#include "base/bytes.h"
#include "base/json/writer.h"
#include "base/text/trimmed.h"
#include "browse.pb.h"
#include "cli/progress_line.h"
#include "cli/scratch_folder.h"
#include "client/key_requests.h"
#include "modes/ctl/commands/mirror.h"
#include "modes/ctl/extra/changes.h"
#include "modes/ctl/extra/key_pages.h"
#include "modes/ctl/extra/own_commands.h"
#include "modes/ctl/extra/readable.h"
#include "modes/ctl/session.h"
#include "net/interruption.h"

namespace ctl {
namespace {

using base::Code;
using base::Result;
using base::Status;
using cli::fail;
using cli::kExitBadArguments;
using cli::kExitError;
using cli::kExitInterrupted;
using cli::kExitOk;
using cli::ProgressLine;
using client::set_prefix;

constexpr const char* kRestoreDetails =
    R"(Reverts one key, or all that begin with --prefix, to a moment in the backup that members keep with --backup-url.
Changed and deleted keys come back, and keys created since are deleted. A moment that the backup does not cover is refused.
Changes are printed and then applied in transactions. One fails if a client has changed one of its keys meanwhile; run the
command again in that case. --dry-run only prints. Keys that had or have a lease are skipped, because the lease's holder is gone
or still manages them. --leased includes them, and writes them without a lease.)";

struct RestoreOptions {
  std::string from, prefix, key_file, cluster_id;
  backup::MomentFlags moment;
  bool dry_run = false, leased = false;
  bool is_one_key = false;  // `prefix` is the whole key
  uint64_t txn_ops_max = 128;
};

// Merges the restored keys (`old`) with the live keys (`live`), both in key order.
class Restore {
 public:
  Restore(Connection& connection, const Setup& setup, const RestoreOptions& options, Terminal& terminal,
          const net::Interruption& interruption)
      : connection_(connection),
        setup_(setup),
        options_(options),
        terminal_(terminal),
        interruption_(interruption),
        colours_(wants_colours(terminal)),
        is_json_(setup.printer->format() == Format::kJson),
        pages_(connection, setup.command_timeout, options.prefix, 0),
        batch_(std::max<uint64_t>(1, options.txn_ops_max)) {}

  Status run(const backup::RestoredStore& restored) {
    etcdserverpb::RangeRequest range;
    set_prefix(options_.prefix, range);
    if (options_.is_one_key) {
      range.clear_range_end();
      pages_.exclude_longer_keys();
    }
    Status status = next_page();
    if (status.ok()) {
      status = restored.store().read(range.key(), range.range_end(), [this](std::string_view bytes) {
        mvccpb::KeyValue old;
        if (!old.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())))
          return Status(Code::kDataLoss, "a pair is damaged");
        return merge_through(&old);
      });
    }
    if (status.ok()) status = merge_through(nullptr);
    return status.ok() ? send() : status;
  }

  void report(const backup::ReplayResult& reached) const {
    std::ostream& out = terminal_.out;
    if (is_json_) {
      if (options_.dry_run) return;  // the printed changes are the whole output
      out << base::flat_json({{"restored", changed_},
                              {"unchanged", unchanged_},
                              {"left_out", skipped_leased_},
                              {"revision", reached.revision}})
          << "\n";
      return;
    }
    out << (options_.dry_run ? "would change " : "changed ") << changed_ << " keys to what they were at revision "
        << reached.revision << " (" << backup::time_text(reached.unix_ms) << ")";
    if (unchanged_ > 0) out << ", " << unchanged_ << " are the same";
    if (skipped_leased_ > 0) out << ", " << skipped_leased_ << " with a lease left alone";
    out << "\n";
  }
  uint64_t changed() const { return changed_; }
  bool matched_nothing() const { return changed_ + unchanged_ + skipped_leased_ == 0; }

 private:
  Status next_page() {
    if (interruption_.interrupted()) return Status(Code::kCancelled, "interrupted");
    at_ = 0;
    return pages_.next(page_);
  }

  // Handles the live keys up to and including the key of `old`; if that is null, all remaining ones.
  Status merge_through(const mvccpb::KeyValue* old) {
    while (at_ < page_.kvs_size() && (old == nullptr || page_.kvs(at_).key() <= old->key())) {
      const mvccpb::KeyValue live = page_.kvs(at_);
      if (++at_ == page_.kvs_size()) {
        if (Status read = next_page(); !read.ok()) return read;
      }
      const bool same_key = old != nullptr && live.key() == old->key();
      if (Status status = change(&live, same_key ? old : nullptr); !status.ok() || same_key) return status;
    }
    return old == nullptr ? Status() : change(nullptr, old);
  }

  // At most one of the two is null.
  Status change(const mvccpb::KeyValue* live, const mvccpb::KeyValue* old) {
    if (live != nullptr && old != nullptr && live->value() == old->value()) {
      ++unchanged_;
      return {};
    }
    const bool leased = (live != nullptr && live->lease() != 0) || (old != nullptr && old->lease() != 0);
    if (leased && !options_.leased) {
      ++skipped_leased_;
      return {};
    }
    const std::string& key = live != nullptr ? live->key() : old->key();
    const std::string *before = live != nullptr ? &live->value() : nullptr, *after = old != nullptr ? &old->value() : nullptr;
    if (!batch_.can_add(key, after != nullptr ? after->size() : 0)) {
      if (Status sent = send(); !sent.ok()) return sent;
    }
    if (!is_json_ || options_.dry_run) {
      terminal_.out << (is_json_ ? change_json(key, before, after) : change_text(escape_name(key), before, after, colours_));
    }
    etcdserverpb::Compare& compare = *guards_.add_compare();
    compare.set_key(key);
    compare.set_target(etcdserverpb::Compare::MOD);
    compare.set_result(etcdserverpb::Compare::EQUAL);
    compare.set_mod_revision(live != nullptr ? live->mod_revision() : 0);
    after != nullptr ? batch_.put(key, *after) : batch_.erase(key);
    return {};
  }

  Status send() {
    if (batch_.empty()) return {};
    const size_t count = batch_.size();
    etcdserverpb::TxnRequest request = batch_.request();
    request.mutable_compare()->Swap(guards_.mutable_compare());
    batch_.clear();
    guards_.Clear();
    if (interruption_.interrupted()) return Status(Code::kCancelled, "interrupted");
    // A change is applied only after it has been printed.
    if (!terminal_.out.flush()) return Status(Code::kUnknown, "cannot write to standard output");
    if (!options_.dry_run) {
      etcdserverpb::TxnResponse response;
      const Status status = connection_.client->call("/etcdserverpb.KV/Txn", request, client::Retry::kWrite,
                                                     connection_.deadline(setup_), response);
      if (!status.ok()) return status;
      if (!response.succeeded()) {
        return Status(Code::kAborted, "a client has changed one of the last " + std::to_string(count) +
                                          " keys meanwhile: they were left as they are; run it again");
      }
    }
    changed_ += count;
    return {};
  }

  Connection& connection_;
  const Setup& setup_;
  const RestoreOptions& options_;
  Terminal& terminal_;
  const net::Interruption& interruption_;
  const bool colours_, is_json_;
  KeyPages pages_;
  etcdserverpb::RangeResponse page_;  // of the live keys
  int at_ = 0;                        // position in page_
  MirrorBatch batch_;
  etcdserverpb::TxnRequest guards_;  // the compares of the batch
  uint64_t changed_ = 0, unchanged_ = 0, skipped_leased_ = 0;
};

// A prefix of a restored key that differs from `prefix` only in letter case, leading slashes, or blanks, quotes, slashes and
// wildcards at its ends. Empty if there is none. Reads all keys in that case.
std::string similar_prefix(const backup::RestoredStore& restored, std::string_view prefix) {
  const std::string_view wanted = base::trimmed(prefix, " \t\r\n\"'/*");
  std::string found;
  if (wanted.empty()) return found;
  const bool is_folder = base::trimmed(prefix, " \t\r\n\"'*").ends_with('/');
  etcdserverpb::RangeRequest all;
  set_prefix("", all);
  (void)restored.store().read(all.key(), all.range_end(), [&](std::string_view bytes) {
    mvccpb::KeyValue pair;
    if (!pair.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return Status();
    const std::string& key = pair.key();
    const size_t start = std::min(key.find_first_not_of('/'), key.size()), end = start + wanted.size();
    if (!absl::EqualsIgnoreCase(key.substr(start, wanted.size()), std::string(wanted))) return Status();
    const bool has_slash = is_folder && end < key.size() && key[end] == '/';
    if (found.empty() || has_slash) found = key.substr(0, end + (has_slash ? 1 : 0));
    return has_slash || !is_folder ? Status(Code::kCancelled, "found") : Status();
  });
  return found;
}

void warn_of_no_match(const backup::RestoredStore& restored, const RestoreOptions& options, Terminal& terminal) {
  // A prefix would revert the keys with longer names, so it is advice for one key only if that looks like a folder.
  const bool may_mean_prefix = !options.is_one_key || options.prefix.ends_with('/');
  const std::string similar = may_mean_prefix ? similar_prefix(restored, options.prefix) : "";
  terminal.err << "warning: no key " << (options.is_one_key ? "is named" : "starts with") << " \""
               << escape_name(options.prefix) << "\", either now or at revision " << restored.reached().revision << "; "
               << (similar.empty() ? "if the keys were already deleted by then, choose an earlier moment"
                                   : "did you mean --prefix \"" + escape_name(similar) + "\"?")
               << "\n";
}

// Without --from, takes the URL from the member, and the path of its key file if this machine has that file. Members send both
// only to root, and never send a key.
Status default_to_own_backup(RestoreOptions& options, Connection& connection, const Setup& setup, Terminal& terminal) {
  if (!options.from.empty()) return {};
  browsepb::MembersRequest request;
  request.set_caller_only(true);
  browsepb::MembersResponse member;
  const Status status =
      connection.client->call("/browsepb.Browse/Members", request, client::Retry::kRead, connection.deadline(setup), member);
  if (!status.ok() && status.code() != Code::kUnimplemented) return status;
  if (member.backup_url().empty()) {
    const bool is_withheld = member.auth_enabled() && !member.is_root();
    return Status(Code::kInvalidArgument, std::string("restore needs --from, the URL of a backup: ") +
                                              (is_withheld ? "only root may ask the member for it" : "the member names none"));
  }
  options.from = member.backup_url();
  terminal.err << "using the backup at " << escape_name(options.from) << "\n";
  if (!options.key_file.empty() || member.backup_key_file().empty()) return {};
  if (::access(member.backup_key_file().c_str(), R_OK) != 0) {
    return Status(Code::kInvalidArgument, "the backup is encrypted: pass a copy of the member's " +
                                              escape_name(member.backup_key_file()) + " as --backup-key-file");
  }
  options.key_file = member.backup_key_file();
  return {};
}

// The backup of the cluster that --cluster-id names, or else of the connected cluster or the one that it was restored from, so
// that no other is used by accident.
Result<backup::Cluster> find_cluster(backup::Archive& archive, const RestoreOptions& options, const backup::Moment& moment,
                                     Connection& connection, const Setup& setup) {
  if (!options.cluster_id.empty()) return archive.cluster(options.cluster_id);
  etcdserverpb::StatusResponse response;
  const Status status = connection.client->call("/etcdserverpb.Maintenance/Status", etcdserverpb::StatusRequest(),
                                                client::Retry::kRead, connection.deadline(setup), response);
  return status.ok() ? backup::choose_cluster(archive, "", moment, response.header().cluster_id()) : status;
}

// `scratch` must outlive the result.
Result<std::unique_ptr<backup::RestoredStore>> open_restored(const Invocation& invocation, const RestoreOptions& options,
                                                             const backup::Moment& moment, backup::Archive& archive,
                                                             Connection& connection, const Setup& setup,
                                                             cli::ScratchFolder& scratch) {
  Result<backup::Cluster> cluster = find_cluster(archive, options, moment, connection, setup);
  if (!cluster.ok()) return cluster.status();
  if (Status waited = backup::await_coverage(archive, moment, base::RealClock(), &*cluster); !waited.ok()) return waited;
  if (Status created = scratch.make("etcdctl-restore"); !created.ok()) return created;
  ProgressLine line(invocation.terminal.err, "replaying");
  // The replay removes and recreates its folder. Inside the private folder, no other user can take that name meanwhile.
  return backup::RestoredStore::open(archive, *cluster, moment, scratch.path() + "/store", line.progress());
}

Exit run_restore(const Invocation& invocation, RestoreOptions options) {
  options.is_one_key = !invocation.command.flags().changed("prefix");
  if (invocation.arguments.size() != (options.is_one_key ? 1U : 0U) ||
      (options.is_one_key && invocation.arguments[0].empty())) {
    return fail(kExitBadArguments, "restore needs either one key or --prefix PREFIX; --prefix '' takes all keys");
  }
  if (options.is_one_key) options.prefix = invocation.arguments[0];
  const Result<backup::Moment> moment = backup::Moment::parse(options.moment, backup::unix_ms(base::RealClock()));
  if (!moment.ok()) return fail(kExitBadArguments, std::string(moment.status().text()));
  if (!moment->revision && !moment->unix_ms) return fail(kExitBadArguments, "restore needs --at or --revision");
  Setup setup;
  Connection connection;
  Exit exit = open_session(invocation, setup, connection, {Format::kSimple, Format::kJson});
  if (exit.code != kExitOk) return exit;
  if (const Status found = default_to_own_backup(options, connection, setup, invocation.terminal); !found.ok()) {
    return found.code() == Code::kInvalidArgument ? fail(kExitBadArguments, std::string(found.text())) : failed(found);
  }
  const Result<std::unique_ptr<backup::Archive>> archive = backup::Archive::open(options.from, options.key_file);
  if (!archive.ok()) return failed(archive.status());
  std::signal(SIGPIPE, SIG_IGN);  // a closed pipe becomes a write error, so that the scratch folder is still removed
  cli::ScratchFolder scratch;
  const net::Interruption interruption([&archive] { (*archive)->store().abort(); });
  const Result<std::unique_ptr<backup::RestoredStore>> restored =
      open_restored(invocation, options, *moment, **archive, connection, setup, scratch);
  if (interruption.interrupted()) return fail(kExitInterrupted, "interrupted");
  if (!restored.ok()) return failed(restored.status());
  for (const std::string& reason : (*restored)->reached().skipped) {
    invocation.terminal.err << "warning: used older backup files, because " << reason << "\n";
  }
  Restore restore(connection, setup, options, invocation.terminal, interruption);
  const Status status = restore.run(**restored);
  if (!status.ok()) {
    const std::string so_far = restore.changed() > 0 ? "; " + std::to_string(restore.changed()) + " keys are back already" : "";
    return fail(interruption.interrupted() ? kExitInterrupted : kExitError,
                Status(status.code(), std::string(status.text()) + so_far));
  }
  restore.report((*restored)->reached());
  if (restore.matched_nothing()) warn_of_no_match(**restored, options, invocation.terminal);
  return exit;
}

}  // namespace

std::unique_ptr<Command> make_restore_command() {
  auto command = std::make_unique<Command>("restore --at {time} {key | --prefix prefix} [options]",
                                           "Reverts keys to their values at a moment in the backup");
  RestoreOptions& options = command->run_with(run_restore);
  FlagSet& flags = command->flags();
  flags.add("from", &options.from, "the URL of the backup (default: the member's --backup-url)");
  flags.add("at", &options.moment.at, "as of this time, like 2026-12-18T03:00:00Z or -10m");
  flags.add("revision", &options.moment.revision, "as of this revision");
  flags.add("timeline", &options.moment.timeline, "which timeline, as 'etcdutl backup list' names it");
  flags.add("prefix", &options.prefix, "prefix of the keys to restore");
  flags.add("dry-run", &options.dry_run, "change nothing; show what would change");
  flags.add("leased", &options.leased, "include keys with a lease; they are written without it");
  flags.add("max-txn-ops", &options.txn_ops_max, "changes in one transaction");
  flags.add("backup-key-file", &options.key_file, "file with the backup's keys (default without --from: the member's)");
  flags.add("cluster-id", &options.cluster_id, "which cluster's backup (default: that of the connected cluster)");
  command->details = kRestoreDetails;
  return command;
}

}  // namespace ctl
