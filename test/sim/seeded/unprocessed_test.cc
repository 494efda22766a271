// Puts over HTTP/2 connections to a simulated member, among pings, floods and a graceful stop. A client repeats a request that
// is above the id of a GOAWAY or that gets REFUSED_STREAM, so the store must end without any of those.
#include <array>
#include <deque>
#include <map>

#include "base/bytes.h"
#include "http2/session.h"
#include "net/spawn.h"
#include "net/stream.h"
#include "sim/harness/seeds.h"
#include "sim/harness/three.h"
#include "unit/memory_stream.h"

namespace {

// Writes frames by hand, because a conforming client rarely sends the sequences that matter.
class FrameClient {
 public:
  enum class Outcome : uint8_t { kUnknown, kAnswered, kUnprocessed };
  struct Put {
    std::string key;
    Outcome outcome = Outcome::kUnknown;
  };

  FrameClient(sim::Machine& machine, uint32_t streams_max, size_t buffer_bytes) {
    auto [served, own] = net::make_memory_pair(machine.io(), buffer_bytes);
    machine.server().serve(std::move(served), {.concurrent_streams_max = streams_max});
    stream_ = std::move(own);
    add_frame(kSettings, 0, 0, "");
  }

  void put(const std::string& key) {
    const auto id = static_cast<uint32_t>(2 * puts_.size() + 1);
    puts_[id].key = key;
    std::string headers;
    for (const auto& [name, value] : kHeaders) headers += '\0' + with_length(name) + with_length(value);
    add_frame(kHeadersFrame, kEndHeaders, id, headers);
    etcdserverpb::PutRequest request;
    request.set_key(key);
    request.set_value(key);  // The oracle needs unique values.
    const std::string message = request.SerializeAsString();
    add_frame(kData, kEndStream, id, '\0' + big_endian(static_cast<uint32_t>(message.size())) + message);
  }
  void ping() { add_frame(kPing, 0, 0, "12345678"); }

  void send() {
    if (output_.empty()) return;
    const net::IoResult written = stream_->try_write(output_);
    if (written.state == net::IoState::kDone) output_.erase(0, written.bytes);
  }

  // The acknowledgement of a ping leaves with the next send(). False: nothing has arrived.
  bool receive() {
    bool has_read = false;
    std::array<char, 4096> buffer{};
    for (net::IoResult got; (got = stream_->try_read(buffer.data(), buffer.size())).state == net::IoState::kDone;) {
      input_.append(buffer.data(), got.bytes);
      has_read = true;
    }
    while (input_.size() >= http2::kFrameHeaderBytes) {
      const size_t length = base::load_be32(input_.data()) >> 8;
      if (input_.size() < http2::kFrameHeaderBytes + length) break;
      take_frame(input_[3], input_[4], base::load_be32(input_.data() + 5), input_.substr(http2::kFrameHeaderBytes, length));
      input_.erase(0, http2::kFrameHeaderBytes + length);
    }
    return has_read;
  }

  std::vector<Put> close() {
    stream_->close();
    std::vector<Put> puts;
    for (const auto& [id, put] : puts_) puts.push_back({put.key, id > last_processed_ ? Outcome::kUnprocessed : put.outcome});
    return puts;
  }

 private:
  static constexpr char kData = 0, kHeadersFrame = 1, kReset = 3, kSettings = 4, kPing = 6, kGoaway = 7;
  static constexpr char kEndStream = 1, kAck = 1, kEndHeaders = 4;
  static constexpr auto kHeaders = std::to_array<std::pair<std::string_view, std::string_view>>({
      {":method", "POST"},
      {":scheme", "http"},
      {":path", "/etcdserverpb.KV/Put"},
      {":authority", "etcd"},
      {"content-type", "application/grpc"},
  });

  static std::string with_length(std::string_view text) { return static_cast<char>(text.size()) + std::string(text); }
  static std::string big_endian(uint32_t number) {
    std::string bytes(4, '\0');
    base::store_be32(bytes.data(), number);
    return bytes;
  }

  void add_frame(char type, char flags, uint32_t id, const std::string& payload) {
    output_ += big_endian(static_cast<uint32_t>(payload.size())).substr(1) + type + flags + big_endian(id) + payload;
  }

