#include "web/transfer/download_file.h"

#include <absl/strings/ascii.h>
#include <openssl/sha.h>

#include <algorithm>

#include "base/text/utf8.h"
#include "client/key_requests.h"
#include "client/retry.h"
#include "client/transfer/records.h"
#include "member/errors.h"
#include "web/transfer/transfer.h"

namespace web {
namespace {

using base::Code;
using base::Result;
using base::Status;

bool lacks_quorum(const Status& status) {
  return status.code() == Code::kUnavailable || status == member::errors::learner_unsupported();
}

// Reads the keys twice: to measure, and to send.
class ExportFile final : public DownloadFile {
 public:
  ExportFile(const UserCalls& calls, const std::string& prefix) : calls_(calls), prefix_(prefix) {
    request_.set_limit(kPageKeysMax);
    rewind();
  }

  asio::awaitable<Result<bool>> measure() override {
    const Result<std::string> lines = co_await read();
    if (!lines.ok()) co_return lines.status();
    size_bytes_ += lines->size();
    keys_ += static_cast<uint64_t>(std::ranges::count(*lines, '\n'));
    if (has_more_) co_return false;
    rewind();
    co_return true;
  }

  asio::awaitable<Result<std::string>> read() override {
    std::string lines;
    if (!has_more_) co_return lines;
    etcdserverpb::RangeResponse page;
    Status status = co_await read_page(page);
    if (!request_.serializable() && lacks_quorum(status)) {
      is_local_ = true;
      request_.set_serializable(true);
      status = co_await read_page(page);
    }
    if (!status.ok()) co_return status;
    request_.set_serializable(true);  // The member has the revision now, so only the first page asks a quorum.
    for (const mvccpb::KeyValue& pair : page.kvs()) client::append_record(lines, pair);
    if (request_.revision() == 0) request_.set_revision(page.header().revision());
    has_more_ = page.more() && !page.kvs().empty();
    if (has_more_) request_.set_key(page.kvs().rbegin()->key() + '\0');
    if (lines.size() < kTransferReadBytesMax / 4) request_.set_limit(std::min(kPageKeysMax, 2 * request_.limit()));
    co_return lines;
  }

 private:
  static constexpr int64_t kPageKeysMax = 1024;  // about a millisecond of the loop

  void rewind() {
    client::set_prefix(prefix_, request_);
    has_more_ = true;
  }

  asio::awaitable<Status> read_page(etcdserverpb::RangeResponse& page) {
    for (;;) {
      const size_t bytes_max = transfer_read_bytes_max(request_.limit());
      const bool needs_leader = !request_.serializable();
      const Status status =
          co_await calls_.call("/etcdserverpb.KV/Range", request_.SerializeAsString(), bytes_max, page, needs_leader);
      if (request_.limit() == 1 || !client::exceeds_request_limits(status)) co_return status;
      request_.set_limit(request_.limit() / 2);
    }
  }

  const UserCalls calls_;
  const std::string prefix_;
  etcdserverpb::RangeRequest request_;
  bool has_more_ = true;
};

class SnapshotFile final : public DownloadFile {
 public:
  explicit SnapshotFile(const UserCalls& calls) : calls_(calls) {}

  // While the service measures the store, its messages have no bytes. The digest is not among those that remain.
  asio::awaitable<Result<bool>> measure() override {
    if (stream_ == nullptr) co_await open();
    etcdserverpb::SnapshotResponse response;
    const Result<bool> has_message = co_await receive(response);
    if (!has_message.ok()) co_return has_message.status();
    if (!*has_message) co_return Status(Code::kInternal, "the snapshot is empty");
    size_bytes_ = response.blob().size() + response.remaining_bytes() + SHA256_DIGEST_LENGTH;
    first_ = std::move(*response.mutable_blob());
    co_return !first_.empty();
  }

  asio::awaitable<Result<std::string>> read() override {
    if (!first_.empty()) {
      // The stream of a small store has ended by now, so it would not notice that the login has.
      const Result<std::string> user = co_await calls_.user();
      if (!user.ok()) co_return user.status();
      co_return std::exchange(first_, std::string());
    }
    etcdserverpb::SnapshotResponse response;
    const Result<bool> has_message = co_await receive(response);
    if (!has_message.ok()) co_return has_message.status();
    co_return std::move(*response.mutable_blob());
  }

  void cancel() override {
    is_canceled_ = true;
    if (stream_ != nullptr) stream_->cancel(Status(Code::kCancelled, "context canceled"));
  }

 private:
  // A snapshot is the member's own copy. It has all acknowledged writes only after a linearizable read.
  asio::awaitable<void> open() {
    etcdserverpb::MemberListRequest request;
    request.set_linearizable(true);
    etcdserverpb::MemberListResponse response;
    const Status read =
        co_await calls_.call("/etcdserverpb.Cluster/MemberList", request.SerializeAsString(), SIZE_MAX, response);
    is_local_ = lacks_quorum(read);
    stream_ = calls_.open("/etcdserverpb.Maintenance/Snapshot", /*needs_leader=*/false);
    stream_->send_one("");
    if (is_canceled_) cancel();
  }

  // False at the end of the stream.
  asio::awaitable<Result<bool>> receive(etcdserverpb::SnapshotResponse& response) {
    const std::optional<std::string> message = co_await stream_->receive();
    if (!message && !stream_->status().ok()) co_return stream_->status();
    if (message && !response.ParseFromString(*message)) co_return Status(Code::kInternal, "malformed response");
    co_return message.has_value();
  }

  const UserCalls calls_;
  std::shared_ptr<rpc::LocalStream> stream_;  // null until the first step
  bool is_canceled_ = false;
  std::string first_;  // the bytes that came with the size
};

}  // namespace

std::shared_ptr<DownloadFile> open_export_file(const UserCalls& calls, const std::string& prefix) {
  return std::make_shared<ExportFile>(calls, prefix);
}

std::shared_ptr<DownloadFile> open_snapshot_file(const UserCalls& calls) { return std::make_shared<SnapshotFile>(calls); }

std::string export_file_name(std::string_view prefix) {
  constexpr size_t kNameBytesMax = 100;  // File systems allow 255.
  constexpr uint32_t kNoBreakSpace = 0xa0;
  std::string name = "etcd-";
  while (!prefix.empty() && name.size() < kNameBytesMax) {
    const base::Rune rune = base::decode_rune(prefix);
    const bool is_foreign_text = rune.valid && rune.value > kNoBreakSpace && !base::is_control(rune.value);
    if (is_foreign_text || absl::ascii_isalnum(static_cast<unsigned char>(prefix[0]))) {
      name += prefix.substr(0, rune.bytes);
    } else if (!name.ends_with('-')) {
      name += '-';
    }
    prefix.remove_prefix(rune.bytes);
  }
  if (name == "etcd-") name += "export";
  if (name.ends_with('-')) name.pop_back();
  return name + ".jsonl";
}

}  // namespace web
