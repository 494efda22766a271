#include "client/undo/history.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/text/prefix.h"
#include "client/key_requests.h"
#include "client/retry.h"
#include "client/watch_client.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "net/wake.h"
#include "wire/codec.h"
#include "wire/etcd_errors.h"
#include "wire/reader.h"
#include "wire/stamp.h"

namespace client {

using base::Code;
using base::Result;
using base::Status;
using etcdserverpb::TxnRequest;
using etcdserverpb::TxnResponse;

namespace {

constexpr base::Duration kProgressPauseMin = std::chrono::milliseconds(2), kProgressPauseMax = std::chrono::milliseconds(100);
constexpr base::Duration kReopenPause = std::chrono::milliseconds(250);
constexpr int kReopensWithoutEventMax = 40;  // outlasts an election
constexpr size_t kReadBytes = 1 << 20;
constexpr size_t kStampKeyBytesMax = 256 << 10;  // gRPC admits that whatever --max-request-bytes is
// The sizes of values are unknown until they are read, so reads start small and grow by this factor.
constexpr int kReadGrowth = 4;
constexpr int kReadShrinkage = 8;  // after a read that was too large
constexpr int64_t kSpanPageKeysFirst = 8, kSpanPageKeysMax = 10'000;

Status wrong_result_count() { return Status(Code::kInternal, "a response has the wrong number of results"); }

// A request that reads nothing but the revision in the header, and fails if `revision` is compacted.
TxnRequest probe_request(const KeySpan& readable, int64_t revision) {
  TxnRequest request;
  etcdserverpb::RangeRequest& range = *request.add_success()->mutable_request_range();
  range.set_key(readable.key());
  range.set_revision(revision);
  range.set_count_only(true);
  return request;
}

constexpr int kWatchMessageDepth = 4;

bool read_key_event(wire::Reader& in, KeyEvent& out) {
  wire::KeyValue pair;
  bool is_delete = false;
  for (uint32_t tag = 0; in.next(&tag);) {
    if (tag == wire::varint_tag(mvccpb::Event::kTypeFieldNumber)) {
      is_delete = in.take_varint() == mvccpb::Event::DELETE;
    } else if (tag != wire::bytes_tag(mvccpb::Event::kKvFieldNumber)) {
      in.skip(tag);
    } else if (!wire::parse(in.take_bytes(), pair)) {
      in.fail();
    }
  }
  out = {pair.key, pair.mod_revision, KeyEvent::kind_of(is_delete, pair.version), pair.version, pair.value};
  return in.ok();
}

// The events are views of `message`, and `head` gets the other fields. As protobuf's objects, the events of short keys would
// take ten times the message's size.
bool read_watch_response(std::string_view message, etcdserverpb::WatchResponse& head, std::vector<KeyEvent>& events) {
  std::string others;
  events.clear();
  wire::Reader in(message, kWatchMessageDepth);
  size_t begin = 0;
  for (uint32_t tag = 0; in.next(&tag); begin = message.size() - in.left()) {
    if (tag == wire::bytes_tag(etcdserverpb::WatchResponse::kEventsFieldNumber)) {
      in.take_message([&events](wire::Reader& event) { return read_key_event(event, events.emplace_back()); });
      continue;
    }
    in.skip(tag);
    others += message.substr(begin, message.size() - in.left() - begin);
  }
  return in.ok() && head.ParseFromString(others);
}

Status cancel_status(const etcdserverpb::WatchResponse& response) {
  if (response.compact_revision() != 0) return Status(Code::kOutOfRange, cancel_text(response));
  return wire::parse_rpc_error(response.cancel_reason()).value_or(Status(Code::kAborted, cancel_text(response)));
}

}  // namespace

KeySpan KeySpan::of_prefix(const std::string& prefix) { return {prefix, base::end_of_prefix(prefix)}; }

stamppb::StampsRequest take_stamps_request(std::span<const KeyAt>& keys) {
  stamppb::StampsRequest request;
  for (size_t bytes = 0; !keys.empty() && request.keys_size() < wire::kStampsPerCallMax; keys = keys.subspan(1)) {
    const auto& [key, revision] = keys.front();
    bytes += key.size();
    if (bytes > kStampKeyBytesMax && !request.keys().empty()) break;
    request.add_keys(key.data(), key.size());
    request.add_revisions(revision);
  }
  return request;
}

asio::awaitable<Result<stamppb::StampsResponse>> read_stamps(History& history, std::vector<KeyAt> keys) {
  stamppb::StampsResponse all;
  for (std::span<const KeyAt> rest = keys; !rest.empty();) {
    const Result<stamppb::StampsResponse> some = co_await history.stamps(take_stamps_request(rest));
    if (!some.ok()) co_return some.status();
    all.MergeFrom(*some);
    if (std::cmp_not_equal(all.stamps_size(), keys.size() - rest.size())) co_return wrong_result_count();
  }
  co_return all;
}

// --- the cluster's history ---

struct LiveHistory::Watch {
  Watch(const asio::any_io_executor& executor, ClusterApi::WatchStream stream)
      : opened(std::move(stream)), timer(executor), poller_ended(executor) {}

