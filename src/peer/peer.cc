#include "peer/peer.h"

#include <absl/time/time.h>

#include <algorithm>

#include "base/brief_log.h"
#include "base/bytes.h"
#include "base/log.h"
#include "base/read_time.h"

namespace peer {
namespace {

using base::Code;
using base::NodeId;
using base::Result;
using base::Status;

// etcd's names of the streams in its lines.
const char* stream_name(Channel channel) { return channel == Channel::kAppend ? "stream MsgApp v2" : "stream Message"; }

// Takes a pointer out of a list again.
template <class T>
class Listed {
 public:
  Listed(std::vector<T*>& list, T* item) : list_(list), item_(item) { list_.push_back(item_); }
  ~Listed() { std::erase(list_, item_); }
  Listed(const Listed&) = delete;
  Listed& operator=(const Listed&) = delete;

 private:
  std::vector<T*>& list_;
  T* const item_;
};

// The time in the response to a probe: {"OK":true,"Now":"2026-11-22T16:52:52.123456789Z"}, or with an offset.
std::optional<absl::Time> probe_time(std::string_view body) {
  constexpr std::string_view kKey = R"("Now":")";
  const size_t at = body.find(kKey);
  if (at == std::string_view::npos) return std::nullopt;
  body.remove_prefix(at + kKey.size());
  absl::Time time;
  if (!absl::ParseTime(absl::RFC3339_full, std::string(body.substr(0, body.find('"'))), &time, nullptr)) return std::nullopt;
  return time;
}

// The brief log reports a peer's exit once, when the member finds it unreachable.
bool is_closed_by_peer(const Status& status) {
  return status.cause() == base::Cause::kEndOfStream || status.cause() == base::Cause::kConnectionReset;
}

std::string stream_state(NodeId remote) { return "stream from " + base::hex(remote.value()); }

// A stream request was answered with 412; `body` says why. Start scripts wait for these lines of etcd's.
Status log_stream_refusal(const Identity& us, NodeId remote, const std::string& their_cluster, std::string_view body) {
  const std::string reason(body.substr(0, body.find('\n')).substr(0, 256));
  if (reason == kClusterIdMismatch) {
    base::log::warn("request sent was ignored by remote peer due to cluster ID mismatch",
                    {{"remote-peer-id", base::hex(remote.value())},
                     {"remote-peer-cluster-id", their_cluster},
                     {"local-member-id", base::hex(us.self.value())},
                     {"local-member-cluster-id", base::hex(us.cluster_id)},
                     {"error", reason}, base::log::begins(stream_state(remote))});
  } else if (reason == kIncompatibleVersion) {
    base::log::warn(
        "request sent was ignored by remote peer due to server version incompatibility",
        {{"local-member-id", base::hex(us.self.value())}, {"remote-peer-id", base::hex(remote.value())}, {"error", reason},
         base::log::begins(stream_state(remote))});
  }
  return Status(Code::kUnavailable, reason.empty() ? "unhandled stream status Precondition Failed" : reason);
}

void log_lost_answer(const std::string& peer) {
  base::log::warn("lost the connection after sending a whole database snapshot; assuming that it arrived",
                  {{"remote-peer-id", peer}});
}

}  // namespace

// One stream that the other side opened, and what waits for it.
struct Peer::Writer {
  Writer(Shared& s, Channel c, std::shared_ptr<Outlet> o)
      : shared(s), channel(c), outlet(std::move(o)), frames(c), wake(s.loop) {}
  ~Writer() { shared.timers.disarm(commit_due); }
  Shared& shared;
  const Channel channel;
  const std::shared_ptr<Outlet> outlet;
  FrameWriter frames;
  net::Wake wake;
  std::deque<raft::Message> queue;
  size_t queue_bytes = 0;
  std::string out;                      // frames of messages that are no longer in the queue
  std::optional<raft::Message> commit;  // an append without entries, which may be left out for the next one
  base::Instant committed{};            // when there was such a one
  bool goes_on = false;                 // the next entries came soon after it
  net::Timer commit_due{[](void* at) { static_cast<Writer*>(at)->tell_commit(); }, this};
  bool beat = false;     // a link heartbeat is due
  bool writing = false;  // and may wait for long
  bool ended = false;    // what waits is still sent: a member that was removed hears of it so

  std::pair<base::Term, base::Index> first_entry;  // the leader's term and the range of the newest append with entries
  base::Index last_entry;

  bool idle() const { return queue.empty() && out.empty(); }

