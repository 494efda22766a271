#include "cluster/member_client.h"

#include <doctest/doctest.h>

#include <optional>
#include <string>

#include "unit/peer/keep_alive_server.h"

TEST_CASE("member client: an unreachable URL leaves time for the next") {
  using asio::ip::tcp;
  asio::io_context loop;
  const tcp::endpoint any(asio::ip::address_v4::loopback(), 0);
  const auto url_of = [](const tcp::acceptor& at) { return "http://127.0.0.1:" + std::to_string(at.local_endpoint().port()); };
  // Its queue is full: the kernel neither takes nor refuses another connection.
  tcp::acceptor silent(loop, any.protocol());
  silent.bind(any);
  silent.listen(0);
  tcp::socket first(loop);
  first.connect(silent.local_endpoint());

  tcp::acceptor listener(loop, any);
  tcp::socket accepted(loop);
  std::string request;
  const std::string ok = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
  listener.async_accept(accepted, [&](const asio::error_code&) {
    asio::async_read_until(accepted, asio::dynamic_buffer(request), "\r\n\r\n",
                           [&](const asio::error_code&, size_t) { asio::write(accepted, asio::buffer(ok)); });
  });

  const base::RealClock clock;
  cluster::HttpMemberClient client(loop, clock);
  cluster::Member member;
  member.peer_urls.assign(60, url_of(listener));  // The first one's share of the timeout is a second.
  member.peer_urls.front() = url_of(silent);
  std::optional<base::Result<peer::Answer>> answer;
  client.ask(member, {}, std::chrono::seconds(60), [&](base::Result<peer::Answer> got) {
    answer = std::move(got);
    loop.stop();
  });
  loop.run();
  REQUIRE(answer.has_value());
  REQUIRE(answer->ok());
  CHECK((*answer)->body == "ok");
}

TEST_CASE("member client: a connected member gets the whole timeout, however many URLs there are") {
  using asio::ip::tcp;
  asio::io_context loop;
  tcp::acceptor listener(loop, tcp::endpoint(asio::ip::address_v4::loopback(), 0));
  tcp::socket accepted(loop);
  asio::steady_timer slow(loop);
  listener.async_accept(accepted, [&](const asio::error_code&) {
    slow.expires_after(std::chrono::milliseconds(1300));
    slow.async_wait([&](const asio::error_code&) {
      asio::error_code gone;
      asio::write(accepted, asio::buffer(std::string("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")), gone);
    });
  });

  const base::RealClock clock;
  cluster::HttpMemberClient client(loop, clock);
  cluster::Member member;
  member.peer_urls.assign(60, "http://127.0.0.1:" + std::to_string(listener.local_endpoint().port()));
  bool answered = false;
  client.ask(member, {}, std::chrono::seconds(60), [&](const base::Result<peer::Answer>& got) {
    answered = got.ok();
    loop.stop();
  });
  loop.run();
  CHECK(answered);
}

TEST_CASE("member client: a flood of lease lookups is queued, and delays neither renewals nor other requests") {
  using Reaction = peer_test::KeepAliveServer::Reaction;
  asio::io_context loop;
  peer_test::KeepAliveServer server(loop);
  server.react = [](const std::string& target) {
    return target == cluster::kLeaseLookupPage ? Reaction::kHold : Reaction::kRespond;
  };
  const base::RealClock clock;
  cluster::HttpMemberClient client(loop, clock);
  cluster::Member member;
  member.peer_urls = {server.url()};
  size_t answered = 0;
  const auto ask = [&](std::string_view target) {
    peer::Question question;
    question.target = target;
    client.ask(member, question, std::chrono::minutes(5), [&answered](const base::Result<peer::Answer>& got) {
      CHECK(got.ok());
      ++answered;
    });
  };
  constexpr size_t kLookups = 3 * cluster::kMemberQuestionsMax;
  for (size_t i = 0; i < kLookups; ++i) ask(cluster::kLeaseLookupPage);
  ask(cluster::kLeaseRenewalPage);
  ask("/version");
  REQUIRE(
      peer_test::run_until(loop, [&] { return answered == 2 && server.targets.size() == cluster::kMemberQuestionsMax + 2; }));
  server.react = [](const std::string&) { return Reaction::kRespond; };
  server.respond_to_held();
  CHECK(peer_test::run_until(loop, [&answered] { return answered == kLookups + 2; }));
  CHECK(server.accepted() == cluster::kMemberQuestionsMax + 2);
}

TEST_CASE("member client: an error names the URL unless the caller declines that") {
  asio::io_context loop;
  peer_test::KeepAliveServer server(loop);
  server.react = [](const std::string&) { return peer_test::KeepAliveServer::Reaction::kHold; };
  const base::RealClock clock;
  cluster::HttpMemberClient client(loop, clock);
  cluster::Member member;
  member.peer_urls = {server.url()};
  const auto error_of = [&](bool url_in_error) {
    peer::Question question;
    question.url_in_error = url_in_error;
    std::optional<std::string> error;
    client.ask(member, question, std::chrono::milliseconds(300),
               [&error](const base::Result<peer::Answer>& got) { error.emplace(got.status().text()); });
    REQUIRE(peer_test::run_until(loop, [&error] { return error.has_value(); }));
    return *error;
  };
  CHECK(error_of(true).starts_with("Get \"" + server.url() + "/\": "));
  const std::string cause = error_of(false);
  CHECK_FALSE(cause.empty());
  CHECK(cause.find(server.url()) == std::string::npos);
}
