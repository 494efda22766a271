#include "proxy/grpc/watch_feed.h"

#include <algorithm>
#include <optional>

#include "base/log.h"
#include "net/spawn.h"

namespace proxy::grpc {

namespace pb = etcdserverpb;
using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr std::string_view kWatch = "/etcdserverpb.Watch/Watch";
constexpr base::Duration kReconnectPauseMin = std::chrono::milliseconds(10), kReconnectPauseMax = std::chrono::seconds(1);
// A client with this much unread that shares the feed with faster ones is disconnected, and can resume its watch.
constexpr size_t kUnreadBytesMax = 16 << 20;
constexpr base::Duration kUnreadPollInterval = std::chrono::milliseconds(20);
constexpr size_t kGoResponseRevisionsMax = 1000;
constexpr size_t kFragmentedBytesMax = 0x7fffffff;  // as for a response without fragments
constexpr base::Duration kProgressRepeatInterval = std::chrono::milliseconds(200);
constexpr int kProgressRepeatsMax = 25;

bool is_progress(const pb::WatchResponse& response) { return response.events().empty() && !response.canceled(); }

// Go etcd ends a response after 1,000 revisions but gives it the current revision, so a client that resumes from the header
// would skip the rest. Fragments keep their common header.
void correct_header_of_cut_response(pb::WatchResponse& response) {
  size_t revisions = 0;
  int64_t last = 0;
  for (const mvccpb::Event& event : response.events()) {
    if (std::exchange(last, event.kv().mod_revision()) != event.kv().mod_revision()) ++revisions;
  }
  if (revisions == kGoResponseRevisionsMax) response.mutable_header()->set_revision(last);
}

}  // namespace

WatchFeed::WatchFeed(asio::io_context& loop, Members& members, const KeySpace& keys, pb::WatchCreateRequest request,
                     const rpc::CallContext& context, base::metrics::Counter& shared_answers)
    : loop_(loop),
      members_(members),
      keys_(keys),
      first_wants_progress_(request.progress_notify()),
      request_(std::move(request)),
      options_(Members::options_for(context)),
      shared_answers_(shared_answers) {
  request_.set_watch_id(0);
  request_.set_progress_notify(true);
  options_.deadline.reset();
}

asio::awaitable<void> WatchFeed::change() {
  const auto wake = std::make_shared<net::Wake>(loop_);
  waiting_.push_back(wake);
  co_await wake->wait();
}

void WatchFeed::wake_all() {
  for (const std::shared_ptr<net::Wake>& wake : std::exchange(waiting_, {})) wake->notify();
}

asio::awaitable<void> WatchFeed::decided() {
  while (state_ == State::kOpening) co_await change();
}

void WatchFeed::decide(State state) {
  state_ = state;
  wake_all();
}

uint64_t WatchFeed::ask_progress() {
  question_ = answers_;
  net::spawn(loop_.get_executor(), "progress request", write_progress_request(shared_from_this()));
  if (std::exchange(repeats_left_, kProgressRepeatsMax) == 0) {
    net::spawn(loop_.get_executor(), "progress repeats", repeat_progress_request(shared_from_this()));
  }
  return question_;
}

asio::awaitable<void> WatchFeed::write_progress_request(std::shared_ptr<WatchFeed> self) {
  const std::shared_ptr<rpc::ClientStream> stream = self->stream_;
  if (stream == nullptr || std::exchange(self->is_writing_progress_, true)) co_return;
  pb::WatchRequest request;
  (void)request.mutable_progress_request();
  std::string bytes = request.SerializeAsString();
  (void)co_await stream->write(std::move(bytes));
  self->is_writing_progress_ = false;
}

asio::awaitable<void> WatchFeed::repeat_progress_request(std::shared_ptr<WatchFeed> self) {
  for (; self->repeats_left_ > 0; --self->repeats_left_) {
    const bool running = co_await self->members_.pause(kProgressRepeatInterval);
    if (!running || self->over_ || (self->is_current_ && self->answers_ > self->question_)) break;
    co_await write_progress_request(self);
  }
  self->repeats_left_ = 0;
}