  const ClusterApi::WatchStream opened;
  asio::steady_timer timer;
  net::Wake poller_ended;
  base::Duration silence{0};
  bool is_created = false, has_ended = false, has_timed_out = false;
};

asio::awaitable<Result<TxnResponse>> LiveHistory::read(TxnRequest ranges) { return cluster_.read(std::move(ranges)); }

asio::awaitable<Result<stamppb::StampsResponse>> LiveHistory::stamps(stamppb::StampsRequest request) {
  return cluster_.stamps(std::move(request));
}

asio::awaitable<Status> LiveHistory::events(EventQuery query, Visit visit) {
  if (query.first > query.last) co_return Status();
  const asio::any_io_executor executor = co_await asio::this_coro::executor;
  Position next{query.first, 0};
  for (int reopens = 0;; ++reopens) {
    const Position before = next;
    const Status status = co_await watch_once(query, next, visit);
    if (next != before) reopens = 0;
    const bool may_pass = is_token_refusal(status) || recovery_after(Operation::kWatchAwaitingLeader, status) != Recovery::kEnd;
    if (!may_pass || reopens == kReopensWithoutEventMax) co_return status;
    asio::steady_timer timer(executor, kReopenPause);
    co_await net::await_expiry(timer);
    co_await cluster_.renew_login();
  }
}

asio::awaitable<Status> LiveHistory::watch_once(const EventQuery& query, Position& next, const Visit& visit) {
  Result<ClusterApi::WatchStream> opened = co_await cluster_.open_watch();
  if (!opened.ok()) co_return opened.status();
  const asio::any_io_executor executor = co_await asio::this_coro::executor;
  Watch watch(executor, std::move(*opened));
  // Revision 1 has no events, so bounds() asks for it only to be refused.
  if (!watch.opened.distrust.ok() && query.last > 1) {
    watch.opened.stream->cancel();
    co_return watch.opened.distrust;
  }
  etcdserverpb::WatchRequest request;
  etcdserverpb::WatchCreateRequest& create = *request.mutable_create_request();
  create.set_key(query.keys.key());
  if (!query.keys.is_one_key()) create.set_range_end(query.keys.range_end());
  create.set_start_revision(next.revision);
  create.set_fragment(watch.opened.wants_fragments || query.keys.is_one_key());
  if (query.only_deletes) create.add_filters(etcdserverpb::WatchCreateRequest::NOPUT);
  net::spawn(executor, "progress requests", poll_progress(watch));
  (void)co_await watch.opened.stream->write(request.SerializeAsString());  // The next read fails too, and has the reason.
  const Status status = co_await receive(watch, query, next, visit);
  watch.has_ended = true;
  watch.timer.cancel();
  watch.opened.stream->cancel();
  co_await watch.poller_ended.wait();
  if (!watch.has_timed_out) co_return status;
  co_return Status(Code::kDeadlineExceeded,
                   "a watch of the history reported no progress in time; allow more time, or connect "
                   "to a member if this is a proxy");
}

// A watch does not end by itself. A member answers a progress request only once the watch has caught up, and else ignores it.
asio::awaitable<void> LiveHistory::poll_progress(Watch& watch) {
  etcdserverpb::WatchRequest request;
  (void)request.mutable_progress_request();
  for (base::Duration pause = kProgressPauseMin; !watch.has_ended; pause = std::min(2 * pause, kProgressPauseMax)) {
    watch.timer.expires_after(pause);
    co_await net::await_expiry(watch.timer);
    watch.silence += pause;
    if (watch.has_ended) break;
    if (watch.silence > watch.opened.silence_max) {
      watch.has_timed_out = true;
      watch.opened.stream->cancel();
      break;
    }
    // An earlier answer would not be about this watch.
    if (watch.is_created) (void)co_await watch.opened.stream->write(request.SerializeAsString());
  }
  watch.poller_ended.notify();
}

// One for each revision of the response, up to `last`.
asio::awaitable<Result<stamppb::StampsResponse>> LiveHistory::stamps_of(std::span<const KeyEvent> events, int64_t last) {
  std::vector<KeyAt> keys;
  for (const KeyEvent& event : events) {
    const bool is_new = keys.empty() || keys.back().revision != event.revision;
    if (event.revision <= last && is_new) keys.push_back({event.key, event.revision});
  }
  const int64_t first = keys.empty() ? INT64_MAX : keys.front().revision;
  Result<stamppb::StampsResponse> found = co_await read_stamps(*this, std::move(keys));
  if (found.ok() && found->oldest() > first)
    co_return Status(Code::kOutOfRange, std::string(wire::etcd_errors::kCompacted.text));
  co_return found;
}

asio::awaitable<Status> LiveHistory::receive(Watch& watch, const EventQuery& query, Position& next, const Visit& visit) {
  const int64_t last = query.last;
  size_t repeated = next.visited;
  etcdserverpb::WatchResponse response;
  std::vector<KeyEvent> events;
  for (;;) {
    Result<std::optional<std::string>> message = co_await watch.opened.stream->read();
    if (!message.ok()) co_return message.status();
    if (!message->has_value()) co_return Status(Code::kUnavailable, "the member has ended the watch of the history");
    if (!read_watch_response(**message, response, events)) co_return Status(Code::kInternal, "malformed watch response");
    watch.silence = base::Duration(0);
    watch.is_created = true;
    if (response.canceled() || response.compact_revision() != 0) {
      compacted_ = std::max(compacted_, response.compact_revision());
      co_return cancel_status(response);
    }
    Result<stamppb::StampsResponse> stamps = stamppb::StampsResponse();
    if (query.with_stamps) stamps = co_await stamps_of(events, last);
    if (!stamps.ok()) co_return stamps.status();
    int64_t reached = events.empty() && is_progress(response) && watch.opened.distrust.ok() ? response.header().revision() : 0;
    int stamp = -1;
    for (KeyEvent& change : events) {
      if (change.revision != reached) ++stamp;
      reached = change.revision;
      if (reached > last) co_return Status();
      if (reached != next.revision) {
        next = {reached, 0};
        repeated = 0;
      } else if (repeated > 0) {
        --repeated;
        continue;
      }
      ++next.visited;
      if (query.with_stamps) change.stamp = &stamps->stamps(stamp);
      if (Status visited = visit(change); !visited.ok()) co_return visited;
    }
    // Only fragments divide a revision.
    if (reached >= last && !response.fragment()) co_return Status();
  }
}

asio::awaitable<Result<int64_t>> LiveHistory::current_revision(KeySpan readable, int64_t needed) {
  const Result<TxnResponse> response = co_await cluster_.read(probe_request(readable, needed));
  if (!response.ok()) co_return response.status();
  co_return response->header().revision();
}

asio::awaitable<Result<LiveHistory::Bounds>> LiveHistory::bounds(KeySpan readable) {
  const Result<TxnResponse> first = co_await cluster_.read(probe_request(readable, 1));
  Status status = first.status();
  if (wire::etcd_errors::kCompacted.matches(status)) {
    // Only a refused watch tells the revision of the compaction.
    EventQuery query{readable, 1, 1};
    Visit ignore = [](const KeyEvent&) { return Status(); };
    status = co_await events(std::move(query), std::move(ignore));
  }
  if (!status.ok() && !wire::etcd_errors::kCompacted.matches(status)) co_return status;
  const Result<int64_t> current = co_await current_revision(std::move(readable));
  if (!current.ok()) co_return current.status();
  co_return Bounds{compacted_, *current};
}

// --- values ---

asio::awaitable<Result<KeyReader::Pairs>> KeyReader::read_some(std::span<const KeyAt> keys) {
  for (;;) {
    const size_t count = std::min({keys.size(), keys_next_, keys_max_});
    TxnRequest request;
    for (const auto& [key, revision] : keys.first(count)) {
      etcdserverpb::RangeRequest& range = *request.add_success()->mutable_request_range();
      range.set_key(key.data(), key.size());
      range.set_revision(revision);
    }
    Result<TxnResponse> response = co_await history_.read(std::move(request));
    if (count > 1 && exceeds_request_limits(response.status())) {
      if (wire::etcd_errors::kTooManyOperations.matches(response.status())) {
        keys_max_ = count / 2;
      } else {
        keys_next_ = std::max<size_t>(1, count / kReadShrinkage);
      }
      continue;
    }
    if (!response.ok()) co_return response.status();
    if (std::cmp_not_equal(response->responses_size(), count)) co_return wrong_result_count();
    Pairs pairs(count);
    size_t bytes = 1;
    for (size_t i = 0; i < count; ++i) {
      auto& found = *response->mutable_responses(static_cast<int>(i))->mutable_response_range()->mutable_kvs();
      if (found.empty()) continue;
      bytes += found[0].key().size() + found[0].value().size();
      pairs[i] = std::move(found[0]);
    }
    keys_next_ = std::clamp<size_t>(count * kReadBytes / bytes, 1, std::min(keys_next_ * kReadGrowth, keys_max_));
    co_return pairs;
  }
}

SpanReader::SpanReader(History& history, const KeySpan& keys, int64_t revision, Values values)
    : history_(history), cursor_(keys.range_end()) {
  request_.set_key(keys.key());
  request_.set_range_end(keys.range_end());
  request_.set_revision(revision);
  request_.set_keys_only(values == Values::kOmit);
  request_.set_limit(kSpanPageKeysFirst);
}

asio::awaitable<Status> SpanReader::read_page() {
  Status status;
  while (status.ok() && needs_page()) status = co_await read_once();
  co_return status;
}

asio::awaitable<Status> SpanReader::read_once() {
  TxnRequest request;
  *request.add_success()->mutable_request_range() = request_;
  Result<TxnResponse> response = co_await history_.read(request);
  while (request_.limit() > 1 && wire::etcd_errors::kMessageTooLarge.matches(response.status())) {
    request_.set_limit(std::max<int64_t>(1, request_.limit() / kReadShrinkage));
    *request.mutable_success(0)->mutable_request_range() = request_;
    response = co_await history_.read(request);
  }
  if (!response.ok()) co_return response.status();
  if (response->responses_size() != 1) co_return wrong_result_count();
  page_ = std::move(*response->mutable_responses(0)->mutable_response_range());
  at_ = 0;
  has_more_ = cursor_.advance(page_, request_);
  if (page_.kvs().empty()) co_return Status();
  request_.set_limit(keys_per_page(page_, std::min(request_.limit() * kReadGrowth, kSpanPageKeysMax)));
  co_return Status();
}

asio::awaitable<Status> SpanMerger::read_pages() {
  Status status;
  if (past_.needs_page()) status = co_await past_.read_page();
  if (status.ok() && present_.needs_page()) status = co_await present_.read_page();
  co_return status;
}

std::optional<SpanMerger::Pairs> SpanMerger::take() {
  mvccpb::KeyValue *const old = past_.front(), *const now = present_.front();
  if (old == nullptr && now == nullptr) return std::nullopt;
  const int order = old == nullptr ? 1 : now == nullptr ? -1 : old->key().compare(now->key());
  if (order <= 0) past_.pop();
  if (order >= 0) present_.pop();
  return Pairs{order <= 0 ? old : nullptr, order >= 0 ? now : nullptr};
}

}  // namespace client
