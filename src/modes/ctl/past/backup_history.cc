#include "modes/ctl/past/backup_history.h"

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
  oldest_ = moment.history_from.value_or(reached().revision);
  for (const std::string& reason : reached().skipped) err << "warning: used older backup files, because " << reason << "\n";
  return {};
}

asio::awaitable<Result<etcdserverpb::TxnResponse>> BackupHistory::read(etcdserverpb::TxnRequest ranges) {
  const auto is_later = [this](const auto& operation) { return operation.request_range().revision() > reached().revision; };
  etcdserverpb::TxnRequest later_ranges;
  for (const etcdserverpb::RequestOp& operation : ranges.success()) {
    if (is_later(operation)) *later_ranges.add_success() = operation;
  }
  Result<etcdserverpb::TxnResponse> later = etcdserverpb::TxnResponse();
  if (!later_ranges.success().empty()) later = co_await later_.read(later_ranges);
  if (!later.ok()) co_return later;
  etcdserverpb::TxnResponse response;
  int next_later = 0;
  for (const etcdserverpb::RequestOp& operation : ranges.success()) {
    if (!is_later(operation)) {
      const Status status = read_range(operation.request_range(), *response.add_responses()->mutable_response_range());
      if (!status.ok()) co_return status;
    } else if (next_later < later->responses_size()) {
      *response.add_responses() = std::move(*later->mutable_responses(next_later++));
    }
  }
  co_return response;
}

Result<etcdserverpb::RangeResponse> BackupHistory::range(const etcdserverpb::RangeRequest& request) const {
  const Result<std::string> fields = restored_->store().answer_range(request.SerializeAsString());
  if (!fields.ok()) return fields.status();
  etcdserverpb::RangeResponse response;
  if (!response.ParseFromString(*fields)) return Status(base::Code::kDataLoss, "a pair is damaged");
  response.mutable_header()->set_revision(reached().revision);
  return response;
}

asio::awaitable<Result<stamppb::StampsResponse>> BackupHistory::stamps(stamppb::StampsRequest request) {
  co_return restored_->store().stamps(request);
}

asio::awaitable<Result<client::History::Bounds>> BackupHistory::bounds(client::KeySpan readable) {
  Result<Bounds> bounds = co_await later_.bounds(std::move(readable));
  if (bounds.ok()) bounds->oldest = oldest_;
  co_return bounds;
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
  const auto select = [&](int64_t revision, bool is_delete, const wire::KeyValue& pair, const wire::Stamp& stamp) {
    const bool is_in_span = pair.key >= query.keys.begin && (query.keys.end.empty() || pair.key < query.keys.end);
    if (!is_in_span || (query.only_deletes && !is_delete)) return Status();
    stamppb::Stamp copy;
    wire::copy_stamp(stamp, copy);
    return visit({pair.key, revision, client::KeyEvent::kind_of(is_delete, pair.version), pair.version, pair.value, &copy});
  };
  return restored_->store().read_events(query.first, query.last, select);
}

}  // namespace ctl
