#include "modes/ctl/key_pages.h"

#include "client/key_requests.h"
#include "net/run_until.h"

namespace ctl {

using base::Code;
using base::Result;
using base::Status;
using client::keys_per_page;
using client::set_prefix;

namespace {

// Start with a small page, since values may be large. A Go server counts all remaining keys for every page, so a few large
// pages are cheaper than many small ones.
constexpr int64_t kPageKeysMax = 20'000, kPageKeysFirst = 64;
constexpr size_t kPageBytesMax = 16u << 20;

}  // namespace

size_t page_bytes_max(const etcdserverpb::RangeRequest& request) { return request.limit() > 1 ? kPageBytesMax : SIZE_MAX; }

bool shorten_page(const Status& status, etcdserverpb::RangeRequest& request) {
  if (status.code() != Code::kResourceExhausted || request.limit() <= 1) return false;
  request.set_limit(std::max<int64_t>(request.limit() / 8, 1));
  return true;
}

KeyPages::KeyPages(Connection& connection, base::Duration page_timeout, const std::string& prefix, int64_t revision)
    : connection_(connection), page_timeout_(page_timeout), cursor_(client::prefix_range_end(prefix)) {
  set_prefix(prefix, request_);
  request_.set_revision(revision);
  request_.set_limit(kPageKeysFirst);
}

void KeyPages::request_page() {
  response_ = std::make_shared<PendingResponse>();
  connection_.client->unary(
      "/etcdserverpb.KV/Range", request_.SerializeAsString(), client::Retry::kRead, std::nullopt,
      [response = response_](Result<std::string> result) { *response = std::move(result); }, page_bytes_max(request_));
  if (connection_.loop.stopped()) connection_.loop.restart();
  connection_.loop.poll();  // sends the request
}

Status KeyPages::next(etcdserverpb::RangeResponse& page) {
  page.Clear();
  if (ended_) return Status();
  if (response_ == nullptr) request_page();
  if (!net::run_until(connection_.loop, [this] { return response_->has_value(); }, page_timeout_)) {
    return Status(Code::kDeadlineExceeded, "context deadline exceeded");
  }
  const Result<std::string> response = std::move(**response_);
  response_.reset();
  if (shorten_page(response.status(), request_)) return next(page);
  if (!response.ok()) return response.status();
  if (!page.ParseFromString(*response)) return Status(Code::kInternal, "malformed Range response");
  if (request_.revision() <= 0) request_.set_revision(page.header().revision());
  ended_ = !cursor_.advance(page, request_);
  if (ended_) return Status();
  if (page.kvs().empty()) return next(page);
  request_.set_limit(keys_per_page(page, kPageKeysMax));
  request_page();
  return Status();
}

}  // namespace ctl
