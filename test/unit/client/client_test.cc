#include "client/client.h"

#include <doctest/doctest.h>
#include <unistd.h>

#include <asio/io_context.hpp>
#include <cstdio>

#include "base/log.h"
#include "unit/client/scripted_member.h"

namespace client {
namespace {

using base::Code;
using base::Status;
using client_test::bad_password;
using client_test::bad_token;
using client_test::kMethod;
using client_test::ScriptedMember;
using client_test::unavailable;
using Texts = std::vector<std::string>;

TEST_CASE("client: errors in the words users read") {
  const auto words = [](Status status, bool passed) { return std::string(client::in_words(status, passed).text()); };
  CHECK(words(Status(Code::kOutOfRange, "etcdserver: mvcc: required revision has been compacted"), false) ==
        "etcdserver: mvcc: required revision has been compacted");
  CHECK(words(Status(Code::kUnknown, "etcdserver: something new"), false) ==
        "rpc error: code = Unknown desc = etcdserver: something new");
  CHECK(words(Status(Code::kDeadlineExceeded, "latest balancer error: x"), true) == "context deadline exceeded");
  CHECK(words(Status(Code::kDeadlineExceeded, "latest balancer error: x"), false) ==
        "rpc error: code = DeadlineExceeded desc = latest balancer error: x");
  CHECK(words(Status(Code::kUnavailable, "etcdserver: leader changed"), true) == "etcdserver: leader changed");
  CHECK(client::in_words(Status(), true).ok());
  CHECK(!client::is_catalogued("etcdserver: request canceled"));
  CHECK(!client::is_catalogued("no leader"));
}

TEST_CASE("client: the first endpoint decides about TLS for all") {
  const client::TlsFiles none;
  CHECK(*client::open_tls(none, "127.0.0.1:1") == nullptr);
  CHECK(*client::open_tls(none, "http://127.0.0.1:1") == nullptr);
  CHECK(*client::open_tls(none, "https://127.0.0.1:1") != nullptr);
  CHECK(*client::open_tls(none, "unixs://x") != nullptr);
  client::TlsFiles secure;
  secure.insecure_transport = false;
  CHECK(*client::open_tls(secure, "127.0.0.1:1") != nullptr);
  CHECK(*client::open_tls(secure, "http://127.0.0.1:1") == nullptr);
  CHECK(client::with_scheme({"a:1", "http://b:1", "unix:///c"}, true) ==
        std::vector<std::string>{"https://a:1", "https://b:1", "unixs:///c"});
  CHECK(client::with_scheme({"a:1", "https://b:1", "unixs:c", "foo://d"}, false) ==
        std::vector<std::string>{"a:1", "http://b:1", "unix:c", "foo://d"});
}

TEST_CASE("client: files that are missing or alone, in Go's words") {
  client::TlsFiles files;
  files.trusted_ca = "/nonexistent";
  CHECK(client::open_tls(files, "a:1").status().text() == "open /nonexistent: no such file or directory");
  files = TlsFiles();
  files.certificate = "/x";
  CHECK(client::open_tls(files, "a:1").status().text() == "KeyFile and CertFile must both be present[key: , cert: /x]");
  files.key = "/y";
  CHECK(client::open_tls(files, "a:1").status().text() == "open /x: no such file or directory");
}

TEST_CASE("client: destroying it releases the calls in flight and runs none of their callbacks") {
  asio::io_context loop;
  const base::RealClock clock;
  ClientConfig config;
  config.endpoints = {"unix:///nonexistent/etcd.sock"};
  config.quiet = true;
  auto client = Client::open(loop, clock, config);
  REQUIRE(client.ok());
  const auto callbacks = std::make_shared<int>(0);
  (*client)->unary("/etcdserverpb.KV/Range", "", Retry::kRead, std::nullopt, [callbacks](const auto&) { ++*callbacks; });
  loop.poll();
  REQUIRE(callbacks.use_count() > 1);  // The call waits for a connection.
  client->reset();
  loop.restart();
  loop.poll();
  CHECK(*callbacks == 0);
  CHECK(callbacks.use_count() == 1);
}

// --- repeated calls ---

// The response, which echoes the request, or the text of the error.
std::string outcome_of(Client& client, Retry retry, Client::Deadline deadline = std::nullopt) {
  const base::Result<std::string> answer = client.call(kMethod, "done", retry, deadline);
  return answer.ok() ? *answer : std::string(answer.status().text());
}

TEST_CASE("client: which failures are followed by another attempt") {
  struct Row {
    const char* rule;
    Status failure;
    size_t endpoints;
    bool repeats_read, repeats_write;
  };
  const Status learner(Code::kFailedPrecondition, "etcdserver: rpc not supported for learner");
  const Status old_learner(Code::kUnavailable, std::string(learner.text()));
  const Row rows[] = {
      {"a write may have been applied", unavailable(), 1, true, false},
      {"also if another member is left", unavailable(), 2, true, false},
      {"the code decides, not the text", Status(Code::kUnavailable, "upstream is down"), 1, true, false},
      {"another member may be a voter", learner, 2, true, true},
      {"a learner alone stays one", learner, 1, false, false},
      {"a learner's text decides, not its code", old_learner, 2, true, true},
      {"overload", Status(Code::kResourceExhausted, "etcdserver: too many requests"), 2, false, false},
      {"a fault of the server", Status(Code::kInternal, "broken"), 2, false, false},
      {"cancelled by the server", Status(Code::kCancelled, "gone"), 2, false, false},
      {"the server's own deadline", Status(Code::kDeadlineExceeded, "late"), 2, false, false},
      {"no password to get a token with", bad_token(), 2, false, false},
  };
  for (const Row& row : rows) {
    for (const Retry retry : {Retry::kRead, Retry::kWrite}) {
      INFO(std::string(row.rule), retry == Retry::kRead ? std::string(": read") : std::string(": write"));
      ScriptedMember member;
      member.config.endpoints.resize(row.endpoints, std::string(member.config.endpoints[0]));
      member.failures = {row.failure};
      const bool repeats = retry == Retry::kRead ? row.repeats_read : row.repeats_write;
      CHECK(outcome_of(member.connect(), retry) == (repeats ? "done" : std::string(in_words(row.failure, false).text())));
      CHECK(member.tokens.size() == (repeats ? 2 : 1));
      CHECK(member.logins == 0);
    }
  }
}

TEST_CASE("client: a call gives up after 100 attempts, and pauses whenever it has tried a majority") {
  ScriptedMember member;
  member.config.endpoints.resize(19, std::string(member.config.endpoints[0]));
  member.failures.assign(150, unavailable());
  Client& client = member.connect();
  const base::Instant began = member.clock.now();
  CHECK(outcome_of(client, Retry::kRead) == "etcdserver: leader changed");
  CHECK(member.tokens.size() == 100);
  CHECK((member.clock.now() - began >= 9 * std::chrono::milliseconds(22)));
}

TEST_CASE("client: the deadline ends the attempts") {
  ScriptedMember member;
  member.failures.assign(150, unavailable());
  Client& client = member.connect();
  const base::Instant deadline = member.clock.now() + std::chrono::milliseconds(100);
  const Status status = client.call(kMethod, "", Retry::kRead, deadline).status();
  CHECK(status.code() == Code::kDeadlineExceeded);
  CHECK(status.text() == "context deadline exceeded");
  CHECK(member.tokens.size() <= 5);
}

TEST_CASE("client: a refused token is replaced, and even a write is sent again") {
  for (const Status& refusal : {bad_token(), Status(Code::kInvalidArgument, "etcdserver: revision of auth store is old"),
                                Status(Code::kInvalidArgument, "etcdserver: user name is empty"),
                                Status(Code::kUnknown, "a proxy quotes: etcdserver: invalid auth token")}) {
    INFO(std::string(refusal.text()));
    ScriptedMember member;
    member.failures = {refusal, refusal};
    CHECK(outcome_of(member.log_in(), Retry::kWrite) == "done");
    CHECK(member.tokens == Texts{"t1", "t2", "t3"});
  }
}

TEST_CASE("client: logins during a call") {
  ScriptedMember member;
  member.failures = {bad_token()};
  SUBCASE("a missing permission needs none") {
    member.failures = {Status(Code::kPermissionDenied, "etcdserver: permission denied")};
    CHECK(outcome_of(member.log_in(), Retry::kRead) == "etcdserver: permission denied");
    CHECK(member.logins == 1);
  }
  SUBCASE("a configured token is never replaced") {
    member.config.token = "given";
    CHECK(outcome_of(member.log_in(), Retry::kRead) == "etcdserver: invalid auth token");
    CHECK(member.tokens == Texts{"given"});
    CHECK(member.logins == 0);
  }
  SUBCASE("the error of a failed login is that of the call") {
    for (const Status& failure : {bad_password(), unavailable(), bad_token()}) {
      member.failures = {bad_token()};
      member.login_failures = {Status(), failure};
      member.logins = 0;
      Client& client = member.log_in();
      CHECK(outcome_of(client, Retry::kRead) == failure.text());
      CHECK(member.logins == 2);
      CHECK(client.token() == "t1");
    }
  }
  SUBCASE("a login that times out does not end the call") {
    member.failures = {bad_token(), bad_token()};
    member.login_failures = {Status(), Status(Code::kDeadlineExceeded, "late")};
    CHECK(outcome_of(member.log_in(), Retry::kWrite) == "done");
    CHECK(member.tokens == Texts{"t1", "t1", "t3"});
  }
  SUBCASE("authentication was turned off") {
    member.login_failures = {Status(), Status(Code::kFailedPrecondition, "etcdserver: authentication is not enabled")};
    CHECK(outcome_of(member.log_in(), Retry::kWrite) == "done");
    CHECK(member.tokens == Texts{"t1", ""});
  }
}

TEST_CASE("client: calls that are refused with the same token share one login") {
  ScriptedMember member;
  Client& client = member.log_in();
  member.holds_calls = true;
  int succeeded = 0;
  for (int i = 0; i < 3; ++i) {
    client.unary(kMethod, "", Retry::kWrite, std::nullopt, [&](const auto& answer) { succeeded += answer.ok() ? 1 : 0; });
  }
  member.run_until([&] { return member.held.size() == 3; });
  member.holds_calls = false;
  member.held[0].finish(bad_token());
  member.held[1].finish(bad_token());
  member.run_until([&] { return succeeded == 2; });
  member.held[2].finish(bad_token());  // This refusal arrives after the login.
  member.run_until([&] { return succeeded == 3; });
  CHECK(member.tokens == Texts{"t1", "t1", "t1", "t2", "t2", "t2"});
  CHECK(member.logins == 2);
}

TEST_CASE("client: a download is repeated once, for a new token, and only before its first message") {
  ScriptedMember member;
  Client& client = member.log_in();
  std::string received;
  const auto download = [&] {
    const auto append = [&](const std::string& message) {
      received += message;
      return Status();
    };
    return client.read_stream("/etcdserverpb.Maintenance/Snapshot", etcdserverpb::SnapshotRequest(), std::nullopt, append);
  };
  SUBCASE("one refusal") {
    member.failures = {bad_token()};
    CHECK(download().ok());
    CHECK(member.tokens == Texts{"t1", "t2"});
    CHECK(received == "part");
  }
  SUBCASE("two refusals") {
    member.failures = {bad_token(), bad_token()};
    CHECK(download().text() == bad_token().text());
  }
  SUBCASE("a refusal after a message") {
    member.failures = {bad_token()};
    member.sends_before_failing = true;
    CHECK(download().text() == bad_token().text());
    CHECK(received == "part");
  }
  SUBCASE("another failure") {
    member.failures = {unavailable()};
    CHECK(download().text() == unavailable().text());
  }
}

std::string log_during(const std::function<void()>& action) {
  std::FILE* const file = std::tmpfile();
  REQUIRE(file != nullptr);
  const base::log::Level level = base::log::level();
  base::log::set_level(base::log::Level::kWarn);
  const int saved = dup(STDERR_FILENO);
  dup2(fileno(file), STDERR_FILENO);
  action();
  base::log::flush();
  dup2(saved, STDERR_FILENO);
  close(saved);
  base::log::set_level(level);
  std::string text(4096, '\0');
  std::rewind(file);
  text.resize(std::fread(text.data(), 1, text.size(), file));
  std::fclose(file);
  return text;
}

TEST_CASE("client: each failed attempt is logged with its number, unless the client is quiet") {
  ScriptedMember member;
  const auto fail_twice = [&] {
    member.failures = {unavailable(), Status(Code::kNotFound, "none")};
    (void)outcome_of(member.connect(), Retry::kRead);
  };
  CHECK(log_during(fail_twice).empty());
  member.config.quiet = false;
  member.config.logger = "tool";
  const std::string log = log_during(fail_twice);
  CAPTURE(log);
  CHECK(std::ranges::count(log, '\n') == 2);
  for (const char* part :
       {R"("logger":"tool")", R"("attempt":0,"error":"rpc error: code = Unavailable desc = etcdserver: leader changed"})",
        R"("attempt":1,"error":"rpc error: code = NotFound desc = none"})"}) {
    CHECK(log.find(part) != std::string::npos);
  }
}

}  // namespace
}  // namespace client
