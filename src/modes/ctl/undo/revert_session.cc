#include "modes/ctl/undo/revert_session.h"

#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <ostream>

#include "auth/key_ranges.h"
#include "base/text/plural.h"
#include "modes/ctl/print/changes.h"
#include "modes/ctl/print/readable.h"
#include "wire/etcd_errors.h"

namespace ctl {

using base::Code;
using base::Result;
using base::Status;
using client::KeySpan;
using client::SkipReason;

namespace {

// Command timeouts for a transaction that queues behind others, or a watch that searches the history.
constexpr int kSlowCallTimeoutFactor = 6;
constexpr size_t kReadResponseBytesMax = 16 << 20;
constexpr const char* kMembersMethod = "/browsepb.Browse/Members";

browsepb::MembersRequest caller_request() {
  browsepb::MembersRequest request;
  request.set_caller_only(true);
  return request;
}

bool reads_one_key(const etcdserverpb::TxnRequest& ranges) {
  if (ranges.success_size() != 1) return false;
  const etcdserverpb::RangeRequest& range = ranges.success(0).request_range();
  return range.range_end().empty() || range.limit() == 1;
}

// The parts of `keys` that the permissions allow to read.
std::vector<KeySpan> permitted_parts(const KeySpan& keys, const std::vector<authpb::Permission>& permissions) {
  std::vector<auth::KeyRange> granted;
  for (const authpb::Permission& permission : permissions) {
    if (permission.permtype() != authpb::Permission::WRITE) granted.push_back({permission.key(), permission.range_end()});
  }
  const auth::KeyRanges readable(granted);
  std::vector<KeySpan> parts;
  for (std::string from = keys.begin; const std::optional<auth::KeyRanges::Part> part = readable.next(from);) {
    if (!keys.end.empty() && part->begin >= keys.end) break;
    const bool is_last = part->end.empty() || (!keys.end.empty() && part->end >= keys.end);
    parts.push_back({std::string(part->begin), is_last ? keys.end : std::string(part->end)});
    if (is_last) break;
    from = parts.back().end;
  }
  return parts;
}

}  // namespace

void add_backup_flags(FlagSet& flags, BackupFlags& values) {
  flags.add("from", &values.from, "the URL of the backup (default: the member's --backup-url)");
  flags.add("backup-key-file", &values.key_file, "file with the backup's keys (default without --from: the member's)");
  flags.add("timeline", &values.moment.timeline, "which timeline of the backup, as 'etcdutl backup list' names it");
}

// --- the cluster ---

Exit RevertSession::open() {
  Exit exit = prepare(invocation_, setup_, {Format::kSimple, Format::kJson});
  setup_.config.quiet = !global_flags(invocation_.command).debug;  // Refusals are part of the work.
  if (exit.code == cli::kExitOk) exit = connect(setup_.config, connection_);
  if (exit.code != cli::kExitOk) return exit;
  client::ClientConfig bounded = setup_.config;
  if (bounded.receive_bytes_max == 0) bounded.receive_bytes_max = kReadResponseBytesMax;
  Result<std::unique_ptr<client::Client>> reader = client::Client::open(connection_.loop, connection_.clock, bounded);
  if (!reader.ok()) return cli::fail(cli::kExitBadConnection, reader.status());
  bounded_reader_ = std::move(*reader);
  const Status status = ask(kMembersMethod, caller_request(), member_);
  return status.ok() || status.code() == Code::kUnimplemented ? exit : failed(status);
}

void RevertSession::catch_signals() {
  std::signal(SIGPIPE, SIG_IGN);
  interruption_.emplace([this] {
    if (backup::Archive* archive = archive_to_abort_) archive->store().abort();
  });
}

Status RevertSession::ask(const char* method, const google::protobuf::MessageLite& request,
                          google::protobuf::MessageLite& response) {
  return connection_.client->call(method, request, client::Retry::kRead, connection_.deadline(setup_), response);
}

template <class Response>
asio::awaitable<Result<Response>> RevertSession::call(client::Client& via, const char* method, std::string request,
                                                      client::Retry retry) {
  net::Wake answered(connection_.loop);
  Result<std::string> answer = std::string();
  const base::Instant deadline = connection_.clock.now() + kSlowCallTimeoutFactor * setup_.command_timeout;
  via.unary(method, std::move(request), retry, deadline, [&](Result<std::string> result) {
    answer = std::move(result);
    answered.notify();
  });
  co_await answered.wait();
  if (!answer.ok()) co_return answer.status();
  Response response;
  if (!response.ParseFromString(*answer)) co_return Status(Code::kInternal, std::string("malformed response to ") + method);
  co_return response;
}

asio::awaitable<Result<etcdserverpb::TxnResponse>> RevertSession::read(etcdserverpb::TxnRequest ranges) {
  client::Client& via = reads_one_key(ranges) ? *connection_.client : *bounded_reader_;
  return call<etcdserverpb::TxnResponse>(via, "/etcdserverpb.KV/Txn", ranges.SerializeAsString(), client::Retry::kRead);
}

asio::awaitable<Result<etcdserverpb::TxnResponse>> RevertSession::write(etcdserverpb::TxnRequest request) {
  return call<etcdserverpb::TxnResponse>(*connection_.client, "/etcdserverpb.KV/Txn", request.SerializeAsString(),
                                         client::Retry::kWrite);
}

asio::awaitable<Result<etcdserverpb::LeaseTimeToLiveResponse>> RevertSession::time_to_live(int64_t lease) {
  etcdserverpb::LeaseTimeToLiveRequest request;
  request.set_id(lease);
  return call<etcdserverpb::LeaseTimeToLiveResponse>(*connection_.client, "/etcdserverpb.Lease/LeaseTimeToLive",
                                                     request.SerializeAsString(), client::Retry::kRead);
}

asio::awaitable<Result<client::ClusterApi::WatchStream>> RevertSession::open_watch() {
  rpc::CallOptions options = connection_.client->stream_options(true);
  options.rotation = watch_rotation_;
  const base::Instant deadline = connection_.clock.now() + kSlowCallTimeoutFactor * setup_.command_timeout;
  // Each endpoint may be Go etcd. So this asks the next one, and turns the rotation back to it for the stream.
  rpc::CallOptions probe_options = options;
  probe_options.deadline = deadline;
  std::string request = caller_request().SerializeAsString();
  const Result<std::string> probe =
      co_await connection_.client->channel().unary(kMembersMethod, std::move(request), std::move(probe_options));
  const bool is_go = probe.status().code() == Code::kUnimplemented;
  if (!probe.ok() && !is_go) co_return probe.status();
  watch_rotation_->next = watch_rotation_->next.value_or(1) - 1;
  options.is_wanted = [this, deadline] { return connection_.clock.now() < deadline; };
  Result<std::unique_ptr<rpc::ClientStream>> stream =
      co_await connection_.client->channel().stream("/etcdserverpb.Watch/Watch", std::move(options));
  if (!stream.ok()) co_return stream.status();
  WatchStream opened{std::move(*stream), kSlowCallTimeoutFactor * setup_.command_timeout, !is_go};
  co_return opened;
}

asio::awaitable<void> RevertSession::renew_login() {
  (void)co_await connection_.client->renew_token();  // The watch reports what is wrong.
}

// A watch is refused unless its whole range is readable. Any user may read their own roles.
Result<std::vector<KeySpan>> RevertSession::readable_parts(const KeySpan& keys) {
  etcdserverpb::RangeRequest probe;
  probe.set_key(keys.key());
  probe.set_range_end(keys.range_end());
  probe.set_count_only(true);
  etcdserverpb::RangeResponse counted;
  const Status refusal = ask("/etcdserverpb.KV/Range", probe, counted);
  if (refusal.ok()) return std::vector{keys};
  if (!wire::etcd_errors::kPermissionDenied.matches(refusal)) return refusal;
  etcdserverpb::AuthUserGetRequest user;
  user.set_name(member_.user().empty() ? setup_.config.user : member_.user());
  if (user.name().empty()) return Status(refusal.code(), std::string(refusal.text()) + "; name your keys with --prefix");
  etcdserverpb::AuthUserGetResponse roles;
  if (Status asked = ask("/etcdserverpb.Auth/UserGet", user, roles); !asked.ok()) return asked;
  std::vector<authpb::Permission> permissions;
  for (const std::string& name : roles.roles()) {
    etcdserverpb::AuthRoleGetRequest role;
    role.set_role(name);
    etcdserverpb::AuthRoleGetResponse granted;
    if (Status asked = ask("/etcdserverpb.Auth/RoleGet", role, granted); !asked.ok()) return asked;
    permissions.insert(permissions.end(), granted.perm().begin(), granted.perm().end());
  }
  std::vector<KeySpan> parts = permitted_parts(keys, permissions);
  if (parts.empty()) return refusal;
  invocation_.terminal.err << "note: this covers only the keys that user " << escape_name(user.name()) << " may read\n";
  return parts;
}

// --- the backup ---

// Without --from, takes the URL from the member, and the path of its key file if this machine has that file. Members send both
// only to root, and never send a key.
Status RevertSession::default_to_own_backup(BackupFlags& flags) const {
  if (!flags.from.empty()) return {};
  if (member_.backup_url().empty()) {
    const bool is_withheld = member_.auth_enabled() && !member_.is_root();
    return Status(Code::kInvalidArgument, std::string("this needs --from, the URL of a backup: ") +
                                              (is_withheld ? "only root may ask the member for it" : "the member names none"));
  }
  flags.from = member_.backup_url();
  invocation_.terminal.err << "using the backup at " << escape_name(flags.from) << "\n";
  if (!flags.key_file.empty() || member_.backup_key_file().empty()) return {};
  if (::access(member_.backup_key_file().c_str(), R_OK) != 0) {
    return Status(Code::kInvalidArgument, "the backup is encrypted: pass a copy of the member's " +
                                              escape_name(member_.backup_key_file()) + " as --backup-key-file");
  }
  flags.key_file = member_.backup_key_file();
  return {};
}

// The backup of the cluster with that id, or else of the connected cluster or the one that it was restored from, so that no
// other is used by accident.
Result<backup::Cluster> RevertSession::find_cluster(const std::string& id, const backup::Moment& moment) {
  if (!id.empty()) return archive_->cluster(id);
  etcdserverpb::StatusResponse response;
  const Status status = ask("/etcdserverpb.Maintenance/Status", etcdserverpb::StatusRequest(), response);
  return status.ok() ? backup::choose_cluster(*archive_, "", moment, response.header().cluster_id()) : status;
}

Status RevertSession::use_backup(BackupFlags flags, const backup::Moment& moment) {
  if (Status found = default_to_own_backup(flags); !found.ok()) return found;
  Result<std::unique_ptr<backup::Archive>> archive = backup::Archive::open(flags.from, flags.key_file);
  if (!archive.ok()) return archive.status();
  archive_ = std::move(*archive);
  archive_to_abort_ = archive_.get();
  if (is_interrupted()) return Status(Code::kCancelled, "interrupted");
  Result<backup::Cluster> cluster = find_cluster(flags.cluster_id, moment);
  if (!cluster.ok()) return cluster.status();
  backup_ = std::make_unique<BackupHistory>(live_);
  return backup_->replay(*archive_, std::move(*cluster), moment, invocation_.terminal.err);
}

client::History& RevertSession::history() {
  if (backup_ != nullptr) return *backup_;
  return live_;
}

// --- output ---

Exit RevertSession::failure(const Status& status, const client::RevertCounts& counts) const {
  namespace errors = wire::etcd_errors;
  std::string text = is_interrupted() ? "interrupted" : std::string(status.text());
  const auto changed = static_cast<int64_t>(counts.restored + counts.removed);
  if (changed > 0) text += "; " + base::pluralize(changed, "key is", "keys are") + " back already";
  if (errors::kPrefixQuotaExceeded.matches(status) || errors::kNoSpace.matches(status)) {
    text += "; raise the quota and run the same command again";
    if (backup_ == nullptr) text += ". A compaction could erase the old values";
  } else if (errors::kCompacted.matches(status)) {
    text += "; the history was compacted meanwhile, so the same command now needs the backup";
  } else if (changed > 0) {
    text += "; the same command finishes the job";
  }
  return cli::fail(is_interrupted() ? cli::kExitInterrupted : cli::kExitError, Status(status.code(), std::move(text)));
}

RevertPrinter::RevertPrinter(const RevertSession& session, Terminal& terminal, const char* activity)
    : session_(session),
      terminal_(terminal),
      activity_(activity),
      colours_(wants_colours(terminal)),
      is_out_terminal_(::isatty(STDOUT_FILENO) != 0),
      line_(std::in_place, terminal.err, activity) {}

std::ostream& RevertPrinter::out() {
  if (is_out_terminal_) line_.reset();
  return terminal_.out;
}

std::ostream& RevertPrinter::err() {
  line_.reset();
  return terminal_.err;
}

Status RevertPrinter::on_progress() {
  if (!line_) line_.emplace(terminal_.err, activity_);
  line_->count(counts.total(), "keys");
  return session_.is_interrupted() ? Status(Code::kCancelled, "interrupted") : Status();
}

Status RevertPrinter::before_transaction() {
  return terminal_.out.flush() ? on_progress() : Status(Code::kUnknown, "cannot write to standard output");
}

void RevertPrinter::print_change(std::string_view key, const std::string* now, const std::string* old) {
  out() << (session_.is_json() ? change_json(key, now, old) : change_text(escape_name(key), now, old, colours_));
}

std::string skip_line(std::string_view key, SkipReason reason, std::string_view leased) {
  const std::string_view why = reason == SkipReason::kWrittenSince ? "it was written since"
                               : reason == SkipReason::kLeased     ? leased
                               : reason == SkipReason::kDenied     ? "permission denied"
                                                                   : "with a comparison, it exceeds the size of a request";
  return "skipped " + escape_name(key) + ": " + std::string(why) + "\n";
}

Exit check_nothing_refused(const client::RevertCounts& counts) {
  const auto refused = static_cast<int64_t>(counts.skipped(SkipReason::kDenied) + counts.skipped(SkipReason::kTooLarge));
  return refused == 0 ? Exit() : cli::fail(cli::kExitError, "the cluster refused to write " + base::pluralize(refused, "key"));
}

}  // namespace ctl