asio::awaitable<void> WatchFeed::answered(uint64_t question) {
  while (answers_ == question && state_ == State::kOpen) co_await change();
}

void WatchFeed::remove(Place place) {
  listeners_.erase(place);
  if (listeners_.empty()) end();
}

void WatchFeed::end() {
  if (std::exchange(over_, true)) return;
  decide(State::kOver);
  if (stream_ != nullptr) stream_->cancel();
}

// Calls here never wait for a connection, so a feed without clients ends even while no member is reachable.
asio::awaitable<void> WatchFeed::run() {
  const std::shared_ptr<WatchFeed> self = shared_from_this();
  base::Duration pause = kReconnectPauseMin;
  while (!over_) {
    rpc::CallOptions options = options_;
    Result<std::unique_ptr<rpc::ClientStream>> opened = co_await members_.channel().stream(kWatch, std::move(options));
    Status status = opened.status();
    if (opened.ok() && !over_) {
      stream_ = std::move(*opened);
      const int64_t before = seen_;
      status = co_await serve(stream_);
      stream_->cancel();
      is_current_ = false;
      fragments_.clear();
      fragment_bytes_ = 0;
      if (seen_ > before) pause = kReconnectPauseMin;
    }
    if (over_) break;
    if (is_final(status)) {
      end_clients(status);
      break;
    }
    (void)co_await members_.pause(pause);
    if (members_.stopped()) break;
    pause = std::min(2 * pause, kReconnectPauseMax);
  }
  over_ = true;
  stream_.reset();
  decide(State::kOver);
}

asio::awaitable<Status> WatchFeed::serve(std::shared_ptr<rpc::ClientStream> stream) {
  created_ = false;
  pb::WatchRequest request;
  *request.mutable_create_request() = request_;
  if (state_ == State::kOpen) request.mutable_create_request()->set_start_revision(resume_revision());
  std::string bytes = request.SerializeAsString();
  Status status = co_await stream->write(std::move(bytes));
  while (status.ok() && !over_) {
    Result<std::optional<std::string>> message = co_await stream->read();
    if (!message.ok()) co_return message.status();
    if (!message->has_value()) co_return Status(Code::kUnavailable, "EOF");
    if (over_) break;
    status = take(std::move(**message));
    if (!status.ok() || over_ || !all_clients_are_behind()) continue;
    // Go etcd cancels a watch that lags at a compaction, so a current feed keeps up for as long as there is memory.
    const auto has_room = [](const Listener& one) { return one.writer->may_queue_more(); };
    if (is_current_ && std::ranges::all_of(listeners_, has_room)) continue;
    is_current_ = false;
    while (!over_ && all_clients_are_behind()) {
      if (!co_await members_.pause(kUnreadPollInterval)) break;
    }
    if (repeats_left_ == 0) (void)ask_progress();
  }
  co_return status;
}

bool WatchFeed::all_clients_are_behind() const {
  return !listeners_.empty() && std::ranges::all_of(listeners_, [](const Listener& one) { return one.writer->is_behind(); });
}

Status WatchFeed::take(std::string bytes) {
  pb::WatchResponse response;
  if (!keys_.to_client(kWatch, bytes) || !response.ParseFromString(bytes)) {
    return Status(Code::kInternal, "grpc: failed to unmarshal the received message");
  }
  if (response.fragment()) {
    fragment_bytes_ += bytes.size();
    fragments_.emplace_back(std::move(response));
    if (fragment_bytes_ <= kFragmentedBytesMax) return {};
    return Status(Code::kResourceExhausted, "the fragments of a watch response exceed 2 GiB");
  }
  if (!fragments_.empty() && is_progress(response)) return {};  // It is ahead of events that were not passed on yet.
  if (state_ == State::kOpening) first_answer_ = response;
  if (response.header().revision() != 0) header_ = response.header();
  ++answers_;
  wake_all();
  if (response.canceled()) return on_cancelled(response);
  if (!std::exchange(created_, true)) {
    on_created(response.header());
    return {};
  }
  if (fragments_.empty()) correct_header_of_cut_response(response);
  if (!response.events().empty()) {
    last_event_ = std::max(last_event_, response.events().rbegin()->kv().mod_revision());
    seen_ = std::max(seen_, last_event_);
  } else {
    is_current_ = response.header().revision() + 1 >= resume_revision();
    seen_ = std::max(seen_, response.header().revision());
  }
  if (response.watch_id() == kNoWatch) return {};
  fragments_.emplace_back(std::move(response));
  fragment_bytes_ = 0;
  offer(std::exchange(fragments_, {}));
  return {};
}

