// What `undo` and `restore` share around client/undo: the connection, the choice between the history and the backup, the
// interrupt, the progress line and the texts of errors.
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "browse.pb.h"
#include "cli/progress_line.h"
#include "client/undo/undo.h"
#include "modes/ctl/print/changes.h"
#include "modes/ctl/session.h"
#include "modes/ctl/undo/backup_history.h"
#include "net/interruption.h"
#include "net/run_until.h"

namespace ctl {

struct BackupFlags {
  std::string from, key_file, cluster_id;
  backup::MomentFlags moment;
};
// --from, --backup-key-file and --timeline.
void add_backup_flags(FlagSet& flags, BackupFlags& values);

class RevertSession final : public client::ClusterApi {
 public:
  explicit RevertSession(const Invocation& invocation) : invocation_(invocation) {}

  Exit open();
  bool is_json() const { return setup_.printer->format() == Format::kJson; }
  // From now on the first SIGINT, SIGTERM or SIGHUP only makes is_interrupted() true, and a closed pipe is a write error.
  void catch_signals();
  bool is_interrupted() const { return interruption_ && interruption_->interrupted(); }

  template <class Value>
  Value run(asio::awaitable<Value> work) {
    std::optional<Value> result;
    net::spawn(connection_.loop.get_executor(), "revert", net::detail::store_result(std::move(work), &result));
    net::run_until(connection_.loop, [&result] { return result.has_value(); });
    return std::move(result.value());
  }

  // The parts of `keys` that the user may read; at least one.
  base::Result<std::vector<client::KeySpan>> readable_parts(const client::KeySpan& keys);
  base::Result<client::LiveHistory::Bounds> bounds(const client::KeySpan& readable) { return run(live_.bounds(readable)); }

  // Makes history() that of the backup. kInvalidArgument includes: there is none.
  base::Status use_backup(BackupFlags flags, const backup::Moment& moment);
  client::History& history();
  const BackupHistory* replayed() const { return backup_.get(); }  // null before use_backup()

  // The exit after an error, with what has been changed and how to go on.
  Exit failure(const base::Status& status, const client::RevertCounts& counts = {}) const;

  asio::awaitable<base::Result<etcdserverpb::TxnResponse>> read(etcdserverpb::TxnRequest ranges) override;
  asio::awaitable<base::Result<etcdserverpb::TxnResponse>> write(etcdserverpb::TxnRequest request) override;
  asio::awaitable<base::Result<etcdserverpb::LeaseTimeToLiveResponse>> time_to_live(int64_t lease) override;
  asio::awaitable<base::Result<WatchStream>> open_watch() override;
  asio::awaitable<void> renew_login() override;

 private:
  base::Status ask(const char* method, const google::protobuf::MessageLite& request, google::protobuf::MessageLite& response);
  template <class Response>
  asio::awaitable<base::Result<Response>> call(client::Client& via, const char* method, std::string request,
                                               client::Retry retry);
  base::Status default_to_own_backup(BackupFlags& flags) const;
  base::Result<backup::Cluster> find_cluster(const std::string& id, const backup::Moment& moment);

  const Invocation& invocation_;
  Setup setup_;
  Connection connection_;
  std::unique_ptr<client::Client> bounded_reader_;  // refuses a large response before it has received it
  const std::shared_ptr<rpc::Rotation> watch_rotation_ = std::make_shared<rpc::Rotation>();
  browsepb::MembersResponse member_;  // empty: Go etcd
  client::LiveHistory live_{*this};
  std::unique_ptr<backup::Archive> archive_;
  std::atomic<backup::Archive*> archive_to_abort_ = nullptr;
  std::optional<net::Interruption> interruption_;
  std::unique_ptr<BackupHistory> backup_;  // last, so that no signal keeps it from removing its files
};

// Prints the planned changes, and shows the progress.
class RevertPrinter : public client::RevertObserver {
 public:
  RevertPrinter(const RevertSession& session, Terminal& terminal, const char* activity);

  base::Status on_progress() override;
  // A change is applied only after all that was printed has been written.
  base::Status before_transaction() override;

 protected:
  // The key, with the difference of its values.
  void print_change(std::string_view key, const std::string* now, const std::string* old);
  // These erase the progress line, of which a shorter line would leave the end.
  std::ostream& out();
  std::ostream& err();

  const RevertSession& session_;

 private:
  Terminal& terminal_;
  const char* const activity_;
  const bool colours_, is_out_terminal_;
  std::optional<cli::ProgressLine> line_;
};

// "skipped KEY: REASON", as a line. `leased` words that reason.
std::string skip_line(std::string_view key, client::SkipReason reason, std::string_view leased);
// An error if keys were skipped that the user has to write back in another way.
Exit check_nothing_refused(const client::RevertCounts& counts);

}  // namespace ctl
