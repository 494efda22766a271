#include "member/watch/watch_session.h"

#include "auth/errors.h"
#include "base/failpoint/failpoint.h"
#include "base/log.h"
#include "client/client.h"
#include "cluster/config.h"
#include "member/errors.h"
#include "member/metrics.h"
#include "member/read_pool.h"
#include "mvcc/request.h"
#include "mvcc/store.h"
#include "rpc.pb.h"
#include "rpc/response_queue.h"
#include "wire/watch.h"

namespace member {

using base::Code;
using base::Result;
using base::Status;

namespace {
constexpr int64_t kNoWatcher = -1;             // the id in responses that belong to no watcher
constexpr size_t kQueuedMessageBytes = 128;    // what a queue takes for a response besides its bytes
constexpr size_t kChargedBodyBytesMin = 1024;  // shorter bodies count as each stream's own

bool needs_new_login(const Status& refused) {
  return refused.code() == Code::kUnauthenticated || refused == auth::errors::old_revision() ||
         refused == auth::errors::user_empty();
}

// The text that etcd's clients recognize.
std::string cancel_reason(const Status& refused) {
  return client::rpc_error_text(needs_new_login(refused) ? refused : auth::errors::denied());
}

mvcc::RangeKey watched_range(const etcdserverpb::WatchCreateRequest& request) {
  static constexpr std::string_view kSmallestKey("\0", 1);
  return {request.key().empty() ? kSmallestKey : std::string_view(request.key()), request.range_end()};
}

// Whether a long body must wait in the rpc::ResponseQueue.
bool lacks_room(const Watchers& watchers, const rpc::MemoryAccount* account) {
  return !watchers.has_plenty_of_room() && !rpc::ResponseQueue::has_room(account);
}

// Produces the events of a long response as its stream drains, taking turns with other long reads.
class PagedEvents final : public rpc::Source {
 public:
  // `account` may be null.
  PagedEvents(Turns& turns, Watchers& watchers, std::shared_ptr<const rpc::MemoryAccount> account, mvcc::PageReader reader)
      : turns_(turns), watchers_(watchers), account_(std::move(account)), reader_(std::move(reader)) {}
  uint64_t size() const override { return reader_.bytes(); }
  std::unique_ptr<rpc::Source> preview() override {
    return std::make_unique<PagedEvents>(turns_, watchers_, account_, reader_.copy());
  }
  void next(size_t max, Done done) override {
    if (shared_bytes_left_ > 0) return take_shared(max, done);
    turns_.add([this, max, done = std::move(done)] { read_page(max, done, nullptr); });
  }

 private:
  void read_page(size_t max, const Done& done, const rpc::ResponseQueue::Grant& room) {
    constexpr size_t kPageBytesExpected = 1 << 20;
    const auto again = [this, max, done](const rpc::ResponseQueue::Grant& granted) {
      turns_.add([this, max, done, granted] { read_page(max, done, granted); });
    };
    if (room == nullptr && lacks_room(watchers_, account_.get())) {
      return rpc::ResponseQueue::wait(*account_, kPageBytesExpected, [] { return true; }, again);
    }
    const auto offload = [this](std::function<void()> work, std::function<void()> then) {
      watchers_.read_pool().submit(kNoClient, std::move(work), std::move(then));
    };
    reader_.next(offload, [this, max, done, again, room](Result<mvcc::WatchBody> page) {
      if (!page.ok()) return done(page.status());
      *page == nullptr ? again(room) : send_page(max, done, std::move(*page));
    });
  }
  void send_page(size_t max, const Done& done, mvcc::WatchBody page) {
    shared_page_ = watchers_.share(account_.get(), page);
    if (shared_page_ != nullptr) {
      shared_bytes_left_ = shared_page_->size();
      return take_shared(max, done);
    }
    done(watchers_.charge(page));
  }
  void take_shared(size_t max, const Done& done) {
    shared_bytes_left_ -= std::min(shared_bytes_left_, max);
    shared_page_->next(max, done);
  }

