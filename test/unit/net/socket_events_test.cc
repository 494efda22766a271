#include "net/socket_events.h"

#include <doctest/doctest.h>
#include <sys/socket.h>

#include "net/spawn.h"
#include "net/stream.h"
#include "net/turn.h"

namespace socket_events_test {
namespace {

asio::awaitable<void> record_wait(std::shared_ptr<net::Stream> stream, bool for_output, std::optional<base::Status>* result) {
  asio::awaitable<base::Status> wait = for_output ? stream->writable() : stream->readable();
  *result = co_await std::move(wait);
}

asio::awaitable<void> post_on_input(asio::io_context& io, std::shared_ptr<net::Stream> stream, std::function<void()> work) {
  const base::Status waited = co_await stream->readable();
  CHECK(waited.ok());
  net::post_before_sockets(io, std::move(work));
}

struct SocketPair {
  SocketPair() {
    int ends[2];
    REQUIRE(socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0);
    ours = net::make_socket_stream(io, ends[0], "ours");
    theirs = net::make_socket_stream(io, ends[1], "theirs");
  }
  void run() {
    io.restart();
    io.poll();
  }
  // Whether the wait has ended at once.
  bool wait(std::optional<base::Status>& result) {
    result.reset();
    net::spawn(io.get_executor(), "wait", record_wait(ours, &result == &output, &result));
    run();
    return result.has_value();
  }
  void send(std::string_view bytes) const { REQUIRE(theirs->try_write(bytes).bytes == bytes.size()); }
  net::IoResult read(size_t bytes) { return ours->try_read(buffer, bytes); }

  asio::io_context io;
  net::SocketEvents& events = asio::use_service<net::SocketEvents>(io);
  std::shared_ptr<net::Stream> ours, theirs;
  std::optional<base::Status> input, output;
  char buffer[4096];
};

TEST_CASE_FIXTURE(SocketPair, "socket events: a wait ends as long as input is unread, whenever its event was collected") {
  send("ab");
  CHECK(wait(input));
  CHECK(wait(input));
  CHECK(read(1).bytes == 1);
  CHECK(wait(input));
  CHECK(read(8).bytes == 1);
  send("c");
  CHECK_FALSE(events.any_readable());  // Nobody waits for it.
  CHECK(wait(input));
  CHECK(read(8).bytes == 1);
  CHECK_FALSE(wait(input));
}

TEST_CASE_FIXTURE(SocketPair, "socket events: the end of a stream is seen behind its last bytes") {
  SUBCASE("before the first wait") {}
  SUBCASE("during a wait") { CHECK_FALSE(wait(input)); }
  CHECK_FALSE(ours->has_peer_closed());
  send("a");
  theirs->shutdown_write();
  run();
  CHECK(ours->has_peer_closed());
  CHECK(read(8).bytes == 1);
  CHECK(wait(input));
  CHECK(read(8).state == net::IoState::kEnd);
}

TEST_CASE_FIXTURE(SocketPair, "socket events: long work sees input, except on patient sockets") {
  for (const bool is_patient : {false, true, false}) {
    ours->set_patient(is_patient);
    CHECK_FALSE(wait(input));
    CHECK_FALSE(events.any_readable());
    send("a");
    CHECK(events.any_readable() == !is_patient);
    run();
    CHECK(input.has_value());
    CHECK(read(8).bytes == 1);
  }
}

TEST_CASE_FIXTURE(SocketPair, "socket events: a reader and a writer wait independently, and closing frees the loop") {
  while (ours->try_write(std::string(4096, 'x')).bytes > 0) {
  }
  CHECK_FALSE(wait(output));
  CHECK_FALSE(wait(input));
  while (theirs->try_read(buffer, sizeof buffer).bytes > 0) {
  }
  run();
  CHECK(output.has_value());
  CHECK_FALSE(input.has_value());
  CHECK_FALSE(io.stopped());
  ours->close();
  run();
  CHECK(input.value_or(base::Status()).code() == base::Code::kCancelled);
  CHECK(io.stopped());
}

TEST_CASE("socket events: with three sockets ready at once, the work that they cause waits for a poll") {
  constexpr int kSockets = 3;
  asio::io_context io;
  std::vector<std::unique_ptr<net::Stream>> senders;
  int done = 0;
  for (int i = 0; i < kSockets; ++i) {
    int ends[2];
    REQUIRE(socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0);
    senders.push_back(net::make_socket_stream(io, ends[1], "theirs"));
    net::spawn(io.get_executor(), "wait", post_on_input(io, net::make_socket_stream(io, ends[0], "ours"), [&] { ++done; }));
  }
  io.poll();
  for (const auto& sender : senders) REQUIRE(sender->try_write("a").bytes == 1);
  // Each piece of work is a handler of its own.
  for (int before = 0; io.poll_one() == 1; before = done) CHECK(done - before <= 1);
  CHECK(done == kSockets);
}

TEST_CASE("socket events: destroying the loop destroys the coroutines that wait") {
  auto pair = std::make_unique<SocketPair>();
  CHECK_FALSE(pair->wait(pair->input));
  const std::weak_ptr<net::Stream> stream = pair->ours;
  pair.reset();
  CHECK(stream.expired());
}

}  // namespace
}  // namespace socket_events_test