  void take_frame(char type, char flags, uint32_t id, const std::string& payload) {
    if (type == kPing && flags != kAck) add_frame(kPing, kAck, 0, payload);
    if (type == kData) puts_.at(id).outcome = Outcome::kAnswered;
    if (type == kGoaway) last_processed_ = std::min(last_processed_, base::load_be32(payload.data()));
    if (type == kReset && http2::ErrorCode{base::load_be32(payload.data())} == http2::ErrorCode::kRefusedStream) {
      puts_.at(id).outcome = Outcome::kUnprocessed;
    }
  }

  std::unique_ptr<net::Stream> stream_;
  std::string output_ = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", input_;
  std::map<uint32_t, Put> puts_;  // by stream
  uint32_t last_processed_ = UINT32_MAX;
};

asio::awaitable<void> stop_gracefully(rpc::Server* server, bool* has_stopped) {
  co_await server->stop(std::chrono::hours(1));
  *has_stopped = true;
}

std::vector<FrameClient::Put> put_until_stopped(sim::Cluster& cluster, sim::Machine& machine) {
  constexpr uint64_t kClients = 6, kSteps = 400;
  static constexpr int kHandlersPerRun = 64;
  base::Rng& rng = cluster.world().rng();
  std::deque<FrameClient> clients;
  while (clients.size() < kClients) {
    // A small buffer delays a GOAWAY, so that requests arrive between its submission and its sending.
    const size_t buffer_bytes = rng.one_in(2) ? 200 : 1 << 20;
    clients.emplace_back(machine, rng.one_in(3) ? 2 : 100, buffer_bytes);
  }
  // Asio takes a timer in virtual time for overdue, so its queue never runs empty.
  const auto run_member = [&machine] {
    machine.io().restart();
    for (int i = 0; i < kHandlersPerRun && machine.io().poll_one() > 0; ++i) continue;
  };
  bool has_stopped = false;
  const uint64_t stop_step = kSteps / 4 + rng.below(kSteps / 2);
  for (uint64_t step = 0; step < kSteps; ++step) {
    if (step == stop_step) net::spawn(machine.io().get_executor(), "stop", stop_gracefully(&machine.server(), &has_stopped));
    const uint64_t number = rng.below(kClients);
    FrameClient& client = clients[number];
    if (rng.one_in(number % 2 == 0 ? 2 : 16)) client.receive();
    if (rng.one_in(8)) client.ping();
    if (rng.one_in(2)) client.put("key" + std::to_string(step));
    if (rng.one_in(2)) client.send();
    if (rng.one_in(2)) run_member();
    if (rng.one_in(4)) cluster.world().run_for(std::chrono::milliseconds(rng.below(10)));
  }
  cluster.world().run_for(std::chrono::seconds(1));
  run_member();
  std::vector<FrameClient::Put> puts;
  for (FrameClient& client : clients) {
    while (client.receive()) run_member();
    std::ranges::move(client.close(), std::back_inserter(puts));
  }
  while (!has_stopped) {
    cluster.world().run_for(std::chrono::milliseconds(10));
    run_member();
  }
  return puts;
}

}  // namespace

TEST_CASE("unprocessed: a put that HTTP/2 calls unprocessed is never applied, and one that is answered is") {
  size_t answered = 0, unprocessed = 0;
  for (const uint64_t seed : sim::chosen_seeds(20)) {
    CAPTURE(seed);
    sim::Three group(seed);
    const std::vector<FrameClient::Put> puts = put_until_stopped(group.cluster, group.cluster.machine(seed % 3));
    group.cluster.world().run_for(sim::kPatience);
    group.settle();
    const mvcc::Store& store = group.cluster.leader()->node().components().store;
    for (const auto& [key, outcome] : puts) {
      if (outcome == FrameClient::Outcome::kUnknown) continue;
      const bool is_answered = outcome == FrameClient::Outcome::kAnswered;
      CHECK_MESSAGE((store.index().find(key) != nullptr) == is_answered, key);
      ++(is_answered ? answered : unprocessed);
    }
    CHECK(group.cluster.failure() == "");
  }
  CHECK(answered > 0);
  CHECK(unprocessed > 0);
}
