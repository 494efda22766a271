#include "proxy/grpc/watch_hub.h"

#include <utility>
#include <vector>

#include "client/client.h"
#include "net/spawn.h"
#include "rpc/client/client_response.h"
#include "wire/etcd_errors.h"

namespace proxy::grpc {

namespace pb = etcdserverpb;
using base::Code;
using base::Result;
using base::Status;

namespace {

constexpr size_t kProgressAskedMax = 16;  // per client; further requests are dropped, as a member does
constexpr int kProgressRoundsMax = 4;
constexpr std::string_view kRangeMethod = "/etcdserverpb.KV/Range";
constexpr base::Duration kPermissionRetryPause = std::chrono::milliseconds(100);  // while no member is reachable
constexpr base::Duration kCatchUpPollInterval = std::chrono::milliseconds(5);     // shorter than a paused feed's, to get a turn

// The key under which a feed is shared: the watch request and the token. The member checks the permissions of the client that
// created a watch for as long as it is open, so only clients with the same token may share it.
std::string feed_key(pb::WatchCreateRequest request, const rpc::CallContext& context) {
  request.clear_start_revision();
  request.clear_progress_notify();
  request.clear_watch_id();
  std::string out = request.SerializeAsString();
  for (const std::string_view name : {"token", "authorization"}) {
    out.append(1, '\0').append(context.metadata->find(name));
  }
  return out;
}

// Clients give up a refused watch for good, but log in again and resume when their stream ends. A stream without watches gets
// the refusal, so that a client with a bad token does not reconnect in a loop.
Status end_for_expired_token(bool has_watches, std::string_view refusal) {
  return has_watches && wire::etcd_errors::kInvalidToken.matches(refusal)
             ? Status(Code::kUnavailable, std::string(wire::etcd_errors::kInvalidToken.text))
             : Status();
}

}  // namespace

WatchHub::WatchHub(asio::io_context& loop, Members& members, const KeySpace& keys, base::metrics::Registry& registry)
    : loop_(loop),
      members_(members),
      keys_(keys),
      coalesced_(registry, "etcd_grpc_proxy_watchers_coalescing_total", "Watchers that share another's upstream watch."),
      shared_answers_(registry, "etcd_grpc_proxy_events_coalescing_total", "Responses saved by sharing watches.") {}

void WatchHub::count() { coalesced_.set(static_cast<double>(watches_ - std::min(watches_, feeds_.size()))); }

void WatchHub::forget_if_over(const std::string& subject) {
  const auto known = feeds_.find(subject);
  if (known != feeds_.end() && known->second->state() == WatchFeed::State::kOver) feeds_.erase(known);
  count();
}

void WatchHub::leave(Session::Watch watch) {
  watch.feed->remove(watch.place);
  --watches_;
  forget_if_over(watch.subject);
}

asio::awaitable<Status> WatchHub::serve(std::shared_ptr<rpc::ServerStream> client) {
  Session session;
  session.client = client;
  session.writer = std::make_shared<WatchWriter>(client);
  session.end = std::make_shared<Session::End>(loop_);
  session.end->session = &session;
  client->on_closed([end = session.end] {
    if (const std::shared_ptr<WatchFeed> opening = end->opening.lock()) opening->end();
    end->came.notify();
  });
  Status status;
  while (status.ok()) {
    Result<std::optional<std::string>> message = co_await client->read();
    status = message.status();
    if (!status.ok()) break;
    if (!message->has_value()) {  // The client has half-closed, but still receives events.
      co_await session.end->came.wait();
      message = co_await client->read();  // gets the final status
      status = message.status();
      break;
    }
    pb::WatchRequest request;
    std::string bytes = std::move(**message);
    if (!keys_.to_members("/etcdserverpb.Watch/Watch", bytes) || !request.ParseFromString(bytes)) {
      status = Status(Code::kInternal, "grpc: failed to unmarshal the received message");
    } else if (request.has_create_request()) {
      status = co_await create(session, request.create_request());
    } else if (request.has_cancel_request()) {
      cancel(session, request.cancel_request().watch_id());
    } else if (request.has_progress_request()) {
      if (session.watches.empty() || session.progress_asked == kProgressAskedMax) continue;
      ++session.progress_asked;
      net::spawn(loop_.get_executor(), "progress", answer_progress(session.end, feeds_except(session, FeedsByWatch())));
    }
  }
  session.end->session = nullptr;
  for (const auto& [id, watch] : session.watches) leave(watch);
  co_return status;
}

WatchHub::FeedsByWatch WatchHub::feeds_except(const Session& session, const FeedsByWatch& known) {
  FeedsByWatch others;
  for (const auto& [id, watch] : session.watches) {
    const auto found = known.find(id);
    if (found == known.end() || found->second != watch.feed) others.emplace(id, watch.feed);
  }
  return others;
}

// Asks the members, because a feed without events does not know the current revision. The client applies the answer to all its
// watches, so each further round asks for those that were added meanwhile.
asio::awaitable<void> WatchHub::answer_progress(std::shared_ptr<Session::End> end, FeedsByWatch to_ask) {
  FeedsByWatch asked;
  for (int round = 0; round < kProgressRoundsMax && !to_ask.empty(); ++round) {
    std::vector<std::pair<std::shared_ptr<WatchFeed>, uint64_t>> questions;
    for (const auto& entry : to_ask) {
      const std::shared_ptr<WatchFeed> feed = entry.second;
      co_await feed->decided();
      if (round > 0 && feed->waits_for_future()) continue;
      asked[entry.first] = feed;
      questions.emplace_back(feed, feed->ask_progress());
    }
    for (const auto& [feed, question] : questions) {
      co_await feed->answered(question);
      // Events may come before the answer, with a header above the last of them. Progress must not fall below that header.
      while (feed->state() == WatchFeed::State::kOpen && (!feed->is_current() || feed->seen() < feed->header().revision())) {
        co_await feed->answered(feed->ask_progress());
      }
    }
    if (end->session == nullptr) co_return;
    to_ask = feeds_except(*end->session, asked);
  }
  --end->session->progress_asked;
  send_progress(*end->session, asked);
}

void WatchHub::send_progress(const Session& session, const FeedsByWatch& asked) {
  std::map<int64_t, pb::ResponseHeader> reached;
  for (const auto& [id, feed] : asked) {
    const auto watch = session.watches.find(id);
    if (watch == session.watches.end() || watch->second.feed != feed || !feed->has_opened()) continue;
    reached[id] = feed->header();
    reached[id].set_revision(feed->seen());
  }
  session.writer->write_progress(reached);
}

void WatchHub::cancel(Session& session, int64_t id) {
  const auto found = session.watches.find(id);
  if (found == session.watches.end()) return;
  const Session::Watch watch = found->second;
  session.watches.erase(found);
  pb::WatchResponse response;
  *response.mutable_header() = watch.feed->header();
  leave(watch);
  session.writer->cancel(id, std::move(response));
}

std::function<void()> WatchHub::forget_when_cancelled(const Session& session, int64_t id) {
  return [this, end = session.end, id] {
    if (end->session == nullptr) return;
    if (const auto node = end->session->watches.extract(id)) leave(node.mapped());
  };
}

asio::awaitable<Status> WatchHub::refuse(Session& session, const WatchFeed& feed, std::string reason) {
  pb::WatchResponse response;
  *response.mutable_header() = feed.header();
  response.set_created(true);
  response.set_canceled(true);
  response.set_cancel_reason(std::move(reason));
  return session.writer->refuse(std::move(response));
}

// Has a member check that the client may read the range. The header gives the member's revision.
asio::awaitable<Result<pb::ResponseHeader>> WatchHub::ask_permission(const Session& session,
                                                                     const pb::WatchCreateRequest& request) {
  pb::RangeRequest range;
  range.set_key(request.key());
  range.set_range_end(request.range_end());
  range.set_serializable(true);
  range.set_count_only(true);
  range.set_limit(1);
  const std::string question = range.SerializeAsString();
  Result<std::string> answer = std::string();
  for (bool running = true; running;) {
    std::string bytes = question;
    rpc::CallOptions options = Members::options_for(session.client->context());
    answer = co_await members_.channel().unary(kRangeMethod, std::move(bytes), std::move(options));
    const bool is_transient = answer.status().code() == Code::kUnavailable || rpc::is_stream_reset(answer.status());
    if (!is_transient || session.client->closed()) break;
    running = co_await members_.pause(kPermissionRetryPause);
  }
  if (!answer.ok()) co_return answer.status();
  pb::RangeResponse response;
  if (!response.ParseFromString(*answer)) co_return Status(Code::kInternal, "cannot parse the member's response");
  co_return response.header();
}

// Also returns ok if the client's stream has ended meanwhile; the next read reports why.
asio::awaitable<Status> WatchHub::create(Session& session, pb::WatchCreateRequest request) {
  session.last_write = request.start_revision() == 0 ? members_.last_write() : LastWrite();
  // A watch that starts in the past brings events at once, and they would pile up here while the client is behind.
  while (request.start_revision() > 0 && session.writer->is_behind()) {
    const bool running = co_await members_.pause(kCatchUpPollInterval);
    if (!running || session.client->closed()) co_return Status();
  }
  if (request.key().empty()) request.set_key(std::string(1, '\0'));
  int64_t id = request.watch_id();
  if (const auto taken = session.watches.find(id); id != 0 && taken != session.watches.end()) {
    co_return co_await refuse(session, *taken->second.feed, "mvcc: duplicate watch ID provided on the WatchStream");
  }
  while (session.watches.contains(session.next_id)) ++session.next_id;
  if (id == 0) id = session.next_id;  // consumed only if the watch is created
  // Let a member reject an invalid revision.
  if (request.start_revision() < 0) co_return co_await found(session, id, std::move(request), std::string());
  const std::string subject = feed_key(request, session.client->context());
  for (;;) {
    const auto known = feeds_.find(subject);
    if (known == feeds_.end()) co_return co_await found(session, id, std::move(request), subject);
    const std::shared_ptr<WatchFeed> feed = known->second;
    co_await feed->decided();
    if (feed->state() == WatchFeed::State::kOver) {
      forget_if_over(subject);
      if (session.client->closed()) co_return Status();
      continue;
    }
    const Result<pb::ResponseHeader> allowed = co_await ask_permission(session, request);
    if (!allowed.ok() && allowed.status().code() == Code::kUnavailable) co_return allowed.status();
    const Status expired = end_for_expired_token(!session.watches.empty(), allowed.status().text());
    if (!expired.ok()) co_return expired;
    if (!allowed.ok()) co_return co_await refuse(session, *feed, client::rpc_error_text(allowed.status()));
    if (feed->state() == WatchFeed::State::kOver) continue;
    const int64_t now =
        std::max(session.last_write.revision_for(*allowed, members_.now()), feed->is_current() ? feed->seen() : 0);
    const int64_t next = request.start_revision() > 0 ? request.start_revision() : now + 1;
    if (!feed->may_join(next)) {
      if (next != now + 1) co_return co_await found(session, id, std::move(request), std::string());
      // A feed that starts now is the better one to share, unless another client has just created one.
      if (const auto shared = feeds_.find(subject); shared != feeds_.end() && shared->second == feed) feeds_.erase(shared);
      continue;
    }
    Listener listener{session.writer, id, forget_when_cancelled(session, id)};
    session.watches[id] = Session::Watch{feed, feed->add(std::move(listener)), subject};
    session.consume_id(id);
    ++watches_;
    count();
    pb::ResponseHeader header = *allowed;
    header.set_revision(now);
    session.writer->open(id, next, request.progress_notify(), header);
    co_return Status();
  }
}

// Creates a new feed. `subject` is the key under which it is shared; empty for a feed that is catching up and stays private.
asio::awaitable<Status> WatchHub::found(Session& session, int64_t id, pb::WatchCreateRequest request, std::string subject) {
  const auto feed = std::make_shared<WatchFeed>(loop_, members_, keys_, request, session.client->context(), shared_answers_);
  if (!subject.empty()) feeds_[subject] = feed;
  const std::function<void()> cancelled = forget_when_cancelled(session, id);
  Listener founder{session.writer, id, cancelled, session.last_write};
  session.watches[id] = Session::Watch{feed, feed->add(std::move(founder)), subject};
  ++watches_;
  session.end->opening = feed;
  net::spawn(loop_.get_executor(), "watch feed", feed->run());
  co_await feed->decided();
  session.end->opening.reset();
  if (feed->has_opened()) {
    session.consume_id(id);
    count();
    co_return Status();
  }
  cancelled();
  pb::WatchResponse response = feed->first_answer();
  if (!response.canceled()) co_return Status();
  const Status expired = end_for_expired_token(!session.watches.empty(), response.cancel_reason());
  if (!expired.ok()) co_return expired;
  co_return co_await session.writer->refuse(std::move(response));
}

}  // namespace proxy::grpc
