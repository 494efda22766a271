#include "member/replication/snapshot_sender.h"

#include <functional>
#include <string>

#include "member/integrity/divergence_monitor.h"
#include "member/maintenance/database_export.h"
#include "member/maintenance/maintainer.h"

namespace member {
namespace {

using base::Result;
using base::Status;

// The export runs on the worker, one step at a time. Each closure shares it, so a step may outlive the body.
class ExportBody final : public peer::SnapshotBody {
 public:
  ExportBody(base::Worker& helper, std::shared_ptr<DatabaseExport> database, std::function<void()> on_read)
      : helper_(helper), database_(std::move(database)), on_read_(std::move(on_read)) {}

  void open(std::function<void(Result<uint64_t>)> done) override { measure(helper_, database_, std::move(done)); }
  void next(Done done) override {
    if (!on_read_ || !database_->more()) return produce(helper_, database_, std::move(done));
    produce(helper_, database_, [database = database_, on_read = on_read_, done = std::move(done)](Result<std::string> piece) {
      if (piece.ok() && !database->more()) on_read();
      done(std::move(piece));
    });
  }

 private:
  using Database = std::shared_ptr<DatabaseExport>;

  static void measure(base::Worker& helper, const Database& database, std::function<void(Result<uint64_t>)> done) {
    helper.submit([database] { database->step(); },
                  [&helper, database, done = std::move(done)]() mutable {
                    if (!database->status().ok()) return done(database->status());
                    if (database->measured()) return done(database->size());
                    measure(helper, database, std::move(done));
                  });
  }

  static void produce(base::Worker& helper, const Database& database, Done done) {
    if (!database->status().ok()) return done(database->status());
    if (!database->buffer().empty()) return done(std::exchange(database->buffer(), std::string()));
    if (!database->more()) return done(std::string());
    helper.submit([database] { database->step(); },
                  [&helper, database, done = std::move(done)]() mutable { produce(helper, database, std::move(done)); });
  }

  base::Worker& helper_;
  const Database database_;
  const std::function<void()> on_read_;
};

}  // namespace

Result<std::unique_ptr<peer::SnapshotBody>> open_snapshot_body(Maintainer& maintainer, const DivergenceMonitor& divergence,
                                                               base::Worker& worker, std::function<void()> on_read) {
  // Neither a follower nor the backup may receive data that another member contradicts.
  if (Status verdict = divergence.check_verdict(); !verdict.ok()) return verdict;
  Result<std::shared_ptr<DatabaseExport>> database = maintainer.open_export();
  if (!database.ok()) return database.status();
  (*database)->skip_digest();
  return std::unique_ptr<peer::SnapshotBody>(std::make_unique<ExportBody>(worker, std::move(*database), std::move(on_read)));
}

}  // namespace member