  // A leader repeats a probe with every heartbeat. On a slow link the copies would queue up behind the first.
  bool is_still_sending(const raft::Message& append) const {
    return !append.entries.empty() && std::pair(append.term, append.entries.front().index) == first_entry &&
           append.entries.back().index <= last_entry && (writing || !idle());
  }

  void record_append(const raft::Message& append) {
    if (append.entries.empty()) return;
    first_entry = {append.term, append.entries.front().index};
    last_entry = append.entries.back().index;
  }

  void make_frames() {
    while (!queue.empty() && out.size() < kWriteBytes) {
      queue_bytes -= held_bytes(queue.front());
      frames.append(queue.front(), out);
      queue.pop_front();
    }
  }

  void tell_commit() {
    shared.timers.disarm(commit_due);
    if (!commit) return;
    queue_bytes += held_bytes(*commit);
    queue.push_back(std::move(*commit));
    commit.reset();
    wake.notify();
  }

  void end() {
    tell_commit();
    ended = true;
    if (writing) outlet->cut();
    wake.notify();
  }
};

// A sleep that close() ends.
struct Peer::Pause {
  explicit Pause(Shared& s) : shared(s), wake(s.loop) {}
  ~Pause() { shared.timers.disarm(timer); }
  asio::awaitable<void> wait(base::Duration delay) {
    shared.timers.arm(timer, shared.now() + delay);
    co_await wake.wait();
    shared.timers.disarm(timer);
  }
  Shared& shared;
  net::Wake wake;
  net::Timer timer{[](void* self) { static_cast<Pause*>(self)->wake.notify(); }, this};
};

Peer::Peer(std::shared_ptr<Shared> shared, NodeId id, std::vector<std::string> urls, bool full)
    : shared_(std::move(shared)),
      id_(id),
      urls_(std::move(urls)),
      full_(full),
      series_(shared_->metrics.hold(base::hex(shared_->us.self.value()), base::hex(id.value()))),
      sent_bytes_(shared_->metrics.sent_bytes.with({base::hex(id.value())})),
      received_bytes_(shared_->metrics.received_bytes.with({base::hex(id.value())})) {}

std::string Peer::name() const { return base::hex(id_.value()); }

void Peer::start() {
  if (!full_) return;
  const auto executor = shared_->loop.get_executor();
  (void)shared_->gate.spawn(executor, "peer stream", read_streams(shared_from_this(), Channel::kAppend));
  (void)shared_->gate.spawn(executor, "peer stream", read_streams(shared_from_this(), Channel::kMessage));
  (void)shared_->gate.spawn(executor, "peer probe", probe(shared_from_this()));
}

void Peer::end_streams() {
  for (std::shared_ptr<Writer>& writer : writers_) {
    if (writer != nullptr) writer->end();
    writer.reset();
  }
}

void Peer::close() {
  closed_ = true;
  end_streams();
  pipeline_.clear();
  pipeline_bytes_ = 0;
  for (HttpClient* client : clients_) client->close();
  for (Pause* pause : pauses_) pause->wake.notify();
  if (active_since_) {
    active_since_.reset();
    shared_->metrics.active_peers.with({base::hex(shared_->us.self.value()), name()}).set(0);
  }
}

void Peer::set_urls(std::vector<std::string> urls) {
  urls_ = std::move(urls);
  url_at_ = 0;
  refused_urls_.clear();
}

void Peer::rotate(const std::string& used) {
  if (used == url()) url_at_ = (url_at_ + 1) % urls_.size();
}

asio::awaitable<void> Peer::pause_for(base::Duration delay) {
  Pause pause(*shared_);
  const Listed listed(pauses_, &pause);
  if (!closed_) co_await pause.wait(delay);
}

// --- is it there ------------------------------------------------------------------------------------------------------------

void Peer::set_active() {
  gone_told_ = false;
  refused_urls_.clear();
  if (active_since_ || closed_) return;
  active_since_ = shared_->now();
  base::log::info("peer became active", {{"peer-id", name()}});
  shared_->metrics.active_peers.with({base::hex(shared_->us.self.value()), name()}).set(1);
}

void Peer::set_inactive(const Status& why) {
  if (!active_since_ || closed_) return;
  active_since_.reset();
  base::log::warn("peer became inactive (message send to peer failed)", {{"peer-id", name()}, {"error", why},
                                                                         base::log::hidden()});
  shared_->metrics.active_peers.with({base::hex(shared_->us.self.value()), name()}).set(0);
  shared_->metrics.disconnected_peers.with({base::hex(shared_->us.self.value()), name()}).add();
}

