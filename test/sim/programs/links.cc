#include "sim/programs/links.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <set>
#include <string_view>
#include <utility>

#include "base/bytes.h"
#include "base/verify.h"
#include "http2/session.h"
#include "unit/memory_stream.h"

namespace sim {
namespace {

constexpr size_t kPipeBytes = size_t{1} << 30;  // Only HTTP/2's flow control limits a sender.
constexpr size_t kPrefaceBytes = 24;
constexpr char kDataFrame = 0, kHeadersFrame = 1, kResetFrame = 3, kGoawayFrame = 7, kEndStreamFlag = 1;

std::string be32(uint32_t number) {
  std::string bytes(4, '\0');
  base::store_be32(bytes.data(), number);
  return bytes;
}

std::string make_frame(char type, uint32_t stream, const std::string& payload) {
  return be32(static_cast<uint32_t>(payload.size())).substr(1) + type + '\0' + be32(stream) + payload;
}

// A header block that has only indexed fields leaves the HPACK table alone, so such blocks may overtake each other.
bool may_change_header_table(std::string_view frame) {
  const auto is_indexed = [](char byte) { return (byte & 0x80) != 0; };
  return frame[3] == kHeadersFrame && !std::ranges::all_of(frame.substr(http2::kFrameHeaderBytes), is_indexed);
}

}  // namespace

class Link : public std::enable_shared_from_this<Link> {
 public:
  explicit Link(Links& links) : links_(links), world_(links.world_) {}

  // Returns the client's end.
  std::unique_ptr<net::Stream> connect(Sockets& client, Sockets& server) {
    server.accept_(attach(server_, server));
    return attach(client_, client);
  }
  bool is_open() const { return client_.pipe != nullptr && server_.pipe != nullptr; }
  bool is_attached_to(const Sockets& sockets) const { return client_.sockets == &sockets || server_.sockets == &sockets; }

  void flush(const Sockets& sockets) {
    Side& from = side_of(sockets);
    net::IoResult got;
    static std::array<char, 64 << 10> buffer;
    while ((got = from.pipe->try_read(buffer.data(), buffer.size())).state == net::IoState::kDone) {
      from.unparsed.append(buffer.data(), got.bytes);
    }
    if (!from.unparsed.empty()) relay_frames(from);
    if (got.state != net::IoState::kBlocked && from.sockets != nullptr) hang_up(sockets);
  }

  void hang_up(const Sockets& sockets) {
    Side& side = side_of(sockets);
    detach(side);
    send_close(&side == &client_ ? server_ : client_);
  }

  void cut() {
    detach(client_);
    detach(server_);
  }

  void inject_fault() {
    base::Rng& rng = world_.rng();
    switch (rng.below(5)) {
      case 0:
        count("cut");
        return cut();
      case 1:
        count("stall");
        return stall(rng.one_in(2) ? client_ : server_);
      case 2:
        return go_away();
      default:
        return reset_stream();
    }
  }

 private:
  struct Side {
    Sockets* sockets = nullptr;  // null once this side is closed, like `pipe`
    std::unique_ptr<net::Stream> pipe;
    std::string unparsed;
    base::Instant last_arrival{};  // of what is on its way to this side
  };

  Side& side_of(const Sockets& sockets) { return client_.sockets == &sockets ? client_ : server_; }
  void count(const char* fault) { ++links_.counts_[fault]; }
  bool happens(uint64_t one_in) { return one_in != 0 && world_.rng().one_in(one_in); }

  std::unique_ptr<net::Stream> attach(Side& side, Sockets& sockets) {
    auto [ours, theirs] = net::make_memory_pair(sockets.loop_, kPipeBytes);
    side.sockets = &sockets;
    side.pipe = std::move(ours);
    sockets.open_.push_back(weak_from_this().lock());
    return std::move(theirs);
  }

  static void detach(Side& side) {
    if (side.sockets == nullptr) return;
    side.pipe.reset();
    std::exchange(side.sockets, nullptr)->on_input_();
  }

  void arrive_at(Side& to, std::function<void()> arrival) {
    const base::Duration latency = links_.faults_.latency + kLinkLatencyMin + world_.random(2 * kLinkLatencyMin);
    to.last_arrival = std::max(to.last_arrival, world_.now() + latency);
    (void)world_.at(to.last_arrival, nullptr, [self = weak_from_this().lock(), arrival = std::move(arrival)] { arrival(); });
  }

  void send(Side& to, std::string bytes) {
    if (bytes.empty()) return;
    arrive_at(to, [&to, bytes = std::move(bytes)] {
      if (to.pipe == nullptr) return;
      (void)to.pipe->try_write(bytes);
      to.sockets->on_input_();
    });
  }

  // A server gets time to act on the last requests.
  void send_close(Side& to) {
    if (&to == &server_) to.last_arrival += 10 * kLinkLatencyMin;
    arrive_at(to, [&to] { detach(to); });
  }

  void relay_frames(Side& from) {
    const bool is_request = &from == &client_;
    std::string_view rest = from.unparsed;
    std::string out;
    if (is_request && !has_preface_) {
      VERIFY(rest.size() >= kPrefaceBytes);
      has_preface_ = true;
      out = rest.substr(0, kPrefaceBytes);
      rest.remove_prefix(kPrefaceBytes);
    }
    bool is_late = false;
    while (rest.size() >= http2::kFrameHeaderBytes) {
      const size_t size = http2::kFrameHeaderBytes + (base::load_be32(rest.data()) >> 8);
      if (rest.size() < size) break;
      const std::string_view frame = rest.substr(0, size);
      rest.remove_prefix(size);
      is_request ? relay_request(frame, out) : relay_response(frame, out);
      is_late = is_late || (is_request && frame[3] == kDataFrame && happens(links_.faults_.late_request_one_in));
    }
    from.unparsed = std::string(rest);
    if (is_late) stall(server_);
    send(is_request ? server_ : client_, std::move(out));
    if (!is_late) return;
    count("late request");
    hang_up(*client_.sockets);
  }

