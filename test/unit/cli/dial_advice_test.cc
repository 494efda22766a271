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
  fail("b:1", base::Cause::kNoResponse);
  CHECK(advice.text().find("or be stuck: b:1\n") != std::string::npos);
  fail("b:2", base::Cause::kClosedWithoutResponse);
  CHECK(advice.text().find("may require TLS (https://, --cacert): b:2\n") != std::string::npos);
  advice.record_attempt("d:1", base::Status());
  CHECK(advice.text().empty());
}

}  // namespace cli