void Peer::report_unreachable() {
  if (unreachable_posted_) return;
  unreachable_posted_ = true;
  asio::post(shared_->loop, [self = shared_from_this()] {
    self->unreachable_posted_ = false;
    if (!self->closed_ && self->shared_->events != nullptr) self->shared_->events->on_unreachable(self->id_);
  });
}

void Peer::count_received_failure() { shared_->metrics.received_failures.with({name()}).add(); }

bool Peer::refuses() const {
  return std::all_of(urls_.begin(), urls_.end(), [this](const std::string& url) { return refused_urls_.contains(url); });
}

// All its connections broke and nobody listens any more: the process is gone, not only slow.
void Peer::tell_if_gone() {
  if (closed_ || !refuses() || gone_told_ || has_writer() || shared_->events == nullptr) return;
  gone_told_ = true;
  shared_->events->on_gone(id_);
}

bool Peer::has_writer() const {
  return std::any_of(writers_.begin(), writers_.end(), [](const auto& writer) { return writer != nullptr && !writer->ended; });
}

bool Peer::is_linked() const {
  const base::Instant now = shared_->now();
  const Timeouts& timeouts = shared_->timeouts;
  return heard_at_ && now - *heard_at_ <= timeouts.read && now - responded_at_ <= timeouts.probe_interval() + kProbeTimeout;
}

// --- what we send -----------------------------------------------------------------------------------------------------------

// Appends have a stream of their own; while it is down they take the other one.
Peer::Writer* Peer::writer_for(const raft::Message& message) {
  Writer* appends = writers_[static_cast<size_t>(Channel::kAppend)].get();
  if (message.type == raft::MessageType::kApp && appends != nullptr) return appends;
  return writers_[static_cast<size_t>(Channel::kMessage)].get();
}

void Peer::send(raft::Message message) {
  if (closed_) return;
  if (Writer* writer = writer_for(message)) return enqueue(*writer, std::move(message));
  post(std::move(message));
}

void Peer::drop(const raft::Message& message) {
  base::log::warn("dropped internal Raft message since sending buffer is full (overloaded network)",
                  {{"message-type", static_cast<uint32_t>(message.type)},
                   {"local-member-id", base::hex(shared_->us.self.value())},
                   {"remote-peer-id", name()},
                   {"remote-peer-active", active_since_.has_value()}});
  shared_->metrics.sent_failures.with({name()}).add();
  report_unreachable();
}

// Whether an append tells nothing that the next one would not.
bool Peer::may_wait(const Writer& writer, const raft::Message& message) const {
  return message.entries.empty() && writer.goes_on && !writer.ended && shared_->now() - asked_ > kAsksRecently;
}

void Peer::enqueue(Writer& writer, raft::Message message) {
  const size_t bytes = held_bytes(message);
  const bool full = writer.queue.size() >= kStreamQueueMessagesMax || writer.queue_bytes + bytes > kStreamQueueBytesMax;
  if (full && !writer.queue.empty()) return drop(message);
  if (message.type == raft::MessageType::kApp) {
    if (writer.is_still_sending(message)) return;
    writer.record_append(message);
    const base::Instant now = shared_->now();
    if (may_wait(writer, message)) {
      if (!writer.commit) shared_->timers.arm(writer.commit_due, now + kCommitWait);
      writer.commit = std::move(message);
      writer.committed = now;
      return;
    }
    if (message.entries.empty()) {
      writer.committed = now;
    } else {
      writer.goes_on = now - writer.committed < kCommitWait;
    }
    if (writer.commit) {
      writer.commit.reset();
      shared_->timers.disarm(writer.commit_due);
    }
  }
  writer.queue_bytes += bytes;
  writer.queue.push_back(std::move(message));
}

// What is short leaves in this turn: a proposal waits for the way there and back. The rest is the stream's own coroutine's.
void Peer::flush() {
  for (const std::shared_ptr<Writer>& writer : writers_) {
    if (writer == nullptr || writer->idle() || writer->writing) continue;
    if (writer->ended || writer->beat || !writer->out.empty() || writer->queue_bytes > kAtOnceBytesMax) {
      writer->wake.notify();
      continue;
    }
    writer->make_frames();
    if (writer->outlet->try_write(writer->out)) {
      sent_bytes_.add(writer->out.size());
      writer->out.clear();
    } else {
      writer->wake.notify();
    }
  }
}