  void relay_request(std::string_view frame, std::string& out) {
    const uint32_t stream = base::load_be32(frame.data() + 5);
    if (has_gone_away_ && stream > last_stream_) return;
    if (frame[3] == kHeadersFrame) streams_.insert(last_stream_ = stream);
    if (frame[3] == kResetFrame) streams_.erase(stream);
    out += frame;
  }

  void relay_response(std::string_view frame, std::string& out) {
    const uint32_t stream = base::load_be32(frame.data() + 5);
    if (frame[3] == kResetFrame || (frame[3] == kHeadersFrame && (frame[4] & kEndStreamFlag) != 0)) streams_.erase(stream);
    if (frame[3] == kGoawayFrame && has_gone_away_) return;  // It would raise the last stream ID.
    if (may_change_header_table(frame)) {
      for (const auto& [id, frames] : std::exchange(held_, {})) out += frames;
    }
    if (frame[3] == kDataFrame && !held_.contains(stream) && happens(links_.faults_.late_response_one_in)) hold(stream);
    const auto held = held_.find(stream);
    (held == held_.end() ? out : held->second) += frame;
  }

  void hold(uint32_t stream) {
    count("late response");
    held_.try_emplace(stream);
    (void)world_.after(world_.random(links_.faults_.delay_max), [self = weak_from_this().lock(), stream] {
      if (auto held = self->held_.extract(stream)) self->send(self->client_, std::move(held.mapped()));
    });
  }

  void stall(Side& to) { to.last_arrival = std::max(to.last_arrival, world_.now() + world_.random(links_.faults_.delay_max)); }

  void reset_stream() {
    if (streams_.empty()) return;
    count("reset");
    const uint32_t stream = *std::next(streams_.begin(), static_cast<ptrdiff_t>(world_.rng().below(streams_.size())));
    streams_.erase(stream);
    const http2::ErrorCode code = world_.rng().one_in(2) ? http2::ErrorCode::kCancel : http2::ErrorCode::kInternalError;
    for (Side* side : {&client_, &server_}) send(*side, make_frame(kResetFrame, stream, be32(static_cast<uint32_t>(code))));
  }

  void go_away() {
    if (last_stream_ == 0 || std::exchange(has_gone_away_, true)) return;
    count("GOAWAY");
    send(client_, make_frame(kGoawayFrame, 0, be32(last_stream_) + be32(0)));
    if (world_.rng().one_in(2)) return;
    (void)world_.after(world_.random(links_.faults_.delay_max), [self = weak_from_this().lock()] { self->cut(); });
  }

  Links& links_;
  World& world_;
  Side client_, server_;
  std::set<uint32_t> streams_;            // that the server has not ended
  std::map<uint32_t, std::string> held_;  // response frames by stream
  uint32_t last_stream_ = 0;
  bool has_preface_ = false, has_gone_away_ = false;
};

// --- Sockets ---

void Sockets::listen(std::string host, Accept accept) {
  host_ = std::move(host);
  accept_ = std::move(accept);
  links_.listeners_[host_] = this;
}

void Sockets::stop_listening() { links_.listeners_.erase(std::exchange(host_, {})); }

base::Result<std::unique_ptr<net::Stream>> Sockets::dial(const std::string& host) {
  const auto server = links_.listeners_.find(host);
  if (is_closed_ || server == links_.listeners_.end()) return base::Status(base::Code::kUnavailable, "connection refused");
  const auto link = std::make_shared<Link>(links_);
  links_.links_.push_back(link);
  return link->connect(*this, *server->second);
}

void Sockets::flush() {
  std::erase_if(open_, [this](const std::shared_ptr<Link>& link) { return !link->is_attached_to(*this); });
  for (const std::shared_ptr<Link>& link : open_) link->flush(*this);
}

void Sockets::close() {
  is_closed_ = true;
  stop_listening();
  for (const std::shared_ptr<Link>& link : std::exchange(open_, {})) {
    if (link->is_attached_to(*this)) link->hang_up(*this);
  }
}

// --- Links ---

void Links::start_faults(const LinkFaults& faults) {
  faults_ = faults;
  if (faults_.interval.count() > 0) schedule_fault();
}

void Links::end_faults() {
  faults_ = LinkFaults();
  world_.cancel(next_fault_);
}

void Links::cut_connections_to(const std::string& host) {
  const auto server = listeners_.find(host);
  if (server == listeners_.end()) return;
  for (const std::weak_ptr<Link>& known : links_) {
    if (const std::shared_ptr<Link> link = known.lock(); link != nullptr && link->is_attached_to(*server->second)) link->cut();
  }
}

void Links::schedule_fault() {
  next_fault_ = world_.after(world_.random(faults_.interval), [this] {
    std::erase_if(links_, [](const std::weak_ptr<Link>& link) { return link.expired() || !link.lock()->is_open(); });
    if (!links_.empty()) links_[world_.rng().below(links_.size())].lock()->inject_fault();
    schedule_fault();
  });
}

}  // namespace sim
