// GET with ?watch: changes as server-sent events. An event's id is the revision up to which all changes were sent, so a client
// that reconnects with Last-Event-ID misses nothing; only the last event of a transaction has an id. While idle, bare ids keep
// the connection alive and the position current. If the history after that id is compacted, a reconnecting client gets 410, and
// a lagging one gets a final `compacted` event.
#include "member/errors.h"
#include "mvcc/request.h"
#include "mvcc/store.h"
#include "net/spawn.h"
#include "net/timer_wait.h"
#include "rpc.pb.h"
#include "rpc/shared_response.h"
#include "web/rest/rest_request.h"
#include "web/source_reader.h"
#include "wire/etcd_errors.h"
#include "wire/json.h"

namespace web {

using base::Code;
using base::Result;
using base::Status;
using SitePtr = std::shared_ptr<RestSite>;

namespace {

constexpr auto kProgressInterval = std::chrono::seconds(15);  // proxies and browsers close idle streams after 30 to 60 s

struct EventFeed {
  EventFeed(SitePtr s, RestRequestPtr r, int64_t start)
      : site(std::move(s)), request(std::move(r)), start_revision(start), progress_timer(site->home) {
    ++site->event_streams;
  }
  ~EventFeed() { --site->event_streams; }
  EventFeed(const EventFeed&) = delete;
  EventFeed& operator=(const EventFeed&) = delete;