void Peer::attach(Channel channel, std::shared_ptr<Outlet> outlet) {
  if (closed_) return outlet->end();
  std::shared_ptr<Writer>& slot = writers_[static_cast<size_t>(channel)];
  if (slot != nullptr) {
    slot->end();
    report_unreachable();  // What was written to the old stream may be lost.
    base::log::warn("closed TCP streaming connection with remote peer",
                    {{"stream-writer-type", stream_name(channel)},
                     {"local-member-id", base::hex(shared_->us.self.value())},
                     {"remote-peer-id", name()}, base::log::hidden()});
  }
  slot = std::make_shared<Writer>(*shared_, channel, std::move(outlet));
  slot->outlet->on_closed([writer = std::weak_ptr<Writer>(slot)] {
    if (const std::shared_ptr<Writer> still = writer.lock()) still->end();
  });
  base::log::info("established TCP streaming connection with remote peer",
                  {{"stream-writer-type", stream_name(channel)},
                   {"local-member-id", base::hex(shared_->us.self.value())},
                   {"remote-peer-id", name()}});
  set_active();
  (void)shared_->gate.spawn(shared_->loop.get_executor(), "peer writer", write_stream(shared_from_this(), slot));
}

asio::awaitable<void> Peer::write_stream(std::shared_ptr<Peer>, std::shared_ptr<Writer> writer) {
  struct Deadlines {
    explicit Deadlines(Writer& w) : writer(w) {}
    Writer& writer;
    net::Timer beat{[](void* at) {
                      Writer& w = static_cast<Deadlines*>(at)->writer;
                      w.beat = true;
                      w.wake.notify();
                    },
                    this};
    net::Timer stall{[](void* at) { static_cast<Deadlines*>(at)->cut_unless_moving(); }, this};
    // A write also waits for the slices that the connection has queued before it.
    void cut_unless_moving() {
      const base::Instant deadline = writer.outlet->moved_at() + writer.shared.timeouts.write;
      if (deadline <= writer.shared.now()) return writer.outlet->cut();
      writer.shared.timers.arm(stall, deadline);
    }
  } deadlines(*writer);
  net::TimerQueue& timers = shared_->timers;
  timers.arm(deadlines.beat, shared_->now() + shared_->timeouts.heartbeat());
  Status written;
  while (written.ok() && !(writer->ended && writer->idle())) {
    if (writer->idle() && !writer->beat) {
      co_await writer->wake.wait();
      continue;
    }
    if (std::exchange(writer->beat, false)) {
      writer->frames.append_heartbeat(writer->out);
      timers.arm(deadlines.beat, shared_->now() + shared_->timeouts.heartbeat());
    }
    writer->make_frames();
    std::string out = std::exchange(writer->out, std::string());
    sent_bytes_.add(out.size());
    writer->writing = true;
    for (size_t at = 0, size = out.size(); written.ok() && at < size; at += kWriteSliceBytes) {
      timers.arm(deadlines.stall, shared_->now() + shared_->timeouts.write);
      std::string slice = size <= kWriteSliceBytes ? std::exchange(out, std::string()) : out.substr(at, kWriteSliceBytes);
      written = co_await writer->outlet->write(std::move(slice));
    }
    writer->writing = false;
    timers.disarm(deadlines.stall);
  }
  timers.disarm(deadlines.beat);
  std::shared_ptr<Writer>& slot = writers_[static_cast<size_t>(writer->channel)];
  const bool lost = slot == writer;
  if (lost) slot.reset();
  writer->ended = true;
  written.ok() ? writer->outlet->end() : writer->outlet->cut();
  if (!lost || closed_) co_return;
  base::log::warn("lost TCP streaming connection with remote peer", {{"stream-writer-type", stream_name(writer->channel)},
                                                                     {"local-member-id", base::hex(shared_->us.self.value())},
                                                                     {"remote-peer-id", name()}, base::log::hidden()});
  if (!writer->queue.empty()) shared_->metrics.sent_failures.with({name()}).add(writer->queue.size());
  report_unreachable();
  tell_if_gone();
}

// --- POST /raft -------------------------------------------------------------------------------------------------------------

void Peer::post(raft::Message message) {
  // Raft repeats its own messages, but not a client's forwarded request, so those get the bounds of a stream's queue.
  const bool is_request = message.type == raft::MessageType::kProp || message.type == raft::MessageType::kReadIndex;
  const size_t bytes = held_bytes(message);
  const bool fits = pipeline_.size() < kStreamQueueMessagesMax && pipeline_bytes_ + bytes <= kStreamQueueBytesMax;
  if (pipeline_.size() >= kPipelineQueueMax && !(is_request && fits)) {
    shared_->metrics.sent_failures.with({name()}).add();
    return report_unreachable();
  }
  pipeline_bytes_ += bytes;
  pipeline_.push_back(std::move(message));
  if (pipeline_workers_ >= kPipelineWorkersMax) return;
  if (shared_->gate.spawn(shared_->loop.get_executor(), "peer pipeline", work_pipeline(shared_from_this())))
    ++pipeline_workers_;
}

