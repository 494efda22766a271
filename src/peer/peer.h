// One other member: which way a message to it takes, what waits for it, whether it is there. Streams it opened to us carry what
// we send; two more, opened by us, bring what it sends (frames.h). Owner: core loop; coroutines hold it by shared_ptr.
#pragma once

#include <array>
#include <algorithm>
#include <asio.hpp>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/clock.h"
#include "net/spawn.h"
#include "net/timer_queue.h"
#include "net/wake.h"
#include "peer/frames.h"
#include "peer/http_client.h"
#include "peer/metrics.h"
#include "peer/transport.h"

namespace peer {

inline constexpr size_t kStreamQueueMessagesMax = 4096;    // waiting for one stream, as in etcd
inline constexpr size_t kStreamQueueBytesMax = 64u << 20;  // the same in bytes; one message always fits
// An append without entries says how far is committed. So does the next one, and with a client that writes without a pause that
// is there before this is over. If it was not the last time, nothing waits.
inline constexpr auto kCommitWait = std::chrono::milliseconds(2);
// It does not wait while clients of the other member do: for so long after that one asked for something.
inline constexpr auto kAsksRecently = std::chrono::seconds(1);
inline constexpr size_t kPipelineQueueMax = 64;                       // waiting for POST /raft
inline constexpr int kPipelineWorkersMax = 4;                         // POSTs under way at once
inline constexpr int kSnapshotsToMemberMax = 2;                       // databases on their way to one member
inline constexpr size_t kWriteBytes = 256 * 1024;                     // frames made before the socket is asked again
inline constexpr size_t kAtOnceBytesMax = 16 * 1024;                  // messages that are sent by who brings them
inline constexpr auto kRetryStream = std::chrono::milliseconds(100);  // from one attempt to the next
inline constexpr auto kPipelineTimeout = std::chrono::seconds(10);  // a POST's answer: applying may hold it up
inline constexpr auto kSnapshotStall = std::chrono::seconds(30);    // one write of a database
inline constexpr auto kSnapshotAnswerTimeout = std::chrono::minutes(30);
// A connection that is lost this long after the last write of a database was closed as idle, and not for a refusal.
inline constexpr auto kSnapshotIdleMin = std::chrono::seconds(2);
inline constexpr auto kProbeTimeout = std::chrono::seconds(5);
inline constexpr auto kProbeReportInterval = std::chrono::seconds(30);  // between lines about one member
inline constexpr auto kClockDriftMax = std::chrono::seconds(1);

// The answer to a stream that another member opened: frames go into it until one of us ends it.
class Outlet {
 public:
  virtual ~Outlet() = default;
  // Waits until the socket has room. An error: the stream is dead.
  virtual asio::awaitable<base::Status> write(std::string bytes) = 0;
  // The same at once and without the wait; false and nothing written: it would have to wait, or the stream is dead.
  virtual bool try_write(std::string bytes) = 0;
  // When the other side was last seen to take bytes from a congested socket.
  virtual base::Instant moved_at() const = 0;
  // Ends it behind what was written: the other side sees a stream that is over, not one that broke.
  virtual void end() = 0;
  // Ends it now, even while a write waits.
  virtual void cut() = 0;
  virtual void on_closed(std::function<void()> callback) = 0;
};

// How long things between members may take.
struct Timeouts {
  base::Duration dial = std::chrono::seconds(2);   // 1 s + election timeout
  base::Duration read = std::chrono::seconds(5);   // without an answer, or without a byte on a stream
  base::Duration write = std::chrono::seconds(5);  // of one write to a stream that does not move
  base::Duration delivery = std::chrono::seconds(3);  // until the other side's kernel acknowledges what a stream has sent

  base::Duration heartbeat() const { return read / 3; }  // on a stream that has nothing else
  base::Duration probe_interval() const { return read - std::chrono::seconds(1); }
};

// What all members share; outlives their coroutines.
struct Shared {
  Shared(asio::io_context& l, const base::Clock& c, Dialer& d, Metrics& m, Identity i, Timeouts t)
      : loop(l), timers(l, c), dialer(d), metrics(m), us(std::move(i)), timeouts(t), gate(l) {}
  asio::io_context& loop;
  net::TimerQueue timers;
  Dialer& dialer;
  Metrics& metrics;
  const Identity us;
  const Timeouts timeouts;
  net::Gate gate;
  Events* events = nullptr;  // null: stopped
  // See HttpTransport::begin_ignoring_appends().
  std::vector<std::pair<base::NodeId, base::Term>> ignored_leaders;

  base::Instant now() const { return timers.clock().now(); }
  std::string lineage() const { return events != nullptr ? events->lineage() : std::string(); }
  bool admits_lineage(base::NodeId from, std::string_view text) const {
    return events == nullptr || events->admits_lineage(from, text);
  }
  bool ignores(const raft::Message& message) const {
    return message.type == raft::MessageType::kApp &&
           std::ranges::count(ignored_leaders, std::pair(message.from, message.term)) > 0;
  }
  http1::Fields fields_for(std::optional<base::NodeId> to, std::string_view content_type) const {
    http1::Fields fields = request_fields(us, to, content_type);
    if (std::string text = lineage(); !text.empty()) fields.emplace_back(kLineageField, std::move(text));
    return fields;
  }
};

// Why the last request for a member's message stream failed.
struct StreamFailure {
  base::Status error;  // ok: it did not fail, or none has ended yet
  bool is_other_cluster = false;
};

class Peer : public std::enable_shared_from_this<Peer> {
 public:
  // `full`: we listen to it and probe it; else it is only sent to (it knows us before we know it).
  Peer(std::shared_ptr<Shared> shared, base::NodeId id, std::vector<std::string> urls, bool full);
  void start();
  // Ends the streams that it opened here, behind what waits for them; it may open others.
  void end_streams();
  // Ends all coroutines soon.
  void close();