  const SitePtr site;
  const RestRequestPtr request;
  const int64_t start_revision;
  std::shared_ptr<rpc::LocalStream> stream;
  asio::steady_timer progress_timer;
};

// Turns "rpc error: code = PermissionDenied desc = etcdserver: permission denied" back into a Status.
Status parse_cancel_reason(const std::string& text) {
  const std::optional<Status> refusal = wire::parse_rpc_error(text);
  if (!refusal) return Status(Code::kInvalidArgument, text);
  return refusal->code() == Code::kPermissionDenied ? *refusal : Status(Code::kUnauthenticated, std::string(refusal->text()));
}

std::string status_event(std::string_view type, const Status& status, int64_t compact_revision) {
  base::JsonWriter json;
  json.begin_object().bytes_field("message", status.text());
  if (compact_revision != 0) json.field("compact_revision", compact_revision);
  return "event: " + std::string(type) + "\ndata: " + json.end_object().take() + "\n\n";
}

std::string id_line(int64_t revision) { return "id: " + std::to_string(revision) + "\n"; }

// Prints a response as events. Only the last event of a revision advances the client's position. With `is_part`, the response
// goes on, so its last event is left out: it may not be the last of its revision.
std::string print_events(const etcdserverpb::WatchResponse& response, bool is_part = false) {
  if (response.events_size() == 0) return is_part ? std::string() : id_line(response.header().revision()) + "\n";
  std::string out;
  for (int i = 0; i < response.events_size() - (is_part ? 1 : 0); ++i) {
    const mvccpb::Event& event = response.events(i);
    const int64_t revision = event.kv().mod_revision();
    const bool last = i + 1 == response.events_size() || response.events(i + 1).kv().mod_revision() != revision;
    const bool put = event.type() == mvccpb::Event::PUT;
    if (last) out += id_line(revision);
    out += put ? "event: put\ndata: " : "event: delete\ndata: ";
    wire::KeyValue pair;
    pair.key = event.kv().key();
    pair.value = event.kv().value();
    pair.create_revision = event.kv().create_revision();
    pair.mod_revision = revision;
    pair.version = event.kv().version();
    pair.lease = event.kv().lease();
    base::JsonWriter json(base::JsonEscaping(), std::move(out));
    write_pair(pair, put, json);
    out = json.take() + "\n\n";
  }
  return out;
}

std::string create_request(const RestRequest& request, int64_t start_revision) {
  etcdserverpb::WatchRequest message;
  etcdserverpb::WatchCreateRequest& create = *message.mutable_create_request();
  if (request.is_range()) {
    KeySpan span = span_of_prefix(request.key);
    create.set_key(std::move(span.begin));
    create.set_range_end(std::move(span.end));
  } else {
    create.set_key(request.key);
  }
  create.set_start_revision(start_revision);
  return message.SerializeAsString();
}

std::string progress_request() {
  etcdserverpb::WatchRequest message;
  message.mutable_progress_request();
  return message.SerializeAsString();
}

// Requests progress periodically; each response is sent as a bare id.
asio::awaitable<void> keep_alive(std::shared_ptr<EventFeed> feed) {
  while (!feed->stream->closed()) {
    feed->progress_timer.expires_after(kProgressInterval);
    co_await net::await_expiry(feed->progress_timer);
    if (feed->stream->closed()) co_return;
    const Status sent = co_await feed->stream->send(progress_request());
    if (!sent.ok()) co_return;
  }
}

// Appends the events of a WatchResponse to `out`. Returns false if the watch has ended.
bool append_watch_response(const std::string& bytes, std::string* out) {
  etcdserverpb::WatchResponse response;
  if (!response.ParseFromString(bytes)) return false;
  if (!response.canceled()) {
    *out += print_events(response);
    return true;
  }
  const int64_t compacted = response.compact_revision();
  *out += compacted != 0 ? status_event("compacted", mvcc::errors::compacted(), compacted)
                         : status_event("error", parse_cancel_reason(response.cancel_reason()), 0);
  return false;
}

// Waits until the watch is created and sends the HTTP headers. Returns false if it sent an error, or the client is gone.
asio::awaitable<bool> start_response(std::shared_ptr<EventFeed> feed) {
  const std::optional<std::string> first = co_await feed->stream->receive();
  const RestRequest& request = *feed->request;
  etcdserverpb::WatchResponse created;
  if (!first || !created.ParseFromString(*first)) {
    request.fail(first ? mvcc::errors::malformed() : feed->stream->status());
    co_return false;
  }
  if (created.canceled()) {
    request.fail(parse_cancel_reason(created.cancel_reason()));
    co_return false;
  }
  if (feed->start_revision > 0 && feed->start_revision < feed->site->parts.store.compact_revision()) {
    request.fail(mvcc::errors::compacted());
    co_return false;
  }
  rpc::Metadata headers = request.stream_headers("text/event-stream");
  headers.add("X-Accel-Buffering", "no");
  request.call->begin(200, std::move(headers));
  std::string preamble = feed->start_revision == 0 ? id_line(created.header().revision()) + "\n" : ":\n\n";
  const Status written = co_await request.call->write(std::move(preamble));
  co_return written.ok();
}

// Prints the next fields of a long WatchResponse. `unsent` keeps the last event, whose id depends on the one that follows.
asio::awaitable<Result<std::string>> print_next_events(RestRequestPtr request, std::shared_ptr<SourceReader> reader,
                                                       std::string* unparsed, std::unique_ptr<rpc::SharedResponse>* unsent) {
  const Result<std::string> fields = co_await read_fields(request, reader, unparsed, /*awaits_room=*/false);
  if (!fields.ok()) co_return fields.status();
  etcdserverpb::WatchResponse part;
  const Result<std::string> kept = *unsent ? (*unsent)->take(SIZE_MAX) : Result<std::string>(std::string());
  if (!kept.ok()) co_return kept.status();
  if (!part.ParseFromString(*kept + *fields)) co_return mvcc::errors::malformed();
  std::string out = print_events(part, /*is_part=*/reader->left() > 0);
  if (part.events_size() > 1) part.mutable_events()->DeleteSubrange(0, part.events_size() - 1);
  unsent->reset();
  if (reader->left() > 0)
    *unsent = std::make_unique<rpc::SharedResponse>(*request->http().connection, part.SerializeAsString());
  co_return out;
}

// Sends the events of a long WatchResponse as they are read.
asio::awaitable<Status> send_long_response(std::shared_ptr<EventFeed> feed, std::unique_ptr<rpc::Source> source) {
  const auto reader = std::make_shared<SourceReader>(feed->site->home.get_executor(), std::move(source), feed->request->http());
  std::unique_ptr<rpc::SharedResponse> unsent;
  std::string unparsed;
  while (reader->left() > 0) {
    Result<std::string> out = co_await print_next_events(feed->request, reader, &unparsed, &unsent);
    if (!out.ok()) co_return out.status();
    Status written = co_await feed->request->call->write(std::move(*out));
    if (!written.ok()) co_return written;
  }
  co_return Status();
}

asio::awaitable<void> send_events(std::shared_ptr<EventFeed> feed) {
  std::string create = create_request(*feed->request, feed->start_revision);
  (void)co_await feed->stream->send(std::move(create));
  const bool started = co_await start_response(feed);
  if (started) net::spawn(feed->site->home.get_executor(), "rest events keepalive", keep_alive(feed));
  for (bool more = started; more;) {
    std::optional<rpc::LocalAnswer> answer = co_await feed->stream->receive_in_chunks();
    std::string out;
    if (!answer) {
      more = false;
      out = status_event("error", feed->stream->status(), 0);
    } else if (answer->source != nullptr) {
      const Status sent = co_await send_long_response(feed, std::move(answer->source));
      more = sent.ok();
      if (!more) out = status_event("error", sent, 0);
    } else {
      more = append_watch_response(answer->message, &out);
    }
    const Status written = co_await feed->request->call->write(std::move(out));
    more = more && written.ok();
  }
  if (started) feed->request->call->end();
  feed->stream->cancel(Status(Code::kCancelled, "context canceled"));
  feed->progress_timer.cancel();
}

// The revision to begin with; 0: now.
Result<int64_t> read_start_revision(const RestRequest& request) {
  const std::string_view last = request.http().headers.find("last-event-id");
  if (last.empty()) return read_number(request.target, "rev", 0);
  Target header;
  header.query.emplace_back("Last-Event-ID", last);
  const Result<int64_t> last_id = read_number(header, "Last-Event-ID", 0);
  if (!last_id.ok()) return last_id;
  if (*last_id == INT64_MAX) return Status(Code::kInvalidArgument, "Last-Event-ID takes a revision");
  return *last_id + 1;
}

}  // namespace

void serve_events(SitePtr site, RestRequestPtr request) {
  const Result<int64_t> start = read_start_revision(*request);
  if (!start.ok()) return request->fail(start.status());
  if (site->event_streams >= kEventStreamsMax) return request->fail(member::errors::too_many_requests());
  const auto feed = std::make_shared<EventFeed>(site, request, *start);
  feed->stream = site->calls.open("/etcdserverpb.Watch/Watch", rest_caller(*request));
  request->call->on_closed([stream = feed->stream] { stream->cancel(Status(Code::kCancelled, "context canceled")); });
  net::spawn(site->home.get_executor(), "rest events", send_events(feed));
}

}  // namespace web