// Sends what waits over one connection, then goes.
asio::awaitable<void> Peer::work_pipeline(std::shared_ptr<Peer>) {
  HttpClient client(shared_->dialer, shared_->timers);
  const Listed listed(clients_, &client);
  while (!closed_ && !pipeline_.empty()) {
    const raft::Message message = std::move(pipeline_.front());
    pipeline_.pop_front();
    pipeline_bytes_ -= held_bytes(message);
    const std::string used = url();
    Status sent;
    if (!client.is_open()) sent = co_await client.open(used, shared_->timeouts.dial);
    if (sent.ok()) sent = co_await post_message(client, message);
    if (closed_) break;
    if (sent.ok()) {
      set_active();
      continue;
    }
    rotate(used);
    set_inactive(sent);
    shared_->metrics.sent_failures.with({name()}).add();
    report_unreachable();
    // One that does not answer gets no more of these; raft sends anew what still matters.
    pipeline_.clear();
    pipeline_bytes_ = 0;
  }
  --pipeline_workers_;
}

bool Peer::report_removal(int status, std::string_view cluster, std::string_view body) const {
  if (!tells_of_removal(shared_->us, status, cluster, body)) return false;
  if (shared_->events != nullptr) shared_->events->on_self_removed();
  return true;
}

asio::awaitable<Status> Peer::post_message(HttpClient& client, const raft::Message& message) {
  std::string body;
  append_message(message, body);
  const size_t bytes = body.size();
  http1::Fields fields = shared_->fields_for(std::nullopt, "application/protobuf");
  Status sent = co_await client.request("POST", "/raft", std::move(fields), bytes, shared_->timeouts.write);
  if (sent.ok()) sent = co_await client.write(std::move(body), shared_->timeouts.write);
  if (!sent.ok()) co_return sent;
  Result<Answer> answer = co_await client.answer(kPipelineTimeout);
  if (!answer.ok()) co_return answer.status();
  sent_bytes_.add(bytes);
  if (answer->status == 204) co_return Status();
  (void)report_removal(answer->status, answer->find("x-etcd-cluster-id"), answer->body);
  const bool version = answer->body.starts_with(kIncompatibleVersion);
  if (answer->status == 412 && (version || answer->body.starts_with(kClusterIdMismatch))) {
    base::log::warn(version ? "request sent was ignored by remote peer due to server version incompatibility"
                            : "request sent was ignored by remote peer due to cluster ID mismatch",
                    {{"remote-peer-id", name()}, {"local-member-cluster-id", base::hex(shared_->us.cluster_id)}});
  }
  co_return Status(Code::kUnavailable, "unexpected http status " + http1::reason_phrase(answer->status) +
                                           " while posting to \"" + url() + "/raft\"");
}

// --- POST /raft/snapshot ----------------------------------------------------------------------------------------------------

void Peer::send_snapshot(raft::Message message, std::unique_ptr<SnapshotBody> body) {
  const bool started = !closed_ && snapshots_ < kSnapshotsToMemberMax &&
                       shared_->gate.spawn(shared_->loop.get_executor(), "peer snapshot",
                                           post_snapshot(shared_from_this(), std::move(message), std::move(body)));
  if (started) {
    ++snapshots_;
    return;
  }
  asio::post(shared_->loop, [shared = shared_, id = id_] {
    if (shared->events != nullptr) shared->events->on_snapshot_sent(id, false);
  });
}

asio::awaitable<void> Peer::post_snapshot(std::shared_ptr<Peer>, raft::Message message, std::unique_ptr<SnapshotBody> body) {
  Metrics& metrics = shared_->metrics;
  HttpClient client(shared_->dialer, shared_->timers);
  const Listed listed(clients_, &client);
  const std::string used = url(), index = std::to_string(message.snapshot->index.value());
  const base::Instant began = shared_->now();
  metrics.snapshot_send_inflights.with({name()}).add(1);
  base::log::info("sending database snapshot", {{"snapshot-index", index}, {"remote-peer-id", name()}});
  const Status sent = co_await send_database(client, used, message, *body);
  body.reset();
  metrics.snapshot_send_inflights.with({name()}).add(-1);
  --snapshots_;
  if (sent.ok()) {
    set_active();
    metrics.snapshot_send_success.with({name()}).add();
    metrics.snapshot_send_duration.with({name()}).observe_ns((shared_->now() - began).count());
    base::log::info("sent database snapshot", {{"snapshot-index", index}, {"remote-peer-id", name()}});
  } else {
    rotate(used);
    set_inactive(sent);
    metrics.snapshot_send_failures.with({name()}).add();
    base::log::warn("failed to send database snapshot",
                    {{"snapshot-index", index}, {"remote-peer-id", name()}, {"error", sent}});
    report_unreachable();
  }
  if (shared_->events != nullptr) shared_->events->on_snapshot_sent(id_, sent.ok());
}

