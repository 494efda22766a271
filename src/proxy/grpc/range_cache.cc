#include "proxy/grpc/range_cache.h"

#include <algorithm>

#include "net/spawn.h"

namespace proxy::grpc {

namespace pb = etcdserverpb;
using base::Result;
using base::Status;

namespace {

// Whether `key` sorts after all keys of a range.
bool is_behind(std::string_view key, std::string_view begin, std::string_view range_end) {
  if (range_end.empty()) return key > begin;
  return range_end != std::string_view("\0", 1) && key >= range_end;
}

}  // namespace

bool ranges_meet(std::string_view key, std::string_view range_end, std::string_view other, std::string_view other_end) {
  return !is_behind(other, key, range_end) && !is_behind(key, other, other_end);
}

RangeCache::RangeCache(asio::io_context& loop, Members& members, const KeySpace& keys, base::metrics::Registry& registry)
    : loop_(loop),
      members_(members),
      keys_(keys),
      kept_(registry, "etcd_grpc_proxy_cache_keys_total", "Range responses in the cache."),
      has_unsent_(loop) {}

// --- answers ----------------------------------------------------------------------------------------------------------------

const std::string* RangeCache::find(std::string_view request) {
  const auto found = by_request_.find(request);
  if (found == by_request_.end() || !found->second->watched) return nullptr;
  answers_.splice(answers_.begin(), answers_, found->second);
  return &found->second->bytes;
}

void RangeCache::add(const std::string& request, const std::string& answer) {
  if (answer.size() > kAnswerBytesMax || by_request_.contains(request)) return;
  pb::RangeRequest range;
  pb::RangeResponse response;
  if (!range.ParseFromString(request) || range.revision() != 0 || !response.ParseFromString(answer)) return;
  while (!answers_.empty() && (answers_.size() >= kAnswersMax || bytes_ + answer.size() > kBytesMax)) {
    drop(std::prev(answers_.end()));
  }
  answers_.push_front({request, answer, range.key(), range.range_end(), ++last_watch_, false});
  const Place place = answers_.begin();
  by_request_.emplace(request, place);
  by_watch_.emplace(place->watch_id, place);
  if (place->range_end.empty()) {
    by_key_.emplace(place->key, place);
  } else {
    ranges_.emplace(place->watch_id, place);
  }
  bytes_ += answer.size();
  kept_.set(static_cast<double>(size()));

  pb::WatchRequest watch;
  pb::WatchCreateRequest& create = *watch.mutable_create_request();
  create.set_key(keys_.outer(range.key()));
  create.set_range_end(keys_.outer_end(range.range_end()));
  create.set_start_revision(response.header().revision() + 1);
  create.set_watch_id(place->watch_id);
  send(watch);
}

void RangeCache::drop(Place place) {
  by_request_.erase(place->request);
  by_watch_.erase(place->watch_id);
  ranges_.erase(place->watch_id);
  const auto [begin, end] = by_key_.equal_range(place->key);
  for (auto at = begin; at != end; ++at) {
    if (at->second != place) continue;
    by_key_.erase(at);
    break;
  }
  bytes_ -= place->bytes.size();
  pb::WatchRequest cancel;
  cancel.mutable_cancel_request()->set_watch_id(place->watch_id);
  send(cancel);
  answers_.erase(place);
  kept_.set(static_cast<double>(size()));
}

void RangeCache::forget(std::string_view key, std::string_view range_end) {
  std::vector<Place> changed;
  if (range_end.empty()) {
    const auto [begin, end] = by_key_.equal_range(std::string(key));
    for (auto at = begin; at != end; ++at) changed.push_back(at->second);
  } else {
    for (const auto& [of, place] : by_key_) {
      if (ranges_meet(key, range_end, of, {})) changed.push_back(place);
    }
  }
  for (const auto& [id, place] : ranges_) {
    if (ranges_meet(key, range_end, place->key, place->range_end)) changed.push_back(place);
  }
  for (const Place place : changed) drop(place);
}

void RangeCache::forget_writes(const wire::TxnRequest& request) {
  for (const auto* branch : {&request.success, &request.failure}) {
    for (const wire::RequestOp& operation : *branch) {
      if (const auto* put = std::get_if<wire::PutRequest>(&operation)) forget(put->key, {});
      if (const auto* deletion = std::get_if<wire::DeleteRangeRequest>(&operation)) forget(deletion->key, deletion->range_end);
      if (const auto* inner = std::get_if<std::unique_ptr<wire::TxnRequest>>(&operation)) forget_writes(**inner);
    }
  }
}

// Cancelling the stream ends all its watches.
void RangeCache::forget_all() {
  by_request_.clear();
  by_watch_.clear();
  by_key_.clear();
  ranges_.clear();
  answers_.clear();
  unsent_.clear();
  bytes_ = 0;
  kept_.set(0);
  if (stream_ != nullptr) stream_->cancel();
}

// --- watches ----------------------------------------------------------------------------------------------------------------

void RangeCache::send(const pb::WatchRequest& request) {
  unsent_.push_back(request.SerializeAsString());
  has_unsent_.notify();
  if (!std::exchange(running_, true)) net::spawn(loop_.get_executor(), "range cache", run());
}

asio::awaitable<void> RangeCache::run() {
  rpc::CallOptions options;
  options.metadata.add("hasleader", "true");  // a member without a leader misses changes, so the cache would go stale
  Result<std::unique_ptr<rpc::ClientStream>> opened =
      co_await members_.channel().stream("/etcdserverpb.Watch/Watch", std::move(options));
  if (opened.ok()) {
    const std::shared_ptr<rpc::ClientStream> stream = stream_ = std::move(*opened);
    net::spawn(loop_.get_executor(), "range cache's watches", write(stream));
    for (;;) {
      const Result<std::optional<std::string>> message = co_await stream->read();
      pb::WatchResponse response;
      if (!message.ok() || !message->has_value() || !response.ParseFromString(**message)) break;
      take(response);
    }
    stream->cancel();
    stream_.reset();
    co_await members_.wait_until_reachable();
  }
  forget_all();
  running_ = false;
  has_unsent_.notify();
}

asio::awaitable<void> RangeCache::write(std::shared_ptr<rpc::ClientStream> stream) {
  while (stream_ == stream) {
    if (unsent_.empty()) {
      co_await has_unsent_.wait();
      continue;
    }
    std::string bytes = std::move(unsent_.front());
    unsent_.pop_front();
    const Status written = co_await stream->write(std::move(bytes));
    if (!written.ok()) co_return;
  }
}

void RangeCache::take(const pb::WatchResponse& response) {
  if (response.canceled() && response.watch_id() < 0) return forget_all();  // anonymous clients are refused
  const auto found = by_watch_.find(response.watch_id());
  if (found == by_watch_.end()) return;
  if (response.created() && !response.canceled()) {
    found->second->watched = true;
  } else if (response.canceled() || !response.events().empty()) {
    drop(found->second);
  }
}

}  // namespace proxy::grpc