  base::NodeId id() const { return id_; }
  bool full() const { return full_; }
  void set_urls(std::vector<std::string> urls);

  // Queues it; flush() sends what is queued.
  void send(raft::Message message);
  void flush();
  void send_snapshot(raft::Message message, std::unique_ptr<SnapshotBody> body);
  // It has opened a stream; one there was of the same kind ends.
  void attach(Channel channel, std::shared_ptr<Outlet> outlet);
  std::optional<base::Instant> active_since() const { return active_since_; }
  // It has a stream open to us: what we send takes that.
  bool has_writer() const;
  // Its message stream has delivered something, at least a heartbeat, within the read timeout, and it has responded to one of
  // our last two requests.
  bool is_linked() const;
  const StreamFailure& stream_failure() const { return stream_failure_; }
  // Of the last probe or request for a stream.
  base::Duration round_trip() const { return round_trip_; }
  base::Duration distance() const { return distance_; }
  // As announced for its current message stream. Without that stream, another release may be running at its address.
  void set_understands_promises(bool understands) { understands_promises_ = understands; }
  bool understands_promises() const {
    return understands_promises_ && writers_[static_cast<size_t>(Channel::kMessage)] != nullptr;
  }

  void count_received(size_t bytes) { received_bytes_.add(bytes); }
  void count_received_failure();

 private:
  struct Writer;
  struct Pause;
  struct StreamAttempt {
    bool was_open = false, met_other_cluster = false, is_repairing = false;
  };

  bool refuses() const;
  void tell_if_gone();
  Writer* writer_for(const raft::Message& message);
  void enqueue(Writer& writer, raft::Message message);
  bool may_wait(const Writer& writer, const raft::Message& message) const;
  void post(raft::Message message);
  void drop(const raft::Message& message);

  // `self` keeps us alive from before the coroutine begins to run.
  asio::awaitable<void> write_stream(std::shared_ptr<Peer> self, std::shared_ptr<Writer> writer);
  asio::awaitable<void> read_streams(std::shared_ptr<Peer> self, Channel channel);
  asio::awaitable<base::Status> read_stream(Channel channel, HttpClient& client, std::string url, StreamAttempt* attempt);
  asio::awaitable<base::Status> listen(Channel channel, HttpClient& client);
  void deliver(std::vector<raft::Message>& messages);
  asio::awaitable<void> work_pipeline(std::shared_ptr<Peer> self);
  // Whether the answer says that this member was removed. If so, the events are told.
  bool report_removal(int status, std::string_view cluster, std::string_view body) const;
  asio::awaitable<base::Status> post_message(HttpClient& client, const raft::Message& message);
  asio::awaitable<void> post_snapshot(std::shared_ptr<Peer> self, raft::Message message, std::unique_ptr<SnapshotBody> body);
  asio::awaitable<base::Status> send_database(HttpClient& client, std::string url, const raft::Message& message,
                                              SnapshotBody& body);
  asio::awaitable<void> probe(std::shared_ptr<Peer> self);
  void record_round_trip(base::Duration measured);
  asio::awaitable<base::Status> probe_once(HttpClient& client, base::Duration* round_trip, base::Duration* drift);
  asio::awaitable<void> pause_for(base::Duration delay);

  void set_active();
  void set_inactive(const base::Status& why);
  void report_unreachable();
  std::string url() const { return urls_[url_at_ % urls_.size()]; }
  void rotate(const std::string& used);
  std::string name() const;

  const std::shared_ptr<Shared> shared_;
  const base::NodeId id_;
  std::vector<std::string> urls_;
  size_t url_at_ = 0;
  const bool full_;
  bool closed_ = false;
  bool understands_promises_ = false;
  std::array<std::shared_ptr<Writer>, 2> writers_;  // by Channel; null: it has no such stream open
  std::deque<raft::Message> pipeline_;
  size_t pipeline_bytes_ = 0;
  int pipeline_workers_ = 0;
  int snapshots_ = 0;
  std::vector<HttpClient*> clients_;  // of the coroutines, to close them
  std::vector<Pause*> pauses_;
  std::optional<base::Instant> active_since_;
  std::optional<base::Instant> heard_at_;  // the last bytes on its message stream; nullopt: that stream is not open
  base::Instant responded_at_{};           // the last response to a probe or to a request for that stream
  base::Instant asked_{};                  // when it last passed on what a client of its own wants
  base::Duration round_trip_{0}, distance_{0};
  StreamFailure stream_failure_;
  bool unreachable_posted_ = false;
  bool gone_told_ = true;               // since it was active last
  std::set<std::string> refused_urls_;  // those of its URLs where nobody listens, as of the last attempts
  const Metrics::Hold series_;
  base::metrics::Counter& sent_bytes_;
  base::metrics::Counter& received_bytes_;
};

}  // namespace peer