asio::awaitable<Status> Peer::send_database(HttpClient& client, std::string url, const raft::Message& message,
                                            SnapshotBody& body) {
  struct Arrival {
    explicit Arrival(asio::io_context& loop) : wake(loop) {}
    net::Wake wake;
    std::optional<Result<uint64_t>> size;
    std::optional<Result<std::string>> piece;
  };
  // Shared: an answer may come after this coroutine went.
  const auto arrival = std::make_shared<Arrival>(shared_->loop);
  body.open([arrival](Result<uint64_t> size) {
    arrival->size = std::move(size);
    arrival->wake.notify();
  });
  while (!arrival->size) co_await arrival->wake.wait();
  if (!arrival->size->ok()) co_return arrival->size->status();
  if (closed_) co_return Status(Code::kCancelled, "context canceled");
  // Only now: Go etcd closes a connection that is silent for five seconds, and measuring a large store takes longer.
  const Status opened = co_await client.open(std::move(url), shared_->timeouts.dial);
  if (!opened.ok()) co_return opened;
  std::string head;
  base::append_be64(head, serialized_size(message));
  append_message(message, head);
  const uint64_t length = head.size() + **arrival->size;
  http1::Fields fields = shared_->fields_for(std::nullopt, "application/octet-stream");
  Status sent = co_await client.request("POST", "/raft/snapshot", std::move(fields), length, kSnapshotStall);
  if (sent.ok()) sent = co_await client.write(std::move(head), kSnapshotStall);
  base::Instant written_at = shared_->now();
  while (sent.ok() && !closed_) {
    arrival->piece.reset();
    body.next([arrival](Result<std::string> piece) {
      arrival->piece = std::move(piece);
      arrival->wake.notify();
    });
    while (!arrival->piece) co_await arrival->wake.wait();
    if (!arrival->piece->ok()) co_return arrival->piece->status();
    if ((*arrival->piece)->empty()) break;
    sent_bytes_.add((*arrival->piece)->size());
    std::string bytes = std::move(**arrival->piece);
    written_at = shared_->now();
    sent = co_await client.write(std::move(bytes), kSnapshotStall);
  }
  if (!sent.ok()) co_return sent;
  if (closed_) co_return Status(Code::kCancelled, "context canceled");
  // The receiver reads the whole database before it responds.
  Result<Answer> answer = co_await client.answer(kSnapshotAnswerTimeout + base::read_time_max(length));
  // A proxy may give up meanwhile. The receiver goes on, so Raft probes it instead of sending the database again and again.
  const bool is_lost = !answer.ok() || answer->status == 502 || answer->status == 504;
  if (is_lost && !closed_ && shared_->now() - written_at >= kSnapshotIdleMin) {
    log_lost_answer(name());
    co_return Status();
  }
  if (!answer.ok()) co_return answer.status();
  if (answer->status == 204) co_return Status();
  (void)report_removal(answer->status, answer->find("x-etcd-cluster-id"), answer->body);
  co_return Status(Code::kUnavailable, "unexpected http status " + std::to_string(answer->status) +
                                           " while posting a database: " + answer->body.substr(0, 256));
}

// --- what it sends ----------------------------------------------------------------------------------------------------------

asio::awaitable<void> Peer::read_streams(std::shared_ptr<Peer>, Channel channel) {
  base::log::info("started stream reader with remote peer", {{"stream-reader-type", stream_name(channel)},
                                                             {"local-member-id", base::hex(shared_->us.self.value())},
                                                             {"remote-peer-id", name()}});
  while (!closed_) {
    const base::Instant began = shared_->now();
    const std::string used = url();
    HttpClient client(shared_->dialer, shared_->timers);
    StreamAttempt attempt;
    Status ended;
    {
      const Listed listed(clients_, &client);
      ended = co_await read_stream(channel, client, used, &attempt);
    }
    if (closed_) break;
    rotate(used);
    set_inactive(ended);
    if (!attempt.was_open && channel == Channel::kMessage) stream_failure_ = {ended, attempt.met_other_cluster};
    if (attempt.is_repairing || (!attempt.was_open && ended.cause() == base::Cause::kConnectionRefused))
      refused_urls_.insert(used);
    else
      refused_urls_.erase(used);
    tell_if_gone();
    const base::Duration spent = shared_->now() - began;
    if (spent < kRetryStream) co_await pause_for(kRetryStream - spent);
  }
  base::log::info("stopped stream reader with remote peer", {{"stream-reader-type", stream_name(channel)},
                                                             {"local-member-id", base::hex(shared_->us.self.value())},
                                                             {"remote-peer-id", name()}});
}

