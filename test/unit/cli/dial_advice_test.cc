#include "cli/dial_advice.h"

#include <doctest/doctest.h>

namespace cli {

TEST_CASE("dial advice: endpoints are grouped by cause, until one is reached") {
  DialAdvice advice;
  const auto fail = [&advice](const char* endpoint, base::Cause cause) {
    advice.record_attempt(endpoint, base::Status(base::Code::kUnavailable, "failed", cause));
  };
  fail("c:1", base::Cause::kOther);
  CHECK(advice.text().empty());
  for (const char* endpoint : {"a:12", "a:1", "a:12"}) fail(endpoint, base::Cause::kConnectionRefused);
  CHECK(advice.text() == "nothing listens at a:12, a:1\n");
  fail("b:0", base::Cause::kOutdatedCertificate);
  CHECK(advice.text().find("or renew it at b:0\n") != std::string::npos);
  fail("b:1", base::Cause::kNoResponse);
  CHECK(advice.text().find("or be stuck: b:1\n") != std::string::npos);
  fail("b:2", base::Cause::kClosedWithoutResponse);
  CHECK(advice.text().find("gateway without members, or may require TLS (https://, --cacert): b:2\n") != std::string::npos);
  advice.record_attempt("d:1", base::Status());
  CHECK(advice.text().empty());
}

TEST_CASE("dial advice: one line has the cause and the endpoint") {
  DialAdvice advice;
  const Exit timeout = fail(kExitError, base::Status(base::Code::kDeadlineExceeded, "late"));
  CHECK(advice.one_line(fail(kExitError, "bad argument"), {"a:1"}) == "bad argument");
  CHECK(advice.one_line(timeout, {"a:1"}) == "no response in time from a:1");
  advice.record_attempt("a:1", base::Status(base::Code::kUnavailable, "connection error: desc = \"transport: no route\""));
  CHECK(advice.one_line(timeout, {"a:1"}) == "no route: cannot connect to a:1");
  advice.record_attempt("a:1", base::Status());
  CHECK(advice.one_line(fail(kExitError, "etcdserver: denied"), {"a:1"}) == "etcdserver: denied (connected to a:1)");
  CHECK(advice.one_line(timeout, {"a:1"}) == "late; the cluster may lack a quorum (connected to a:1)");
  CHECK(advice.one_line(fail(kExitError, "exit status 1"), {"a:1"}) == "exit status 1");
  CHECK(advice.one_line(fail(kExitError, ""), {"a:1"}).empty());
}

}  // namespace cli