// The member sends this on each connection; clients get it only once.
void WatchFeed::on_created(const pb::ResponseHeader& header) {
  const int64_t now = header.revision();
  if (state_ == State::kOpening) {
    origin_ = request_.start_revision() > 0 ? request_.start_revision() : now + 1;
    last_event_ = origin_ - 1;
    seen_ = std::min(last_event_, now);  // the watch may start at a future revision
    for (const Listener& first : listeners_) {
      pb::ResponseHeader shown = header;
      shown.set_revision(first.last_write.revision_for(header, members_.now()));
      first.writer->open(first.watch_id, origin_ + shown.revision() - now, first_wants_progress_, shown);
    }
    decide(State::kOpen);
  }
  resumed_at_ = resume_revision();
  is_current_ = resumed_at_ == now + 1;
  if (resumed_at_ <= now) (void)ask_progress();  // The answer marks the end of the old events.
}

// Fails if listeners remain, so that the feed resumes for them.
Status WatchFeed::on_cancelled(const pb::WatchResponse& response) {
  if (state_ == State::kOpening || response.created()) {
    over_ = true;
    // Refused after a reconnect, perhaps for an expired token. Clients must retry with their current credentials.
    if (state_ != State::kOpening) {
      end_clients(Status(Code::kUnavailable, "the member refused to resume the watch: " + response.cancel_reason()));
    }
    return {};
  }
  const int64_t compacted = response.compact_revision();
  const int64_t unaffected_from = std::max(compacted, resume_revision() + 1);
  std::optional<int64_t> earliest;
  for (auto next = listeners_.begin(); next != listeners_.end();) {
    const Listener& listener = *next++;
    const int64_t position = listener.writer->position(listener.watch_id);
    if (compacted > 0 && position >= unaffected_from) {
      earliest = std::min(earliest.value_or(INT64_MAX), position);
      continue;
    }
    listener.writer->cancel(listener.watch_id, response);
    const std::function<void()> cancelled = listener.cancelled;
    cancelled();
  }
  if (!earliest) {
    end();
    return {};
  }
  origin_ = *earliest;
  last_event_ = origin_ - 1;
  return Status(Code::kUnavailable, "the feed was compacted");
}

void WatchFeed::offer(std::vector<WatchMessage> fragments) {
  std::vector<std::shared_ptr<WatchWriter>> too_slow;
  if (!listeners_.empty()) shared_answers_.add((listeners_.size() - 1) * fragments.size());
  if (!all_clients_are_behind()) {
    for (const Listener& listener : listeners_) {
      if (listener.writer->unread_bytes() > kUnreadBytesMax) too_slow.push_back(listener.writer);
    }
  }
  for (const Listener& listener : listeners_) listener.writer->write(listener.watch_id, fragments);
  for (const auto& writer : too_slow) writer->end(Status(Code::kUnavailable, "the client is not reading its watch events"));
}

// Ends the clients' streams with the member's status, so that they react as they would to a member.
void WatchFeed::end_clients(const Status& why) {
  std::vector<std::shared_ptr<WatchWriter>> writers;
  for (const Listener& listener : listeners_) writers.push_back(listener.writer);
  for (const auto& writer : writers) writer->end(why);
}

}  // namespace proxy::grpc