asio::awaitable<Status> Peer::read_stream(Channel channel, HttpClient& client, std::string url, StreamAttempt* attempt) {
  Status status = co_await client.open(url, shared_->timeouts.dial);
  if (!status.ok()) co_return status;
  http1::Fields fields = shared_->fields_for(id_, {});
  if (shared_->us.takes_promises) fields.emplace_back(kPromisesField, "1");
  std::string path = std::string(kStreamPrefix) + std::string(path_of(channel)) + "/" + base::hex(shared_->us.self.value());
  const base::Instant asked = shared_->now();
  status = co_await client.request("GET", std::move(path), std::move(fields), 0, shared_->timeouts.write);
  if (!status.ok()) co_return status;
  Result<http1::Event> event = co_await client.next(shared_->timeouts.read);
  if (!event.ok()) co_return event.status();
  const int answered = client.head().status;
  const std::string their_cluster(client.head().find("x-etcd-cluster-id"));
  if (answered != 200 || their_cluster != base::hex(shared_->us.cluster_id)) {
    attempt->is_repairing = !client.head().find(kRepairingField).empty();
    const bool has_reason = answered == 410 || answered == 412;
    if (has_reason) event = co_await client.next(shared_->timeouts.read);
    const std::string_view body = event.ok() && *event == http1::Event::kBody ? client.body() : std::string_view();
    if (report_removal(answered, their_cluster, body)) {
      base::log::warn("rejected stream from remote peer because it was removed",
                      {{"local-member-id", base::hex(shared_->us.self.value())}, {"remote-peer-id", name()}});
      co_return Status(Code::kUnavailable, "the member has been permanently removed from the cluster");
    }
    if (answered != 412) co_return Status(Code::kUnavailable, "unhandled stream status " + http1::reason_phrase(answered));
    attempt->met_other_cluster = !their_cluster.empty() && their_cluster != base::hex(shared_->us.cluster_id);
    co_return log_stream_refusal(shared_->us, id_, their_cluster, body);
  }
  if (!shared_->admits_lineage(id_, client.head().find(kLineageField))) co_return Status(Code::kUnavailable, kLineageMismatch);
  attempt->was_open = true;
  if (shared_->events != nullptr) shared_->events->on_stream_opened(id_);
  if (channel == Channel::kMessage) stream_failure_ = {};
  record_round_trip(shared_->now() - asked);
  set_active();
  base::log::info("established TCP streaming connection with remote peer",
                  {{"stream-reader-type", stream_name(channel)},
                   {"local-member-id", base::hex(shared_->us.self.value())},
                   {"remote-peer-id", name()}});
  if (channel == Channel::kMessage) {
    heard_at_ = responded_at_ = shared_->now();
    base::log::notice_end(stream_state(id_), "the stream from peer " + name() + " is open again");
  }
  status = co_await listen(channel, client);
  if (channel == Channel::kMessage) heard_at_.reset();
  if (!closed_) {
    const bool is_routine = channel != Channel::kMessage || is_closed_by_peer(status);
    base::log::warn("lost TCP streaming connection with remote peer", {{"stream-reader-type", stream_name(channel)},
                                                                       {"local-member-id", base::hex(shared_->us.self.value())},
                                                                       {"remote-peer-id", name()},
                                                                       {"error", status},
                                                                       base::log::hidden(is_routine),
                                                                       base::log::begins(stream_state(id_))});
    count_received_failure();
  }
  co_return status;
}

asio::awaitable<Status> Peer::listen(Channel channel, HttpClient& client) {
  FrameReader frames(channel, shared_->us.self, id_);
  std::vector<raft::Message> messages;
  uint64_t counted = client.bytes_received();
  for (;;) {
    Result<http1::Event> event = co_await client.next(shared_->timeouts.read);
    if (!event.ok()) co_return event.status();
    if (*event == http1::Event::kEnd) co_return Status(Code::kOutOfRange, "EOF", base::Cause::kEndOfStream);
    if (*event != http1::Event::kBody) continue;
    if (channel == Channel::kMessage) heard_at_ = shared_->now();
    received_bytes_.add(client.bytes_received() - std::exchange(counted, client.bytes_received()));
    Status fed = frames.feed(client.body(), messages);
    if (!messages.empty()) deliver(messages);
    if (!fed.ok()) co_return fed;
  }
}

