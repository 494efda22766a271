// What the commands that read the past share: the connection, the choice between the history and the backup, the revision
// of a time, and the interrupt.
#pragma once

#include <atomic>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "backup/coverage.h"
#include "browse.pb.h"
#include "client/undo/history.h"
#include "modes/ctl/past/backup_history.h"
#include "modes/ctl/past/remote_cluster.h"
#include "modes/ctl/session.h"
#include "net/interruption.h"

namespace ctl {

struct BackupFlags {
  std::string from, key_file, cluster_id;
  backup::MomentFlags moment;
};
// --from, --backup-key-file and --timeline.
void add_backup_flags(FlagSet& flags, BackupFlags& values);
inline constexpr const char* kAtUsage = "as of this time, like 14:05, 10m (ago) or 2026-12-18T03:00:00Z";

// The keys at one revision, and where to read them.
struct PastState {
  client::History* history = nullptr;
  int64_t revision = 0;
  int64_t unix_ms = 0;                    // of that revision; 0: unknown
  const BackupHistory* backup = nullptr;  // null: the cluster's history has it
};

class PastSession {
 public:
  explicit PastSession(const Invocation& invocation) : invocation_(invocation) {}

  // With the formats simple and json, or with all.
  enum class Formats : uint8_t { kOwn, kAll };
  Exit open(Formats formats = Formats::kOwn);
  bool is_json() const { return setup_.printer->format() == Format::kJson; }
  Setup& setup() { return setup_; }
  Connection& connection() { return connection_; }
  RemoteCluster& cluster() { return cluster_; }
  client::LiveHistory& live() { return live_; }
  template <class Value>
  Value run(asio::awaitable<Value> work) {
    return cluster_.run(std::move(work));
  }

  // From now on the first SIGINT, SIGTERM or SIGHUP only makes is_interrupted() true, and a closed pipe is a write error.
  // Reading the backup implies it, so that the scratch folder is removed.
  void catch_signals();
  bool is_interrupted() const { return interruption_ && interruption_->interrupted(); }
  // The exit after a read has failed.
  Exit failure(const base::Status& status) const;

  // The parts of `keys` that the user may read; at least one.
  base::Result<std::vector<client::KeySpan>> readable_parts(const client::KeySpan& keys);
  base::Result<client::LiveHistory::Bounds> bounds(const client::KeySpan& readable) { return run(live_.bounds(readable)); }

  // kUnimplemented: no endpoint keeps times.
  base::Result<stamppb::FindTimeResponse> find_time(int64_t unix_ms);
  // The state at the time or revision of `flags`: from the history, or else from the backup. A backup that the user names may
  // hold another history, so it takes precedence. kInvalidArgument includes: it needs a backup, and there is none.
  base::Result<PastState> state_at(const client::KeySpan& readable, const BackupFlags& flags);

  bool knows_backup(const BackupFlags& flags) const { return !flags.from.empty() || !member_.backup_url().empty(); }
  bool has_read_backup() const { return !backups_.empty(); }
  // The history up to the moment, continued by the cluster's. kInvalidArgument includes: there is no backup.
  base::Result<BackupHistory*> replay_backup(const BackupFlags& flags, const backup::Moment& moment);
  void drop_backup(const BackupHistory& history);
  // The extent of the timeline that has the moment.
  base::Result<backup::Span> backup_span(const BackupFlags& flags, const backup::Moment& moment);

 private:
  base::Status ask(const char* method, const google::protobuf::MessageLite& request, google::protobuf::MessageLite& response);
  // These two leave `state` without a history if the cluster's lacks it, and then return why.
  base::Result<std::string> find_live_time(const client::KeySpan& readable, int64_t unix_ms, int64_t now_ms, PastState& state);
  base::Result<std::string> find_live_revision(const client::KeySpan& readable, int64_t revision, PastState& state);
  base::Status default_to_own_backup(BackupFlags& flags) const;
  base::Result<backup::Cluster> open_backup(BackupFlags flags, const backup::Moment& moment);

  const Invocation& invocation_;
  Setup setup_;
  Connection connection_;
  RemoteCluster cluster_{connection_, setup_};
  browsepb::MembersResponse member_;  // empty: Go etcd
  client::LiveHistory live_{cluster_};
  std::unique_ptr<backup::Archive> archive_;
  std::atomic<backup::Archive*> archive_to_abort_ = nullptr;
  std::optional<net::Interruption> interruption_;
  std::list<BackupHistory> backups_;  // last, so that no signal keeps them from removing their files
};

// The error for a time that cannot be placed.
base::Status clock_conflict(const stamppb::FindTimeResponse::Conflict& conflict);
// The moment of the flags, by this machine's clock.
base::Result<backup::Moment> moment_of(const BackupFlags& flags);
// --at, with the flags of the backup.
void add_time_flags(FlagSet& flags, BackupFlags& values);
// Refuses an --at that cannot be read or stands beside `revision`, and the flags of the backup without --at.
Exit check_time_flag(const Invocation& invocation, const BackupFlags& flags, int64_t revision = 0);

}  // namespace ctl
