#include "modes/ctl/undo/backup_history.h"

#include <algorithm>
#include <utility>

#include "cli/progress_line.h"

namespace ctl {

using base::Result;
using base::Status;

namespace {

constexpr size_t kBackupPageBytes = 4 << 20;

}  // namespace

Status BackupHistory::replay(backup::Archive& archive, backup::Cluster cluster, const backup::Moment& moment,
                             std::ostream& err) {
  if (Status waited = backup::await_coverage(archive, moment, base::RealClock(), &cluster); !waited.ok()) return waited;
  if (Status created = scratch_.make("etcdctl-restore"); !created.ok()) return created;
  cli::ProgressLine line(err, "replaying");
  // The replay removes and recreates its folder. Inside the private folder, no other user can take that name meanwhile.
  Result<std::unique_ptr<backup::RestoredStore>> restored =
      backup::RestoredStore::open(archive, cluster, moment, scratch_.path() + "/store", line.progress());
  if (!restored.ok()) return restored.status();
  restored_ = std::move(*restored);
  for (const std::string& reason : reached().skipped) err << "warning: used older backup files, because " << reason << "\n";
  return {};
}

asio::awaitable<Result<etcdserverpb::TxnResponse>> BackupHistory::read(etcdserverpb::TxnRequest ranges) {
  const auto is_later = [this](const auto& operation) { return operation.request_range().revision() > reached().revision; };
  if (std::ranges::any_of(ranges.success(), is_later)) co_return co_await later_.read(std::move(ranges));
  etcdserverpb::TxnResponse response;
  for (const etcdserverpb::RequestOp& operation : ranges.success()) {
    const Status status = read_range(operation.request_range(), *response.add_responses()->mutable_response_range());
    if (!status.ok()) co_return status;
  }
  co_return response;
}

Status BackupHistory::read_range(const etcdserverpb::RangeRequest& range, etcdserverpb::RangeResponse& response) const {
  const wire::RangeRequest request{.key = range.key(),
                                   .range_end = range.range_end(),
                                   .limit = range.limit(),
                                   .revision = range.revision(),
                                   .keys_only = range.keys_only()};
  size_t bytes = 0;
  const Status status = restored_->store().read(request, [&](std::string_view pair) {
    if (!response.add_kvs()->ParseFromArray(pair.data(), static_cast<int>(pair.size()))) {
      return Status(base::Code::kDataLoss, "a pair is damaged");
    }
    bytes += pair.size();
    response.set_more(bytes > kBackupPageBytes || response.kvs_size() == range.limit());
    return response.more() ? Status(base::Code::kCancelled, "the page is full") : Status();
  });
  return response.more() ? Status() : status;
}

asio::awaitable<Status> BackupHistory::events(client::EventQuery query, Visit visit) {
  if (Status status = read_events(query, visit); !status.ok()) co_return status;
  query.first = std::max(query.first, reached().revision + 1);
  co_return co_await later_.events(std::move(query), std::move(visit));
}

Status BackupHistory::read_events(const client::EventQuery& query, const Visit& visit) const {
  const auto select = [&](int64_t revision, bool is_delete, const wire::KeyValue& pair) {
    const bool is_in_span = pair.key >= query.keys.begin && (query.keys.end.empty() || pair.key < query.keys.end);
    if (!is_in_span || (query.only_deletes && !is_delete)) return Status();
    return visit(client::KeyEvent::of(pair.key, revision, is_delete, pair.version));
  };
  return restored_->store().read_events(query.first, query.last, select);
}

}  // namespace ctl