void Peer::deliver(std::vector<raft::Message>& messages) {
  std::erase_if(messages, [this](const raft::Message& message) {
    return message.to != shared_->us.self || message.type == raft::MessageType::kSnap || shared_->ignores(message);
  });
  if (closed_ || shared_->events == nullptr || messages.empty()) return messages.clear();
  const auto asks = [](const raft::Message& message) {
    return message.type == raft::MessageType::kProp || message.type == raft::MessageType::kReadIndex;
  };
  if (std::any_of(messages.begin(), messages.end(), asks)) asked_ = shared_->now();
  shared_->events->on_messages(std::exchange(messages, {}));
}

// --- probing ----------------------------------------------------------------------------------------------------------------

asio::awaitable<void> Peer::probe(std::shared_ptr<Peer>) {
  base::metrics::Histogram& round_trips = shared_->metrics.round_trip_time.with({name()});
  std::unique_ptr<HttpClient> client;
  base::Instant reported{};
  while (!closed_) {
    co_await pause_for(shared_->timeouts.probe_interval());
    if (closed_) break;
    if (client == nullptr || !client->is_open()) client = std::make_unique<HttpClient>(shared_->dialer, shared_->timers);
    base::Duration round_trip{0}, drift{0};
    Status probed;
    {
      const Listed listed(clients_, client.get());
      if (!client->is_open()) probed = co_await client->open(url(), shared_->timeouts.dial);
      if (probed.ok()) probed = co_await probe_once(*client, &round_trip, &drift);
    }
    if (closed_) break;
    if (probed.ok())
      round_trips.observe_ns(round_trip.count());
    else
      client.reset();
    const bool drifts = drift > kClockDriftMax || drift < -kClockDriftMax;
    if (probed.ok()) base::log::notice_end("probe of " + name(), "peer " + name() + " responds again");
    if (probed.ok() && !drifts) base::log::notice_end("clock of " + name(), "the clock of peer " + name() + " agrees again");
    if ((probed.ok() && !drifts) || shared_->now() - reported < kProbeReportInterval) continue;
    reported = shared_->now();
    if (!probed.ok()) {
      base::log::warn("prober detected unhealthy status", {{"round-tripper-name", "ROUND_TRIPPER_RAFT_MESSAGE"},
                                                           {"remote-peer-id", name()},
                                                           base::log::Field::duration("rtt", round_trip.count()),
                                                           {"error", probed},
                                                           base::log::hidden(is_closed_by_peer(probed)),
                                                           base::log::begins("probe of " + name())});
    } else {
      base::log::warn("prober found high clock drift", {{"round-tripper-name", "ROUND_TRIPPER_RAFT_MESSAGE"},
                                                        {"remote-peer-id", name()},
                                                        base::log::Field::duration("clock-drift", drift.count()),
                                                        base::log::Field::duration("rtt", round_trip.count()),
                                                        base::log::begins("clock of " + name())});
    }
  }
}

// Lost packets lengthen most measurements on a bad link, so the distance follows longer ones only slowly.
void Peer::record_round_trip(base::Duration measured) {
  const base::Duration limit = distance_ + distance_ / 4 + std::chrono::milliseconds(1);
  distance_ = round_trip_ == base::Duration(0) ? measured : std::min(measured, limit);
  round_trip_ = measured;
}

asio::awaitable<Status> Peer::probe_once(HttpClient& client, base::Duration* round_trip, base::Duration* drift) {
  const base::Instant began = shared_->now();
  http1::Fields fields;
  Status sent = co_await client.request("GET", "/raft/probing", std::move(fields), 0, kProbeTimeout);
  if (!sent.ok()) co_return sent;
  Result<Answer> answer = co_await client.answer(kProbeTimeout);
  if (!answer.ok()) co_return answer.status();
  responded_at_ = shared_->now();
  *round_trip = responded_at_ - began;
  record_round_trip(*round_trip);
  if (answer->status != 200) co_return Status(Code::kUnavailable, "unexpected http status " + std::to_string(answer->status));
  const std::optional<absl::Time> theirs = probe_time(answer->body);
  if (!theirs) co_return Status(Code::kUnavailable, "invalid probe response");
  *drift =
      absl::ToChronoNanoseconds(absl::FromUnixNanos(shared_->timers.clock().unix_ns() - round_trip->count() / 2) - *theirs);
  co_return Status();
}

}  // namespace peer