  Turns& turns_;
  Watchers& watchers_;
  const std::shared_ptr<const rpc::MemoryAccount> account_;
  mvcc::PageReader reader_;
  std::unique_ptr<rpc::Source> shared_page_;  // the current page, while the watch queues are short of room
  size_t shared_bytes_left_ = 0;
};

}  // namespace

WatchSession::WatchSession(Parts parts, std::shared_ptr<rpc::ServerStream> stream, Caller caller)
    : parts_(parts),
      stream_(std::move(stream)),
      caller_(std::move(caller)),
      permissions_checked_at_(parts_.access.changes()),
      watch_stream_(parts_.watchers.hub().open(*this)) {
  number_ = parts_.watchers.add(this);
  (void)parts_.access.keeps_read_rights(caller_, &rights_version_);
  on_change_ = parts_.access.on_change([this] { return check_permissions(); });
}

// A session that nobody has closed goes down with its loop, whose timers must not be touched then.
WatchSession::~WatchSession() {
  progress_timer_ = base::kNoTimer;
  close();
}

void WatchSession::close() {
  if (watch_stream_ == nullptr) return;
  if (progress_timer_ != base::kNoTimer) parts_.environment.loop.cancel(progress_timer_);
  on_change_ = {};
  parts_.watchers.remove(number_);
  parts_.watchers.hub().close(std::exchange(watch_stream_, nullptr));
}

// --- requests ---

Result<std::string> WatchSession::handle(std::string_view message, bool is_final) {
  etcdserverpb::WatchRequest request;
  if (!request.ParseFromArray(message.data(), static_cast<int>(message.size()))) {
    return Status(Code::kInternal,
                  "grpc: failed to unmarshal the received message: proto: cannot parse invalid wire-format data");
  }
  if (watch_stream_ == nullptr) return errors::stopped();
  switch (request.request_union_case()) {
    case etcdserverpb::WatchRequest::kCreateRequest: {
      const base::Clock& clock = parts_.environment.loop.clock();
      const base::Instant before = clock.now();
      Result<std::string> response = create(request.create_request(), is_final);
      parts_.environment.metrics.watch_control_duration.observe_ns((clock.now() - before).count());
      return response;
    }
    case etcdserverpb::WatchRequest::kCancelRequest: {
      const int64_t id = request.cancel_request().watch_id();
      if (!parts_.watchers.hub().cancel(watch_stream_, id)) return std::string();
      return head({.header = current_header(), .watch_id = id, .canceled = true});
    }
    case etcdserverpb::WatchRequest::kProgressRequest:
      parts_.watchers.hub().request_progress(watch_stream_);
      return std::string();
    case etcdserverpb::WatchRequest::REQUEST_UNION_NOT_SET:
      break;
  }
  base::log::info("invalid watch request type received in gRPC stream");
  return std::string();
}

WatchSession::Timing WatchSession::timing_of(std::string_view message) {
  etcdserverpb::WatchRequest request;
  if (!request.ParseFromArray(message.data(), static_cast<int>(message.size()))) return Timing::kRefused;
  if (!request.has_create_request()) return request.has_progress_request() ? Timing::kAfterPromise : Timing::kAny;
  const mvcc::RangeKey range = watched_range(request.create_request());
  if (!parts_.access.check_keys(caller_, auth::Right::kRead, {range.begin, range.range_end}).ok()) return Timing::kRefused;
  return request.create_request().start_revision() == 0 ? Timing::kAfterPromise : Timing::kAny;
}

Result<std::string> WatchSession::create(const etcdserverpb::WatchCreateRequest& request, bool is_final) {
  mvcc::WatchRequest watch;
  watch.range = watched_range(request);
  if (request.start_revision() < 0) return refuse(mvcc::errors::compacted().text());
  // The token may have expired since the stream began. Clients cannot send a new one, and give up a refused watch for good.
  const Status allowed = parts_.access.check_keys(caller_, auth::Right::kRead, {watch.range.begin, watch.range.range_end});
  if (!allowed.ok() && !is_final) return allowed;
  if (!allowed.ok()) return refuse(cancel_reason(allowed));
  watch.start_revision = request.start_revision();
  watch.watch_id = request.watch_id();
  watch.prev_kv = request.prev_kv();
  watch.fragment = request.fragment();
  watch.progress_notify = request.progress_notify();
  for (const int filter : request.filters()) {
    watch.no_put = watch.no_put || filter == etcdserverpb::WatchCreateRequest::NOPUT;
    watch.no_delete = watch.no_delete || filter == etcdserverpb::WatchCreateRequest::NODELETE;
  }
  const Result<int64_t> id = parts_.watchers.hub().watch(watch_stream_, watch);
  if (!id.ok()) return refuse(id.status().text());
  extend_watched(watch.range);
  std::erase(denied_, *id);  // A cancelled watcher may have had the same id.
  if (watch.progress_notify) arm_progress();
  return head({.header = current_header(), .watch_id = *id, .created = true});
}

std::string WatchSession::refuse(std::string_view reason) const {
  return head({.header = current_header(), .watch_id = kNoWatcher, .created = true, .canceled = true, .cancel_reason = reason});
}

wire::ResponseHeader WatchSession::current_header() const { return parts_.consensus.header(parts_.store.current_revision()); }

std::string WatchSession::head(const wire::WatchHead& head) const {
  std::string bytes;
  wire::append(head, bytes);
  return bytes;
}

// --- responses ---

void WatchSession::send(std::string prefix, const mvcc::WatchBody& body, size_t count) {
  FAILPOINT(beforeSendWatchResponse);
  count_sent();
  size_t own_bytes = prefix.size();
  if (std::unique_ptr<rpc::Source> shared = parts_.watchers.share(stream_->context().connection, body)) {
    (void)stream_->try_write_long(std::move(prefix), std::move(shared));
  } else if (body != nullptr && body->size() >= kChargedBodyBytesMin) {
    (void)stream_->try_write(std::move(prefix), parts_.watchers.charge(body));
  } else {
    own_bytes += body != nullptr ? body->size() : 0;
    (void)stream_->try_write(std::move(prefix), body);  // A dead stream is noticed by its reader.
  }
  count_queued(own_bytes, count);
}

// Scales the estimates down by what has left the queue.
void WatchSession::count_sent() {
  const size_t bytes = stream_->queued_bytes(), before = std::exchange(queue_bytes_, bytes);
  if (bytes >= before) return;
  const double left = static_cast<double>(bytes) / static_cast<double>(before);
  queue_events_ *= left;
  queue_own_bytes_ *= left;
  queue_memory_.resize(bytes > kWatchQueuedBytesMin ? static_cast<size_t>(queue_own_bytes_) : 0);
}

void WatchSession::count_queued(size_t own_bytes, size_t events) {
  queue_bytes_ = stream_->queued_bytes();
  queue_events_ += static_cast<double>(events);
  queue_own_bytes_ += static_cast<double>(own_bytes + kQueuedMessageBytes);
  if (queue_bytes_ > kWatchQueuedBytesMin) queue_memory_.resize(static_cast<size_t>(queue_own_bytes_));
}

bool WatchSession::full() const {
  const size_t bytes = stream_->queued_bytes();
  return awaits_room_ || (bytes > kWatchQueuedBytesMin && bytes > parts_.watchers.queue_limit());
}

size_t WatchSession::check_permissions() {
  if (watch_stream_ == nullptr) return 0;
  permissions_checked_at_ = parts_.access.changes();
  const bool may_read_all = parts_.access.keeps_read_rights(caller_, &rights_version_) ||
                            parts_.access.check_keys(caller_, auth::Right::kRead, {watched_key_, watched_end_}).ok();
  if (may_read_all && denied_.empty()) return 0;
  struct Ended {
    int64_t id;
    Status why;
  };
  std::vector<Ended> ended;
  size_t count = 0;
  parts_.watchers.hub().for_each(watch_stream_, [&](int64_t id, const mvcc::RangeKey& range) {
    ++count;
    Status allowed = parts_.access.check_keys(caller_, auth::Right::kRead, {range.begin, range.range_end});
    if (allowed.ok() && has_missed(id)) allowed = auth::errors::denied();
    if (!allowed.ok()) ended.push_back({id, std::move(allowed)});
  });
  denied_.clear();
  for (const Ended& watcher : ended) {
    // Clients give up a cancelled watch for good, but log in again and resume it when its stream ends.
    if (!parts_.watchers.hub().cancel(watch_stream_, watcher.id) || needs_new_login(watcher.why)) continue;
    const std::string reason = cancel_reason(watcher.why);
    send(head({.header = current_header(), .watch_id = watcher.id, .canceled = true, .cancel_reason = reason}), nullptr, 0);
  }
  // A lost login affects all watchers. The end also reaches clients that ignore a cancellation which they did not request.
  if (count > 0 && ended.size() == count) stream_->end(Status(Code::kUnavailable, std::string(ended.front().why.text())));
  return count;
}

void WatchSession::extend_watched(const mvcc::RangeKey& range) {
  constexpr std::string_view kEndOfKeys("\0", 1);
  if (watched_key_.empty() || range.begin < watched_key_) watched_key_ = range.begin;
  if (watched_end_ == kEndOfKeys) return;
  if (range.open_end() || range.range_end > watched_end_) watched_end_ = range.range_end;
  if (watched_end_ != kEndOfKeys && range.begin >= watched_end_) watched_end_.assign(range.begin).push_back('\0');
}

// Between a permission change and check_permissions(), forbidden events are withheld, and so is everything after them.
bool WatchSession::may_deliver(int64_t watch_id) {
  if (has_missed(watch_id)) return false;
  const std::optional<mvcc::RangeKey> range = parts_.watchers.hub().range_of(watch_stream_, watch_id);
  if (!range || parts_.access.check_keys(caller_, auth::Right::kRead, {range->begin, range->range_end}).ok()) return true;
  denied_.push_back(watch_id);
  return false;
}

bool WatchSession::has_missed(int64_t watch_id) const { return std::ranges::find(denied_, watch_id) != denied_.end(); }

bool WatchSession::accepts(const mvcc::WatchBody& body) {
  if (body->size() <= rpc::kStreamWholeBytesMax) return true;
  const rpc::MemoryAccount* account = stream_->context().connection;
  if (std::exchange(room_, nullptr) != nullptr || !lacks_room(parts_.watchers, account)) return true;
  if (std::exchange(awaits_room_, true)) return false;
  const std::weak_ptr<WatchSession> weak = weak_from_this();
  const auto granted = [weak](rpc::ResponseQueue::Grant room) {
    if (const auto self = weak.lock()) self->on_room(std::move(room));
  };
  rpc::ResponseQueue::wait(*account, body->size(), [weak] { return !weak.expired(); }, granted);
  return false;
}

// The room is given up after a while, because the watcher that needed it may have been cancelled.
void WatchSession::on_room(std::shared_ptr<const void> room) {
  awaits_room_ = false;
  room_ = std::move(room);
  const auto expire = [weak = weak_from_this(), unused = std::weak_ptr<const void>(room_)] {
    if (const auto self = weak.lock(); self != nullptr && !unused.expired()) self->room_.reset();
  };
  parts_.environment.loop.after(rpc::kStallTime, expire);
  drained();
}

void WatchSession::events(const mvcc::WatchEvents& events) {
  if (permissions_checked_at_ != parts_.access.changes() && !may_deliver(events.watch_id)) return;
  const wire::WatchHead head{.header = parts_.consensus.header(events.revision), .watch_id = events.watch_id};
  std::string prefix;
  wire::append(head, prefix);
  const size_t bytes_max = parts_.config.max_request_bytes + cluster::kRequestOverheadBytes;
  if (events.fragment && events.count > 1 && prefix.size() + events.body->size() >= bytes_max) {
    return send_in_fragments(events, head);
  }
  send(std::move(prefix), events.body, events.count);
}

void WatchSession::send_in_fragments(const mvcc::WatchEvents& events, wire::WatchHead head) {
  const size_t bytes_max = parts_.config.max_request_bytes + cluster::kRequestOverheadBytes;
  std::string prefix;
  head.fragment = true;
  wire::append(head, prefix);
  std::string_view left = *events.body;
  while (!left.empty()) {
    size_t bytes = 0, count = 0;
    while (bytes < left.size()) {
      const size_t next = wire::first_watch_event(left.substr(bytes)).size();
      if (count > 0 && prefix.size() + bytes + next >= bytes_max) break;
      bytes += next;
      ++count;
    }
    if (bytes == left.size()) {
      prefix.clear();
      head.fragment = false;
      wire::append(head, prefix);
    }
    send(prefix, std::make_shared<const std::string>(left.substr(0, bytes)), count);
    left.remove_prefix(bytes);
  }
}

void WatchSession::long_events(const mvcc::LongWatchEvents& events) {
  if (permissions_checked_at_ != parts_.access.changes() && !may_deliver(events.watch_id)) return;
  parts_.watchers.arm_long_revision_timer();
  wire::WatchHead head{.header = parts_.consensus.header(events.revision), .watch_id = events.watch_id};
  const mvcc::WatchPages& pages = *events.pages;
  const size_t bytes_max = parts_.config.max_request_bytes + cluster::kRequestOverheadBytes;
  size_t begin = 0;
  if (events.fragment && pages.bytes() >= bytes_max) {
    head.fragment = true;
    size_t bytes = 0;
    for (size_t page = 0; page < pages.pages(); bytes += pages.page_bytes(page++)) {
      if (bytes == 0 || bytes + pages.page_bytes(page) < bytes_max) continue;
      send_pages(head, events.pages, std::exchange(begin, page), page);
      bytes = 0;
    }
    head.fragment = false;
  }
  send_pages(head, events.pages, begin, pages.pages());
}

void WatchSession::send_pages(const wire::WatchHead& head, const std::shared_ptr<const mvcc::WatchPages>& pages, size_t begin,
                              size_t end) {
  FAILPOINT(beforeSendWatchResponse);
  std::string prefix;
  wire::append(head, prefix);
  const rpc::MemoryAccount* account = stream_->context().connection;
  auto events = std::make_unique<PagedEvents>(parts_.turns, parts_.watchers, account ? account->shared_from_this() : nullptr,
                                              mvcc::PageReader(pages, begin, end));
  count_sent();
  (void)stream_->try_write_long(prefix, std::move(events));
  count_queued(prefix.size(), pages->count() * (end - begin) / pages->pages());
}

void WatchSession::progress(int64_t watch_id, int64_t revision) {
  const bool is_for_all = watch_id == mvcc::WatchHub::kAllWatchers;
  if (is_for_all ? !denied_.empty() : has_missed(watch_id)) return;
  send(head({.header = parts_.consensus.header(revision), .watch_id = watch_id}), nullptr, 0);
}

void WatchSession::compacted(int64_t watch_id, int64_t compact_revision) {
  send(
      head(
          {.header = parts_.consensus.header(0), .watch_id = watch_id, .canceled = true, .compact_revision = compact_revision}),
      nullptr, 0);
}

// Clients give up a cancelled watch for good, but resume it at another member when its stream ends. The end is posted, because
// it calls back into the hub.
void WatchSession::failed(int64_t, const Status& error) {
  parts_.environment.loop.post([stream = stream_, error] { stream->end(error); });
}

double WatchSession::pending_events() {
  count_sent();
  return queue_bytes_ > 0 ? queue_events_ : 0;
}

void WatchSession::drained() {
  count_sent();
  if (watch_stream_ != nullptr) parts_.watchers.hub().drained(watch_stream_);
}

// --- progress by time ---

// The stream's progress timer runs while at least one watcher has asked for progress notifications.
void WatchSession::arm_progress() {
  if (progress_timer_ != base::kNoTimer) return;
  progress_timer_ = parts_.environment.loop.after(parts_.watchers.next_progress_interval(), [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->tick_progress();
  });
}

void WatchSession::tick_progress() {
  progress_timer_ = base::kNoTimer;
  if (watch_stream_ == nullptr) return;
  const base::Clock& clock = parts_.environment.loop.clock();
  const base::Instant before = clock.now();
  parts_.watchers.hub().tick_progress(watch_stream_);
  parts_.environment.metrics.watch_progress_duration.observe_ns((clock.now() - before).count());
  if (parts_.watchers.hub().wants_ticks(watch_stream_)) arm_progress();
}

}  // namespace member
