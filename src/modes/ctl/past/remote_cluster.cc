#include "modes/ctl/past/remote_cluster.h"

#include <absl/strings/numbers.h>
#include <absl/strings/str_split.h>

#include <array>

#include "base/log.h"
#include "browse.pb.h"
#include "modes/ctl/print/readable.h"
#include "net/wake.h"
#include "wire/etcd_errors.h"

namespace ctl {

using base::Code;
using base::Result;
using base::Status;

namespace {

// Command timeouts for a transaction that queues behind others, or a watch that searches the history.
constexpr int kSlowCallTimeoutFactor = 6;
constexpr size_t kReadResponseBytesMax = 16 << 20;
// Before this release, Go etcd reports a watch's progress ahead of its events.
constexpr std::array kOrderedProgressRelease = {3, 5, 8};

bool reads_one_key(const etcdserverpb::TxnRequest& ranges) {
  if (ranges.success_size() != 1) return false;
  const etcdserverpb::RangeRequest& range = ranges.success(0).request_range();
  return range.range_end().empty() || range.limit() == 1;
}

Status check_progress_order(const std::string& version) {
  const std::vector<std::string> parts = absl::StrSplit(version, absl::ByAnyChar(".-+"));
  std::array release = kOrderedProgressRelease;
  bool is_known = parts.size() >= release.size();
  for (size_t i = 0; i < release.size() && is_known; ++i) is_known = absl::SimpleAtoi(parts[i], &release.at(i));
  if (is_known && release >= kOrderedProgressRelease) return {};
  return Status(Code::kFailedPrecondition,
                "this server is etcd " + escape_name(version) +
                    ", whose watches can skip changes, so this needs 3.5.8 or later; `etcdctl diff` and `etcdctl restore "
                    "--revision` work with it");
}

}  // namespace

std::string caller_request() {
  browsepb::MembersRequest request;
  request.set_caller_only(true);
  return request.SerializeAsString();
}

template <class Response>
asio::awaitable<Result<Response>> RemoteCluster::call(const char* method, std::string request, client::Retry retry,
                                                      size_t response_bytes_max) {
  net::Wake answered(connection_.loop);
  Result<std::string> answer = std::string();
  const base::Instant deadline = connection_.clock.now() + kSlowCallTimeoutFactor * setup_.command_timeout;
  const auto keep = [&](Result<std::string> result) {
    answer = std::move(result);
    answered.notify();
  };
  connection_.client->unary(method, std::move(request), retry, deadline, keep, response_bytes_max);
  co_await answered.wait();
  if (!setup_.config.quiet && wire::etcd_errors::kMessageTooLarge.matches(answer.status())) {
    base::log::warn("a message is too large; trying fewer keys", {{"error", answer.status()}});
  }
  if (!answer.ok()) co_return answer.status();
  Response response;
  if (!response.ParseFromString(*answer)) co_return Status(Code::kInternal, std::string("malformed response to ") + method);
  co_return response;
}

asio::awaitable<Result<etcdserverpb::TxnResponse>> RemoteCluster::read(etcdserverpb::TxnRequest ranges) {
  const size_t bytes_max = reads_one_key(ranges) ? SIZE_MAX : kReadResponseBytesMax;
  const bool is_one_range = ranges.success_size() == 1;
  std::string request = is_one_range ? ranges.success(0).request_range().SerializeAsString() : ranges.SerializeAsString();
  if (!is_one_range) {
    co_return co_await call<etcdserverpb::TxnResponse>("/etcdserverpb.KV/Txn", std::move(request), client::Retry::kRead,
                                                       bytes_max);
  }
  // A full etcd 3.4 refuses every transaction, and that is when people export it.
  Result<etcdserverpb::RangeResponse> range =
      co_await call<etcdserverpb::RangeResponse>("/etcdserverpb.KV/Range", std::move(request), client::Retry::kRead, bytes_max);
  if (!range.ok()) co_return range.status();
  etcdserverpb::TxnResponse response;
  *response.mutable_header() = range->header();
  *response.add_responses()->mutable_response_range() = std::move(*range);
  co_return response;
}

asio::awaitable<Result<etcdserverpb::TxnResponse>> RemoteCluster::write(etcdserverpb::TxnRequest request) {
  return call<etcdserverpb::TxnResponse>("/etcdserverpb.KV/Txn", request.SerializeAsString(), client::Retry::kWrite);
}

asio::awaitable<Result<etcdserverpb::LeaseTimeToLiveResponse>> RemoteCluster::time_to_live(int64_t lease) {
  etcdserverpb::LeaseTimeToLiveRequest request;
  request.set_id(lease);
  return call<etcdserverpb::LeaseTimeToLiveResponse>("/etcdserverpb.Lease/LeaseTimeToLive", request.SerializeAsString(),
                                                     client::Retry::kRead);
}

asio::awaitable<Result<stamppb::StampsResponse>> RemoteCluster::stamps(stamppb::StampsRequest request) {
  if (!lacks_stamps_) {
    std::string bytes = request.SerializeAsString();
    Result<stamppb::StampsResponse> response =
        co_await call<stamppb::StampsResponse>("/browsepb.Browse/Stamps", std::move(bytes), client::Retry::kRead);
    lacks_stamps_ = response.status().code() == Code::kUnimplemented;
    if (!lacks_stamps_) co_return response;
  }
  stamppb::StampsResponse unknown;
  while (unknown.stamps_size() < request.keys_size()) unknown.add_stamps();
  co_return unknown;
}

// Asks the endpoint that the next watch will use, and turns the rotation back to it.
asio::awaitable<Result<std::string>> RemoteCluster::ask_next_endpoint(const char* method, std::string request,
                                                                      base::Instant deadline) {
  rpc::CallOptions options = connection_.client->stream_options(true);
  options.rotation = watch_rotation_;
  options.deadline = deadline;
  Result<std::string> answer = co_await connection_.client->channel().unary(method, std::move(request), std::move(options));
  const Code code = answer.status().code();
  if (code != Code::kUnavailable && code != Code::kDeadlineExceeded)
    watch_rotation_->next = watch_rotation_->next.value_or(1) - 1;
  co_return answer;
}

asio::awaitable<Result<client::ClusterApi::WatchStream>> RemoteCluster::open_watch() {
  const base::Duration patience = kSlowCallTimeoutFactor * setup_.command_timeout;
  const base::Instant deadline = connection_.clock.now() + patience;
  // Each endpoint may be Go etcd.
  const Result<std::string> ours = co_await ask_next_endpoint(kMembersMethod, caller_request(), deadline);
  if (!ours.ok() && ours.status().code() != Code::kUnimplemented) co_return ours.status();
  WatchStream opened{.silence_max = patience, .wants_fragments = ours.ok()};
  if (!ours.ok()) {
    const Result<std::string> answer = co_await ask_next_endpoint("/etcdserverpb.Maintenance/Status", "", deadline);
    // Only later releases keep their status from some users.
    if (!answer.ok() && !wire::etcd_errors::kPermissionDenied.matches(answer.status())) co_return answer.status();
    etcdserverpb::StatusResponse status;
    if (answer.ok() && status.ParseFromString(*answer)) opened.distrust = check_progress_order(status.version());
  }
  rpc::CallOptions options = connection_.client->stream_options(true);
  options.rotation = watch_rotation_;
  options.is_wanted = [this, deadline] { return connection_.clock.now() < deadline; };
  Result<std::unique_ptr<rpc::ClientStream>> stream =
      co_await connection_.client->channel().stream("/etcdserverpb.Watch/Watch", std::move(options));
  if (!stream.ok()) co_return stream.status();
  opened.stream = std::move(*stream);
  co_return opened;
}

asio::awaitable<void> RemoteCluster::renew_login() {
  (void)co_await connection_.client->renew_token();  // The watch reports what is wrong.
}

}  // namespace ctl
