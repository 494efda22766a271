#include "modes/ctl/past/past_session.h"

#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <format>
#include <ostream>

#include "auth/key_ranges.h"
#include "backup/restore/time_bounds.h"
#include "backup/time_text.h"
#include "modes/ctl/print/readable.h"
#include "wire/etcd_errors.h"

namespace ctl {

using base::Code;
using base::Result;
using base::Status;
using client::KeySpan;

namespace {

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

Status check_not_a_snapshot(const std::string& url) {
  const std::string path = url.starts_with("file://") ? url.substr(std::string_view("file://").size()) : url;
  std::error_code absent;
  if (!std::filesystem::is_regular_file(path, absent)) return {};
  return Status(Code::kInvalidArgument,
                std::format("--from takes the URL of a continuous backup, and {0} is a file. To bring keys back from a "
                            "snapshot, run `etcdctl import {0} --prefix PREFIX`, first with --dry-run",
                            escape_name(path)));
}

}  // namespace

void add_backup_flags(FlagSet& flags, BackupFlags& values) {
  flags.add("from", &values.from, "the URL of the backup (default: the member's --backup-url)");
  flags.add("backup-key-file", &values.key_file, "file with the backup's keys (default without --from: the member's)");
  flags.add("timeline", &values.moment.timeline, "which timeline of the backup, as 'etcdutl backup list' names it");
}

Result<backup::Moment> moment_of(const BackupFlags& flags) {
  return backup::Moment::parse(flags.moment, backup::unix_ms(base::RealClock()));
}

void add_time_flags(FlagSet& flags, BackupFlags& values) {
  flags.add("at", &values.moment.at, kAtUsage);
  add_backup_flags(flags, values);
}

Exit check_time_flag(const Invocation& invocation, const BackupFlags& flags, int64_t revision) {
  const auto given = [&invocation](const char* name) { return invocation.command.flags().changed(name); };
  if (flags.moment.at.empty()) {
    if (!given("at") && !given("from") && !given("backup-key-file") && !given("timeline")) return Exit();
    return cli::fail(cli::kExitBadArguments, "--at needs a time, and the flags of the backup need --at");
  }
  if (revision != 0) return cli::fail(cli::kExitBadArguments, "--rev and --at exclude each other");
  const Result<backup::Moment> moment = moment_of(flags);
  return moment.ok() ? Exit() : cli::fail(cli::kExitBadArguments, std::string(moment.status().text()));
}

// --- the cluster ---

Exit PastSession::open(Formats formats) {
  Exit exit =
      formats == Formats::kAll ? prepare(invocation_, setup_) : prepare(invocation_, setup_, {Format::kSimple, Format::kJson});
  setup_.config.quiet = !global_flags(invocation_.command).debug;  // Refusals are part of the work.
  if (exit.code == cli::kExitOk) exit = connect(setup_.config, connection_);
  if (exit.code != cli::kExitOk) return exit;
  const Result<std::string> member =
      connection_.client->call(kMembersMethod, caller_request(), client::Retry::kRead, connection_.deadline(setup_));
  if (member.ok()) member_.ParseFromString(*member);
  return member.ok() || member.status().code() == Code::kUnimplemented ? exit : failed(member.status());
}

void PastSession::catch_signals() {
  if (interruption_) return;
  std::signal(SIGPIPE, SIG_IGN);
  interruption_.emplace([this] {
    if (backup::Archive* archive = archive_to_abort_) archive->store().abort();
  });
}

Exit PastSession::failure(const Status& status) const {
  return is_interrupted() ? cli::fail(cli::kExitInterrupted, "interrupted") : failed(status);
}

Status PastSession::ask(const char* method, const google::protobuf::MessageLite& request,
                        google::protobuf::MessageLite& response) {
  return connection_.client->call(method, request, client::Retry::kRead, connection_.deadline(setup_), response);
}

// A watch is refused unless its whole range is readable. Any user may read their own roles.
Result<std::vector<KeySpan>> PastSession::readable_parts(const KeySpan& keys) {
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

// --- times and revisions ---

Status clock_conflict(const stamppb::FindTimeResponse::Conflict& conflict) {
  const std::string earlier =
      conflict.revision() == 0 ? "this machine's clock shows" : std::format("revision {} has the time", conflict.revision());
  return Status(Code::kFailedPrecondition,
                std::format("that time cannot be placed, because clocks differ: {} {}, but an earlier write has {}; use a "
                            "revision, and see `etcdctl doctor` for the clock that is wrong",
                            earlier, backup::time_text(conflict.earlier_ms()), backup::time_text(conflict.later_ms())));
}

Result<stamppb::FindTimeResponse> PastSession::find_time(int64_t unix_ms) {
  stamppb::FindTimeRequest request;
  request.set_unix_ms(unix_ms);
  request.set_now_ms(backup::unix_ms(connection_.clock));
  stamppb::FindTimeResponse found;
  const Status asked = ask("/browsepb.Browse/FindTime", request, found);
  if (asked.code() == Code::kUnimplemented) {
    return Status(asked.code(), "this server keeps no times and authors (Go etcd, or a gRPC proxy with --namespace)");
  }
  return asked.ok() ? Result<stamppb::FindTimeResponse>(std::move(found)) : asked;
}

Result<std::string> PastSession::find_live_time(const KeySpan& readable, int64_t unix_ms, int64_t now_ms, PastState& state) {
  if (unix_ms > now_ms + backup::kClockSkewMs) {
    return Status(Code::kOutOfRange, backup::time_text(unix_ms) + " is in the future; a time without a date is of today");
  }
  if (unix_ms >= now_ms) {  // The present needs no times of writes.
    const Result<int64_t> current = run(live_.current_revision(readable));
    if (!current.ok()) return current.status();
    state = {&live_, *current};
    return std::string();
  }
  const Result<stamppb::FindTimeResponse> found = find_time(unix_ms);
  if (found.status().code() == Code::kUnimplemented) return std::string(found.status().text());
  if (!found.ok()) return found.status();
  if (found->has_conflict()) return clock_conflict(found->conflict());
  if (found->before() == 0 && found->oldest() > 1) {
    return std::format("the history is compacted up to revision {}, and does not reach back to that time", found->oldest());
  }
  const int64_t first = std::max<int64_t>(found->before(), 1),
                last = found->after() != 0 ? found->after() - 1 : found->current();
  if (first != last) {
    return std::format(
        "that time is at one of the revisions {} to {}, because writes through Go etcd or an earlier release "
        "have no time",
        first, last);
  }
  // The backup also has what an earlier cluster wrote, before this one was restored or founded.
  if ((found->is_restore_point() && unix_ms > found->before_ms()) || (first == 1 && !member_.backup_url().empty())) {
    return std::format("this cluster began at revision {}, maybe after that time", first);
  }
  state = {&live_, first, found->before_ms()};
  return std::string();
}

Result<std::string> PastSession::find_live_revision(const KeySpan& readable, int64_t revision, PastState& state) {
  const Result<client::LiveHistory::Bounds> has = bounds(readable);
  if (!has.ok()) return has.status();
  if (revision >= has->oldest && revision <= has->current) state = {&live_, revision};
  return std::format("the history has only revisions {} to {}", has->oldest, has->current);
}

Result<PastState> PastSession::state_at(const KeySpan& readable, const BackupFlags& flags) {
  const int64_t now_ms = backup::unix_ms(connection_.clock);
  Result<backup::Moment> moment = backup::Moment::parse(flags.moment, now_ms);
  if (!moment.ok()) return moment.status();
  moment->stamps_up_to = member_.header().revision();
  std::string why_backup;
  if (flags.from.empty() && flags.cluster_id.empty() && !moment->timeline) {
    PastState state;
    const Result<std::string> why = moment->unix_ms ? find_live_time(readable, *moment->unix_ms, now_ms, state)
                                                    : find_live_revision(readable, moment->revision.value(), state);
    if (!why.ok()) return why.status();
    if (state.history != nullptr) return state;
    why_backup = *why + ", and ";
  }
  const Result<BackupHistory*> replayed = replay_backup(flags, *moment);
  if (!replayed.ok()) return Status(replayed.status().code(), why_backup + std::string(replayed.status().text()));
  return PastState{*replayed, (*replayed)->reached().revision, (*replayed)->reached().unix_ms, *replayed};
}

// --- the backup ---

// Without --from, takes the URL from the member, and the path of its key file if this machine has that file. Members send both
// only to root, and never send a key.
Status PastSession::default_to_own_backup(BackupFlags& flags) const {
  if (!flags.from.empty()) return check_not_a_snapshot(flags.from);
  if (member_.backup_url().empty()) {
    const bool is_withheld = member_.auth_enabled() && !member_.is_root();
    return Status(Code::kInvalidArgument, std::string("this needs --from, the URL of a backup: ") +
                                              (is_withheld ? "only root may ask the member for it" : "the member names none") +
                                              ". With a snapshot file, use `etcdctl import FILE --prefix PREFIX`");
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

// The backup of the cluster with the given id, or else of the connected cluster or the one that it was restored from, so that
// no other is used by accident.
Result<backup::Cluster> PastSession::open_backup(BackupFlags flags, const backup::Moment& moment) {
  catch_signals();
  if (archive_ == nullptr) {
    if (Status found = default_to_own_backup(flags); !found.ok()) return found;
    Result<std::unique_ptr<backup::Archive>> archive = backup::Archive::open(flags.from, flags.key_file);
    if (!archive.ok()) return archive.status();
    archive_ = std::move(*archive);
    archive_to_abort_ = archive_.get();
  }
  if (is_interrupted()) return Status(Code::kCancelled, "interrupted");
  if (!flags.cluster_id.empty()) return archive_->cluster(flags.cluster_id);
  etcdserverpb::StatusResponse response;
  const Status status = ask("/etcdserverpb.Maintenance/Status", etcdserverpb::StatusRequest(), response);
  return status.ok() ? backup::choose_cluster(*archive_, "", moment, response.header().cluster_id()) : status;
}

Result<BackupHistory*> PastSession::replay_backup(const BackupFlags& flags, const backup::Moment& moment) {
  Result<backup::Cluster> cluster = open_backup(flags, moment);
  if (!cluster.ok()) return cluster.status();
  BackupHistory& history = backups_.emplace_back(live_);
  const Status replayed = history.replay(*archive_, std::move(*cluster), moment, invocation_.terminal.err);
  return replayed.ok() ? Result<BackupHistory*>(&history) : replayed;
}

void PastSession::drop_backup(const BackupHistory& history) {
  backups_.remove_if([&history](const BackupHistory& one) { return &one == &history; });
}

Result<backup::Span> PastSession::backup_span(const BackupFlags& flags, const backup::Moment& moment) {
  const Result<backup::Cluster> cluster = open_backup(flags, moment);
  const Result<const backup::Timeline*> timeline =
      cluster.ok() ? backup::choose_timeline(*archive_, *cluster, moment) : cluster.status();
  return timeline.ok() ? backup::read_span(*archive_, **timeline) : timeline.status();
}

}  // namespace ctl
